//! Taking and giving back the claim: the lock on the member list first, then everything is looked at anew.

use super::{may_begin, rest};
use crate::change::{Facts, successor};
use crate::client::{ClientError, Endpoint, poll};
use crate::cluster::claim::Claim;
use crate::task::Task;
use crate::task::patience::Deadline;
use crate::{CareStep, EtcdError};
use quorate_base::ident::NodeName;
use std::time::Duration;
use tokio::time::Instant;

/// The longest wait for etcd to accept a change of the claim. The VRRP daemon and the API server may be stopped meanwhile,
/// and only a new plan starts them again.
const CLAIM_PATIENCE: Duration = Duration::from_secs(5);

impl Task<'_> {
    /// Carries the step out.
    ///
    /// # Errors
    /// What it waits for, or that etcd did not answer in time.
    pub async fn attend(&self, action: &CareStep) -> Result<(), EtcdError> {
        let until = self.patience.until.min(Instant::now() + CLAIM_PATIENCE);
        let briefly = Self { patience: Deadline { until, ..self.patience }, ..*self };
        match action {
            CareStep::Take { claim } => match briefly.retry(async |own| self.take(own, claim).await).await? {
                None => Ok(()),
                // The plan decides on it again, with what is true by then; this driver does not wait for a claim.
                Some(whom) => Err(EtcdError::Waiting { what: self.what.to_owned(), whom }),
            },
            CareStep::Give { claim } => briefly.retry(async |own| own.give_claim(claim).await).await,
            CareStep::Defragment => self.defragment().await,
            CareStep::ClearCorrupt { member } => self.retry(async |own| own.disarm_corrupt(*member).await).await,
            CareStep::MoveLeader { to } | CareStep::HandBack { to } => {
                self.once(&self.desired.me, async |own| own.move_leader(*to).await).await
            }
            CareStep::ClearNoSpace { member, through } => {
                self.once(through, async |peer| peer.disarm_no_space(*member).await).await
            }
            CareStep::MakeRoom { margin } => self.make_room(*margin).await,
        }
    }

    /// Makes one attempt at the member of `name`. If it fails, the next plan decides again.
    async fn once(
        &self,
        name: &NodeName,
        call: impl AsyncFnOnce(&Endpoint) -> Result<(), ClientError>,
    ) -> Result<(), EtcdError> {
        let address = self.desired.members.get(name).copied().unwrap_or(self.desired.address);
        let called = async { call(&Endpoint::open(name, address, self.network).await?).await };
        called.await.map_err(|source| EtcdError::Client { what: self.what.to_owned(), source })
    }

    /// Makes one attempt, and notes it first. Whatever its result, the next plan then releases the claim.
    async fn defragment(&self) -> Result<(), EtcdError> {
        rest::note(self.paths);
        self.once(&self.desired.me, async |own| own.defragment().await).await
    }

    /// Returns what stands in the way, if anything.
    async fn take(&self, endpoint: &Endpoint, claim: &Claim) -> Result<Option<String>, ClientError> {
        let lock = endpoint.lock_members().await?;
        let taken = self.take_locked(endpoint, claim, &lock).await;
        endpoint.unlock_members(lock).await;
        taken
    }

    async fn take_locked(
        &self,
        endpoint: &Endpoint,
        claim: &Claim,
        lock: &crate::client::lock::MembersLock,
    ) -> Result<Option<String>, ClientError> {
        let view = endpoint.view().await?;
        let asked = poll::poll(&view, self.network).await;
        let applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
        let facts = Facts { desired: self.desired, view: &view, conditions: &asked.conditions, applied: &applied };
        if let Err((why, until)) = may_begin(facts) {
            return Ok(Some(format!("{until} ({why})")));
        }
        if !endpoint.take_claim(claim, &view.claimed, lock).await? {
            return Ok(Some("another master's work, which began meanwhile".into()));
        }
        // A leader that leaves without a word costs an election.
        if let Some(own) = view.member(view.leader).filter(|leader| leader.name == self.desired.me.as_str())
            && let Some(next) = successor(facts, own)
        {
            endpoint.move_leader(next.id).await?;
        }
        Ok(None)
    }
}
