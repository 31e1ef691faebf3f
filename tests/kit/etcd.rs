//! A model of etcd, as far as membership goes: what a member has on its disk, who leads, when the list may be changed,
//! and what etcd answers. `tests/etcd` holds it against the real one; simulated worlds stand on it.
//!
//! Raft is modelled in whole exchanges: an election or a replication happens at once among those that reach each other
//! (`raft`). What a crash can separate is separate: each member has its own log and its own idea of what is
//! committed. A log is never compacted, and each new leader restarts all leases. The caller says what
//! time it is and which hosts reach each other, and calls [`Etcd::settle`] whenever that changes.

mod calls;
mod raft;
mod squash;
mod start;

pub use calls::{Error, Status};
pub use start::{Start, cluster_id, member_id};

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// A cluster or a member.
pub type Id = u64;

/// One entry of the member list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    pub id: Id,
    /// Empty until a member that was added has started.
    pub name: String,
    pub peer_url: String,
    /// None until it has run once.
    pub client_url: Option<String>,
    pub learns: bool,
}

/// A value under a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Value {
    pub text: String,
    /// The start and the length of its lease, in milliseconds.
    pub lease: Option<(u64, u64)>,
}

/// An alarm that a client has raised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Alarm {
    /// Any number will do.
    pub member: Id,
    /// False for NOSPACE.
    pub is_corrupt: bool,
}

/// One change of what the members agree on.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    /// Everything that came before, in one.
    Snapshot(State),
    /// The first entry of a new leader.
    Begin,
    Add(Member),
    Remove(Id),
    Promote(Id),
    Publish {
        id: Id,
        name: String,
        client_url: String,
    },
    /// Raises an alarm, or with false, clears it.
    Alarm(Alarm, bool),
    /// Nothing of it unless every condition holds, and nothing under a CORRUPT alarm.
    Write {
        when: Vec<(String, Option<String>)>,
        then: Vec<(String, Option<Value>)>,
    },
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    term: u64,
    change: Change,
}

/// The content of a data directory.
#[derive(Debug, Clone, Hash)]
pub struct Disk {
    pub cluster: Id,
    pub member: Id,
    pub term: u64,
    pub(crate) log: Vec<Rc<Entry>>,
    pub(crate) commit: usize,
    /// True when the log cannot be read: no process starts from it.
    pub damaged: bool,
}

impl Disk {
    /// Returns the index of its last entry.
    pub fn last(&self) -> u64 {
        self.log.len() as u64
    }

    /// Returns what the entries amount to that this member knows to be committed.
    pub fn agreed(&self) -> State {
        let mut state = State::default();
        self.log[..self.commit].iter().for_each(|entry| state.apply(&entry.change));
        state
    }
}

/// Everything that the entries of a log amount to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub members: BTreeMap<Id, Member>,
    pub removed: BTreeSet<Id>,
    pub values: BTreeMap<String, Value>,
    pub alarms: BTreeSet<Alarm>,
}

impl State {
    /// Returns the members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| !member.learns)
    }

    fn is_corrupt(&self) -> bool {
        self.alarms.iter().any(|alarm| alarm.is_corrupt)
    }

    fn holds(&self, when: &[(String, Option<String>)]) -> bool {
        when.iter().all(|(key, text)| self.values.get(key).map(|value| &value.text) == text.as_ref())
    }

    fn apply(&mut self, change: &Change) {
        match change {
            Change::Snapshot(state) => self.clone_from(state),
            Change::Begin => {}
            Change::Add(member) => drop(self.members.insert(member.id, member.clone())),
            Change::Remove(id) => {
                self.members.remove(id);
                self.removed.insert(*id);
            }
            Change::Promote(id) => {
                if let Some(member) = self.members.get_mut(id) {
                    member.learns = false;
                }
            }
            Change::Publish { id, name, client_url } => {
                if let Some(member) = self.members.get_mut(id) {
                    member.name.clone_from(name);
                    member.client_url = Some(client_url.clone());
                }
            }
            Change::Alarm(alarm, true) => drop(self.alarms.insert(*alarm)),
            Change::Alarm(alarm, false) => drop(self.alarms.remove(alarm)),
            Change::Write { when, then } if self.holds(when) && !self.is_corrupt() => {
                for (key, value) in then {
                    match value {
                        Some(value) => drop(self.values.insert(key.clone(), value.clone())),
                        None => drop(self.values.remove(key)),
                    }
                }
            }
            Change::Write { .. } => {}
        }
    }
}

