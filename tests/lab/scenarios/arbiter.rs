//! Two servers and an arbiter. tests/kube/arbiter has the commands and checks for the whole cluster.

use super::servers::{HEALTHY, init, seeded};
use super::workstation::install;
use crate::harness::Lab;
use crate::harness::whole::{self, NEW, STEPS, Whole, writer};
use crate::harness::workstation::Workstation;
use anyhow::{Context as _, Result, ensure};
use std::thread::sleep;
use std::time::Duration;

const APPLY: &str = "quorate apply --key ~/.ssh/id_ed25519 --yes";

fn holders(lab: &Lab) -> Result<Vec<String>> {
    let mut holders = Vec::new();
    for master in lab.masters.iter().filter(|master| master.is_on()) {
        holders.extend(master.must("ip", &["address"])?.contains("10.20.0.100/").then(|| master.name.clone()));
    }
    Ok(holders)
}

pub fn an_arbiter_votes_hands_leadership_back_and_is_a_source_for_recovery(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let mut desk = lab.workstation()?;
        // The first master has the highest priority.
        desk.run(&init()?.replace("quorate init", "quorate init --arbiter m1"))?;
        // The lab's disk is too small for an arbiter with the default quota.
        desk.edit("    heartbeat:", "    quota: 1GiB\n    heartbeat:")?;
        desk.expect(APPLY, 75, "seeds/m1.iso")?;
        install(lab, &mut desk, &[0, 1, 2])?;
        desk.run(APPLY)?;
        desk.await_output("quorate status --on m1", "2 of 2 servers fit, may lose 1 more server", 90)?;
        println!("{}", desk.run("quorate status --on m1")?);
        lab.masters[1].etcdctl(&["put", "witness", "kept"])?;
        hands_back(lab, &desk)?;

        let before = holders(lab)?;
        ensure!(before.len() == 1 && before != ["m1"], "{before:?}");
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
    lab.masters[leader].etcdctl(&["move-leader", line(" m1 ")?.split_whitespace().next().unwrap_or_default()])?;
    desk.await_output(&led_by_server, "", 90)?;
    desk.await_output("ssh root@10.20.0.11 \"journalctl -u 'quorate-*'\"", "hand leadership to member", 20)
}

pub fn two_servers_and_an_arbiter_lose_no_write_to_power_cuts_and_planned_work(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        let steps = |desk: &Workstation, steps: &[&str]| whole::steps(desk, "arbiter", steps);
        let site = Whole::new(lab, desk, NEW)?;
        steps(desk, &["write_with_arbiter"])?;
        site.boot(lab, desk, NEW)?;
        whole::steps(desk, STEPS, &["form", "start_kubernetes", "join_worker", "export_credentials"])?;
        whole::steps(desk, "lifecycle", &["deploy_without_probes"])?;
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
