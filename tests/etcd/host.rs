//! One master: its disk, its etcd process in the place of `quorate-etcd.service`, and the reconcile loop.

use crate::world::{World, address, desired, name};
use jiff::Timestamp;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quorate_base::paths::Paths;
use quorate_base::plan::{Hold, Plan, Step};
use quorate_etcd as etcd;
use quorate_etcd::change::Wanted;
use quorate_etcd::cluster::MemberList;
use quorate_etcd::driver::{Account, Driver};
use quorate_etcd::survey::summary::Summary;
use quorate_etcd::task::patience::Deadline;
use quorate_etcd::{Action, Desired, EtcdError, Observed};
use quorate_master::reconcile::decided::Decided;
use quorate_master::reconcile::plan::{VipRole, member};
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::net::UnixDatagram;
use tokio::time::{Instant, sleep, timeout};

/// Only a bound: a calm machine needs a few seconds, one that runs five suites at once needs minutes.
pub const PATIENCE: Duration = Duration::from_secs(180);

/// Pause between two looks while only waits are left, as reconcile makes it.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// The time that a run waits for a start job, less than the real one: etcd goes on starting without it.
const JOB_DEADLINE: Duration = Duration::from_secs(3);
/// TimeoutStopSec= of the unit.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Thirty seconds in which a living master may leave by itself are one.
const HURRY: u32 = 30;

pub struct Host {
    pub desired: Desired,
    pub paths: Paths,
    pub log: Vec<String>,
    /// Put over the rendered environment: what another program than quorate would write there.
    pub by_hand: Vec<(&'static str, String)>,
    /// The speed of the clock by which quorate watches a learner stand still.
    pub hurry: u32,
    /// The etcd of this host's image.
    binary: PathBuf,
    driver: Driver,
    unit: Option<Process>,
    /// The state that systemd reports while nothing runs.
    ended: UnitState,
    born: Instant,
}

struct Process {
    child: Child,
    notify: UnixDatagram,
    ready: bool,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _reaped = self.child.wait();
    }
}

/// The way in which a run of the loop ended.
#[derive(Debug)]
pub enum Ended {
    Converged,
    Blocked(Plan<Action>),
    Failed(EtcdError),
}

impl Host {
    pub fn new(world: &World, me: u8, masters: &[u8]) -> Self {
        let root = world.place.path().join(name(me).as_str());
        let paths = Paths::below(&root);
        for directory in [paths.etcd_data(), paths.run(), paths.state()] {
            std::fs::create_dir_all(directory).unwrap();
        }
        world.issue(&paths.node_pki(), name(me).as_str(), address(me));
        let mut host = Self {
            desired: desired(me, masters, 1),
            driver: Driver::new(paths.clone(), Account::Own),
            paths,
            log: Vec::new(),
            by_hand: Vec::new(),
            hurry: HURRY,
            binary: world.etcd.clone(),
            unit: None,
            ended: UnitState::Inactive,
            born: Instant::now(),
        };
        host.take_image(&world.etcd);
        host
    }

    /// From now on this host has the programs of another image: etcd, and what lies beside it.
    pub fn take_image(&mut self, etcd: &Path) {
        self.binary = etcd.to_owned();
        for (place, program) in
            [(self.paths.etcd(), etcd.to_owned()), (self.paths.etcdutl(), etcd.with_file_name("etcdutl"))]
        {
            std::fs::create_dir_all(place.parent().unwrap()).unwrap();
            let _none = std::fs::remove_file(&place);
            std::os::unix::fs::symlink(program, place).unwrap();
        }
    }

