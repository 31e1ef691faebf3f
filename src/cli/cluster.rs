//! The part that all verbs share which reach masters over SSH: options, the manifest, and waiting.

use quorate_workstation::remote::ssh::Login;
use std::path::PathBuf;

/// The options of the SSH login.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct LoginArgs {
    /// Account on the masters; any other than root needs sudo without a password
    #[arg(long, value_name = "NAME", default_value = "root", global = true)]
    user: String,
    /// SSH configuration file, in place of ~/.ssh/config
    #[arg(long, value_name = "FILE", global = true)]
    ssh_config: Option<PathBuf>,
}

impl LoginArgs {
    pub(super) fn login(&self) -> Login {
        Login { user: self.user.clone(), config: self.ssh_config.clone(), ..Login::default() }
    }

    /// Returns the login that also offers the signing key, unless that comes from a pipe.
    pub(super) fn login_with(&self, key: Option<&PathBuf>) -> Login {
        Login { key: key.filter(|key| key.is_file() && !key.starts_with("/dev")).cloned(), ..self.login() }
    }
}

/// The option `--parallel`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct RollArgs {
    /// Most workers to drain and reboot at once [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    parallel: Option<u16>,
}

impl RollArgs {
    pub(super) fn options(&self, skip: &[quorate_base::ident::NodeName]) -> quorate_workstation::workers::Options {
        quorate_workstation::workers::Options { parallel: self.parallel, skip: skip.to_vec(), approved: None }
    }
}
