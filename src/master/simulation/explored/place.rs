//! All that a few masters have come to, and one thing more that happens to them.

use super::super::manifests::{self, Intent, MACHINES};
use super::super::{Kept, Shared, World, faults, life, unit};
use super::{Between, Meanwhile, glance, round};
use crate::reconcile::host::Host;
use crate::reconcile::{Desired, sim};
use crate::simulation::laws::{Law, Laws};
use jiff::Timestamp;
use quorate_base::ident::Digest;
use quorate_base::paths::Paths;
use quorate_etcd::marker::round::Nonce;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_model::manifest::Manifest;
use quorate_model::pki::Installed;
use quorate_model::trust::Verified;
use quorate_testkit::chance::Chance;
use quorate_testkit::etcd::{Etcd, Id, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::time::{Instant, sleep, timeout};

/// The time of the world when anything happens.
const NOW: Duration = Duration::from_millis(NOW_MS);
const NOW_MS: u64 = 10_000_000;
/// Longer than anything is waited for before it is taken for stuck or gone (`etcd/change/watch`).
const STILL: Duration = Duration::from_secs(20 * 60);
/// Longer than a lease lasts, and than links have to be steady.
const AFTERWARDS: Duration = Duration::from_secs(60);
/// Longer than any round lasts.
const ENDLESS: Duration = Duration::from_secs(7200);

/// The key that a client writes and removes in turns.
const WRITTEN: &str = "written";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// A machine runs a round.
    Run(usize),
    /// And after so many pauses something comes between.
    Struck(usize, u32, Meanwhile),
    /// The next generation comes into force on it.
    Drop(usize),
    Off(usize),
    On(usize),
    /// It loses its power, and gets a new disk.
    Wipe(usize),
    /// Its member leads from now on.
    Lead(usize),
}

#[derive(Debug, Clone)]
struct Seated {
    on: bool,
    kept: Kept,
    files: BTreeMap<PathBuf, (Digest, u32)>,
    environment: Option<String>,
    failed: Option<String>,
    agent: Option<quorate_etcd::Desired>,
}

#[derive(Debug, Clone)]
pub(super) struct Place {
    etcd: Etcd,
    seated: Vec<Seated>,
    accepting: BTreeSet<Id>,
    /// True when the client's key is there, by its last acknowledged write.
    written: bool,
    nonces: u8,
    /// The faults that may still come.
    pub(super) faults: u8,
}

/// The outcome of an event.
pub(super) struct After {
    pub(super) place: Place,
    /// The round had nothing to do.
    pub(super) idle: bool,
    /// The thing that was to come between did come.
    pub(super) came: bool,
    pub(super) broken: Option<(Law, String)>,
    pub(super) told: Vec<String>,
}

/// Hashes what is written.
struct Text(DefaultHasher);

impl Write for Text {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        Ok(())
    }
}

impl Place {
    /// Returns a number that only places have in common which nothing will ever tell apart.
    pub(super) fn number(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&self.etcd, &self.accepting, self.written, self.nonces, self.faults).hash(&mut hasher);
        let mut text = Text(hasher);
        for Seated { on, kept, files, environment, failed, agent } in &self.seated {
            let generation = kept.accepted.last().map(|manifest| manifest.get().generation);
            let listens = agent.as_ref().map(|desired| desired.generation);
            let files: Vec<_> = files.values().collect();
            let seen = (on, &kept.held, &kept.formers, kept.measured_ms, kept.touched, generation, environment);
            write!(text, "{seen:?} {failed:?} {files:?} {listens:?}").unwrap();
            for (name, disk) in &kept.archive {
                write!(text, "{name} {:?}", disk.agreed()).unwrap();
            }
        }
        text.0.finish()
    }

    pub(super) fn is_on(&self, machine: usize) -> bool {
        self.seated[machine].on
    }

    /// Returns the generation in force on a machine.
    pub(super) fn manifest(&self, machine: usize) -> Option<&Manifest> {
        self.seated[machine].kept.accepted.last().map(Verified::get)
    }

    /// Returns the cluster of the member on a machine.
    pub(super) fn cluster(&self, machine: usize) -> Option<Id> {
        Some(self.etcd.hosts[machine].disk.as_ref()?.cluster)
    }

    /// Takes the data of some machines for lost, and their cluster for given up by those who sign manifests.
    pub(super) fn give_up(&mut self) {
        self.accepting.clear();
    }

    fn held(&self, machine: usize) -> &MarkerState {
        &self.seated[machine].kept.held
    }
}

