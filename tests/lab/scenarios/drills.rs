//! The emergency pages as drills: each causes a trouble and runs the page's commands. Only `--yes` and `--skip` are added.

use super::poweroff::power_down;
use super::safety::eventually;
use super::servers::{HEALTHY, init, seeded, until};
use super::workstation::install;
use crate::harness::master::{DropPlace, Master};
use crate::harness::workstation::{Workstation, blocks};
use crate::harness::{Lab, desk, writer};
use anyhow::{Context as _, Result, ensure};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use std::time::{Duration, Instant};

pub(super) const APPLY: &str = "quorate apply --key ~/.ssh/id_ed25519";

pub(super) fn emergency(heading: &str) -> Result<Vec<String>> {
    blocks("emergencies.md", heading)
}

pub(super) fn recovery(heading: &str) -> Result<Vec<String>> {
    blocks("lost-quorum.md", heading)
}

/// Follows Getting started with the least quota, and writes a key.
pub(super) fn set_up(lab: &mut Lab) -> Result<Workstation> {
    let mut desk = lab.workstation()?;
    desk.run(&init()?)?;
    desk.edit("phase: genesis", "phase: genesis\n    quota: 128MiB")?;
    desk.expect(APPLY, 75, "seeds/m3.iso")?;
    install(lab, &mut desk, &[0, 1, 2])?;
    desk.run(APPLY)?;
    lab.masters[0].etcdctl(&["put", "witness", "kept"])?;
    Ok(desk)
}

/// Waits until `master` has the first key and takes a write.
fn await_service(master: &Master) -> Result<()> {
    eventually("a write", || master.etcdctl(&["put", "other", "x"]).map(drop))?;
    ensure!(master.etcdctl(&["get", "witness"])?.contains("kept"), "{} has lost the first key", master.name);
    Ok(())
}

pub(super) fn await_health(lab: &Lab, desk: &Workstation) -> Result<()> {
    desk.await_output("quorate status --all", HEALTHY, 240)?;
    lab.masters.iter().try_for_each(await_service)
}

fn with_etcd<T>(master: &Master, work: impl AsyncFnOnce(&mut Client) -> Result<T>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { work(&mut writer::member(master).await?.client).await })
}

/// Writes to so many keys in turn until etcd has no space.
pub(super) fn fill_database(master: &Master, prefix: &str, keys: usize) -> Result<()> {
    with_etcd(master, async |etcd| {
        for count in 0..2000 {
            match etcd.put(format!("/fill/{prefix}/{}", count % keys), vec![b'x'; 256 << 10], None).await {
                Err(error) if error.to_string().contains("space exceeded") => return Ok(()),
                written => drop(written?),
            }
        }
        anyhow::bail!("the database does not fill")
    })
}

fn await_lost_quorum(desk: &Workstation) -> Result<()> {
    until("the loss of the quorum", || Ok(desk.ask("quorate status --on m2")?.status.code() == Some(10)))
}

pub fn a_full_database_gets_room_and_a_larger_quota_also_beside_a_dead_master(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (desk, page) = (set_up(lab)?, emergency("The database is full")?);
        for (old, new, skip) in [("128MiB", "192MiB", ""), ("192MiB", "256MiB", "--skip m3")] {
            if !skip.is_empty() {
                lab.masters[2].cut_power()?;
                await_service(&lab.masters[0])?;
            }
            fill_database(&lab.masters[0], "history", 1)?;
            await_service(&lab.masters[0])?;
            fill_database(&lab.masters[0], old, usize::MAX)?;
            // The first compaction frees the rest of the history.
            until("an alarm that stays", || {
                fill_database(&lab.masters[0], &jiff::Timestamp::now().to_string(), usize::MAX)?;
                Ok(desk.run("quorate status --on m1 || true")?.contains("spec.etcd.quota"))
            })?;
            desk.expect(&page[0], 9, "/fill/")?;
            desk.edit(old, new)?;
            desk.expect(&format!("{} {skip}", page[1]), 0, "m2  restarted etcd with the raised quota")?;
            await_service(&lab.masters[1])?;
        }
        // The database grows well past m3's old quota.
        with_etcd(&lab.masters[0], async |etcd| {
            for count in 0..16 {
                etcd.put(format!("/more/{count}"), vec![b'x'; 1 << 20], None).await?;
            }
            Ok(())
        })?;
        let start = Instant::now();
        lab.boot_all()?;
        await_health(lab, &desk)?;
        println!("  healthy {:.0?} after m3 was switched on", start.elapsed());
        let log = lab.masters[2].must("journalctl", &["--boot", "--unit=quorate-*"])?;
        ensure!(log.contains("done: clear this member's NOSPACE alarm"), "m3 did not restart for its quota:\n{log}");
        desk.run("quorate etcd hash --on m1").map(drop)
    })
}

