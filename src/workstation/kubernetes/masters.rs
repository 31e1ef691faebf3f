//! The workstation's requests to the masters, and their progress lines.

use crate::cli::cluster::{self, LoginArgs};
use crate::cli::{Exit, duration};
use crate::clock::now;
use crate::foreign;
use crate::ident::NodeName;
use crate::kubernetes::settings::Settings;
use crate::kubernetes::{Request, Step, Survey};
use crate::manifest::Manifest;
use crate::remote::ssh::{Connection, Login};
use anyhow::{Context, Result};
use quorate_base::{sayln, warnln};
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The options of all commands.
#[derive(Debug, clap::Args)]
pub(super) struct CommonArgs {
    /// Print the steps; change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Longest time that a step waits for etcd, the reboot lock or pods: 0s, 90s, 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = duration)]
    wait: Duration,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

/// The masters of a manifest.
pub(in crate::cli) struct Masters {
    pub(super) skip: Vec<NodeName>,
    pub(super) login: Login,
    wait: Duration,
    pub(super) is_dry_run: bool,
    pub(super) manifest: Manifest,
    pub(super) settings: Settings,
}

/// Reads a file that the user has named.
pub(super) fn read(file: &Path) -> Result<Vec<u8>> {
    let bytes = crate::limited::read(file, 256 << 20);
    bytes.with_context(|| format!("cannot read '{}'", foreign::path(file))).context(Exit::Usage)
}

impl Masters {
    /// Returns the masters with the settings that they have stored.
    pub(in crate::cli) fn of(manifest: &Manifest, login: &Login, wait: Duration, skip: &[NodeName]) -> Self {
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
    pub(super) fn open(args: &CommonArgs) -> Result<Self> {
        let manifest = cluster::listing(&cluster::manifest(&args.manifest)?.1, &args.login.login(), &[])?.manifest;
        super::generated(&manifest)?;
        Ok(Self { is_dry_run: args.dry_run, ..Self::of(&manifest, &args.login.login(), args.wait, &[]) })
    }

    /// Returns the servers that are not skipped.
    pub(super) fn servers(&self) -> impl Iterator<Item = &NodeName> {
        self.manifest.servers().map(|server| &server.entry().name).filter(|name| !self.skip.contains(name))
    }

    pub(super) fn survey(&self) -> Result<Vec<Survey>> {
        self.servers().map(|name| self.ask(name, Step::Survey)).collect()
    }

    pub(super) fn to(&self, name: &NodeName) -> Result<Connection> {
        Ok(self.login.to(self.manifest.master(name).context("a master gave another name")?))
    }

    /// Sends one request, and repeats it while the master says that it waits.
    pub(super) fn ask<T: DeserializeOwned>(&self, name: &NodeName, step: Step) -> Result<T> {
        let (cluster, settings) = (self.manifest.cluster_id.clone(), self.settings.clone());
        let (master, request) = (self.to(name)?, Request { cluster, master: name.clone(), settings, step });
        cluster::patiently(self.wait, || Ok(master.kubernetes(&request)?))
    }

    /// Announces a change on a master and makes it, unless this is a dry run.
    pub(super) fn change(&self, name: &NodeName, what: &str, act: impl FnOnce() -> Result<()>) -> Result<()> {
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
