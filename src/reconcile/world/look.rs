//! The look of a master at itself and at the others, in the order of `etcd/observe`, with time between the
//! questions.

use super::{Shared, State, manifests};
use crate::etcd::change::watch::Watched;
use crate::etcd::client::poll::{Poll, endpoint_of};
use crate::etcd::client::record::{ChangeRecord, GENESIS_KEY, GenesisRecord, MEMBERS_KEY};
use crate::etcd::cluster::claim::Claimed;
use crate::etcd::cluster::condition::{Answer, judge, unhealthy};
use crate::etcd::cluster::fit::{Fit, fit};
use crate::etcd::cluster::list::Listed;
use crate::etcd::cluster::{PeerSeen, View};
use crate::etcd::local::highwater;
use crate::etcd::local::wal::damage::Damage;
use crate::etcd::local::wal::tail::Log;
use crate::etcd::marker::Stamp;
use crate::etcd::measure::Measured;
use crate::etcd::plan::needs;
use crate::etcd::plan::replaced::PANICKED;
use crate::etcd::{DataDirectory, Desired, Local, LocalStatus, Observed, Recent, RecoverySeen, Role};
use crate::ident::NodeName;
use crate::systemd::UnitState;
use crate::turn::Held as TurnHeld;
use quorate_testkit::etcd::{End, Error, Id, Member, State as Agreed};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

/// The keys of the claim, of the turn, and of what each master remembers of itself; only the world reads them.
pub(super) const CLAIM: &str = "/quorate/care";
pub(super) const TURN: &str = "/quorate/away";
pub(super) const MARKS: &str = "/quorate/highwater/";
pub(super) const NOTICES: &str = "/quorate/notices/";
/// The key of the recovery that a cluster came out of.
pub(super) const RECOVERY: &str = "/quorate/recovery";

/// One entry of the model's log stands for so many of etcd's.
const ENTRIES: u64 = 40;
/// A measurement counts for so long.
const MEASURED_FOR_MS: u64 = 3_600_000;

/// Returns an index of the model's log as one of etcd's.
pub(super) fn entries(index: u64) -> u64 {
    index * ENTRIES
}

pub(super) fn listed(member: &Member) -> Listed {
    Listed {
        id: member.id,
        name: member.name.clone(),
        peer_urls: vec![member.peer_url.clone()],
        client_urls: member.client_url.iter().cloned().collect(),
        role: if member.learns { Role::Learner } else { Role::Voter },
    }
}

fn read<T: DeserializeOwned>(agreed: &Agreed, key: &str) -> Option<T> {
    serde_json::from_str(&agreed.values.get(key)?.text).ok()
}

/// Returns every value below a prefix, by the name of its master.
pub(super) fn each<'a>(agreed: &'a Agreed, prefix: &'a str) -> impl Iterator<Item = (NodeName, &'a str)> {
    let below = agreed.values.iter().filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, &value.text)));
    below.filter_map(|(name, text)| Some((name.parse().ok()?, text.as_str())))
}

/// Returns the list behind a read with quorum at the member of `at`.
pub(super) fn view(state: &mut State, at: usize) -> Result<View, Error> {
    let status = state.etcd.status(at)?;
    let agreed = state.etcd.read(at)?;
    let text = |key: &str| agreed.values.get(key).map(|value| value.text.as_bytes());
    Ok(View {
        unreadable: None,
        unreadable_marks: BTreeMap::new(),
        cluster: status.cluster,
        members: agreed.members.values().map(listed).collect(),
        leader: status.leader.unwrap_or_default(),
        genesis: read::<GenesisRecord>(agreed, GENESIS_KEY).map(|record| record.round.nonce),
        generation: read::<ChangeRecord>(agreed, MEMBERS_KEY).map(|record| record.generation),
        recovered: read(agreed, RECOVERY),
        marks: each(agreed, MARKS).filter_map(|(name, text)| Some((name, serde_json::from_str(text).ok()?))).collect(),
        turn: TurnHeld::read(text(TURN)),
        claimed: Claimed::read(text(CLAIM)),
        from: manifests::name(at),
    })
}

