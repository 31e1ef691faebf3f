//! The main scenarios with each etcd that Debian packages and with the newer series of upstream, and the steps from one
//! to the next. Those with known faults are named, and the change is made all the same (fault 18).

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Ended, Host, PATIENCE};
use crate::membership::accept;
use crate::world::{NEWEST, PACKAGED, World, etcd, name, with_etcd};
use crate::writer::while_writing;
use futures_util::future::join;
use quorate_base::plan::Plan;
use quorate_etcd::Action;
use quorate_etcd::local::highwater;
use quorate_etcd::service::version;
use quorate_etcd::service::version::Soundness;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Formed, power cut, reinstalled, replaced, left: the whole life on one packaged version.
async fn live(world: &World, expected: &str) {
    let mut hosts = hosts(world, &[1, 2, 3]);
    while_writing(world, &[1, 2], async {
        converge(&mut hosts).await;
        let listed = hosts[0].view().await;
        hosts.iter_mut().for_each(Host::crash);
        for host in &hosts {
            let log = highwater::mark::look(&host.paths).log.expect("this version's log can be read");
            assert!(log.cluster == listed.cluster && listed.member(log.member).is_some() && log.last > 3, "{log:?}");
        }
        converge(&mut hosts).await;
        hosts[2].wipe();
        converge(&mut hosts).await;
        assert_one_cluster(&mut hosts).await;
        // m3 dies and m4 takes its place.
        hosts.pop();
        accept(world, &mut hosts, &[1, 2, 4], 2);
        converge(&mut hosts).await;
        assert_one_cluster(&mut hosts).await;
        // m4 in turn is no longer named, and leaves for m5.
        let mut leaver = hosts.pop().unwrap();
        leaver.accept(&[1, 2, 5], 3);
        accept(world, &mut hosts, &[1, 2, 5], 3);
        let (ended, ()) = join(leaver.reconcile(PATIENCE), converge(&mut hosts)).await;
        assert!(
            matches!(&ended, Ended::Blocked(plan) if plan.blocked[0].why.contains("does not list it")),
            "{ended:?}"
        );
        assert_one_cluster(&mut hosts).await;
    })
    .await;
    let summary = hosts[0].summary().await;
    let versions: Vec<_> = summary.members.iter().filter_map(|member| member.version.clone()).collect();
    assert!(versions.len() == 3 && versions.iter().all(|version| version.starts_with(expected)), "{versions:?}");
    let told = summary
        .advice
        .iter()
        .any(|advice| advice.what.starts_with(&format!("each of m1, m2 and m5 runs etcd {}", versions[0])));
    assert_eq!(told, version::judge(&versions[0]) != Soundness::Sound, "{:?}", summary.advice);
    println!("{}: {:?}", versions[0], version::judge(&versions[0]));
}

#[test]
fn etcd_3_4_of_debian_12_lives_and_is_named() {
    with_etcd("bookworm", |world| async move { live(&world, "3.4.").await });
}

#[test]
fn etcd_3_5_16_of_debian_13_lives_and_is_named() {
    with_etcd("trixie", |world| async move { live(&world, "3.5.").await });
}

#[test]
fn etcd_of_debian_testing_lives_and_is_named() {
    with_etcd(NEWEST, |world| async move { live(&world, "3.").await });
}

#[test]
fn etcd_3_6_of_upstream_lives() {
    with_etcd("3.6", |world| async move { live(&world, "3.6.").await });
}

#[test]
fn etcd_3_7_of_upstream_lives() {
    with_etcd("3.7", |world| async move { live(&world, "3.7.").await });
}

#[test]
fn fault_18_the_plan_of_a_change_names_the_version_with_the_known_fault() {
    with_etcd("trixie", |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2], async {
            hosts[2].wipe();
            let names = |plan: &Plan<Action>| plan.steps.iter().any(|step| step.why.contains("(m1) runs etcd 3.5."));
            hosts[2].plan_that("that names the version", names).await;
            converge(&mut hosts).await;
        })
        .await;
        assert_one_cluster(&mut hosts).await;
    });
}

/// Every master gets `binary`, one after the other, as image updates do it: etcd ends, the host comes back with the
/// newer one. A member is reinstalled before, so that one that was promoted under the old version goes along: some
/// versions forget the promotion in an upgrade (etcd#19557, etcd#20967).
async fn bring_to(hosts: &mut [Host], binary: &Path) {
    hosts[2].wipe();
    converge(hosts).await;
    for host in hosts.iter_mut() {
        host.publish().await;
        host.crash();
        host.take_image(binary);
        let ended = host.reconcile(PATIENCE).await;
        assert!(matches!(ended, Ended::Converged), "{ended:?}");
        host.publish().await;
    }
    assert_one_cluster(hosts).await;
}