pub fn without_peer_sync_a_returning_master_gets_the_raised_quota_by_a_repeated_apply(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (desk, page) = (set_up(lab)?, emergency("The database is full")?);
        desk.run(&format!("sed -i /peerSync/d manifest.yaml; {} --yes", page[1]))?;
        lab.masters[2].cut_power()?;
        await_service(&lab.masters[0])?;
        until("an alarm that stays", || {
            fill_database(&lab.masters[0], &jiff::Timestamp::now().to_string(), usize::MAX)?;
            Ok(desk.run("quorate status --on m1 || true")?.contains("spec.etcd.quota"))
        })?;
        desk.edit("128MiB", "192MiB")?;
        desk.expect(&format!("{} --skip m3", page[1]), 0, "m2  restarted etcd with the raised quota")?;
        await_service(&lab.masters[1])?;
        lab.boot_all()?;
        desk.await_output("quorate status --on m3 || true", "generation", 90)?;
        desk.run(&page[1])?;
        await_health(lab, &desk)
    })
}

pub fn a_full_disk_expired_certificates_and_a_held_lock_are_repaired_also_beside_a_dead_master(
    lab: &mut Lab,
) -> Result<()> {
    seeded(lab, |lab, _| {
        lab.masters[1].give_disk()?;
        let desk = set_up(lab)?;
        // The seeds' certificates would not expire with the others.
        lab.masters.iter_mut().try_for_each(Master::cut_power)?;
        lab.masters.iter_mut().for_each(|master| master.fittings.volumes.clear());
        lab.boot_all()?;
        await_health(lab, &desk)?;
        for skip in ["", "--skip m3"] {
            if !skip.is_empty() {
                desk.run("quorate maintenance begin --on m3 --reason drill")?;
                lab.masters[2].cut_power()?;
                desk.run(&emergency("A dead master holds")?[0])?;
                desk.expect("quorate turn --on m2 || true", 0, "no master holds")?;
            }
            let second = &lab.masters[1];
            second.fill_disk()?;
            second.must("systemctl", &["kill", "--signal=KILL", "quorate-etcd"])?;
            desk.await_output(&format!("! {}", emergency("A disk is full")?[0]), "is full", 90)?;
            second.free_disk()?;
            await_service(second)?;

            let running = || lab.masters.iter().filter(|master| master.is_on());
            for master in running() {
                let own = format!("pki/nodes/{}/node.pem", master.name);
                desk.copy_bundle(master.address, &own)?;
                desk.run(&format!("cat pki/ca.crt >>{own}"))?;
                let bundle = desk::bundle_valid_for(&desk.folder, master, Duration::from_secs(40))?;
                desk.run(&format!("rm {own}"))?;
                master.put_drop(DropPlace::Run, &[("node.pem", &bundle)])?;
            }
            for master in running() {
                desk.await_output(&format!("! quorate status --on {}", master.name), "has expired", 120)?;
            }
            let renew = format!("{} {skip}", emergency("A certificate has expired")?[0]);
            desk.expect(&renew, 0, "m2  converged")?;
            running().try_for_each(await_service)?;
        }
        lab.boot_all()?;
        desk.accept_host_key(lab.masters[2].address, 90)?;
        desk.run("quorate maintenance end --on m3")?;
        await_health(lab, &desk)
    })
}

pub fn a_corrupt_member_is_replaced_also_beside_a_dead_master(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (desk, page) = (set_up(lab)?, emergency("A member is corrupt")?);
        let raise_alarm = |lab: &Lab| {
            with_etcd(&lab.masters[2], async |etcd| {
                let mut options = AlarmOptions::new();
                options.with_member(etcd.status().await?.header().context("no header")?.member_id());
                Ok(etcd.alarm(AlarmAction::Activate, AlarmType::Corrupt, Some(options)).await?)
            })?;
            desk.await_output("! quorate status --on m2", "CORRUPT", 90)
        };
        raise_alarm(lab)?;
        desk.run(&page.join("\n"))?;
        await_health(lab, &desk)?;

        lab.masters[0].cut_power()?;
        await_service(&lab.masters[2])?;
        raise_alarm(lab)?;
        desk.run(&page[0])?;
        await_lost_quorum(&desk)?;
        desk.expect(&recovery("Recover from a survivor")?[0], 0, "now recovers etcd from m2")?;
        desk.run(&format!("{APPLY} --skip m1 --yes"))?;
        await_service(&lab.masters[1])?;
        lab.boot_all()?;
        desk.accept_host_key(lab.masters[0].address, 90)?;
        desk.run(&recovery("If lost masters return")?[0])?;
        await_health(lab, &desk)
    })
}

