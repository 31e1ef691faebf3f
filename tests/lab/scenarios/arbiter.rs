//! Two servers and an arbiter. tests/kube/arbiter has the commands and checks for the whole cluster.

use super::packages;
use super::servers::{HEALTHY, init, seeded, until};
use super::workstation::install;
use crate::harness::Lab;
use crate::harness::whole::{self, NEW, STEPS, Whole, writer};
use crate::harness::workstation::Workstation;
use anyhow::{Context as _, Result, ensure};
use std::thread::sleep;
use std::time::Duration;

const APPLY: &str = "quorate apply --key ~/.ssh/id_ed25519 --yes";
/// The lab's disk is too small for an arbiter with the default quota.
const SMALL_QUOTA: &str = "    quota: 1GiB\n";

fn holders(lab: &Lab) -> Result<Vec<String>> {
    let mut holders = Vec::new();
    for master in lab.masters.iter().filter(|master| master.is_on()) {
        holders.extend(master.must("ip", &["address"])?.contains("10.20.0.100/").then(|| master.name.clone()));
    }
    Ok(holders)
}

/// Forms a cluster whose arbiter is m1, the master with the highest priority.
pub fn form(lab: &mut Lab) -> Result<Workstation> {
    let mut desk = lab.workstation()?;
    desk.use_program(&lab.current().program);
    desk.run(&init()?.replace("quorate init", "quorate init --arbiter m1"))?;
    desk.edit("    heartbeat:", &format!("{SMALL_QUOTA}    heartbeat:"))?;
    desk.expect(APPLY, 75, "seeds/m1.iso")?;
    install(lab, &mut desk, &[0, 1, 2])?;
    desk.run(APPLY)?;
    desk.await_output("quorate status --on m1", "2 of 2 servers fit, may lose 1 more server", 90)?;
    Ok(desk)
}

pub fn an_arbiter_is_replaced_by_a_server(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let mut desk = form(lab)?;
        replace_by_server(lab, &mut desk)?;
        ensure!(lab.healthy_voters()? == 3, "the new server does not vote");
        Ok(())
    })
}

/// Replaces the arbiter of [`form`] by the server m4.
fn replace_by_server(lab: &mut Lab, desk: &mut Workstation) -> Result<()> {
    desk.run("sed -i '/role: arbiter/ { s/ role: arbiter,//; s/m1/m4/; s/0.11/0.14/; s/:01/:04/ }' manifest.yaml")?;
    desk.expect(APPLY, 75, "seeds/m4.iso")?;
    let new = lab.new_master(4)?;
    let mut former = std::mem::replace(&mut lab.masters[0], new);
    install(lab, desk, &[0])?;
    desk.run(APPLY)?;
    former.wipe()
}

fn only_servers_take_backups(lab: &Lab, desk: &Workstation) -> Result<()> {
    desk.expect("ssh root@10.20.0.11 quorate backup take", 3, "run this on a server")?;
    desk.expect("quorate backup take", 0, "copied the backup")?;
    ensure!(
        lab.masters[0].must("find", &["/var/lib/quorate", "-name", "*.age"])?.is_empty(),
        "the arbiter has a backup"
    );
    Ok(())
}

pub fn an_arbiter_from_packages_keeps_the_quorum_beside_one_server(lab: &mut Lab) -> Result<()> {
    packages::packages_install_beside_etcd_and_start_nothing(lab)?;
    packages::turn_on(lab)?;
    lab.desk.prepare_edited(|text| {
        text.replace("{ name: m1,", "{ name: m1, role: arbiter,")
            .replace("    heartbeat:", &format!("{SMALL_QUOTA}    heartbeat:"))
    })?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    until("two fit servers", || {
        Ok(String::from_utf8(lab.masters[0].ask("quorate", &["status"])?.stdout)?.contains("2 of 2 servers fit"))
    })?;
    let holder = lab.holder()?;
    lab.masters[holder].cut_power()?;
    until("the VIP on the other server", || Ok(lab.holder()? == 3 - holder))?;
    until("a write", || lab.masters[3 - holder].etcdctl(&["put", "witness", "kept"]).map(|_| true))
}

