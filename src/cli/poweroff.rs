//! `quorate poweroff`: shuts a whole site down in order.

use super::cluster::LoginArgs;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_workstation::poweroff::{self, Options};
use std::path::PathBuf;

/// Arguments of `quorate poweroff`.
#[derive(Debug, clap::Args)]
#[command(after_help = "It takes no lock, needs no quorum and evicts no pod. Once begun, it cannot be cancelled.\n\n\
    Exit codes: 0 every host stopped in order and no longer answers, 8 some did not, and are named.")]
pub struct PoweroffArgs {
    /// Confirm that the whole cluster goes down
    #[arg(long, required_unless_present = "dry_run")]
    yes: bool,
    /// Also power off the nodes that the manifest does not list, with the same SSH login
    #[arg(long)]
    workers: bool,
    /// Log in to each host, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

pub fn run(args: &PoweroffArgs) -> Result<Exit> {
    poweroff::run(&args.manifest, &args.login.login(), Options { workers: args.workers, dry_run: args.dry_run })
}
