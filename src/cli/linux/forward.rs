//! `--on` and `--all`: runs `status` and `report` on masters, from the workstation.

use crate::cli::cluster::LoginArgs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{out, sanitize, say, sayln, warnln};
use quorate_master::status::encryption::Encryption;
use quorate_master::status::{Status, human};
use quorate_workstation::files::input;
use quorate_workstation::kubernetes::masters::Masters;
use quorate_workstation::remote::cluster::Cluster;
use quorate_workstation::remote::plan::listing::Listing;
use quorate_workstation::remote::poll::{Poll, poll};
use quorate_workstation::remote::ssh::{Connection, Kind, Login, in_parallel};
use quorate_workstation::remote::status::Report;
use quorate_workstation::workers::Workers;
use quorate_workstation::workers::health::Health;
use quorate_workstation::{masters, remote};
use serde_json::{Map, json};
use std::cell::{Cell, OnceCell};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// The time for which status waits for a login before it prints what the other hosts say.
const FIRST_LOOK: Duration = Duration::from_secs(2);
/// More lines of workers would push the masters' page off the screen.
const FAULTS_SHOWN: usize = 10;
const PAUSE: Duration = Duration::from_secs(2);

/// The masters on which a verb runs, in place of this host.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "From the workstation")]
pub(super) struct Targets {
    /// Run on this master or worker, over SSH
    #[arg(long, value_name = "NAME", group = "remote", conflicts_with = "root")]
    on: Option<NodeName>,
    /// Run on every master, one after the other, and then on the workers
    #[arg(long, group = "remote", conflicts_with = "root")]
    all: bool,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml", requires = "remote")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
    #[arg(skip)]
    listing: OnceCell<Rc<Listing>>,
    #[arg(skip)]
    patience: Option<Duration>,
}

impl Targets {
    fn login(&self) -> Login {
        Login { patience: self.patience, ..self.login.login() }
    }

    /// Names the disks whose recovery keys the folder lacks, if all masters are chosen.
    fn remind_of_recovery_keys(&self) -> Result<()> {
        let Some(Listing { manifest, .. }) = self.listing.get().filter(|_| self.all).map(Rc::as_ref) else {
            return Ok(());
        };
        let cluster = Cluster::observe(&self.login.login(), manifest, &[])?;
        quorate_workstation::recovery_keys::remind(&self.manifest, &cluster);
        Ok(())
    }

    /// Returns the chosen masters; none when the verb runs on this host.
    pub(super) fn masters(&self) -> Result<Option<Vec<Connection>>> {
        if !self.all && self.on.is_none() {
            return Ok(None);
        }
        let (file, login) = (input::host_list(&self.manifest)?, self.login());
        if let Some(name) = &self.on {
            if file.master(name).is_none() {
                let listing = masters::listing(&file, &login, &[])?;
                if let Some(worker) = listing.manifest.worker(name).map(|worker| login.to(worker)) {
                    self.listing.get_or_init(|| listing.into());
                    return Ok(Some(vec![worker]));
                }
                masters::refuse_unknown_host(&listing.manifest, name)?;
            }
            return Ok(Some(vec![masters::one(&file, &login, name)?]));
        }
        let listing = masters::listing(&file, &login, &[])?;
        let listing = self.listing.get_or_init(|| listing.into());
        Ok(Some(listing.manifest.voters.iter().map(|master| login.to(master)).collect()))
    }

    /// Returns the cluster for the work on workers, if [`Targets::masters`] has chosen any: all of them, or the one named.
    pub(super) fn workers(&self, wait: Duration) -> Option<(Masters, Option<&NodeName>)> {
        let Listing { manifest, silent, .. } =
            self.listing.get().filter(|it| !it.manifest.workers.is_empty())?.as_ref();
        let skip: Vec<_> =
            manifest.voters.iter().filter(|it| silent.contains_key(&it.address)).map(|it| it.name.clone()).collect();
        Some((Masters::of(manifest, &self.login(), wait, &skip), self.on.as_ref()))
    }

    /// Returns the health of all workers, if all hosts are chosen.
    pub(super) fn health(&self) -> Result<Vec<Health>> {
        let Some((masters, None)) = self.workers(Duration::ZERO) else { return Ok(Vec::new()) };
        Ok(Workers::of(&masters, &Default::default())?.health())
    }
}

