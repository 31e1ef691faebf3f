//! Mistakes in the network, the manifest or the image that must not cost a vote.

use crate::harness::master::Master;
use crate::harness::{Lab, must, wait};
use anyhow::ensure;
use std::process::Command;
use std::time::Duration;

/// Waits until `look` succeeds.
pub fn eventually(what: &str, look: impl FnMut() -> anyhow::Result<()>) -> anyhow::Result<()> {
    wait::until(what, Duration::from_secs(240), |_, _| {}, look).map(drop)
}

/// Has reconcile run until `quorate status` contains these words.
pub fn status_says(master: &Master, words: &str) -> anyhow::Result<()> {
    eventually(words, || {
        let screen = String::from_utf8(master.ask("quorate", &["status"])?.stdout)?;
        if screen.split_whitespace().collect::<Vec<_>>().join(" ").contains(words) {
            return Ok(());
        }
        master.must("systemctl", &["start", "--no-block", "quorate-reconcile"])?;
        std::thread::sleep(Duration::from_secs(2));
        anyhow::bail!("{screen}")
    })
}

pub fn no_master_reboots_beside_a_voter_that_receives_no_entries(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    let port = |name: &str, mtu| must(Command::new("ip").args(["link", "set", &format!("ve-{name}"), "mtu", mtu]));
    for master in &lab.masters {
        port(&master.name, "9000")?;
        master.must("ip", &["link", "set", "eth0", "mtu", "9000", "gso_max_segs", "1"])?;
    }
    // Only new connections use the larger segments.
    lab.masters[2].must("systemctl", &["restart", "quorate-etcd"])?;
    lab.await_converged()?;
    lab.have_lead(0)?;
    port("m3", "1500")?;
    lab.masters[0].etcdctl(&["put", "large", &"x".repeat(30_000)])?;
    status_says(&lab.masters[0], "lags behind the leader")?;
    for verb in [&["reboot", "--wait", "0s"][..], &["maintenance", "begin", "--wait", "0s"], &["etcd", "defrag"]] {
        let asked = lab.masters[1].ask("quorate", verb)?;
        let said = String::from_utf8([asked.stdout, asked.stderr].concat())?;
        ensure!(asked.status.code() == Some(75) && said.contains("m3"), "{verb:?}: {said}");
    }
    port("m3", "9000")?;
    lab.await_converged()?;
    lab.wipe_all()
}

pub fn a_master_keeps_its_vote_until_its_new_address_exists(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    let members = lab.masters[0].etcdctl(&["member", "list"])?;
    let formed = format!("formed: {{ clusterId: \"{}\" }}", super::recovery::cluster(lab, 0)?);
    lab.desk.revise(&[
        ("generation: 1 ", "generation: 2 "),
        ("phase: genesis", &formed),
        ("10.20.0.13", "10.20.0.73"),
    ])?;
    lab.desk.quorate(&["pki", "issue", "manifest.yaml"])?;
    lab.drop_everywhere()?;
    status_says(&lab.masters[2], "keeps its certificate and its etcd member at 10.20.0.13")?;
    lab.masters[2].cut_power()?;
    status_says(&lab.masters[0], "keeps its vote until m3 runs at its new address")?;
    lab.boot_all()?;
    eventually("m3 to vote again", || lab.masters[2].etcdctl(&["endpoint", "health"]).map(drop))?;
    ensure!(lab.masters[0].etcdctl(&["member", "list"])? == members, "the member list has changed");
    lab.drop_everywhere()?;
    let renumber = "ip address del 10.20.0.13/24 dev eth0 && ip address add 10.20.0.73/24 dev eth0";
    lab.masters[2].must("sh", &["-c", renumber])?;
    lab.await_converged()?;
    ensure!(lab.masters[0].etcdctl(&["member", "list"])?.contains("10.20.0.73"));
    lab.wipe_all()?;
    lab.desk.prepare().map(drop)
}

pub fn an_image_whose_etcd_cannot_open_the_data_fails_the_boot_check(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    lab.masters[2].cut_power()?;
    std::fs::write(lab.masters[2].var().join("lib/quorate/etcd/version"), "3.3.27\n")?;
    lab.boot_all()?;
    status_says(&lab.masters[2], "this image's etcd cannot open the data")?;
    eventually("the boot check to fail", || {
        lab.masters[2].must("systemctl", &["is-failed", "quorate-firstboot"]).map(drop)
    })?;
    lab.wipe_all()
}
