//! Takes a static pod's API server away from pods while etcd still runs, and brings it back.
//!
//! On SIGTERM an API server removes itself from the `kubernetes` Service, for which it needs etcd. Without that, pods
//! would be sent to this master until its lease had expired, and would keep their connections for longer.

use crate::kubernetes::api_server;
use crate::process::{self, Process};
use quorate_base::paths::Paths;
use quorate_model::kubernetes::{Error, Result, relief};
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

/// Stops the server until [`restore`].
///
/// # Errors
/// Its static pod cannot be changed, or its process cannot be ended.
pub async fn stop(paths: &Paths) -> Result {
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
        while api_server::observe(paths, address).await != relief::Server::Ready {
            sleep(ASK_EVERY).await;
        }
    };
    let _in_time = timeout(ANSWERS_WITHIN, answered).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::kubernetes::presence::Presence;
    use quorate_testkit::server::{Answer, Server};
    use relief::Server::{Ready, Slow, Unreachable, Unready};
    use std::net::{Ipv4Addr, TcpListener};

    const UP: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
    const DOWN: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3));

    /// Starts a server that answers `/readyz` with these codes in turn.
    fn server(codes: &[u16]) -> Server {
        let answers = codes.iter().map(|code| Answer::status(&format!("{code} Status"), "")).collect();
        Server::start(UP, "kubernetes", [("/readyz".into(), Answer::Series(answers))].into())
    }

    /// Returns a master whose stopped static pod has this port.
    fn master(port: u16) -> (tempfile::TempDir, Paths) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let pod = format!("spec: {{ containers: [{{ livenessProbe: {{ httpGet: {{ port: {port} }} }} }}] }}");
        let manifests = paths.kubernetes().join("manifests");
        std::fs::create_dir_all(&manifests).unwrap();
        std::fs::write(manifests.join("kube-apiserver.yaml"), quorate_model::kubernetes::presence::stop(&pod).unwrap())
            .unwrap();
        (root, paths)
    }

    #[tokio::test]
    async fn restore_returns_when_the_server_is_ready() {
        let server = server(&[403, 500, 200]);
        let (_root, paths) = master(server.address.port());
        restore(&paths, UP).await.unwrap();
        assert_eq!((api_server::presence(&paths), server.requests.lock().unwrap().len()), (Presence::Listed, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn restore_ends_if_the_server_never_answers() {
        let silent = TcpListener::bind((UP, 0)).unwrap();
        let ((_root, paths), start) = (master(silent.local_addr().unwrap().port()), tokio::time::Instant::now());
        restore(&paths, UP).await.unwrap();
        assert_eq!(start.elapsed().as_secs(), ANSWERS_WITHIN.as_secs());
    }

    #[tokio::test]
    async fn a_server_that_is_down_or_starting_is_not_ready() {
        for (code, expected) in [(403, Unready), (500, Unready), (401, Ready), (200, Ready)] {
            let server = server(&[code]);
            let (_root, paths) = master(server.address.port());
            let seen = [api_server::observe(&paths, UP).await, api_server::observe(&paths, DOWN).await];
            assert_eq!(seen, [expected, Unready], "{code}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_that_accepts_connections_is_slow_and_one_that_drops_them_is_unreachable() {
        let silent = TcpListener::bind((UP, 0)).unwrap();
        let (_root, paths) = master(silent.local_addr().unwrap().port());
        assert_eq!(api_server::observe(&paths, UP).await, Slow);
        // With its backlog full, the kernel drops connection requests as a dead host does.
        nix::sys::socket::listen(&silent, nix::sys::socket::Backlog::new(0).unwrap()).unwrap();
        assert_eq!(api_server::observe(&paths, UP).await, Unreachable);
    }
}
