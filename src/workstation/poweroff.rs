//! Shuts a whole site down. [`crate::remote::plan::poweroff`] chooses the hosts and their order.
//!
//! It may use the folders `files` and `remote`.

mod search;

use crate::files::input;
use crate::masters;
use crate::remote::plan::poweroff::{self as plan, Action, Answers, Group, Treatment};
use crate::remote::poll::{Poll, poll};
use crate::remote::ssh::{Connection, Kind, Login, in_parallel};
use crate::remote::{self, HURRIED_LOGIN};
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::{Node, Request, Step};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::host::joined;
use search::Found;
use std::path::Path;
use std::time::{Duration, Instant};

/// Each host powers off by itself this long after the start, since the workstation may lose its power first.
const AT_THE_LATEST: Duration = Duration::from_secs(200);
const LISTED_WITHIN_S: u32 = 20;
/// The time for which a login is repeated while a server throttles it.
const THROTTLED_FOR: Duration = Duration::from_secs(30);
/// The time for a last login to a master that hung. It outlasts the timeouts of a name or directory server that is off.
const LATE_LOGIN: Duration = Duration::from_secs(60);
const SILENT_WITHIN: Duration = Duration::from_secs(40);
/// Long enough for the answer to arrive before sshd stops.
const MOMENT: Duration = Duration::from_secs(2);

/// The options of `quorate poweroff`, which has their help.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    pub workers: bool,
    pub dry_run: bool,
}

/// The moment at which every host's timer fires.
#[derive(Clone, Copy)]
struct Deadline {
    start: Instant,
}

impl Deadline {
    fn left(self) -> Duration {
        AT_THE_LATEST.saturating_sub(self.start.elapsed()).max(MOMENT)
    }

    fn arm(self, host: &Connection, login: Duration) -> remote::Result {
        host.power_off_after(self.left(), login)
    }
}

/// Repeats `request` while its login is throttled. Such a request has not started.
fn persist<T>(request: impl Fn() -> remote::Result<T>) -> remote::Result<T> {
    let ask = |_| match request() {
        Err(error) if error.unreachable() == Some(Kind::Throttled) => Poll::Pending(String::new(), Err(error)),
        ended => Poll::Ready(ended),
    };
    poll(THROTTLED_FOR, Duration::from_secs(1), |_| {}, ask)
}

/// The failures so far. None ends the shutdown, because the battery does not wait.
#[derive(Default)]
struct Failures(usize);

impl Failures {
    fn add(&mut self, why: impl std::fmt::Display) {
        warnln!("quorate: {why}");
        self.0 += 1;
    }

    /// Runs one stage on all `hosts` at once, and drops those that are off or hang.
    fn stage(&mut self, hosts: &mut Vec<Connection>, what: &str, act: impl Fn(&Connection) -> remote::Result + Sync) {
        if !hosts.is_empty() {
            sayln!("{}  {what}", joined(hosts.iter().map(|host| &host.name), ", "));
        }
        let mut errors = in_parallel(hosts, |host| persist(|| act(host))).into_iter().map(Result::err);
        hosts.retain(|_| {
            let error = errors.next().flatten().inspect(|error| self.add(error));
            error.and_then(|error| error.unreachable()).is_none_or(|kind| kind == Kind::Throttled)
        });
    }
}

/// Shuts down the site of the manifest at `path`.
///
/// # Errors
/// A host did not answer, or did not stop in order.
#[expect(clippy::disallowed_methods, reason = "the battery drains by the real clock")]
pub fn run(path: &Path, login: &Login, args: Options) -> Result<Exit> {
    let deadline = (!args.dry_run).then(|| Deadline { start: Instant::now() });
    let file = input::host_list(path)?;
    let found = search::find(&file, login, deadline);
    let mut failures = Failures::default();
    match masters::compare(&file, &found.listing) {
        Err(error) if !found.armed.is_empty() => failures.add(error.root_cause()),
        compared => compared?,
    }
    let (masters, late) = sort(login, &file, &found, &mut failures);
    let list = |masters: &[Connection], failures: &mut Failures| {
        all_workers(&found.listing.manifest, login, masters, args.workers, failures)
    };
    if let Some(deadline) = deadline {
        std::thread::scope(|scope| {
            scope.spawn(|| in_parallel(&late, |host| arm_late(host, &file, &found.answers, deadline)));
            let masters = arm(masters, &found, deadline, &mut failures);
            let workers = arm(list(&masters, &mut failures), &found, deadline, &mut failures);
            shut_down(masters, workers, &mut failures);
        });
    } else {
        let all = [list(&masters, &mut failures), masters].concat();
        for (host, answer) in all.iter().zip(in_parallel(&all, |host| persist(|| host.ping()))) {
            answer.map_or_else(|error| failures.add(error), |()| sayln!("{}  would power off", host.name));
        }
    }
    if failures.0 > 0 {
        let verb = if args.dry_run { "would" } else { "could" };
        crate::bail_as!(Failed, "not every host {verb} be shut down in order; check those named above");
    }
    Ok(Exit::Fine)
}

/// Returns the masters that take part in the stages, and those that may be on but have not answered. Names all others.
fn sort(login: &Login, file: &Manifest, found: &Found, failures: &mut Failures) -> (Vec<Connection>, Vec<Connection>) {
    let all = &found.listing.manifest.voters;
    for address in found.armed.iter().filter(|address| all.iter().all(|master| master.address != **address)) {
        failures.add(format!("the former master at {address} powers off too: the newer manifest was read too late"));
    }
    let (mut masters, mut late) = (Vec::new(), Vec::new());
    for master in all {
        match plan::treatment(file, master, &found.answers[&master.address]) {
            Treatment::Stages => masters.push(login.to(master)),
            Treatment::TimerOnly(why) => {
                failures.add(why);
                late.push(login.to(master));
            }
            Treatment::LeftOut(why) => failures.add(why),
        }
    }
    (masters, late)
}

