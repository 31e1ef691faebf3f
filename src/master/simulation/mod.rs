//! The cluster simulator. Its masters run the real loop ([`crate::reconcile::apply::converge`]) and the shipped drivers over
//! simulated disks, clocks, links and etcd ([`quorate_testkit::etcd`]). Time is tokio's paused clock, and one seed decides
//! everything else, so a run can be repeated exactly. It is built only for tests, and may use every folder.
//!
//! | file | what it has |
//! |---|---|
//! | [`manifests`] | what administrators sign |
//! | [`life`] | power, boots, and the runs that systemd starts |
//! | [`seat`] | one master behind [`crate::reconcile::host::Host`] |
//! | [`node`], [`unit`] | its disk and clock, and the unit of etcd |
//! | [`network`] | etcd's ports, served by the model |
//! | [`downtime`] | every kind of work that takes the reboot lock |
//! | [`kubernetes`], [`shutdown`] | its control plane, and its way down |
//! | [`progress`], [`operator`] | work that overlaps or fails for good, and the remedies that end it |
//! | [`work`], [`interrupted`] | migrations and network trials, and a fault after each of their steps |
//! | [`recovery`] | a quorum that is lost for good, and what its administrators sign then |
//! | [`workstation`], [`mistakes`] | the shipped decisions of `recover` and `apply`, and an operator who errs with them |
//! | [`returned`] | lost masters that return with their disks after the recovery |
//! | [`pairs`], [`database`] | two troubles at once, and a full database as one of them |
//! | [`faults`] | the injected faults; each seed chooses some kinds |
//! | [`laws`] | what must never be |
//! | [`explored`] | few masters, and every order of what happens to them |
//! | [`wire`] | the virtual router of each, on their link |
//! | [`withdrawal`] | the verdict that a master is dead |
//! | [`story`] | one seed from beginning to end, and the shortest one that breaks the same law |
//!
//! Not simulated: signatures, corruption, a raised quota. An idle host runs again after a change, or after growing
//! pauses, so a month takes about a second.

#![allow(clippy::unwrap_used, clippy::panic, clippy::disallowed_methods)]

mod database;
mod downtime;
mod explored;
mod faults;
mod interrupted;
mod kubernetes;
mod laws;
mod life;
mod manifests;
mod mistakes;
mod network;
mod node;
mod operator;
mod pairs;
mod progress;
mod recovery;
mod returned;
mod seat;
mod shutdown;
mod story;
mod tests;
mod unit;
mod wire;
mod withdrawal;
mod work;
mod workstation;

use crate::reconcile::Desired;
use crate::reconcile::sim::{self, SimHost};
use jiff::Timestamp;
use laws::Laws;
use manifests::Intent;
use quorate_base::ident::{Digest, NodeName};
use quorate_base::paths::Paths;
use quorate_etcd::change::watch::Record;
use quorate_etcd::cluster::Edition;
use quorate_etcd::local::highwater::Mark;
use quorate_etcd::local::highwater::seal::Secret;
use quorate_etcd::marker::formers::InitialMembers;
use quorate_etcd::marker::round::Nonce;
use quorate_etcd::marker::{MarkerState, refuted};
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::{EtcdPhase, Identity, Manifest, Master, earlier, former, succession};
use quorate_model::reboot_lock::{BootId, Maintenance};
use quorate_model::trust::Verified;
use quorate_testkit::chance::Chance;
use quorate_testkit::etcd::{Disk, Etcd};
use quorate_vrrp::config::Router;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use wire::Wire;

type Shared = Rc<World>;

/// Everything that a power cut leaves of a master, but for etcd's own data.
#[derive(Debug, Clone)]
struct Kept {
    held: MarkerState,
    formers: InitialMembers,
    mark: Option<Mark>,
    /// The time at which it noted the mark.
    marked_at: Option<Timestamp>,
    /// The names of the orders that it has refuted.
    refuted: BTreeSet<String>,
    /// The clusters that it has seen replaced, and the orders whose fence it has committed.
    replaced: BTreeMap<u64, Edition>,
    fenced: BTreeSet<Digest>,
    secret: Option<Secret>,
    /// The manifests that it accepted, oldest first.
    accepted: Vec<Verified<Manifest>>,
    /// Data that was put aside, by the name of its archive.
    archive: BTreeMap<String, Disk>,
    /// The number of changes to the data directory itself.
    touched: i64,
    measured_ms: Option<u64>,
    maintenance: Option<Maintenance>,
    /// The version of its image, and the time at which that is blessed.
    image: (u32, u64),
}

