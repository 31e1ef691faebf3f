//! Takes a static pod's API server away from pods while etcd still runs, and brings it back.
//!
//! On SIGTERM an API server removes itself from the `kubernetes` Service, for which it needs etcd. Without that, pods
//! would be sent to this master until its lease had expired, and would keep their connections for longer.

use crate::kubernetes::master::api_server;
use crate::kubernetes::presence::Presence;
use crate::kubernetes::{Error, Result};
use crate::paths::Paths;
use crate::process::{self, Process};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Twice the time that the server's two shutdown flags in the manual add up to.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// The longest that the next master's work waits for a server that has been started again.
const ANSWERS_WITHIN: Duration = Duration::from_secs(60);
const ASK_EVERY: Duration = Duration::from_millis(500);

/// Returns the server. One that is a unit has its own place in systemd's order.
fn find() -> Option<Process> {
    process::named("kube-apiserver").find(|server| !server.is_child_of_init())
}

async fn has_ended(server: Process) -> bool {
    let ended = async {
        while server.is_running() {
            sleep(LOOK_EVERY).await;
        }
    };
    timeout(ENDS_WITHIN, ended).await.is_ok()
}

/// Ends the server at a shutdown, since systemd ends containers only after every unit. Returns the outcome in words; none
/// if there is no such server.
pub async fn end() -> Option<String> {
    let server = find()?;
    if let Err(error) = server.terminate() {
        return Some(format!("cannot end the API server: {error}"));
    }
    Some(match has_ended(server).await {
        true => "the API server has ended before etcd".into(),
        false => format!(
            "the API server has not ended within {} s; see its --shutdown-delay-duration",
            ENDS_WITHIN.as_secs()
        ),
    })
}

/// Stops the server until [`restore`], if the Service lists it.
///
/// # Errors
/// None of the `others` runs a server, its static pod cannot be changed, or its process cannot be ended.
pub async fn withdraw(paths: &Paths, others: impl Iterator<Item = IpAddr>) -> Result {
    if api_server::presence(paths) != Presence::Listed {
        return Ok(());
    }
    if !api_server::has_relief(paths, others) {
        return Err(Error::Refused("no other master runs one".into()));
    }
    let (server, has_kubelet) = (find(), api_server::stop(paths)?);
    let Some(server) = server else { return Ok(()) };
    let signalled = |result| match result {
        Ok(()) | Err(nix::Error::ESRCH) => Ok(()),
        Err(error) => Err(Error::Failed(format!("cannot end {server}: {error}"))),
    };
    // A second SIGTERM would end it before it has left the Service.
    if !has_kubelet {
        signalled(server.terminate())?;
    }
    // Without the shutdown flags it keeps its watches for a minute.
    if has_ended(server).await { Ok(()) } else { signalled(server.kill()) }
}

/// Starts the server, and waits a limited time until it is ready at this master's `address`. Its probe judges it after that.
///
/// # Errors
/// Its static pod cannot be changed.
pub async fn restore(paths: &Paths, address: IpAddr) -> Result {
    api_server::start(paths)?;
    let answered = async {
        while !api_server::is_ready(api_server::socket(paths, address)) {
            sleep(ASK_EVERY).await;
        }
    };
    let _in_time = timeout(ANSWERS_WITHIN, answered).await;
    Ok(())
}
