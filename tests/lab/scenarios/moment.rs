//! A reboot in the moment in which something has changed that no run of quorate has seen yet: nothing holds it back,
//! and it does no harm all the same. Nor does one that passes the inhibitor.

use super::turn::{SOON, everybody_may_go, inhibitors, nothing_holds_back};
use crate::harness::observer::{Observer, Stamp};
use crate::harness::writer::Writer;
use crate::harness::{Lab, wait};
use anyhow::{Context, ensure};
use quorate_model::reboot_lock::shutdown::ANSWERS_WITHIN_S;
use std::thread::sleep;
use std::time::Duration;

/// A bound that only a lost quorum or a lost VIP reaches: an election of etcd on a busy machine takes less.
const LIVELY: Duration = Duration::from_secs(10);

fn converge_and_stop_runs(lab: &mut Lab) -> anyhow::Result<()> {
    lab.converge()?;
    everybody_may_go(lab)?;
    nothing_holds_back(lab)?;
    // Whatever this one holds back was judged before.
    lab.masters[1].must("systemctl", &["stop", "quorate-reconcile.timer", "quorate-reconcile.path"]).map(drop)
}

/// Cuts the third master's power and reboots the second. Returns once that shutdown waits.
fn reboot_beside_a_dead_voter(lab: &mut Lab) -> anyhow::Result<()> {
    lab.masters[2].cut_power()?;
    lab.masters[1].must("systemctl", &["reboot"])?;
    await_waiting(lab)
}

/// Returns once the second master's shutdown waits for the dead voter.
fn await_waiting(lab: &Lab) -> anyhow::Result<()> {
    let waits = || {
        let said = lab.masters[1].must("journalctl", &["--boot", "--no-pager", "--unit=quorate-handover.service"])?;
        ensure!(said.contains("the shutdown waits") && said.contains("voters are healthy"), "{said}");
        Ok(())
    };
    wait::until("the shutdown to wait", SOON, |_, _| {}, waits).map(drop)
}

pub fn a_waiting_shutdown_outlasts_a_lost_quorum_and_goes_on_when_its_member_dies(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    reboot_beside_a_dead_voter(lab)?;
    lab.masters[0].freeze()?;
    sleep(Duration::from_secs(2 * ANSWERS_WITHIN_S));
    lab.masters[0].thaw()?;
    ensure!(!lab.masters[1].has_gone_down()?, "the master went down while there was no quorum");
    let quorum = || {
        ensure!(lab.healthy_voters()? == 2, "a voter does not answer");
        Ok(())
    };
    wait::until("the quorum to return", SOON, |_, _| {}, quorum)?;
    lab.masters[1].must("systemctl", &["kill", "--signal=KILL", "quorate-etcd.service"])?;
    lab.masters[1].await_off(SOON)?;
    lab.boot_all()?;
    lab.await_converged()?;
    everybody_may_go(lab)
}

pub fn a_reboot_during_the_update_of_the_inhibitor_waits_too(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    // The sleep stands for an etcd that answers slowly. The reboot removes the drop-in.
    let slow_reload = r"place=/run/systemd/system/quorate-handover.service.d; mkdir -p $place
        printf '[Service]\nExecReload=/bin/sleep 25\n' >$place/slow.conf
        systemctl daemon-reload; systemctl reload --no-block quorate-handover.service";
    lab.masters[1].must("sh", &["-ec", slow_reload])?;
    let sleeps = || {
        let status = lab.masters[1].ask("systemctl", &["status", "--no-pager", "quorate-handover.service"])?;
        let status = String::from_utf8_lossy(&status.stdout);
        ensure!(status.contains("reloading") && status.contains("(sleep)"), "{status}");
        Ok(())
    };
    wait::until("the reload", SOON, |_, _| {}, sleeps)?;
    reboot_beside_a_dead_voter(lab)?;
    goes_once_the_voter_is_back(lab)
}

/// Checks that the second master still serves, and that it reboots after the third has returned.
fn goes_once_the_voter_is_back(lab: &mut Lab) -> anyhow::Result<()> {
    ensure!(lab.healthy_voters()? == 2, "the waiting master does not vote");
    lab.masters[1].must("systemctl", &["is-active", "quorate-vrrpd.service"]).context("it cannot hold the VIP")?;
    lab.boot_all()?;
    lab.masters[1].await_off(SOON)?;
    lab.boot_all()?;
    lab.await_converged()?;
    everybody_may_go(lab)
}

