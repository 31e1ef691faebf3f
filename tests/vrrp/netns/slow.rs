//! Probes of an HTTPS server that is slow or frozen, from the socket to the state machine.

use crate::lab::{Host, Lab, on_wires, router};
use crate::wait::until_true;
use quorate_vrrp::health::damping::HELD_FOR;
use quorate_vrrp::machine::{Reason, State};
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;
use std::io::{self, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

#[derive(Clone, Copy, PartialEq)]
enum Server {
    Answers,
    /// It completes handshakes, and answers no request.
    Slow,
    /// It sends nothing.
    Frozen,
}

fn serve(host: &Host) -> Arc<Mutex<Server>> {
    let listener = host.wire.namespace.within(|| TcpListener::bind("127.0.0.1:6443").unwrap());
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["api".into()]).unwrap().self_signed(&key).unwrap();
    let config = ServerConfig::builder_with_provider(quorate_base::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::try_from(key.serialize_der()).unwrap())
        .unwrap();
    let (config, mode) = (Arc::new(config), Arc::new(Mutex::new(Server::Answers)));
    let shared = Arc::clone(&mode);
    spawn(move || {
        for stream in listener.incoming() {
            let mode = *shared.lock().unwrap();
            let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream.unwrap());
            spawn(move || {
                if mode != Server::Frozen && stream.read(&mut [0; 512])? > 0 && mode == Server::Answers {
                    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
                }
                io::copy(&mut stream.sock, &mut io::sink())
            });
        }
    });
    mode
}

#[test]
fn a_stall_moves_the_vip_once_a_minute_and_a_freeze_at_once() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        let servers: Vec<_> = lab.hosts.iter().map(serve).collect();
        for (host, priority) in lab.hosts.iter_mut().zip([254, 253]) {
            let target = json!({ "https": "https://127.0.0.1:6443/livez" });
            host.configure_whole(&json!({
                "routers": [router(priority, &json!({ "healthyFrom": 253, "advertIntervalCs": 100 }))],
                "probes": [{ "target": target, "intervalMs": 1000, "fall": 3, "rise": 1 }]
            }));
            host.start();
        }
        let complains = |host: &Host| host.state().is_some_and(|state| !state.unhealthy.is_empty());
        let active = lab.settled();
        let began = Instant::now();
        let (first, second) = (&lab.hosts[active], &lab.hosts[1 - active]);
        let set = |at: usize, mode| *servers[at].lock().unwrap() = mode;
        until_true("both to be healthy", || !complains(first) && !complains(second));

        set(active, Server::Slow);
        until_true("the machine to hear of the stall", || first.recorded().contains(r#"{"stalled":true}"#));
        assert!(!complains(first), "the first stalled attempt is excused");
        // The first takeover was for silence, and is damped like any other.
        until_true("the stall to count", || complains(first));
        sleep((HELD_FOR * 5 / 6).saturating_sub(began.elapsed()));
        assert_eq!(lab.settled(), active);
        second.comes_to(State::Active);
        first.comes_to(State::Backup);
        let reasons = [first, second].map(|host| host.router().unwrap().why);
        assert_eq!(reasons, [Some(Reason::Unhealthy), Some(Reason::ActiveUnhealthy)]);

        set(active, Server::Answers);
        set(1 - active, Server::Slow);
        until_true("the stall to follow the VIP", || !complains(first) && complains(second));
        // Longer than a takeover.
        sleep(Duration::from_secs(2));
        assert_eq!(lab.settled(), 1 - active);
        assert!(second.log().contains("the probes are slow, but the VIP stays"), "{}", second.log());

        set(1 - active, Server::Frozen);
        first.comes_to(State::Active);

        set(1 - active, Server::Answers);
        until_true("it to thaw", || !complains(second));
        set(active, Server::Frozen);
        second.comes_to(State::Active);
        until_true("the freeze to be logged", || first.log().contains("it is frozen"));
    });
}
