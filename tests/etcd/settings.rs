//! The settings that etcd is started with: the settings of the manifest, and a change of them that takes one master
//! away at a time.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Cut, Host, PATIENCE};
use crate::world::{NEWEST, World, address, with_etcd};
use crate::writer::{client, measured, while_writing};
use quorate_model::manifest::scalar::{Keeping, Size};
use quorate_model::manifest::settings::EtcdSettings;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

fn settings() -> EtcdSettings {
    EtcdSettings {
        quota: Some(Size(300 << 20)),
        heartbeat: Duration::from_millis(150),
        election: Duration::from_millis(1200),
        snapshot_count: 5000,
        auto_compaction: Keeping::For(Duration::from_secs(3600)),
        max_request: Size(3 << 20),
        ..EtcdSettings::default()
    }
}

/// Returns the environment of the process that runs: what the kernel has of it.
fn environment(host: &Host) -> BTreeSet<String> {
    let place = format!("/proc/{}/environ", host.etcd_pid().expect("etcd runs"));
    let text = std::fs::read(place).unwrap();
    text.split(|byte| *byte == 0).map(|line| String::from_utf8_lossy(line).into_owned()).collect()
}

/// Returns what the member itself tells on its metrics port.
async fn metric(master: u8, name: &str) -> f64 {
    let mut stream = TcpStream::connect((address(master), 2381)).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    let line = text.lines().find(|line| line.split_whitespace().next() == Some(name));
    line.and_then(|line| line.split_whitespace().nth(1)).unwrap_or_else(|| panic!("no {name}")).parse().unwrap()
}

async fn assert_set(world: &World, hosts: &[Host]) {
    for (host, master) in hosts.iter().zip(1_u8..) {
        let environment = environment(host);
        for wanted in [
            "ETCD_QUOTA_BACKEND_BYTES=314572800",
            "ETCD_HEARTBEAT_INTERVAL=150",
            "ETCD_ELECTION_TIMEOUT=1200",
            "ETCD_SNAPSHOT_COUNT=5000",
            "ETCD_AUTO_COMPACTION_MODE=periodic",
            "ETCD_AUTO_COMPACTION_RETENTION=3600s",
            "ETCD_MAX_REQUEST_BYTES=3145728",
        ] {
            assert!(environment.contains(wanted), "{}: no {wanted} in {environment:?}", host.desired.me);
        }
        assert!(environment.iter().any(|it| it.ends_with("_WATCH_PROGRESS_NOTIFY_INTERVAL=5s")), "{environment:?}");
        let quota = metric(master, "etcd_server_quota_backend_bytes").await;
        assert!((quota - 314_572_800.0).abs() < 1.0, "m{master} tells a quota of {quota}");
    }
    // etcd's own default refuses this one.
    client(world, 1).await.put("large", vec![7; 2 << 20], None).await.unwrap();
}

#[test]
fn members_run_with_the_settings_of_the_manifest() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        hosts.iter_mut().for_each(|host| host.desired.settings = settings());
        while_writing(&world, &[1, 2, 3], converge(&mut hosts)).await;
        assert_one_cluster(&mut hosts).await;
        assert_set(&world, &hosts).await;
    });
}

/// Returns masters whose etcd serves no client at this moment.
async fn away() -> Vec<u8> {
    let mut away = Vec::new();
    for master in [1, 2, 3] {
        if TcpStream::connect((address(master), 2379)).await.is_err() {
            away.push(master);
        }
    }
    away
}

#[test]
fn a_change_of_settings_takes_one_master_away_at_a_time_and_no_write() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let before: Vec<_> = hosts.iter().map(Host::etcd_pid).collect();
        let ((), gap) = measured(&world, &[1, 2, 3], async {
            // All at once, as a drop on every master does.
            hosts.iter_mut().for_each(|host| host.desired.settings = settings());
            let watch = async {
                loop {
                    let away = away().await;
                    assert!(away.len() < 2, "{away:?} are away at once");
                    sleep(Duration::from_millis(5)).await;
                }
            };
            tokio::select! {
                () = converge(&mut hosts) => {}
                never = watch => never,
            }
        })
        .await;
        println!("three masters restarted one after another: the longest gap between two writes was {gap:?}");
        for (host, before) in hosts.iter().zip(before) {
            assert_ne!(host.etcd_pid(), before, "{} runs with the new settings", host.desired.me);
            // A master asks again for a claim that another one was faster with.
            let stops = |lines: &[String]| lines.iter().filter(|line| line.starts_with("stop ")).count();
            let after_claim =
                |pair: &&[String]| pair[0].starts_with("claim the lock for restarting") && stops(&pair[1..]) == 1;
            assert_eq!((stops(&host.log), host.log.windows(2).filter(after_claim).count()), (1, 1), "{:?}", host.log);
        }
        assert_set(&world, &hosts).await;
        assert_one_cluster(&mut hosts).await;
        let view = hosts[0].view().await;
        assert_eq!(view.claimed, quorate_etcd::cluster::claim::Claimed::Free, "the last one gave it back");
    });
}

#[test]
fn quorate_killed_at_any_step_of_a_restart_leaves_a_member_that_the_next_run_brings_back() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2, 3], async {
            for steps in 1..=5 {
                // Another value each time, so that each is a change.
                let changed = EtcdSettings { snapshot_count: 20_000 + steps as u64, ..EtcdSettings::default() };
                hosts[0].desired.settings = changed;
                hosts[0].reconcile_until(Cut::Quorate, steps, PATIENCE).await;
                // Meanwhile another master with the same order does not go.
                if hosts[0].observe().await.view.is_none() {
                    hosts[1].desired.settings = hosts[0].desired.settings.clone();
                    let plan = hosts[1].plan().await;
                    let stops = plan.steps.iter().any(|step| step.action.to_string().starts_with("stop "));
                    assert!(!stops, "m2 would go while m1 is away: {plan:?}");
                    hosts[1].desired.settings = EtcdSettings::default();
                }
                converge(&mut hosts[..1]).await;
                let wanted = format!("ETCD_SNAPSHOT_COUNT={}", 20_000 + steps);
                assert!(environment(&hosts[0]).contains(&wanted), "after {steps} steps");
            }
        })
        .await;
        assert_one_cluster(&mut hosts).await;
    });
}