/// Cuts the third master's power. Returns once the second holds an inhibitor, before any shutdown has begun there.
fn inhibit_beside_a_dead_voter(lab: &mut Lab) -> anyhow::Result<()> {
    lab.masters[2].cut_power()?;
    let stands = || {
        lab.masters[1].must("systemctl", &["reload", "quorate-handover.service"])?;
        let listed = inhibitors(&lab.masters[1])?;
        ensure!(listed.contains("quorate"), "logind lists: {listed}");
        Ok(())
    };
    wait::until("an inhibitor", SOON, |_, _| {}, stands).map(drop)
}

/// unattended-upgrades and dnf-automatic reboot this way. logind checks inhibitors only when it accepts the schedule.
pub fn a_scheduled_reboot_waits_for_the_lock(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    lab.masters[1].must("systemctl", &["reboot", "--when=+40s"])?;
    inhibit_beside_a_dead_voter(lab)?;
    await_waiting(lab)?;
    goes_once_the_voter_is_back(lab)
}

/// kured can reboot this way, which bypasses logind.
pub fn a_reboot_by_a_signal_to_systemd_waits_for_the_lock(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    inhibit_beside_a_dead_voter(lab)?;
    lab.masters[1].must("bash", &["-c", "kill -s RTMIN+5 1"])?;
    await_waiting(lab)?;
    goes_once_the_voter_is_back(lab)
}

pub fn a_delay_by_another_program_than_kubelet_leaves_the_vrrp_daemon_running(lab: &mut Lab) -> anyhow::Result<()> {
    const WHO: &str = "Unattended Upgrades Shutdown";
    converge_and_stop_runs(lab)?;
    let holder = ["systemd-inhibit", "--what=shutdown", "--mode=delay", "--who", WHO, "sleep", "infinity"];
    lab.masters[1].must("systemd-run", &holder)?;
    let delays = || {
        let listed = lab.masters[1].must("systemd-inhibit", &["--list", "--no-pager", "--mode=delay"])?;
        ensure!(listed.contains(WHO), "logind lists: {listed}");
        Ok(())
    };
    wait::until("the delay inhibitor", SOON, |_, _| {}, delays)?;
    reboot_beside_a_dead_voter(lab)?;
    goes_once_the_voter_is_back(lab)
}

pub fn a_renamed_master_still_waits_for_the_lock(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    // The container's next boot undoes this.
    lab.masters[1].must("sh", &["-ec", "echo renamed >/etc/hostname"])?;
    let said = lab.masters[1].ask("quorate", &["turn"])?.stderr;
    let said = String::from_utf8_lossy(&said);
    ensure!(said.contains("none of the masters"), "the host still recognises itself: {said}");
    reboot_beside_a_dead_voter(lab)?;
    goes_once_the_voter_is_back(lab)
}

/// Forces the second master's reboot, and boots all masters again.
fn force_and_recover(lab: &mut Lab) -> anyhow::Result<()> {
    lab.masters[1].must("quorate", &["reboot", "--force"])?;
    lab.masters[1].await_off(SOON)?;
    lab.boot_all()?;
    lab.await_converged()?;
    everybody_may_go(lab)
}

pub fn a_forced_reboot_does_not_wait_without_an_inhibitor(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    lab.masters[2].cut_power()?;
    let listed = inhibitors(&lab.masters[1])?;
    ensure!(!listed.contains("quorate"), "an inhibitor stands: {listed}");
    force_and_recover(lab)
}

pub fn a_forced_reboot_ends_the_wait_of_a_shutdown(lab: &mut Lab) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    // What a killed 'reboot --force' left an hour ago does not count.
    let mark = "read -r now _ </proc/uptime; echo $((${now%.*} - 3600)) >/run/quorate/reboot-forced";
    lab.masters[1].must("sh", &["-ec", mark])?;
    reboot_beside_a_dead_voter(lab)?;
    force_and_recover(lab)
}

pub fn a_reboot_in_the_moment_in_which_a_voter_dies_waits_in_its_shutdown_and_serves_meanwhile(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    converge_and_stop_runs(lab)?;
    let (writer, observer, began) = (Writer::start(lab)?, Observer::start()?, Stamp::now()?);
    reboot_beside_a_dead_voter(lab)?;
    let voters = lab.healthy_voters()?;
    ensure!(voters == 2 && !lab.masters[1].has_gone_down()?, "{voters} voters answer beside a dead one");
    lab.boot_all()?;
    lab.masters[1].await_off(SOON)?;
    lab.boot_all()?;
    lab.await_converged()?;
    let (written, vip) = (writer.end()?, observer.longest_gap_since(began));
    println!("  longest gap of the VIP {vip:?}, of the writer {:?}, {} writes failed", written.longest, written.failed);
    ensure!(written.longest < LIVELY && vip < LIVELY, "the cluster stood still");
    everybody_may_go(lab)
}
