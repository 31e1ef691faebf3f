//! Looking after a cluster that runs: alarms (fault 20), clocks, and certificates that are renewed under way.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::Host;
use crate::world::{NEWEST, address, name, with_etcd};
use crate::writer::{client, while_writing};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use quorate_base::plan::Plan;
use quorate_etcd::client::probe;
use quorate_etcd::service::material::TlsCredentials;
use quorate_etcd::{Action, CLIENT_PORT, PEER_PORT, observe};
use rustls::pki_types::ServerName;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::TlsConnector;

/// Returns an alarm of that member.
fn of(member: u64) -> Option<AlarmOptions> {
    let mut options = AlarmOptions::new();
    options.with_member(member);
    Some(options)
}

fn pids(hosts: &[Host]) -> Vec<Option<u32>> {
    hosts.iter().map(Host::etcd_pid).collect()
}

#[test]
fn fault_20_corrupt_data_is_named_with_its_member_and_is_no_lost_quorum() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2], async {
            sleep(Duration::from_millis(300)).await;
            let view = hosts[0].view().await;
            let third = view.members.iter().find(|listed| listed.name == "m3").unwrap().id;
            let mut etcd = client(&world, 1).await;
            etcd.alarm(AlarmAction::Activate, AlarmType::Corrupt, of(third)).await.unwrap();
            sleep(Duration::from_millis(300)).await;
            let corrupt = |plan: &Plan<Action>| plan.blocked.iter().any(|held| held.why.starts_with("CORRUPT"));
            let plan = hosts[0].plan_that("that names the alarm", corrupt).await;
            let why = &plan.blocked[0].why;
            assert!(plan.steps.is_empty() && why.contains(&format!("{third:x}")), "{why}");
            assert_eq!(hosts[0].summary().await.alarms, Some(["CORRUPT".to_owned()].into()));
            etcd.alarm(AlarmAction::Deactivate, AlarmType::Corrupt, of(third)).await.unwrap();
            converge(&mut hosts).await;
        })
        .await;
        assert_one_cluster(&mut hosts).await;
    });
}

#[test]
fn the_others_clocks_are_asked_at_their_peer_ports() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let material = observe::read_material(&hosts[0].paths).unwrap();
        let tls = material.client().unwrap();
        // One machine, one clock: whoever answers is at most the time of an answer away.
        for master in [2, 3] {
            let skew_ms = probe::skew_ms(&tls, &name(master), address(master)).await;
            assert_eq!(skew_ms, Some(0), "m{master}");
        }
        hosts[2].kill_etcd();
        assert_eq!(probe::skew_ms(&tls, &name(3), address(3)).await, None, "a silent host is no clock");
        assert!(!hosts[0].summary().await.advice.iter().any(|advice| advice.what.contains("clock")));
    });
}

/// Returns the certificate that a master's etcd shows to a new connection.
async fn shown(master: u8, port: u16, as_whom: &TlsCredentials) -> Vec<u8> {
    let stream = TcpStream::connect(SocketAddr::new(address(master), port)).await.unwrap();
    let server = ServerName::try_from(name(master).to_string()).unwrap();
    let stream = TlsConnector::from(as_whom.client().unwrap()).connect(server, stream).await.unwrap();
    stream.get_ref().1.peer_certificates().unwrap()[0].to_vec()
}

#[test]
fn a_renewed_certificate_is_shown_to_new_connections_without_a_restart() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let me = observe::read_material(&hosts[0].paths).unwrap();
        let before = pids(&hosts);
        while_writing(&world, &[1, 2, 3], async {
            for number in [1_u8, 2, 3] {
                let old = [shown(number, CLIENT_PORT, &me).await, shown(number, PEER_PORT, &me).await];
                let host = &mut hosts[usize::from(number) - 1];
                // What installing a newer bundle does; the etcd part takes its copies from there.
                world.issue(&host.paths.node_pki(), name(number).as_str(), address(number));
                converge(std::slice::from_mut(host)).await;
                let new = [shown(number, CLIENT_PORT, &me).await, shown(number, PEER_PORT, &me).await];
                assert!(new[0] != old[0] && new[1] != old[1] && new[0] == new[1], "m{number} shows the old one");
            }
            // Every old connection is cut, and all find each other again with the new certificates alone.
            sleep(Duration::from_secs(1)).await;
            assert_one_cluster(&mut hosts).await;
        })
        .await;
        assert_eq!(pids(&hosts), before, "nothing was restarted");
    });
}