fn status(state: &State, at: usize) -> Result<LocalStatus, Error> {
    let said = state.etcd.status(at)?;
    Ok(LocalStatus {
        cluster: said.cluster,
        member: said.member,
        version: "3.5.30".into(),
        role: if said.learns { Role::Learner } else { Role::Voter },
        leader: said.leader,
        term: said.term,
        applied: entries(said.applied),
        database_bytes: 0,
        in_use_bytes: 0,
        alarms: Vec::new(),
    })
}

/// Returns the state of the unit of etcd, as systemd has it.
pub(super) fn unit(state: &State, me: usize) -> UnitState {
    match (state.etcd.runs(me), state.etcd.serves(me), state.etcd.hosts[me].ended, &state.machines[me].failed) {
        (true, true, ..) => UnitState::Active,
        (true, false, ..) => UnitState::Changing,
        (.., Some(result)) => UnitState::Failed { result: result.clone(), status: None },
        (.., Some(End::Panicked), None) => UnitState::Failed { result: "exit-code".into(), status: Some(PANICKED) },
        // A unit that notifies and ends before it did has failed, whatever its code.
        (.., Some(End::Removed { served: false }), None) => {
            UnitState::Failed { result: "protocol".into(), status: None }
        }
        (.., Some(End::Removed { served: true }) | None, None) => UnitState::Inactive,
    }
}

/// Returns what the disk of a master shows.
fn local(state: &State, me: usize, now_ms: u64, before: Observed) -> Observed {
    let kept = &state.machines[me].kept;
    let disk = state.etcd.hosts[me].disk.as_ref();
    let unit = unit(state, me);
    let rests = matches!(unit, UnitState::Inactive | UnitState::Failed { .. });
    let log = disk.filter(|disk| rests && !disk.damaged).map(|disk| Log {
        cluster: disk.cluster,
        member: disk.member,
        term: disk.term,
        commit: entries(disk.last()),
        last: entries(disk.last()),
    });
    let damage = disk.filter(|disk| disk.damaged && matches!(unit, UnitState::Failed { .. })).map(|_| Damage {
        segment: "0.wal".into(),
        offset: 8,
        why: "its checksum is another one".into(),
    });
    let measured = Measured { at: super::sim::now(), sync: None, free_mib: None, round_trip_us: BTreeMap::new() };
    let counts = |since: u64| if now_ms < since + MEASURED_FOR_MS { Recent::Yes } else { Recent::No };
    let past = if rests && disk.is_some() {
        highwater::Seen { mark: kept.mark, secret: kept.secret.clone(), log, ..highwater::Seen::default() }
    } else {
        highwater::Seen::default()
    };
    Observed {
        data: if disk.is_some() { DataDirectory::HasWal } else { DataDirectory::Empty },
        stamp: Some(Stamp { device: 1, inode: 2, modified_s: 3, modified_ns: kept.touched }),
        measured: kept.measured_ms.map(|since| (measured, counts(since))),
        damage,
        held: kept.held.clone(),
        formers: kept.formers.clone(),
        unit,
        local: Local::Silent { why: "connection refused".into() },
        peers: BTreeMap::new(),
        view: None,
        past,
        versions: BTreeMap::new(),
        watched: Watched::default(),
        conditions: BTreeMap::new(),
        ..before
    }
}

/// Returns what the peer port of `other` shows to `me`.
pub(super) fn port(state: &State, me: usize, other: usize) -> PeerSeen {
    if !state.etcd.reach(me, other) {
        return PeerSeen::Silent { why: "no answer".into() };
    }
    match state.etcd.shown(other) {
        None => PeerSeen::NotListening,
        Some((cluster, agreed)) => {
            PeerSeen::Members { cluster, members: agreed.members.values().map(listed).collect() }
        }
    }
}

/// Asks every listed member how it is, one after another, for the time that all take at once.
pub(super) async fn poll(world: &Shared, me: usize, view: &View) -> Poll {
    world.pause(me, 1, 10).await;
    world.with(|state| {
        let mut poll = Poll::default();
        for member in &view.members {
            let answer = endpoint_of(member).ok_or("it has never started".to_owned()).and_then(|(name, _)| {
                let at = state.machine_of(&name).filter(|at| state.etcd.reach(me, *at)).ok_or("no answer")?;
                let status = status(state, at).map_err(|_| "connection refused")?;
                let shown = state.etcd.shown(at).filter(|_| status.role == Role::Voter);
                let members = shown.map(|(_, agreed)| agreed.members.values().map(listed).collect());
                Ok(Answer { status, members, read: crate::etcd::cluster::condition::Read::Current })
            });
            let condition = view
                .member(member.id)
                .map_or_else(|| unhealthy("it is not listed"), |listed| judge(Some((view, listed)), &answer));
            poll.conditions.insert(member.id, condition);
            poll.answers.extend(answer.ok().map(|answer| (member.id, answer.status)));
        }
        state.laws.looked(me);
        poll
    })
}

