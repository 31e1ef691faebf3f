//! A whole cluster that release 0.4.0 has set up changes to this tree and back. This file switches the machines;
//! tests/kube/upgrade has the administrator's commands and the checks.

use super::FOURTH;
use crate::harness::daemon::Daemon;
use crate::harness::network::{BRIDGE, VIP};
use crate::harness::whole::{self, NEW, Whole};
use crate::harness::workstation::Workstation;
use crate::harness::{Lab, checkout, releases};
use crate::scenarios::servers::seeded;
use anyhow::{Context as _, Result};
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

pub fn a_whole_cluster_of_the_last_release_is_freed_upgraded_and_rolled_back(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        let old = releases::built().context("run 'make test-upgrade-kubernetes'")?.join(FOURTH).join("quorate");
        let (new, mut site) = (lab.current().program, Whole::new(lab, desk, NEW)?);
        site.install(lab, desk, &old)?;
        desk.use_program(&old);
        steps(desk, &["write_old_seeds"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["set_up_old", "join_worker", "deploy", "back_up_old", "jam_renewal"])?;
        let _writer = whole::writer(desk, &VIP.to_string())?;
        let mut holders = Command::new("python3");
        holders.arg(checkout().join("tests/kube/holders.py")).arg(BRIDGE).arg(VIP.to_string());
        let _holders = Daemon::start(holders.current_dir(&desk.folder))?;

        site.install(lab, desk, &new)?;
        desk.use_program(&new);
        reboot(lab, desk, &site, "force_reboot", 1)?;
        steps(desk, &["finish_renewal"])?;
        for number in [2, 3] {
            reboot(lab, desk, &site, "begin_reboot", number)?;
            steps(desk, &["finish_reboot"])?;
        }
        steps(desk, &["open_old_files", "use_new_settings", "check upgrade"])?;

        site.install(lab, desk, &old)?;
        steps(desk, &[&format!("refuse_rollback '{}'", old.display())])?;
        for number in [1, 2, 3] {
            reboot(lab, desk, &site, "roll_back", number)?;
            steps(desk, &[&format!("finish_rollback {number}")])?;
        }
        desk.use_program(&old);
        steps(desk, &["carry_on", "check rollback", "check_holders"])
    })
}
