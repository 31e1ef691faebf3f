//! Ends a static pod's API server at shutdown, while etcd still runs.
//!
//! On SIGTERM an API server removes itself from the `kubernetes` service, for which it needs etcd. systemd ends
//! containers only after every unit, so pods would be sent to this master until its lease had expired.

use crate::process;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Twice the time that the server's two shutdown flags in the manual add up to.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Ends the server, and returns the outcome in words; none if there is no such server. One that is a unit has its own
/// place in systemd's order.
pub async fn end() -> Option<String> {
    let server = process::named("kube-apiserver").find(|server| !server.is_child_of_init())?;
    if let Err(error) = server.terminate() {
        return Some(format!("cannot end the API server: {error}"));
    }
    let ended = async {
        while server.is_running() {
            sleep(LOOK_EVERY).await;
        }
    };
    Some(match timeout(ENDS_WITHIN, ended).await {
        Ok(()) => "the API server has ended before etcd".into(),
        Err(_) => format!("the API server has not ended within {} s (docs/failover.md#pods)", ENDS_WITHIN.as_secs()),
    })
}
