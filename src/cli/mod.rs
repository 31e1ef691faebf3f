//! The command line: one file per verb, one exit code per kind of answer.
//!
//! A verb is a struct of arguments and `run(args) -> Result<Exit>`. It prints its own report (for people, or with
//! `--json` for programs) and returns how it ended; an error travels up to `main`, the only place that prints an
//! error chain and the only place that exits. `anyhow` is used here and nowhere below.

mod apply;
#[cfg(target_os = "linux")]
mod at_boot;
#[cfg(target_os = "linux")]
pub mod backup;
#[cfg(target_os = "linux")]
pub mod bundle;
pub mod check;
mod cluster;
#[cfg(target_os = "linux")]
pub mod collect;
mod colour;
pub mod completions;
#[cfg(target_os = "linux")]
mod configure;
#[cfg(target_os = "linux")]
mod confirm;
mod consent;
#[cfg(target_os = "linux")]
mod console;
pub mod decrypted;
mod diff;
mod draft;
#[cfg(target_os = "linux")]
pub mod enrol;
#[cfg(target_os = "linux")]
pub mod etcd;
mod exit;
mod fetch;
mod folder;
#[cfg(target_os = "linux")]
mod forward;
mod git;
mod groups;
pub mod help;
#[cfg(target_os = "linux")]
pub mod image;
mod import;
pub mod init;
#[cfg(target_os = "linux")]
pub mod install;
pub mod kubeadm;
mod kubernetes;
#[cfg(target_os = "linux")]
pub mod maintenance;
#[cfg(target_os = "linux")]
pub mod man;
mod markdown;
#[cfg(target_os = "linux")]
mod migrate;
#[cfg(target_os = "linux")]
mod narrate;
mod next;
#[cfg(target_os = "linux")]
mod on;
pub mod pki;
#[cfg(target_os = "linux")]
pub mod plan;
mod poweroff;
#[cfg(target_os = "linux")]
mod preflight;
#[cfg(target_os = "linux")]
pub mod reboot;
#[cfg(target_os = "linux")]
mod receive;
#[cfg(target_os = "linux")]
pub mod reconcile;
mod recover;
mod recovery_keys;
mod report;
mod retired;
pub mod schema;
mod seed;
pub mod sign;
mod signed;
#[cfg(target_os = "linux")]
pub mod status;
#[cfg(target_os = "linux")]
mod terminal;
pub mod tolerance;
#[cfg(target_os = "linux")]
pub mod turn;
#[cfg(target_os = "linux")]
pub mod varlink;
pub mod verify;
#[cfg(target_os = "linux")]
mod watch;
mod wipe;
mod wrap;

pub use exit::Exit;

use crate::out;
use clap::{FromArgMatches, Parser, Subcommand};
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
    Init(init::InitArgs),
    /// Make the cluster match the manifest: with --key, plan, issue, sign, deliver and wait
    Apply(apply::ApplyArgs),
    /// Replace the manifest file by the one in force
    Fetch(fetch::FetchArgs),
    /// After a lost quorum, draft the recovery from a survivor, a snapshot or a backup
    Recover(recover::RecoverArgs),
    /// Shut the whole site down in order, as for a power failure
    Poweroff(poweroff::PoweroffArgs),
    /// Destroy the keys and data on a server that has left the cluster
    Wipe(wipe::WipeArgs),
    /// Print the manifest of an existing cluster, or of its keepalived.conf; changes nothing
    Import(import::ImportArgs),
    #[cfg(target_os = "linux")]
    /// Take the VIP and etcd over from the software that runs them, or give them back
    Migrate(migrate::MigrateArgs),
    #[cfg(target_os = "linux")]
    /// Test the ports and VRRP between the masters, and print firewall commands for what is blocked
    Preflight(preflight::PreflightArgs),
    /// Validate a manifest offline
    Check(check::CheckArgs),
    /// Show the effects and risks of a new manifest
    Diff(diff::DiffArgs),
    /// Write each master's seed volume, or its cloud-init user-data
    Seed(seed::SeedArgs),
    /// Turn the manifest into the next generation, with the id of the running etcd cluster
    Next(next::NextArgs),
    #[cfg(target_os = "linux")]
    /// Take a delivery of 'quorate apply' from standard input
    #[command(hide = true)]
    Receive(receive::ReceiveArgs),
    #[cfg(target_os = "linux")]
    /// Apply spec.host (quorate-host.service)
    #[command(hide = true)]
    Configure,
    /// Print the JSON Schema of a manifest, a plan or a status
    Schema(schema::SchemaArgs),
    #[cfg(target_os = "linux")]
    /// Install quorate into an operating system tree, when building an image
    Install(install::InstallArgs),
    /// Create the cluster CA and issue the masters' certificates
    Pki(pki::PkiArgs),
    #[cfg(target_os = "linux")]
    /// Print this host's certificate signing request
    Enrol(enrol::EnrolArgs),
    /// Print a kubeadm configuration for the VIP and etcd
    Kubeadm(kubeadm::KubeadmArgs),
    /// Set up, configure, renew and upgrade Kubernetes' control plane with kubeadm
    Kubernetes(kubernetes::KubernetesArgs),
    #[cfg(target_os = "linux")]
    /// Print what reconcile would do on this host, what is blocked, and why; changes nothing
    Plan(plan::PlanArgs),
    #[cfg(target_os = "linux")]
    /// Fetch manifests from attached volumes and from the source on the kernel command line
    Collect(collect::CollectArgs),
    #[cfg(target_os = "linux")]
    /// Configure this host to match the manifest
    Reconcile(reconcile::ReconcileArgs),
    #[cfg(target_os = "linux")]
    /// Show the health of this host and the cluster, with remedies
    Status(status::StatusArgs),
    #[cfg(target_os = "linux")]
    /// Show the reboot lock and whether this master may reboot, or release a stuck lock
    Turn(turn::TurnArgs),
    #[cfg(target_os = "linux")]
    /// Reboot this master as soon as the cluster can spare it, after evicting its pods
    Reboot(reboot::RebootArgs),
    #[cfg(target_os = "linux")]
    /// Keep the VIP and etcd's leadership away from this master during maintenance
    Maintenance(maintenance::MaintenanceArgs),
    #[cfg(target_os = "linux")]
    /// Inspect and maintain etcd, without etcdctl
    Etcd(etcd::EtcdArgs),
    #[cfg(target_os = "linux")]
    /// Take backups of etcd, and fetch, check, decrypt and rehearse them on the workstation
    Backup(backup::BackupArgs),
    #[cfg(target_os = "linux")]
    /// Download and install the manifest's image, or check a rollback
    Image(image::ImageArgs),
    #[cfg(target_os = "linux")]
    /// Create a support bundle: one archive about this host, with what looks like a secret redacted
    Report(bundle::ReportArgs),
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
    #[cfg(target_os = "linux")]
    /// Write the manual pages into a directory
    Man(man::ManArgs),
    #[cfg(target_os = "linux")]
    /// Answer Varlink calls on standard input (quorate-varlink.socket)
    #[command(hide = true)]
    Varlink(varlink::VarlinkArgs),
}

