//! A member that runs on restored data alone, behind a socket that no other user reaches: what it holds.

use super::messages::{HashKvRequest, RangeRequest};
use super::rpc::{self, Connection};
use super::{ClientError, Endpoint};
use crate::cluster::compare::Hash;
use quorate_base::sanitize;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// Counting walks the whole index, and a restored member runs at the lowest priority.
const COUNT_DEADLINE: Duration = Duration::from_secs(60);
/// Hashing reads the whole database.
const HASH_DEADLINE: Duration = Duration::from_secs(900);

impl Endpoint {
    /// Opens the member that listens at the socket `path`.
    ///
    /// # Errors
    /// Nothing listens there yet.
    pub async fn at_socket(path: &Path) -> Result<Self, ClientError> {
        // It has no address; errors name one all the same.
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
        let unreachable = |why: String| ClientError::Unreachable { address, why: sanitize::line(&why) };
        let connection = Connection::to_socket(path).await.map_err(|error| unreachable(rpc::cause(&error)))?;
        let name = "restored".parse().map_err(|_| unreachable("no name".into()))?;
        Ok(Self::new(&name, address, connection))
    }

    /// Returns the same as [`Endpoint::hash_at`], and waits as long as a large restored member needs.
    ///
    /// # Errors
    /// It has given that history up, or does not answer.
    pub async fn restored_hash_at(&self, revision: i64) -> Result<Hash, ClientError> {
        let found = self.ask("hash", HASH_DEADLINE, HashKvRequest { revision }).await?;
        Ok(Hash { hash: found.hash, compacted: found.compact_revision })
    }

    /// Returns how many keys this member had at `revision`.
    ///
    /// # Errors
    /// It has given that history up, or does not answer.
    pub async fn count_at(&self, revision: i64) -> Result<u64, ClientError> {
        let read = RangeRequest { count_only: true, revision, ..RangeRequest::below(b"").locally() };
        let found = self.ask("count of keys", COUNT_DEADLINE, read).await?;
        Ok(u64::try_from(found.count).unwrap_or_default())
    }
}
