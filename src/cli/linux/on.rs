//! `--on NAME` for the verbs that run unchanged on one master.

use crate::cli::cluster::LoginArgs;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{out, warnln};
use quorate_workstation::files::input;
use quorate_workstation::masters;
use quorate_workstation::remote::ssh::Login;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The options that stay on the workstation. Each takes a value.
const OWN: [&str; 4] = ["--on", "--manifest", "--user", "--ssh-config"];

/// The master on which a verb runs, in place of this host.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "From the workstation")]
pub(super) struct On {
    /// Run on this master, over SSH; other file names are then the master's
    #[arg(long, value_name = "NAME", global = true)]
    on: Option<NodeName>,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml", global = true)]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

impl On {
    /// Returns the manifest, the login, and the named master.
    pub(super) fn site(&self) -> (&Path, Login, Option<&NodeName>) {
        (&self.manifest, self.login.login(), self.on.as_ref())
    }

    /// Runs this command line on the named master, with `input`. Returns none if it is to run here.
    pub(super) fn forward(&self, input: impl FnOnce() -> Result<Vec<u8>>) -> Result<Option<Exit>> {
        let Some(name) = &self.on else { return Ok(None) };
        let manifest = input::host_list(&self.manifest)?;
        let master = masters::one(&manifest, &self.login.login(), name)?;
        let words = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
        let words = without_own(words);
        let reply = master.forward(&words, wait(&words), &input()?)?;
        out::raw(&reply.output);
        if !reply.errors.is_empty() {
            warnln!("{name}: {}", reply.errors);
        }
        Ok(Some(Exit::from_code(reply.code)))
    }
}

/// Returns the input of a verb that reads none.
pub(super) fn no_input() -> Result<Vec<u8>> {
    Ok(Vec::new())
}

/// Returns the value of `--wait`, or zero.
fn wait(words: &[String]) -> Duration {
    let mut parts = words.iter().flat_map(|word| word.splitn(2, '=')).skip_while(|part| *part != "--wait");
    parts.nth(1).and_then(|time| crate::cli::duration(time).ok()).unwrap_or_default()
}

fn without_own(mut words: impl Iterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        match word.split_once('=') {
            _ if word == "--" => kept.extend([word].into_iter().chain(words.by_ref())),
            Some((option, _)) if OWN.contains(&option) => {}
            None if OWN.contains(&word.as_str()) => drop(words.next()),
            _ => kept.push(word),
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_wait_is_found_in_both_spellings() {
        for (line, seconds) in [("begin --wait 180m", 10_800), ("begin --wait=90s --json", 90), ("begin", 0)] {
            assert_eq!(wait(&line.split(' ').map(String::from).collect::<Vec<_>>()).as_secs(), seconds, "{line}");
        }
    }

    #[test]
    fn only_the_workstations_options_are_removed() {
        let words =
            "maintenance --on m1 begin --user=ops --reason=--on --wait 0s -- --on x".split(' ').map(String::from);
        assert_eq!(without_own(words).join(" "), "maintenance begin --reason=--on --wait 0s -- --on x");
    }
}
