//! A master that the manifest no longer names: it hands over, leaves by itself, and keeps its data aside.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Cut, Ended, Host, PATIENCE};
use crate::membership::{accept, take_the_leader};
use crate::world::{NEWEST, World, with_etcd};
use crate::writer::while_writing;
use futures_util::future::{join, join_all};
use quorate_etcd::marker::{Marker, MarkerState, store};
use quorate_etcd::observe::read_material;
use quorate_etcd::survey::summary::Quorum;
use std::time::Duration;
use tokio::time::timeout;

/// More steps than leaving has.
const MOST_STEPS: usize = 8;

/// The host has left: it says so, runs no etcd, has noted it, and its data is in the archive.
fn assert_left(host: &Host, ended: &Ended) {
    let Ended::Blocked(plan) = ended else { panic!("{}: {ended:?}", host.desired.me) };
    assert!(plan.blocked[0].why.contains("the cluster does not list it"), "{plan:?}");
    assert_eq!(host.etcd_pid(), None, "etcd is stopped");
    let MarkerState::Marker(Marker::Removed { etcd, member, .. }) = store::read(&host.paths) else { panic!() };
    let archive = host.paths.etcd_data().join("archive").join(format!("{etcd:x}-{member:x}"));
    assert!(archive.join("member/wal").exists() && !host.paths.etcd_data().join("member").exists());
}

fn removals(hosts: &[Host]) -> usize {
    hosts.iter().flat_map(|host| &host.log).filter(|line| line.starts_with("remove member")).count()
}

#[test]
fn a_replaced_leader_hands_over_leaves_by_itself_and_keeps_its_data_aside() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let (mut leaver, stay) = take_the_leader(&mut hosts).await;
        let masters = [stay[0], stay[1], 4];
        while_writing(&world, &stay, async {
            accept(&world, &mut hosts, &masters, 2);
            leaver.accept(&masters, 2);
            hosts.iter_mut().for_each(|host| host.hurry = 1);
            let (ended, ()) = join(leaver.reconcile(PATIENCE), converge(&mut hosts)).await;
            assert_left(&leaver, &ended);
        })
        .await;
        assert_one_cluster(&mut hosts).await;
        assert_eq!(removals(&[leaver]), 1, "it removed itself");
    });
}

#[test]
fn a_replaced_master_whose_certificate_is_revoked_reports_no_lost_quorum() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let mut leaver = hosts.remove(2);
        leaver.accept(&[1, 2, 4], 2);
        leaver.kill_etcd();
        accept(&world, &mut hosts, &[1, 2, 4], 2);
        converge(&mut hosts).await;
        assert_eq!(leaver.summary().await.quorum, Quorum::Held);

        let serial = read_material(&leaver.paths).unwrap().serial().unwrap();
        hosts.iter_mut().for_each(|host| host.desired.settings.revoked = vec![serial.clone()]);
        converge(&mut hosts).await;
        let summary = leaver.summary().await;
        assert_eq!(summary.quorum, Quorum::Unknown, "{summary:?}");
        assert!(summary.advice.iter().any(|it| it.what.contains("no longer in the manifest")), "{summary:?}");
        leaver.wipe();
        let summary = leaver.summary().await;
        assert!(!summary.advice.iter().any(|it| it.remedy.contains("its vote")), "{summary:?}");
    });
}

#[test]
fn a_replaced_master_that_missed_the_change_reports_a_lost_quorum_only_once_its_peers_are_down() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let mut former = hosts.remove(2);
        former.kill_etcd();
        accept(&world, &mut hosts, &[1, 2, 4], 2);
        converge(&mut hosts).await;
        let serial = read_material(&former.paths).unwrap().serial().unwrap();
        hosts.iter_mut().for_each(|host| host.desired.settings.revoked = vec![serial.clone()]);
        converge(&mut hosts).await;

        former.reconcile(Duration::from_secs(5)).await;
        let summary = former.summary().await;
        assert_eq!(summary.quorum, Quorum::Unknown, "{summary:?}");
        assert!(summary.advice.iter().any(|it| it.what.contains("etcd on m1, m2 refuses")), "{summary:?}");
        hosts[0].kill_etcd();
        let summary = former.summary().await;
        assert!(summary.advice.iter().any(|it| it.remedy.contains("members' on m2")), "{summary:?}");
        hosts[1].kill_etcd();
        assert_eq!(former.summary().await.quorum, Quorum::Lost);
    });
}

#[test]
fn five_shrink_to_three_by_two_that_leave_one_after_the_other() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3, 4, 5]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2, 3], async {
            hosts.iter_mut().for_each(|host| {
                host.accept(&[1, 2, 3], 2);
                host.hurry = 1;
            });
            let (stay, leave) = hosts.split_at_mut(3);
            let (ended, ()) =
                join(join_all(leave.iter_mut().map(|host| host.reconcile(PATIENCE))), converge(stay)).await;
            leave.iter().zip(&ended).for_each(|(host, ended)| assert_left(host, ended));
        })
        .await;
        let leavers = hosts.split_off(3);
        assert_one_cluster(&mut hosts).await;
        // Beside whoever stays and, on a busy machine, found one of them silent for a moment.
        assert_eq!(removals(&leavers), 2, "they removed themselves");
    });
}

