//! `quorate kubernetes …`: sets up, changes, renews and upgrades kubeadm's control plane from the workstation.

mod configure;
mod kubeconfig;
mod options;
mod renew;
mod up;
mod upgrade;

use super::linux;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_workstation::kubernetes::with_exit_code;

/// Arguments of `quorate kubernetes`.
#[derive(Debug, clap::Args)]
#[command(arg_required_else_help = true, disable_help_subcommand = true, after_help = EXIT_CODES)]
pub struct KubernetesArgs {
    #[command(subcommand)]
    verb: Verb,
}

const EXIT_CODES: &str = "Exit codes: 0 done, 3 refused, 8 a step failed, 75 --wait is over. After an interruption, \
                          run the same command again.";

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Create the cluster with kubeadm, and join every master and worker that is not part of it
    Up(up::UpArgs),
    /// Add the cluster to your kubeconfig, with a new administrator's certificate
    Kubeconfig(kubeconfig::KubeconfigArgs),
    /// Change the flags, files, certificate names and addresses of the running control plane, one master at a time
    Configure(configure::ConfigureArgs),
    /// Renew kubeadm's certificates and restart the control plane, one master at a time
    Renew(renew::RenewArgs),
    /// Upgrade the control plane, one master at a time, and prepare the workers
    Upgrade(upgrade::UpgradeArgs),
    #[command(flatten)]
    Linux(linux::kubernetes::Verb),
}

/// Runs the verb.
///
/// # Errors
/// A master cannot be reached, or a step is refused or fails.
pub fn run(args: &KubernetesArgs) -> Result<Exit> {
    let done = match &args.verb {
        Verb::Up(args) => up::run(args),
        Verb::Kubeconfig(args) => kubeconfig::run(args),
        Verb::Configure(args) => configure::run(args),
        Verb::Renew(args) => renew::run(args),
        Verb::Upgrade(args) => upgrade::run(args),
        Verb::Linux(verb) => verb.run(),
    };
    done.map(|()| Exit::Fine).map_err(with_exit_code)
}