/// Reads the command line and runs the verb.
///
/// # Errors
/// As [`Cli::run`]. What is wrong with the command line is printed here, and is an answer.
pub fn run(version: &'static str) -> anyhow::Result<Exit> {
    match groups::command().version(version).try_get_matches().and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli.run(),
        // Help and version are answers like any other: they go where answers go.
        Err(answer) if !answer.use_stderr() => {
            let text = answer.render();
            let painted = colour::wanted(&std::io::stdout());
            if painted {
                out::print(format_args!("{}", text.ansi()))
            } else {
                out::print(format_args!("{text}"))
            }
            Ok(Exit::Fine)
        }
        Err(mistake) => {
            let text = mistake.render();
            let painted = colour::wanted(&std::io::stderr());
            if painted {
                out::warn(format_args!("{}", text.ansi()))
            } else {
                out::warn(format_args!("{text}"))
            }
            Ok(Exit::Usage)
        }
    }
}

/// Prints what clap wrote, painted for a terminal.
fn shown(text: &clap::builder::StyledStr) {
    let painted = colour::wanted(&std::io::stdout());
    if painted { out::print(format_args!("{}", text.ansi())) } else { out::print(format_args!("{text}")) }
}

impl Cli {
    /// Runs the verb.
    ///
    /// # Errors
    /// Those of the verb; [`Exit::of`] tells how the process ends.
    pub fn run(self) -> anyhow::Result<Exit> {
        match self.verb {
            Verb::Init(args) => init::run(&args),
            Verb::Import(args) => import::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Migrate(args) => migrate::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Preflight(args) => preflight::run(&args),
            Verb::Check(args) => check::run(&args),
            Verb::Diff(args) => diff::run(&args),
            Verb::Seed(args) => seed::run(&args),
            Verb::Next(args) => next::run(&args),
            Verb::Apply(args) => apply::run(&args),
            Verb::Fetch(args) => fetch::run(&args),
            Verb::Recover(args) => recover::run(&args),
            Verb::Poweroff(args) => poweroff::run(&args),
            Verb::Wipe(args) => wipe::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Receive(args) => receive::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Configure => configure::run(),
            Verb::Schema(args) => schema::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Install(args) => install::run(&args),
            Verb::Pki(args) => pki::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Enrol(args) => enrol::run(&args),
            Verb::Kubeadm(args) => kubeadm::run(&args),
            Verb::Kubernetes(args) => kubernetes::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Plan(args) => plan::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Collect(args) => collect::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Reconcile(args) => reconcile::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Status(args) => status::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Turn(args) => turn::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Reboot(args) => reboot::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Maintenance(args) => maintenance::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Etcd(args) => etcd::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Backup(args) => backup::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Image(args) => image::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Report(args) => bundle::run(&args),
            Verb::Sign(args) => sign::run(&args),
            Verb::Verify(args) => verify::run(&args),
            Verb::Tolerance(args) => tolerance::run(&args),
            Verb::Help(args) => help::run(&args),
            Verb::Completions(args) => completions::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Man(args) => man::run(&args),
            #[cfg(target_os = "linux")]
            Verb::Varlink(args) => varlink::run(&args),
        }
    }
}

/// Returns a span of time as people write it: `90s`, `10m`.
fn duration(text: &str) -> Result<Duration, String> {
    let span: jiff::SignedDuration =
        text.parse().map_err(|_| format!("'{text}' is not a time; write a number with a unit, such as 90s or 10m"))?;
    Duration::try_from(span).map_err(|_| format!("'{text}' is negative"))
}
