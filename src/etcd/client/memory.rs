//! The cluster's memory of its past beside the genesis: the recovery that it came out of, and how far each member was.
//!
//! Read from the endpoint's own state, after the caller's linearizable read on it.

use super::messages::{KeyValue, PutRequest, RangeRequest, RequestOp};
use super::record::{GENESIS_KEY, Recorded};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use crate::cluster::Recovered;
use crate::local::highwater::seal::Sealed;
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;

/// The key under which a cluster remembers the recovery that it came out of.
const RECOVERY_KEY: &str = "/quorate/recovery";

/// Below it, one key per master with how far its member was; without a lease, for it is about those that were away.
const MARKS_KEY: &str = "/quorate/highwater/";

impl Endpoint {
    /// Returns the recovery that the cluster came out of, as far as this member knows.
    pub(super) async fn recovered(&self) -> Result<Recorded<Recovered>, ClientError> {
        self.recorded(RangeRequest::key(RECOVERY_KEY).locally()).await
    }

    /// Returns how far each master's member was when it last told, as far as this member knows.
    pub(super) async fn marks(&self) -> Result<BTreeMap<NodeName, Result<Sealed, String>>, ClientError> {
        let read = RangeRequest::below(MARKS_KEY.as_bytes()).locally();
        let found = self.ask("marks", READ_DEADLINE, read).await?;
        Ok(found.kvs.iter().filter_map(mark).collect())
    }

    /// Records the recovery that the cluster came out of, and drops the genesis of the one before: what a master had
    /// agreed to then must not start here. One transaction, so that no reader sees half of it.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn record_recovery(&self, record: &Recovered) -> Result<(), ClientError> {
        let value = serde_json::to_vec(record).unwrap_or_default();
        // A lock or a claim in the recovered data belongs to the lost cluster, and its owner may never return.
        let then = [
            RequestOp::put(RECOVERY_KEY, value),
            RequestOp::delete(GENESIS_KEY),
            RequestOp::delete(super::away::TURN_KEY),
            RequestOp::delete(super::claim::CLAIM_KEY),
        ];
        self.write_if("recovery record", [], then).await.map(drop)
    }

    /// Has the cluster remember how far the member of the master `from` is.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn put_mark(&self, from: &NodeName, mark: &Sealed) -> Result<(), ClientError> {
        let value = serde_json::to_vec(mark).unwrap_or_default();
        let mark = PutRequest { key: format!("{MARKS_KEY}{from}").into(), value, lease: 0 };
        self.ask("mark", WRITE_DEADLINE, mark).await.map(drop)
    }
}

fn mark(pair: &KeyValue) -> Option<(NodeName, Result<Sealed, String>)> {
    let name: NodeName = pair.below(MARKS_KEY)?.parse().ok()?;
    let mark = quorate_base::record::read(&pair.value)
        .map_err(|error| quorate_base::sanitize::line(&format!("'{MARKS_KEY}{name}' in etcd cannot be read: {error}")));
    Some((name, mark))
}