/// One world in which every place is lived on from.
pub(super) struct Stage {
    runtime: Runtime,
    world: Shared,
    manifests: Vec<Verified<Manifest>>,
}

impl Stage {
    /// Returns a stage, and the place in which nothing has happened yet on it.
    pub(super) fn new(faults: u8) -> (Self, Place) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let world = runtime.block_on(async {
            sleep(2 * NOW).await;
            let world = Rc::new(World::new(0));
            let mut machines = Vec::new();
            for machine in 0..MACHINES {
                let manifest = Intent::naming(machine).manifest();
                let desired = Desired::new(manifest, &manifests::name(machine), Paths::default()).unwrap();
                let mut host = world.with(|state| state.machines[machine].host.clone());
                host.installed = Installed::Present(host.dropped.clone());
                machines.push(host.observe(&desired).await.etcd);
            }
            *world.between.borrow_mut() = Between { due: None, machines };
            world
        });
        let place = world.with(|state| Place {
            etcd: state.etcd.clone(),
            seated: vec![
                Seated {
                    on: false,
                    kept: Kept::nothing(),
                    files: BTreeMap::new(),
                    environment: None,
                    failed: None,
                    agent: None,
                };
                MACHINES
            ],
            accepting: BTreeSet::new(),
            written: false,
            nonces: 0,
            faults,
        });
        (Self { runtime, world, manifests: Vec::new() }, place)
    }

    /// Returns the time at which everything happens here.
    pub(super) fn time(&self) -> Timestamp {
        sim::now().checked_add(NOW).unwrap()
    }

    pub(super) fn sign(&mut self, intent: &Intent) {
        self.manifests.push(intent.manifest());
    }

    /// Returns the manifest that comes next on a machine: the next generation, or the first that names it.
    pub(super) fn next(&self, place: &Place, machine: usize) -> Option<&Verified<Manifest>> {
        let name = manifests::name(machine);
        match place.manifest(machine) {
            Some(now) => self.manifests.iter().find(|next| next.get().generation > now.generation),
            None => self.manifests.iter().find(|first| first.get().master(&name).is_some()),
        }
    }

    /// Returns whether the newest manifest names a machine.
    pub(super) fn is_wanted(&self, machine: usize) -> bool {
        self.manifests.last().unwrap().get().master(&manifests::name(machine)).is_some()
    }

    /// Returns whether a majority of the voters is well without this machine, or there is nothing to lose yet.
    pub(super) fn may_lose(&self, place: &Place, machine: usize) -> bool {
        self.enter(place);
        let (voters, well) = self.world.with(|state| {
            let voters = state.voters();
            let well = voters.iter().filter(|voter| **voter != machine && state.votes(**voter)).count();
            (voters.len(), well)
        });
        let began =
            |held: &MarkerState| !matches!(held, MarkerState::Nothing | MarkerState::Marker(Marker::Prepared { .. }));
        well > voters / 2 || !(0..MACHINES).any(|machine| began(place.held(machine)))
    }

    /// Returns whether the member of a machine could lead in place of another one.
    pub(super) fn may_lead(&self, place: &Place, machine: usize) -> bool {
        self.enter(place);
        self.world.with(|state| state.votes(machine) && state.leader().is_some_and(|leader| leader != machine))
    }

    /// Returns whether every master of the newest manifest has it, and a vote that works, and no other one has.
    pub(super) fn is_whole(&self, place: &Place) -> bool {
        self.enter(place);
        let newest = self.manifests.last().unwrap().get();
        let wanted: BTreeSet<usize> = (0..MACHINES).filter(|machine| self.is_wanted(*machine)).collect();
        let is_well = |machine: &usize| {
            place.manifest(*machine) == Some(newest) && self.world.with(|state| state.votes(*machine))
        };
        self.world.with(|state| state.voters()) == wanted && wanted.iter().all(is_well)
    }

    fn enter(&self, place: &Place) {
        self.runtime.block_on(async { self.world.began.set(Instant::now().checked_sub(NOW).unwrap()) });
        let mut state = self.world.state.borrow_mut();
        state.etcd = place.etcd.clone();
        state.etcd.now = NOW_MS;
        state.chance = Chance::of(1, 1);
        state.laws = Laws::after(place.accepting.clone());
        state.told.clear();
        state.nonces = Some(place.nonces);
        for (machine, seated) in state.machines.iter_mut().zip(&place.seated) {
            let Seated { on, kept, files, environment, failed, agent } = seated.clone();
            (machine.on, machine.kept, machine.host.files) = (on, kept, files);
            (machine.environment, machine.failed, machine.agent) = (environment, failed, agent);
            machine.record = Default::default();
        }
    }

    /// Returns where an event leads from `place`.
    pub(super) fn after(&self, place: &Place, event: Event) -> After {
        self.enter(place);
        let world = &self.world;
        let (idle, came) = self.runtime.block_on(async {
            let done = match event {
                Event::Run(me) => (self.run(me, None).await, true),
                Event::Struck(me, pauses, what) => {
                    let idle = self.run(me, Some((pauses, what))).await;
                    (idle, world.between.borrow_mut().due.take().is_none())
                }
                Event::Drop(me) => {
                    let next = self.next(place, me).unwrap();
                    world.drop_manifest(me, next);
                    (false, true)
                }
                Event::Off(me) => {
                    life::power_off(world, me);
                    (false, true)
                }
                Event::On(me) => {
                    life::switch_on(world, me);
                    (false, true)
                }
                Event::Lead(me) => {
                    world.change(|state| {
                        let (leader, member) = (state.leader().unwrap(), unit::member(state, me).unwrap());
                        let _stays = state.etcd.move_leader(leader, member);
                    });
                    (false, true)
                }
                Event::Wipe(me) => {
                    life::power_off(world, me);
                    faults::new_disk(world, me);
                    (false, true)
                }
            };
            sleep(AFTERWARDS).await;
            world.change(|_| ());
            done
        });
        let costs = matches!(event, Event::Struck(..) | Event::Off(_) | Event::Wipe(_));
        let mut after = self.leave(place, place.faults - u8::from(costs));
        (after.idle, after.came) = (idle, came);
        after
    }

    async fn run(&self, me: usize, between: Option<(u32, Meanwhile)>) -> bool {
        glance(&self.world, me).await;
        if let Some((_, Meanwhile::Runs(other))) = between {
            glance(&self.world, other).await;
        }
        sleep(STILL).await;
        self.world.between.borrow_mut().due = between;
        match timeout(ENDLESS, round(self.world.clone(), me)).await {
            Ok(idle) => idle,
            Err(_killed) => {
                self.world.with(|state| state.machines[me].agent = None);
                false
            }
        }
    }

    /// Takes down what all has come to.
    fn leave(&self, before: &Place, faults: u8) -> After {
        let mut written = before.written;
        let mut place = self.world.with(|state| {
            state.client_turns(&mut written);
            state.etcd.squash();
            let seated = state.machines.iter().map(|machine| Seated {
                on: machine.on,
                kept: Kept { measured_ms: machine.kept.measured_ms.and(Some(NOW_MS)), ..machine.kept.clone() },
                files: machine.host.files.clone(),
                environment: machine.environment.clone(),
                failed: machine.failed.clone(),
                agent: machine.agent.clone(),
            });
            Place {
                etcd: state.etcd.clone(),
                seated: seated.collect(),
                accepting: state.laws.accepting.clone(),
                written,
                nonces: before.nonces,
                faults,
            }
        });
        let drew = |machine: usize| {
            let (was, is) = (nonce(before.held(machine)), nonce(place.held(machine)));
            is.is_some() && was != is
        };
        place.nonces += u8::from((0..MACHINES).any(drew));
        let (broken, told) = self.world.with(|state| (state.laws.broken.take(), std::mem::take(&mut state.told)));
        After { place, idle: false, came: true, broken, told }
    }
}

/// Returns the nonce of the round or recovery that a marker is about.
fn nonce(held: &MarkerState) -> Option<&Nonce> {
    match held {
        MarkerState::Marker(
            Marker::Prepared { round } | Marker::Committed { round } | Marker::Executed { round, .. },
        ) => Some(&round.nonce),
        MarkerState::Marker(Marker::Recovering { begun, .. }) => Some(&begun.nonce),
        _ => None,
    }
}

impl super::super::State {
    /// A client reads with quorum wherever it can, and then writes what was not there, or removes it.
    fn client_turns(&mut self, written: &mut bool) {
        for at in 0..MACHINES {
            let Ok(agreed) = self.etcd.read(at) else { continue };
            if agreed.values.contains_key(WRITTEN) != *written {
                self.laws.break_it(Law::NoWriteLost, format!("machine {at} lacks the last acknowledged write"));
            }
        }
        let Some(at) = self.leader() else { return };
        let value = (!*written).then(|| Value { text: String::new(), lease: None });
        if self.etcd.write(at, Vec::new(), vec![(WRITTEN.to_owned(), value)]) == Ok(true) {
            *written = !*written;
            self.acknowledges(at);
        }
    }
}
