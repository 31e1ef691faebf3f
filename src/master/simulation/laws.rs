//! The laws that no world may break, by name.

use super::State;
use crate::reconcile::Desired;
use crate::reconcile::apply::{Ending, Event};
use crate::reconcile::decided::Decided;
use jiff::Timestamp;
use quorate_base::ident::Generation;
use quorate_etcd::client::away::{RELEASED_KEY, TURN_KEY};
use quorate_etcd::client::record::MEMBERS_KEY;
use quorate_etcd::client::rpc::{Request, Response};
use quorate_testkit::etcd::{Disk, Id};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// One of the promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Law {
    OneCluster,
    NoWriteLost,
    EnoughVoters,
    OneAway,
    LockedAndRead,
    MarkedFirst,
    KeptWhileAway,
    DrainedAndLocked,
    GenerationsGrow,
    PlansSettle,
    PlansRepeat,
    OneHolder,
    AHolder,
    Converges,
    WorkEnds,
    WaitingMovesNothing,
    VipStays,
    NothingExpires,
    PodsLeaveFirst,
    AServerStays,
    ArbiterOnlyVotes,
    OneWriterInReach,
    NoAvoidableLoss,
    FenceHolds,
    RevisionsGrow,
    HealthyGoesOn,
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Law::OneCluster => "one etcd cluster ever accepts writes",
            Law::NoWriteLost => "no acknowledged write is lost while a majority of disks is intact",
            Law::EnoughVoters => "no step of quorate leaves fewer healthy voters than the quorum needs",
            Law::OneAway => "never two masters are away on purpose",
            Law::LockedAndRead => "a master locks and reads the member list before it changes it or takes the turn",
            Law::MarkedFirst => "a new member is on the marker before it starts",
            Law::KeptWhileAway => "a master keeps the turn during maintenance and while its image is on trial",
            Law::DrainedAndLocked => "work stops a member only with both locks, and without the VIP or the leadership",
            Law::GenerationsGrow => "a generation never goes back",
            Law::PlansSettle => "no plan undoes itself",
            Law::PlansRepeat => "what a host decided is decided again from what it wrote down",
            Law::OneHolder => "no two masters that reach each other answer for the VIP",
            Law::AHolder => "a healthy master holds the VIP or reaches who does, and it stays there",
            Law::WorkEnds => "once the faults stop, work ends within the bound, or a printed remedy ends it",
            Law::WaitingMovesNothing => "a master that waits moves neither etcd's leadership nor the VIP",
            Law::VipStays => "planned work never leaves a working API without a VIP",
            Law::PodsLeaveFirst => "planned work takes an API server away from pods before it takes its member away",
            Law::AServerStays => "planned work never takes the last server away",
            Law::OneWriterInReach => "a master that reaches a recovered one takes no write for a given-up cluster",
            Law::NoAvoidableLoss => {
                "every acknowledged write survives, unless the operator's running command named its loss, or no \
                 recovered master could be reached from the master that took it"
            }
            Law::FenceHolds => "a fenced cluster takes no write until a later generation keeps it",
            Law::RevisionsGrow => "restored data begins above every revision that a client has seen",
            Law::HealthyGoesOn => "no command stops a healthy cluster, unless it discards that on purpose",
            Law::ArbiterOnlyVotes => "the arbiter never holds the VIP",
            Law::NothingExpires => "no certificate expires while a quorum runs",
            Law::Converges => "once the faults stop, every master is as its manifest says within the bound",
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Laws {
    pub(super) broken: Option<(Law, String)>,
    /// The laws that assume a single cluster, in a world where lost masters return behind a partition.
    pub(super) waived: &'static [Law],
    /// The clusters that acknowledged a write, but for those that a signed directive gives up.
    pub(super) accepting: BTreeSet<Id>,
    pub(super) acknowledged: BTreeSet<String>,
    /// Counts what others than quorate did. A step is judged by what was true when it was decided.
    pub(super) faults: u64,
    looked: BTreeMap<usize, u64>,
    /// The machines that have locked the member list, and whether they have read it since.
    locked: BTreeMap<usize, bool>,
    away: BTreeSet<usize>,
    generations: BTreeMap<usize, Generation>,
    /// Machines whose disk lost something that they have not got back yet.
    pub(super) damaged: BTreeSet<usize>,
    /// Machines that never come back.
    pub(super) gone: BTreeSet<usize>,
}

impl Laws {
    /// Returns the laws where these clusters have acknowledged writes before.
    pub(super) fn after(accepting: BTreeSet<Id>) -> Self {
        Self { accepting, ..Self::default() }
    }

    pub(super) fn break_it(&mut self, law: Law, how: String) {
        if !self.waived.contains(&law) {
            self.broken.get_or_insert((law, how));
        }
    }

    /// Takes note that `machine` asked how the members are.
    pub(super) fn looked(&mut self, machine: usize) {
        self.looked.insert(machine, self.faults);
    }

    pub(super) fn is_as_it_looked(&self, machine: usize) -> bool {
        self.looked.get(&machine) == Some(&self.faults)
    }

