//! `quorate kubernetes` with real kubeadm and kubelet. This file switches the machines; tests/kube/lifecycle has the
//! administrator's commands and the checks.

use super::migration::admit;
use super::safety::eventually;
use super::servers::seeded;
use super::site::Daemon;
use super::turn::gone_down;
use crate::harness::master::Fittings;
use crate::harness::workstation::Workstation;
use crate::harness::{Lab, checkout, must};
use anyhow::ensure;
use std::process::Command;
use std::time::Instant;

const OLD: &str = "1.33.4";
const NEW: &str = "1.34.3";

fn node(version: &str) -> anyhow::Result<String> {
    let kept = must(Command::new(checkout().join("tests/kube/node")).arg("--kept").env("KUBE_VERSION", version))?;
    Ok(String::from_utf8(kept.stdout)?.trim().into())
}

fn steps(desk: &Workstation, steps: &[&str]) -> anyhow::Result<()> {
    for step in steps {
        let start = Instant::now();
        let printed =
            desk.run(&format!("OLD='{}' NEW='{}' ~/quorate/tests/kube/lifecycle {step}", node(OLD)?, node(NEW)?))?;
        print!("  {step}: {} s\n{printed}", start.elapsed().as_secs());
    }
    Ok(())
}

fn with_kubelet(fittings: Fittings, version: &str) -> anyhow::Result<Fittings> {
    let units = (checkout().join("tests/kube/lab"), "/usr/local/lib/systemd/system");
    let directories = vec![(node(version)?.into(), "/opt/node"), units];
    Ok(Fittings { directories, command_line: vec!["systemd.wants=kubelet.service".into()], ..fittings })
}

/// Boots the masters that are off, with their seeds and an image that has this Kubernetes.
fn boot(lab: &mut Lab, desk: &mut Workstation, version: &str) -> anyhow::Result<()> {
    let image = if version == OLD { "1" } else { "2" };
    for master in lab.masters.iter_mut().filter(|master| !master.is_on()) {
        desk.attach(master, &format!("seeds/{}.iso", master.name))?;
        master.fittings = with_kubelet(master.fittings.clone(), version)?;
        master.give_boot_partition(image, &[&format!("bareos_{image}.efi")])?;
    }
    lab.boot_all()?;
    lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 240).map(drop))
}

pub fn kubernetes_comes_up_renews_itself_and_is_upgraded_through_a_power_cut(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        steps(desk, &["write_seeds"])?;
        boot(lab, desk, OLD)?;
        steps(desk, &["form", "up_interrupted"])?;
        let writer = checkout().join("tests/kube/writer.py");
        let _writer = Daemon::start(Command::new("python3").arg(writer).current_dir(&desk.folder))?;
        steps(desk, &["check", "await_renewal", "check", "begin_upgrade"])?;
        let upgrading: usize = desk.run("cat upgrading")?.trim().parse()?;
        lab.masters[upgrading - 1].cut_power()?;
        boot(lab, desk, OLD)?;
        steps(desk, &["finish_upgrade", "check"])?;

        lab.masters[2].wipe()?;
        lab.masters[2] = lab.new_master(4)?;
        steps(desk, &["list_m4"])?;
        boot(lab, desk, NEW)?;
        steps(desk, &["join_m4", "check", "begin_roll"])?;
        for _ in ["m1", "m2"] {
            eventually("one master to reboot", || {
                ensure!(gone_down(lab, None)?.len() == 1, "not exactly one is down");
                Ok(())
            })?;
            steps(desk, &["check_drained"])?;
            boot(lab, desk, NEW)?;
        }
        steps(desk, &["finish_roll", "check", "check_blessing"])
    })
}

pub fn kubernetes_is_restored_on_blank_masters_and_renewed_after_expiry(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        steps(desk, &["write_seeds_with_backups"])?;
        boot(lab, desk, NEW)?;
        steps(desk, &["form", "up_encrypted", "back_up"])?;
        lab.wipe_all()?;
        steps(desk, &["order_recovery"])?;
        boot(lab, desk, NEW)?;
        steps(desk, &["restore", "expire", "renew", "leave_service"])?;
        lab.masters[2].cut_power()?;
        boot(lab, desk, NEW)?;
        steps(desk, &["finish_reboot", "stop_scheduler"])
    })
}

pub fn one_master_with_packages_comes_up_and_is_renewed_and_upgraded_after_a_backup(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    lab.masters.truncate(1);
    lab.boot_debian("alone", &with_kubelet(Fittings::default(), OLD)?)?;
    let desk = lab.workstation()?;
    admit(lab, &desk, &lab.masters[0])?;
    steps(&desk, &["install_packages", "up_alone", "renew", "upgrade_alone"])
}
