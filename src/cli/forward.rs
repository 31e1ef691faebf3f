//! `--on` and `--all`: runs `status`, `reboot` and `report` on masters, from the workstation.

use super::Exit;
use super::cluster::{self, LoginArgs};
use crate::ident::NodeName;
use crate::remote::ssh::Connection;
use crate::status::Status;
use crate::status::human;
use crate::{foreign, out};
use anyhow::{Context, Result, anyhow};
use quorate_base::{say, sayln, warnln};
use serde_json::{Map, Value, json};
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Servers spend many minutes in their firmware.
const BACK_WITHIN: Duration = Duration::from_secs(20 * 60);
const PAUSE: Duration = Duration::from_secs(3);

/// The masters on which a verb runs, in place of this host.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "From the workstation")]
pub(super) struct Targets {
    /// Run on this master, over SSH
    #[arg(long, value_name = "NAME", group = "remote", conflicts_with = "root")]
    on: Option<NodeName>,
    /// Run on every master, one after the other
    #[arg(long, group = "remote", conflicts_with = "root")]
    all: bool,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml", requires = "remote")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

impl Targets {
    /// Names retired certificates, if all masters are chosen and the CA directory lies beside the manifest.
    pub(super) fn remind_of_retired(&self) {
        if let (true, Ok((_, manifest))) = (self.all, cluster::manifest(&self.manifest)) {
            super::retired::remind(&self.manifest.with_file_name("pki"), &manifest, &self.login);
        }
    }

    /// Returns the chosen masters; none when the verb runs on this host.
    pub(super) fn masters(&self) -> Result<Option<Vec<Connection>>> {
        if !self.all && self.on.is_none() {
            return Ok(None);
        }
        let (_, manifest) = cluster::manifest(&self.manifest)?;
        Ok(Some(
            cluster::named(&manifest, self.on.as_slice())?.into_iter().map(|master| self.login.to(master)).collect(),
        ))
    }
}

/// Prints a line for each master, then the page of the one that is worst off. With `json`, the documents by name.
pub(super) fn status(masters: &[Connection], json: bool) -> Result<Exit> {
    use Exit::{Degraded, Down, Failed, Fine, Pending, Refused, Unexpected, Waiting};
    let rank = |exit: Exit| {
        [Down, Failed, Refused, Degraded, Unexpected, Waiting, Pending, Fine].iter().position(|one| *one == exit)
    };
    let (mut documents, mut pages, mut exits) = (Map::new(), Vec::new(), Vec::new());
    for master in masters {
        let (document, exit) =
            cluster::status(master).unwrap_or_else(|error| (json!({ "error": format!("{error:#}") }), Unexpected));
        match page(&document) {
            _ if json => {}
            Ok(page) => {
                if masters.len() > 1 {
                    sayln!("{}  {:<5}  {}", master.name, version(&document), page.lines().next().unwrap_or_default());
                }
                pages.push((rank(exit), page));
            }
            Err(error) => warnln!("{error:#}"),
        }
        documents.insert(master.name.to_string(), document);
        exits.push(exit);
    }
    if json {
        out::json(&documents);
    } else if let Some((_, page)) = pages.into_iter().min_by_key(|(rank, _)| *rank) {
        say!("{}{}", if masters.len() > 1 { "\n" } else { "" }, super::wrap::fitted(page));
    }
    Ok(exits.into_iter().min_by_key(|exit| rank(*exit)).unwrap_or(Unexpected))
}

/// Returns the version of quorate on a master. Releases before 0.4.0 do not report theirs.
fn version(document: &Value) -> String {
    foreign::line(document["version"].as_str().unwrap_or("<0.4"))
}

/// Renders a master's document by that master's own clock.
fn page(document: &Value) -> Result<String> {
    if let Some(error) = document["error"].as_str() {
        return Err(anyhow!("{error}"));
    }
    let status: Status =
        serde_json::from_value(document.clone()).context("cannot read a master's status; upgrade quorate here")?;
    let age = jiff::SignedDuration::from_secs(document["ageSeconds"].as_i64().unwrap_or_default());
    Ok(human::render(&status, status.at.checked_add(age)?, super::status::paint()))
}

/// Runs `command` on one master after the other, and waits until each is back.
#[expect(clippy::disallowed_methods, reason = "a face: it waits by the real clock")]
pub(super) fn reboot(masters: &[Connection], command: &[&str], wait: Duration) -> Result<Exit> {
    let boot =
        |master: &Connection| cluster::output(master, master.run(&["cat", "/proc/sys/kernel/random/boot_id"], &[])?);
    let boots = masters.iter().map(boot).collect::<Result<Vec<_>>>().context("no master was rebooted")?;
    for (master, before) in masters.iter().zip(boots) {
        sayln!("{}  rebooting", master.name);
        let limit = match master.show(command) {
            Ok(reply) if reply.code != 0 && reply.errors.is_empty() => return Ok(Exit::from_code(reply.code)),
            Ok(reply) => cluster::output(master, reply).map(|_| BACK_WITHIN)?,
            // The shutdown may end the connection before the exit code arrives.
            Err(error) => {
                warnln!("quorate: lost the connection to {error}");
                BACK_WITHIN.saturating_add(wait)
            }
        };
        // A master in maintenance never converges, so its etcd member decides.
        let votes = || {
            cluster::status(master)
                .is_ok_and(|(status, _)| status["etcd"]["state"] == "quorate" && status["phase"] != "converging")
        };
        let start = Instant::now();
        while !(boot(master).is_ok_and(|now| now != before) && votes()) {
            if start.elapsed() > limit {
                return Err(anyhow!("{} has not come back; look at its console", master.name)).context(Exit::Waiting);
            }
            std::thread::sleep(PAUSE);
        }
        sayln!("{}  is back after {} s", master.name, start.elapsed().as_secs());
    }
    Ok(Exit::Fine)
}

/// Saves the support bundle of each master that answers.
pub(super) fn report(masters: &[Connection], output: Option<&Path>) -> Exit {
    let save = |master: &Connection| -> Result<()> {
        let archive = cluster::output(master, master.run(&["quorate", "report", "--output", "-"], &[])?)?;
        let path =
            output.map_or_else(|| super::bundle::file_name(master.name.as_str(), super::status::now()), Path::to_owned);
        if path == Path::new("-") {
            out::raw(&archive);
            return Ok(());
        }
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(&archive))
            .with_context(|| format!("cannot write '{}'", foreign::path(&path)))?;
        sayln!("{}  {}", master.name, foreign::path(&path));
        Ok(())
    };
    let failures =
        masters.iter().filter_map(|master| save(master).err()).inspect(|error| warnln!("quorate: {error:#}"));
    if failures.count() == 0 { Exit::Fine } else { Exit::Unexpected }
}
