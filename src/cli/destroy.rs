//! `quorate destroy`: removes a whole trial cluster from its hosts.

use super::cluster::LoginArgs;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_workstation::destroy::{self, Options};
use std::path::PathBuf;

/// Arguments of `quorate destroy`.
#[derive(Debug, clap::Args)]
#[command(after_help = "For hosts with packages. Data and keys are renamed, on the hosts and in this folder.\n\n\
    Exit codes: 0 removed, 3 refused and nothing changed, 8 not finished.")]
pub struct DestroyArgs {
    /// The cluster's manifest
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// The cluster's name, in place of the question at the terminal
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Go on without this master or worker, which is down; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    /// Directory of the cluster CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

pub fn run(DestroyArgs { manifest, name, skip, dir, login }: &DestroyArgs) -> Result<Exit> {
    destroy::run(&Options { manifest, pki: dir, name: name.as_deref(), skip, login: login.login() })
        .map(|()| Exit::Fine)
}
