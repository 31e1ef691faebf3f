//! `quorate status`: how this host and the cluster stand, from the document that reconcile writes.
//!
//! What lies on this host it reads live (the VRRP daemon's document, the kernel's links, systemd's units, the room on
//! the file systems). It asks etcd's members with a short deadline, so it works while etcd hangs and while the network
//! is away. How it ends is the verdict, so that monitoring needs no parser (docs/status.md).

use super::wrap::fitted;
use super::{Exit, colour, watch};
use crate::etcd::client::quick::Connections;
use crate::etcd::cluster::sample::Sample;
use crate::etcd::observe::read_material;
use crate::foreign;
use crate::journal::chain;
use crate::network;
use crate::out;
use crate::paths::Paths;
use crate::reconcile::{encryption, observe, protection, storage};
use crate::status::findings::{Account, Verdict, verdict};
use crate::status::human::{self, Paint};
use crate::status::live::{self, Live};
use crate::status::protection::Protection;
use crate::status::{Status, members, page};
use crate::systemd::bus::Bus;
use crate::systemd::{UnitSeen, UnitState};
use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use quorate_base::say;
use quorate_vrrp::state::ObservedState;
use serde_json::{Value, json};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Far more than any status document has.
const MOST_BYTES: u64 = 4 << 20;
/// A liveness bound: the kernel lists its links within milliseconds.
const KERNEL_ANSWERS_WITHIN: Duration = Duration::from_secs(1);
/// A liveness bound: systemd tells of a unit within milliseconds, unless it is being reloaded.
const SYSTEMD_ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// Arguments of `quorate status`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub struct StatusArgs {
    /// Print JSON; see 'quorate schema status'
    #[arg(long, conflicts_with_all = ["watch", "html"])]
    json: bool,
    /// Redraw every second and list the changes; from the workstation, redraw every few seconds
    #[arg(long, conflicts_with = "html")]
    watch: bool,
    /// With --watch, also show what identifies this host: MAC addresses, UUID, key fingerprints
    #[arg(long, requires = "watch", conflicts_with = "remote")]
    console: bool,
    /// Write a self-contained HTML page for an incident report
    #[arg(long, value_name = "FILE", conflicts_with = "remote")]
    html: Option<PathBuf>,
    /// Read the status of the system below this directory
    #[arg(long, value_name = "DIRECTORY", default_value = "/")]
    root: PathBuf,
    #[command(flatten)]
    targets: super::forward::Targets,
}

const EXIT_CODES: &str = "Exit codes: 0 fine, 4 converging, 75 waiting, 9 degraded, 3 refused, 8 a step failed, 10 down (no quorum or no \
     active master), 1 unknown (the status file is missing or stale).";

/// Shows the status in the asked-for form.
///
/// # Errors
/// No document, one that cannot be read, or a page that cannot be written.
pub fn run(args: &StatusArgs) -> Result<Exit> {
    if let Some(masters) = args.targets.masters()? {
        if args.watch {
            return Ok(super::forward::watch(&masters));
        }
        let exit = super::forward::status(&args.targets, &masters, args.json);
        if exit == Exit::Fine && !args.json {
            args.targets.remind_of_retired().unwrap_or_else(|error| quorate_base::warnln!("warning: {error:#}"));
        }
        return Ok(exit);
    }
    let paths = Paths::below(&args.root);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start")?;
    if args.watch {
        return runtime.block_on(watch::run(&paths, args.console));
    }
    let status = runtime.block_on(seen(&paths, &mut Reader::this_user()))?;
    let now = now();
    if args.json {
        out::json(&json!(Account::new(&status, now)));
    } else if let Some(file) = &args.html {
        fs::write(file, page::render(&status, now)).with_context(|| format!("cannot write '{}'", file.display()))?;
    } else {
        say!("{}", fitted(human::render(&status, now, paint())));
    }
    Ok(exit(verdict(&status, now)))
}

/// Returns the JSON form, for who answers with it elsewhere.
///
/// # Errors
/// As [`read`].
pub(super) async fn as_json(paths: &Paths, mut reader: Reader) -> Result<Value> {
    Ok(json!(Account::new(&seen(paths, &mut reader).await?, now())))
}

/// The reader of the status, which decides whether status asks systemd and etcd.
pub(super) enum Reader {
    /// Root, who may use this master's key to ask etcd's members.
    Root(Connections),
    /// Any other user.
    User,
    /// A console. It is drawn for ever, so it asks neither systemd nor etcd.
    Console,
}

impl Reader {
    pub(super) fn of(is_root: bool) -> Self {
        if is_root { Self::Root(Connections::default()) } else { Self::User }
    }

    pub(super) fn this_user() -> Self {
        Self::of(nix::unistd::geteuid().is_root())
    }
}

