//! `quorate kubernetes up`.

use super::options::{CommonArgs, FileArgs};
use anyhow::Result;
use quorate_workstation::backups;
use quorate_workstation::kubernetes::masters::Masters;
use quorate_workstation::kubernetes::up::{Options, set_up};
use quorate_workstation::remote::cluster::Cluster;
use quorate_workstation::workers::{self, Folder, Scope, Workers};
use std::path::PathBuf;

/// Arguments of `quorate kubernetes up`.
#[derive(Debug, clap::Args)]
pub(super) struct UpArgs {
    /// Your own kubeadm settings, as for 'kubeadm init --config'; the masters remember them
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    files: FileArgs,
    /// Your CNI plugin's YAML: apply it, then wait for Ready masters and CoreDNS; may be repeated
    #[arg(long, value_name = "FILE")]
    cni: Vec<PathBuf>,
    /// Let pods run on the masters, with memory reserved for etcd; the masters remember it
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    schedulable: Option<bool>,
    /// After a restore of etcd: kubernetes-keys.json from 'quorate backup decrypt'
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &UpArgs) -> Result<()> {
    let UpArgs { config, files, cni, schedulable, keys, common } = args;
    let (config, keys) = (config.as_deref(), keys.as_deref());
    let join = |masters: &Masters| {
        Workers::of(masters, &workers::Options::default())?.converge(Scope::Join, Folder::default())
    };
    let options =
        Options { config, files: &files.file, cni, schedulable: *schedulable, keys, join_workers: Some(&join) };
    let masters = common.masters()?;
    let manifest = masters.manifest.clone();
    set_up(masters, &options)?;
    if !common.dry_run {
        // Until now, no backup had Kubernetes' keys.
        let cluster = Cluster::observe(&common.login.login(), &manifest, &[])?;
        backups::secure(&common.manifest, &cluster);
    }
    Ok(())
}
