//! Few masters, and every order of what may happen to them: each runs one round of reconcile at a time, with the looks,
//! plans and deeds of all worlds, and one thing or another comes between any two of its deeds.
//!
//! [`place`] is what all of it has come to. Two places are one when nothing will ever tell them apart, so there is an
//! end to them. In each of them no law is broken, and from each of them the masters find back by themselves: once
//! nothing goes wrong any more, and each runs when it is its turn, every one is as its manifest says.
//!
//! Between two rounds 20 minutes pass. Left out are slow disks, cut cables, reboots with the turn, and high-water
//! marks.

mod place;
mod search;
mod tests;

use super::seat::Seat;
use super::{Shared, life, manifests};
use quorate_etcd as etcd;
use std::future::{Future, pending};
use std::pin::Pin;
use std::time::Duration;
use tokio::time::Instant;

/// The time for which a step of a run waits for others; none of them does anything meanwhile.
const PATIENCE: Duration = Duration::from_secs(120);

/// A thing that comes between two deeds of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meanwhile {
    /// The run is killed.
    Killed,
    /// This machine loses its power.
    Off(usize),
    /// This machine runs a round of its own.
    Runs(usize),
}

/// The thing that is to come between the deeds of a run; nothing, in all other worlds.
#[derive(Debug, Default)]
pub(super) struct Between {
    /// The thing, and how many pauses come before it.
    due: Option<(u32, Meanwhile)>,
    /// The part of each machine that never changes here.
    machines: Vec<etcd::Observed>,
}

/// Has it come, if this pause of `me` is its moment.
pub(super) async fn comes_between(world: &Shared, me: usize) {
    let due = world.between.borrow().due;
    let Some((pauses, what)) = due else { return };
    world.between.borrow_mut().due = pauses.checked_sub(1).map(|left| (left, what));
    match what {
        _ if pauses > 0 => {}
        Meanwhile::Killed => pending().await,
        Meanwhile::Off(who) => {
            world.with(|state| state.laws.faults += 1);
            life::power_off(world, who);
            if who == me {
                pending().await
            }
        }
        Meanwhile::Runs(who) => {
            let other: Pin<Box<dyn Future<Output = bool>>> = Box::pin(round(world.clone(), who));
            let _idle = other.await;
        }
    }
}

/// Runs one round on a machine: a look, its plan, and the steps of that until one comes to nothing. Returns whether
/// there was nothing to do.
async fn round(world: Shared, me: usize) -> bool {
    let Some(desired) = world.desired(me) else { return true };
    world.with(|state| state.machines[me].news = false);
    let mut seat = Seat::new(world.clone(), me);
    let seen = seat.look(&desired.etcd(), before(&world, me)).await;
    let plan = etcd::plan::plan(&desired.etcd(), &seen);
    let deadline = Instant::now() + PATIENCE;
    for step in &plan.steps {
        if seat.etcd(&desired, &step.action, deadline).await.is_err() {
            return false;
        }
    }
    for blocked in &plan.blocked {
        world.tell(manifests::name(me).as_str(), format_args!("{}: {}", blocked.what, blocked.why));
    }
    if plan.is_empty() {
        world.with(|state| state.machines[me].agent = None);
    }
    plan.is_empty()
}

/// Looks once, so that the next look sees what has stood still since.
async fn glance(world: &Shared, me: usize) {
    if let Some(desired) = world.desired(me) {
        let _seen = Seat::new(world.clone(), me).look(&desired.etcd(), before(world, me)).await;
    }
}

fn before(world: &Shared, me: usize) -> etcd::Observed {
    let before = world.between.borrow().machines[me].clone();
    let files = world.with(|state| {
        let host = &state.machines[me].host;
        before.files.keys().map(|path| (path.clone(), host.file(path))).collect()
    });
    etcd::Observed { files, ..before }
}
