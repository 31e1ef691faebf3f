//! `quorate kubernetes configure`.

use super::options::{CommonArgs, FileArgs};
use anyhow::Result;
use quorate_base::warnln;
use quorate_model::kubernetes::change::Reach;
use quorate_model::kubernetes::settings::{KUBELET, PROXY};
use quorate_workstation::kubernetes::config;
use quorate_workstation::kubernetes::config::Checker;
use quorate_workstation::kubernetes::configure::configure;
use std::path::PathBuf;

/// Arguments of `quorate kubernetes configure`.
#[derive(Debug, clap::Args)]
pub(super) struct ConfigureArgs {
    /// Your kubeadm settings, with all your flags for the three components [default: the cluster's stored settings]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    files: FileArgs,
    /// Go on although edits by hand to the static pods are lost
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &ConfigureArgs) -> Result<()> {
    let mut masters = args.common.masters()?;
    config::load(&mut masters, args.config.as_deref(), Checker::Kubeadm)?;
    for (kind, map) in [(KUBELET, "kubelet-config"), (PROXY, "kube-proxy")] {
        if masters.settings.0.contains_key(kind) {
            warnln!(
                "note: 'configure' does not apply {kind}; to change it, edit the ConfigMap {map} as kubeadm describes"
            );
        }
    }
    if masters.settings.0.values().any(|document| document.get("nodeRegistration").is_some()) {
        warnln!("note: 'nodeRegistration' applies only to masters that join later");
    }
    configure(&mut masters, Reach::Settings, &args.files.file, args.overwrite)
}
