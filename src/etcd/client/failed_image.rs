//! The key of the image that failed (spec/turns.md): what stops its roll on every master. Without a lease, for the
//! master that tried it may not come back.

use super::messages::{Compare, RangeRequest, RequestOp};
use super::{ClientError, Endpoint, READ_DEADLINE};
use quorate_model::reboot_lock::rollout::{Failure, Memory};

/// The key.
const FAILED_IMAGE_KEY: &str = "/quorate/image/failed";

/// The key as it was read, and the revision that a transaction compares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemoryRead {
    /// The memory of the cluster.
    pub memory: Memory,
    /// The revision of its last write; 0 while there is none.
    revision: i64,
}

impl Endpoint {
    /// Reads with quorum which image failed last.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn failed_image(&self) -> Result<MemoryRead, ClientError> {
        let found = self.ask("failed image", READ_DEADLINE, RangeRequest::key(FAILED_IMAGE_KEY)).await?;
        let pair = found.kvs.first();
        let memory = Memory::read(pair.map(|pair| pair.value.as_slice()));
        Ok(MemoryRead { memory, revision: pair.map_or(0, |pair| pair.mod_revision) })
    }

    /// Notes a failure, if the key is as it was read. Returns whether it was written.
    ///
    /// # Errors
    /// There is no quorum or no answer; a time-out is ambiguous.
    pub async fn note_failed_image(&self, failure: &Failure, read: &MemoryRead) -> Result<bool, ClientError> {
        let value = serde_json::to_vec(failure).unwrap_or_default();
        let unchanged = Compare::unchanged(FAILED_IMAGE_KEY, read.revision);
        self.write_if("noting a failed image", [unchanged], [RequestOp::put(FAILED_IMAGE_KEY, value)]).await
    }
}
