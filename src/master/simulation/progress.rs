//! Planned work ends: beside other work, after a failure for good, and with a master that stays dead.

use super::downtime::request;
use super::interrupted::among;
use super::kubernetes::LIFETIME;
use super::laws::Law;
use super::network::LOCK;
use super::seat::Seat;
use super::{life, manifests, operator};
use crate::downtime::host::Host as _;
use futures_util::future::join_all;
use quorate_etcd::client::away::TURN_KEY;
use quorate_etcd::client::lock::LOCK_S;
use quorate_etcd::cluster::claim::Claimed;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::Operation::{
    FleetLock, Image, KubernetesConfiguration, KubernetesRenewal, KubernetesService, KubernetesUpgrade, Maintenance,
    Migration, Network, Reboot,
};
use quorate_testkit::chance::Chance;
use quorate_testkit::etcd::Value;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const MINUTE: Duration = Duration::from_secs(60);
/// A maintenance that outlasts every scenario.
const FOR_EVER_MS: u64 = 86_400_000;
/// The seeds of `make test`.
const SEEDS: u64 = 8;

/// Runs a scenario, and then repairs the machines. The cluster has to heal.
fn scenario(masters: usize, seed: u64, run: impl AsyncFnOnce(&[Seat])) {
    among(masters, seed, async |first| {
        let all: Vec<_> = (0..masters).map(|me| Seat::new(first.world.clone(), me)).collect();
        all.iter().for_each(|seat| seat.with(|machine| machine.plane.has_pods = true));
        let is_broken = async {
            while first.world.with(|state| state.laws.broken.is_none()) {
                sleep(MINUTE).await;
            }
        };
        tokio::select! { biased; () = is_broken => return, () = run(&all) => {} }
        first.world.with(|state| (state.laws.gone, state.signed_ms) = Default::default());
        for seat in &all {
            seat.change(|it| (it.kept.maintenance, it.plane.bad_image, it.work.vrrp_fails) = (None, false, false));
            life::power_on(&seat.world, seat.me);
        }
        ends(&all, 30, async {}).await;
    });
}

/// Requires that `work` ends within so many minutes.
async fn within(seats: &[Seat], minutes: u32, work: impl Future) {
    if timeout(MINUTE * minutes, work).await.is_err() {
        seats[0].world.with(|state| state.laws.break_it(Law::WorkEnds, format!("not within {minutes} minutes")));
        std::future::pending::<()>().await;
    }
}

/// Requires the same, and that these masters are then in service, with the lock and the claim free.
async fn ends(seats: &[Seat], minutes: u32, work: impl Future) {
    let serves = |seat: &Seat| {
        seat.with(|it| (it.runs.is_some() || it.work.vrrp_fails) && !it.plane.cordoned && !it.stopping)
            && seat.with(|it| it.plane.presence() != Presence::Stopped)
    };
    let is_free = || {
        seats[0].world.with(|it| it.leader().is_some() && it.reboot_lock().is_none() && it.claimed() == Claimed::Free)
    };
    within(seats, minutes, async {
        work.await;
        while !(is_free() && seats.iter().all(serves)) {
            sleep(MINUTE / 6).await;
        }
    })
    .await;
}

impl Seat {
    async fn attempt(&self, owner: Operation) -> bool {
        request(self.world.clone(), self.me, owner, if owner == Maintenance { FOR_EVER_MS } else { 120_000 }).await
    }

    /// Repeats the work, as its timer or its user does, until it has succeeded.
    async fn finish(&self, owner: Operation) {
        if owner == KubernetesRenewal {
            self.age_certificate();
        }
        while !self.attempt(owner).await {
            self.world.pause(self.me, 60_000, 80_000).await;
        }
    }

    async fn reboot_plainly(&self) {
        self.world.until(self.me, |machine| machine.on).await;
        let boot = self.with(|machine| machine.boot);
        self.shut_down();
        self.world.until(self.me, |machine| machine.boot != boot).await;
    }

