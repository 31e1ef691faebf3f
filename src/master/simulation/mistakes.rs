//! An operator who errs: they keep old files, repeat and abandon commands, and follow every printed advice, while
//! masters die, lag, return and are partitioned.

mod explored;
mod ledger;
mod operator;

use super::laws::Law;
use super::manifests::Intent;
use super::workstation::{Backup, Options, revision};
use super::{Shared, State, World, faults, life, returned, story};
use operator::Operator;
use quorate_base::ident::Digest;
use quorate_workstation::remote::plan::recovery::age::Age;
use quorate_workstation::remote::plan::recovery::discard;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::LocalSet;
use tokio::time::sleep;

/// Long enough for every master to look at the others several times, and for a recovery.
const SETTLES: Duration = Duration::from_secs(600);
/// Seeds of `make test-simulation`; `SEEDS` names another number, and `SEED` one.
const SEEDS: u64 = 40;
/// These assume one cluster. [`ledger`] has the laws for a world in which lost masters return.
const WAIVED: &[Law] = &[Law::OneCluster, Law::NoWriteLost, Law::OneAway, Law::EnoughVoters];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    Off(usize),
    /// It comes back at once, with an empty disk.
    Destroy(usize),
    Boot(usize),
    /// It reaches no other master.
    Isolate(usize),
    /// Every master is on, and reaches all others.
    Heal,
    TakeBackup,
    /// The operator's commands. They follow the advice of a refusal.
    Draft,
    DraftFromBackup,
    Apply,
    Edit,
    GoBackToBackup,
    /// The same with the oldest backup.
    GoFurtherBack,
    /// They draft a return, and do not apply it.
    DraftReturn,
    /// They repeat the command of a return, or cancel it.
    Finish,
    Cancel,
    /// They take one of their earlier files.
    OldFile(usize),
    /// They put the id of another etcd cluster into the file, and with `true` add `follows`.
    OldId(bool),
    /// They sign the file and drop it on every master that is on, as a seed or a URL does.
    DropByHand,
    /// They go back to the backup, and m1 loses its power as soon as it has restored that.
    LoseSource,
    /// The next event comes within seconds, and may interrupt the work of the last.
    Hurry,
}
use Event::*;

/// Carries out an event that needs no operator.
fn strike(world: &Shared, masters: usize, event: Event) {
    let masters = 0..masters;
    let boot = |at: usize| {
        if !world.with(|state| state.machines[at].on) {
            returned::boot(world, &[at]);
        }
    };
    match event {
        Off(at) => life::power_off(world, at),
        Destroy(at) => {
            life::power_off(world, at);
            faults::new_disk(world, at);
            boot(at);
        }
        Boot(at) => boot(at),
        Isolate(at) => world.change(|state| {
            state.etcd.cut.extend(masters.filter(|other| *other != at).map(|other| (at.min(other), at.max(other))));
            state.etcd.changed();
        }),
        Heal => {
            world.change(|state| {
                state.etcd.cut.clear();
                state.etcd.changed();
            });
            masters.for_each(boot);
        }
        _ => unreachable!("{event:?} needs the operator"),
    }
}

async fn happen(world: &Shared, operator: &mut Operator, event: Event) {
    world.tell("*", format_args!("{event:?}"));
    match event {
        Off(_) | Destroy(_) | Boot(_) | Isolate(_) | Heal => strike(world, operator.masters, event),
        TakeBackup => take_backup(world),
        Draft => drop(operator.recover(Options::default()).await),
        DraftFromBackup | DraftReturn | GoBackToBackup | GoFurtherBack => {
            let backup = world.with(|state| {
                if event == GoFurtherBack { state.backups.first() } else { state.backups.last() }.cloned()
            });
            let (discards, applies) = (event != DraftFromBackup, matches!(event, GoBackToBackup | GoFurtherBack));
            if backup.is_some() && operator.recover(Options { backup, discards, from: None }).await && applies {
                operator.apply(discard::Intent::Discard).await;
            }
        }
        LoseSource => {
            let backup = world.with(|state| state.backups.last().cloned());
            assert!(operator.recover(Options { backup, discards: true, from: None }).await);
            let old = operator.ledger.healthy();
            let cut = async {
                let is_restored =
                    |state: &mut State| state.etcd.hosts[0].disk.as_ref().is_some_and(|it| Some(it.cluster) != old);
                while !world.with(is_restored) {
                    world.news.notified().await;
                }
                life::power_off(world, 0);
            };
            tokio::join!(tokio::time::timeout(SETTLES, cut), operator.apply(discard::Intent::Discard)).0.unwrap();
        }
        Finish => operator.apply(discard::Intent::Discard).await,
        Cancel => operator.apply(discard::Intent::Cancel).await,
        Apply => operator.apply(discard::Intent::Unstated).await,
        Edit => {
            operator.edit();
            operator.apply(discard::Intent::Unstated).await;
        }
        OldFile(number) => operator.take_old_file(number),
        OldId(follows) => operator.write_old_id(follows),
        DropByHand => operator.drop_by_hand().await,
        Hurry => {}
    }
}

