//! The faults that strike the masters, and the acts of their administrators. Each seed draws which kinds there are at
//! all: a world with one kind goes deeper than one with all (swarm testing; Groce and others, 2012).

use super::downtime::request;
use super::manifests::{self, Intent, MACHINES};
use super::{Shared, life, recovery, unit};
use jiff::SignedDuration;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_model::manifest::{Manifest, succession};
use quorate_model::reboot_lock::Operation;
use quorate_model::trust::Verified;
use quorate_testkit::chance::Chance;
use quorate_testkit::etcd::Disk;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::sleep;

/// The kinds, by the letter that a replay names them with.
const KINDS: &[(char, &str)] = &[
    ('p', "power cut"),
    ('q', "quorate killed"),
    ('e', "etcd killed"),
    ('f', "frozen"),
    ('i', "cut off"),
    ('c', "a cable between two"),
    ('l', "answers lost"),
    ('w', "a new disk"),
    ('d', "data wiped"),
    ('k', "data copied"),
    ('b', "the copy put back"),
    ('t', "a torn log"),
    ('s', "a slow disk"),
    ('o', "an old manifest dropped"),
    ('F', "the cluster sealed"),
    ('R', "a master replaced"),
    ('G', "grown or shrunk"),
    ('S', "other settings"),
    ('B', "a reboot asked for"),
    ('U', "an image update"),
    ('M', "maintenance"),
    ('n', "a voter that receives no entries"),
    ('T', "a clock step"),
    ('Q', "the quorum lost for good"),
];

/// One thing that happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) at_ms: u64,
    kind: char,
    /// A machine, or what is drawn instead.
    one: usize,
    other: usize,
    for_ms: u64,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}.{}.{}@{}", self.kind, self.one, self.other, self.for_ms, self.at_ms)
    }
}

impl FromStr for Event {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("'{text}' is no event; write what a failure printed");
        let mut letters = text.chars();
        let kind = letters.next().filter(|kind| KINDS.iter().any(|(known, _)| known == kind)).ok_or_else(wrong)?;
        let numbers: Vec<u64> = letters.as_str().split(['.', '@']).filter_map(|number| number.parse().ok()).collect();
        let [one, other, for_ms, at_ms] = numbers.try_into().map_err(|_| wrong())?;
        let [one, other] = [one, other].map(|machine| usize::try_from(machine).unwrap_or_default());
        Ok(Self { at_ms, kind, one, other, for_ms })
    }
}

/// Draws with how many masters a seed begins, and all that will happen to them.
pub(super) fn draw(seed: u64) -> (usize, Vec<Event>) {
    let mut chance = Chance::of(seed, 2);
    let masters = if chance.once_in(3) { 5 } else { 3 };
    // A quorum is lost once at most, below.
    let kinds = KINDS.iter().map(|(kind, _)| *kind).filter(|kind| *kind != 'Q');
    let kinds: Vec<char> = kinds.filter(|_| chance.once_in(2)).collect();
    let count = chance.within(2, 40);
    // Some worlds are hit in the middle of everything, others long after; and each tenth in its first formation.
    let longest = 1000 * chance.wide(10, 400_000);
    let mut at_ms = if chance.once_in(10) { chance.wide(1, 120_000) } else { chance.wide(600_000, 900_000) };
    let event = |_| {
        at_ms += if chance.once_in(2) { chance.wide(1, longest) } else { chance.within(0, longest) };
        let machine = |chance: &mut Chance| usize::try_from(chance.within(0, MACHINES as u64)).unwrap();
        let kind = chance.one_of(&kinds)?;
        let (one, other) = (machine(&mut chance), machine(&mut chance));
        Some(Event { at_ms, kind, one, other, for_ms: chance.wide(100, 7_200_000) })
    };
    let mut events: Vec<Event> = (0..count).filter_map(event).collect();
    let mut chance = Chance::of(seed, 3);
    if let Some(before) = events.get(usize::try_from(chance.within(0, 4 * count)).unwrap()).copied() {
        let [one, other] = [(); 2].map(|()| usize::try_from(chance.within(0, MACHINES as u64)).unwrap());
        let at_ms = before.at_ms + chance.wide(1, 7_200_000);
        events.push(Event { at_ms, kind: 'Q', one, other, for_ms: chance.wide(60_000, 7_200_000) });
        events.sort_by_key(|event| event.at_ms);
    }
    (masters, events)
}