    fn cut_power(&self) {
        self.world.with(|state| state.laws.faults += 1);
        life::power_off(&self.world, self.me);
    }

    fn die(&self) {
        self.cut_power();
        self.world.with(|state| state.laws.lose(self.me));
    }

    async fn break_vrrp(&self) {
        self.with(|machine| machine.work.vrrp_fails = true);
        self.end_vrrp();
        sleep(MINUTE * 12).await;
    }

    fn put(&self, key: &str, value: Option<Value>) {
        assert_eq!(
            self.world.change(|state| state.etcd.write(self.me, Vec::new(), vec![(key.into(), value)])),
            Ok(true)
        );
    }

    fn orphan_the_mutex(&self) {
        self.put(
            LOCK,
            Some(Value { text: String::new(), lease: Some((self.world.ms(), LOCK_S.unsigned_abs() * 1000)) }),
        );
    }

    fn holds_the_lock(&self) -> bool {
        self.world.with(|state| state.reboot_lock()).is_some_and(|turn| turn.holder == manifests::name(self.me))
    }
}

async fn everywhere(seats: &[Seat], owner: Operation) {
    join_all(seats.iter().map(|seat| seat.finish(owner))).await;
}

fn attempts(seats: &[Seat]) -> Vec<usize> {
    seats.iter().map(|seat| seat.with(|machine| machine.plane.attempts)).collect()
}

#[test]
fn an_orphaned_mutex_only_delays_work() {
    scenario(3, 0, async |all| {
        for owner in [Network, Reboot] {
            all[0].orphan_the_mutex();
            ends(all, 20, everywhere(all, owner)).await;
        }
        all[0].orphan_the_mutex();
        ends(all, 15, join_all(all.iter().map(Seat::reboot_plainly))).await;
    });
}

#[test]
fn a_renewal_needs_no_scheduler_that_was_down_and_is_not_repeated_for_one_that_it_broke() {
    scenario(3, 0, async |all| {
        all[0].with(|machine| machine.plane.scheduler_down = true);
        all[1].with(|machine| machine.plane.scheduler_fragile = true);
        ends(all, 20, everywhere(all, KubernetesRenewal)).await;
        assert_eq!(attempts(all), [1, 1, 1]);
        assert_eq!([0, 1, 2].map(|at| all[at].failure(KubernetesRenewal).is_some()), [false, true, false]);
    });
}

#[test]
fn unattended_work_that_fails_returns_its_master_to_service_and_backs_off() {
    for owner in [KubernetesRenewal, KubernetesService, Image] {
        scenario(3, 0, async |all| {
            all[0].with(|it| (it.plane.kubeadm_fails, it.plane.drain_fails) = (true, true));
            let others = async {
                sleep(MINUTE * 3).await;
                ends(all, 30, everywhere(&all[1..], owner)).await;
                sleep(MINUTE * 90).await;
                assert_eq!((attempts(all)[0], all[0].failure(owner).unwrap().count), (5, 5));
                all[0].with(|it| (it.plane.kubeadm_fails, it.plane.drain_fails) = (false, false));
            };
            ends(all, 180, futures_util::future::join(all[0].finish(owner), others)).await;
            assert_eq!(all[0].failure(owner), None);
        });
    }
}

#[test]
fn an_interrupted_renewal_frees_its_master_and_the_lock_by_itself() {
    scenario(3, 0, async |all| {
        let first = &all[0];
        tokio::select! { biased; () = first.world.until(0, |it| it.runs.is_none()) => {}, () = first.finish(KubernetesRenewal) => unreachable!() }
        assert!(first.holds_the_lock());
        ends(all, 3, first.queue_run()).await;
    });
}

#[test]
fn the_service_is_switched_after_a_power_cut_and_waits_for_a_dead_master() {
    scenario(3, 0, async |all| {
        let cut = async {
            all[0].world.until(0, |it| it.runs.is_none()).await;
            all[0].cut_power();
        };
        tokio::join!(all[0].attempt(KubernetesService), cut);
        assert!(timeout(MINUTE * 30, everywhere(&all[1..], KubernetesService)).await.is_err());
        assert_eq!(attempts(all)[1..], [0, 0]);
        life::power_on(&all[0].world, 0);
        ends(all, 20, everywhere(all, KubernetesService)).await;
    });
}