impl Kept {
    fn nothing() -> Self {
        Self {
            held: MarkerState::Nothing,
            formers: InitialMembers::NotSeen,
            mark: None,
            marked_at: None,
            refuted: BTreeSet::new(),
            replaced: BTreeMap::new(),
            fenced: BTreeSet::new(),
            secret: None,
            accepted: Vec::new(),
            archive: BTreeMap::new(),
            touched: 0,
            measured_ms: None,
            maintenance: None,
            image: (1, 0),
        }
    }
}

/// One machine.
struct Machine {
    on: bool,
    boot: u32,
    /// Until when nothing on it moves.
    frozen_ms: u64,
    /// The error of its wall clock.
    skew: jiff::SignedDuration,
    kept: Kept,
    /// Whatever is not etcd: keys, links, the daemon, rendered files.
    host: SimHost,
    /// The environment of the unit of etcd, once that is rendered; gone with each boot.
    environment: Option<String>,
    /// The configuration of the VRRP daemon as it is rendered, and as the daemon runs it.
    rendered: Option<Router>,
    runs: Option<Router>,
    /// The result of a start that failed.
    failed: Option<String>,
    record: Record,
    /// The manifest for which its agent of genesis listens.
    agent: Option<quorate_etcd::Desired>,
    /// The run of reconcile.
    run: Option<AbortHandle>,
    /// A manifest came since the run began.
    news: bool,
    /// Its last run ended with an empty plan.
    converged: bool,
    /// The reason why the last run did not, in words.
    lacks: String,
    /// A copy of etcd's data from earlier, for whoever puts it back.
    copy: Option<Disk>,
    /// One run at a time, and none once the turn is taken.
    lock: std::sync::Arc<Mutex<()>>,
    work: work::Work,
    plane: kubernetes::Plane,
    /// True from the start of a shutdown.
    stopping: bool,
    /// The time of a `quorate reboot --force` in this boot.
    forced: Option<tokio::time::Instant>,
    /// The return that the operator's command attends, and until when.
    attended: Option<(Digest, Instant)>,
    /// The status that its last run wrote.
    status: Option<crate::status::Status>,
}

/// The world; one thread, so it is borrowed for moments only.
struct World {
    state: RefCell<State>,
    began: Cell<Instant>,
    /// Counts what may change a plan.
    moved: Cell<u64>,
    /// Wakes who waits for that, in the order in which they began to: a channel of tokio's would draw it.
    news: Notify,
    /// True once a task of the world itself has panicked.
    fell: Cell<bool>,
    /// The thing that comes between two deeds of a run, where every order is looked at.
    between: RefCell<explored::Between>,
}

/// Lives as long as a task does: what panics in one would otherwise end in silence.
struct Watchman(Shared);

impl Drop for Watchman {
    fn drop(&mut self) {
        self.0.fell.set(self.0.fell.get() || std::thread::panicking());
    }
}