    /// Observes, plans and executes until nothing is left to do or `patience` runs out.
    pub async fn reconcile(&mut self, patience: Duration) -> Ended {
        let until = Instant::now() + patience;
        loop {
            let plan = self.plan().await;
            if plan.is_empty() {
                return Ended::Converged;
            }
            for step in &plan.steps {
                match self.execute(&step.action, until).await {
                    Ok(()) => {}
                    Err(EtcdError::Waiting { .. }) if Instant::now() < until => break,
                    Err(error) => return Ended::Failed(error),
                }
            }
            // A start that failed is tried again, as reconcile's timer does.
            if plan.steps.is_empty() || matches!(self.unit_state(), UnitState::Failed { .. }) {
                if is_refused(&plan) || Instant::now() >= until {
                    let log = std::fs::read_to_string(self.paths.state().join("etcd.log")).unwrap_or_default();
                    log.lines().rev().take(5).for_each(|line| println!("{}: etcd: {line}", self.desired.me));
                    return Ended::Blocked(plan);
                }
                sleep(LOOK_AGAIN).await;
            }
        }
    }

    /// Does the same, until `steps` steps are done; then `cut` strikes.
    pub async fn reconcile_until(&mut self, cut: Cut, steps: usize, patience: Duration) -> usize {
        let until = Instant::now() + patience;
        let mut done = 0;
        while done < steps && Instant::now() < until {
            let plan = self.plan().await;
            if plan.is_empty() || is_refused(&plan) {
                break;
            }
            for step in plan.steps.iter().take(steps - done) {
                if self.execute(&step.action, until).await.is_err() {
                    break;
                }
                done += 1;
            }
            if plan.steps.is_empty() {
                sleep(LOOK_AGAIN).await;
            }
        }
        println!("{}: {cut:?} after {done} steps", self.desired.me);
        match cut {
            Cut::Power => self.crash(),
            Cut::Etcd if self.unit.is_some() => self.kill_etcd(),
            Cut::Etcd => {}
            Cut::Quorate => self.restart_quorate(),
        }
        done
    }

