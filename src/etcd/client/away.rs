//! The key of the turn (spec/turns.md): who is away on purpose. Without a lease, for its holder cannot renew one.
//!
//! Taken, given back and taken away in one transaction each, which names what was read before. A time-out is ambiguous:
//! whoever asked reads the key again.

use super::lock::MembersLock;
use super::messages::{Compare, RangeRequest, RequestOp};
use super::rolled::remember;
use super::{ClientError, Endpoint, READ_DEADLINE};
use quorate_model::reboot_lock::rollout::rolled::Rolled;
use quorate_model::reboot_lock::{LockState, RebootLock, Released};

/// The key.
pub const TURN_KEY: &str = "/quorate/away";
/// The last turn that an administrator took away, for every master's journal.
pub const RELEASED_KEY: &str = "/quorate/released";

/// The turn as it was read, and the revision that a transaction compares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TurnRead {
    /// The state of the turn.
    pub held: LockState,
    /// The time when the key was last written; 0 while there is none.
    revision: i64,
}

impl Endpoint {
    /// Reads with quorum who has the turn.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn turn(&self) -> Result<TurnRead, ClientError> {
        let found = self.ask("reading the reboot lock", READ_DEADLINE, RangeRequest::key(TURN_KEY)).await?;
        let pair = found.kvs.first();
        let held = LockState::read(pair.map(|pair| pair.value.as_slice()));
        Ok(TurnRead { held, revision: pair.map_or(0, |pair| pair.mod_revision) })
    }

    /// Writes the turn, if the key is as it was read and the lock on the member list is still held. Returns whether it
    /// was written; otherwise the caller reads again what stands there.
    ///
    /// # Errors
    /// There is no quorum or no answer; a time-out is ambiguous.
    pub async fn take_turn(&self, turn: &RebootLock, read: &TurnRead, lock: &MembersLock) -> Result<bool, ClientError> {
        let value = serde_json::to_vec(turn).unwrap_or_default();
        let when = [unchanged(read), Compare::present(&lock.key)];
        self.write_if("taking the reboot lock", when, [RequestOp::put(TURN_KEY, value)]).await
    }

    /// Removes the turn, if the key is as it was read, and remembers what its holder was back from. Returns whether it
    /// was.
    ///
    /// # Errors
    /// As [`Endpoint::take_turn`].
    pub async fn give_turn(&self, read: &TurnRead, rolled: Option<&Rolled>) -> Result<bool, ClientError> {
        let then: Vec<_> = [RequestOp::delete(TURN_KEY)].into_iter().chain(rolled.map(remember)).collect();
        self.write_if("releasing the reboot lock", [unchanged(read)], then).await
    }

    /// Removes the turn on an administrator's word, which the cluster remembers.
    ///
    /// # Errors
    /// As [`Endpoint::take_turn`].
    pub async fn release_turn(&self, read: &TurnRead, record: &Released) -> Result<bool, ClientError> {
        let value = serde_json::to_vec(record).unwrap_or_default();
        let then = [RequestOp::delete(TURN_KEY), RequestOp::put(RELEASED_KEY, value)];
        self.write_if("releasing the reboot lock", [unchanged(read)], then).await
    }

    /// Reads the last turn that an administrator took away, as far as this member knows; answered without quorum.
    ///
    /// # Errors
    /// No answer.
    pub async fn released(&self) -> Result<Option<Released>, ClientError> {
        let read = RangeRequest::key(RELEASED_KEY).locally();
        let found = self.ask("reading the last lock release", READ_DEADLINE, read).await?;
        Ok(found.kvs.first().and_then(|pair| serde_json::from_slice(&pair.value).ok()))
    }
}

fn unchanged(read: &TurnRead) -> Compare {
    Compare::unchanged(TURN_KEY, read.revision)
}