fn configured(all: &[Seat]) -> Vec<bool> {
    all.iter().map(|seat| seat.with(|it| it.plane.configured)).collect()
}

#[test]
fn settings_that_break_the_api_server_are_undone_and_good_ones_reach_every_master() {
    scenario(3, 0, async |all| {
        all[0].with(|it| it.plane.bad_settings = true);
        ends(all, 10, async { assert!(!all[0].attempt(KubernetesConfiguration).await) }).await;
        assert_eq!((attempts(all), configured(all)), (vec![1, 0, 0], vec![false; 3]));
        all[0].with(|it| it.plane.bad_settings = false);
        ends(all, 30, everywhere(all, KubernetesConfiguration)).await;
    });
}

#[test]
fn an_undo_that_fails_is_repeated_by_the_timer() {
    scenario(3, 0, async |all| {
        all[0].with(|it| (it.plane.bad_settings, it.plane.undo_fails) = (true, true));
        ends(all, 10, all[0].attempt(KubernetesConfiguration)).await;
        assert_eq!(configured(all), [true, false, false]);
        all[0].with(|it| it.plane.undo_fails = false);
        ends(all, 10, all[0].attempt(KubernetesRenewal)).await;
        assert_eq!(configured(all), [false; 3]);
    });
}

#[test]
fn the_timer_undoes_settings_after_a_power_cut_whether_or_not_they_work() {
    for is_bad in [false, true] {
        scenario(3, 0, async |all| {
            all[0].with(|it| it.plane.bad_settings = is_bad);
            let cut = async {
                all[0].world.until(0, |it| it.plane.configured).await;
                all[0].cut_power();
            };
            tokio::join!(all[0].attempt(KubernetesConfiguration), cut);
            life::power_on(&all[0].world, 0);
            let timer = async {
                while all[0].with(|it| !it.plane.begun.is_empty()) {
                    sleep(MINUTE).await;
                    all[0].attempt(KubernetesRenewal).await;
                }
            };
            ends(all, 15, timer).await;
            assert_eq!(configured(all), [false; 3]);
        });
    }
}

#[test]
fn settings_change_beside_a_dead_master_but_never_on_the_last_api_server() {
    scenario(3, 0, async |all| {
        all[2].die();
        sleep(MINUTE).await;
        ends(&all[..2], 20, all[0].finish(KubernetesConfiguration)).await;
        all[0].change(|it| it.plane.bad_settings = true);
        assert!(timeout(MINUTE * 30, all[1].finish(KubernetesConfiguration)).await.is_err());
        assert_eq!(attempts(all), [1, 0, 0]);
        all[0].change(|it| it.plane.bad_settings = false);
    });
}

#[test]
fn an_api_server_stays_stopped_in_maintenance_and_returns_after_an_interrupted_trial() {
    scenario(3, 0, async |all| {
        let (first, is_stopped) = (&all[0], |it: &super::Machine| it.plane.presence() == Presence::Stopped);
        first.finish(Maintenance).await;
        first.reboot_plainly().await;
        sleep(MINUTE * 10).await;
        assert!(first.with(|it| is_stopped(it)));
        ends(all, 5, async { first.end_maintenance().unwrap() }).await;
        let cut = async {
            first.world.until(0, is_stopped).await;
            first.cut_power();
        };
        tokio::join!(first.finish(Network), async {
            cut.await;
            sleep(MINUTE).await;
            life::power_on(&first.world, 0);
        });
        ends(all, 10, async {}).await;
    });
}