/// Looks at everything that the plan for the member needs; `before` has the parts that never change here.
pub(super) async fn look(world: &Shared, me: usize, desired: &Desired, before: Observed) -> Observed {
    let ms = world.ms();
    let mut seen = world.with(|state| local(state, me, ms, before));
    (seen.local, seen.view) = world.with(|state| match status(state, me) {
        Err(_) => (Local::Silent { why: "connection refused".into() }, None),
        Ok(status) => {
            let view = if status.role == Role::Voter { view(state, me).ok() } else { None };
            (Local::Answers(status), view)
        }
    });
    if needs::others(desired, &seen) {
        (seen.peers, seen.view) = others(world, me, desired).await;
    }
    if needs::given_up(desired, &seen.held) {
        let own_port = world.with(|state| port(state, me, me));
        seen.recovery = Some(RecoverySeen { now: world.now(), own_port });
    }
    if let Some(view) = seen.view.as_ref().filter(|view| needs::members(desired, &seen, view)) {
        let asked = poll(world, me, view).await;
        seen.conditions = asked.conditions;
        seen.versions = asked.answers.iter().map(|(member, answer)| (*member, answer.version.clone())).collect();
        seen.serving =
            asked.answers.iter().filter(|(_, it)| it.leader == Some(view.leader)).map(|(id, _)| *id).collect();
        seen.watched.applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
        seen.watched.answering = world.with(|state| answering(state, me, desired, view));
    }
    let now_s = world.ms() / 1000;
    seen.watched.still = world.with(|state| {
        let record = std::mem::take(&mut state.machines[me].record);
        let record = record.after(desired, seen.view.as_ref(), &seen.watched.applied, now_s);
        let still = record.still(now_s);
        state.machines[me].record = record;
        still
    });
    seen
}

async fn others(world: &Shared, me: usize, desired: &Desired) -> (BTreeMap<NodeName, PeerSeen>, Option<View>) {
    let mut peers = BTreeMap::new();
    let mut found: Option<View> = None;
    for name in desired.peers().map(|(name, _)| name.clone()) {
        world.pause(me, 1, 5).await;
        let (shown, view) = world.with(|state| {
            let Some(other) = state.machine_of(&name) else { return (PeerSeen::NotListening, None) };
            let shown = port(state, me, other);
            let has_run = matches!(&shown, PeerSeen::Members { members, .. } if members.iter().any(Listed::has_run));
            (shown, if has_run { view(state, other).ok() } else { None })
        });
        peers.insert(name, shown);
        found = found.or(view);
    }
    if found.is_none() {
        world.pause(me, 1, 20).await;
        found = world.with(|state| {
            let former = desired.former.keys().filter_map(|name| state.machine_of(name)).collect::<Vec<_>>();
            let reached = former.into_iter().filter(|at| state.etcd.reach(me, *at)).collect::<Vec<_>>();
            reached.into_iter().filter_map(|at| view(state, at).ok()).find(|view| desired.may_be(view.cluster))
        });
    }
    (peers, found)
}

fn answering(state: &State, me: usize, desired: &Desired, view: &View) -> BTreeSet<NodeName> {
    let learners = view.members.iter().filter(|listed| listed.role == Role::Learner);
    let owners = learners.filter_map(|listed| match fit(desired, listed) {
        Fit::Master(name) if name != desired.me => Some(name),
        _ => None,
    });
    owners.filter(|name| state.machine_of(name).is_some_and(|other| state.etcd.reach(me, other))).collect()
}

/// Returns the member id of the member on `machine`.
pub(super) fn member(state: &State, machine: usize) -> Option<Id> {
    Some(state.etcd.hosts[machine].disk.as_ref()?.member)
}
