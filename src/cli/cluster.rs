//! The part that all verbs share which reach masters over SSH: options, the manifest, and waiting.

use super::{Exit, report};
use crate::foreign;
use crate::ident::NodeName;
use crate::manifest::host::joined;
use crate::manifest::{Manifest, Master};
use crate::remote::poll::{Poll, poll};
use crate::remote::ssh::Login;
use anyhow::{Context, Result, anyhow};
use quorate_base::sayln;
use std::path::{Path, PathBuf};
use std::time::Duration;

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
        Login { user: self.user.clone(), config: self.ssh_config.clone(), moves: Default::default() }
    }
}

/// Reads a valid manifest and its text.
pub(super) fn manifest(file: &Path) -> Result<(String, Manifest)> {
    match report::manifest(file)? {
        (bytes, Ok(parsed)) => Ok((String::from_utf8(bytes)?, parsed.manifest)),
        (_, Err(findings)) => {
            report::print(&findings);
            Err(anyhow!("correct '{}' as shown above", foreign::path(file))).context(report::exit_of(&findings))
        }
    }
}

/// Returns the masters that `names` lists; all of them for an empty list.
pub(super) fn named<'a>(manifest: &'a Manifest, names: &[NodeName]) -> Result<Vec<&'a Master>> {
    if let Some(name) = names.iter().find(|name| manifest.master(name).is_none()) {
        let known = joined(manifest.masters.iter().map(|master| &master.name), ", ");
        return Err(anyhow!("the manifest has no master '{name}'; it has {known}")).context(Exit::Usage);
    }
    Ok(manifest.masters.iter().filter(|master| names.is_empty() || names.contains(&master.name)).collect())
}

/// Repeats `attempt` while it ends as waiting, for at most `limit`, and prints each new reason.
pub(super) fn patiently<T>(limit: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let ask = |_| match attempt() {
        Err(error) if Exit::of(&error) == Exit::Waiting => Poll::Pending(format!("{error:#}"), Err(error)),
        ended => Poll::Ready(ended),
    };
    // Without a wait, the error is printed once, by the caller.
    let tell = |line: &str| {
        if !limit.is_zero() {
            sayln!("{line}");
        }
    };
    poll(limit, Duration::from_secs(1), tell, ask)
}