/// The leader's memory of the others: up to where each has its log.
#[derive(Debug, Clone, Default, Hash)]
struct Lead {
    matched: BTreeMap<Id, usize>,
}

#[derive(Debug, Clone, Hash)]
struct Process {
    /// The number of entries that are applied.
    applied: usize,
    state: State,
    /// True once it has seen a leader and serves clients.
    ready: bool,
    lead: Option<Lead>,
}

/// The end of a process that nobody stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum End {
    /// It found that it was removed, and left with code 0.
    Removed {
        /// True when it had served clients before.
        served: bool,
    },
    /// Its data contradicts what the leader sends.
    Panicked,
}

/// One host on which a member may run.
#[derive(Debug, Clone, Hash)]
pub struct Host {
    pub name: String,
    pub peer_url: String,
    pub client_url: String,
    pub disk: Option<Disk>,
    process: Option<Process>,
    pub ended: Option<End>,
}

/// All hosts, and which of them reach each other.
#[derive(Debug, Clone, Default, Hash)]
pub struct Etcd {
    pub hosts: Vec<Host>,
    /// Milliseconds.
    pub now: u64,
    /// Hosts that are off or stand still.
    pub silent: BTreeSet<usize>,
    /// Pairs that do not reach each other, the smaller number first.
    pub cut: BTreeSet<(usize, usize)>,
    /// Hosts whose disk is slow: they get the log when a majority needs them, and a learner never.
    pub slow: BTreeSet<usize>,
    /// Followers that hear heartbeats and receive no entries, as behind a wrong MTU.
    pub stalled: BTreeSet<usize>,
    /// Since when the links are as they are.
    steady_since: u64,
    /// The time of the last change of leader.
    led_since: u64,
}

impl Etcd {
    /// Adds a host that has no data.
    pub fn host(&mut self, name: &str, peer_url: &str, client_url: &str) {
        let [name, peer_url, client_url] = [name, peer_url, client_url].map(str::to_owned);
        self.hosts.push(Host { name, peer_url, client_url, disk: None, process: None, ended: None });
    }

    /// Returns whether two hosts reach each other. etcd speaks TCP: one way is none.
    pub fn reach(&self, one: usize, other: usize) -> bool {
        let silent = |host| self.silent.contains(&host);
        !silent(one) && !silent(other) && !self.cut.contains(&(one.min(other), one.max(other)))
    }

    /// Returns whether a process runs on `host`.
    pub fn runs(&self, host: usize) -> bool {
        self.hosts[host].process.is_some()
    }

    /// Returns whether the process on `host` serves clients.
    pub fn serves(&self, host: usize) -> bool {
        self.hosts[host].process.as_ref().is_some_and(|process| process.ready)
    }

    /// Ends the process on `host`, without a word.
    pub fn kill(&mut self, host: usize) {
        self.hosts[host].process = None;
        self.hosts[host].ended = None;
        self.changed();
    }

    /// Takes note of a change of links or processes.
    pub fn changed(&mut self) {
        self.steady_since = self.now;
        self.settle();
    }

    fn member(&self, host: usize) -> Option<(&Disk, &Process)> {
        let Host { disk, process, .. } = &self.hosts[host];
        Some((disk.as_ref()?, process.as_ref()?))
    }
}
