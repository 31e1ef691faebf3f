//! The records that a cluster keeps of itself: the round that formed it, and the last change of its member list.

use super::messages::{Compare, PutRequest, RangeRequest, RequestOp};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use crate::cluster::Edition;
use crate::marker::round::Round;
use quorate_base::ident::{Generation, NodeName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The key under which the cluster remembers its genesis.
pub const GENESIS_KEY: &str = "/quorate/genesis";

/// The value under [`GENESIS_KEY`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GenesisRecord {
    /// The etcd cluster id, in hexadecimal.
    pub etcd: String,
    /// The round that formed it.
    pub round: Round,
}

/// The key under which the cluster remembers the last change of its member list.
pub const MEMBERS_KEY: &str = "/quorate/members";

/// The value under [`MEMBERS_KEY`]. Written before a change as intended and after it as done: after a crash on-call
/// sees what was under way, and a master with an older manifest sees that its list is no longer the newest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangeRecord {
    /// The manifest that asks for it.
    pub generation: Generation,
    /// The master that makes it.
    pub by: NodeName,
    /// In words.
    pub change: String,
    /// The stage that it has reached.
    pub stage: Stage,
}

/// The stage of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// About to be made; after a crash it may or may not have been.
    Intended,
    /// Made, and seen in the list.
    Done,
}

/// The key under which the cluster records the [`Edition`] of its latest manifest.
pub const EDITION_KEY: &str = "/quorate/manifest";

impl Endpoint {
    /// Records `edition`, unless a later one is on record.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn record_edition(&self, edition: Edition) -> Result<(), ClientError> {
        if self.recorded_edition().await? >= Some(edition) {
            return Ok(());
        }
        let value = serde_json::to_vec(&edition).unwrap_or_default();
        self.ask("manifest record", WRITE_DEADLINE, PutRequest { key: EDITION_KEY.into(), value, lease: 0 }).await?;
        Ok(())
    }

    /// Reads the edition with quorum. Without a readable one, the generation of the last change decides.
    pub(super) async fn recorded_edition(&self) -> Result<Option<Edition>, ClientError> {
        Ok(self.recorded(RangeRequest::key(EDITION_KEY)).await?.unwrap_or_default())
    }

    /// Records the genesis, unless a record is there.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn record_genesis(&self, record: &GenesisRecord) -> Result<(), ClientError> {
        let value = serde_json::to_vec(record).unwrap_or_default();
        let record = [RequestOp::put(GENESIS_KEY, value)];
        self.write_if("genesis record", [Compare::absent(GENESIS_KEY)], record).await.map(drop)
    }

    /// Records what is about to be changed, or that it was.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn record_change(&self, record: &ChangeRecord) -> Result<(), ClientError> {
        let value = serde_json::to_vec(record).unwrap_or_default();
        let record = PutRequest { key: MEMBERS_KEY.into(), value, lease: 0 };
        self.ask("change record", WRITE_DEADLINE, record).await.map(drop)
    }

    /// Reads with quorum the round that formed the cluster.
    pub(super) async fn recorded_genesis(&self) -> Result<Recorded<GenesisRecord>, ClientError> {
        self.recorded(RangeRequest::key(GENESIS_KEY)).await
    }

    /// Reads with quorum the last change of the member list.
    pub(super) async fn recorded_change(&self) -> Result<Recorded<ChangeRecord>, ClientError> {
        self.recorded(RangeRequest::key(MEMBERS_KEY)).await
    }

    /// Reads the record that `read` asks for.
    pub(super) async fn recorded<T: DeserializeOwned>(&self, read: RangeRequest) -> Result<Recorded<T>, ClientError> {
        let found = self.ask("quorum read", READ_DEADLINE, read).await?;
        let Some(pair) = found.kvs.first() else { return Ok(Ok(None)) };
        Ok(quorate_base::record::read(&pair.value).map(Some).map_err(|error| {
            quorate_base::sanitize::line(&format!(
                "'{}' in etcd cannot be read: {error}",
                String::from_utf8_lossy(&pair.key)
            ))
        }))
    }
}

/// A record, none where the key is absent, or the reason why its value cannot be read.
pub(super) type Recorded<T> = Result<Option<T>, String>;