    /// The same, until the host runs as a learner whose vote would be asked for next.
    pub async fn reconcile_to_learner(&mut self, patience: Duration) {
        let until = Instant::now() + patience;
        loop {
            assert!(Instant::now() < until, "{} never became a learner", self.desired.me);
            let plan = self.plan().await;
            let promotes = |step: &Step<Action>| match &step.action {
                Action::Members(permit) => matches!(permit.wanted(), Wanted::Promote { .. }),
                _ => false,
            };
            if plan.steps.iter().any(promotes) {
                return;
            }
            for step in &plan.steps {
                if self.execute(&step.action, until).await.is_err() {
                    break;
                }
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    pub async fn observe(&mut self) -> Observed {
        let unit = self.unit_state();
        let mut seen = self.driver.observe(&self.desired, unit).await;
        seen.watched.still.values_mut().for_each(|still| *still *= self.hurry);
        seen
    }

    /// Returns the member list as it is read with quorum; a busy member answers one look later.
    pub async fn view(&mut self) -> MemberList {
        let until = Instant::now() + PATIENCE;
        loop {
            if let Some(view) = self.observe().await.view {
                return view;
            }
            assert!(Instant::now() < until, "{} reads nothing with quorum", self.desired.me);
            sleep(LOOK_AGAIN).await;
        }
    }

    pub async fn plan(&mut self) -> Plan<Action> {
        let seen = self.observe().await;
        let plan = member(&self.desired, &seen, VipRole::default());
        let noted = Decided::new(Timestamp::now(), &self.desired, &seen, VipRole::default(), plan.clone());
        let read: Decided = serde_json::from_slice(&serde_json::to_vec(&noted).unwrap()).unwrap();
        read.again().unwrap_or_else(|otherwise| panic!("what the host noted leads elsewhere: {otherwise}"));
        plan
    }

    /// Returns the first plan that is `awaited`. On the way there only waiting is right, beside the note that an empty
    /// host makes for itself and the measuring of its disk: a busy member answers one look later.
    pub async fn plan_that(&mut self, what: &str, awaited: impl Fn(&Plan<Action>) -> bool) -> Plan<Action> {
        let until = Instant::now() + PATIENCE;
        loop {
            let plan = self.plan().await;
            if awaited(&plan) {
                return plan;
            }
            let waits = |action: &Action| matches!(action, Action::NoteFormers { .. } | Action::Measure);
            let waiting = plan.steps.iter().all(|step| waits(&step.action));
            assert!(waiting && Instant::now() < until, "{}: no plan {what}: {plan:?}", self.desired.me);
            if let Some(measure) = plan.steps.iter().find(|step| matches!(step.action, Action::Measure)) {
                self.execute(&measure.action, until).await.unwrap();
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    pub async fn summary(&mut self) -> Summary {
        let seen = self.observe().await;
        etcd::survey::survey(&self.desired, &seen).await.0
    }

    pub async fn execute(&mut self, action: &Action, until: Instant) -> Result<(), EtcdError> {
        let name = self.desired.me.clone();
        println!("[{:.3}] {name}: {action}", self.born.elapsed().as_secs_f64());
        self.log.push(action.to_string());
        if let Action::Unit(unit) = action {
            match unit.verb {
                Verb::Start | Verb::ResetAndStart => self.start(until).await,
                Verb::Stop => {
                    self.stop().await;
                    self.ended = UnitState::Inactive;
                }
                Verb::Reload => unreachable!("etcd has nothing to reload"),
            }
            return Ok(());
        }
        let born = self.born;
        let progress = |what: &str| println!("[{:.3}] {name}: {what}", born.elapsed().as_secs_f64());
        self.driver.execute(action, &self.desired, Deadline { until, progress: &progress }).await
    }

    /// Does what the stop job does: SIGTERM, and SIGKILL to what is left.
    async fn stop(&mut self) {
        let Some(mut process) = self.unit.take() else { return };
        let pid = nix::unistd::Pid::from_raw(i32::try_from(process.child.id()).unwrap());
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
        let until = Instant::now() + STOP_TIMEOUT;
        while process.child.try_wait().unwrap().is_none() && Instant::now() < until {
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Does what a run does at its end: a notice to the others, and how far the member is.
    pub async fn publish(&self) {
        let material = etcd::observe::read_material(&self.paths).unwrap();
        let secret = etcd::local::highwater::mark::secret(&self.paths).unwrap();
        let member = etcd::survey::publish(&self.desired, &material, &secret, b"{}".to_vec()).await.unwrap();
        etcd::local::highwater::mark::note(&self.paths, &member).unwrap();
        etcd::local::programs::note(&self.paths, &member.version).unwrap();
    }

    /// Tells the others what this master accepted, as a run does.
    pub async fn publish_signed(&self, text: &str) {
        let material = etcd::observe::read_material(&self.paths).unwrap();
        etcd::survey::publish_signed(&self.desired, &material, text.as_bytes().to_vec()).await.unwrap();
    }

    /// Returns what the masters accepted, as the others of this one tell it.
    pub async fn signed(&self) -> Vec<(String, String)> {
        let material = etcd::observe::read_material(&self.paths).unwrap();
        let found = etcd::survey::signed(&self.desired, &material, std::time::Duration::from_secs(30)).await;
        found.into_iter().map(|(name, text)| (name.to_string(), String::from_utf8(text).unwrap())).collect()
    }

    /// SIGKILL to etcd alone.
    pub fn kill_etcd(&mut self) {
        self.unit = None;
        self.ended = UnitState::Failed { result: "signal".into(), status: None };
    }

    /// Stops or continues every thread of etcd: its sockets stay open and nothing answers.
    pub fn signal_etcd(&self, signal: Signal) {
        let process = self.unit.as_ref().expect("etcd runs");
        kill(Pid::from_raw(process.child.id().try_into().unwrap()), signal).unwrap();
    }

    /// Returns the process of etcd, to see that it is still the same one.
    pub fn etcd_pid(&self) -> Option<u32> {
        self.unit.as_ref().map(|process| process.child.id())
    }

    /// Starts etcd with what is rendered, whatever a plan would say.
    pub async fn start_by_hand(&mut self, patience: Duration) {
        let start = Action::Unit(UnitAction { unit: Unit::Etcd, verb: Verb::Start });
        self.execute(&start, Instant::now() + patience).await.unwrap();
    }

    /// A manifest of `masters` arrives.
    pub fn accept(&mut self, masters: &[u8], generation: u64) {
        let me = self.desired.me.as_str()[1..].parse().unwrap();
        let next = desired(me, masters, generation);
        let mut former = std::mem::take(&mut self.desired.former);
        former.extend(std::mem::take(&mut self.desired.members));
        former.retain(|_, address| !next.members.values().any(|named| named == address));
        self.desired = Desired { former, ..next };
    }

    /// A new quorate process: what only lived in memory is gone.
    pub fn restart_quorate(&mut self) {
        self.driver = Driver::new(self.paths.clone(), Account::Own);
    }

    /// Returns whether its etcd has written a snapshot of its state beside the log.
    pub fn has_snapshot(&self) -> bool {
        let names = std::fs::read_dir(self.paths.etcd_data().join("member/snap")).unwrap();
        names.flatten().any(|entry| entry.path().extension().is_some_and(|end| end == "snap"))
    }

    /// SIGKILL to etcd and to quorate, as a power cut does; /run is empty afterwards.
    pub fn crash(&mut self) {
        self.unit = None;
        self.ended = UnitState::Inactive;
        self.restart_quorate();
        std::fs::remove_dir_all(self.paths.run()).unwrap();
        std::fs::create_dir_all(self.paths.run()).unwrap();
    }

    /// The host is reinstalled: no data, no marker, the same key material from the same drop.
    pub fn wipe(&mut self) {
        self.crash();
        for directory in [self.paths.etcd_data(), self.paths.markers()] {
            if directory.exists() {
                std::fs::remove_dir_all(&directory).unwrap();
            }
        }
        std::fs::create_dir_all(self.paths.etcd_data()).unwrap();
    }

    fn unit_state(&mut self) -> UnitState {
        if let Some(process) = &mut self.unit {
            process.hear();
            match (process.child.try_wait().unwrap(), process.ready) {
                (None, true) => return UnitState::Active,
                (None, false) => return UnitState::Changing,
                (Some(status), true) if status.success() => self.ended = UnitState::Inactive,
                // systemd calls leaving before READY=1 a violation of the protocol, whatever the exit code.
                (Some(status), ready) => {
                    let result = if ready { "exit-code" } else { "protocol" };
                    self.ended = UnitState::Failed { result: result.into(), status: status.code() };
                }
            }
            self.unit = None;
        }
        self.ended.clone()
    }

    /// Does what the start job does: the environment file, the program, and waiting for READY=1.
    async fn start(&mut self, until: Instant) {
        let read = |name| std::fs::read_to_string(self.paths.etcd_run().join(name));
        let environment = read("environment").unwrap() + &read("memory").unwrap_or_default();
        let socket = self.paths.run().join("notify");
        let _old = std::fs::remove_file(&socket);
        let notify = UnixDatagram::bind(&socket).unwrap();
        let log = std::fs::File::create(self.paths.state().join("etcd.log")).unwrap();
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .arg(&self.binary)
            .env_clear()
            .env("NOTIFY_SOCKET", &socket)
            .envs(environment.lines().filter_map(|line| line.split_once('=')))
            .envs(self.by_hand.iter().map(|(name, value)| (*name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        self.unit = Some(Process { child, notify, ready: false });
        let until = until.min(Instant::now() + JOB_DEADLINE);
        while Instant::now() < until && self.unit_state() == UnitState::Changing {
            let Some(process) = &self.unit else { return };
            let _heard = timeout(Duration::from_millis(100), process.notify.readable()).await;
        }
    }
}

/// The target of a kill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// Everything, and /run with it.
    Power,
    /// SIGKILL to etcd.
    Etcd,
    /// SIGKILL to quorate; etcd goes on.
    Quorate,
}

/// Returns whether there is nothing to do, and nothing that ends by itself.
fn is_refused(plan: &Plan<Action>) -> bool {
    plan.steps.is_empty() && plan.blocked.iter().all(|blocked| blocked.hold == Hold::Refused)
}

impl Process {
    fn hear(&mut self) {
        let mut message = [0; 256];
        while let Ok(length) = self.notify.try_recv(&mut message) {
            self.ready |= message[..length].starts_with(b"READY=1");
        }
    }
}
