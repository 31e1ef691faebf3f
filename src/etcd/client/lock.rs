//! The lock on the member list, which also guards the turn.

use super::messages::{LeaseGrantRequest, LeaseRevokeRequest, LockRequest};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};

/// The lock that serialises such changes, and the taking of the turn with them.
const LOCK_KEY: &str = "/quorate/turn";
/// The time that it lasts at most: longer than any one change with its deadlines, short enough to wait for.
pub const LOCK_S: i64 = 20;

/// The lock on the member list.
#[derive(Debug, Clone)]
pub struct MembersLock {
    lease: i64,
    /// Its own key in etcd, which is gone once the lock is lost.
    pub(super) key: Vec<u8>,
}

impl Endpoint {
    /// Takes the lock on the member list. It ends by itself after [`LOCK_S`], should this process die.
    ///
    /// # Errors
    /// Another master has it for longer than a change takes, or see [`ClientError`].
    pub async fn lock_members(&self) -> Result<MembersLock, ClientError> {
        let lease = self.ask("lease", WRITE_DEADLINE, LeaseGrantRequest { ttl: LOCK_S }).await?.id;
        let taken = self.ask("lock", WRITE_DEADLINE, LockRequest { name: LOCK_KEY.into(), lease }).await;
        if taken.is_err() {
            // Still queued for the lock: without its lease it leaves the queue.
            let _revoked = self.ask("lease", READ_DEADLINE, LeaseRevokeRequest { id: lease }).await;
        }
        taken.map(|taken| MembersLock { lease, key: taken.key })
    }

    /// Gives the lock back. If that fails, the others wait for [`LOCK_S`], which each new leader counts anew.
    pub async fn unlock_members(&self, lock: MembersLock) {
        let _revoked = self.ask("lease", READ_DEADLINE, LeaseRevokeRequest { id: lock.lease }).await;
    }
}
