//! A member that runs on restored data alone, behind a socket that no other user reaches: what it holds.

use super::messages::RangeRequest;
use super::rpc::{self, Connection};
use super::{ClientError, Endpoint};
use crate::foreign;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// Counting walks the whole index, and a restored member runs at the lowest priority.
const COUNT_DEADLINE: Duration = Duration::from_secs(60);

impl Endpoint {
    /// Opens the member that listens at the socket `path`.
    ///
    /// # Errors
    /// Nothing listens there yet.
    pub async fn at_socket(path: &Path) -> Result<Self, ClientError> {
        // It has no address; errors name one all the same.
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
        let unreachable = |why: String| ClientError::Unreachable { address, why: foreign::line(&why) };
        let connection = Connection::to_socket(path).await.map_err(|error| unreachable(rpc::cause(&error)))?;
        let name = "restored".parse().map_err(|_| unreachable("no name".into()))?;
        Ok(Self { name, address, connection })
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
