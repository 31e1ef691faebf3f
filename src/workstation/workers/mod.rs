//! Keeps the workers as the manifest says, after the masters. [`crate::remote::plan::workers`] decides.
//!
//! A worker that fails or does not answer is named, and the others go on. Only a roll stops at its first failure.
//!
//! It may use the folders `files`, `kubernetes` and `remote`.

mod claims;
mod converge;
mod delivery;
pub mod health;
mod packages;
mod reboot;
mod removal;
mod roll;
mod upgrade;

pub use converge::{Folder, Planned, Scope};

use crate::bail_as;
use crate::exit;
use crate::kubernetes::masters::Masters;
use crate::kubernetes::with_exit_code;
use crate::progress::locked;
use crate::remote::plan::workers::Site;
use crate::remote::ssh::{Connection, at_most};
use crate::remote::workers::LOGINS;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::Step;
use quorate_model::kubernetes::workers::{Call, Fleet, Request, State, Task};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::host::some_of;
use quorate_model::manifest::worker::Worker;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The options `--parallel` and `--skip`.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The most workers that are out of service at once; one by default.
    pub parallel: Option<u16>,
    pub skip: Vec<NodeName>,
    /// The only workers that may be drained and rebooted; none if the operator has accepted that for all.
    pub approved: Option<Vec<String>>,
}

/// The workers of a cluster, during one command.
#[derive(Debug)]
pub struct Workers<'a> {
    masters: &'a Masters,
    options: &'a Options,
    /// The name of this run in its claims.
    owner: String,
    /// The longest wait for a worker's return from a reboot.
    back_within: Duration,
    /// The place of the server that answered last.
    server: AtomicUsize,
    /// The hosts that are not done, each with the class of the cause.
    failures: Mutex<BTreeMap<String, Exit>>,
    cache: delivery::Cache,
}

/// The context of an error that no master could list the Nodes.
#[derive(Debug, thiserror::Error)]
#[error("cannot list Kubernetes' nodes")]
pub struct NotListed;

/// A worker, and its host's state if that is known.
#[derive(Debug, Clone)]
struct Seen<'a> {
    worker: &'a Worker,
    answer: crate::remote::Result<Option<State>>,
}

impl Seen<'_> {
    fn state(&self) -> Option<&State> {
        self.answer.as_ref().ok()?.as_ref()
    }
}

impl<'a> Workers<'a> {
    /// Returns the workers of the masters' manifest.
    ///
    /// # Errors
    /// `--skip` names no worker.
    pub fn of(masters: &'a Masters, options: &'a Options) -> Result<Self> {
        if let Some(name) = options.skip.iter().find(|name| masters.manifest.worker(name).is_none()) {
            bail_as!(Usage, "--skip: the manifest has no worker '{name}'");
        }
        let owner =
            format!("{:016x}", getrandom::u64().map_err(|error| anyhow!("cannot draw a random number: {error}"))?);
        let (server, failures, cache) = Default::default();
        Ok(Self { masters, options, owner, back_within: masters.wait, server, failures, cache })
    }

