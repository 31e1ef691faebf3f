//! The writes that have to survive, and the laws for a world with recoveries.
//!
//! A client writes at each master that can take a write, whenever that changes. Only the operator's command takes a
//! write out of the book, and only by naming its loss. The two times to detect are the only tolerances.

use super::super::laws::Law;
use super::super::workstation::{CLIENT_KEYS, written};
use super::super::{Shared, State, Watchman};
use quorate_model::manifest::{EtcdPhase, Manifest, Recovery};
use quorate_testkit::etcd::{Disk, Id, Value};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// A master of a given-up cluster answers for the VIP for at most so long after it can reach a recovered one.
const VIP_DETECTS_MS: u64 = 2_000;
/// Its etcd takes writes for at most so long: one period of reconcile's timer, and the run.
const ETCD_DETECTS_MS: u64 = 45_000;
/// The pause between two writes while nothing changes, and between two looks while a time to detect runs.
const WRITE_EVERY_MS: u64 = 30_000;
const LOOK_AGAIN: Duration = Duration::from_millis(250);

#[derive(Default)]
struct Book {
    /// The cluster whose writes count; none while it is being recovered.
    current: Option<Id>,
    /// The recovery that the operator had reason to order, and the clusters that existed then.
    pending: Option<(Recovery, BTreeSet<Id>)>,
    keep: BTreeSet<String>,
    /// The fenced clusters, with the writes that count again if a later generation keeps one.
    fenced: BTreeMap<Id, BTreeSet<String>>,
    /// The number of recoveries that the operator had reason to order, and the clusters that have taken writes.
    orders: usize,
    clusters: BTreeSet<Id>,
    /// Since when each master has been able to know that its cluster, or the order to give that up, is outdated.
    can_know: BTreeMap<usize, u64>,
    /// The time of the last writes, and the masters that took them.
    last: (u64, BTreeMap<usize, Id>),
    writes: u64,
}

/// Writes at every master, and judges what becomes of that.
#[derive(Clone)]
pub(super) struct Ledger {
    world: Shared,
    book: Rc<RefCell<Book>>,
}

fn data(state: &State, machine: usize) -> Option<&Disk> {
    state.etcd.hosts[machine].disk.as_ref()
}

fn clusters(state: &State) -> BTreeSet<Id> {
    state.etcd.hosts.iter().flat_map(|host| &host.disk).map(|disk| disk.cluster).collect()
}

/// Returns the machines that can write, with their clusters.
fn writers(state: &mut State) -> BTreeMap<usize, Id> {
    let machines = (0..state.machines.len()).filter(|at| state.etcd.read(*at).is_ok_and(|it| it.alarms.is_empty()));
    machines.collect::<Vec<_>>().into_iter().filter_map(|at| Some((at, data(state, at)?.cluster))).collect()
}

impl Ledger {
    pub(super) fn open(world: &Shared, cluster: Id) -> Self {
        let book = Rc::new(RefCell::new(Book { current: Some(cluster), ..Book::default() }));
        let ledger = Self { world: world.clone(), book };
        let own = ledger.clone();
        tokio::task::spawn_local(async move {
            let _watchman = Watchman(own.world.clone());
            loop {
                own.world.with(|state| own.book.borrow_mut().look(state));
                let is_calm = own.book.borrow().can_know.is_empty();
                let pause = if is_calm { Duration::from_millis(WRITE_EVERY_MS) } else { LOOK_AGAIN };
                own.world.news(own.world.moved.get(), pause).await;
            }
        });
        ledger
    }

    /// Returns the current cluster, if it takes writes.
    pub(super) fn healthy(&self) -> Option<Id> {
        self.book.borrow().current.filter(|id| self.world.with(writers).values().any(|it| it == id))
    }

    pub(super) fn require_running(&self, cluster: Option<Id>) {
        self.world.with(|state| {
            if let Some(id) = cluster.filter(|id| writers(state).values().all(|it| it != id)) {
                state.laws.break_it(Law::HealthyGoesOn, format!("etcd cluster {id:x}"));
            }
        });
    }

    /// Takes note that the operator's command has fenced a cluster, and has named the loss of what `restored` lacks.
    pub(super) fn fenced(&self, order: &Recovery, restored: &Disk) {
        let book = &mut *self.book.borrow_mut();
        book.fenced.entry(order.lost).or_insert_with(|| book.keep.clone());
        book.keep = &book.fenced[&order.lost] & &written(restored);
        if book.pending.as_ref().is_none_or(|(pending, _)| pending != order) {
            let mut known = self.world.with(|state| clusters(state));
            // The source goes on with what it has restored before.
            known.retain(|id| Some(*id) != book.current || *id == order.lost);
            (book.current, book.orders, book.pending) = (None, book.orders + 1, Some((order.clone(), known)));
        }
    }