/// Sets the timer of those `hosts` that have none yet, and returns those that go on.
fn arm(mut hosts: Vec<Connection>, found: &Found, deadline: Deadline, failures: &mut Failures) -> Vec<Connection> {
    let arm = |host: &Connection| match found.armed.contains(&host.address) {
        true => Ok(()),
        false => deadline.arm(host, HURRIED_LOGIN),
    };
    failures.stage(&mut hosts, &format!("set a timer to power off in {} s", deadline.left().as_secs()), arm);
    hosts
}

/// Sets the timer of a master that takes no part in the stages. If no other master has vouched for it, it has to do so.
fn arm_late(host: &Connection, file: &Manifest, answers: &Answers, deadline: Deadline) {
    let own = || Answers::from([(host.address, persist(|| host.manifest_after(LATE_LOGIN)))]);
    if (plan::is_list_confirmed(file, answers) || plan::is_master(host.address, file, &own()))
        && persist(|| deadline.arm(host, LATE_LOGIN)).is_ok()
    {
        sayln!("{}  powers off in {} s, without the stages", host.name, deadline.left().as_secs());
    } else {
        warnln!("quorate: {} may have no timer; power it off at its console", host.name);
    }
}

/// Returns the listed workers that prove who they are, and `with_others` also the other Nodes.
fn all_workers(
    manifest: &Manifest,
    login: &Login,
    masters: &[Connection],
    with_others: bool,
    failures: &mut Failures,
) -> Vec<Connection> {
    let listed: Vec<_> = manifest.workers.iter().map(|worker| login.to(worker)).collect();
    let answers = in_parallel(&listed, |host| persist(|| host.check_worker(&manifest.cluster_id)));
    let mut found: Vec<_> =
        listed.iter().zip(&answers).filter(|(_, it)| it.is_ok()).map(|(host, _)| host.clone()).collect();
    if with_others {
        found.extend(other_nodes(manifest, masters, &found, failures));
    }
    let is_left_out = |(host, _): &(&Connection, _)| found.iter().all(|it| it.address != host.address);
    listed.iter().zip(answers).filter(is_left_out).filter_map(|(_, it)| it.err()).for_each(|error| failures.add(error));
    found
}

/// Returns the Nodes that are neither masters nor `known`, as the first master with a working API lists them.
fn other_nodes(
    manifest: &Manifest,
    masters: &[Connection],
    known: &[Connection],
    failures: &mut Failures,
) -> Vec<Connection> {
    let masters: &Vec<_> =
        &masters.iter().filter(|it| manifest.servers().any(|server| server.name == it.name)).cloned().collect();
    if masters.is_empty() {
        failures.add("unlisted workers stay on, because no master can list them");
    }
    let lists = in_parallel(masters, |master| {
        let cluster = manifest.cluster_id.clone();
        let request = Request { cluster, master: master.name.clone(), settings: Default::default(), step: Step::Nodes };
        persist(|| master.kubernetes_within::<Vec<Node>>(LISTED_WITHIN_S, &request))
    });
    let nodes = lists.into_iter().reduce(Result::or).transpose().unwrap_or_else(|error| {
        failures.add(format!("unlisted workers stay on, because the API does not list them: {error}"));
        None
    });
    let mut workers = Vec::new();
    let mut nodes = nodes.unwrap_or_default();
    nodes.retain(|node| known.iter().all(|it| !node.addresses.contains(&it.address)));
    for worker in plan::workers(manifest, &nodes) {
        match worker {
            Ok((name, address)) => workers.extend(masters.first().map(|it| Connection { name, address, ..it.clone() })),
            Err(why) => failures.add(why),
        }
    }
    workers
}

fn shut_down(mut masters: Vec<Connection>, mut workers: Vec<Connection>, failures: &mut Failures) {
    for (group, action) in plan::STAGES {
        let (what, act): (_, fn(&Connection) -> remote::Result) = match action {
            Action::StopReconciling => ("stop reconciling", Connection::stop_reconciling),
            Action::StopPods => ("stop the pods", Connection::stop_pods),
            Action::StopEtcd => ("stop etcd", Connection::stop_member),
            Action::PowerOff => ("power off", |host| host.power_off_after(MOMENT, HURRIED_LOGIN)),
        };
        let hosts = if group == Group::Workers { &mut workers } else { &mut masters };
        let places = group.among(hosts.len());
        let mut chosen = hosts.drain(places.clone()).collect();
        failures.stage(&mut chosen, what, act);
        hosts.splice(places.start..places.start, chosen);
    }
    let all = [workers, masters].concat();
    for (host, is_silent) in all.iter().zip(in_parallel(&all, falls_silent)) {
        match is_silent {
            true => sayln!("{}  no longer answers", host.name),
            false => failures.add(format!("{} may still be on; look at its console", host.name)),
        }
    }
}

/// Returns whether the host stops answering. A login that hangs or is throttled does not show that.
fn falls_silent(host: &Connection) -> bool {
    let is_off = || host.ping().is_err_and(|error| error.unreachable() == Some(Kind::Other));
    let ask = |_| if is_off() { Poll::Ready(true) } else { Poll::Pending(String::new(), false) };
    poll(SILENT_WITHIN, MOMENT, |_| {}, ask)
}
