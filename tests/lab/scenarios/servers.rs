//! Masters that get their network and SSH keys from a seed, and are managed from the workstation.

use super::safety::{eventually, status_says};
use crate::harness::master::{Fittings, Master};
use crate::harness::workstation::{KUBERNETES, SIGN, Workstation, blocks};
use crate::harness::writer::Writer;
use crate::harness::{Lab, must, network, wait};
use anyhow::{Context as _, ensure};
use std::process::Command;
use std::time::Duration;

pub(super) const HEALTHY: &str = "3 of 3 voters healthy";

/// Returns the command that writes the manifest of Getting started. The lab's tree has no timesyncd.
pub(super) fn init() -> anyhow::Result<String> {
    Ok(blocks("getting-started.md", "2.")?[0]
        .replace("--dns 10.20.0.1 --ntp ntp.example.net", "")
        .replace(KUBERNETES, ""))
}

/// Returns the commands that write the seeds, as separate steps, which earlier releases have too.
pub fn seeds() -> anyhow::Result<String> {
    Ok(format!("{}\nquorate pki init; quorate pki issue manifest.yaml; {SIGN}; quorate seed manifest.yaml", init()?))
}

/// Runs `scenario` with the seeds of Getting started attached to blank masters, and leaves blank masters behind.
pub fn seeded(lab: &mut Lab, scenario: fn(&mut Lab, &mut Workstation) -> anyhow::Result<()>) -> anyhow::Result<()> {
    lab.wipe_all()?;
    let mut desk = lab.workstation()?;
    desk.run(&seeds()?)?;
    for master in &mut lab.masters {
        desk.attach(master, &format!("seeds/{}.iso", master.name))?;
    }
    let outcome = scenario(lab, &mut desk);
    let outcome =
        outcome.map_err(|error| anyhow::anyhow!("{error:#}\n{}", crate::harness::runner::World::evidence(lab)));
    lab.wipe_all()?;
    lab.workers.drain(..).try_for_each(|mut worker| worker.wipe())?;
    lab.masters = (1..=3).map(|number| lab.new_master(number)).collect::<Result<_, _>>()?;
    outcome
}

pub(super) fn form(lab: &mut Lab, desk: &Workstation) -> anyhow::Result<()> {
    lab.boot_all()?;
    lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 90).map(drop))?;
    seal(desk)
}

pub fn seal(desk: &Workstation) -> anyhow::Result<()> {
    desk.expect("quorate apply", 0, "is in force on 3 of 3 masters")?;
    desk.expect(&format!("quorate next; {SIGN}; quorate apply; quorate status --all"), 0, HEALTHY)
}

pub(super) fn until(what: &str, mut holds: impl FnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    wait::until(what, Duration::from_secs(150), |_, _| {}, || holds()?.then_some(()).context("not yet")).map(drop)
}

pub(super) fn generation(master: &Master) -> anyhow::Result<u64> {
    Ok(master.status()?.manifest.context("no manifest")?.generation.0)
}

pub fn an_orphaned_mutex_delays_a_network_change_only_by_its_lease(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let etcdctl = |words: &[&str]| lab.masters[0].etcdctl(words);
        let read = || {
            anyhow::Ok(serde_json::from_str::<serde_json::Value>(&etcdctl(&[
                "get",
                "/quorate/turn/orphan",
                "-w",
                "json",
            ])?)?)
        };
        desk.revise(&[("gateways:", "routes: [{ to: 10.50.0.0/16, via: 10.20.0.1 }]\n      gateways:")])?;
        let (granted, start) = (etcdctl(&["lease", "grant", "20"])?, std::time::Instant::now());
        etcdctl(&["put", "/quorate/turn/orphan", "x", "--lease", granted.split(' ').nth(1).context("no lease")?])?;
        let mut terms = vec![read()?["header"]["raft_term"].as_u64().context("no term")?];
        desk.expect("quorate apply --wait 0s", 75, "not every master")?;
        let mut waiters = 0;
        until("the end of the lease", || {
            waiters =
                waiters.max(etcdctl(&["get", "/quorate/turn/", "--prefix", "--keys-only"])?.split_whitespace().count());
            let answer = read()?;
            terms.extend(answer["header"]["raft_term"].as_u64().filter(|_| answer["kvs"].is_array()));
            Ok(answer["kvs"].is_null())
        })?;
        let ended = start.elapsed();
        terms.dedup();
        ensure!(waiters > 1 && terms.len() == 1, "{waiters} keys queued, and the terms were {terms:?}");
        desk.expect("quorate apply --wait 5m", 0, "on 3 of 3 masters")?;
        println!("  the key ended after {ended:.0?}, and the change after {:.0?}", start.elapsed());
        lab.await_converged()
    })
}

