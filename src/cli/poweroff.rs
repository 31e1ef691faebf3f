//! `quorate poweroff`: shuts a whole site down in order: workers, the masters' pods, etcd, the masters.

use super::Exit;
use super::cluster::{self, LoginArgs};
use crate::kubernetes::{Node, Request, Step};
use crate::manifest::Manifest;
use crate::manifest::host::joined;
use crate::remote::poll::{Poll, poll};
use crate::remote::ssh::{Connection, together};
use crate::remote::{self, Error};
use anyhow::{Context, Result, anyhow};
use quorate_base::{sayln, warnln};
use std::path::PathBuf;
use std::time::Duration;

/// Each host powers off by itself after this time, since the workstation may lose its power first.
const AT_THE_LATEST: Duration = Duration::from_secs(200);
const LISTED_WITHIN_S: u32 = 20;
const SILENT_WITHIN: Duration = Duration::from_secs(40);
/// Long enough for the answer to arrive before sshd stops.
const MOMENT: Duration = Duration::from_secs(2);

/// Arguments of `quorate poweroff`.
#[derive(Debug, clap::Args)]
#[command(after_help = "It takes no lock, needs no quorum and evicts no pod. Once begun, it cannot be cancelled.\n\n\
    Exit codes: 0 every host stopped in order and no longer answers, 8 some did not, and are named.")]
pub struct PoweroffArgs {
    /// Confirm that the whole cluster goes down
    #[arg(long, required_unless_present = "dry_run")]
    yes: bool,
    /// Power Kubernetes' other nodes off first, with the same SSH login
    #[arg(long)]
    workers: bool,
    /// Log in to each host, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

/// The failures so far. None ends the shutdown, because the battery does not wait.
#[derive(Default)]
struct Failures(usize);

impl Failures {
    fn add(&mut self, why: impl std::fmt::Display) {
        warnln!("quorate: {why}");
        self.0 += 1;
    }

    /// Runs one stage on all `hosts` at once, and drops those that do not answer.
    fn stage(&mut self, hosts: &mut Vec<Connection>, what: &str, act: impl Fn(&Connection) -> remote::Result + Sync) {
        if !hosts.is_empty() {
            sayln!("{}  {what}", joined(hosts.iter().map(|host| &host.name), ", "));
        }
        let mut errors = together(hosts, act).into_iter().map(Result::err);
        hosts.retain(|_| {
            !matches!(errors.next().flatten().inspect(|error| self.add(error)), Some(Error::Unreachable(_)))
        });
    }
}

/// Runs the verb.
///
/// # Errors
/// A host did not answer, or did not stop in order.
pub fn run(args: &PoweroffArgs) -> Result<Exit> {
    let login = args.login.login();
    let listing = cluster::listing(&cluster::manifest(&args.manifest)?.1, &login, &[])?;
    let mut failures = Failures::default();
    let mut masters = Vec::new();
    for master in &listing.manifest.voters {
        match listing.silent.get(&master.address) {
            Some(error @ Error::Unreachable(_)) => failures.add(error),
            _ => masters.push(login.to(master)),
        }
    }
    // The file may be outdated, and an address reused.
    let mut is_blank = together(&masters, |master| matches!(master.in_force(), Ok(None))).into_iter();
    for host in masters.extract_if(.., |_| is_blank.next() == Some(true)) {
        failures
            .add(format!("the host at {} stays on: it has no manifest, so it may not be {}", host.address, host.name));
    }
    if !args.dry_run {
        let latest = format!("power off in {} s at the latest", AT_THE_LATEST.as_secs());
        failures.stage(&mut masters, &latest, |master| arm(master).and_then(|()| master.stop_reconciling()));
    }
    let workers = if args.workers { workers(&listing.manifest, &masters, &mut failures) } else { Vec::new() };
    if args.dry_run {
        for host in workers.iter().chain(&masters) {
            host.log_in().map_or_else(|error| failures.add(error), |()| sayln!("{}  would power off", host.name));
        }
    } else {
        shut_down(masters, workers, &mut failures);
    }
    if failures.0 > 0 {
        return Err(anyhow!("not every host could be shut down in order; check those named above"))
            .context(Exit::Failed);
    }
    Ok(Exit::Fine)
}

/// Returns the Nodes that are no masters, as the first master with a working API lists them.
fn workers(manifest: &Manifest, masters: &[Connection], failures: &mut Failures) -> Vec<Connection> {
    let masters: &Vec<_> =
        &masters.iter().filter(|it| manifest.servers().any(|server| server.name == it.name)).cloned().collect();
    if masters.is_empty() {
        failures.add("the workers stay on, because no master can list them");
    }
    let lists = together(masters, |master| {
        let cluster = manifest.cluster_id.clone();
        let request = Request { cluster, master: master.name.clone(), settings: Default::default(), step: Step::Nodes };
        master.kubernetes_within::<Vec<Node>>(LISTED_WITHIN_S, &request)
    });
    let nodes = lists.into_iter().reduce(Result::or).transpose().unwrap_or_else(|error| {
        failures.add(format!("the workers stay on, because the API does not list them: {error}"));
        None
    });
    let is_worker =
        |node: &Node| manifest.voters.iter().all(|it| !node.addresses.contains(&it.address)) && !node.is_master;
    let connect = |node: &Node| {
        let name = node.name.split('.').next()?.parse().or_else(|_| "worker".parse()).ok()?;
        Some(Connection { name, address: *node.addresses.first()?, ..masters.first()?.clone() })
    };
    let mut workers = Vec::new();
    for node in nodes.into_iter().flatten().filter(is_worker) {
        // The address of a silent kubelet may belong to another host by now.
        match connect(&node).filter(|_| node.is_ready) {
            Some(worker) => workers.push(worker),
            None => failures.add(format!("the node {} is left out: it is not Ready, or has no address", node.name)),
        }
    }
    workers
}

fn arm(host: &Connection) -> remote::Result {
    host.power_off_after(AT_THE_LATEST)
}

fn shut_down(mut masters: Vec<Connection>, mut workers: Vec<Connection>, failures: &mut Failures) {
    failures.stage(&mut workers, "stop the pods", |worker| arm(worker).and_then(|()| worker.stop_pods()));
    failures.stage(&mut workers, "power off", |worker| worker.power_off_after(MOMENT));
    failures.stage(&mut masters, "stop the pods", Connection::stop_pods);
    // The first master stops last, so that it has the newest data.
    let mut others = masters.split_off(masters.len().min(1));
    failures.stage(&mut others, "stop etcd", Connection::stop_member);
    failures.stage(&mut masters, "stop etcd", Connection::stop_member);
    masters.append(&mut others);
    failures.stage(&mut masters, "power off", |master| master.power_off_after(MOMENT));
    let all = [workers, masters].concat();
    for (host, is_silent) in all.iter().zip(together(&all, falls_silent)) {
        match is_silent {
            true => sayln!("{}  no longer answers", host.name),
            false => failures.add(format!("{} still answers; look at its console", host.name)),
        }
    }
}

fn falls_silent(host: &Connection) -> bool {
    let ask = |_| if host.log_in().is_err() { Poll::Ready(true) } else { Poll::Pending(String::new(), false) };
    poll(SILENT_WITHIN, MOMENT, |_| {}, ask)
}