fn take_backup(world: &Shared) {
    let time = Some(world.now());
    world.with(|state| {
        let Some(leader) = state.leader() else { return };
        let data = state.etcd.hosts[leader].disk.clone().unwrap();
        let age = Age { cluster: Some(data.cluster), revision: revision(&data), entry: None, time };
        let generation = state.machines[leader].kept.accepted.last().unwrap().get().generation;
        state.backups.push(Backup { digest: Digest::of(&state.backups.len().to_be_bytes()), data, age, generation });
    });
}

/// Runs `story` on a sealed cluster. Then all masters return, and the advice has to lead to a healthy one.
fn on_sealed_cluster<T>(
    seed: u64,
    masters: usize,
    name: &str,
    story: impl AsyncFnOnce(&Shared, &mut Operator) -> T,
) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let world = &Rc::new(World::new(seed));
        story::begin(world, masters, seed);
        story::heal(world).await;
        returned::seal(world).await;
        let sealed: Intent = world.with(|state| {
            state.laws.waived = WAIVED;
            state.newest.clone().unwrap().0
        });
        let mut operator = Operator::new(world, &sealed, seed % 2 == 1);
        let result = story(world, &mut operator).await;
        if world.with(|state| state.laws.broken.is_none()) {
            happen(world, &mut operator, Heal).await;
            operator.restore_health().await;
        }
        let (broken, told) = world.with(|state| (state.laws.broken.take(), state.told.join("\n")));
        assert!(broken.is_none() && !world.fell.get(), "{told}\nseed {seed}, {masters} masters: {name}\n{broken:?}");
        result
    })
}

async fn live_through(world: &Shared, operator: &mut Operator, events: &[Event]) {
    for (at, event) in events.iter().enumerate() {
        let healthy = operator.ledger.healthy().filter(|_| at == 0 || events[at - 1] != Hurry);
        happen(world, operator, *event).await;
        if *event == Hurry || events.get(at + 1) == Some(&Hurry) {
            sleep(Duration::from_millis(world.with(|state| state.chance.within(0, 30_000)))).await;
            continue;
        }
        sleep(SETTLES).await;
        if matches!(event, Apply | Edit | DropByHand | Cancel) {
            operator.ledger.require_running(healthy);
        }
    }
}

fn live(seed: u64, masters: usize, events: &[Event]) {
    on_sealed_cluster(seed, masters, &format!("{events:?}"), async |world, operator| {
        live_through(world, operator, events).await
    });
}

/// Draws troubles, each of a few events, with the operator's commands and mistakes between them.
fn draw(seed: u64) -> (usize, Vec<Event>) {
    let mut chance = quorate_testkit::chance::Chance::of(seed, 2);
    let masters = if chance.once_in(4) { 5 } else { 3 };
    let mut events = vec![TakeBackup];
    for _ in 0..chance.within(5, 10) {
        let all: Vec<_> = (0..masters).collect();
        let one = chance.one_of(&all).unwrap();
        let others = all.iter().copied().filter(|other| *other != one).take(masters / 2 + 1);
        let drawn = match chance.within(0, 20) {
            0 | 1 => others.map(Off).chain([Draft]).collect(),
            2 => others.map(Destroy).collect(),
            3 => vec![Off(one), Edit, TakeBackup],
            4 => vec![Boot(one)],
            5 => vec![Isolate(one)],
            6 | 7 => vec![Heal],
            8 => vec![Draft, Apply],
            9 => vec![DraftFromBackup, Apply],
            10 | 11 => vec![Apply],
            12 => vec![OldFile(usize::try_from(chance.within(0, 8)).unwrap()), Apply],
            13 => vec![OldId(chance.once_in(2)), Apply],
            14 => vec![OldId(true), DropByHand],
            15 => vec![DropByHand],
            16 => vec![GoBackToBackup],
            17 => vec![DraftReturn],
            18 => vec![if chance.once_in(2) { Finish } else { Cancel }],
            _ => vec![Off(one), Boot(one)],
        };
        events.extend(drawn.into_iter().chain(chance.once_in(5).then_some(Hurry)));
    }
    (masters, events)
}

#[test]
fn random_mistakes_keep_the_laws() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    for seed in seeds {
        let (masters, events) = draw(seed);
        live(seed, masters, &events);
    }
}

#[test]
fn a_stale_survivor_does_not_displace_a_newer_backup() {
    // In the first world no master can list the store; in the second, the operator does not think of the backup.
    for (seed, draft) in [(0, DraftFromBackup), (1, Draft)] {
        live(seed, 3, &[Off(1), Edit, Edit, TakeBackup, Destroy(0), Destroy(2), Boot(1), draft, Apply]);
    }
    live(0, 3, &[TakeBackup, Off(0), Off(2), DraftFromBackup, Apply]);
}