pub fn a_wrong_seed_is_named_and_the_right_one_still_works(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        let other = seeds()?.replace("52:54:00:00:00:", "52:54:00:00:99:");
        desk.run(&format!("mkdir other; cd other; {other}"))?;
        desk.attach(&mut lab.masters[0], "other/seeds/m1.iso")?;
        desk.attach(&mut lab.masters[1], "seeds/m3.iso")?;
        lab.boot_all()?;
        let says =
            |master: &Master, text| Ok(String::from_utf8(master.ask("quorate", &["status"])?.stdout)?.contains(text));
        until("the refusal of another cluster's seed", || says(&lab.masters[0], "this host is not a master"))?;
        until("the refusal of another master's seed", || says(&lab.masters[1], "'m3'"))?;
        let stored = lab.masters[0].must("find", &["/var/lib/quorate", "-type", "f", "!", "-name", "own-directory"])?;
        ensure!(stored.is_empty(), "the wrong seed left files: {stored}");
        for master in &mut lab.masters[..2] {
            master.cut_power()?;
            desk.attach(master, &format!("seeds/{}.iso", master.name))?;
        }
        form(lab, desk)
    })
}

pub fn apply_is_all_or_nothing_and_an_absent_master_catches_up_from_its_peers(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        desk.expect("quorate report --all; tar -tf quorate-report-m2-*.tar", 0, "plan.json")?;
        desk.expect("quorate next; quorate apply", 5, "is not signed as it is now")?;
        desk.expect(
            "ssh-keygen -q -t ed25519 -N '' -f other; quorate sign --key other; quorate apply",
            5,
            "m1 (10.20.0.11)",
        )?;
        desk.run("rm manifest.yaml.sig")?;
        desk.revise(&[("00:00:03", "00:00:33")])?;
        desk.expect("quorate apply", 3, "none of the masters")?;
        desk.revise(&[("00:00:33", "00:00:03")])?;
        lab.masters[2].cut_power()?;
        desk.expect("quorate apply", 1, "--skip m3")?;
        ensure!(generation(&lab.masters[0])? == 2 && generation(&lab.masters[1])? == 2, "a failed apply delivered");
        desk.expect("quorate apply --skip m3", 0, "on 2 of 3 masters")?;
        // It returns from being off, and then reinstalled from the seed of generation 1.
        for reinstalled in [false, true] {
            if reinstalled {
                lab.masters[2].wipe()?;
            }
            lab.boot_all()?;
            until("generation 3 on m3", || Ok(generation(&lab.masters[2])? == 3))?;
            lab.await_converged()?;
        }
        desk.expect(&format!("quorate next; {SIGN}; quorate apply"), 1, "its SSH host key has changed")?;
        ensure!(generation(&lab.masters[0])? == 3, "a failed apply delivered");
        desk.run("ssh-keygen -R 10.20.0.13")?;
        desk.accept_host_key(lab.masters[2].address, 90)?;
        desk.expect("quorate apply", 0, "on 3 of 3 masters")
    })
}

pub fn a_wrong_gateway_vlan_or_mtu_is_reverted_and_writes_go_on(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let writer = Writer::start(lab)?;
        let (right, wrong) = ("gateways: [\"10.20.0.1\"]", "gateways: [\"10.20.0.9\"]");
        desk.revise(&[(right, wrong)])?;
        desk.expect("quorate apply", 7, "the gateway 10.20.0.9 does not answer")?;
        for master in &lab.masters {
            let default = || master.must("ip", &["route", "show", "default"]);
            until("the old route", || {
                default().map(|routes| routes.contains("via 10.20.0.1 ") && routes.lines().count() == 1)
            })?;
        }
        desk.revise(&[(wrong, &format!("{right}\n      vlan: 7"))])?;
        desk.expect("quorate apply", 7, "network change reverted")?;
        // A switch sees single frames; a veth pair would pass on whole bursts, whatever its MTU.
        for master in &lab.masters {
            master.must("ip", &["link", "set", "eth0", "gso_max_segs", "1"])?;
        }
        desk.revise(&[("vlan: 7", "mtu: 9000")])?;
        desk.expect("quorate apply", 7, "the MTU is too large")?;
        desk.revise(&[("mtu: 9000", "mtu: 1500")])?;
        desk.expect("quorate apply", 0, "on 3 of 3 masters")?;
        let written = writer.end()?;
        println!("  {written:?}");
        // Two masters on trial at once would stop writes for most of 45 s.
        ensure!(written.longest < Duration::from_secs(15), "the quorum was lost: {written:?}");
        lab.await_converged()
    })
}

pub fn a_new_network_is_kept_and_an_interrupted_trial_is_not(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        lab.masters.iter_mut().for_each(|master| master.fit(Fittings { bare: true, ..Fittings::default() }));
        desk.revise(&[("10.20.0.13", "10.20.0.23")])?;
        desk.expect("quorate pki issue; quorate apply --wait 4m", 0, "on 3 of 3 masters")?;
        lab.masters[2].address = "10.20.0.23".parse()?;
        desk.accept_host_key(lab.masters[2].address, 90)?;
        lab.await_converged()?;
        // A second port without a cable to the others.
        lab.masters[2].must("ip", &["link", "add", "eth1", "type", "veth", "peer", "eth2"])?;
        desk.revise(&[("\"m3\",", "\"m3\", host: { ports: [eth1] },")])?;
        desk.expect("quorate apply --wait 0s", 75, "not every master")?;
        let has_address = |master: &Master| Ok(master.must("ip", &["address", "show", "eth0"])?.contains("10.20.0.23"));
        until("the trial", || has_address(&lab.masters[2]).map(|has: bool| !has))?;
        lab.masters[2].cut_power()?;
        lab.boot_all()?;
        until("the confirmed network", || has_address(&lab.masters[2]))?;
        desk.await_output("quorate status --on m3 || true", "no network port 'eth1'", 90)?;
        lab.await_converged()
    })
}

