//! A quorum that is lost for good: the disks that go, what the administrators sign then, and the restored data.

use super::laws::Law;
use super::manifests::{self, Order};
use super::seat::{Seat, failed};
use super::workstation::{Options, Workstation};
use super::{Shared, faults, life};
use crate::reconcile::host::{Host as _, StepError};
use quorate_base::paths::Paths;
use quorate_etcd::Desired;
use quorate_etcd::marker::Begun;
use quorate_etcd::recovery::restore::revision_bump;
use quorate_etcd::task::Task;
use quorate_etcd::task::patience::Deadline;
use quorate_model::manifest::{EtcdPhase, Manifest, earlier};
use quorate_model::quorum::quorum;
use quorate_testkit::etcd::{Disk, Id};
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

/// Between two looks of an administrator who waits for a recovery, and how often.
const ADMINISTRATOR_LOOKS: Duration = Duration::from_secs(300);
const LOOKS: usize = 200;

/// Takes the disks of a majority, or of all but one, and has the administrators order a recovery from a master that is
/// left.
pub(super) fn lose_quorum(world: &Shared, one: usize, all_but_one: bool, after: Duration) {
    let lost = world.with(|state| {
        let (voters, cluster) = (state.voters(), state.etcd.hosts[state.leader()?].disk.as_ref()?.cluster);
        let (intent, _) = state.newest.as_ref()?;
        // Who is off, or has lost something already, is no master to go on from.
        let is_good = state.votes(one) && !state.laws.damaged.contains(&one) && intent.masters.contains(&one);
        let others: Vec<usize> = voters.iter().copied().filter(|other| *other != one).collect();
        let count = if all_but_one { others.len() } else { quorum(voters.len()) };
        (is_good && intent.recovery.is_none() && voters.len() > 2)
            .then(|| (cluster, others.into_iter().take(count).collect::<Vec<_>>()))
    });
    let Some((cluster, disks)) = lost else { return };
    disks.iter().for_each(|machine| life::power_off(world, *machine));
    disks.iter().for_each(|machine| faults::new_disk(world, *machine));
    disks.into_iter().for_each(|machine| life::power_on(world, machine));
    world.with(|state| state.signed_ms = state.etcd.now + u64::try_from(after.as_millis()).unwrap());
    let world = world.clone();
    spawn_local(async move {
        sleep(after).await;
        order(&world, cluster, one);
        for _ in 0..LOOKS {
            sleep(ADMINISTRATOR_LOOKS).await;
            hand_in(&world);
            seal(&world, cluster);
        }
    });
}

fn order(world: &Shared, lost: Id, from: usize) {
    let issued = world.now().round(jiff::Unit::Second).unwrap();
    let next = world.with(|state| {
        let (newest, _) = state.newest.clone()?;
        state.laws.give_up(lost);
        let recovery = Some(Order { lost, from });
        Some(manifests::Intent { generation: newest.generation + 1, formed: None, recovery, issued, ..newest })
    });
    next.into_iter().for_each(|next| faults::publish(world, &next, 60_000));
}

/// Has `quorate recover` draft the recovery, and delivers that everywhere.
pub(super) async fn draft(world: &Shared) {
    let (newest, _) = world.with(|state| state.newest.clone()).unwrap();
    let mut desk = Workstation::new(world, &newest.text());
    desk.recover(&Options::default()).await.unwrap();
    let manifest = manifests::signed(&desk.file);
    let Manifest { generation, issued_at: issued, etcd: EtcdPhase::Recovery(order), .. } = manifest.get().clone()
    else {
        panic!("{}", desk.file)
    };
    let recovery = world.with(|state| {
        state.laws.give_up(order.lost);
        Some(Order { lost: order.lost, from: state.machine_of(&order.from).unwrap() })
    });
    let next = manifests::Intent { generation: generation.0, formed: None, recovery, issued, ..newest };
    faults::publish_as(world, &next, manifest, 60_000);
}