    /// Takes note of a new manifest. Only a real loss, or an order to discard, lets writes go: those that no master
    /// which is on and no `offered` backup has. The delivery of a return names nothing.
    pub(super) fn delivered(&self, manifest: &Manifest, offered: Option<&Disk>, restored: Option<&Disk>) {
        let is_healthy = self.healthy().is_some();
        let book = &mut *self.book.borrow_mut();
        self.world.with(|state| {
            let all = || (0..state.machines.len()).filter_map(|at| Some((at, data(state, at)?)));
            match &manifest.etcd {
                EtcdPhase::Recovery(order) if !order.discards_live_cluster() && !is_healthy => {
                    let survivors = all().filter(|(at, it)| state.machines[*at].on && it.cluster == order.lost);
                    let copies = survivors.map(|(_, it)| it).chain(offered);
                    let kept =
                        if order.discards.is_some() { restored.into_iter().collect() } else { Vec::from_iter(copies) };
                    let kept: BTreeSet<_> = kept.into_iter().flat_map(written).collect();
                    book.keep.retain(|key| kept.contains(key));
                    (book.current, book.orders) = (None, book.orders + 1);
                    book.pending = Some((order.clone(), clusters(state)));
                }
                EtcdPhase::Formed { cluster_id } if let Some(keep) = book.fenced.remove(cluster_id) => {
                    if !is_healthy {
                        (book.current, book.pending, book.keep) = (Some(*cluster_id), None, keep);
                    }
                }
                // The operator goes on with a cluster that returned, while the recovered one is gone.
                EtcdPhase::Formed { cluster_id } if !is_healthy && book.current != Some(*cluster_id) => {
                    let copies = all().filter(|(_, it)| it.cluster == *cluster_id);
                    if let Some((_, newest)) = copies.max_by_key(|(_, it)| it.last()) {
                        let kept = written(newest);
                        book.keep.retain(|key| kept.contains(key));
                        (book.current, book.pending) = (Some(*cluster_id), None);
                    }
                }
                _ => {}
            }
        });
    }

    /// Requires that the cluster has every write that had to survive.
    pub(super) fn close(&self) {
        self.world.with(|state| {
            let has = state.leader().and_then(|leader| data(state, leader)).map(written).unwrap_or_default();
            if let Some(lost) = self.book.borrow().keep.difference(&has).next() {
                state.laws.break_it(Law::NoAvoidableLoss, lost.clone());
            }
        });
    }
}

impl Book {
    fn look(&mut self, state: &mut State) {
        state.wire_lives();
        let (writers, now) = (writers(state), state.etcd.now);
        self.clusters.extend(writers.values());
        if self.clusters.len() > self.orders + 1 {
            state.laws.break_it(Law::NoAvoidableLoss, "a cluster that was not lost has been recovered".into());
        }
        if let Some(id) = writers.values().find(|id| self.fenced.contains_key(id)) {
            state.laws.break_it(Law::FenceHolds, format!("etcd cluster {id:x}"));
        }
        self.follow_order(state, &writers);
        if self.pending.is_none() {
            self.judge_given_up(state, &writers);
        }
        if self.last.1 == writers && now < self.last.0 + WRITE_EVERY_MS {
            return;
        }
        for (at, cluster) in &writers {
            self.writes += 1;
            let key = format!("{CLIENT_KEYS}-{cluster:x}-{}", self.writes);
            let value = Some(Value { text: String::new(), lease: None });
            if state.etcd.write(*at, Vec::new(), vec![(key.clone(), value)]) == Ok(true)
                && self.current == Some(*cluster)
            {
                self.keep.insert(key);
            }
        }
        self.last = (now, writers);
    }

    /// Ends the pending order with the cluster that it makes, or with the old one if the source is back in its quorum.
    fn follow_order(&mut self, state: &State, writers: &BTreeMap<usize, Id>) {
        let Some((order, known)) = &self.pending else { return };
        let (from, now) = (state.machine_of(&order.from).unwrap(), state.etcd.now);
        let is_back = writers.get(&from) == Some(&order.lost);
        let since = self.can_know.get(&from).copied().unwrap_or(now);
        self.can_know = is_back.then_some((from, since)).into_iter().collect();
        let is_void = is_back && now - since > ETCD_DETECTS_MS;
        self.current = writers.values().copied().find(|id| !known.contains(id) || (is_void && *id == order.lost));
        if self.current.is_some() {
            (self.pending, self.can_know) = (None, BTreeMap::new());
        }
    }

    /// Judges the masters that can write to another cluster than the current one, and reach a master of that.
    fn judge_given_up(&mut self, state: &mut State, writers: &BTreeMap<usize, Id>) {
        let (now, is_current) = (state.etcd.now, |id: &Id| Some(*id) == self.current);
        let reaches = |at: usize| writers.iter().any(|(other, id)| is_current(id) && state.etcd.reach(at, *other));
        let given_up = writers.iter().filter(|(at, id)| !is_current(id) && reaches(**at));
        self.can_know = given_up.map(|(at, _)| (*at, self.can_know.get(at).copied().unwrap_or(now))).collect();
        for (at, since) in &self.can_know {
            let has_vip = state.wire.role(*at) == quorate_vrrp::machine::State::Active;
            if now - since > if has_vip { VIP_DETECTS_MS } else { ETCD_DETECTS_MS } {
                let how = format!("machine {at} after {} ms, with the VIP: {has_vip}", now - since);
                state.laws.break_it(Law::OneWriterInReach, how);
            }
        }
    }
}
