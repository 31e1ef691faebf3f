//! Getting started on stock Debian hosts. This file switches the machines; tests/kube/stock has the commands and checks.

use crate::harness::daemon::Daemon;
use crate::harness::master::Fittings;
use crate::harness::whole::{self, writer};
use crate::harness::{Lab, checkout, must, tree};
use anyhow::Result;
use std::path::PathBuf;
use std::process::Command;

pub fn stock_hosts_get_a_cluster_an_upgrade_and_a_second_cluster(lab: &mut Lab) -> Result<()> {
    let desk = lab.workstation()?;
    let (work, key) = (desk.folder.with_file_name("trees"), lab.desk.public_key()?);
    for (master, suite) in lab.masters.iter_mut().zip(["bookworm", "trixie", "bookworm"]) {
        let stock = must(Command::new(checkout().join("tests/lab/stock-tree")).arg(suite))?.stdout;
        let root = tree::lay(&PathBuf::from(String::from_utf8(stock)?.trim()), &work, &master.name)?;
        must(Command::new(checkout().join("tests/kube/cluster/fit-stock")).arg(&master.name).arg(&root).arg(&key))?;
        master.fill_var(&root.join("var"))?;
        master.fit(Fittings { root: Some(root), ..Fittings::default() });
    }
    let _dns = Daemon::dnsmasq("--local=/#/")?;
    lab.boot_all()?;
    lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 240).map(drop))?;
    let steps = |steps: &[&str]| whole::steps(&desk, "stock", steps);
    steps(&["build", "refuse_unfit_hosts", "get_started", "first_workload", "export_credentials"])?;
    let writer = writer(&desk, "10.20.0.100")?;
    steps(&["build_next", "upgrade"])?;
    drop(writer);
    steps(&["check_writes", "destroy", "install_again", "first_workload"])
}