/// Does what a master asks for that refused a directive because it missed a generation: drops that one first.
fn hand_in(world: &Shared) {
    let (masters, signed) = world.with(|state| {
        let masters = state.newest.as_ref().map(|(intent, _)| intent.masters.clone()).unwrap_or_default();
        (masters, state.signed.clone())
    });
    for machine in masters {
        let has = world.with(|state| state.machines[machine].kept.accepted.last().map(|it| it.get().generation));
        if has.is_some() && world.with(|state| state.machines[machine].on) {
            let lacks = signed.iter().filter(|manifest| Some(manifest.get().generation) > has);
            lacks.for_each(|manifest| world.drop_manifest(machine, manifest));
        }
    }
}

/// Names the cluster that came out of the recovery, once it has a leader.
pub(super) fn seal(world: &Shared, lost: Id) {
    let next = world.with(|state| {
        let (newest, _) = state.newest.clone()?;
        let cluster = state.etcd.hosts[state.leader()?].disk.as_ref()?.cluster;
        let is_new = cluster != lost && newest.recovery.as_ref().is_some_and(|order| order.lost == lost);
        let (formed, follows) = (Some(cluster), Some(lost));
        is_new.then(|| manifests::Intent {
            generation: newest.generation + 1,
            formed,
            follows,
            recovery: None,
            ..newest
        })
    });
    next.into_iter().for_each(|next| faults::publish(world, &next, 60_000));
}

impl Seat {
    /// Does what `quorate receive --fence` does.
    pub(super) async fn fence(&self, manifest: &Manifest) -> Result<(), String> {
        let (EtcdPhase::Recovery(order), Some(in_force)) = (&manifest.etcd, self.world.desired(self.me)) else {
            return Err("it has no manifest".into());
        };
        let (mut host, accepted) = self.with(|machine| (machine.host.clone(), machine.kept.accepted.clone()));
        let before = accepted.iter().map(|it| it.get()).filter(|it| it.generation < manifest.generation);
        let desired = &Desired::new(manifest, manifest.master(&order.from).unwrap(), earlier::judge(before, order));
        let (paths, patience) = (&Paths::below("/dev/null"), Deadline { until: Instant::now(), progress: &|_| {} });
        let task = Task { desired, paths, node: self, network: self, what: "the fence", patience };
        let look = async || Ok(self.look(desired, host.observe(&in_force).await.etcd).await);
        tokio::select! {
            biased;
            () = self.world.until(self.me, |machine| !machine.on) => Err("it is off".into()),
            done = task.fence(look) => done.map_err(|error| error.to_string()),
        }
    }

    pub(super) fn restore(&self, desired: &Desired, begun: &Begun) -> Result<(), StepError> {
        self.world.change(|state| {
            let kept = &mut state.machines[self.me].kept;
            let backup = |digest| state.backups.iter().find(|it| it.digest == digest).map(|it| &it.data);
            let Some(data) = begun.snapshot.map_or(kept.archive.get(&begun.archive()), backup).cloned() else {
                return Err(failed("restore", format!("there is no archive '{}'", begun.archive())));
            };
            kept.touched += 1;
            let restored = state.etcd.restored(self.me, &data, &begun.token(&desired.cluster));
            let revision = |disk: &Disk| {
                state.bumps.get(&disk.cluster).unwrap_or(&0) + super::workstation::revision(disk).unwrap()
            };
            let (had, bump) = (revision(&data), revision_bump(revision(&data), desired.issued_at));
            let disks = state.etcd.hosts.iter().flat_map(|host| &host.disk);
            let archived = state.machines.iter().flat_map(|machine| machine.kept.archive.values());
            if let Some(seen) = disks.chain(archived).map(revision).max().filter(|seen| *seen >= had + bump) {
                state.laws.break_it(Law::RevisionsGrow, format!("from {seen} to {}", had + bump));
            }
            state.bumps.insert(restored.cluster, state.bumps.get(&data.cluster).unwrap_or(&0) + bump);
            state.laws.carried_over(&restored);
            state.etcd.hosts[self.me].disk = Some(restored);
            Ok(())
        })
    }
}
