//! The writes that have to survive, and the laws for a world with recoveries.

use super::super::laws::Law;
use super::super::workstation::{CLIENT_KEYS, written};
use super::super::{Shared, State, Watchman};
use quorate_model::manifest::{EtcdPhase, Manifest, Recovery};
use quorate_testkit::etcd::{Disk, Id, Value};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const LOOK: Duration = Duration::from_secs(30);
/// After so many looks, every master has seen its peers.
const NOTICED: u32 = 10;

#[derive(Default)]
struct Book {
    /// The cluster whose writes count; none while it is being recovered.
    current: Option<Id>,
    /// The recovery that the operator had reason to order, and the clusters that existed then.
    pending: Option<(Recovery, BTreeSet<Id>)>,
    keep: BTreeSet<String>,
    /// The number of recoveries that the operator had reason to order, and the clusters that have taken writes.
    orders: usize,
    clusters: BTreeSet<Id>,
    /// The numbers of looks in a row with two writers, and with the pending recovery's master in the old quorum.
    split: u32,
    healed: u32,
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

/// Returns the machines that can write, with their clusters.
fn writers(state: &mut State) -> BTreeMap<usize, Id> {
    let machines: Vec<_> = (0..state.machines.len()).filter(|at| state.etcd.read(*at).is_ok()).collect();
    machines.into_iter().filter_map(|at| Some((at, data(state, at)?.cluster))).collect()
}

impl Ledger {
    pub(super) fn open(world: &Shared, cluster: Id) -> Self {
        let book = Rc::new(RefCell::new(Book { current: Some(cluster), ..Book::default() }));
        let ledger = Self { world: world.clone(), book };
        let own = ledger.clone();
        tokio::task::spawn_local(async move {
            let _watchman = Watchman(own.world.clone());
            for number in 0..u64::MAX {
                sleep(LOOK).await;
                own.world.with(|state| own.book.borrow_mut().look(state, number));
            }
        });
        ledger
    }

    /// Returns the current cluster, if it takes writes.
    pub(super) fn healthy(&self) -> Option<Id> {
        self.book.borrow().current.filter(|id| self.world.with(writers).values().any(|it| it == id))
    }

    /// Takes note that an order has expired, so that the writes of `cluster` count again.
    pub(super) fn go_on_with(&self, cluster: Option<Id>) {
        let book = &mut *self.book.borrow_mut();
        (book.current, book.pending) = (cluster, None);
    }

    pub(super) fn require_running(&self, cluster: Option<Id>) {
        self.world.with(|state| {
            if let Some(id) = cluster.filter(|id| writers(state).values().all(|it| it != id)) {
                state.laws.break_it(Law::HealthyGoesOn, format!("etcd cluster {id:x}"));
            }
        });
    }

    /// Takes note of a new manifest. Only a real loss, or an order to discard, lets writes go: those that no master
    /// which is on and no `offered` backup has.
    pub(super) fn delivered(&self, manifest: &Manifest, offered: Option<&Disk>, restored: Option<&Disk>) {
        let is_healthy = self.healthy().is_some();
        let book = &mut *self.book.borrow_mut();
        self.world.with(|state| {
            let all = || (0..state.machines.len()).filter_map(|at| Some((at, data(state, at)?)));
            match &manifest.etcd {
                EtcdPhase::Recovery(order) if order.discards.is_some() || !is_healthy => {
                    let survivors = all().filter(|(at, it)| state.machines[*at].on && it.cluster == order.lost);
                    let copies = survivors.map(|(_, it)| it).chain(offered);
                    let kept =
                        if order.discards.is_some() { restored.into_iter().collect() } else { Vec::from_iter(copies) };
                    let kept: BTreeSet<_> = kept.into_iter().flat_map(written).collect();
                    book.keep.retain(|key| kept.contains(key));
                    (book.current, book.healed, book.orders) = (None, 0, book.orders + 1);
                    book.pending = Some((order.clone(), all().map(|(_, it)| it.cluster).collect()));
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
    fn look(&mut self, state: &mut State, number: u64) {
        let writers = writers(state);
        self.clusters.extend(writers.values());
        if self.clusters.len() > self.orders + 1 {
            state.laws.break_it(Law::NoAvoidableLoss, "a cluster that was not lost has been recovered".into());
        }
        if let Some((order, known)) = &self.pending {
            let from = state.machine_of(&order.from).unwrap();
            let is_back = writers.get(&from) == Some(&order.lost) && !order.discards_live_cluster();
            self.healed = if is_back { self.healed + 1 } else { 0 };
            self.current = writers
                .values()
                .copied()
                .find(|id| !known.contains(id) || (self.healed > NOTICED && *id == order.lost));
            self.pending.take_if(|_| self.current.is_some());
        }
        let meet = writers
            .iter()
            .any(|(one, id)| writers.iter().any(|(other, it)| id != it && state.etcd.reach(*one, *other)));
        self.split = if meet { self.split + 1 } else { 0 };
        if self.split > NOTICED {
            state.laws.break_it(Law::OneWriterInReach, format!("{writers:x?}"));
        }
        for (cluster, at) in writers.into_iter().map(|(at, cluster)| (cluster, at)).collect::<BTreeMap<_, _>>() {
            let key = format!("{CLIENT_KEYS}-{cluster:x}-{number}");
            let value = Some(Value { text: String::new(), lease: None });
            if state.etcd.write(at, Vec::new(), vec![(key.clone(), value)]) == Ok(true) && self.current == Some(cluster)
            {
                self.keep.insert(key);
            }
        }
    }
}
