//! `quorate kubernetes` with real kubeadm and kubelet. This file switches the machines; tests/kube/lifecycle has the
//! administrator's commands and the checks.

use super::migration::admit;
use super::poweroff::power_down;
use super::safety::eventually;
use super::servers::seeded;
use super::turn::gone_down;
use crate::harness::daemon::Daemon;
use crate::harness::master::Fittings;
use crate::harness::whole::{self, NEW, OLD, STEPS, Whole, writer};
use crate::harness::workstation::{Workstation, blocks};
use crate::harness::{Lab, checkout};
use anyhow::ensure;
use std::process::Command;
use std::time::Duration;

fn steps(desk: &Workstation, steps: &[&str]) -> anyhow::Result<()> {
    whole::steps(desk, "lifecycle", steps)
}

pub fn a_running_control_plane_follows_its_settings_and_the_manifest(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let site = Whole::new(lab, desk, NEW)?;
        site.set_up(lab, desk)?;
        whole::steps(desk, "changes", &["check_hardening"])?;
        let old_writer = writer(desk, "10.20.0.100")?;
        whole::steps(desk, "changes", &["add_flag", "misspell_flag", "begin_change"])?;
        let changing: usize = desk.run("cat changing")?.trim().parse()?;
        lab.masters[changing - 1].cut_power()?;
        site.boot(lab, desk, NEW)?;
        whole::steps(desk, "changes", &["finish_change", "add_name", "add_vip"])?;
        drop(old_writer);
        let _writer = writer(desk, "10.20.0.200")?;
        whole::steps(desk, "changes", &["remove_vip", "renumber"])
    })
}

/// It ends with renewals beside a dead master, which would otherwise need a set-up of their own.
pub fn pods_reach_a_service_across_a_vip_move_a_network_change_and_a_reboot(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let site = Whole::new(lab, desk, NEW)?;
        site.set_up(lab, desk)?;
        whole::steps(
            desk,
            STEPS,
            &[
                "first_workload",
                "check_reservation",
                "move_vip",
                "mark_no_pod",
                "heal_wrong_verdict",
                "switch_service masters",
                "change_network",
                "switch_service vip",
                "begin_reboot",
            ],
        )?;
        lab.masters[1].await_off(Duration::from_secs(600))?;
        lab.boot_all()?;
        whole::steps(desk, STEPS, &["finish_reboot", "scrape_etcd", "stop_kubelet", "fill_disk"])?;
        lab.masters[2].cut_power()?;
        steps(desk, &["fail_renewal", "renew_without_m3"])
    })
}

pub fn kubernetes_comes_up_renews_itself_and_is_upgraded_through_a_power_cut(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let site = Whole::new(lab, desk, OLD)?;
        steps(desk, &["write_low_vip"])?;
        site.boot(lab, desk, OLD)?;
        steps(desk, &["form", "up_interrupted", "join_worker", "deploy"])?;
        let _writer = writer(desk, "10.20.0.10")?;
        steps(desk, &["check", "await_renewal", "renew_under_writes", "check"])?;
        steps(desk, &["leave_witnesses", "configure_from_cluster", "lock_pods_out", "begin_upgrade"])?;
        let upgrading: usize = desk.run("cat upgrading")?.trim().parse()?;
        lab.masters[upgrading - 1].cut_power()?;
        site.boot(lab, desk, OLD)?;
        steps(desk, &["finish_upgrade", "check"])?;

        lab.masters[2].wipe()?;
        lab.masters[2] = lab.new_master(4)?;
        steps(desk, &["list_m4"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["join_m4", "check", "begin_roll"])?;
        for _ in ["m1", "m2"] {
            eventually("one master to reboot", || {
                ensure!(gone_down(lab, None)?.len() == 1, "not exactly one is down");
                Ok(())
            })?;
            steps(desk, &["check_drained"])?;
            // Any reboot evicts, but only a drain has to succeed.
            for master in lab.masters.iter().filter(|master| !master.is_on()) {
                let record = std::fs::read(master.var().join("lib/quorate/kubernetes/roll.json"))?;
                ensure!(serde_json::from_slice::<serde_json::Value>(&record)?["drains"] == true, "no drain");
            }
            site.boot(lab, desk, NEW)?;
        }
        steps(desk, &["finish_roll", "check", "check_blessing"])
    })
}