/// None of the masters of the last generation is a member when it comes: two of them know one from an earlier one.
#[test]
fn all_masters_are_replaced_by_generations_that_came_before_the_last_one_was_carried_out() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2, 3, 4, 5, 6], async {
            for (masters, generation) in [([2, 3, 4], 2), ([3, 4, 5], 3), ([4, 5, 6], 4)] {
                accept(&world, &mut hosts, &masters, generation);
                hosts.iter_mut().for_each(|host| host.accept(&masters, generation));
            }
            hosts.iter_mut().for_each(|host| host.hurry = 1);
            let (leave, come) = hosts.split_at_mut(3);
            let (ended, ()) =
                join(join_all(leave.iter_mut().map(|host| host.reconcile(PATIENCE))), converge(come)).await;
            leave.iter().zip(&ended).for_each(|(host, ended)| assert_left(host, ended));
        })
        .await;
        assert_one_cluster(&mut hosts.split_off(3)).await;
    });
}

#[test]
fn a_master_that_is_needed_stays_until_another_one_is_back() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 3], async {
            hosts[1].crash();
            hosts[2].crash();
            hosts.iter_mut().for_each(|host| host.accept(&[1, 2, 4], 2));
            // m3 comes back with a manifest that does not name it, and m1 needs it for the quorum.
            let Ended::Blocked(plan) = hosts[2].reconcile(Duration::from_secs(8)).await else { panic!() };
            assert!(plan.blocked.iter().any(|blocked| blocked.why.starts_with("m2 is not healthy")), "{plan:?}");
            assert!(hosts[2].etcd_pid().is_some(), "it serves meanwhile");
            accept(&world, &mut hosts, &[1, 2, 4], 2);
            let mut leaver = hosts.remove(2);
            let (ended, ()) = join(leaver.reconcile(PATIENCE), converge(&mut hosts)).await;
            assert_left(&leaver, &ended);
        })
        .await;
        assert_one_cluster(&mut hosts).await;
    });
}

/// The part of the masters that stay: they run their loop as well, or leave everything to the one that goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Others {
    Idle,
    AtWork,
}

/// Growing to four and shrinking to three again, with `cut` after every single step of the fourth's leaving.
async fn cut_while_leaving(world: &World, cut: Cut, others: Others) {
    let mut hosts = hosts(world, &[1, 2, 3]);
    converge(&mut hosts).await;
    while_writing(world, &[1, 2, 3], async {
        for steps in 1..MOST_STEPS {
            let generation = 2 * u64::try_from(steps).unwrap();
            accept(world, &mut hosts, &[1, 2, 3, 4], generation);
            converge(&mut hosts).await;
            hosts.iter_mut().for_each(|host| host.accept(&[1, 2, 3], generation + 1));
            let (stay, leaver) = hosts.split_at_mut(3);
            let leaver = &mut leaver[0];
            leaver.log.clear();
            let leave = async {
                let done = leaver.reconcile_until(cut, steps, PATIENCE).await;
                let ended = leaver.reconcile(PATIENCE).await;
                assert_left(leaver, &ended);
                done
            };
            let done = match others {
                Others::Idle => leave.await,
                Others::AtWork => join(leave, converge(stay)).await.0,
            };
            assert!(removals(&hosts[3..]) <= 1, "{:?}", hosts[3].log);
            converge(&mut hosts[..3]).await;
            assert_one_cluster(&mut hosts[..3]).await;
            if done < steps {
                assert!(steps > 3, "leaving has at least as many steps");
                return;
            }
        }
        panic!("leaving never ended within {MOST_STEPS} steps");
    })
    .await;
}

#[test]
fn a_leaving_master_cut_off_from_power_after_any_step_has_left_in_the_end() {
    with_etcd(NEWEST, |world| async move { cut_while_leaving(&world, Cut::Power, Others::Idle).await });
}

#[test]
fn a_leaving_master_whose_etcd_is_killed_after_any_step_has_left_in_the_end() {
    with_etcd(NEWEST, |world| async move { cut_while_leaving(&world, Cut::Etcd, Others::Idle).await });
}

#[test]
fn a_leaving_master_whose_quorate_is_killed_after_any_step_has_left_in_the_end() {
    with_etcd(NEWEST, |world| async move { cut_while_leaving(&world, Cut::Quorate, Others::Idle).await });
}

#[test]
fn a_leaving_master_cut_off_while_the_others_remove_it_has_left_in_the_end() {
    with_etcd(NEWEST, |world| async move { cut_while_leaving(&world, Cut::Power, Others::AtWork).await });
}

#[test]
fn quorate_killed_at_any_moment_of_leaving_is_followed_by_one_that_finishes_it() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3, 4, 5]);
        converge(&mut hosts).await;
        while_writing(&world, &[1, 2, 3], async {
            hosts.iter_mut().for_each(|host| host.accept(&[1, 2, 3], 2));
            for cut_ms in [3, 7, 13, 29, 53, 101, 211, 401, 797] {
                for host in &mut hosts {
                    let _cut = timeout(Duration::from_millis(cut_ms), host.reconcile(PATIENCE)).await;
                    host.restart_quorate();
                }
            }
            let (stay, leave) = hosts.split_at_mut(3);
            let (ended, ()) =
                join(join_all(leave.iter_mut().map(|host| host.reconcile(PATIENCE))), converge(stay)).await;
            leave.iter().zip(&ended).for_each(|(host, ended)| assert_left(host, ended));
        })
        .await;
        hosts.truncate(3);
        assert_one_cluster(&mut hosts).await;
    });
}