#[test]
fn every_reboot_keeps_the_lock_until_its_node_is_ready() {
    for owner in [Some(Reboot), Some(FleetLock), None] {
        scenario(3, 0, async |all| {
            all[0].with(|machine| machine.plane.kubelet_fails = true);
            match owner {
                Some(owner) => all[0].finish(owner).await,
                None => all[0].reboot_plainly().await,
            }
            assert!(timeout(MINUTE * 30, all[1].finish(Reboot)).await.is_err() && all[0].holds_the_lock());
            ends(all, 3, async { all[0].change(|machine| machine.plane.kubelet_fails = false) }).await;
        });
    }
}

#[test]
fn renewal_goes_on_with_a_master_that_is_dead_or_in_maintenance() {
    for (held, is_dead) in [(None, true), (Some(Reboot), true), (Some(Maintenance), true), (Some(Maintenance), false)] {
        scenario(3, 0, async |all| {
            join_all(held.map(|owner| all[2].finish(owner))).await;
            if is_dead {
                all[2].die();
            }
            let renewals = everywhere(if is_dead { &all[..2] } else { all }, KubernetesRenewal);
            let overlap = async {
                while all.iter().filter(|seat| seat.is_working()).count() < 2 {
                    all[0].world.news.notified().await;
                }
            };
            tokio::select! { biased; () = overlap => panic!("two renew at once"), () = within(all, 35, renewals) => {} }
            assert_eq!(all[2].holds_the_lock(), held.is_some());
        });
    }
}

#[test]
fn no_certificate_expires_under_an_unreadable_claim() {
    scenario(3, 0, async |all| {
        all[0].put("/quorate/care", Some(Value { text: "{".into(), lease: None }));
        within(all, (LIFETIME / 2).as_mins().try_into().unwrap(), everywhere(all, KubernetesRenewal)).await;
        all[0].put("/quorate/care", None);
    });
}

#[test]
fn no_certificate_expires_behind_an_interrupted_change_that_gets_no_lock() {
    scenario(3, 0, async |all| {
        all[0].with(|it| it.plane.begun.extend([quorate_model::kubernetes::Work::Configure]));
        all[0].put("/quorate/care", Some(Value { text: "{".into(), lease: None }));
        within(all, (LIFETIME / 2).as_mins().try_into().unwrap(), everywhere(all, KubernetesRenewal)).await;
        assert!(all[0].with(|it| it.plane.begun.is_empty()));
        all[0].put("/quorate/care", None);
    });
}

#[test]
fn a_renewal_keeps_the_last_vrrp_daemon_running() {
    scenario(3, 0, async |all| {
        join_all(all[..2].iter().map(Seat::break_vrrp)).await;
        ends(all, 150, everywhere(all, KubernetesRenewal)).await;
    });
}

#[test]
fn plain_reboots_go_one_at_a_time_whoever_holds_the_lock() {
    for (masters, owner) in [(3, Maintenance), (5, Maintenance), (3, KubernetesUpgrade), (3, Image)] {
        scenario(masters, 0, async |all| {
            all[0].with(|it| (it.plane.kubeadm_fails, it.plane.bad_image) = (true, true));
            all[0].finish(owner).await;
            sleep(MINUTE * 20).await;
            within(all, 24, join_all(all.iter().map(Seat::reboot_plainly))).await;
            assert!(all[0].holds_the_lock());
        });
    }
}

#[test]
fn a_granted_reboot_waits_for_a_master_that_has_failed_since() {
    scenario(3, 0, async |all| {
        let fails = async {
            while !all[0].holds_the_lock() {
                sleep(MINUTE / 20).await;
            }
            sleep(MINUTE / 20).await;
            all[2].die();
        };
        tokio::join!(all[0].finish(FleetLock), fails);
        sleep(MINUTE * 5).await;
        assert!(all[0].with(|machine| machine.stopping));
    });
}

#[test]
fn only_a_recent_force_ends_the_wait_of_a_shutdown() {
    scenario(3, 0, async |all| {
        let force = || {
            // The operator accepts the loss of the quorum.
            all[0].world.with(|state| state.laws.faults += 1);
            all[0].with(|machine| machine.forced = Some(tokio::time::Instant::now()));
        };
        force();
        sleep(MINUTE * 6).await;
        all[2].cut_power();
        all[0].shut_down();
        sleep(MINUTE * 5).await;
        assert!(all[0].with(|machine| machine.stopping));
        force();
        within(all, 1, all[0].world.until(0, |machine| !machine.on)).await;
    });
}

