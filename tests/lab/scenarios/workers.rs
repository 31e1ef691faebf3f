//! Two workers on the whole cluster: w1 boots the masters' image, and w2 is a stock host. This file switches the
//! machines; tests/kube/workers has the commands and checks.

use super::servers::seeded;
use crate::harness::Lab;
use crate::harness::whole::{self, OLD, Whole};
use crate::harness::workstation::Workstation;
use anyhow::{Result, anyhow};
use std::time::Duration;

/// Runs steps, and meanwhile boots each host that reboots.
pub(super) fn with_reboots(lab: &mut Lab, desk: &Workstation, script: &str, steps: &[&str]) -> Result<()> {
    std::thread::scope(|scope| {
        let running = scope.spawn(|| whole::steps(desk, script, steps));
        while !running.is_finished() {
            let mut has_rebooted = Vec::new();
            for (at, host) in lab.masters.iter_mut().chain(&mut lab.workers).enumerate().filter(|(_, it)| it.is_on()) {
                if host.has_gone_down()? {
                    whole::choose_image(host)?;
                    has_rebooted.push(at);
                }
            }
            has_rebooted.into_iter().try_for_each(|at| lab.boot(at))?;
            std::thread::sleep(Duration::from_millis(500));
        }
        running.join().map_err(|_| anyhow!("a step panicked"))?
    })
}

pub fn workers_join_roll_catch_up_and_leave(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        let site = Whole::new(lab, desk, OLD)?;
        lab.workers.clear();
        whole::steps(desk, "workers", &["write_seeds", "build_packages"])?;
        site.boot(lab, desk, OLD)?;
        whole::steps(desk, "workers", &["form", "start_kubernetes", "list_workers"])?;

        let (mut w1, mut w2) = (lab.new_master(8)?, lab.new_master(7)?);
        (w1.name, w2.name) = ("w1".into(), "w2".into());
        site.fit_image(&mut w1, desk, "seeds/workers.iso", OLD)?;
        whole::fit_stock(&mut w2, desk, "bookworm", &lab.desk.public_key()?)?;
        lab.workers = vec![w1, w2];
        site.boot(lab, desk, OLD)?;
        with_reboots(lab, desk, "workers", &["join", "check_secrets", "check_kubelets", "deploy_guarded"])?;

        lab.workers[0].cut_power()?;
        with_reboots(lab, desk, "workers", &["stop_at_a_budget", "upgrade_without_w1"])?;
        lab.boot_all()?;
        with_reboots(lab, desk, "workers", &["catch_up", "reboot_all", "check_answers", "remove_w2"])?;
        whole::steps(desk, "workers", &["wipe_w2"])?;
        lab.workers[1].await_off(Duration::from_secs(120))?;
        whole::steps(desk, "workers", &["power_off"])?;
        lab.masters.iter_mut().chain(&mut lab.workers[..1]).try_for_each(|host| host.await_off(Duration::from_secs(60)))
    })
}
