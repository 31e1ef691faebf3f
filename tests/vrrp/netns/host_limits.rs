//! Other things on a host: another daemon, and limits.

use crate::lab::{Lab, VIP, on_wires, router};
use crate::wait::until_true;
use crate::wire::quorate;
use nix::sys::signal::Signal;
use quorate_vrrp::machine::State;
use serde_json::json;
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
fn a_second_daemon_on_a_host_is_refused_and_harms_nothing() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.start(&json!({}));
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        until_true("the VIP", || host.has(VIP));
        let second = |config: &std::path::Path| {
            let mut command = Command::new(quorate::program());
            command.arg("--config").arg(config).arg("--state").arg(lab.place.path().join("second.json"));
            command.stdin(Stdio::null());
            host.wire.namespace.within(|| command.output().unwrap())
        };
        // Frozen, too: it is there, and its VIP is on the link.
        for frozen in [false, true] {
            if frozen {
                host.signal(Signal::SIGSTOP);
            }
            let refused = second(&host.config);
            let said = String::from_utf8_lossy(&refused.stderr).into_owned();
            assert_eq!(refused.status.code(), Some(1), "{said}");
            assert!(said.contains("another quorate-vrrpd runs on this host"), "{said}");
            assert!(said.contains(&format!("process {}", host.pid())), "{said}");
            assert!(host.has(VIP), "the second one touched the first one's address");
        }
        host.signal(Signal::SIGCONT);
        // Another virtual router is no way around it: the fence and the addresses of this host have one writer.
        let other = lab.place.path().join("other.json");
        let routers = [router(100, &json!({ "vrid": 52, "addresses": ["10.77.0.101"] }))];
        std::fs::write(&other, json!({ "routers": routers }).to_string()).unwrap();
        assert_eq!(second(&other).status.code(), Some(1));
        lab.hosts[0].stop();
        lab.hosts[0].start();
        lab.hosts[0].comes_to(State::Active);
    });
}

#[test]
fn a_limit_of_locked_memory_costs_a_warning_and_never_the_daemon() {
    on_wires(|| {
        for limit in ["65536", "5767168", "8388608"] {
            let mut lab = Lab::new(1);
            let routers: Vec<_> = (1..=40)
                .map(|vrid| router(254, &json!({ "vrid": vrid, "addresses": [format!("10.77.1.{vrid}")] })))
                .collect();
            lab.hosts[0].configure(&routers);
            let limit_of = format!("--memlock={limit}:{limit}");
            let words = ["prlimit", &limit_of, "setpriv", "--bounding-set=-ipc_lock", "--inh-caps=-ipc_lock"];
            lab.hosts[0].start_under(&words);
            let host = &lab.hosts[0];
            until_true("every router to be Active", || {
                let state = host.state();
                state.is_some_and(|state| state.routers.iter().all(|router| router.state == State::Active))
            });
            // Reloads allocate, which is what ended it.
            for _ in 0..5 {
                host.signal(Signal::SIGHUP);
                std::thread::sleep(Duration::from_millis(100));
            }
            assert!(host.log().contains("is locked in memory"), "{limit}: {}", host.log());
            assert!(host.log().contains("RLIMIT_MEMLOCK"), "{limit}: {}", host.log());
            lab.hosts[0].stop();
        }
    });
}
