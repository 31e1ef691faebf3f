//! Getting started on stock Debian hosts. This file switches the machines; tests/kube/stock has the commands and checks.

use crate::harness::Lab;
use crate::harness::daemon::Daemon;
use crate::harness::whole::{self, writer};
use crate::harness::workstation::Workstation;
use anyhow::Result;

/// Boots the hosts, and returns their workstation and DNS server.
fn boot(lab: &mut Lab) -> Result<(Workstation, Daemon)> {
    let desk = lab.workstation()?;
    let key = lab.desk.public_key()?;
    for (master, suite) in lab.masters.iter_mut().zip(["bookworm", "trixie", "bookworm"]) {
        whole::fit_stock(master, &desk, suite, &key)?;
    }
    let dns = Daemon::dnsmasq("--local=/#/")?;
    lab.boot_all()?;
    lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 240).map(drop))?;
    Ok((desk, dns))
}

pub fn packages_installed_by_hand_lead_to_a_workload(lab: &mut Lab) -> Result<()> {
    let (desk, _dns) = boot(lab)?;
    whole::steps(&desk, "stock", &["install_by_hand", "first_workload"])
}

pub fn stock_hosts_get_a_cluster_an_upgrade_and_a_second_cluster(lab: &mut Lab) -> Result<()> {
    let (desk, _dns) = boot(lab)?;
    let steps = |steps: &[&str]| whole::steps(&desk, "stock", steps);
    steps(&["build", "refuse_unfit_hosts", "get_started", "first_workload", "export_credentials"])?;
    let writer = writer(&desk, "10.20.0.100")?;
    steps(&["build_next", "upgrade"])?;
    drop(writer);
    steps(&["check_writes", "destroy", "install_again", "first_workload"])
}