/// Waits until each master's log can be read by the next series: the first start of 3.6 on older data sees to that.
async fn await_snapshots(hosts: &[Host]) {
    let until = Instant::now() + PATIENCE;
    while !hosts.iter().all(Host::has_snapshot) {
        assert!(Instant::now() < until, "no snapshot was taken");
        sleep(Duration::from_millis(200)).await;
    }
}

#[test]
fn masters_are_brought_from_3_5_over_3_6_to_3_7_one_after_the_other_and_stay_voters() {
    let newer = match ["3.6", "3.7"].map(etcd) {
        [Ok(next), Ok(last)] => [("3.6.", next), ("3.7.", last)],
        [next, last] => return println!("SKIPPED: {:?}", next.and(last)),
    };
    with_etcd(PACKAGED, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2, 3], async {
            for (series, binary) in &newer {
                bring_to(&mut hosts, binary).await;
                await_snapshots(&hosts).await;
                let summary = hosts[0].summary().await;
                let versions: Vec<_> = summary.members.iter().filter_map(|member| member.version.as_deref()).collect();
                assert!(versions.len() == 3 && versions.iter().all(|it| it.starts_with(series)), "{versions:?}");
            }
            // Of the newest version, the life goes on: a master is replaced.
            hosts.pop();
            accept(&world, &mut hosts, &[1, 2, 4], 2);
            hosts[2].take_image(&newer[1].1);
            converge(&mut hosts).await;
        })
        .await;
        assert_one_cluster(&mut hosts).await;
    });
}

#[test]
fn a_step_that_skips_a_minor_version_is_refused_and_changes_nothing() {
    let [next, after] = match ["3.6", "3.7"].map(etcd) {
        [Ok(next), Ok(after)] => [next, after],
        [next, after] => return println!("SKIPPED: {:?}", next.and(after)),
    };
    with_etcd(PACKAGED, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2], async {
            hosts[2].publish().await;
            hosts[2].crash();
            hosts[2].take_image(&after);
            refused(&mut hosts[2], "etcd cannot skip a minor version").await;
            // A host of an older quorate has no note of what ran; its log shows it.
            std::fs::remove_file(hosts[2].paths.markers().join("version")).unwrap();
            refused(&mut hosts[2], "entries of etcd 3.5 after its newest snapshot").await;
            hosts[2].take_image(&next);
            converge(&mut hosts).await;
            // Nor does a reinstalled master join members that are two minor versions behind it.
            hosts[2].wipe();
            hosts[2].take_image(&after);
            refused(&mut hosts[2], "would join members of etcd 3.5").await;
            hosts[2].take_image(&next);
            converge(&mut hosts).await;
        })
        .await;
        assert_one_cluster(&mut hosts).await;
    });
}

/// It starts nothing, and says why.
async fn refused(host: &mut Host, why: &str) {
    let ended = host.reconcile(PATIENCE).await;
    let Ended::Blocked(plan) = &ended else { panic!("{ended:?}") };
    assert!(plan.blocked.iter().any(|blocked| blocked.why.contains(why)), "{plan:?}");
    assert_eq!(host.etcd_pid(), None);
}

#[test]
fn masters_are_brought_from_3_5_16_to_the_newest_one_after_the_other_and_stay_voters() {
    with_etcd("trixie", |world| async move {
        let newest = match etcd(PACKAGED) {
            Ok(newest) => newest,
            Err(why) => return println!("SKIPPED the step to a newer etcd: {why}"),
        };
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2, 3], async {
            bring_to(&mut hosts, &newest).await;
        })
        .await;
        assert_one_cluster(&mut hosts).await;
        let summary = hosts[0].summary().await;
        assert!(!summary.advice.iter().any(|advice| advice.what.contains("runs etcd 3.5.16")), "{:?}", summary.advice);
        assert_eq!(hosts[2].desired.me, name(3));
    });
}

#[test]
fn an_older_etcd_that_cannot_open_the_data_is_named_and_the_data_is_kept() {
    with_etcd(PACKAGED, |world| async move {
        let older = match etcd("bookworm") {
            Ok(older) => older,
            Err(why) => return println!("SKIPPED: {why}"),
        };
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        // The leader raises the cluster's version within 4 s of seeing all members.
        sleep(Duration::from_secs(6)).await;
        hosts[2].publish().await;
        hosts[2].crash();
        hosts[2].take_image(&older);
        refused(&mut hosts[2], "exits at each start on the data of the newer etcd").await;
        hosts[2].take_image(&world.etcd);
        converge(&mut hosts).await;
        assert!(!hosts[2].paths.etcd_data().join("archive").exists());
    });
}