/// The status of several masters.
struct Overview {
    /// A line for each master that answers.
    lines: Vec<String>,
    /// The reason for each that does not.
    errors: Vec<String>,
    /// The page of the one that is worst off.
    page: String,
    exit: Exit,
}

fn overview(masters: &[Connection], reports: &[remote::Result<Report>]) -> Overview {
    use Exit::{Degraded, Down, Failed, Fine, Pending, Refused, Unexpected, Waiting};
    let rank = |exit: &Exit| {
        [Down, Failed, Refused, Degraded, Unexpected, Waiting, Pending, Fine].iter().position(|one| one == exit)
    };
    let exit = |report: &remote::Result<Report>| report.as_ref().map_or(Unexpected, |it| Exit::from_code(it.code));
    let (mut lines, mut errors, mut pages) = (Vec::new(), Vec::new(), Vec::new());
    let any_encrypted = reports.iter().flatten().any(|report| encryption(report).starts_with("encrypted"));
    for (master, answer) in masters.iter().zip(reports) {
        match answer.as_ref().map_err(|error| anyhow!("{error}")).and_then(|report| Ok((report, page(report)?))) {
            Ok((report, page)) => {
                let version = sanitize::line(&report.summary.version);
                let disk = if any_encrypted { format!("  [{}]", encryption(report)) } else { String::new() };
                lines.push(format!("{}  {version:<5}  {}{disk}", master.name, page.lines().next().unwrap_or_default()));
                pages.push((exit(answer), page));
            }
            Err(error) => errors.push(format!("{error:#}")),
        }
    }
    let worst = pages.into_iter().min_by_key(|(exit, _)| rank(exit));
    let page = worst.map(|(_, page)| crate::cli::wrap::fitted(page)).unwrap_or_default();
    Overview { lines, errors, page, exit: reports.iter().map(exit).min_by_key(rank).unwrap_or(Unexpected) }
}

fn encryption(report: &Report) -> &'static str {
    match serde_json::from_value::<Encryption>(report.document["disk"].clone()) {
        Err(_) => "encryption unknown",
        Ok(disk) if !disk.encrypted => "not encrypted",
        Ok(disk) if disk.recovery_key == Some(false) => "encrypted, no recovery key",
        Ok(disk) if !disk.outside.is_empty() => "encrypted, but not etcd's data",
        Ok(_) => "encrypted",
    }
}

/// Prints the status of the chosen hosts; none if the verb runs on this host. Those that answer do not wait for the others.
pub(super) fn status(targets: &Targets, json: bool) -> Result<Option<Exit>> {
    let hurried = Targets { patience: (targets.all && !json).then_some(FIRST_LOOK), ..targets.clone() };
    let Some(masters) = hurried.masters()? else { return Ok(None) };
    let (exit, late) = print_status(&hurried, &masters, json)?;
    let login = targets.login();
    let log_in = |host: &Connection| Connection { login: login.clone(), ..host.clone() }.log_in();
    let errors: Vec<_> = in_parallel(&late, log_in).into_iter().filter_map(Result::err).collect();
    if errors.len() < late.len() {
        sayln!("\nmore hosts have answered:\n");
        return targets.masters()?.map(|masters| Ok(print_status(targets, &masters, json)?.0)).transpose();
    }
    errors.iter().for_each(|error| warnln!("{error}"));
    Ok(Some(exit))
}

