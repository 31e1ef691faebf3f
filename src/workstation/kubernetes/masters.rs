//! The workstation's requests to the masters, and their progress lines.

use crate::files::input;
use crate::remote::cluster::refuse_old_release;
use crate::remote::plan::listing::Listing;
use crate::remote::ssh::{Connection, Login};
use crate::{exit, masters};
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::kubernetes::settings::Settings;
use quorate_model::kubernetes::{Request, Step, Survey, generated};
use quorate_model::manifest::Manifest;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

const PROGRESS_EVERY: Duration = Duration::from_secs(30);

/// The masters of a manifest.
#[derive(Debug)]
pub struct Masters {
    pub(crate) skip: Vec<NodeName>,
    pub(crate) login: Login,
    pub(crate) wait: Duration,
    pub(crate) is_dry_run: bool,
    pub manifest: Manifest,
    pub settings: Settings,
}

/// Reads a file that the user has named.
pub fn read(file: &Path) -> Result<Vec<u8>> {
    let bytes = quorate_base::limited::read(file, 256 << 20);
    bytes.with_context(|| format!("cannot read '{}'", sanitize::path(file))).context(Exit::Usage)
}

impl Masters {
    /// Returns the masters with the settings that they have stored.
    pub fn of(manifest: &Manifest, login: &Login, wait: Duration, skip: &[NodeName]) -> Self {
        Self {
            skip: skip.to_vec(),
            login: login.clone(),
            wait,
            is_dry_run: false,
            manifest: manifest.clone(),
            settings: Settings::default(),
        }
    }

    /// Returns the masters that the cluster has now, whatever the age of the file.
    pub fn open(file: &Path, login: &Login, wait: Duration, is_dry_run: bool) -> Result<Self> {
        let Listing { manifest, silent, .. } = masters::listing(&input::valid_manifest(file)?.1, login, &[])?;
        for master in manifest.voters.iter().filter(|master| !silent.contains_key(&master.address)) {
            refuse_old_release(&master.name, &login.to(master).keys()?.version)?;
        }
        generated::settings(&manifest)?;
        Ok(Self { is_dry_run, ..Self::of(&manifest, login, wait, &[]) })
    }

    /// Returns the servers that are not skipped.
    pub fn servers(&self) -> impl Iterator<Item = &NodeName> {
        self.manifest.servers().map(|server| &server.entry().name).filter(|name| !self.skip.contains(name))
    }

    pub fn survey(&self) -> Result<Vec<Survey>> {
        self.servers().map(|name| self.ask(name, Step::Survey)).collect()
    }

    pub fn to(&self, name: &NodeName) -> Result<Connection> {
        Ok(self.login.to(self.manifest.master(name).context("a master gave another name")?))
    }

    /// Sends one request, and repeats it while the master says that it waits.
    pub fn ask<T: DeserializeOwned>(&self, name: &NodeName, step: Step) -> Result<T> {
        exit::retry(self.wait, || self.ask_once(name, step.clone()))
    }

    pub(crate) fn ask_once<T: DeserializeOwned>(&self, name: &NodeName, step: Step) -> Result<T> {
        let (cluster, settings) = (self.manifest.cluster_id.clone(), self.settings.clone());
        Ok(self.to(name)?.kubernetes(&Request { cluster, master: name.clone(), settings, step })?)
    }

    /// Sends a request that can take minutes, and meanwhile prints what the master's control plane still lacks.
    pub fn ask_with_progress(&self, name: &NodeName, step: Step) -> Result<()> {
        let (running, ended) = channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while ended.recv_timeout(PROGRESS_EVERY) == Err(RecvTimeoutError::Timeout) {
                    match self.ask_once(name, Step::Survey) {
                        Ok(Survey { unhealthy: Some(why), .. }) => {
                            sayln!("{name}  not ready yet: {}", sanitize::line(&why))
                        }
                        Ok(_) => sayln!("{name}  its control plane runs"),
                        Err(error) => sayln!("{name}  its state is unknown: {error:#}"),
                    }
                }
            });
            let answer = self.ask(name, step);
            drop(running);
            answer
        })
    }

    /// Saves a snapshot of etcd on a master, before an upgrade.
    pub fn save_snapshot(&self, name: &NodeName) -> Result<()> {
        let file = format!("/var/lib/quorate/before-upgrade-{}.db", now().strftime("%Y%m%dT%H%M%SZ"));
        self.change(name, &format!("save a snapshot of etcd as {file}"), || Ok(self.to(name)?.snapshot(&file)?))
    }

    /// Announces a change on a master and makes it, unless this is a dry run.
    pub fn change(&self, name: &NodeName, what: &str, act: impl FnOnce() -> Result<()>) -> Result<()> {
        if self.is_dry_run {
            sayln!("{name}  would {what}");
            return Ok(());
        }
        sayln!("{name}  {what}");
        let start = now();
        act().inspect_err(|_| warnln!("quorate: stopped at {name}; fix the cause below and repeat this command"))?;
        sayln!("{name}  done after {} s", now().duration_since(start).as_secs());
        Ok(())
    }
}
