//! The notices of the masters: one key each, under a lease.

use super::messages::{KeyValue, LeaseGrantRequest, PutRequest, RangeRequest};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;

/// Below it, one key per master with what that master last told the others.
pub const NOTICES_KEY: &str = "/quorate/masters/";

/// The time that a notice stands without being renewed, in seconds: some periods of the reconcile timer.
const NOTICE_S: i64 = 180;

impl Endpoint {
    /// Puts up a notice of the master `from`, for `NOTICE_S` seconds.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn put_notice(&self, from: &NodeName, text: Vec<u8>) -> Result<(), ClientError> {
        let lease = self.ask("lease grant", WRITE_DEADLINE, LeaseGrantRequest { ttl: NOTICE_S }).await?.id;
        let notice = PutRequest { key: format!("{NOTICES_KEY}{from}").into(), value: text, lease };
        self.ask("notice", WRITE_DEADLINE, notice).await.map(drop)
    }

    /// Returns every notice that this member knows of; answered without quorum.
    ///
    /// # Errors
    /// No answer.
    pub async fn notices(&self) -> Result<BTreeMap<NodeName, Vec<u8>>, ClientError> {
        let read = RangeRequest::below(NOTICES_KEY.as_bytes()).locally();
        let found = self.ask("notices", READ_DEADLINE, read).await?;
        let named = |pair: KeyValue| Some((pair.below(NOTICES_KEY)?.parse().ok()?, pair.value));
        Ok(found.kvs.into_iter().filter_map(named).collect())
    }
}
