//! A whole cluster that a release has set up changes to this tree, goes through chaos, and changes back. This file
//! switches the machines; tests/kube/upgrade has the administrator's commands and the checks.

use super::{PREVIOUS, until};
use crate::harness::daemon::Daemon;
use crate::harness::network::{BRIDGE, Cable, VIP};
use crate::harness::whole::{self, NEW, Whole};
use crate::harness::workstation::Workstation;
use crate::harness::{Lab, checkout, releases};
use crate::scenarios::planned_chaos::work_under_faults;
use crate::scenarios::servers::seeded;
use anyhow::{Context as _, Result, ensure};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The last digit of the worker's address.
const WORKER: usize = 9;
const OFF_WITHIN: Duration = Duration::from_secs(600);

fn steps(desk: &Workstation, steps: &[&str]) -> Result<()> {
    whole::steps(desk, "upgrade", steps)
}

/// Reboots each master into the site's image, with the step `begin`, and then the worker.
fn roll(lab: &mut Lab, desk: &mut Workstation, site: &Whole, begin: &str, program: &Path) -> Result<()> {
    let runs = |number: usize| format!("runs {number} '{}'", program.display());
    let mut holders = Command::new("python3");
    holders.arg(checkout().join("tests/kube/holders.py")).arg(BRIDGE).arg(VIP.to_string());
    let _holders = Daemon::start(holders.current_dir(&desk.folder))?;
    steps(desk, &["mark"])?;
    for number in [1, 2, 3] {
        steps(desk, &[&format!("{begin} m{number}")])?;
        lab.masters[number - 1].await_off(OFF_WITHIN)?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["finish_reboot", &runs(number)])?;
        if number == 1 {
            steps(desk, &["await_servers"])?;
            fail_over_between_releases(lab, desk)?;
        }
    }
    steps(desk, &["begin_reboot w1"])?;
    lab.workers[0].await_off(OFF_WITHIN)?;
    site.fit_image(&mut lab.workers[0], desk, "seeds/workers.iso", NEW)?;
    site.boot(lab, desk, NEW)?;
    steps(desk, &["finish_reboot", &runs(WORKER), "check_holders"])
}

/// Cuts the cable of the VIP's holder twice, just after m1 has rebooted into another release than its peers. m1 has the
/// highest priority, so the VIP goes there and back.
fn fail_over_between_releases(lab: &Lab, desk: &Workstation) -> Result<()> {
    for _ in 0..2 {
        let before = lab.holder()?;
        lab.masters[before].set_cable(Cable::Cut)?;
        until("a holder of the other release", || {
            let after = lab.holder()?;
            ensure!((before == 0) != (after == 0), "the holder was master {before} and is {after}");
            Ok(())
        })?;
        steps(desk, &["await_write"])?;
        lab.masters[before].set_cable(Cable::Plugged)?;
        steps(desk, &["await_servers"])?;
    }
    Ok(())
}

pub fn a_whole_cluster_of_the_previous_release_is_upgraded_works_under_faults_and_is_rolled_back(
    lab: &mut Lab,
) -> Result<()> {
    seeded(lab, there_and_back)
}

fn there_and_back(lab: &mut Lab, desk: &mut Workstation) -> Result<()> {
    let old = releases::built().context("run 'make test-chaos'")?.join(PREVIOUS).join("quorate");
    let (new, mut site) = (lab.current().program, Whole::new(lab, desk, NEW)?);
    site.install(lab, desk, &old)?;
    desk.use_program(&old);
    steps(desk, &["write_seeds_with_worker"])?;
    site.fit_image(&mut lab.workers[0], desk, "seeds/workers.iso", NEW)?;
    site.boot(lab, desk, NEW)?;
    steps(desk, &["form", "start_with_worker", "deploy", "export_credentials", "back_up_old"])?;
    steps(desk, &[&format!("copy_earlier '{}'", old.display()), "copy_history"])?;
    let _writer = whole::writer(desk, &VIP.to_string())?;

    desk.use_program(&new);
    site.install(lab, desk, &new)?;
    roll(lab, desk, &site, "begin_reboot", &new)?;
    steps(desk, &["open_old_files", "change_etcd 12000", "check upgrade", "check_history"])?;
    // The way back then reads what this release has stored.
    work_under_faults(lab, desk)?;

    site.install(lab, desk, &old)?;
    roll(lab, desk, &site, "roll_back", &old)?;
    steps(desk, &["check rollback", "check_history"])?;
    desk.use_program(&old);
    steps(desk, &["change_etcd 13000", "check afterwards"])
}