pub fn an_arbiter_votes_hands_leadership_back_and_is_a_source_for_recovery(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = form(lab)?;
        println!("{}", desk.run("quorate status --on m1")?);
        lab.masters[1].etcdctl(&["put", "witness", "kept"])?;
        hands_back(lab, &desk)?;
        only_servers_take_backups(lab, &desk)?;

        let before = holders(lab)?;
        ensure!(before.len() == 1 && before != ["m1"], "{before:?}");
        // A holder that is cut from etcd's leader rightly gives the VIP up.
        let members = desk.run("quorate etcd members --on m1")?;
        let own = members.lines().find(|line| line.contains("2380") && line.contains(&format!(" {} ", before[0])));
        if let Some(follower) = own.filter(|line| !line.contains(" leader ")) {
            let leader = &lab.masters[if before == ["m2"] { 2 } else { 1 }];
            leader.etcdctl(&["move-leader", follower.split_whitespace().next().unwrap_or_default()])?;
        }
        let cut = "table netdev cut {
            chain i { type filter hook ingress device eth0 priority 0; ip saddr { 10.20.0.12, 10.20.0.13 } drop; }; }";
        let on_servers = |rules| lab.masters[1..].iter().try_for_each(|server| server.must("nft", &[rules]).map(drop));
        on_servers(cut)?;
        for _ in 0..10 {
            sleep(Duration::from_secs(1));
            ensure!(holders(lab)? == before, "the VIP moved while the arbiter heard its holder");
        }
        on_servers("delete table netdev cut")?;
        desk.await_output("quorate status --all", HEALTHY, 150)?;

        lab.masters[1].wipe()?;
        desk.await_output("quorate status --on m1 || true", "[no-spare-server]", 90)?;
        ensure!(holders(lab)? == ["m3"]);
        lab.masters[2].wipe()?;
        desk.await_output("quorate status --on m1 || true", "no quorum", 120)?;
        ensure!(holders(lab)?.is_empty(), "the arbiter has taken the VIP");
        desk.expect("quorate recover", 0, "recovers etcd from m1")?;
        desk.run(&format!("{APPLY} --skip m2 --skip m3"))?;
        ensure!(lab.masters[0].etcdctl(&["get", "witness"])?.contains("kept"));
        Ok(())
    })
}

fn hands_back(lab: &Lab, desk: &Workstation) -> Result<()> {
    let members = "quorate etcd members --on m1";
    let led_by_server = format!("{members} | grep -E 'm[23] +leader'");
    desk.await_output(&led_by_server, "", 90)?;
    let listed = desk.run(members)?;
    let line =
        |word: &str| listed.lines().find(|line| line.contains("2380") && line.contains(word)).context("no member");
    let leader = if line(" leader ")?.contains(" m2 ") { 1 } else { 2 };
    // VRRP and its reports still pass between the servers.
    let other = format!("ip saddr 10.20.0.1{} tcp", 4 - leader);
    let cut = format!(
        "table inet cut {{ chain i {{ type filter hook input priority -300; {other} dport 2380 drop; {other} sport 2380 drop; }}; }}"
    );
    lab.masters[leader].must("nft", &[&cut])?;
    lab.masters[leader].etcdctl(&["move-leader", line(" m1 ")?.split_whitespace().next().unwrap_or_default()])?;
    desk.await_output("quorate status --on m1 || true", "3 of 3 voters healthy", 60)?;
    // The first call may join a run that began earlier.
    (0..2).try_for_each(|_| lab.masters[0].must("systemctl", &["start", "quorate-reconcile"]).map(drop))?;
    desk.run(&format!("{members} | grep -E 'm1 +leader'"))?;
    lab.masters[leader].must("nft", &["delete table inet cut"])?;
    // One run on the servers, and then one on the arbiter.
    desk.await_output(&led_by_server, "", 90)?;
    desk.await_output("ssh root@10.20.0.11 \"journalctl -u 'quorate-*'\"", "hand leadership to member", 20)
}

fn steps(desk: &Workstation, steps: &[&str]) -> Result<()> {
    whole::steps(desk, "arbiter", steps)
}

fn set_up(lab: &mut Lab, desk: &mut Workstation) -> Result<Whole> {
    let site = Whole::new(lab, desk, NEW)?;
    steps(desk, &["write_with_arbiter"])?;
    site.boot(lab, desk, NEW)?;
    whole::steps(desk, STEPS, &["form", "start_kubernetes", "join_worker", "export_credentials"])?;
    whole::steps(desk, "lifecycle", &["deploy_without_probes"])?;
    Ok(site)
}

pub fn two_servers_and_an_arbiter_lose_no_write_to_power_cuts_and_planned_work(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        let site = set_up(lab, desk)?;
        let _writer = writer(desk, "10.20.0.100")?;
        steps(desk, &["check_arbiter", "restart_members", "configure", "renew", "keep_last_server", "begin_reboots"])?;
        for at in 0..3 {
            lab.masters[at].await_off(Duration::from_secs(900))?;
            lab.boot_all()?;
        }
        steps(desk, &["finish_reboots"])?;
        // The former masters keep running.
        for (at, new) in [(1, 4), (2, 5)] {
            steps(desk, &[&format!("list {} {new}", at + 1)])?;
            let master = lab.new_master(new)?;
            let mut former = std::mem::replace(&mut lab.masters[at], master);
            site.boot(lab, desk, NEW)?;
            steps(desk, &[&format!("join {new}")])?;
            former.wipe()?;
        }
        for at in 0..3 {
            steps(desk, &["settle"])?;
            lab.masters[at].cut_power()?;
            steps(desk, &[&format!("outlast {}", lab.masters[at].name)])?;
            lab.boot_all()?;
        }
        steps(desk, &["check_arbiter", "check_pods"])
    })
}

pub fn both_servers_are_lost_and_the_arbiter_has_every_write(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        let site = set_up(lab, desk)?;
        steps(desk, &["back_up"])?;
        let writer = writer(desk, "10.20.0.100")?;
        steps(desk, &["write_secret"])?;
        drop(writer);
        steps(desk, &["check_writes"])?;
        lab.masters[..2].iter_mut().try_for_each(|server| server.wipe())?;
        steps(desk, &["recover"])?;
        site.boot(lab, desk, NEW)?;
        steps(desk, &["restore_servers", "check_arbiter", "check_pods"])
    })
}
