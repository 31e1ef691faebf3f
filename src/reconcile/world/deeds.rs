//! The deeds of a master about its member, in the order of `etcd/driver`. What is decided on the way is decided by the
//! functions that the driver asks as well.

use super::look::{CLAIM, poll, port, unit, view};
use super::seat::{Seat, failed, held};
use super::{Shared, State, manifests};
use crate::etcd::care::may_begin;
use crate::etcd::change::{self, Facts, Next, Permit, Wanted};
use crate::etcd::client::record::{ChangeRecord, GENESIS_KEY, GenesisRecord, MEMBERS_KEY, Stage};
use crate::etcd::cluster::claim::{Claim, Claimed};
use crate::etcd::cluster::{Evidence, PeerSeen, evidence};
use crate::etcd::genesis::Attestation;
use crate::etcd::genesis::machine::{self, Answer, Heard, Move, Prepare};
use crate::etcd::marker::formers::Formers;
use crate::etcd::marker::{Held, Marker};
use crate::etcd::{Action, CareStep, DataDirectory, Desired};
use crate::ident::NodeName;
use crate::plan::{Blocked, Hold};
use crate::reconcile::host::StepError;
use crate::systemd::{UnitAction, UnitState, Verb};
use quorate_testkit::etcd::{Error, Id, Start, Value};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The lock on the member list, and how long it lasts (`etcd/client/lock`).
pub(super) const LOCK: &str = "/quorate/turn";
const LOCK_MS: u64 = 20_000;
/// Waiting for the lock ends after as many attempts as a write waits half seconds.
const LOCK_ATTEMPTS: usize = 14;
/// A start that is not ready by then is seen as changing by the next look (`reconcile/machine`).
const JOB_DEADLINE: Duration = Duration::from_secs(10);

type Done = Result<(), StepError>;

/// The way an attempt under the lock ended.
enum Attempt {
    Done,
    Wait(String),
    Refuse(String),
}

impl From<Blocked> for Attempt {
    fn from(blocked: Blocked) -> Self {
        match blocked.hold {
            Hold::Waiting => Attempt::Wait(blocked.why),
            Hold::Refused => Attempt::Refuse(blocked.why),
        }
    }
}

impl From<Error> for Attempt {
    fn from(error: Error) -> Self {
        Attempt::Wait(format!("{error:?}"))
    }
}

impl Seat {
    pub(super) async fn carry_out(&mut self, desired: &Desired, action: &Action, deadline: Instant) -> Done {
        let (world, me) = (&self.world, self.me);
        match action {
            Action::Unit(unit) => return self.unit(*unit).await,
            Action::NoteFormers { masters } => {
                world.change(|state| state.machines[me].kept.formers = Formers::Of { masters: masters.clone() });
            }
            Action::Measure => {
                world.pause(me, 200, 2000).await;
                let ms = world.ms();
                world.change(|state| state.machines[me].kept.measured_ms = Some(ms));
            }
            Action::FormCluster { .. } => return self.form(desired, deadline).await,
            Action::AwaitFormation => return self.await_quorum(desired, deadline).await,
            Action::WriteMarker { marker } => {
                if matches!(marker, Marker::Executed { .. }) {
                    world.with(|state| state.machines[me].agent = Some(desired.clone()));
                }
                self.mark(marker);
            }
            Action::Render { file } => {
                let text = String::from_utf8_lossy(&file.content).into_owned();
                world.change(|state| {
                    state.machines[me].host.write(file);
                    if file.path.ends_with("environment") {
                        state.machines[me].environment = Some(text);
                    }
                });
            }
            Action::Members(permit) => return self.change_members(desired, permit, deadline).await,
            Action::Rescue { .. } => unreachable!("no fault of this world deletes the files of a running member"),
            Action::ArchiveData { name } => world.change(|state| {
                let kept = &mut state.machines[me].kept;
                kept.archive.extend(state.etcd.hosts[me].disk.take().map(|disk| (name.clone(), disk)));
                kept.touched += 1;
            }),
            Action::RecordFormed { etcd, member, round } => {
                if let Some(round) = round {
                    let record = GenesisRecord { etcd: format!("{etcd:x}"), round: round.clone() };
                    let value = Value { text: serde_json::to_string(&record).unwrap(), ends: None };
                    let put = vec![(GENESIS_KEY.to_owned(), Some(value))];
                    self.write(vec![(GENESIS_KEY.to_owned(), None)], put)
                        .await
                        .map_err(|error| failed("record the genesis", format!("{error:?}")))?;
                }
                self.mark(&Marker::Formed { cluster: desired.cluster.clone(), etcd: *etcd, member: *member });
                world.with(|state| state.machines[me].agent = None);
            }
            Action::Care(step) => return self.care(desired, step).await,
            Action::Recovery(step) => return self.recover(desired, step, deadline).await,
        }
        Ok(())
    }