/// Returns the document of `paths`, with what lies on this host as it is now.
///
/// # Errors
/// As [`read`].
pub(super) async fn seen(paths: &Paths, reader: &mut Reader) -> Result<Status> {
    let mut status = read(&paths.status())?;
    status.host_settings = crate::host::store::report(paths).or(status.host_settings);
    let here = *paths == Paths::below(Path::new("/"));
    // First, because a dead member takes a second, and the VIP may move meanwhile.
    let members = if here { ask_members(paths, &status, reader).await } else { None };
    let vrrp = observe::state(&paths.vrrpd_state());
    // The system below another directory need not run: only a daemon that writes there is alive.
    if !here && vrrp == ObservedState::Absent {
        return Ok(status);
    }
    let unasked = |why: &str| network::Observed::Unknown { why: why.to_owned() };
    // What a system below another directory runs and has mounted is not for this host's kernel to say.
    if !here {
        let network = unasked("not this host's root directory");
        let (units, storage, protection) = (Vec::new(), Vec::new(), Protection::default());
        return Ok(live::overlay(status, &Live { vrrp, network, units, storage, protection, members }, now()));
    }
    let with_units = !matches!(reader, Reader::Console);
    let asked = tokio::time::timeout(KERNEL_ANSWERS_WITHIN, network::kernel::observe());
    let (network, units) = tokio::join!(asked, async { if with_units { units().await } else { Vec::new() } });
    let network = network.unwrap_or_else(|_| unasked("the kernel did not answer"));
    let storage = storage::storage(paths, None);
    let protection = protection::protection();
    let status = Status { disk: encryption::observe(paths), ..status };
    Ok(live::overlay(status, &Live { vrrp, network, units, storage, protection, members }, now()))
}

/// Returns what etcd's members answer now, or why `reader` cannot ask them.
async fn ask_members(paths: &Paths, status: &Status, reader: &mut Reader) -> Option<Result<Sample, String>> {
    let connections = match reader {
        _ if !members::can_be_asked(status, now()) => return None,
        Reader::Console => return None,
        Reader::User => return Some(Err("only root may use this master's key to ask them".into())),
        Reader::Root(connections) => connections,
    };
    let asked = async {
        let (material, targets) = (read_material(paths)?, members::targets(status));
        if !material.issued_to().is_some_and(|own| targets.contains(&own)) {
            return Err("this master's certificate has another name or address than the manifest".into());
        }
        let cluster = members::cluster(status, &crate::etcd::marker::store::read(paths));
        connections.sample(&targets, cluster, &material).await.map_err(|error| error.to_string())
    };
    Some(asked.await)
}

/// Returns the units of this host as systemd has them now.
async fn units() -> Vec<UnitSeen> {
    let look = async {
        let bus = Bus::connect().await.map_err(|error| chain(&error))?;
        let mut seen = Vec::new();
        for name in live::UNITS {
            seen.push(bus.look(name).await);
        }
        Ok(seen)
    };
    let looked = tokio::time::timeout(SYSTEMD_ANSWERS_WITHIN, look).await;
    let why = match looked {
        Ok(Ok(seen)) => return seen,
        Ok(Err(why)) => why,
        Err(_) => "systemd did not answer".to_owned(),
    };
    let unknown = |name: &str| UnitSeen {
        unit: name.to_owned(),
        state: UnitState::Unknown { why: foreign::line(&why) },
        since: None,
    };
    live::UNITS.into_iter().map(unknown).collect()
}

/// Returns the document at `path`.
///
/// # Errors
/// Names the file and what to do about it.
pub fn read(path: &Path) -> Result<Status> {
    if path.metadata().is_ok_and(|file| file.len() > MOST_BYTES) {
        bail!("'{}' has more than {MOST_BYTES} bytes; 'quorate reconcile' writes a new one", path.display());
    }
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => bail!(
            "there is no '{}'. On the workstation, run 'quorate status --all'. On a master, reconcile has not run since \
             boot; see 'systemctl status quorate-firstboot quorate-reconcile.timer', or run 'quorate reconcile'",
            path.display()
        ),
        Err(error) => return Err(error).with_context(|| format!("cannot read '{}'", path.display())),
    };
    foreign::json(&bytes)
        .with_context(|| format!("'{}' is not a status document; 'quorate reconcile' writes a new one", path.display()))
}

/// Returns how the process ends for a verdict.
fn exit(verdict: Verdict) -> Exit {
    match verdict {
        Verdict::Fine => Exit::Fine,
        Verdict::Converging => Exit::Pending,
        Verdict::Waiting => Exit::Waiting,
        Verdict::Degraded => Exit::Degraded,
        Verdict::Refused => Exit::Refused,
        Verdict::Failed => Exit::Failed,
        Verdict::Down => Exit::Down,
        Verdict::Unknown => Exit::Unexpected,
    }
}

/// Returns how standard output is painted.
pub fn paint() -> Paint {
    if colour::wanted(&io::stdout()) { Paint::Colour } else { Paint::Plain }
}

/// Returns the time now.
#[expect(clippy::disallowed_methods, reason = "the age of a document is counted up to now")]
pub fn now() -> Timestamp {
    Timestamp::now()
}