#[test]
fn a_reboot_needs_no_health_that_its_master_lacked_before() {
    scenario(3, 0, async |all| {
        all[0].break_vrrp().await;
        ends(all, 40, all[0].finish(FleetLock)).await;
    });
}

#[test]
fn a_reboot_waits_for_kubeadm() {
    for (work, reboot) in [(KubernetesRenewal, Reboot), (KubernetesUpgrade, Reboot), (KubernetesRenewal, FleetLock)] {
        scenario(3, 0, async |all| {
            let reboots = async {
                all[0].world.until(0, |machine| machine.plane.is_working()).await;
                all[0].finish(reboot).await;
            };
            ends(all, 20, futures_util::future::join(all[0].finish(work), reboots)).await;
            assert_eq!(attempts(all), [1, 0, 0]);
        });
    }
}

#[test]
fn a_bad_image_or_upgrade_stops_at_the_first_master_also_after_a_second_reboot() {
    for owner in [Image, KubernetesUpgrade] {
        scenario(3, 0, async |all| {
            all[0].with(|it| (it.plane.scheduler_fragile, it.plane.bad_image) = (true, true));
            all[0].finish(owner).await;
            all[0].finish(Reboot).await;
            assert!(timeout(MINUTE * 40, everywhere(&all[1..], owner)).await.is_err());
            assert!(!all[0].attempt(FleetLock).await && all[0].holds_the_lock());
            assert_eq!(attempts(all), [1, 0, 0]);
            all[0].absence().release(&manifests::name(0), false).await.unwrap();
            ends(all, 3, async { all[0].change(|machine| machine.plane.bad_image = false) }).await;
        });
    }
}

#[test]
fn a_renewal_that_release_4_left_stuck_is_freed() {
    scenario(3, 0, async |all| {
        let turn = all[0].absence().turn(KubernetesRenewal, "");
        all[0].put(TURN_KEY, Some(Value { text: serde_json::to_string(&turn).unwrap(), lease: None }));
        let note = r#"{"since":"2026-01-01T00:00:00Z","owner":"kubernetesRenewal","reason":"certificate renewal"}"#;
        all[0].note_maintenance(&serde_json::from_str(note).unwrap()).unwrap();
        ends(all, 3, async { all[0].end_vrrp() }).await;
    });
}

#[test]
fn a_migration_and_renewals_both_end() {
    scenario(3, 0, async |all| {
        ends(all, 180, join_all([Migration, KubernetesRenewal].map(|owner| everywhere(all, owner)))).await;
    });
}

