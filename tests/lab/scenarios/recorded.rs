//! The cases of `tests/cli/status` whose names begin with `lab-`: one cluster from well to worst, and each state as a host
//! of it shows it.

use crate::harness::desk::Signer;
use crate::harness::master::{DropPlace, Master};
use crate::harness::network::Cable;
use crate::harness::record::record;
use crate::harness::{Lab, wait};
use anyhow::{Context as _, ensure};
use quorate_master::status::{EtcdStatus, Health, Status};
use std::time::Duration;

/// For a run that was started, on a busy machine.
const SHOWN_WITHIN: Duration = Duration::from_secs(120);

pub fn the_recorded_cases_of_status_are_what_hosts_show(lab: &mut Lab) -> anyhow::Result<()> {
    a_first_boot_with_a_wrong_interface(lab)?;
    lab.form_anew()?;
    let holder = lab.holder()?;
    let (next, third) = ((holder + 1) % lab.masters.len(), (holder + 2) % lab.masters.len());
    let names = [holder, next, third];
    all_fine(lab)?;
    record(lab, holder, "lab-fine", names)?;

    let master = &lab.masters[third];
    refuse_four(lab, master)?;
    shows(master, "the refusal", |status| !status.refused_drops.is_empty() && status.activity.is_none())?;
    record(lab, third, "lab-refused-manifest", names)?;
    master.must("sh", &["-c", "rm /etc/quorate/drop/*"])?;
    shows(master, "no refusal", |status| status.refused_drops.is_empty())?;

    master.set_cable(Cable::Cut)?;
    shows(master, "the cable", |status| status.hindrance.is_some() && status.since.is_none())?;
    record(lab, third, "lab-cable-out", names)?;
    master.set_cable(Cable::Plugged)?;
    all_fine(lab)?;

    let names = [lab.holder()?, 0, 0];
    lab.masters[names[0]].cut_power()?;
    let (successor, _) = wait::until("a successor", SHOWN_WITHIN, |_, _| {}, || lab.holder())?;
    let last = 3 - names[0] - successor;
    let names = [names[0], successor, last];
    let gone = lab.masters[names[0]].name.clone();
    let is_gone = move |status: &Status| {
        let gone = status.masters.iter().find(|master| master.name.as_str() == gone);
        gone.is_some_and(|gone| gone.health == Health::Unhealthy) && status.activity.is_none()
    };
    shows(&lab.masters[successor], "who is gone", |status| is_gone(status) && status.since.is_none())?;
    record(lab, successor, "lab-active-lost-power", names)?;

    lab.masters[last].cut_power()?;
    let is_lost = |status: &Status| matches!(status.etcd, EtcdStatus::NoQuorum { .. });
    shows(&lab.masters[successor], "the lost quorum", |status| is_lost(status) && status.since.is_none())?;
    record(lab, successor, "lab-no-quorum", names)?;
    lab.boot_all()?;
    lab.await_converged()
}

/// No master ever becomes Active: what this leaves out matters to alerts as much as what it says.
fn a_first_boot_with_a_wrong_interface(lab: &mut Lab) -> anyhow::Result<()> {
    lab.wipe_all()?;
    lab.desk.prepare_edited(|starter| starter.replace("interface: eth0", "interface: eth7"))?;
    lab.boot_all()?;
    lab.drop_everywhere()?;
    for master in &lab.masters {
        let is_alone_in_the_way = |status: &Status| {
            let formed = matches!(status.etcd, EtcdStatus::Quorate { healthy: 3, .. });
            formed && status.vip.as_ref().is_some_and(|vip| vip.active.is_none()) && status.activity.is_none()
        };
        shows(master, "the wrong interface", |status| is_alone_in_the_way(status) && status.since.is_none())?;
    }
    record(lab, 0, "lab-wrong-interface", [0, 1, 2])
}

/// Waits until every master shows that it is fine, probes and all.
fn all_fine(lab: &Lab) -> anyhow::Result<()> {
    lab.await_converged()?;
    for master in &lab.masters {
        wait::until(
            "a fine status",
            SHOWN_WITHIN,
            |_, _| {},
            || {
                run(master)?;
                master.status_is_fine()
            },
        )?;
    }
    Ok(())
}

/// Has the next run begin now and not with the timer.
fn run(master: &Master) -> anyhow::Result<()> {
    master.must("systemctl", &["start", "--no-block", "quorate-reconcile.service"]).map(drop)
}

fn shows(master: &Master, what: &str, is_shown: impl Fn(&Status) -> bool) -> anyhow::Result<()> {
    wait::until(
        what,
        SHOWN_WITHIN,
        |_, _| {},
        || {
            run(master)?;
            let status = master.status()?;
            ensure!(is_shown(&status), "{} shows {:?}, {:?}", master.name, status.phase, status.etcd);
            Ok(())
        },
    )?;
    Ok(())
}

/// Drops a manifest with a fourth master, which no production cluster may have.
fn refuse_four(lab: &Lab, master: &Master) -> anyhow::Result<()> {
    let generation = master.status()?.manifest.context("no manifest in force")?.generation.0;
    let files = lab.desk.drop_for(master)?;
    let (_, manifest) = files.iter().find(|(name, _)| *name == "manifest.yaml").context("no manifest on the desk")?;
    let fourth = "    - { name: m4, address: 10.20.0.14, identity: { hostname: m4 } }\n  vrrp:";
    let manifest = String::from_utf8(manifest.clone())?.replacen("  vrrp:", fourth, 1);
    let manifest = manifest.replace("generation: 1 ", &format!("generation: {} ", generation + 1));
    let signature = lab.desk.sign_unasked(manifest.as_bytes(), Signer::Admin)?;
    master.put_drop(DropPlace::Etc, &[("manifest.yaml.sig", &signature), ("manifest.yaml", manifest.as_bytes())])
}
