//! A whole cluster that a release has set up changes to this tree and back. This file switches the machines;
//! tests/kube/upgrade has the administrator's commands and the checks.

use super::{PREVIOUS, until};
use crate::harness::daemon::Daemon;
use crate::harness::network::{BRIDGE, Cable, VIP};
use crate::harness::whole::{self, NEW, Whole};
use crate::harness::workstation::Workstation;
use crate::harness::{Lab, checkout, releases};
use crate::scenarios::servers::seeded;
use anyhow::{Context as _, Result, ensure};
use std::process::Command;
use std::time::Duration;

fn steps(desk: &Workstation, steps: &[&str]) -> Result<()> {
    whole::steps(desk, "upgrade", steps)
}

/// Runs a step that begins a master's reboot, and boots that master with the site's image.
fn reboot(lab: &mut Lab, desk: &mut Workstation, site: &Whole, step: &str, number: usize) -> Result<()> {
    steps(desk, &[&format!("{step} {number}")])?;
    lab.masters[number - 1].await_off(Duration::from_secs(600))?;
    site.boot(lab, desk, NEW)
}

/// Starts a writing client, and one that records which masters answer for the VIP.
fn clients(desk: &Workstation) -> Result<[Daemon; 2]> {
    let mut holders = Command::new("python3");
    holders.arg(checkout().join("tests/kube/holders.py")).arg(BRIDGE).arg(VIP.to_string());
    Ok([whole::writer(desk, &VIP.to_string())?, Daemon::start(holders.current_dir(&desk.folder))?])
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

pub fn a_whole_cluster_of_the_previous_release_is_upgraded_and_rolled_back(lab: &mut Lab) -> Result<()> {
    seeded(lab, there_and_back)
}

fn there_and_back(lab: &mut Lab, desk: &mut Workstation) -> Result<()> {
    let old = releases::built().context("run 'make test-upgrade-kubernetes'")?.join(PREVIOUS).join("quorate");
    let (new, mut site) = (lab.current().program, Whole::new(lab, desk, NEW)?);
    site.install(lab, desk, &old)?;
    desk.use_program(&old);
    site.set_up(lab, desk)?;
    steps(desk, &["export_credentials", "back_up_old", &format!("copy_earlier '{}'", old.display()), "mark"])?;
    steps(desk, &["copy_history"])?;
    let _clients = clients(desk)?;
    desk.use_program(&new);
    for (program, begin, end) in [(&new, "begin_reboot", "finish_upgrade"), (&old, "roll_back", "check rollback")] {
        site.install(lab, desk, program)?;
        for number in [1, 2, 3] {
            reboot(lab, desk, &site, begin, number)?;
            steps(desk, &["finish_reboot", &format!("runs {number} '{}'", program.display())])?;
            if number == 1 {
                steps(desk, &["await_servers"])?;
                fail_over_between_releases(lab, desk)?;
            }
        }
        steps(desk, &[end, "check_history"])?;
    }
    desk.use_program(&old);
    steps(desk, &["change_etcd 13000", "check afterwards", "check_holders"])
}