    pub(super) fn mark(&self, marker: &Marker) {
        self.world.change(|state| state.machines[self.me].kept.held = Held::Marker(marker.clone()));
    }

    /// Writes at this master's own member.
    pub(super) async fn write(
        &self,
        when: Vec<(String, Option<String>)>,
        then: Vec<(String, Option<Value>)>,
    ) -> Result<bool, Error> {
        self.world.pause(self.me, 1, 20).await;
        let wrote = self.world.change(|state| state.etcd.write(self.me, when, then));
        if self.world.is_lost() { Err(Error::TimedOut) } else { wrote }
    }

    async fn unit(&self, action: UnitAction) -> Done {
        let (world, me) = (&self.world, self.me);
        match action.verb {
            Verb::Start | Verb::ResetAndStart | Verb::Reload => {
                world.change(|state| start(state, me)).map_err(|why| failed("start etcd", why))?;
                let until = Instant::now() + JOB_DEADLINE;
                while world.with(|state| unit(state, me)) == UnitState::Changing {
                    if Instant::now() >= until {
                        return Err(held(Hold::Waiting, "the start of etcd goes on"));
                    }
                    world.pause(me, 500, 600).await;
                }
                if let UnitState::Failed { result, .. } = world.with(|state| unit(state, me)) {
                    return Err(failed("start etcd", result));
                }
            }
            Verb::Stop => {
                world.change(|state| {
                    state.leaves(me, "stops its member");
                    hand_on(state, me);
                    state.etcd.kill(me);
                });
            }
        }
        Ok(())
    }

    async fn await_quorum(&self, desired: &Desired, deadline: Instant) -> Done {
        self.world.change(|state| state.machines[self.me].agent = Some(desired.clone()));
        while self.world.with(|state| view(state, self.me)).is_err() {
            if !self.patient(deadline).await {
                return Err(held(Hold::Waiting, "the new cluster has no quorum"));
            }
        }
        Ok(())
    }

    /// Waits for news; false once the time is up, or when something was dropped.
    async fn patient(&self, deadline: Instant) -> bool {
        let seen = self.world.moved.get();
        self.world.pause(self.me, 300, 500).await;
        let most = deadline.saturating_duration_since(Instant::now()).min(Duration::from_secs(60));
        self.world.news(seen, most).await;
        Instant::now() < deadline && !self.world.with(|state| state.machines[self.me].news)
    }

    /// Takes part in the first formation (`etcd/genesis/peer`).
    async fn form(&self, desired: &Desired, deadline: Instant) -> Done {
        let (world, me) = (&self.world, self.me);
        world.change(|state| state.machines[me].agent = Some(desired.clone()));
        loop {
            let (mut heard, mut shown) = (BTreeMap::new(), BTreeMap::new());
            for name in desired.peers().map(|(name, _)| name.clone()) {
                world.pause(me, 1, 20).await;
                let (answer, port) = world.with(|state| hear(state, me, &name));
                heard.insert(name.clone(), answer);
                shown.insert(name, port);
            }
            if let Evidence::NoQuorum { .. } = evidence(None, &shown) {
                return Ok(());
            }
            let next = world.with(|state| {
                let nonce = state.nonce(me);
                let own = attest(state, me, desired);
                machine::next(desired, &own, &heard, nonce)
            });
            match next {
                Move::Persist(marker) => {
                    self.mark(&marker);
                    continue;
                }
                Move::Done => return Ok(()),
                Move::Refuse { why } => return Err(held(Hold::Refused, why)),
                Move::Ask { round, to } => {
                    let ask = Prepare { generation: desired.generation, digest: desired.digest, round };
                    for other in to {
                        world.pause(me, 1, 20).await;
                        world.change(|state| prepare(state, me, &other, &ask));
                    }
                    world.pause(me, 50, 60).await;
                }
                Move::Wait { .. } => {
                    if !self.patient(deadline).await {
                        return Err(held(Hold::Waiting, "the other masters"));
                    }
                }
            }
        }
    }