pub fn the_real_cloud_init_delivers_the_user_data_of_a_seed(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        desk.run("quorate seed --cloud-init --master m1")?;
        let run = crate::harness::checkout().join("tests/lab/cloud-init");
        must(Command::new(run).arg(desk.folder.join("seeds/m1.user-data")).arg(lab.masters[0].var()))?;
        lab.masters[0].fit(Fittings { bare: true, ..Fittings::default() });
        form(lab, desk)
    })
}

pub fn the_manual_works_with_ipv6_alone(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, _| {
        network::speak_ipv6()?;
        let mut desk = lab.workstation()?;
        desk.run(&seeds()?.replace("10.20.0.", "fd00:20::").replace("/24", "/64"))?;
        for master in &mut lab.masters {
            desk.attach(master, &format!("seeds/{}.iso", master.name))?;
        }
        lab.boot_all()?;
        (11..=13).try_for_each(|host| desk.accept_host_key(format!("fd00:20::{host}"), 90).map(drop))?;
        seal(&desk)?;
        desk.accept_host_key(network::VIP6, 30).map(drop)
    })
}

/// Boots every master with a new seed.
pub(super) fn reseed(lab: &mut Lab, desk: &mut Workstation) -> anyhow::Result<()> {
    desk.run(&format!("quorate pki issue; {SIGN}; quorate seed"))?;
    for master in &mut lab.masters {
        if master.is_on() {
            master.cut_power()?;
        }
        desk.attach(master, &format!("seeds/{}.iso", master.name))?;
    }
    lab.boot_all()
}

pub fn a_wrong_name_and_wrong_addresses_in_the_first_seeds_need_no_reinstall(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, _| {
        let mut desk = lab.workstation()?;
        desk.run(&seeds()?.replace("m2,10.20.0.12", "n2,10.20.0.42").replace("10.20.0.13", "10.20.0.43"))?;
        desk.attach(&mut lab.masters[0], "seeds/m1.iso")?;
        desk.attach(&mut lab.masters[1], "seeds/n2.iso")?;
        lab.masters[2].fit(Fittings { bare: true, ..Fittings::default() });
        lab.boot_all()?;
        lab.masters[..2].iter().try_for_each(|master| status_says(master, "form the etcd cluster"))?;
        for (wrong, right) in [("\"n2\"", "\"m2\""), ("10.20.0.4", "10.20.0.1"), ("generation: 1", "generation: 2")] {
            desk.edit(wrong, right)?;
        }
        reseed(lab, &mut desk)?;
        form(lab, &desk)
    })
}

pub fn new_seeds_renumber_a_site_in_one_generation(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let lost = super::recovery::cluster(lab, 0)?;
        desk.run("quorate next")?;
        lab.masters[0].cut_power()?;
        eventually("a write without m1", || lab.masters[1].etcdctl(&["put", "witness", "kept"]).map(drop))?;
        let expires = desk.run("date -u -d +1hour +%FT%TZ")?;
        let order = format!("recovery: {{ lostClusterId: \"{lost}\", from: m3, expiresAt: {} }}", expires.trim());
        desk.edit(desk.run("grep -o 'formed: {[^}]*}' manifest.yaml")?.trim(), &order)?;
        for (master, host) in lab.masters.iter_mut().zip(21..) {
            let old = std::mem::replace(&mut master.address, [10, 20, 0, host].into());
            desk.edit(&old.to_string(), &master.address.to_string())?;
        }
        reseed(lab, desk)?;
        lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 240).map(drop))?;
        seal(desk)?;
        ensure!(lab.masters[0].etcdctl(&["get", "witness"])?.contains("kept"));
        Ok(())
    })
}

pub fn a_disk_in_a_new_board_votes_again_once_a_seed_names_its_port(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let members = lab.masters[0].etcdctl(&["member", "list"])?;
        lab.masters[2].cut_power()?;
        desk.revise(&[("00:00:03", "00:00:33")])?;
        desk.run("quorate seed --master m3 --no-bundle")?;
        desk.attach(&mut lab.masters[2], "seeds/m3.iso")?;
        lab.masters[2].fittings.mac = Some("52:54:00:00:00:33");
        lab.boot_all()?;
        desk.accept_host_key(lab.masters[2].address, 240)?;
        desk.expect("quorate apply --wait 4m", 0, "on 3 of 3 masters")?;
        ensure!(lab.masters[2].etcdctl(&["member", "list"])? == members, "m3 is not the member that it was");
        Ok(())
    })
}
