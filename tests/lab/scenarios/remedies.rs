//! Faults that an administrator repairs by running what `quorate status` prints.

use super::safety::{eventually, status_says};
use crate::harness::Lab;
use crate::harness::master::Master;
use anyhow::{Context as _, ensure};
use std::fs;
use std::time::Duration;

fn screen(master: &Master) -> anyhow::Result<String> {
    Ok(String::from_utf8(master.ask("quorate", &["status"])?.stdout)?.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Waits until status prints a quoted text that begins with `start`, and returns that text.
fn printed(master: &Master, start: &str) -> anyhow::Result<String> {
    let mut found = String::new();
    master.must("systemctl", &["start", "--no-block", "quorate-reconcile"])?;
    eventually(start, || {
        std::thread::sleep(Duration::from_secs(1));
        let screen = screen(master)?;
        found = screen.split('\'').find(|quoted| quoted.starts_with(start)).context(screen.clone())?.to_owned();
        Ok(())
    })?;
    Ok(found)
}

fn follow(master: &Master, start: &str) -> anyhow::Result<()> {
    master.must("sh", &["-c", &printed(master, start)?]).map(drop)
}

pub fn maintenance_allows_a_reboot_and_leaves_a_stopped_etcd_alone(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    lab.masters[2].must("quorate", &["maintenance", "begin", "--reason", "firmware", "--wait", "2m"])?;
    for _boot in 0..2 {
        let said = lab.masters[2].ask("quorate", &["reboot", "--wait", "1m"])?;
        lab.masters[2].await_off(Duration::from_secs(90)).with_context(|| format!("{said:?}"))?;
        lab.boot_all()?;
        for unit in ["multi-user.target", "quorate-etcd"] {
            eventually(unit, || lab.masters[2].must("systemctl", &["is-active", unit]).map(drop))?;
        }
        ensure!(String::from_utf8(lab.masters[0].ask("quorate", &["turn"])?.stdout)?.contains("firmware"));
        lab.masters[2].must("systemctl", &["stop", "quorate-etcd"])?;
        status_says(&lab.masters[2], "etcd stays stopped")?;
        ensure!(lab.masters[2].unit("quorate-etcd", "ActiveState")? == "inactive");
    }
    follow(&lab.masters[2], "quorate maintenance end")?;
    lab.await_converged()?;
    lab.wipe_all()
}

pub fn unusable_data_and_marks_are_repaired_by_the_printed_commands(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    for verb in ["archive", "reset"] {
        ensure!(lab.masters[2].ask("quorate", &["etcd", verb, "--yes"])?.status.code() == Some(3), "{verb} of a voter");
    }
    for by_hand in
        [None, Some("mv /var/lib/quorate-etcd /var/lib/etcd.old; systemctl start --no-block quorate-reconcile")]
    {
        lab.masters[2].cut_power()?;
        fs::remove_dir_all(lab.masters[2].var().join("lib/quorate-etcd/member/wal"))?;
        fs::write(lab.masters[2].var().join("lib/quorate-etcd/member/stray"), "")?;
        lab.boot_all()?;
        let command = printed(&lab.masters[2], "quorate etcd archive")?;
        ensure!(!screen(&lab.masters[2])?.contains("not formed"));
        lab.masters[2].must("sh", &["-c", by_hand.unwrap_or(&command)])?;
        lab.await_converged()?;
    }
    lab.masters[2].must("sh", &["-c", "ls /var/lib/etcd.old/archive/*/member/stray"])?;
    lab.masters[0].must("systemctl", &["start", "quorate-reconcile"])?;
    for master in &mut lab.masters {
        master.cut_power()?;
        fs::write(master.var().join("lib/quorate/etcd/reached.json"), "{")?;
    }
    lab.boot_all()?;
    // m1 then finds its copy in etcd.
    lab.masters[1..].iter().try_for_each(|master| follow(master, "mv "))?;
    lab.await_converged()?;
    lab.wipe_all()
}

pub fn authentication_a_new_vip_and_a_new_name_cost_no_quorum(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    let first = &lab.masters[0];
    first.etcdctl(&["user", "add", "root:example"])?;
    first.etcdctl(&["auth", "enable"])?;
    let command = printed(first, "quorate etcd disable-auth")?;
    let shown = screen(first)?;
    ensure!(!shown.contains("no quorum") && !shown.contains("recovery"), "{shown}");
    ensure!(String::from_utf8(first.ask("quorate", &["etcd", "health"])?.stderr)?.contains("authentication"));
    first.must("sh", &["-c", &format!("echo example | {command}")])?;
    lab.await_converged()?;
    lab.desk.revise(&[("generation: 1 ", "generation: 2 "), ("10.20.0.100", "10.20.0.101")])?;
    lab.drop_everywhere()?;
    status_says(first, "lacks the VIP 10.20.0.101")?;
    lab.desk.revise(&[("generation: 2 ", "generation: 3 "), ("name: m3, addr", "name: m4, addr")])?;
    lab.desk.quorate(&["pki", "issue", "manifest.yaml"])?;
    for (master, name) in lab.masters.iter().zip(["m1", "m2", "m4"]) {
        for (file, bytes) in lab.desk.files_for(name)? {
            master.put_file(&format!("run/quorate/drop/{file}"), &bytes)?;
        }
    }
    eventually("m4 and a certificate for the new VIP", || {
        ensure!(first.etcdctl(&["member", "list"])?.contains("m4") && !screen(first)?.contains("lacks the VIP"));
        lab.masters.iter().try_for_each(Master::plan_is_empty)
    })?;
    lab.wipe_all()?;
    lab.desk.prepare().map(drop)
}

pub fn a_bootstrap_with_other_masters_is_reset_by_the_printed_command(lab: &mut Lab) -> anyhow::Result<()> {
    let absent = [8, 9]
        .map(|host| format!("- {{ name: m{host}, address: 10.20.0.1{host}, identity: {{ hostname: m{host} }} }}\n    "))
        .concat();
    lab.wipe_all()?;
    lab.desk.prepare_edited(|text| text.replace("- { name: m3,", &format!("{absent}- {{ name: m3,")))?;
    lab.boot_all()?;
    lab.drop_everywhere()?;
    lab.masters.iter().try_for_each(|master| status_says(master, "form the etcd cluster"))?;
    // The run that waits for m8 and m9 has to give up the lock.
    lab.masters[0].must("quorate", &["etcd", "reset", "--yes"])?;
    lab.desk.revise(&[("generation: 1 ", "generation: 2 "), (&absent, "")])?;
    lab.drop_everywhere()?;
    lab.masters.iter().try_for_each(|master| follow(master, "quorate etcd reset"))?;
    lab.await_converged()?;
    lab.wipe_all()?;
    lab.desk.prepare().map(drop)
}

pub fn a_renumbered_site_continues_from_its_newest_data(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    let outcome = renumber(lab);
    lab.wipe_all()?;
    lab.masters = (1..=3).map(|number| lab.new_master(number)).collect::<Result<_, _>>()?;
    lab.desk.prepare().and(outcome)
}

fn renumber(lab: &mut Lab) -> anyhow::Result<()> {
    let lost = super::recovery::cluster(lab, 0)?;
    lab.masters[0].cut_power()?;
    eventually("a write without m1", || lab.masters[1].etcdctl(&["put", "witness", "kept"]).map(drop))?;
    lab.masters[2].etcdctl(&["get", "witness"])?;
    // etcd stores what it has applied every 100 ms.
    std::thread::sleep(Duration::from_secs(1));
    lab.masters[1..].iter_mut().try_for_each(Master::cut_power)?;
    for (master, host) in lab.masters.iter_mut().zip(21..) {
        let network = master.var().with_file_name("lab.network");
        fs::write(&network, fs::read_to_string(&network)?.replace("10.20.0.1", "10.20.0.2"))?;
        master.address = [10, 20, 0, host].into();
    }
    lab.boot_all()?;
    let expires = (jiff::Timestamp::now() + Duration::from_secs(3600)).strftime("%FT%TZ");
    let order = format!("recovery: {{ lostClusterId: \"{lost}\", from: m1, expiresAt: {expires} }}");
    lab.desk.revise(&[
        ("generation: 1 ", "generation: 2 "),
        ("address: 10.20.0.1", "address: 10.20.0.2"),
        ("phase: genesis", &order),
    ])?;
    lab.desk.quorate(&["pki", "issue", "manifest.yaml"])?;
    lab.drop_everywhere()?;
    let newest = [printed(&lab.masters[0], "from: ")?, printed(&lab.masters[0], "insteadOf: ")?].join(", ");
    lab.desk.revise(&[("generation: 2 ", "generation: 3 "), ("from: m1", &newest)])?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    ensure!(lab.masters[0].etcdctl(&["get", "witness"])?.contains("kept"));
    Ok(())
}
