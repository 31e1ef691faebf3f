//! The planned downtime that administrators ask for, and the end of a run, which ends it.

use super::seat::Seat;
use super::unit::hand_on;
use super::{Shared, Watchman, life, manifests};
use crate::downtime::host::Host as _;
use crate::downtime::{Absence, Asked, TurnAtEnd, is_under_way};
use crate::etcd::client::away::TURN_KEY;
use crate::etcd::local::highwater::Mark;
use crate::etcd::local::highwater::seal::Secret;
use crate::etcd::survey;
use crate::reconcile::apply::Ending;
use crate::reconcile::host::Host as _;
use crate::reconcile::{Desired, Observed};
use crate::status::compose::{Cluster, Known, Seen, compose};
use crate::status::notice::Notice;
use crate::status::{Phase, Status};
use crate::turn::{Owner, Turn};
use std::time::Duration;
use tokio::time::sleep;

/// The time for which an administrator waits for the turn.
const PATIENCE: Duration = Duration::from_secs(3600);

/// Tells the others how this master is, notes how far its member has come, and gives the turn back once it may.
pub(super) async fn account(world: &Shared, me: usize, desired: &Desired, ending: &Ending) {
    let (phase, blocked) = match ending {
        Ending::Converged => (Phase::Converged, Vec::new()),
        Ending::Waiting(blocked) => (Phase::Waiting, blocked.clone()),
        Ending::Refused(blocked) => (Phase::Refused, blocked.clone()),
        Ending::Failed(_) => (Phase::Failed, Vec::new()),
        Ending::NewInput => return,
    };
    let mut host = world.with(|state| state.machines[me].host.clone());
    let seen = host.observe(desired).await;
    let (seat, mut status) = (Seat::new(world.clone(), me), status(world, desired, &seen, phase, blocked));
    let Some(notice) = Notice::of(&status).filter(|_| !desired.is_leaving()) else { return };
    let fresh = world.with(|state| [state.chance.draw(); 4]).map(u64::to_be_bytes).concat();
    let secret = seat.with(|machine| machine.kept.secret.get_or_insert(Secret::of(fresh.try_into().unwrap())).clone());
    if let Ok(member) = survey::publish(&desired.etcd(), &seat, &secret, serde_json::to_vec(&notice).unwrap()).await {
        seat.with(|machine| machine.kept.mark = Some(Mark::of(&member)));
    }
    status.turn = world.with(|state| serde_json::from_str(&state.etcd.shown(me)?.1.values.get(TURN_KEY)?.text).ok());
    if is_under_way(&desired.me().name, &status, &seat)
        && let Ok(Some(TurnAtEnd::Settled(what))) = absence(&seat, desired).after_run(&status, false).await
    {
        world.tell("*", what);
    }
}

pub(super) fn absence(seat: &Seat, desired: &Desired) -> Absence<Seat> {
    let boot = seat.world.with(|state| state.boot(seat.me));
    Absence {
        host: seat.clone(),
        desired: desired.etcd(),
        network: Box::new(seat.clone()),
        boot,
        migrates: false,
        lost: [].into(),
    }
}

fn status(
    world: &Shared,
    desired: &Desired,
    seen: &Observed,
    phase: Phase,
    blocked: Vec<crate::plan::Blocked>,
) -> Status {
    let shown = Seen {
        pki: &seen.pki,
        api: None,
        network: &seen.network,
        vrrp: &seen.vrrp.state,
        etcd: &seen.cluster,
        storage: &[],
    };
    compose(Known {
        at: world.now(),
        phase,
        refused_drops: &[],
        awaited: &[],
        cluster: Some(Cluster { manifest: desired.manifest(), me: Some(desired.me()), seen: Some(shown) }),
        image: None,
        origin: None,
        activity: None,
        pending: Vec::new(),
        blocked,
        failed: Vec::new(),
        backup: None,
    })
}

/// The request of an administrator.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wish {
    Reboot,
    /// A reboot into an image that is blessed after so many milliseconds.
    Image(u64),
    /// Maintenance for so many milliseconds.
    Maintenance(u64),
}

/// Runs the command for `wish`, which a power cut ends, and then lets its time pass.
pub(super) async fn request(world: Shared, me: usize, wish: Wish) {
    let (seat, _watchman) = (Seat::new(world.clone(), me), Watchman(world.clone()));
    let boot = seat.with(|machine| machine.boot);
    let went = tokio::select! {
        biased;
        () = world.until(me, |machine| !machine.on || machine.boot != boot) => None,
        went = go(&seat, wish) => went,
    };
    // A power cut may end the command after it has written the note.
    let is_noted = matches!(wish, Wish::Maintenance(_)) && seat.in_maintenance().is_some();
    match (went.is_some() || is_noted).then_some(wish) {
        None => {}
        Some(Wish::Maintenance(ms)) => {
            sleep(Duration::from_millis(ms)).await;
            seat.change(|machine| (machine.kept.maintenance, machine.news) = (None, true));
        }
        Some(Wish::Reboot | Wish::Image(_)) => {
            sleep(Duration::from_secs(45)).await;
            life::power_on(&world, me);
        }
    }
}

async fn go(seat: &Seat, wish: Wish) -> Option<()> {
    let (world, me) = (&seat.world, seat.me);
    let absence = absence(seat, &world.desired(me).filter(|desired| !desired.is_leaving())?);
    let ask = async |owner| match absence.ask(owner, "", PATIENCE, &mut |_| {}).await.ok()? {
        Asked::Taken(turn, lock) => Some((turn, lock)),
        Asked::Ruled(_) => None,
    };
    let (turn, _lock) = match wish {
        Wish::Reboot => ask(Owner::Reboot).await?,
        Wish::Image(_) => {
            let (lock, next) = (seat.lock_runs(PATIENCE).await.ok()?, seat.with(|machine| machine.kept.image.0 + 1));
            let turn = Turn { image: next.to_string().try_into().ok(), ..absence.turn(Owner::Image, "") };
            (absence.take(turn).await.ok()?.ok().filter(|turn| turn.image.is_some())?, lock)
        }
        Wish::Maintenance(ms) => {
            let (turn, _lock) = ask(Owner::Maintenance).await?;
            world.tell(manifests::name(me).as_str(), "begins maintenance");
            world.with(|state| state.signed_ms = state.signed_ms.max(state.etcd.now + ms));
            let _noted_anyway = absence.leave(&turn).await;
            return Some(());
        }
    };
    absence.leave(&turn).await.ok()?;
    if let Wish::Image(trial_ms) = wish {
        seat.with(|machine| machine.kept.image = (machine.kept.image.0 + 1, world.ms() + trial_ms));
    }
    world.pause(me, 100, 5_000).await;
    world.tell(manifests::name(me).as_str(), "goes down with the turn");
    world.change(|state| {
        state.leaves(me, "reboots");
        hand_on(state, me);
    });
    life::power_off(world, me);
    Some(())
}
