//! Random faults on the whole cluster while an administrator does planned work. This file causes the faults;
//! tests/kube/chaos has the work and the checks. Both append to one timeline, the file `events`.

use super::chaos::{Fault, come_back, strike, unless_down};
use crate::harness::master::Master;
use crate::harness::network;
use crate::harness::whole;
use crate::harness::workstation::Workstation;
use crate::harness::{Lab, checkout, must};
use anyhow::{Result, ensure};
use quorate_testkit::chance::Chance;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy)]
enum Trouble {
    Host(Fault),
    /// The processes whose command line matches are killed.
    Killed(&'static str),
    /// They are stopped, and then continue.
    Paused(&'static str),
    /// These paths lose all packets. 0 is the master that is hit, and 1 and 2 are the next ones.
    Blocked(&'static [(usize, usize)]),
}

const TROUBLES: [Trouble; 19] = [
    Trouble::Host(Fault::PowerCut),
    Trouble::Host(Fault::Frozen),
    Trouble::Host(Fault::CableCut),
    Trouble::Host(Fault::Parted),
    Trouble::Host(Fault::Mute),
    Trouble::Host(Fault::Lossy),
    Trouble::Host(Fault::EtcdKilled),
    Trouble::Host(Fault::VrrpdKilled),
    Trouble::Host(Fault::ReconcileKilled),
    Trouble::Killed("^kube-apiserver"),
    Trouble::Killed("^[a-z/]*kubelet"),
    Trouble::Killed("^[a-z/]*quorate.kubernetes"),
    Trouble::Host(Fault::Slow),
    Trouble::Paused("^kube-apiserver"),
    Trouble::Paused("^[a-z/]*/etcd\\b"),
    Trouble::Paused("^[a-z/]*quorate-vrrpd"),
    Trouble::Blocked(&[(0, 1)]),
    Trouble::Blocked(&[(0, 1), (1, 0)]),
    Trouble::Blocked(&[(1, 0), (2, 0)]),
];

/// The time that the last command has after the last fault.
const ENDS_WITHIN: Duration = Duration::from_secs(900);
const ALL_HIT_WITHIN: Duration = Duration::from_secs(2400);
const DRAINS_WITHIN: Duration = Duration::from_secs(30);

/// Runs planned work under each trouble at least once, and for at least `CHAOS_MINUTES`. The caller has a writer.
pub fn work_under_faults(lab: &mut Lab, desk: &Workstation) -> Result<()> {
    let asked = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let (seed, minutes) = (asked("CHAOS_SEED").unwrap_or(3), asked("CHAOS_MINUTES").unwrap_or(0));
    whole::steps(desk, "chaos", &["begin_work"])?;
    println!("  seed {seed}");
    let survived = trouble(lab, desk, Chance::of(seed, 0), Duration::from_secs(60 * minutes))
        .and_then(|()| whole::steps(desk, "chaos", &["check"]));
    let told = whole::steps(desk, "chaos", &["tell"]);
    survived.and(keep_logs(lab, desk, seed)).and(told)
}

fn trouble(lab: &mut Lab, desk: &Workstation, mut chance: Chance, lasts: Duration) -> Result<()> {
    let start = Instant::now();
    let (mut deck, mut hits) = (Vec::new(), 0);
    let has_killed_each = || desk.run("~/quorate/tests/kube/chaos has_killed_each").is_ok();
    while hits < TROUBLES.len() || start.elapsed() < lasts || !has_killed_each() {
        ensure!(start.elapsed() < lasts + ALL_HIT_WITHIN, "{deck:?} found no process, or a command was never killed");
        // Each kind comes once before any comes again.
        if deck.is_empty() {
            deck.extend(TROUBLES);
        }
        let trouble = deck.swap_remove(usize::try_from(chance.within(0, deck.len().try_into()?))?);
        let (drawn, pause) = (usize::try_from(chance.within(0, 3))?, Duration::from_secs(chance.within(2, 20)));
        let aim = match chance.within(0, 3) {
            0 => await_working(lab, desk)?,
            1 => lab.holder().ok(),
            _ => None,
        };
        let at = aim.unwrap_or(drawn);
        let [hit, holder, drained] =
            [Some(at), lab.holder().ok(), working(lab)].map(|at| at.map_or("none", |at| &lab.masters[at].name));
        note(desk, &format!("fault {trouble:?} at {hit}, {} s; VIP: {holder}, drained: {drained}", pause.as_secs()))?;
        desk.run("~/quorate/tests/kube/chaos interrupt")?;
        let calm = if cause(lab, trouble, at, pause)? {
            hits += 1;
            chance.within(10, 30)
        } else {
            note(desk, "no such process ran")?;
            deck.push(trouble);
            2
        };
        come_back(lab)?;
        let calm = Instant::now() + Duration::from_secs(calm);
        boot_until(lab, desk, |_| Instant::now() > calm)?;
    }
    desk.run("touch stop")?;
    let (limit, ended) = (Instant::now() + ENDS_WITHIN, desk.folder.join("ended"));
    boot_until(lab, desk, |_| ended.exists() || Instant::now() > limit)?;
    ensure!(ended.exists(), "the planned work does not end");
    Ok(())
}

/// Returns false if the process to signal did not run.
fn cause(lab: &mut Lab, trouble: Trouble, at: usize, pause: Duration) -> Result<bool> {
    match trouble {
        Trouble::Host(fault) => strike(lab, fault, at, pause).map(|()| true),
        Trouble::Killed(pattern) => signal(&mut lab.masters[at], pattern, "KILL"),
        Trouble::Paused(pattern) => {
            let is_hit = signal(&mut lab.masters[at], pattern, "STOP")?;
            sleep(pause);
            signal(&mut lab.masters[at], pattern, "CONT").map(|_| is_hit)
        }
        Trouble::Blocked(paths) => {
            let master = |offset: usize| &lab.masters[(at + offset) % lab.masters.len()];
            paths.iter().try_for_each(|(from, to)| master(*from).block(master(*to)))?;
            sleep(pause);
            network::unite().map(|()| true)
        }
    }
}

fn signal(master: &mut Master, pattern: &str, signal: &str) -> Result<bool> {
    let kill = "grep -laE \"$0\" /proc/[0-9]*/cmdline | cut -d/ -f3 | xargs -rt kill -$1 2>&1";
    let is_hit = std::cell::Cell::new(false);
    unless_down(master, |master| {
        is_hit.set(!master.ask("sh", &["-c", kill, pattern, signal])?.stdout.is_empty());
        Ok(())
    })?;
    Ok(is_hit.get())
}

/// Copies the timeline, and each node's journals and pod logs, out of the lab. That works for a dead node too.
fn keep_logs(lab: &Lab, desk: &Workstation, seed: u64) -> Result<()> {
    let folder = checkout().join(format!("target/chaos/{seed}-{}", jiff::Timestamp::now().as_second()));
    std::fs::create_dir_all(&folder)?;
    must(
        Command::new("cp").args(["events", "written", "load", "commands.log"]).arg(&folder).current_dir(&desk.folder),
    )?;
    for node in lab.masters.iter().chain(&lab.workers) {
        must(Command::new("cp").arg("--archive").arg(node.var().join("log")).arg(folder.join(&node.name)))?;
        ensure!(folder.join(&node.name).join("journal").read_dir()?.count() > 0, "{} has no journal", node.name);
    }
    println!("  the logs are in {}; read them with 'journalctl --directory m1/journal'", folder.display());
    Ok(())
}

/// Returns the master that planned work has drained.
fn working(lab: &Lab) -> Option<usize> {
    lab.masters.iter().position(|master| master.var().join("lib/quorate/maintenance.json").exists())
}

/// Waits a limited time for that, since a master is drained for only a small part of each command.
fn await_working(lab: &mut Lab, desk: &Workstation) -> Result<Option<usize>> {
    let limit = Instant::now() + DRAINS_WITHIN;
    boot_until(lab, desk, |lab| working(lab).is_some() || Instant::now() > limit)?;
    Ok(working(lab))
}

fn note(desk: &Workstation, event: &str) -> Result<()> {
    desk.run(&format!("echo \"$EPOCHREALTIME\" '{event}' >>events")).map(drop)
}

/// Boots each host that reboots, as its firmware would.
fn boot_until(lab: &mut Lab, desk: &Workstation, is_over: impl Fn(&Lab) -> bool) -> Result<()> {
    while !is_over(lab) {
        for host in lab.masters.iter_mut().chain(&mut lab.workers) {
            if host.has_gone_down()? {
                note(desk, &format!("boot {}", host.name))?;
            }
        }
        lab.boot_all()?;
        sleep(Duration::from_secs(1));
    }
    Ok(())
}
