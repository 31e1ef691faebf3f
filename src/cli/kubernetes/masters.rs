//! The workstation's requests to the masters, and their progress lines.

use crate::cli::cluster::{self, LoginArgs};
use crate::cli::{Exit, duration};
use crate::clock::now;
use crate::foreign;
use crate::ident::NodeName;
use crate::kubernetes::settings::Settings;
use crate::kubernetes::{Request, Step, Survey};
use crate::manifest::Manifest;
use anyhow::{Context, Result, anyhow};
use quorate_base::{sayln, warnln};
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The options of all four commands.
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
pub(super) struct Masters<'a> {
    args: &'a CommonArgs,
    pub(super) manifest: Manifest,
    pub(super) settings: Settings,
}

/// Reads a file that the user has named.
pub(super) fn read(file: &Path) -> Result<Vec<u8>> {
    let bytes = crate::limited::read(file, 256 << 20);
    bytes.with_context(|| format!("cannot read '{}'", foreign::path(file))).context(Exit::Usage)
}

impl<'a> Masters<'a> {
    pub(super) fn open(args: &'a CommonArgs, config: Option<&Path>) -> Result<Self> {
        let (_, manifest) = cluster::manifest(&args.manifest)?;
        let (generated, mut settings) = (super::generated(&manifest)?, Settings::default());
        if let Some(file) = config {
            let named = || format!("'{}'", foreign::path(file));
            let text = String::from_utf8(read(file)?).context("save it as UTF-8");
            settings = Settings::read(&text.with_context(named).context(Exit::Usage)?).with_context(named)?;
            settings.check(&generated).with_context(named)?;
        }
        Ok(Self { args, manifest, settings })
    }

    pub(super) fn survey(&self) -> Result<Vec<Survey>> {
        self.manifest.masters.iter().map(|master| self.ask(&master.name, Step::Survey)).collect()
    }

    pub(super) fn run(&self, name: &NodeName, words: &[&str], input: &[u8]) -> Result<Vec<u8>> {
        let master = self.args.login.to(self.manifest.master(name).context("a master gave another name")?);
        let mut reply = master.run(words, input)?;
        if Exit::from_code(reply.code) == Exit::Usage {
            reply.errors += "; install this version of quorate there";
        } else if reply.errors.is_empty() && reply.code != 0 {
            reply.errors = format!("exit code {} {}", reply.code, foreign::bytes(&reply.output));
        }
        cluster::output(&master, reply)
    }

    /// Sends one request, and repeats it while the master says that it waits.
    pub(super) fn ask<T: DeserializeOwned>(&self, name: &NodeName, step: Step) -> Result<T> {
        let (cluster, settings) = (self.manifest.cluster_id.clone(), self.settings.clone());
        let request = serde_json::to_vec(&Request { cluster, master: name.clone(), settings, step })?;
        let (start, mut said) = (now(), String::new());
        let is_patient = || now().duration_since(start).unsigned_abs() < self.args.wait;
        loop {
            match self.run(name, &["quorate", "kubernetes", "step"], &request) {
                Err(error) if Exit::of(&error) == Exit::Waiting && is_patient() => {
                    if std::mem::replace(&mut said, format!("{error:#}")) != said {
                        sayln!("{said}");
                    }
                    std::thread::sleep(Duration::from_secs(3));
                }
                answer => {
                    return serde_json::from_slice(&answer?)
                        .map_err(|_| anyhow!("cannot read the answer of {name}; use its version of quorate here"));
                }
            }
        }
    }

    /// Announces a change on a master and makes it, unless this is a dry run.
    pub(super) fn change(&self, name: &NodeName, what: &str, act: impl FnOnce() -> Result<()>) -> Result<()> {
        if self.args.dry_run {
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
