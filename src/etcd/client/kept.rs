//! The connections that this thread opened a moment ago.
//!
//! One run asks its own member a dozen times, from places that know nothing of each other. With a TLS handshake each
//! time, most of a run with nothing to do would be handshakes (spec/scale.md).

use super::rpc::Connection;
use crate::service::material::TlsCredentials;
use quorate_base::ident::NodeName;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

/// The time for which a connection is used again. A member that lost its power leaves a connection behind that never
/// ends: whoever asks again and again has to meet the member that came back.
const KEPT: Duration = Duration::from_secs(1);

struct Kept {
    since: Instant,
    name: NodeName,
    address: SocketAddr,
    material: TlsCredentials,
    connection: Connection,
}

thread_local! {
    // Of a thread, because a connection lives in the runtime that made it, and each thread here runs its own.
    static KEPT_HERE: RefCell<Vec<Kept>> = const { RefCell::new(Vec::new()) };
}

/// Returns the connection to that member which was opened with the same `material` within [`KEPT`]; otherwise the one
/// that `open` makes.
pub(super) async fn or_open<E>(
    name: &NodeName,
    address: SocketAddr,
    material: &TlsCredentials,
    open: impl Future<Output = Result<Connection, E>>,
) -> Result<Connection, E> {
    let kept = KEPT_HERE.with_borrow_mut(|all| {
        all.retain(|kept| kept.since.elapsed() < KEPT);
        let same = |kept: &&Kept| kept.address == address && kept.name == *name && kept.material == *material;
        all.iter().find(same).map(|kept| kept.connection.clone())
    });
    if let Some(connection) = kept {
        return Ok(connection);
    }
    let connection = open.await?;
    let (name, material) = (name.clone(), material.clone());
    let kept = Kept { since: Instant::now(), name, address, material, connection: connection.clone() };
    KEPT_HERE.with_borrow_mut(|all| all.push(kept));
    Ok(connection)
}
