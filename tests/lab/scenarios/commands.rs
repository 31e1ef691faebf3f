//! The benchmark of the workstation's commands, on three stock masters and two workers. This file switches the machines;
//! tests/kube/commands has the commands.

use super::workers::with_reboots;
use crate::harness::Lab;
use crate::harness::daemon::Daemon;
use crate::harness::whole::{self, writer};
use anyhow::Result;

fn measure(lab: &mut Lab, set_up: &[&str], changes: &[&str]) -> Result<()> {
    let (desk, key) = (lab.workstation()?, lab.desk.public_key()?);
    lab.workers = vec![lab.new_master(9)?, lab.new_master(8)?];
    lab.workers.iter_mut().zip(["w1", "w2"]).for_each(|(worker, name)| worker.name = name.into());
    for host in lab.masters.iter_mut().chain(&mut lab.workers) {
        whole::fit_stock(host, &desk, "bookworm", &key)?;
    }
    let _dns = Daemon::dnsmasq("--local=/#/")?;
    whole::steps(&desk, "commands", &["build_packages"])?;
    lab.boot_all()?;
    lab.masters.iter().chain(&lab.workers).try_for_each(|host| desk.accept_host_key(host.address, 240).map(drop))?;
    whole::steps(&desk, "commands", set_up)?;
    let _writer = writer(&desk, "10.20.0.100")?;
    with_reboots(lab, &desk, "commands", changes)
}

pub fn measure_commands_of_quorate(lab: &mut Lab) -> Result<()> {
    measure(lab, &["install", "up"], &["apply_nothing", "configure", "renew", "upgrade", "go_back"])
}

pub fn measure_commands_of_kubeadm(lab: &mut Lab) -> Result<()> {
    measure(lab, &["install", "up_by_hand"], &["upgrade_by_hand"])
}