    async fn care(&self, desired: &Desired, step: &CareStep) -> Done {
        let waits = |why: String| held(Hold::Waiting, why);
        match step {
            CareStep::Give { claim } => {
                let mine = vec![(CLAIM.to_owned(), Some(serde_json::to_string(claim).unwrap()))];
                let gave = self.write(mine, vec![(CLAIM.to_owned(), None)]).await;
                gave.map(drop).map_err(|error| waits(format!("{error:?}")))
            }
            CareStep::Take { claim } => {
                let token = lock(&self.world, self.me, self.me).await.map_err(|error| waits(format!("{error:?}")))?;
                let taken = self.take_claim(desired, claim, &token).await;
                unlock(&self.world, self.me, self.me, &token).await;
                match taken {
                    Attempt::Done => Ok(()),
                    Attempt::Wait(why) | Attempt::Refuse(why) => Err(waits(why)),
                }
            }
            CareStep::Defragment | CareStep::MakeRoom { .. } => panic!("no database of this world is ever full"),
        }
    }

    /// As `etcd/care/attend`, with the lock held.
    async fn take_claim(&self, desired: &Desired, claim: &Claim, token: &str) -> Attempt {
        let view = match self.world.with(|state| view(state, self.me)) {
            Ok(view) => view,
            Err(error) => return error.into(),
        };
        let asked = poll(&self.world, self.me, &view).await;
        let applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
        let facts = Facts { desired, view: &view, conditions: &asked.conditions, applied: &applied };
        if let Err((why, _)) = may_begin(facts) {
            return Attempt::Wait(why);
        }
        let before = match &view.claimed {
            Claimed::By(before) => Some(serde_json::to_string(before).unwrap()),
            Claimed::Free | Claimed::Unreadable { .. } => None,
        };
        let when = vec![(CLAIM.to_owned(), before), (LOCK.to_owned(), Some(token.to_owned()))];
        let value = Value { text: serde_json::to_string(claim).unwrap(), ends: None };
        match self.write(when, vec![(CLAIM.to_owned(), Some(value))]).await {
            Ok(true) => {}
            Ok(false) => return Attempt::Wait("another master's work".into()),
            Err(error) => return error.into(),
        }
        self.world.change(|state| hand_on(state, self.me));
        Attempt::Done
    }

    /// As `etcd/driver/membership`.
    async fn change_members(&self, desired: &Desired, permit: &Permit, deadline: Instant) -> Done {
        let (world, me) = (&self.world, self.me);
        let mut has_snapshot = false;
        loop {
            let came_to = match self.voter(desired, permit.cluster()).await {
                None => Attempt::Wait("a member that reads with quorum".into()),
                Some(at) => match lock(world, me, at).await {
                    Err(error) => error.into(),
                    Ok(token) => {
                        let came_to = self.attempt(desired, permit, at, &mut has_snapshot).await;
                        unlock(world, me, at, &token).await;
                        came_to.unwrap_or_else(Attempt::from)
                    }
                },
            };
            match came_to {
                Attempt::Done => return Ok(()),
                Attempt::Refuse(why) => return Err(held(Hold::Refused, why)),
                Attempt::Wait(why) => {
                    if !self.patient(deadline).await {
                        return Err(held(Hold::Waiting, why));
                    }
                }
            }
        }
    }