/// Makes it happen.
pub(super) fn strike(world: &Shared, event: Event) {
    let name = KINDS.iter().find(|(kind, _)| *kind == event.kind).map_or("", |(_, name)| *name);
    // Most machines are no master; who is not is no target for most.
    let masters =
        world.with(|state| state.newest.as_ref().map(|(intent, _)| intent.masters.clone()).unwrap_or_default());
    let one = masters[event.one % masters.len()];
    let other = masters[event.other % masters.len()];
    world.tell(
        "*",
        format_args!("{name}: {} ({}, for {} ms)", manifests::name(one), manifests::name(other), event.for_ms),
    );
    world.with(|state| state.laws.faults += 1);
    let later = |act: Box<dyn FnOnce(&Shared)>| {
        let world = world.clone();
        spawn_local(async move {
            sleep(Duration::from_millis(event.for_ms)).await;
            act(&world);
        });
    };
    match event.kind {
        'p' => {
            life::power_off(world, one);
            later(Box::new(move |world| life::power_on(world, one)));
        }
        'q' if world.with(|state| state.machines[one].on) => life::run(world, one),
        'e' => {
            world.change(|state| state.etcd.kill(one));
            later(Box::new(move |world| restart(world, one)));
        }
        'f' => {
            let until = world.ms() + event.for_ms;
            world.change(|state| {
                state.machines[one].frozen_ms = until;
                state.etcd.silent.insert(one);
                state.etcd.changed();
            });
            later(Box::new(move |world| thaw(world, one)));
        }
        'i' | 'c' => {
            let ends: Vec<usize> = if event.kind == 'c' { vec![other] } else { (0..MACHINES).collect() };
            let pairs: Vec<_> =
                ends.into_iter().filter(|end| *end != one).map(|end| (one.min(end), one.max(end))).collect();
            world.change(|state| {
                state.etcd.cut.extend(&pairs);
                state.etcd.changed();
            });
            later(Box::new(move |world| {
                world.change(|state| {
                    state.etcd.cut.retain(|pair| !pairs.contains(pair));
                    state.etcd.changed();
                });
            }));
        }
        'l' => {
            let until = world.ms() + event.for_ms;
            world.with(|state| state.lossy = (until, 3));
        }
        'w' | 'd' | 'b' | 't' => damage(world, event.kind, one),
        'k' => world.with(|state| state.machines[one].copy = state.etcd.hosts[one].disk.clone()),
        's' => {
            world.with(|state| state.etcd.slow.insert(one));
            later(Box::new(move |world| {
                world.change(|state| state.etcd.slow.remove(&one));
            }));
        }
        'o' => {
            let old = world.with(|state| state.signed.get(event.other % state.signed.len()).cloned());
            old.into_iter().for_each(|manifest| world.drop_manifest(one, &manifest));
        }
        'F' | 'R' | 'G' | 'S' => sign(world, event),
        'Q' => recovery::lose_quorum(world, one, event.other.is_multiple_of(2), Duration::from_millis(event.for_ms)),
        'B' => drop(spawn_local(request(world.clone(), one, Operation::Reboot, 0))),
        'U' => drop(spawn_local(request(world.clone(), one, Operation::Image, event.for_ms.min(600_000)))),
        'M' => drop(spawn_local(request(world.clone(), one, Operation::Maintenance, event.for_ms))),
        'n' if world.with(|state| state.votes(one) && state.leader() != Some(one)) => {
            world.change(|state| state.etcd.stalled.insert(one));
            later(Box::new(move |world| world.change(|state| state.etcd.stalled.retain(|host| *host != one))));
        }
        'T' => {
            let minutes = [-600_000, -1440, -3, 3, 60, 2880, 600_000][event.other % 7];
            world.change(|state| state.machines[one].skew = SignedDuration::from_mins(minutes));
            later(Box::new(move |world| world.change(|state| state.machines[one].skew = SignedDuration::ZERO)));
        }
        _ => {}
    }
}

/// systemd starts a member that was killed with what is rendered at that moment.
fn restart(world: &Shared, one: usize) {
    world.change(|state| {
        if state.machines[one].on && state.machines[one].environment.is_some() && !state.laws.is_away(one) {
            let _failed = unit::start(state, one);
        }
    });
}

fn thaw(world: &Shared, one: usize) {
    world.change(|state| {
        if state.machines[one].on && state.machines[one].frozen_ms <= state.etcd.now {
            state.etcd.silent.remove(&one);
            state.etcd.changed();
        }
    });
}