    pub(super) fn ended(&mut self, machine: usize, ending: &Ending) {
        let Ending::Failed(failures) = ending else { return };
        let unsettled = failures.iter().map(|failure| failure.error.to_string()).find(|it| it.contains("not settle"));
        if let Some(unsettled) = unsettled {
            self.break_it(Law::PlansSettle, format!("machine {machine}: {unsettled}"));
        }
    }

    /// Judges a round of `machine` by what it would write down.
    pub(super) fn decided(&mut self, machine: usize, desired: &Desired, event: &Event<'_>) {
        let Event::Planned(observed, plan) = event else { return };
        let Some(decided) = Decided::of(Timestamp::UNIX_EPOCH, desired, observed, plan) else { return };
        if decided.plan().is_empty() {
            return;
        }
        let written = serde_json::to_vec(&decided).unwrap();
        let read: Result<Decided, _> = serde_json::from_slice(&written);
        let again = read.map_err(|error| error.to_string());
        if let Err(how) = again.and_then(|read| read.again().map_err(|otherwise| otherwise.to_string())) {
            self.break_it(Law::PlansRepeat, format!("machine {machine}: {how}"));
        }
    }

    /// Returns whether quorate took the member of `machine` away.
    pub(super) fn is_away(&self, machine: usize) -> bool {
        self.away.contains(&machine)
    }

    /// Takes note that administrators give a cluster up.
    pub(super) fn give_up(&mut self, cluster: Id) {
        self.accepting.remove(&cluster);
    }

    /// Takes note of the data that goes on after a recovery: the rest was lost with the quorum.
    pub(super) fn carried_over(&mut self, data: &Disk) {
        let agreed = data.agreed();
        self.acknowledged.retain(|key| agreed.values.contains_key(key));
    }

    /// Takes note that `machine` has failed for good.
    pub(super) fn lose(&mut self, machine: usize) {
        self.away.remove(&machine);
        self.gone.insert(machine);
    }

    /// A new disk remembers nothing.
    pub(super) fn forget(&mut self, machine: usize) {
        self.generations.remove(&machine);
    }
}

impl State {
    /// Looks after every change.
    pub(super) fn watch(&mut self) {
        let leader = self.leader().and_then(|leader| Some(self.etcd.hosts[leader].disk.as_ref()?.last()));
        for machine in 0..self.machines.len() {
            if self.votes(machine) {
                self.laws.away.remove(&machine);
                if self.etcd.hosts[machine].disk.as_ref().map(|disk| disk.last()) == leader {
                    self.laws.damaged.remove(&machine);
                }
            }
            let Some(manifest) = self.machines[machine].kept.accepted.last() else { continue };
            let now = manifest.get().generation;
            if let Some(before) = self.laws.generations.insert(machine, now).filter(|before| *before > now) {
                self.laws.break_it(Law::GenerationsGrow, format!("machine {machine} went from {before} to {now}"));
            }
        }
    }

    fn healthy(&self) -> usize {
        self.voters().into_iter().filter(|machine| self.votes(*machine)).count()
    }

    /// Judges that quorate takes the member of `machine` away for a while.
    pub(super) fn leaves(&mut self, machine: usize, how: &str) {
        let voters = self.voters();
        if !voters.contains(&machine) {
            return;
        }
        if let Some(other) = self.laws.away.iter().find(|other| **other != machine && voters.contains(other)) {
            let how = format!("machine {machine} {how} while machine {other} is away");
            self.laws.break_it(Law::OneAway, how);
        }
        let left = self.healthy() - usize::from(self.votes(machine));
        if self.laws.is_as_it_looked(machine) && left < voters.len() / 2 + 1 {
            let how = format!("machine {machine} {how} and leaves {left} of {} voters", voters.len());
            self.laws.break_it(Law::EnoughVoters, how);
        }
        if self.laws.is_as_it_looked(machine) && self.is_last_server(machine) {
            self.laws.break_it(Law::AServerStays, format!("machine {machine} {how}"));
        }
        self.laws.away.insert(machine);
    }

    /// Judges that `machine` moves the leadership or the VIP away. Only a fault since its last look excuses a waiter.
    pub(super) fn moves(&mut self, machine: usize, what: &str) {
        let (name, it) = (super::manifests::name(machine), &self.machines[machine]);
        let is_admitted = self.reboot_lock().is_some_and(|turn| turn.holder == name)
            || self.claimed().of(&name).is_some()
            || self.laws.locked.contains_key(&machine);
        let is_out = it.stopping
            || it.work.struck
            || it.kept.maintenance.as_ref().is_some_and(|note| !note.owner().is_kubernetes());
        if !is_admitted && !is_out && self.laws.is_as_it_looked(machine) {
            self.laws.break_it(Law::WaitingMovesNothing, format!("{name} moves {what}"));
        }
    }

