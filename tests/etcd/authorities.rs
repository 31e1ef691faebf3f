//! One cluster CA takes the place of another, on real members, under a writer: nobody is ever refused by the others.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::Host;
use crate::world::{NEWEST, World, address, name, with_etcd};
use crate::writer::{client, measured};
use quorate_base::plan::Plan;
use quorate_etcd::survey::meeting;
use quorate_model::manifest::authority::CaCertificate;
use quorate_model::pki;
use quorate_model::pki::bundle::{Bundle, fingerprint};
use quorate_model::pki::{Action, succession};
use quorate_model::yaml::read::Scalar;

const MASTERS: [u8; 3] = [1, 2, 3];

/// Returns the CA of one world.
fn ca(world: &World) -> CaCertificate {
    let place = world.place.path().join("ca");
    world.issue(&place, "anybody", address(200));
    CaCertificate::from_text(&std::fs::read_to_string(place.join("ca.crt")).unwrap()).unwrap()
}

/// Does what a run does for the certificates of its host under a manifest that pins `pinned` and trusts `trust` as
/// well.
async fn certify(host: &Host, pinned: &World, trust: &[&World]) -> Plan<Action> {
    let desired = pki::Desired {
        me: host.desired.me.clone(),
        address: host.desired.address,
        ca: Some(ca(pinned).fingerprint()),
        trust: trust.iter().map(|world| ca(world)).collect(),
        revoked: Vec::new(),
        others: host.desired.peers().map(|(name, _)| name.clone()).collect(),
        cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
        keys: 1,
        renewal: None,
    };
    let mut seen = quorate_master::pki::observe(&host.paths, jiff::Timestamp::now());
    if let Some(shown) = succession::question(&desired, &seen) {
        seen.others = meeting::meet(&host.desired, &shown).await;
    }
    let mut plan = pki::plan::plan(&desired, &seen);
    for step in &plan.steps {
        println!("{}: {}", host.desired.me, step.action);
        quorate_master::pki::execute(&host.paths, &step.action).unwrap();
    }
    plan.blocked.iter().for_each(|blocked| println!("{}: {}: {}", host.desired.me, blocked.what, blocked.why));
    // Requests, and drops that have served, are of no interest here.
    plan.steps.retain(|step| matches!(step.action, Action::Install { .. } | Action::Trust { .. }));
    plan
}

/// A bundle of the CA of `world` in the drop directory of a host.
fn drop_bundle(world: &World, host: &Host) {
    let made = world.place.path().join(format!("drop-{}", host.desired.me));
    world.issue(&made, host.desired.me.as_str(), host.desired.address);
    let part = |file: &str| std::fs::read_to_string(made.join(file)).unwrap();
    let bundle = format!("{}{}{}", part("node.key"), part("node.crt"), part("ca.crt"));
    std::fs::create_dir_all(host.paths.run_drop()).unwrap();
    std::fs::write(host.paths.run_drop().join("node.pem"), bundle).unwrap();
}

fn pids(hosts: &[Host]) -> Vec<Option<u32>> {
    hosts.iter().map(Host::etcd_pid).collect()
}

fn waits(plan: &Plan<Action>) -> String {
    assert!(plan.steps.is_empty(), "{plan:?}");
    plan.blocked.iter().map(|blocked| blocked.why.as_str()).collect::<Vec<_>>().join("; ")
}

/// Returns whether the file of CAs that a host uses has so many.
fn trusts(host: &Host, count: usize) -> bool {
    let text = std::fs::read_to_string(host.paths.node_pki().join(pki::CA)).unwrap();
    text.matches("BEGIN CERTIFICATE").count() == count
}

#[test]
fn a_cluster_ca_takes_the_place_of_another_and_no_write_fails_for_it() {
    with_etcd(NEWEST, |old| async move {
        let new = World::new(old.etcd.clone());
        let both = [&old, &new];
        let mut hosts = hosts(&old, &MASTERS);
        let ((), gap) = measured(&old, &MASTERS, async {
            converge(&mut hosts).await;
            let first = pids(&hosts);

            // Both count on two masters; the third has not heard of it.
            for host in &hosts[..2] {
                assert_eq!(certify(host, &old, &both).await.steps.len(), 1);
                assert!(trusts(host, 2));
            }
            converge(&mut hosts).await;
            let second = pids(&hosts);
            assert!(first[0] != second[0] && first[1] != second[1] && first[2] == second[2], "{first:?} {second:?}");
            hosts.iter().for_each(|host| drop_bundle(&new, host));
            let why = waits(&certify(&hosts[0], &new, &both).await);
            assert!(why.starts_with("m3 does not accept it: "), "{why}");
            assert!(!why.contains("m2"), "{why}");

            // All know both: each shows a certificate of the new one, and nothing is restarted for that.
            assert_eq!(certify(&hosts[2], &old, &both).await.steps.len(), 1);
            converge(&mut hosts).await;
            let third = pids(&hosts);
            for host in &hosts[..2] {
                assert_eq!(certify(host, &new, &both).await.steps.len(), 1);
                assert!(trusts(host, 2));
            }
            converge(&mut hosts).await;
            let why = waits(&certify(&hosts[0], &new, &[]).await);
            assert_eq!(why, "m3 still uses a certificate from it");
            assert_eq!(certify(&hosts[2], &new, &both).await.steps.len(), 1);
            converge(&mut hosts).await;
            assert_eq!(pids(&hosts), third);
        })
        .await;
        println!("both, then certificates of the new one: longest gap {gap:?}");

        // Without the old one. A member that is away holds it up.
        let ((), gap) = measured(&new, &MASTERS, async {
            hosts[2].signal_etcd(nix::sys::signal::Signal::SIGSTOP);
            let why = waits(&certify(&hosts[0], &new, &[]).await);
            hosts[2].signal_etcd(nix::sys::signal::Signal::SIGCONT);
            assert!(why.starts_with("the certificate of m3 is unknown: "), "{why}");
            converge(&mut hosts).await;
            let before = pids(&hosts);
            for host in &hosts {
                assert_eq!(certify(host, &new, &[]).await.steps.len(), 1);
                assert!(trusts(host, 1));
            }
            converge(&mut hosts).await;
            assert!(pids(&hosts).iter().zip(&before).all(|(after, before)| after != before));
        })
        .await;
        println!("without the old one: longest gap {gap:?}");
        for host in &hosts {
            assert!(certify(host, &new, &[]).await.is_empty());
            let read = |file: &str| std::fs::read(host.paths.node_pki().join(file)).unwrap();
            let installed = Bundle::read(&[read(pki::KEY), read(pki::CERTIFICATE), read(pki::CA)].concat()).unwrap();
            assert_eq!(fingerprint(installed.ca()).unwrap(), ca(&new).fingerprint());
        }
        assert_one_cluster(&mut hosts).await;
        let refused = client(&old, 1).await.put("by", "the old CA", None).await;
        assert!(refused.is_err(), "{} accepts a certificate of the old CA", name(1));
    });
}