pub fn a_survivor_serves_alone_and_then_lost_masters_return_or_new_ones_join(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (mut desk, page) = (set_up(lab)?, recovery("Recover from a survivor")?);
        for keep_disks in [true, false] {
            desk.expect("quorate recover", 3, "has a quorum")?;
            [0, 2].into_iter().try_for_each(|at| lab.masters[at].cut_power())?;
            await_lost_quorum(&desk)?;
            desk.expect(&page[0], 0, "now recovers etcd from m2")?;
            if keep_disks {
                desk.run(&format!("{} --yes", page[1]))?;
            } else {
                desk.expect(&format!("{APPLY} --yes"), 75, "recover at once by adding '--skip m1 --skip m3'")?;
                desk.expect(&format!("{APPLY} --discard-newer-data --yes"), 75, "the recovery goes on without m1, m3")?;
            }
            await_service(&lab.masters[1])?;
            if keep_disks {
                lab.boot_all()?;
                [0, 2].into_iter().try_for_each(|at| desk.accept_host_key(lab.masters[at].address, 90).map(drop))?;
                desk.run(&recovery("If lost masters return")?[0])?;
            } else {
                [0, 2].into_iter().try_for_each(|at| lab.masters[at].wipe())?;
                desk.expect(&page[2], 75, "boot m1, m3")?;
                desk.run("ssh-keygen -R 10.20.0.11; ssh-keygen -R 10.20.0.13")?;
                install(lab, &mut desk, &[0, 2])?;
                desk.run(&page[2])?;
            }
            await_health(lab, &desk)?;
        }
        Ok(())
    })
}

pub fn a_snapshot_is_recovered_when_no_data_is_left(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = set_up(lab)?;
        let save =
            "mkdir -p /var/lib/quorate/etcd/snapshots && quorate etcd snapshot /var/lib/quorate/etcd/snapshots/own.db";
        lab.masters[1].must("sh", &["-c", save])?;
        lab.masters.iter_mut().try_for_each(Master::cut_power)?;
        std::fs::remove_dir_all(lab.masters[1].var().join("lib/quorate-etcd/member"))?;
        lab.boot(1)?;
        desk.accept_host_key(lab.masters[1].address, 90)?;
        desk.await_output("! quorate recover", "--snapshot", 90)?;
        let printed = desk.run("quorate recover 2>&1 | grep -o \"quorate recover --from m2 --snapshot [^' ]*\"")?;
        desk.run(&format!("{printed}\n{} --yes", recovery("Recover from a survivor")?[1]))?;
        await_service(&lab.masters[1])
    })
}

pub fn a_site_is_renumbered_also_beside_a_dead_master(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (mut desk, page) = (set_up(lab)?, recovery("Renumber")?);
        for (first, skip) in [(21, ""), (31, "--skip m3")] {
            if !skip.is_empty() {
                lab.masters[2].wipe()?;
            }
            power_down(lab, &desk, &page[0].replace(" --workers", ""), if skip.is_empty() { 0 } else { 8 })?;
            for (master, host) in lab.masters.iter_mut().zip(first..) {
                let old = std::mem::replace(&mut master.address, [10, 20, 0, host].into());
                desk.edit(&old.to_string(), &master.address.to_string())?;
            }
            desk.expect(&format!("{} --yes {skip}", page[1]), 75, "seeds/m2.iso")?;
            lab.masters.truncate(if skip.is_empty() { 3 } else { 2 });
            for master in &mut lab.masters {
                desk.attach(master, &format!("seeds/{}.iso", master.name))?;
            }
            lab.boot_all()?;
            lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 240).map(drop))?;
            for master in &lab.masters {
                let log = master.must("journalctl", &["--boot", "--unit=quorate-firstboot"])?;
                ensure!(log.contains("recovers its cluster at new addresses"), "etcd did not wait:\n{log}");
            }
            desk.run(&format!("{} --yes {skip}", page[2]))?;
            lab.masters.iter().try_for_each(await_service)?;
        }
        Ok(())
    })
}
