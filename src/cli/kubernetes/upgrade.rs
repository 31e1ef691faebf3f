//! `quorate kubernetes upgrade`.

use super::options::CommonArgs;
use anyhow::Result;
use quorate_base::ident::NodeName;
use quorate_base::sayln;
use quorate_model::kubernetes::Node;
use quorate_model::kubernetes::version::Version;
use quorate_workstation::kubernetes::config::Checker;
use quorate_workstation::kubernetes::masters::read;
use quorate_workstation::kubernetes::{config, upgrade};
use quorate_workstation::workers::Workers;
use std::path::PathBuf;

/// Arguments of `quorate kubernetes upgrade`.
#[derive(Debug, clap::Args)]
pub(super) struct UpgradeArgs {
    /// The release to upgrade to, such as v1.34.3
    #[arg(value_name = "VERSION")]
    to: Version,
    /// That release's kubeadm for the masters' processor [default: the one installed on each master]
    #[arg(long, value_name = "FILE")]
    kubeadm: Option<PathBuf>,
    /// A file with kubeadm's UpgradeConfiguration
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Go on without this worker; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    #[command(flatten)]
    roll: crate::cli::cluster::RollArgs,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &UpgradeArgs) -> Result<()> {
    let (mut masters, to) = (args.common.masters()?, args.to);
    config::load(&mut masters, args.config.as_deref(), Checker::Quorate)?;
    let kubeadm = args.kubeadm.as_deref().map(read).transpose()?;
    let options = args.roll.options(&args.skip);
    let workers = Workers::of(&masters, &options)?;
    let upload = |name: &NodeName| Ok(masters.to(name)?.upload_kubeadm(kubeadm.as_deref().unwrap_or_default())?);
    let mut steps = upgrade::steps(&masters, to, kubeadm.is_some().then_some(&upload))?;
    workers.add_upgrade(&mut steps, to, kubeadm.clone())?;
    steps.run(masters.is_dry_run)?;
    if !masters.is_dry_run {
        advise(&workers.nodes()?, to);
    }
    Ok(())
}

fn advise(nodes: &[Node], to: Version) {
    sayln!("The control plane runs {to} on every master.");
    let older = nodes.iter().filter(|node| node.kubelet < Some(to)).count();
    if older > 0 {
        sayln!("{older} of {} nodes have an older kubelet. Next:", nodes.len());
        sayln!("  - On the image: build one with {to}, and apply its 'spec.image'.");
        sayln!("  - With packages: 'make packages KUBERNETES={to}', then 'quorate apply --key KEY --packages DIR'.");
        sayln!("  - With your own kubelet: the manual's \"Upgrade Kubernetes\" has the steps.");
    }
}