/// Runs the main job on one cluster and under a writer. It begins with the previous release of Kubernetes, and with the
/// manifest of Getting started.
pub fn a_cluster_is_set_up_survives_a_power_cut_and_is_changed_upgraded_and_restored(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let signers = lab.desk.trust().display().to_string();
        desk.run(&format!(
            "ssh-keygen -q -t ed25519 -N '' -f colleague; echo colleague@site $(<colleague.pub) >>{signers}"
        ))?;
        let site = Whole::new(lab, desk, OLD)?;
        steps(desk, &["write_seeds_with_worker"])?;
        site.fit_image(&mut lab.workers[0], desk, "seeds/workers.iso", OLD)?;
        site.boot(lab, desk, OLD)?;
        steps(desk, &["form", "start_with_worker", "leave_witnesses", "deploy_without_probes"])?;
        steps(desk, &["export_credentials"])?;
        let writing = writer(desk, "10.20.0.10")?;

        steps(desk, &["find_holder"])?;
        let holder: usize = desk.run("cat holder")?.trim().parse()?;
        lab.masters[holder - 1].cut_power()?;
        steps(desk, &["write_without_holder"])?;
        site.boot(lab, desk, OLD)?;
        steps(desk, &["welcome_holder", "configure_from_cluster", "upgrade_under_writes"])?;

        steps(desk, &["start_stateful", "stop_at_budget", "check_backups"])?;
        let count = "while sleep 0.3; do pgrep -cf 'httpd -f -p 777[7]'; done >copies";
        let counting = Daemon::start(Command::new("sh").args(["-c", count]).current_dir(&desk.folder))?;
        // m3 keeps running.
        let fourth = lab.new_master(4)?;
        lab.workers.push(std::mem::replace(&mut lab.masters[2], fourth));
        steps(desk, &["list_m4"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["join_m4", "check_stateful"])?;
        drop((writing, counting));
        lab.workers.drain(1..).try_for_each(|mut former| former.wipe())?;
        steps(desk, &["check"])?;
        whole::steps(desk, "emergencies", &["go_back"])?;
        steps(desk, &["remove_signer"])?;
        lab.wipe_all()?;
        steps(desk, &["order_recovery"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["restore", "check_writes", "check_signers"])
    })
}

pub fn a_whole_site_is_repaired_recovered_powered_down_and_renumbered(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let drill = |desk: &Workstation, steps: &[&str]| whole::steps(desk, "emergencies", steps);
        let site = Whole::new(lab, desk, NEW)?;
        steps(desk, &["write_seeds"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["form", "start_kubernetes", "join_worker", "deploy_without_probes"])?;
        steps(desk, &["drop_kubelet_binding"])?;
        drill(desk, &["read_bundle", "reset_master", "reach_kubelets", "check_pods"])?;

        [0, 2].into_iter().try_for_each(|at| lab.masters[at].cut_power())?;
        drill(desk, &["recover_alone"])?;
        site.boot(lab, desk, NEW)?;
        drill(desk, &["welcome_back", "check_pods"])?;

        power_down(lab, desk, &blocks("lost-quorum.md", "Renumber")?[0], 0)?;
        drill(desk, &["draft_addresses"])?;
        lab.masters.iter_mut().zip(21..).for_each(|(master, host)| master.address = [10, 20, 0, host].into());
        site.boot(lab, desk, NEW)?;
        drill(desk, &["finish_renumbering", "check_pods"])?;

        power_down(lab, desk, &blocks("emergencies.md", "Power the site down")?[0], 0)?;
        lab.boot(2)?;
        std::thread::sleep(Duration::from_secs(30));
        lab.boot_all()?;
        drill(desk, &["check_pods"])
    })
}

pub fn kubernetes_is_restored_on_blank_masters_and_renewed_after_expiry(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let site = Whole::new(lab, desk, NEW)?;
        steps(desk, &["write_seeds_without_renewal"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["form", "up_encrypted", "join_worker", "deploy", "drop_kubelet_binding", "back_up"])?;
        lab.wipe_all()?;
        steps(desk, &["order_recovery"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["restore", "expire", "renew", "leave_service"])?;
        lab.masters[2].cut_power()?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["finish_reboot", "stop_scheduler"])
    })
}

pub fn one_master_with_packages_comes_up_and_is_renewed_and_upgraded_after_a_backup(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    lab.masters.truncate(1);
    let units = (checkout().join("tests/kube/lab"), "/usr/local/lib/systemd/system");
    let directories = vec![(whole::node(OLD)?, "/opt/node"), units];
    let command_line = vec!["systemd.wants=kubelet.service".into()];
    lab.boot_debian("alone", &Fittings { directories, command_line, ..Fittings::default() })?;
    let desk = lab.workstation()?;
    admit(lab, &desk, &lab.masters[0])?;
    steps(&desk, &["install_packages", "up_alone", "renew", "upgrade_alone"])
}
