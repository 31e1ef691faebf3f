//! One seed from its first manifest to the end; and of a seed that breaks a law, the fewest events that still do.

use super::faults::{Event, draw, strike};
use super::laws::Law;
use super::manifests::{ARBITER_SEEDS, Intent};
use super::{Shared, Watchman, World, life};
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

/// Within this time after the last fault every master is as its manifest says. It has to be longer than a stuck learner
/// is left alone, twice, and than a run is patient.
const BOUND: Duration = Duration::from_secs(3600);

/// The end of a world.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) told: Vec<String>,
    pub(super) broken: Option<(Law, String)>,
    pub(super) lasted: Duration,
    /// The time from the last fault or signature until all was well.
    pub(super) healed: Duration,
}

/// Lives through `events`, or through those that the seed draws.
pub(super) fn live(seed: u64, events: Option<&[Event]>) -> Outcome {
    let (masters, drawn) = draw(seed);
    let events = events.unwrap_or(&drawn);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let world = Rc::new(World::new(seed));
        begin(&world, masters, seed);
        for event in events {
            sleep(Duration::from_millis(event.at_ms.saturating_sub(world.ms()))).await;
            if world.with(|state| state.laws.broken.is_some()) {
                break;
            }
            strike(&world, *event);
        }
        let last = world.ms();
        heal(&world).await;
        // One that breaks a law may end before people have had their last word.
        let since = world.with(|state| state.signed_ms.max(last));
        let healed = Duration::from_millis(world.ms().saturating_sub(since));
        assert!(!world.fell.get(), "the world itself failed, see above (seed {seed})");
        let (told, broken) = world.with(|state| (std::mem::take(&mut state.told), state.laws.broken.take()));
        Outcome { told, broken, lasted: Duration::from_millis(world.ms()), healed }
    })
}

pub(super) fn begin(world: &Shared, masters: usize, seed: u64) {
    let arbiter = (seed >= ARBITER_SEEDS).then(|| usize::try_from(seed).unwrap() % masters);
    let intent = Intent { arbiter, ..Intent::first((0..masters).collect()) };
    let manifest = intent.manifest();
    world.with(|state| {
        state.newest = Some((intent, manifest.clone()));
        state.signed.push(manifest);
    });
    (0..masters).for_each(|machine| life::power_on(world, machine));
    let world = world.clone();
    spawn_local(async move {
        let _watchman = Watchman(world.clone());
        // As often as anything moves, and now and then.
        for number in 0..u64::MAX {
            let seen = world.moved.get();
            sleep(Duration::from_millis(world.with(|state| state.chance.within(100, 60_000)))).await;
            world.with(|state| {
                let at = state.chance.within(0, state.machines.len() as u64);
                state.client_writes(usize::try_from(at).unwrap(), format!("w{number}"));
            });
            world.news(seen, Duration::from_secs(86_400)).await;
        }
    });
}

/// Ends every fault, and waits until all is well, or the bound is over.
pub(super) async fn heal(world: &Shared) {
    world.tell("*", "the faults are over");
    world.change(|state| {
        state.etcd.cut.clear();
        state.etcd.slow.clear();
        state.etcd.stalled.clear();
        state.lossy = (0, 1);
        for machine in 0..state.machines.len() {
            state.machines[machine].frozen_ms = 0;
            state.machines[machine].skew = jiff::SignedDuration::ZERO;
            if state.machines[machine].on {
                state.etcd.silent.remove(&machine);
            }
        }
        state.etcd.changed();
    });
    let masters = world.with(|state| state.newest.as_ref().map(|(intent, _)| intent.masters.clone()));
    masters.into_iter().flatten().for_each(|machine| life::power_on(world, machine));
    let over = world.ms();
    loop {
        let since = world.with(|state| state.signed_ms.max(over));
        let lacks = world.with(|state| state.lacks());
        if lacks.is_empty() || world.with(|state| state.laws.broken.is_some()) {
            break;
        }
        if world.ms() >= since + u64::try_from(BOUND.as_millis()).unwrap() {
            world.with(|state| state.laws.break_it(Law::Converges, lacks.join("; ")));
            break;
        }
        sleep(Duration::from_secs(5)).await;
    }
    world.with(|state| {
        if let Some(leader) = state.leader() {
            state.reads(leader);
        }
    });
}

/// Returns the fewest of `events` found that break the same law, by leaving out more and more of them.
pub(super) fn shrunk(seed: u64, law: Law) -> Vec<Event> {
    let breaks = |events: &[Event]| live(seed, Some(events)).broken.is_some_and(|(broken, _)| broken == law);
    let mut events = draw(seed).1;
    let mut size = events.len().div_ceil(2);
    while size > 0 {
        let mut at = 0;
        while at < events.len() {
            let mut fewer = events.clone();
            fewer.drain(at..(at + size).min(events.len()));
            if breaks(&fewer) {
                events = fewer;
            } else {
                at += size;
            }
        }
        size /= 2;
    }
    events
}
