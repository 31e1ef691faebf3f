//! The life of a machine: power, boots, and the runs of reconcile that systemd starts.

use super::seat::Seat;
use super::{Shared, Watchman, downtime, manifests};
use crate::reconcile::apply::{Ending, Event, converge};
use quorate_base::plan::Blocked;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::Instant;

/// The time that a run stays while something is on its way (`reconcile --wait`).
const PATIENCE: Duration = Duration::from_secs(600);

/// The pause of the timer that runs reconcile. A run that found the same as the one before finds something else only
/// after news, or later and later: that is how a month passes in a second.
const TIMER: Duration = Duration::from_secs(30);
const LONGEST: Duration = Duration::from_secs(86_400);

/// Switches a machine on, and has it live from then on.
pub(super) fn power_on(world: &Shared, me: usize) {
    if world.with(|state| state.machines[me].on || state.laws.gone.contains(&me)) {
        return;
    }
    switch_on(world, me);
    run(world, me);
    // What provisioning brings at each boot.
    let world = world.clone();
    spawn_local(async move {
        world.pause(me, 1_000, 60_000).await;
        let newest = world.with(|state| state.newest.clone());
        if let Some((intent, manifest)) = newest
            && world.with(|state| state.machines[me].on)
            && intent.masters.contains(&me)
        {
            world.drop_manifest(me, &manifest);
        }
    });
}

/// Has a machine boot, and nothing more.
pub(super) fn switch_on(world: &Shared, me: usize) {
    world.tell(manifests::name(me).as_str(), "boots");
    world.change(|state| {
        state.etcd.silent.remove(&me);
        let machine = &mut state.machines[me];
        (machine.on, machine.boot) = (true, machine.boot + 1);
        state.etcd.changed();
    });
}

/// Cuts the power: what is not on the disk is gone.
pub(super) fn power_off(world: &Shared, me: usize) {
    if !world.with(|state| state.machines[me].on) {
        return;
    }
    world.tell(manifests::name(me).as_str(), "is off");
    world.change(|state| {
        state.etcd.silent.insert(me);
        state.etcd.kill(me);
        state.end_trial(me);
        let machine = &mut state.machines[me];
        machine.run.take().inspect(tokio::task::AbortHandle::abort);
        machine.host.boots();
        (machine.on, machine.frozen_ms, machine.converged) = (false, 0, false);
        (machine.environment, machine.failed, machine.agent) = (None, None, None);
        (machine.rendered, machine.runs) = (None, None);
        (machine.stopping, machine.status, machine.plane.restarting) = (false, None, false);
        machine.forced = None;
        machine.attended = None;
        machine.plane.failures.clear();
        machine.record = Default::default();
    });
}

/// Has systemd run reconcile from now on; a run that is at work ends here, wherever it is.
pub(super) fn run(world: &Shared, me: usize) {
    let runs = spawn_local(runs(world.clone(), me)).abort_handle();
    world.with(|state| {
        let machine = &mut state.machines[me];
        machine.agent = None;
        machine.run.replace(runs).inspect(tokio::task::AbortHandle::abort);
    });
}

async fn runs(world: Shared, me: usize) {
    let who = manifests::name(me);
    let _watchman = Watchman(world.clone());
    let mut rest = TIMER;
    loop {
        world.pause(me, 1_000, 40_000).await;
        let before = world.moved.get();
        world.with(|state| state.machines[me].news = false);
        let Some(desired) = world.desired(me) else {
            world.news(before, LONGEST).await;
            continue;
        };
        let lock = world.with(|state| state.machines[me].lock.clone());
        let _alone = lock.lock().await;
        if world.with(|state| state.machines[me].work.parked || state.machines[me].stopping) {
            continue;
        }
        let mut seat = Seat::new(world.clone(), me);
        let mut hear = |event: Event<'_>| world.with(|state| state.laws.decided(me, &desired, &event));
        // As under a manifest with 'spec.migration'.
        let patience = if seat.with(|machine| machine.work.progress.is_midway()) { Duration::ZERO } else { PATIENCE };
        let ending = converge(&mut seat, &desired, Instant::now() + patience, &mut hear).await;
        let lacks = lacks(&ending);
        let news = world.with(|state| {
            let machine = &mut state.machines[me];
            machine.agent = None;
            machine.converged = matches!(ending, Ending::Converged);
            let news = machine.lacks != lacks;
            machine.lacks.clone_from(&lacks);
            state.laws.ended(me, &ending);
            news
        });
        if news {
            world.tell(who.as_str(), if lacks.is_empty() { "is as its manifest says" } else { &lacks });
        }
        downtime::account(&world, me, &desired, &ending).await;
        if !matches!(ending, Ending::NewInput) {
            drop(_alone);
            rest = if news || seat.seen != world.moved.get() { TIMER } else { LONGEST.min(rest * 2) };
            world.news(seat.seen, rest).await;
        }
    }
}

/// Returns what a run left undone, in words.
fn lacks(ending: &Ending) -> String {
    let said = |blocked: &Blocked| format!("{}: {}", blocked.what, blocked.why);
    match ending {
        Ending::Converged | Ending::NewInput => String::new(),
        Ending::Waiting(blocked) => {
            format!("waits: {}", blocked.iter().map(said).collect::<Vec<_>>().join("; "))
        }
        Ending::Refused(blocked) => {
            format!("refuses: {}", blocked.iter().map(said).collect::<Vec<_>>().join("; "))
        }
        Ending::Failed(failures) => {
            let said = failures.iter().map(|failure| format!("{}", failure.error));
            format!("failed: {}", said.collect::<Vec<_>>().join("; "))
        }
    }
}