    fn manifest(&self) -> &'a Manifest {
        &self.masters.manifest
    }

    fn limit(&self) -> usize {
        self.options.parallel.map_or(1, usize::from)
    }

    /// Returns the listed workers that are not skipped.
    fn listed(&self) -> Vec<&'a Worker> {
        self.manifest().workers.iter().filter(|it| !self.options.skip.contains(&it.name)).collect()
    }

    fn to(&self, worker: &Worker) -> Connection {
        self.masters.login.to(worker)
    }

    /// Asks the servers in turn, until one has an answer, waits or refuses. None if each says that it has no answer.
    fn on_master<T>(&self, ask: impl Fn(&NodeName) -> Result<Option<T>>) -> Result<Option<T>> {
        let (servers, first): (Vec<_>, _) = (self.masters.servers().collect(), self.server.load(Ordering::Relaxed));
        let mut failure = None;
        for (at, server) in servers.iter().enumerate().cycle().skip(first).take(servers.len()) {
            match ask(server) {
                Ok(None) => {}
                Err(error) if !matches!(exit::of(&error), Exit::Waiting | Exit::Refused) => {
                    failure = failure.or(Some(error))
                }
                answer => {
                    self.server.store(at, Ordering::Relaxed);
                    return answer;
                }
            }
        }
        failure.map_or(Ok(None), Err)
    }

    fn step<T: DeserializeOwned>(&self, step: &Step) -> Result<T> {
        self.on_master(|server| self.masters.ask_once(server, step.clone()).map(Some))?
            .context("--skip leaves no master")
    }

    fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T> {
        self.step(&Step::Workers(call))
    }

    /// Returns the cluster's side of the workers.
    fn site(&self) -> Result<Site<'a>> {
        let fleet = self.on_master(|server| self.masters.ask_once::<Option<Fleet>>(server, Step::Workers(Call::List)));
        Ok(Site::new(self.manifest(), fleet.context(NotListed)?))
    }

    /// Returns the Nodes of the cluster; none before Kubernetes is set up.
    pub fn nodes(&self) -> Result<Vec<quorate_model::kubernetes::Node>> {
        Ok(self.site()?.fleet.into_iter().flat_map(|fleet| fleet.nodes.into_values()).map(|it| it.node).collect())
    }

    fn ask(&self, host: &Connection, task: Task) -> crate::remote::Result<Option<State>> {
        host.worker(&Request { cluster: self.manifest().cluster_id.clone(), worker: host.name.clone(), task })
    }

    /// Has `worker` carry out `task`, and returns its state afterwards.
    fn task(&self, worker: &Worker, task: Task) -> Result<State> {
        let lacks = || anyhow!("it lacks this version of quorate; add '--packages DIR' to 'quorate apply --key KEY'");
        self.ask(&self.to(worker), task)?.ok_or_else(|| lacks().context(Exit::Waiting))
    }

    fn observe(&self, workers: &[&'a Worker]) -> Vec<Seen<'a>> {
        at_most(LOGINS, workers, |worker| Seen { worker, answer: self.ask(&self.to(worker), Task::Survey) })
    }

    /// Names the first failure on a host. One that does not answer only waits.
    fn fail(&self, name: &str, error: impl Into<anyhow::Error>) {
        let error = with_exit_code(error.into());
        let is_silent = error.downcast_ref::<crate::remote::Error>().is_some_and(|it| it.unreachable().is_some());
        let exit = if is_silent { Exit::Waiting } else { exit::of(&error) };
        locked(&self.failures).entry(name.into()).or_insert_with(|| {
            let text = exit::without_class(&error);
            warnln!(
                "{}{text}",
                if text.starts_with(&format!("{name} ")) { String::new() } else { format!("{name}  ") }
            );
            exit
        });
    }

    fn has_failed(&self, worker: &Worker) -> bool {
        locked(&self.failures).contains_key(worker.name.as_str())
    }

    /// Ends the command's work on the workers, which has made them `done`.
    fn finish(&self, done: &str) -> Result<()> {
        let failures = std::mem::take(&mut *locked(&self.failures));
        if !self.options.skip.is_empty() {
            warnln!("skipped: {}", some_of(&self.options.skip));
        }
        let (count, all) = (self.listed().len(), self.manifest().workers.len());
        if failures.is_empty() {
            if count > 0 {
                sayln!("{count} of {all} workers {done}");
            }
            return Ok(());
        }
        let has = |wanted: &Exit| failures.values().any(|exit| exit == wanted);
        let is_waiting = failures.values().all(|exit| *exit == Exit::Waiting);
        let exit = [Exit::Refused, Exit::Reverted].into_iter().find(has).filter(|_| !has(&Exit::Failed));
        let why =
            anyhow!("the masters are done, but not {}; see above, and repeat this command", some_of(failures.keys()));
        Err(why.context(if is_waiting { Exit::Waiting } else { exit.unwrap_or(Exit::Failed) }))
    }
}