struct State {
    etcd: Etcd,
    database: database::Database,
    /// The store, oldest first.
    backups: Vec<workstation::Backup>,
    /// The revision at which each restored cluster began, less its keys.
    bumps: BTreeMap<u64, i64>,
    wire: Wire,
    machines: Vec<Machine>,
    chance: Chance,
    laws: Laws,
    /// The events so far, one line each.
    told: Vec<String>,
    /// Answers of etcd get lost until then, one of so many.
    lossy: (u64, u64),
    /// True until the next revocation of a lease, which does not reach etcd.
    loses_revocation: bool,
    /// The manifests that were signed, oldest first, and the intent of the newest.
    signed: Vec<Verified<Manifest>>,
    /// The time of the last signature, in milliseconds, also of one that is still to come: what waits for people is not
    /// slow.
    signed_ms: u64,
    newest: Option<(Intent, Verified<Manifest>)>,
    /// The number of nonces so far, where every order is looked at: what comes to the same has to look the same.
    nonces: Option<u8>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut etcd = Etcd::default();
        let machine = |number: usize| Machine {
            on: false,
            boot: 0,
            frozen_ms: 0,
            skew: jiff::SignedDuration::ZERO,
            kept: Kept::nothing(),
            host: SimHost::of(manifests::BUNDLES[number].clone(), manifests::address(number)),
            environment: None,
            rendered: None,
            runs: None,
            failed: None,
            record: Record::default(),
            agent: None,
            run: None,
            news: false,
            converged: false,
            lacks: String::new(),
            copy: None,
            lock: Default::default(),
            work: work::Work::default(),
            plane: kubernetes::Plane::default(),
            stopping: false,
            forced: None,
            attended: None,
            status: None,
        };
        for number in 0..manifests::MACHINES {
            let address = manifests::address(number);
            let (peer, client) = (quorate_etcd::peer_url(address), quorate_etcd::client_url(address));
            etcd.host(manifests::name(number).as_str(), &peer, &client);
            etcd.silent.insert(number);
        }
        let state = State {
            etcd,
            database: Default::default(),
            backups: Vec::new(),
            bumps: BTreeMap::new(),
            wire: Wire::new(),
            machines: (0..manifests::MACHINES).map(machine).collect(),
            chance: Chance::of(seed, 1),
            laws: Laws::default(),
            told: Vec::new(),
            lossy: (0, 1),
            loses_revocation: false,
            signed: Vec::new(),
            signed_ms: 0,
            newest: None,
            nonces: None,
        };
        Self {
            state: RefCell::new(state),
            began: Cell::new(Instant::now()),
            moved: Cell::new(0),
            news: Notify::new(),
            fell: Cell::new(false),
            between: RefCell::default(),
        }
    }

    fn ms(&self) -> u64 {
        u64::try_from(self.began.get().elapsed().as_millis()).unwrap()
    }

    fn now(&self) -> Timestamp {
        sim::now().checked_add(Duration::from_millis(self.ms())).unwrap()
    }

    /// Does something at this moment.
    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.borrow_mut();
        state.etcd.now = self.ms();
        act(&mut state)
    }

    /// Does something that may change a plan somewhere.
    fn change<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        let done = self.with(|state| {
            state.wire_lives();
            let done = act(state);
            state.etcd.settle();
            state.watch();
            state.wire_sees();
            done
        });
        self.moved.set(self.moved.get() + 1);
        self.news.notify_waiters();
        done
    }

    /// Waits until `machine` is as `is` asks.
    async fn until(&self, machine: usize, is: impl Fn(&Machine) -> bool) {
        while !self.with(|state| is(&state.machines[machine])) {
            self.news.notified().await;
        }
    }

    fn tell(&self, who: &str, what: impl std::fmt::Display) {
        let line = format!("{:>13.3} {who} {what}", Duration::from_millis(self.ms()).as_secs_f64());
        self.with(|state| state.told.push(line));
    }

    /// Waits a little, as for anything that `machine` asks of the network or of its disk; longer while it stands still.
    async fn pause(self: &Rc<Self>, machine: usize, least_ms: u64, most_ms: u64) {
        explored::comes_between(self, machine).await;
        self.delay(machine, least_ms, most_ms).await;
    }

    /// Waits in the same way before a read, which the exhaustive search does not interrupt.
    async fn delay(&self, machine: usize, least_ms: u64, most_ms: u64) {
        let ms = self.with(|state| state.chance.within(least_ms, most_ms));
        sleep(Duration::from_millis(ms)).await;
        loop {
            let until = self.with(|state| state.machines[machine].frozen_ms);
            let now = self.ms();
            if until <= now {
                return;
            }
            // It may thaw before.
            sleep(Duration::from_millis((until - now).min(60_000))).await;
        }
    }

    /// Waits until something may have changed since `seen`, at most for `most`.
    async fn news(&self, seen: u64, most: Duration) {
        let news = self.news.notified();
        if self.moved.get() == seen {
            let _none = timeout(most, news).await;
        }
    }

    /// Returns whether the answer to a request gets lost.
    fn is_lost(&self) -> bool {
        let ms = self.ms();
        self.with(|state| state.lossy.0 > ms && state.chance.once_in(state.lossy.1))
    }

    /// Returns what the manifest in force asks of `machine`; none where it is no master and never was one.
    fn desired(&self, machine: usize) -> Option<Desired> {
        self.with(|state| {
            let kept = &state.machines[machine].kept;
            let manifest = kept.accepted.last()?.clone();
            let (name, address) = (manifests::name(machine), manifests::address(machine));
            if manifest.get().master(&name).is_some() {
                let accepted = kept.accepted.iter().map(Verified::get);
                let former = former::masters(accepted, manifest.get());
                let before = kept.accepted.iter().map(Verified::get);
                let before = before.filter(|before| before.generation < manifest.get().generation);
                let generations = before.clone().cloned().collect();
                let earlier = match &manifest.get().etcd {
                    EtcdPhase::Recovery(order) if order.from == name => earlier::judge(before, order),
                    EtcdPhase::Recovery(_) | EtcdPhase::Genesis | EtcdPhase::Formed { .. } => Earlier::NotAsked,
                };
                return Some(
                    Desired::new(manifest, &name, Paths::default())?.knowing(earlier, former).after(generations),
                );
            }
            let was_master = kept.accepted.iter().any(|before| before.get().master(&name).is_some());
            let former =
                Master { name, address, identity: Identity::default(), interface: None, role: Default::default() };
            was_master.then(|| Desired::leaving(manifest, former, Paths::default()))
        })
    }

    /// Drops a manifest on `machine`, which takes it by the rules of the ratchet and of succession, or does not.
    fn drop_manifest(&self, machine: usize, manifest: &Verified<Manifest>) {
        let generation = manifest.get().generation;
        let refused = self.with(|state| state.refusal(machine, manifest.get()));
        let who = manifests::name(machine);
        if self.with(|state| state.machines[machine].kept.accepted.last() == Some(manifest)) {
            return;
        }
        match refused {
            Some(why) => self.tell(who.as_str(), format_args!("refuses generation {generation}: {why}")),
            None => {
                self.tell(who.as_str(), format_args!("accepts generation {generation}"));
                self.change(|state| {
                    state.machines[machine].news = true;
                    state.machines[machine].kept.accepted.push(manifest.clone());
                });
            }
        }
    }
}