    /// Returns another master whose member reads with quorum, this one if no other does, or a former one.
    async fn voter(&self, desired: &Desired, cluster: Id) -> Option<usize> {
        self.world.pause(self.me, 1, 20).await;
        self.world.with(|state| {
            let others = desired.members.keys().filter_map(|name| state.machine_of(name)).collect::<Vec<_>>();
            let (own, mut others): (Vec<_>, Vec<_>) = others.into_iter().partition(|at| *at == self.me);
            others.extend(own);
            others.extend(desired.former.keys().filter_map(|name| state.machine_of(name)));
            others
                .into_iter()
                .find(|at| state.etcd.reach(self.me, *at) && view(state, *at).is_ok_and(|view| view.cluster == cluster))
        })
    }

    async fn attempt(
        &self,
        desired: &Desired,
        permit: &Permit,
        at: usize,
        has_snapshot: &mut bool,
    ) -> Result<Attempt, Error> {
        let (world, me) = (&self.world, self.me);
        let view = world.with(|state| if state.etcd.reach(me, at) { view(state, at) } else { Err(Error::TimedOut) })?;
        let asked = poll(world, me, &view).await;
        let applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
        let facts = Facts { desired, view: &view, conditions: &asked.conditions, applied: &applied };
        let permit = match change::next(permit, facts, *has_snapshot) {
            Next::Done => return Ok(Attempt::Done),
            Next::Await(blocked) => return Ok(blocked.into()),
            Next::Snapshot => {
                world.pause(me, 100, 30_000).await;
                *has_snapshot = true;
                return Ok(Attempt::Wait("another look after the snapshot".into()));
            }
            Next::HandOn { leader, to } => {
                let leader = leader.name.parse().ok().and_then(|name| world.with(|state| state.machine_of(&name)));
                let leader = leader.ok_or(Error::Unreachable)?;
                world.change(|state| state.etcd.move_leader(leader, to))?;
                return Ok(Attempt::Wait("another member leading".into()));
            }
            Next::Change(permit) => permit,
        };
        self.record(desired, at, Stage::Intended).await?;
        world.pause(me, 1, 20).await;
        let changed = world.change(|state| {
            if !state.etcd.reach(me, at) {
                return Err(Error::TimedOut);
            }
            let now_s = state.second(at);
            let changed = match permit.wanted() {
                Wanted::AddLearner { peer_url, .. } => state.etcd.add(at, peer_url, true, now_s).map(drop),
                Wanted::RemoveMember { entry, .. } | Wanted::EvictLearner { entry, .. } => {
                    state.etcd.remove_member(at, entry.id)
                }
                Wanted::Promote { member, .. } => state.etcd.promote(at, *member),
            };
            state.judge_change(me, &permit, &changed);
            changed
        });
        match if world.is_lost() { Err(Error::TimedOut) } else { changed } {
            Ok(()) | Err(Error::Refused("etcdserver: member not found")) => {}
            Err(error) => return Err(error),
        }
        self.record(desired, at, Stage::Done).await?;
        Ok(Attempt::Done)
    }

    async fn record(&self, desired: &Desired, at: usize, stage: Stage) -> Result<(), Error> {
        self.world.pause(self.me, 1, 20).await;
        let (generation, by) = (desired.generation, desired.me.clone());
        let record = ChangeRecord { generation, by, change: String::new(), stage };
        let value = Value { text: serde_json::to_string(&record).unwrap(), ends: None };
        self.world.with(|state| {
            if !state.etcd.reach(self.me, at) {
                return Err(Error::TimedOut);
            }
            state.etcd.write(at, Vec::new(), vec![(MEMBERS_KEY.to_owned(), Some(value))]).map(drop)
        })
    }
}

/// Takes the lock on the member list by the member of `at`; gives back by what it is known to be one's own.
pub(super) async fn lock(world: &Shared, me: usize, at: usize) -> Result<String, Error> {
    for _ in 0..LOCK_ATTEMPTS {
        world.pause(me, 1, 20).await;
        let taken = world.with(|state| {
            if !state.etcd.reach(me, at) {
                return Err(Error::TimedOut);
            }
            state.etcd.settle();
            let token = format!("{}:{:x}", manifests::name(me), state.chance.draw());
            let value = Value { text: token.clone(), ends: Some(state.etcd.now + LOCK_MS) };
            let taken = state.etcd.write(at, vec![(LOCK.to_owned(), None)], vec![(LOCK.to_owned(), Some(value))])?;
            Ok(taken.then_some(token))
        })?;
        match taken {
            Some(token) => return Ok(token),
            None => world.pause(me, 400, 600).await,
        }
    }
    Err(Error::TimedOut)
}

