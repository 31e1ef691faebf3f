//! The planned downtime that administrators ask for, and the end of a run, which ends it.

use super::seat::Seat;
use super::{Shared, Watchman, interrupted, manifests};
use crate::downtime::host::Host as _;
use crate::downtime::system::System as _;
use crate::downtime::{LockOutcome, PlannedDowntime, TurnAtEnd, control_plane, fleetlock, is_under_way, roll, trial};
use crate::migration::plan::Direction;
use crate::reconcile::apply::Ending;
use crate::reconcile::host::Host as _;
use crate::reconcile::{Desired, Observed};
use crate::status::compose::{Cluster, Known, Seen, compose};
use crate::status::notice::Notice;
use crate::status::{Phase, Status, Volume};
use quorate_etcd::client::away::TURN_KEY;
use quorate_etcd::client::notices::NOTICES_KEY;
use quorate_etcd::local::highwater::Mark;
use quorate_etcd::local::highwater::seal::Secret;
use quorate_etcd::survey;
use quorate_model::kubernetes::change::Edit;
use quorate_model::kubernetes::pod::API_SERVER;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::{Error, Upgrade, Work};
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::fleetlock::{Client, FleetLockResponse};
use quorate_model::reboot_lock::rollout::Next;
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
    // As on a real host, the survey includes this master's own member and last notice.
    let (name, key) = (manifests::name(me), format!("{NOTICES_KEY}{}", manifests::name(me)));
    let own = world.with(|state| serde_json::from_str::<Notice>(&state.etcd.shown(me)?.1.values.get(&key)?.text).ok());
    let former_paths = own.as_ref().and_then(|notice| notice.paths.clone());
    (host.others, host.etcd) =
        (own.map(|notice| (name, notice.vrrp)).into_iter().collect(), quorate_system::systemd::UnitState::Active);
    let seen = host.observe(desired).await;
    let (seat, mut status) = (Seat::new(world.clone(), me), status(world, desired, &seen, phase, blocked));
    if seat.with(|machine| machine.work.disk_full) {
        let (path, size_bytes) = ("/var/lib/etcd".into(), 1 << 40);
        status.storage = vec![Volume {
            path,
            size_bytes,
            available_bytes: 0,
            available_files: None,
            mount: None,
            usage: None,
            fault: None,
        }];
    }
    let Some(notice) = Notice::of(&status).filter(|_| !desired.is_leaving()) else { return };
    let notice = Notice { paths: quorate_etcd::observe::paths::probe(&desired.etcd(), &seat).await, ..notice };
    let fresh = world.with(|state| [state.chance.draw(); 4]).map(u64::to_be_bytes).concat();
    let secret = seat.with(|machine| machine.kept.secret.get_or_insert(Secret::of(fresh.try_into().unwrap())).clone());
    if let Ok(member) = survey::publish(&desired.etcd(), &seat, &secret, serde_json::to_vec(&notice).unwrap()).await {
        let now = world.now();
        seat.with(|machine| (machine.kept.mark, machine.kept.marked_at) = (Some(Mark::of(&member)), Some(now)));
        // Only this part of a notice changes a plan, so only it wakes the others' simulated timers.
        if notice.paths != former_paths {
            world.change(|_| ());
        }
    }
    status.turn = world.with(|state| serde_json::from_str(&state.etcd.shown(me)?.1.values.get(TURN_KEY)?.text).ok());
    seat.with(|machine| machine.status = Some(status.clone()));
    if is_under_way(&desired.me().name, &status, Some(&world.with(|state| state.claimed())), &seat)
        && let Ok(Some(TurnAtEnd::Settled(what))) = absence(&seat, desired).after_run(&status, false).await
    {
        world.tell("*", what);
    }
}