/// Draws work and faults for ten minutes. An operator looks every twenty, and repairs a dead master after two hours.
async fn mixed(all: &[Seat], seed: u64) {
    const KINDS: [Operation; 9] = [
        Reboot,
        Image,
        FleetLock,
        Maintenance,
        Network,
        KubernetesConfiguration,
        KubernetesRenewal,
        KubernetesService,
        KubernetesUpgrade,
    ];
    let mut chance = Chance::of(seed, 4);
    let mut pick = |below: usize| usize::try_from(chance.within(0, below as u64)).unwrap();
    let mut draw = |kinds: usize| (MINUTE / 60 * pick(600).try_into().unwrap(), &all[pick(all.len())], pick(kinds));
    let work = [(); 7].map(|()| draw(KINDS.len() + 1)).map(async |(after, seat, kind)| {
        sleep(after).await;
        seat.tell(format_args!("is due for {:?}", KINDS.get(kind)));
        match KINDS.get(kind) {
            Some(owner) => seat.finish(*owner).await,
            None => seat.reboot_plainly().await,
        }
    });
    let faults = [6, 5, 5].map(&mut draw).map(async |(after, seat, kind)| {
        sleep(after).await;
        seat.tell(format_args!("has fault {kind}"));
        match kind {
            0 => seat.world.with(|state| state.loses_revocation = true),
            1 => seat.with(|machine| machine.plane.scheduler_down = true),
            2 => seat.with(|machine| machine.plane.scheduler_fragile = true),
            3 => seat.with(|it| (it.plane.kubeadm_fails, it.plane.drain_fails) = (true, true)),
            4 => seat.cut_power(),
            _ => seat.die(),
        }
        sleep(MINUTE * [0, 0, 0, 30, 1, 120][kind]).await;
        match kind {
            3 => seat.with(|it| (it.plane.kubeadm_fails, it.plane.drain_fails) = (false, false)),
            5 => seat.world.with(|state| state.laws.gone.clear()),
            _ => {}
        }
        life::power_on(&seat.world, seat.me);
    });
    let attended = async {
        loop {
            sleep(MINUTE * 20).await;
            for seat in all {
                operator::attend(seat).await;
            }
        }
    };
    let everything = futures_util::future::join(join_all(work), join_all(faults));
    tokio::select! { biased; () = ends(all, 300, everything) => {}, () = attended => {} }
}

#[test]
fn all_kinds_of_work_end_beside_each_other() {
    let number = |name, default| std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default);
    for seed in number("FIRST", 0)..number("FIRST", 0) + number("SEEDS", SEEDS) {
        scenario(if seed % 4 == 3 { 5 } else { 3 }, seed, async |all| mixed(all, seed).await);
    }
}

#[test]
fn all_work_ends_with_two_servers_and_an_arbiter() {
    scenario(3, manifests::ARBITER_SEEDS + 2, async |all| {
        for owner in [Reboot, Image, FleetLock] {
            ends(all, 60, everywhere(all, owner)).await;
        }
        for owner in [KubernetesRenewal, KubernetesConfiguration, KubernetesUpgrade] {
            ends(all, 60, everywhere(&all[..2], owner)).await;
        }
    });
}

#[test]
fn planned_work_waits_on_the_last_server() {
    scenario(3, manifests::ARBITER_SEEDS + 2, async |all| {
        let breaks =
            |it: bool| all[1].change(|machine| (machine.plane.configured, machine.plane.bad_settings) = (it, it));
        breaks(true);
        for owner in [Reboot, Image, FleetLock, Maintenance, KubernetesConfiguration] {
            assert!(!all[0].attempt(owner).await, "{owner:?}");
        }
        super::faults::strike(&all[0].world, "S0.0.1000@0".parse().unwrap());
        sleep(MINUTE * 20).await;
        assert!(all[0].with(|machine| machine.lacks.contains("no other server")), "its member's restart waits");
        within(all, 30, all[1].finish(Reboot)).await;
        breaks(false);
        ends(all, 60, all[0].finish(Reboot)).await;
    });
}

#[test]
fn care_of_etcd_waits_on_the_only_server_that_can_hold_the_vip() {
    scenario(3, manifests::ARBITER_SEEDS + 2, async |all| {
        all[1].break_vrrp().await;
        super::faults::strike(&all[0].world, "S0.0.1000@0".parse().unwrap());
        sleep(MINUTE * 20).await;
        assert!(all[0].with(|machine| machine.lacks.contains("no other server")), "its member's restart waits");
        all[1].change(|machine| machine.work.vrrp_fails = false);
        ends(all, 60, all[0].finish(Reboot)).await;
    });
}

#[test]
fn planned_work_waits_before_the_other_server_has_reported_its_stopped_daemon() {
    scenario(3, manifests::ARBITER_SEEDS + 2, async |all| {
        all[1].with(|machine| machine.work.vrrp_fails = true);
        all[1].end_vrrp();
        assert!(!all[0].attempt(Reboot).await);
        all[1].change(|machine| machine.work.vrrp_fails = false);
        ends(all, 60, all[0].finish(Reboot)).await;
    });
}