    /// Judges that planned work stops the VRRP daemon of `machine`.
    pub(super) fn drains(&mut self, machine: usize) {
        self.moves(machine, "the VIP");
        let all = || 0..self.machines.len();
        let is_last =
            all().filter(|at| self.machines[*at].runs.as_ref().is_some_and(|it| !it.only_votes)).eq([machine]);
        if is_last && all().any(|at| self.serves_api(at)) && self.laws.is_as_it_looked(machine) {
            self.laws.break_it(Law::VipStays, format!("machine {machine} stops the last VRRP daemon"));
        }
    }

    /// Judges a call that `machine` makes.
    pub(super) fn judge_call(&mut self, machine: usize, request: &Request) {
        let first = if let Request::Txn(txn) = request { txn.then.first() } else { None };
        let takes = first.and_then(|op| op.put.as_ref()).is_some_and(|put| put.key == TURN_KEY.as_bytes());
        // An operator's release also writes a record.
        let alone = |_: &_| !matches!(request, Request::Txn(txn) if txn.then.iter().flat_map(|op| &op.put).any(|put| put.key == RELEASED_KEY.as_bytes()));
        let gives = first
            .filter(alone)
            .and_then(|op| op.delete.as_ref())
            .is_some_and(|delete| delete.key == TURN_KEY.as_bytes());
        let changes = matches!(request, Request::MemberAdd(_) | Request::MemberRemove(_) | Request::MemberPromote(_));
        if (takes || changes) && self.laws.locked.get(&machine) != Some(&true) {
            self.laws.break_it(Law::LockedAndRead, format!("machine {machine}"));
        }
        let kept = &self.machines[machine].kept;
        let is_out = || match self.reboot_lock().map(|turn| turn.owner()) {
            Some(owner) if owner.ends_with_process() => self.machines[machine].plane.is_working(),
            _ => {
                kept.maintenance.as_ref().is_some_and(|note| note.is_in_force(false))
                    || self.etcd.now < kept.image.1
                    || self.machines[machine].plane.cordoned
                    || self.laws.is_away(machine)
            }
        };
        if gives && is_out() {
            self.laws.break_it(Law::KeptWhileAway, format!("machine {machine}"));
        }
        match request {
            Request::LeaseRevoke(_) => drop(self.laws.locked.remove(&machine)),
            // A full database takes no claim, and its leader is defragmented too.
            Request::MoveLeader(_) if self.database.alarm && self.database.compacted_by.contains(&machine) => {}
            Request::MoveLeader(_) if self.machines[machine].is_arbiter(machine) => {}
            Request::MoveLeader(_) => self.moves(machine, "the leadership"),
            // Only `Endpoint::view` reads this key.
            Request::Range(read) if read.key == MEMBERS_KEY.as_bytes() => {
                self.laws.locked.entry(machine).and_modify(|read| *read = true);
            }
            _ => {}
        }
    }

    /// Judges what a call of `machine` has done.
    pub(super) fn judge_answer(&mut self, machine: usize, response: &Response) {
        if matches!(response, Response::Lock(_)) {
            self.laws.locked.insert(machine, false);
            self.laws.looked(machine);
        }
        let changed =
            matches!(response, Response::MemberAdd(_) | Response::MemberRemove(_) | Response::MemberPromote(_));
        if !changed || !self.laws.is_as_it_looked(machine) {
            return;
        }
        self.etcd.settle();
        let (healthy, voters) = (self.healthy(), self.voters().len());
        if healthy < voters / 2 + 1 {
            let how = format!("machine {machine} changed the list, and {healthy} of {voters} voters are healthy");
            self.laws.break_it(Law::EnoughVoters, how);
        }
    }

    /// Writes a new key at the member of `at`, as an API server would. What is acknowledged has to be there for ever.
    pub(super) fn client_writes(&mut self, at: usize, key: String) {
        let value = quorate_testkit::etcd::Value { text: String::new(), lease: None };
        if self.etcd.write(at, Vec::new(), vec![(key.clone(), Some(value))]) != Ok(true) {
            return;
        }
        self.laws.acknowledged.insert(key);
        self.acknowledges(at);
        self.reads(at);
    }

    /// Judges that the member of `at` has acknowledged a write.
    pub(super) fn acknowledges(&mut self, at: usize) {
        let Some(cluster) = self.etcd.hosts[at].disk.as_ref().map(|disk| disk.cluster) else { return };
        self.laws.accepting.insert(cluster);
        if self.laws.accepting.len() > 1 {
            let clusters: Vec<_> = self.laws.accepting.iter().map(|id| format!("{id:x}")).collect();
            self.laws.break_it(Law::OneCluster, clusters.join(", "));
        }
    }

    /// Reads everything back that was acknowledged.
    pub(super) fn reads(&mut self, at: usize) {
        let Ok(agreed) = self.etcd.read(at) else { return };
        let lost = self.laws.acknowledged.iter().find(|key| !agreed.values.contains_key(*key)).cloned();
        if let Some(lost) = lost {
            self.laws.break_it(Law::NoWriteLost, format!("{lost} is missing at machine {at}"));
        }
    }
}
