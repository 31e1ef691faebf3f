//! The key of the last roll of an image (spec/turns.md): how long it took, for `quorate diff` of the next one.

use super::messages::{RangeRequest, RequestOp};
use super::{ClientError, Endpoint, READ_DEADLINE};
use quorate_model::reboot_lock::rollout::rolled::Rolled;

/// The key.
const ROLLED_KEY: &str = "/quorate/image/rolled";

/// Returns the part of a transaction that remembers it.
pub(super) fn remember(rolled: &Rolled) -> RequestOp {
    RequestOp::put(ROLLED_KEY, serde_json::to_vec(rolled).unwrap_or_default())
}

impl Endpoint {
    /// Reads how long the last roll took; none when there was none, or when this version does not understand it:
    /// nothing depends on it.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn rolled(&self) -> Result<Option<Rolled>, ClientError> {
        let found = self.ask("last roll", READ_DEADLINE, RangeRequest::key(ROLLED_KEY)).await?;
        Ok(found.kvs.first().and_then(|pair| serde_json::from_slice(&pair.value).ok()))
    }
}
