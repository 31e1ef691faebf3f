//! The options that several verbs of `quorate kubernetes` share.

use crate::cli::cluster::LoginArgs;
use crate::cli::duration;
use anyhow::Result;
use quorate_workstation::kubernetes::masters::Masters;
use std::path::PathBuf;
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
    pub(super) manifest: PathBuf,
    #[command(flatten)]
    pub(super) login: LoginArgs,
}

impl CommonArgs {
    pub(super) fn masters(&self) -> Result<Masters> {
        Masters::open(&self.manifest, &self.login.login(), self.wait, self.dry_run)
    }
}

/// The option `--file`.
#[derive(Debug, clap::Args)]
pub(super) struct FileArgs {
    /// Copy this file to each master, to the path that a flag gives for its name, or to PATH; may be repeated
    #[arg(long, value_name = "FILE[=PATH]")]
    pub(super) file: Vec<String>,
}
