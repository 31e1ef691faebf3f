//! The command line, with one file for each verb. It reads arguments and prints, and may use every package.
//!
//! A verb is a struct of arguments and `run(args) -> Result<Exit>`. It prints its own report, as text or with `--json`.
//! Errors go up to `main`, the only place that prints an error chain or exits.

mod apply;
pub mod check;
mod cluster;
pub mod completions;
mod destroy;
mod diff;
mod fetch;
mod groups;
pub mod help;
mod import;
pub mod init;
pub mod kubeadm;
mod kubernetes;
#[cfg_attr(not(target_os = "linux"), path = "not_linux.rs")]
pub mod linux;
mod markdown;
mod next;
pub mod pki;
mod poweroff;
mod recover;
pub mod schema;
mod seed;
pub mod sign;
mod signers;
pub mod tolerance;
pub mod verify;
mod wipe;
mod wrap;

use clap::builder::StyledStr;
use clap::{FromArgMatches, Parser, Subcommand};
use quorate_base::exit::Exit;
use quorate_base::{colour, out, say};
use std::time::Duration;

/// Sets up and maintains Kubernetes masters (VIP, etcd and control plane) from one signed manifest, and refuses changes
/// that could cost the quorum.
#[derive(Debug, Parser)]
#[command(
    name = "quorate",
    version,
    max_term_width = 110,
    arg_required_else_help = true,
    disable_help_subcommand = true
)]
pub struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

/// The verbs of quorate.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Print the manifest of a new cluster
    Init(Box<init::InitArgs>),
    /// Make the cluster match the manifest: with --key, plan, issue, sign, deliver and wait
    Apply(apply::ApplyArgs),
    /// Replace the manifest file by the one in force
    Fetch(fetch::FetchArgs),
    /// List the administrators' keys, or add or remove one
    Signers(signers::SignersArgs),
    /// After a lost quorum, draft the recovery from a survivor, a snapshot or a backup
    Recover(recover::RecoverArgs),
    /// Shut the whole site down in order, as for a power failure
    Poweroff(poweroff::PoweroffArgs),
    /// Destroy the keys and data on a server that has left the cluster
    Wipe(wipe::WipeArgs),
    /// Remove a whole trial cluster from its hosts
    Destroy(destroy::DestroyArgs),
    /// Print the manifest of an existing cluster, or of its keepalived.conf; changes nothing
    Import(import::ImportArgs),
    /// Validate a manifest offline
    Check(check::CheckArgs),
    /// Show the effects and risks of a new manifest
    Diff(diff::DiffArgs),
    /// Write each master's seed volume, or its cloud-init user-data
    Seed(seed::SeedArgs),
    /// Turn the manifest into the next generation, with the id of the running etcd cluster
    Next(next::NextArgs),
    /// Print the JSON Schema of a manifest, a plan or a status
    Schema(schema::SchemaArgs),
    /// Create the cluster CA and issue the masters' certificates
    Pki(pki::PkiArgs),
    /// Print a kubeadm configuration for the VIP and etcd
    Kubeadm(kubeadm::KubeadmArgs),
    /// Set up, configure, renew and upgrade Kubernetes' control plane with kubeadm
    Kubernetes(kubernetes::KubernetesArgs),
    /// Check a manifest and sign it, as 'ssh-keygen -Y sign -n quorate-manifest' does
    Sign(sign::SignArgs),
    /// Check a manifest's signatures against a list of allowed signers
    Verify(verify::VerifyArgs),
    /// Show how many masters may fail for each cluster size
    Tolerance(tolerance::ToleranceArgs),
    /// Explain a command, a code, or a topic: tolerance, trust, genesis, recovery
    Help(help::HelpArgs),
    /// Print the completion script of a shell
    Completions(completions::CompletionsArgs),
    #[command(flatten)]
    Linux(linux::Verb),
}

/// Reads the command line and runs the verb.
///
/// # Errors
/// Those of the verb; [`quorate_workstation::exit::of`] tells how the process ends. What is wrong with the command line
/// is printed here, and is an answer.
pub fn run(version: &'static str) -> anyhow::Result<Exit> {
    match groups::command().version(version).try_get_matches().and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli.verb.run(),
        // Help and version are answers like any other: they go where answers go.
        Err(answer) if !answer.use_stderr() => {
            shown(&answer.render());
            Ok(Exit::Fine)
        }
        Err(mistake) => {
            out::warn(format_args!("{}", painted(&mistake.render(), &std::io::stderr())));
            Ok(Exit::Usage)
        }
    }
}

/// Prints what clap wrote, painted for a terminal.
fn shown(text: &StyledStr) {
    say!("{}", painted(text, &std::io::stdout()));
}

fn painted(text: &StyledStr, stream: &impl std::io::IsTerminal) -> String {
    if colour::wanted(stream) { text.ansi().to_string() } else { text.to_string() }
}

impl Verb {
    fn run(self) -> anyhow::Result<Exit> {
        match self {
            Verb::Init(args) => init::run(&args),
            Verb::Import(args) => import::run(&args),
            Verb::Check(args) => check::run(&args),
            Verb::Diff(args) => diff::run(&args),
            Verb::Seed(args) => seed::run(&args),
            Verb::Next(args) => next::run(&args),
            Verb::Apply(args) => apply::run(&args),
            Verb::Fetch(args) => fetch::run(&args),
            Verb::Signers(args) => signers::run(&args),
            Verb::Recover(args) => recover::run(&args),
            Verb::Poweroff(args) => poweroff::run(&args),
            Verb::Wipe(args) => wipe::run(&args),
            Verb::Destroy(args) => destroy::run(&args),
            Verb::Schema(args) => schema::run(&args),
            Verb::Pki(args) => pki::run(&args),
            Verb::Kubeadm(args) => kubeadm::run(&args),
            Verb::Kubernetes(args) => kubernetes::run(&args),
            Verb::Sign(args) => sign::run(&args),
            Verb::Verify(args) => verify::run(&args),
            Verb::Tolerance(args) => tolerance::run(&args),
            Verb::Help(args) => help::run(&args),
            Verb::Completions(args) => completions::run(&args),
            Verb::Linux(verb) => verb.run(),
        }
    }
}

/// Returns a span of time as people write it: `90s`, `10m`.
fn duration(text: &str) -> Result<Duration, String> {
    let span: jiff::SignedDuration =
        text.parse().map_err(|_| format!("'{text}' is not a time; write a number with a unit, such as 90s or 10m"))?;
    Duration::try_from(span).map_err(|_| format!("'{text}' is negative"))
}