pub(super) async fn unlock(world: &Shared, me: usize, at: usize, token: &str) {
    world.pause(me, 1, 20).await;
    let mine = vec![(LOCK.to_owned(), Some(token.to_owned()))];
    world.with(|state| {
        if state.etcd.reach(me, at) {
            let _ends_by_itself = state.etcd.write(at, mine, vec![(LOCK.to_owned(), None)]);
        }
    });
}

/// Hands leadership on, where this master has it, to any voter that serves. Returns whether it did.
pub(super) fn hand_on(state: &mut State, me: usize) -> bool {
    if state.etcd.leader(me) != Some(me) {
        return false;
    }
    let others: Vec<Id> = (0..state.machines.len())
        .filter(|other| *other != me && state.votes(*other))
        .filter_map(|other| super::look::member(state, other))
        .collect();
    others.into_iter().any(|to| state.etcd.move_leader(me, to).is_ok())
}

/// Has systemd start etcd with whatever is rendered.
pub(super) fn start(state: &mut State, me: usize) -> Result<(), String> {
    let Some(environment) = &state.machines[me].environment else { return Err("no environment was rendered".into()) };
    let variables: BTreeMap<&str, &str> = environment.lines().filter_map(|line| line.split_once('=')).collect();
    let members = || {
        let pairs = variables.get("ETCD_INITIAL_CLUSTER")?.split(',').filter_map(|pair| pair.split_once('='));
        Some(pairs.map(|(name, url)| (name.to_owned(), url.to_owned())).collect())
    };
    let start = match (variables.get("ETCD_INITIAL_CLUSTER_STATE"), members()) {
        (Some(&"new"), Some(members)) => {
            Start::New { token: variables.get("ETCD_INITIAL_CLUSTER_TOKEN").map_or("", |it| it).to_owned(), members }
        }
        (_, Some(members)) => Start::Join { members },
        (_, None) => Start::Existing,
    };
    let had_data = state.etcd.hosts[me].disk.is_some();
    let started = state.etcd.start(me, &start);
    state.machines[me].kept.touched += i64::from(!had_data && started.is_ok());
    state.machines[me].failed = started.as_ref().err().map(|_| "exit-code".to_owned());
    started
}

fn attest(state: &State, me: usize, desired: &Desired) -> Attestation {
    let kept = &state.machines[me].kept;
    Attestation {
        node: desired.me.clone(),
        cluster: desired.cluster.clone(),
        generation: desired.generation,
        digest: desired.digest,
        data: if state.etcd.hosts[me].disk.is_some() { DataDirectory::HasWal } else { DataDirectory::Empty },
        held: kept.held.clone(),
        formers: kept.formers.clone(),
        clock_s: 0,
    }
}

fn hear(state: &State, me: usize, name: &NodeName) -> (Heard, PeerSeen) {
    let silent = |why: &str| Heard::Silent { why: why.to_owned() };
    let Some(other) = state.machine_of(name) else { return (silent("no such host"), port(state, me, me)) };
    match &state.machines[other].agent {
        Some(desired) if state.etcd.reach(me, other) => {
            let attestation = Box::new(attest(state, other, desired));
            (Heard::Attested(attestation), PeerSeen::NotListening)
        }
        _ => (silent("no answer"), port(state, me, other)),
    }
}

fn prepare(state: &mut State, me: usize, other: &NodeName, request: &Prepare) {
    let Some(other) = state.machine_of(other).filter(|other| state.etcd.reach(me, *other)) else { return };
    let Some(desired) = state.machines[other].agent.clone() else { return };
    let own = attest(state, other, &desired);
    if let Answer::Persist(marker) = machine::prepare(&desired, &own, &manifests::name(me), request) {
        state.machines[other].kept.held = Held::Marker(marker);
    }
}