impl State {
    /// Returns why `machine` would not accept `manifest`.
    fn refusal(&self, machine: usize, manifest: &Manifest) -> Option<String> {
        let kept = &self.machines[machine].kept;
        let before = kept.accepted.last()?.get();
        let why = succession::follows(before, manifest).err()?;
        let is_refuted =
            matches!(before.etcd, EtcdPhase::Formed { .. }) && kept.refuted.contains(&refuted::name(&before.etcd));
        let own = self.etcd.hosts[machine].disk.as_ref().map(|disk| disk.cluster).filter(|_| is_refuted);
        (manifest.generation <= before.generation || succession::judge_keeping(before, manifest, own).is_err())
            .then_some(why)
    }

    fn machine_of(&self, name: &NodeName) -> Option<usize> {
        (0..self.machines.len()).find(|machine| manifests::name(*machine) == *name)
    }

    /// Returns whether the member on `machine` serves, follows a leader, and has a vote.
    fn votes(&self, machine: usize) -> bool {
        self.etcd.status(machine).is_ok_and(|status| status.leader.is_some() && !status.learns)
            && !self.etcd.stalled.contains(&machine)
    }

    /// Returns the machine whose member leads the cluster that serves most.
    fn leader(&self) -> Option<usize> {
        (0..self.machines.len()).find(|machine| self.votes(*machine) && self.etcd.leader(*machine) == Some(*machine))
    }

    /// Returns the machines of the voters, as the leader has them.
    fn voters(&self) -> BTreeSet<usize> {
        let Some((_, agreed)) = self.leader().and_then(|leader| self.etcd.shown(leader)) else {
            return BTreeSet::new();
        };
        let at = |url: &String| self.etcd.hosts.iter().position(|host| host.peer_url == *url);
        agreed.voters().filter_map(|member| at(&member.peer_url)).collect()
    }

    /// Returns what is missing until every master is as the newest manifest says.
    fn lacks(&self) -> Vec<String> {
        let Some((intent, manifest)) = &self.newest else { return Vec::new() };
        let mut lacks = Vec::new();
        let wanted: BTreeSet<usize> = intent.masters.iter().copied().collect();
        if self.voters() != wanted {
            lacks.push(format!("the voters are {:?}, not {wanted:?}", self.voters()));
        }
        if intent.arbiter.is_some() && self.leader() == intent.arbiter {
            lacks.push("the arbiter leads".into());
        }
        for machine in wanted {
            let Machine { kept, converged, lacks: why, .. } = &self.machines[machine];
            if kept.accepted.last() != Some(manifest) {
                lacks.push(format!("{} has another manifest", manifests::name(machine)));
            }
            if !self.votes(machine) {
                lacks.push(format!("{} has no healthy vote", manifests::name(machine)));
            }
            if !converged {
                lacks.push(format!("{} {why}", manifests::name(machine)));
            }
        }
        lacks
    }

    /// Returns a nonce that `machine` draws.
    fn nonce(&mut self, machine: usize) -> Nonce {
        let drawn = [self.chance.draw(), self.chance.draw()].map(u64::to_be_bytes).concat();
        let drawer = 16 * u8::try_from(machine).unwrap();
        let counted = self.nonces.map(|count| [drawer + count + 1; 16]);
        Nonce::of(counted.unwrap_or_else(|| drawn.try_into().unwrap()))
    }

    /// Returns the second by which etcd makes the id of a member that is added by way of `at`.
    fn second(&self, at: usize) -> u64 {
        let removed = || self.etcd.shown(at).map_or(0, |(_, agreed)| agreed.removed.len() as u64);
        self.nonces.map_or(self.etcd.now / 1000, |_| removed())
    }

    fn boot(&self, machine: usize) -> BootId {
        let boot = self.machines[machine].boot;
        BootId::read(&format!("{machine:016x}{boot:016x}")).unwrap()
    }
}
