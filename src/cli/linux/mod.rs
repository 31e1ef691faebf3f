//! The verbs that need Linux: those of a master, and those of the workstation that need the master's package, such
//! as `status --all` and `backup decrypt`.

pub mod backup;
pub mod bundle;
pub mod collect;
pub mod configure;
pub mod confirm;
pub mod console;
pub mod enrol;
pub mod etcd;
pub mod forward;
pub mod image;
pub mod install;
pub mod maintenance;
pub mod man;
pub mod migrate;
pub mod narrate;
pub mod on;
pub mod plan;
pub mod preflight;
pub mod reboot;
pub mod receive;
pub mod reconcile;
pub mod status;
pub mod terminal;
pub mod turn;
pub mod varlink;
pub mod watch;

pub mod import;
pub mod kubernetes;

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{out, sayln};
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Take the VIP and etcd over from the software that runs them, or give them back
    Migrate(migrate::MigrateArgs),
    /// Test the ports and VRRP between the masters, and print firewall commands for what is blocked
    Preflight(preflight::PreflightArgs),
    /// Take a delivery of 'quorate apply' from standard input
    #[command(hide = true)]
    Receive(receive::ReceiveArgs),
    /// Apply spec.host (quorate-host.service)
    #[command(hide = true)]
    Configure,
    /// Install quorate into an operating system tree, when building an image
    Install(install::InstallArgs),
    /// Print this host's certificate signing request
    Enrol(enrol::EnrolArgs),
    /// Print what reconcile would do on this host, what is blocked, and why; changes nothing
    Plan(plan::PlanArgs),
    /// Fetch manifests from attached volumes and from the source on the kernel command line
    Collect(collect::CollectArgs),
    /// Configure this host to match the manifest
    Reconcile(reconcile::ReconcileArgs),
    /// Show the health of this host and the cluster, with remedies
    Status(status::StatusArgs),
    /// Show the reboot lock and whether this master may reboot, or release a stuck lock
    Turn(turn::TurnArgs),
    /// Reboot this master as soon as the cluster can spare it, after evicting its pods; with --on, also a worker
    Reboot(reboot::RebootArgs),
    /// Keep the VIP and etcd's leadership away from this master during maintenance
    Maintenance(maintenance::MaintenanceArgs),
    /// Inspect and maintain etcd, without etcdctl
    Etcd(etcd::EtcdArgs),
    /// Take backups of etcd, and fetch, check, decrypt and rehearse them on the workstation
    Backup(backup::BackupArgs),
    /// Download and install the manifest's image, or check a rollback
    Image(image::ImageArgs),
    /// Create a support bundle: one archive about this host, with what looks like a secret redacted
    Report(bundle::ReportArgs),
    /// Write the manual pages into a directory
    Man(man::ManArgs),
    /// Answer Varlink calls on standard input (quorate-varlink.socket)
    #[command(hide = true)]
    Varlink(varlink::VarlinkArgs),
}

impl Verb {
    pub(super) fn run(self) -> Result<Exit> {
        match self {
            Self::Migrate(args) => migrate::run(&args),
            Self::Preflight(args) => preflight::run(&args),
            Self::Receive(args) => receive::run(&args),
            Self::Configure => configure::run(),
            Self::Install(args) => install::run(&args),
            Self::Enrol(args) => enrol::run(&args),
            Self::Plan(args) => plan::run(&args),
            Self::Collect(args) => collect::run(&args),
            Self::Reconcile(args) => reconcile::run(&args),
            Self::Status(args) => status::run(&args),
            Self::Turn(args) => turn::run(&args),
            Self::Reboot(args) => reboot::run(&args),
            Self::Maintenance(args) => maintenance::run(&args),
            Self::Etcd(args) => etcd::run(&args),
            Self::Backup(args) => backup::run(&args),
            Self::Image(args) => image::run(&args),
            Self::Report(args) => bundle::run(&args),
            Self::Man(args) => man::run(&args),
            Self::Varlink(args) => varlink::run(&args),
        }
    }
}

/// The hidden option `--root`.
#[derive(Debug, clap::Args)]
pub struct Root {
    /// Use the files below this directory in place of '/'
    #[arg(id = "root", long = "root", value_name = "DIR", default_value = "/", hide = true, global = true)]
    directory: PathBuf,
}

impl Root {
    fn paths(&self) -> Paths {
        Paths::below(&self.directory)
    }
}

/// Prints `document` with `--json`, and otherwise `line`.
fn answer(json: bool, document: impl FnOnce() -> serde_json::Value, line: &str) -> Exit {
    if json {
        out::json(&document())
    } else {
        sayln!("{line}")
    }
    Exit::Fine
}

/// Creates a file for this user alone. Never over an existing file: the name may be a link that another user made.
fn create_private(path: &Path) -> std::io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}