/// Hurts a disk, unless that would leave less than a majority of them intact: no rule can help then.
fn damage(world: &Shared, kind: char, one: usize) {
    let spared = world.with(|state| {
        let voters = state.voters();
        let mut hurt = state.laws.damaged.clone();
        hurt.extend(state.laws.gone.iter());
        hurt.insert(one);
        let (all, hurt) = (voters.len(), voters.intersection(&hurt).count());
        // Until a master is committed there is nothing to lose.
        let began = |machine: &super::Machine| {
            !matches!(machine.kept.held, MarkerState::Nothing | MarkerState::Marker(Marker::Prepared { .. }))
        };
        let is_safe = !state.machines.iter().any(began) || (all > 0 && all - hurt > all / 2);
        // The data of a former membership, once put back, is refused by name until an administrator acts.
        let member = |disk: &Option<Disk>| disk.as_ref().map(|disk| disk.member);
        let copy = member(&state.machines[one].copy);
        let is_own = copy.is_some() && copy == member(&state.etcd.hosts[one].disk);
        !is_safe || !state.machines[one].on || (kind == 'b' && !is_own)
    });
    if spared {
        return;
    }
    life::power_off(world, one);
    if kind == 'w' {
        new_disk(world, one);
    } else {
        world.change(|state| {
            state.laws.damaged.insert(one);
            state.machines[one].kept.touched += 1;
            let disk = &mut state.etcd.hosts[one].disk;
            match kind {
                'b' => *disk = state.machines[one].copy.clone(),
                't' => disk.iter_mut().for_each(|disk| disk.damaged = true),
                _ => *disk = None,
            }
        });
    }
    life::power_on(world, one);
}

/// Gives a machine that is off a new disk.
pub(super) fn new_disk(world: &Shared, one: usize) {
    world.change(|state| {
        state.laws.damaged.insert(one);
        state.laws.forget(one);
        state.etcd.hosts[one].disk = None;
        state.machines[one].kept = super::Kept::nothing();
        state.machines[one].host.installed_anew();
    });
}

/// Has the administrators sign the next generation, where 'quorate check --against' lets them, and drop it everywhere.
fn sign(world: &Shared, event: Event) {
    let next = world.with(|state| {
        let (newest, last) = state.newest.clone()?;
        let last = last.get();
        // One thing after the other.
        if newest.recovery.is_some() {
            return None;
        }
        // Before there is a cluster a second generation helps no master (spec/etcd.md), and without a quorum none is
        // changed.
        let cluster = state.etcd.hosts[state.leader()?].disk.as_ref()?.cluster;
        let formed = Some(newest.formed.unwrap_or(cluster));
        // A master that never saw a generation which names a member would know none (docs/masters.md).
        let is_everywhere =
            newest.masters.iter().all(|at| state.machines[*at].kept.accepted.last().map(Verified::get) == Some(last));
        let mut next = Intent { generation: newest.generation + 1, formed, ..newest.clone() };
        let mut spare =
            (0..MACHINES).filter(|machine| !newest.masters.contains(machine) && !state.voters().contains(machine));
        match event.kind {
            'F' if newest.formed.is_some() => return None,
            'R' | 'G' if !is_everywhere => return None,
            'R' => {
                let out = event.one % newest.masters.len();
                next.replace(newest.masters[out], spare.next()?);
            }
            'G' if newest.masters.len() == 3 => next.masters.extend([spare.next()?, spare.next()?]),
            'G' => next.masters.truncate(3),
            'S' => next.snapshot_count = 30_000 - newest.snapshot_count,
            _ => {}
        }
        next.masters.sort_unstable();
        next.arbiter = next.arbiter.filter(|arbiter| next.masters.contains(arbiter));
        Some(next)
    });
    next.iter().for_each(|next| publish(world, next, event.for_ms.min(600_000)));
}

/// Signs the manifest of `next`, where a host with the newest one would accept it, and drops it everywhere within so
/// many milliseconds.
pub(super) fn publish(world: &Shared, next: &Intent, within_ms: u64) {
    publish_as(world, next, next.manifest(), within_ms);
}

/// Does the same with a `manifest` that the workstation has written for `next`.
pub(super) fn publish_as(world: &Shared, next: &Intent, manifest: Verified<Manifest>, within_ms: u64) {
    let Some((newest, last)) = world.with(|state| state.newest.clone()) else { return };
    if let Err(why) = succession::follows(last.get(), manifest.get()) {
        world.tell("*", format_args!("not signed: {why}"));
        return;
    }
    world.tell("*", format_args!("signed: {next:?}"));
    world.with(|state| {
        state.newest = Some((next.clone(), manifest.clone()));
        state.signed.push(manifest.clone());
        state.signed_ms = state.signed_ms.max(state.etcd.now);
    });
    for machine in 0..MACHINES {
        let (comes, goes) = (next.masters.contains(&machine), newest.masters.contains(&machine));
        if comes && !goes {
            // It is installed for this.
            life::power_off(world, machine);
            world.change(|state| {
                state.laws.forget(machine);
                state.laws.gone.remove(&machine);
                state.etcd.hosts[machine].disk = None;
                state.machines[machine].kept = super::Kept::nothing();
                state.machines[machine].host.installed_anew();
            });
            life::power_on(world, machine);
        }
        if comes || goes {
            let (world, manifest) = (world.clone(), manifest.clone());
            spawn_local(async move {
                world.pause(machine, 0, within_ms).await;
                if world.with(|state| state.machines[machine].on) {
                    world.drop_manifest(machine, &manifest);
                }
            });
        }
    }
}