/// Prints a line for each master, the page of the one that is worst off, and then the workers. With `json`, the documents
/// by name. Returns the exit code, and the hosts for which it had no patience.
fn print_status(targets: &Targets, masters: &[Connection], json: bool) -> Result<(Exit, Vec<Connection>)> {
    let silent = targets.listing.get().map(|listing| &listing.silent);
    let reports = in_parallel(masters, |master| match silent.and_then(|all| all.get(&master.address)) {
        Some(error @ remote::Error::Unreachable(_)) => Err(error.clone()),
        _ => master.status(),
    });
    let Overview { lines, errors, page, exit } = overview(masters, &reports);
    if !json {
        errors.iter().for_each(|error| warnln!("{error}"));
        if masters.len() > 1 && !lines.is_empty() {
            sayln!("{}\n", lines.join("\n"));
        }
        say!("{page}");
    }
    let workers = targets.health()?;
    let is_hung =
        |report: &remote::Result<Report>| report.as_ref().is_err_and(|it| it.unreachable() == Some(Kind::Hung));
    let asked = masters.iter().zip(&reports).chain(workers.iter().map(|it| (&it.host, &it.report)));
    let late = asked.filter(|it| targets.patience.is_some() && is_hung(it.1)).map(|it| it.0.clone()).collect();
    let is_degraded =
        workers.iter().any(|it| it.fault.is_some()) && [Exit::Fine, Exit::Pending, Exit::Waiting].contains(&exit);
    if json {
        let document = |report: remote::Result<Report>| {
            report.map_or_else(|error| json!({ "error": error.to_string() }), |it| it.document)
        };
        let masters = masters.iter().map(|master| master.name.to_string()).zip(reports.into_iter().map(document));
        let workers = workers.into_iter().map(|Health { host, report, fault }| {
            let mut document = document(report);
            document["fault"] = json!(fault);
            (host.name.to_string(), document)
        });
        out::json(&masters.chain(workers).collect::<Map<_, _>>());
    } else if !workers.is_empty() {
        let faults: Vec<_> = workers.iter().filter_map(|it| it.fault.as_ref()).collect();
        sayln!("\n{} of {} workers are fine", workers.len() - faults.len(), workers.len());
        faults.iter().take(FAULTS_SHOWN).for_each(|fault| sayln!("{fault}"));
        if faults.len() > FAULTS_SHOWN {
            sayln!("and {} more; --json has all", faults.len() - FAULTS_SHOWN);
        }
    }
    if exit == Exit::Fine && !is_degraded && !json {
        targets.remind_of_recovery_keys().unwrap_or_else(|error| warnln!("warning: {error:#}"));
    }
    Ok((if is_degraded { Exit::Degraded } else { exit }, late))
}

/// Redraws the overview until a signal ends it. Into a pipe, it prints the masters' lines when one changes.
pub(super) fn watch(masters: &[Connection]) -> Exit {
    let (is_drawn, is_read) = (quorate_base::colour::drawable(&io::stdout()), Cell::new(true));
    let ask = |_| {
        let Overview { lines, errors, page, .. } = overview(masters, &in_parallel(masters, Connection::status));
        let screen = [lines, errors].concat().join("\n") + "\n\n" + if is_drawn { page.as_str() } else { "" };
        if is_read.get() { Poll::Pending(screen, Exit::Fine) } else { Poll::Ready(Exit::Fine) }
    };
    let draw = |screen: &str| {
        let (clear, now) = (if is_drawn { "\x1b[H\x1b[2J" } else { "" }, quorate_base::clock::now());
        let mut out = io::stdout().lock();
        is_read.set(write!(out, "{clear}{now:.0}\n{}", out::shown(screen)).and_then(|()| out.flush()).is_ok());
    };
    poll(Duration::MAX, PAUSE, draw, ask)
}

/// Renders a master's document by that master's own clock.
fn page(report: &Report) -> Result<String> {
    let status: Status = serde_json::from_value(report.document.clone())
        .context("cannot read a master's status; upgrade quorate here")?;
    let age = jiff::SignedDuration::from_secs(report.summary.age_seconds.unwrap_or_default());
    Ok(human::render(&status, status.at.checked_add(age)?, super::status::paint()))
}

/// Saves the support bundle of each master that answers.
pub(super) fn report(masters: &[Connection], output: Option<&Path>) -> Exit {
    let save = |master: &Connection| -> Result<()> {
        let archive = master.report()?;
        let path = output
            .map_or_else(|| super::bundle::file_name(master.name.as_str(), quorate_base::clock::now()), Path::to_owned);
        if path == Path::new("-") {
            out::raw(&archive);
            return Ok(());
        }
        let written = super::create_private(&path).and_then(|mut file| file.write_all(&archive));
        written.with_context(|| format!("cannot write '{}'", sanitize::path(&path)))?;
        sayln!("{}  {}", master.name, sanitize::path(&path));
        Ok(())
    };
    let failures =
        masters.iter().filter_map(|master| save(master).err()).inspect(|error| warnln!("quorate: {error:#}"));
    if failures.count() == 0 { Exit::Fine } else { Exit::Unexpected }
}
