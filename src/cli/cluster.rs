//! The part that all verbs share which reach masters over SSH: options, and the questions that they ask.

use super::{Exit, report};
use crate::foreign;
use crate::ident::NodeName;
use crate::manifest::host::joined;
use crate::manifest::parse::parse_in_force;
use crate::manifest::{Manifest, Master};
use crate::remote::ssh::{Connection, Login, Reply};
use anyhow::{Context, Result, anyhow};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The options of the SSH login.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct LoginArgs {
    /// Account on the masters; any other than root needs sudo without a password
    #[arg(long, value_name = "NAME", default_value = "root")]
    user: String,
    /// SSH configuration file, in place of ~/.ssh/config
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
}

impl LoginArgs {
    /// Returns the connection to `master`.
    pub(super) fn to(&self, master: &Master) -> Connection {
        let login = Login { user: self.user.clone(), config: self.ssh_config.clone() };
        Connection { login, name: master.name.clone(), address: master.address, known_as: None }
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

/// Returns the output of a command that succeeded; a failure keeps its exit code.
pub(super) fn output(master: &Connection, reply: Reply) -> Result<Vec<u8>> {
    if reply.code == 0 {
        return Ok(reply.output);
    }
    let exit = Exit::from_code(reply.code);
    let cause = reply.errors.trim_start_matches("quorate: ").trim_start_matches(&format!("{exit}: "));
    Err(anyhow!("{} ({}): {cause}", master.name, master.address)).context(exit)
}

/// Returns the manifest in force on `master`.
pub(super) fn in_force(master: &Connection) -> Result<Option<Manifest>> {
    let read = r#"[ ! -e "$0" ] || cat "$0""#;
    let bytes =
        output(master, master.run(&["sh", "-c", read, "/var/lib/quorate/manifests/current/manifest.yaml"], &[])?)?;
    if bytes.is_empty() {
        return Ok(None);
    }
    match parse_in_force(master.name.as_str(), &bytes) {
        Ok(parsed) => Ok(Some(parsed.manifest)),
        Err(findings) => {
            Err(anyhow!("cannot read the manifest in force on {}; upgrade quorate here: {findings}", master.name))
        }
    }
}

/// Returns the status document of `master`, and the exit code that goes with it.
pub(super) fn status(master: &Connection) -> Result<(Value, Exit)> {
    let reply = master.run(&["quorate", "status", "--json"], &[])?;
    let status =
        foreign::json(&reply.output).map_err(|_| anyhow!("{} has no status: {}", master.name, reply.errors))?;
    Ok((status, Exit::from_code(reply.code)))
}
