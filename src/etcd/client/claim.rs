//! The claim in etcd: which master is at work on its own member ([`crate::upkeep`]).

use super::lock::MembersLock;
use super::messages::{Compare, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use crate::cluster::claim::{Claim, Claimed};
use quorate_model::reboot_lock::OVERDUE_AFTER_S;

/// The key of the claim.
pub(super) const CLAIM_KEY: &str = "/quorate/care";

impl Endpoint {
    /// Returns the claim, as far as this member knows; after the caller's linearizable read on it.
    pub(super) async fn claimed(&self) -> Result<Claimed, ClientError> {
        let read = RangeRequest::key(CLAIM_KEY).locally();
        let found = self.ask("claim", READ_DEADLINE, read).await?;
        Ok(Claimed::read(found.kvs.first().map(|pair| pair.value.as_slice())))
    }

    /// Writes `claim` if what stands there is still `before` and the lock is still held; whether it stands there now.
    ///
    /// # Errors
    /// There is no quorum or no answer; it may stand there all the same.
    pub async fn take_claim(&self, claim: &Claim, before: &Claimed, lock: &MembersLock) -> Result<bool, ClientError> {
        let value = |claim: &Claim| serde_json::to_vec(claim).unwrap_or_default();
        let unchanged = match before {
            Claimed::By(before) => Compare::equal(CLAIM_KEY, value(before)),
            Claimed::Free | Claimed::Unreadable { .. } => Compare::absent(CLAIM_KEY),
        };
        let when = [unchanged, Compare::present(&lock.key)];
        let mut put = PutRequest { key: CLAIM_KEY.into(), value: value(claim), lease: 0 };
        if claim.work.is_beside_lock() {
            put.lease = self.ask("lease", WRITE_DEADLINE, LeaseGrantRequest { ttl: OVERDUE_AFTER_S }).await?.id;
        }
        self.write_if("claim", when, [RequestOp { put: Some(put), delete: None }]).await
    }

    /// Removes `claim`, if it is what stands there.
    ///
    /// # Errors
    /// There is no quorum or no answer; it may be gone all the same.
    pub async fn give_claim(&self, claim: &Claim) -> Result<(), ClientError> {
        let value = serde_json::to_vec(claim).unwrap_or_default();
        self.write_if("claim", [Compare::equal(CLAIM_KEY, value)], [RequestOp::delete(CLAIM_KEY)]).await.map(drop)
    }
}
