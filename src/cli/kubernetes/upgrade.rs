//! `quorate kubernetes upgrade`.

use super::options::CommonArgs;
use anyhow::Result;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Node, Step, Survey, Upgrade, Work, plan};
use quorate_workstation::kubernetes::config;
use quorate_workstation::kubernetes::config::Checker;
use quorate_workstation::kubernetes::masters::{Masters, read};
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
    let surveys = masters.survey()?;
    let members = plan::order(&surveys, Work::Upgrade)?;
    let nodes: Vec<Node> = masters.ask(&members[members.len() - 1].name, Step::Nodes)?;
    let left = plan::upgrade(&surveys, &nodes, to)?;
    if let Some(warning) = to.untested() {
        warnln!("{warning}");
    }
    let upgrade = Upgrade { to, is_first: false, is_uploaded: kubeadm.is_some() };
    let upload = |name| -> Result<()> {
        match &kubeadm {
            Some(program) => Ok(masters.to(name)?.upload_kubeadm(program)?),
            None => Ok(()),
        }
    };
    // An interrupted master is finished alone: kubeadm's checks on the others fail while it is not Ready.
    let mut is_first = left.len() == surveys.len();
    let mut needs_backup = !left.iter().any(|master| master.resumes(to));
    for batch in left.chunk_by(|master, _| !master.resumes(to)) {
        for Survey { name, .. } in batch.iter().copied() {
            let prepare = || upload(name).and_then(|()| masters.ask(name, Step::Prepare(upgrade)));
            masters.change(name, &format!("check the upgrade and pull the images of {to}"), prepare)?;
        }
        for Survey { name, .. } in batch.iter().copied() {
            if std::mem::take(&mut needs_backup) {
                back_up(&masters, name)?;
            }
            let step = Step::Upgrade(Upgrade { is_first: std::mem::take(&mut is_first), ..upgrade });
            masters.change(name, &format!("upgrade the control plane to {to}"), || masters.ask(name, step))?;
        }
    }
    if args.common.dry_run {
        left.is_empty().then(|| advise(&nodes, to));
        return Ok(());
    }
    let prepared = workers.upgrade(to, kubeadm);
    advise(&if masters.manifest.workers.is_empty() { nodes } else { workers.nodes().unwrap_or(nodes) }, to);
    prepared
}

fn back_up(masters: &Masters, name: &NodeName) -> Result<()> {
    if masters.to(name)?.status().is_ok_and(|it| !it.summary.takes_backups()) {
        return masters.save_snapshot(name);
    }
    masters.change(name, "take a backup", || {
        let is_taken = masters.to(name)?.take_backup()?;
        anyhow::ensure!(is_taken, "{name} took no backup; 'quorate backup take' there says why");
        Ok(())
    })
}

fn advise(nodes: &[Node], to: Version) {
    sayln!("The control plane runs {to} on every master.");
    let older = nodes.iter().filter(|node| node.kubelet < Some(to)).count();
    if older > 0 {
        sayln!("{older} of {} nodes have an older kubelet. Next:", nodes.len());
        sayln!("  - Hosts on the image: build an image with {to} and apply its 'spec.image'; that drains them.");
        sayln!("  - Hosts with quorate-kubernetes: 'make packages KUBERNETES={to}', then 'quorate apply --key KEY");
        sayln!("    --packages DIR'; that drains them.");
        sayln!(
            "  - Masters with your own kubelet, one at a time: 'kubectl drain NAME --ignore-daemonsets', install the"
        );
        sayln!("    new kubeadm, kubelet and kubectl, 'quorate reboot --on NAME', 'kubectl uncordon NAME'.");
        sayln!("  - Listed workers with your own kubelet: install it without restarting it, and repeat this command.");
        sayln!("  - Other workers: 'kubeadm upgrade node', then drain, install and restart kubelet, and uncordon.");
    }
}
