//! Random faults on the whole cluster while an administrator does planned work. This file causes the faults;
//! tests/kube/chaos has the work and the checks. Both append to one timeline, the file `events`.

use super::chaos::{Fault, come_back, strike, unless_down};
use super::servers::seeded;
use crate::harness::Lab;
use crate::harness::network::VIP;
use crate::harness::whole::{self, NEW, Whole};
use crate::harness::workstation::Workstation;
use anyhow::{Context as _, Result, ensure};
use quorate_testkit::chance::Chance;
use std::thread::sleep;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy)]
enum Trouble {
    Host(Fault),
    /// The processes whose command line matches are killed.
    Killed(&'static str),
}

const TROUBLES: [Trouble; 12] = [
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
];

/// The time that the last command has after the last fault.
const ENDS_WITHIN: Duration = Duration::from_secs(900);
const DRAINS_WITHIN: Duration = Duration::from_secs(60);

pub fn planned_work_ends_under_random_faults_on_a_whole_cluster(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        let asked = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
        let (seed, minutes) = (asked("CHAOS_SEED").unwrap_or(3), asked("CHAOS_MINUTES").unwrap_or(30));
        let site = Whole::new(lab, desk, NEW)?;
        site.set_up(lab, desk)?;
        whole::steps(desk, "chaos", &["export_credentials"])?;
        let _writer = whole::writer(desk, &VIP.to_string())?;
        whole::steps(desk, "chaos", &["begin_work"])?;
        println!("  seed {seed}, {minutes} min");
        let survived = trouble(lab, desk, Chance::of(seed, 0), Duration::from_secs(60 * minutes))
            .and_then(|()| whole::steps(desk, "chaos", &["check"]));
        whole::steps(desk, "chaos", &["tell"]).and(survived)
    })
}

fn trouble(lab: &mut Lab, desk: &Workstation, mut chance: Chance, lasts: Duration) -> Result<()> {
    let start = Instant::now();
    while start.elapsed() < lasts {
        let trouble = chance.one_of(&TROUBLES).context("there are troubles")?;
        let (drawn, pause) = (usize::try_from(chance.within(0, 3))?, Duration::from_secs(chance.within(2, 20)));
        // Half of them hit the master that does the planned work.
        let at = if chance.within(0, 2) == 0 { await_working(lab, desk)?.unwrap_or(drawn) } else { drawn };
        note(desk, &format!("fault {trouble:?} at {}, {} s", lab.masters[at].name, pause.as_secs()))?;
        match trouble {
            Trouble::Host(fault) => strike(lab, fault, at, pause)?,
            Trouble::Killed(pattern) => {
                let kill = "grep -laE \"$0\" /proc/[0-9]*/cmdline | cut -d/ -f3 | xargs -rt kill -KILL 2>&1";
                unless_down(&mut lab.masters[at], |master| {
                    let is_missed = master.ask("sh", &["-c", kill, pattern])?.stdout.is_empty();
                    if is_missed { note(desk, "no such process ran") } else { Ok(()) }
                })?;
            }
        }
        come_back(lab)?;
        let calm = Instant::now() + Duration::from_secs(chance.within(20, 100));
        boot_until(lab, desk, |_| Instant::now() > calm)?;
    }
    desk.run("touch stop")?;
    let (limit, ended) = (Instant::now() + ENDS_WITHIN, desk.folder.join("ended"));
    boot_until(lab, desk, |_| ended.exists() || Instant::now() > limit)?;
    ensure!(ended.exists(), "the planned work does not end");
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

/// Boots each master that reboots, as its firmware would.
fn boot_until(lab: &mut Lab, desk: &Workstation, is_over: impl Fn(&Lab) -> bool) -> Result<()> {
    while !is_over(lab) {
        for master in &mut lab.masters {
            if master.has_gone_down()? {
                note(desk, &format!("boot {}", master.name))?;
            }
        }
        lab.boot_all()?;
        sleep(Duration::from_secs(1));
    }
    Ok(())
}