pub(super) fn absence(seat: &Seat, desired: &Desired) -> PlannedDowntime<Seat> {
    let boot = seat.world.with(|state| state.boot(seat.me));
    PlannedDowntime {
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
    blocked: Vec<quorate_base::plan::Blocked>,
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

impl Seat {
    pub(super) fn tell(&self, what: impl std::fmt::Display) {
        self.world.tell(manifests::name(self.me).as_str(), what);
    }
}

/// Runs `owner`'s command once; a shutdown or power cut kills it. A maintenance, or an image's trial, lasts `for_ms`.
/// Returns whether the command succeeded.
pub(super) async fn request(world: Shared, me: usize, owner: Operation, for_ms: u64) -> bool {
    let (seat, _watchman) = (Seat::new(world.clone(), me), Watchman(world.clone()));
    let boot = seat.with(|machine| machine.boot);
    let went = tokio::select! {
        biased;
        () = world.until(me, |machine| !machine.on || machine.stopping || machine.boot != boot) => None,
        went = Box::pin(go(&seat, owner, for_ms)) => went,
    };
    // A power cut may end the command after it has written the note.
    let is_noted = move |seat: &Seat| {
        owner == Operation::Maintenance && seat.in_maintenance().is_some_and(|note| note.owner() == owner)
    };
    if is_noted(&seat) {
        tokio::task::spawn_local(async move {
            sleep(Duration::from_millis(for_ms)).await;
            if is_noted(&seat) {
                seat.change(|machine| (machine.kept.maintenance, machine.news) = (None, true));
            }
        });
    }
    went.is_some()
}

/// Runs the shipped sequence of each kind of work. A new kind needs an arm here, and a place in [`super::progress`].
#[deny(clippy::wildcard_enum_match_arm)]
async fn go(seat: &Seat, owner: Operation, for_ms: u64) -> Option<()> {
    let (world, me) = (&seat.world, seat.me);
    let absence = absence(seat, &world.desired(me).filter(|desired| !desired.is_leaving())?);
    let ask = async || match absence.ask(owner, "", PATIENCE, &mut |_| {}).await.ok()? {
        LockOutcome::Taken(turn, lock) => Some((turn, lock)),
        LockOutcome::Ruled(_) => None,
    };
    let alone = seat.with(|machine| machine.plane.alone.clone());
    match owner {
        Operation::Reboot => {
            let (turn, _lock) = ask().await?;
            absence.reboot(&turn, seat).await.ok()
        }
        Operation::Image => {
            let (_lock, next) = (seat.lock_runs(PATIENCE).await.ok()?, seat.with(|machine| machine.kept.image.0 + 1));
            // The decision of the roll has its own exhaustive test.
            (seat.in_maintenance().is_none() && !seat.image().1).then_some(())?;
            let version = next.to_string().try_into().unwrap();
            let went =
                roll::depart(&absence, seat, &version, async || Ok(Next::Go), async || seat.drain_node().await).await;
            (went.ok()? == Next::Go).then(|| seat.with(|machine| machine.kept.image = (next, world.ms() + for_ms)))
        }
        Operation::FleetLock => {
            // An updater reports its steady state first, and reboots a while after it may.
            let status = seat.with(|machine| machine.status.clone());
            (fleetlock::steady_state(&absence, status.as_ref(), false).await == FleetLockResponse::YES).then_some(())?;
            let client = Client { id: "id".into(), group: "default".into() };
            (fleetlock::pre_reboot(&absence, &client).await == FleetLockResponse::YES).then_some(())?;
            world.pause(me, 10_000, 20_000).await;
            seat.begin_reboot().await.ok()
        }
        Operation::Maintenance => {
            let (turn, _lock) = ask().await?;
            seat.tell("begins maintenance");
            world.with(|state| state.signed_ms = state.signed_ms.max(state.etcd.now + for_ms));
            absence.leave(&turn).await.ok()
        }
        Operation::Network => {
            let (state, _) = trial::locked(&absence, &mut seat.clone(), interrupted::TRIAL).await.ok()?;
            (state != crate::host::State::Pending).then_some(())
        }
        Operation::Migration => interrupted::migrate(seat.clone(), Direction::Forward, |_| {}).await.then_some(()),
        Operation::KubernetesRenewal => {
            let _alone = alone.lock().await;
            absence.undo_unattended(seat).await.inspect_err(|_| seat.judge_expiry()).ok()?;
            if control_plane::is_renewal_due(seat, seat, true).unwrap() {
                seat.tell(format_args!("renewal: {:?}", absence.renew_unattended(seat).await));
            }
            seat.judge_expiry();
            seat.with(|it| it.plane.due.is_none() && !it.plane.begun.contains(&Work::Renew)).then_some(())
        }
        Operation::KubernetesService => {
            let (_alone, is_switched) =
                (alone.lock().await, || seat.with(|it| it.plane.presence() == Presence::Unlisted));
            if !is_switched() {
                seat.tell(format_args!("service: {:?}", absence.switch_service(seat).await));
            }
            is_switched().then_some(())
        }
        Operation::KubernetesUpgrade
            if seat.with(|it| it.plane.upgraded && !it.plane.begun.contains(&Work::Upgrade)) =>
        {
            Some(())
        }
        Operation::KubernetesUpgrade => {
            let (_alone, to) = (alone.lock().await, "v1.34.3".parse().unwrap());
            let upgraded = absence
                .upgrade(seat, Upgrade { to, is_first: false, is_uploaded: false }, Duration::from_secs(15))
                .await;
            seat.tell(format_args!("upgrade: {upgraded:?}"));
            // The workstation repeats a step only while it waits.
            (!matches!(upgraded, Err(Error::Waiting(_)))).then_some(())
        }
        Operation::KubernetesConfiguration => {
            let (_alone, patience) = (alone.lock().await, Duration::from_secs(15));
            absence.undo_interrupted(seat, patience).await.ok()?;
            if !seat.with(|it| it.plane.configured) {
                let edit = Edit { pods: vec![(API_SERVER, serde_json::Value::Null)], ..Edit::default() };
                seat.tell(format_args!("configure: {:?}", absence.configure(seat, &edit, patience).await));
            }
            seat.with(|it| it.plane.configured).then_some(())
        }
        Operation::Other => unreachable!("this release runs no such work"),
    }
}