#[test]
fn a_recovery_of_a_cluster_that_has_healed_is_never_carried_out() {
    for delivery in [Apply, DropByHand] {
        live(0, 3, &[Off(0), Off(2), Draft, Heal, delivery, Isolate(1), Heal]);
    }
    // The printed command skips the masters that have returned, and the survivor cannot reach them.
    live(0, 3, &[Off(0), Off(2), Draft, Isolate(1), Boot(0), Boot(2), Apply]);
    live(0, 3, &[Off(0), Off(2), Draft, Heal, DropByHand, Apply, Destroy(1), Destroy(2), Draft, Apply]);
}

#[test]
fn an_old_cluster_id_stops_no_healthy_cluster() {
    live(0, 3, &[OldId(false), Apply, OldId(true), Apply]);
    live(0, 3, &[OldId(true), DropByHand, Off(0), Off(1), Off(2), Heal, Isolate(1), Edit]);
}

#[test]
fn a_survivor_that_returns_with_newer_data_replaces_the_drafted_one() {
    live(0, 5, &[Off(0), Edit, Off(1), Destroy(2), Destroy(3), Off(4), Boot(0), Draft, Boot(1), Apply]);
}

#[test]
fn of_two_recoveries_only_the_later_goes_on() {
    for seed in 0..4 {
        live(seed, 3, &[Off(0), Off(2), Draft, Apply, Off(1), Boot(0), OldFile(0), Draft, Apply, Heal]);
    }
}

#[test]
fn masters_that_have_missed_a_recovery_neither_block_the_next_nor_stay_out() {
    live(0, 3, &[TakeBackup, Off(0), Off(2), Draft, Apply, Boot(0), Apply, GoBackToBackup]);
    live(0, 5, &[Off(0), Off(1), Off(3), Draft, Apply, Destroy(1), Destroy(2), Destroy(3)]);
}

#[test]
fn an_old_majority_with_the_new_manifest_serves_again_if_the_recovered_master_is_destroyed() {
    for (seed, backup) in [(0, Edit), (1, Edit), (2, TakeBackup), (3, TakeBackup)] {
        let recovered = [Off(0), Off(2), Draft, Apply, Apply, backup, Off(1)];
        live(seed, 3, &[&recovered[..], &[Boot(0), Apply, Boot(2), Apply, Destroy(1)]].concat());
    }
}

#[test]
fn a_source_that_dies_after_its_restore_leaves_the_old_cluster_fenced() {
    for (seed, then) in
        (0..).zip([&[Edit][..], &[Boot(0)], &[Boot(0), Finish], &[Cancel, Edit], &[Cancel, Isolate(0), Boot(0)]])
    {
        live(seed, 3, &[&[TakeBackup, Edit, LoseSource], then].concat());
    }
    live(0, 3, &[TakeBackup, Off(2), LoseSource, Boot(0), Cancel, Edit]);
    live(1, 3, &[TakeBackup, Edit, LoseSource, GoBackToBackup, Boot(0)]);
}

#[test]
fn a_cancellation_right_after_an_interruption_keeps_the_data_or_is_refused() {
    for step in [2, 6, 9, 12, 15] {
        on_sealed_cluster(1, 3, &format!("abandoned after step {step}"), async |world, operator| {
            live_through(world, operator, &[TakeBackup]).await;
            explored::interrupt(world, operator, GoBackToBackup, step, None).await;
            // A passphrase is typed between the look and the delivery.
            operator.signs_for = Duration::from_secs(25);
            live_through(world, operator, &[Cancel]).await;
            assert!(operator.ledger.healthy().is_some(), "after step {step}, no cluster that counts takes writes");
        });
    }
}

#[test]
fn no_return_begins_without_its_command() {
    for delivery in [Apply, DropByHand] {
        live(0, 3, &[TakeBackup, Edit, DraftReturn, Isolate(0), delivery, Heal]);
    }
    live(0, 3, &[TakeBackup, Edit, DraftReturn, Isolate(0), Finish, Heal]);
}

#[test]
fn a_lost_majority_behind_a_slow_uplink_does_not_take_the_vip() {
    for seed in 0..3 {
        live(seed, 3, &[Off(0), Off(2), Draft, Apply, Isolate(1), Boot(0), Boot(2), Heal]);
    }
}

#[test]
fn a_second_return_does_not_lower_the_revision() {
    live(
        0,
        3,
        &[TakeBackup, Edit, TakeBackup, GoBackToBackup, Apply, TakeBackup, GoBackToBackup, Apply, GoFurtherBack],
    );
}

#[test]
fn a_survivor_is_not_overlooked_under_a_wrong_cluster_id() {
    live(0, 3, &[TakeBackup, Destroy(0), Destroy(2), Apply, OldId(true), Apply, DraftFromBackup, Apply]);
}

#[test]
fn a_return_to_a_backup_ends_in_one_cluster_also_if_it_is_interrupted_or_a_master_is_dead() {
    live(0, 3, &[TakeBackup, Edit, GoBackToBackup]);
    live(0, 3, &[TakeBackup, Off(2), GoBackToBackup]);
    live(0, 3, &[TakeBackup, Isolate(0), GoBackToBackup]);
    for (seed, at) in (0..6).zip([0, 1].into_iter().cycle()) {
        live(seed, 3, &[TakeBackup, GoBackToBackup, Hurry, Off(at), Boot(at)]);
    }
}
