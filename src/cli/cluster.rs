//! The part that all verbs share which reach masters over SSH: options, the manifest, and waiting.

use super::{Exit, report};
use crate::foreign;
use crate::ident::NodeName;
use crate::manifest::host::joined;
use crate::manifest::{Manifest, Master};
use crate::remote::listing::{Listing, list};
use crate::remote::poll::{Poll, poll};
use crate::remote::ssh::Login;
use anyhow::{Context, Result, anyhow};
use quorate_base::{sayln, warnln};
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

/// Finds the masters that the cluster of `file` has now.
pub(super) fn listing(file: &Manifest, login: &Login, skip: &[NodeName]) -> Result<Listing> {
    let listing = list(login, file, skip);
    compare(file, &listing).map(|()| listing)
}

/// Refuses a listing with a master of another cluster, and names masters that differ from those of `file`.
pub(super) fn compare(file: &Manifest, listing: &Listing) -> Result<()> {
    let Manifest { voters: masters, generation, .. } = &listing.manifest;
    if let Some(Master { name, address, .. }) = masters.iter().find(|it| listing.foreign.contains(&it.address)) {
        let why = anyhow!(
            "the host at {address} is not {name}, but a master of another cluster; check your SSH configuration"
        );
        return Err(why).context(Exit::Refused);
    }
    let seats = |masters: &[Master]| masters.iter().map(|it| (it.name.clone(), it.address)).collect::<Vec<_>>();
    if seats(masters) != seats(&file.voters) {
        let names = joined(masters.iter().map(|master| &master.name), ", ");
        warnln!("note: your file differs from generation {generation}, which is in force; using its masters {names}");
    }
    Ok(())
}

/// Returns the connection to one master, which may be in the cluster, in `file`, or in both.
#[cfg(target_os = "linux")]
pub(super) fn one(file: &Manifest, login: &Login, name: &NodeName) -> Result<crate::remote::ssh::Connection> {
    if let Some(listed) = file.master(name) {
        let is_it = |found: &Manifest| {
            let is_other = |it: &Master| it.address == listed.address && it.name != *name;
            found.cluster_id == file.cluster_id && !found.voters.iter().any(is_other)
        };
        match login.to(listed).in_force() {
            Ok(Some(found)) if !is_it(&found.manifest) => {}
            Err(crate::remote::Error::Unreachable(_)) => {
                let now = list(login, file, std::slice::from_ref(name)).manifest;
                return Ok(login.to(now.master(name).unwrap_or(listed)));
            }
            _ => return Ok(login.to(listed)),
        }
    }
    Ok(login.to(named(&listing(file, login, &[])?.manifest, std::slice::from_ref(name))?[0]))
}

/// Returns the masters that `names` lists; all of them for an empty list.
pub(super) fn named<'a>(manifest: &'a Manifest, names: &[NodeName]) -> Result<Vec<&'a Master>> {
    if let Some(name) = names.iter().find(|name| manifest.master(name).is_none()) {
        let known = joined(manifest.voters.iter().map(|master| &master.name), ", ");
        return Err(anyhow!("the manifest has no master '{name}'; it has {known}")).context(Exit::Usage);
    }
    Ok(manifest.voters.iter().filter(|master| names.is_empty() || names.contains(&master.name)).collect())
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
