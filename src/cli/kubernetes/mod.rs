//! `quorate kubernetes …`: sets up, changes, renews and upgrades kubeadm's control plane from the workstation.

mod config;
mod configure;
mod follow;
#[cfg(target_os = "linux")]
mod host;
mod kubeconfig;
mod masters;
mod renew;
pub(super) mod retire;
mod up;
mod upgrade;

pub(super) use follow::{join, readdress, restart, restart_recovered};
pub(super) use masters::Masters;
pub(super) use up::restore;

use super::Exit;
use crate::kubernetes::Error;
use crate::kubernetes::settings::Settings;
use crate::manifest::Manifest;
use anyhow::Result;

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
    /// Create the cluster with kubeadm, and join every master that is not part of it
    Up(up::UpArgs),
    /// Add the cluster to your kubeconfig, with a new administrator's certificate
    Kubeconfig(kubeconfig::KubeconfigArgs),
    /// Change the flags, files, certificate names and addresses of the running control plane, one master at a time
    Configure(configure::ConfigureArgs),
    /// Renew kubeadm's certificates and restart the control plane, one master at a time
    Renew(renew::RenewArgs),
    /// Upgrade the control plane, one master at a time
    Upgrade(upgrade::UpgradeArgs),
    #[cfg(target_os = "linux")]
    /// Carry out one request of the workstation from standard input
    #[command(hide = true)]
    Step(host::HostArgs),
    #[cfg(target_os = "linux")]
    /// Renew this master's certificates if they are due (quorate-kubernetes.service)
    #[command(hide = true)]
    Tend(host::HostArgs),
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
        #[cfg(target_os = "linux")]
        Verb::Step(args) => host::step(args),
        #[cfg(target_os = "linux")]
        Verb::Tend(args) => host::tend(args),
    };
    done.map(|()| Exit::Fine).map_err(classed)
}

fn classed(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(Error::Refused(_)) => error.context(Exit::Refused),
        Some(Error::Failed(_)) => error.context(Exit::Failed),
        Some(Error::Waiting(_)) => error.context(Exit::Waiting),
        None => error,
    }
}

/// Returns the settings that follow from the manifest.
fn generated(manifest: &Manifest) -> Result<Settings, Error> {
    if manifest.api.is_none() {
        return Err(Error::Refused(
            "the manifest has no 'spec.api'; add 'api: { renew: true, hardened: true, service: vip }', then run 'quorate apply --key KEY'".into(),
        ));
    }
    Settings::read(&super::kubeadm::configuration(manifest, None))
}
