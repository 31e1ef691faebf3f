//! Upgrades and rollbacks between the previous release and this tree, each with its own programs and units.

mod fixture;
pub mod host;
pub mod kubernetes;
pub mod packages;

use crate::harness::desk::Signer;
use crate::harness::master::{DropPlace, Master};
use crate::harness::releases::Version;
use crate::harness::writer::{Writer, Written};
use crate::harness::{Lab, wait};
use anyhow::{Context as _, Result, ensure};
use quorate_base::ident::{Digest, Generation};
use quorate_base::paths::Paths;
use quorate_master::intake::store;
use serde_json::Value as Json;
use std::fs;
use std::time::Duration;

const PREVIOUS: &str = "76d82cac";
const LIMIT: Duration = Duration::from_secs(120);

pub fn the_previous_release_is_upgraded_and_rolled_back_without_losing_a_write(lab: &mut Lab) -> Result<()> {
    let (old, new) = (lab.release(PREVIOUS)?, lab.current());
    form(lab, [&old; 3])?;
    fixture::record_if_missing(lab, &old)?;
    let before = members(lab)?;
    let writer = Writer::start_every(lab, Duration::from_millis(50))?;
    let mut travel = || {
        (0..3).try_for_each(|master| restart(lab, master, &new))?;
        // The way back then reads a generation that the new version stored.
        lab.desk.revise(&[("generation: 1 ", "generation: 2 ")])?;
        let next = fs::read_to_string(lab.desk.manifest())?;
        lab.masters.iter().try_for_each(|master| deliver(lab, master, &next))?;
        lab.masters.iter().try_for_each(|master| await_generation(master, 2))?;
        hand_over_for_health(&lab.masters[lab.holder()?], "quorate-etcd")?;
        lab.await_converged()?;
        (0..3).try_for_each(|master| {
            check_rollback(&lab.masters[master], &old)?;
            restart(lab, master, &old)
        })
    };
    let (travelled, written) = (travel(), writer.end()?);
    travelled?;
    ensure!(members(lab)? == before, "a member was replaced");
    lab.masters.iter().try_for_each(|master| await_generation(master, 2))?;
    kept_all(lab, &written)?;
    lab.wipe_all()
}

/// Kills the VIP holder's probed unit, and waits until it has given the VIP up.
fn hand_over_for_health(holder: &Master, unit: &str) -> Result<()> {
    until("a hand-over for health", || {
        // A restart can come before the probe has failed often enough. Between restarts, there is nothing to kill.
        holder.ask("systemctl", &["kill", "--signal", "KILL", unit])?;
        holder.must("grep", &["\"why\": \"unhealthy\"", "/run/quorate/vrrpd/state.json"]).map(drop)
    })
}

/// Fails unless every member has every acknowledged write.
fn kept_all(lab: &Lab, written: &Written) -> Result<()> {
    for master in &lab.masters {
        let key: Json = serde_json::from_str(&master.etcdctl(&["get", "lab/written", "--write-out=json"])?)?;
        // Every write raises the version of the key by one, also one whose answer was lost.
        let kept = key["kvs"][0]["version"].as_u64().context("the written key is gone")?;
        ensure!(
            written.acknowledged > 0 && kept > written.acknowledged as u64,
            "{kept} writes are left of {written:?}"
        );
    }
    ensure!(written.repeated == 0, "etcd gave a revision out twice, so it lost a write: {written:?}");
    println!("  {written:?}");
    Ok(())
}

/// m1 leads the formation, so each version leads once.
pub fn masters_of_different_releases_form_one_cluster(lab: &mut Lab) -> Result<()> {
    let (old, new) = (lab.release(PREVIOUS)?, lab.current());
    form(lab, [&old, &new, &new]).context("the previous release leads")?;
    form(lab, [&new, &old, &old]).context("the previous release follows")?;
    lab.wipe_all()
}

pub fn a_manifest_waits_while_an_image_is_on_trial(lab: &mut Lab) -> Result<()> {
    let (old, new) = (lab.release(PREVIOUS)?, lab.current());
    form(lab, [&old; 3])?;
    lab.masters[2].give_boot_partition("2", &["bareos_1.efi", "bareos_2+2-1.efi"])?;
    restart(lab, 2, &new)?;
    deliver(lab, &lab.masters[2], &generation(lab, 2)?)?;
    await_status(&lab.masters[2], "image 2 is on trial")?;
    restart(lab, 2, &old)?;
    await_generation(&lab.masters[2], 1)?;
    lab.wipe_all()
}

/// No later version exists yet, so the test stores its manifest.
pub fn a_master_that_cannot_read_its_manifest_runs_the_one_before(lab: &mut Lab) -> Result<()> {
    form(lab, [&lab.current(); 3])?;
    let before = members(lab)?;
    let bytes = (generation(lab, 2)? + "  laterField: true\n").into_bytes();
    let signature = String::from_utf8(lab.desk.sign_unasked(&bytes, Signer::Admin)?)?;
    let stored = store::Stored { bytes, signature, record: None };
    for master in &mut lab.masters {
        master.cut_power()?;
        let paths = Paths::below(master.var().join(".."));
        let mut mark = store::high_water(&paths)?.context("no manifest was accepted")?;
        (mark.highest.generation, mark.highest.digest) = (Generation(2), Digest::of(&stored.bytes));
        store::accept(&paths, &mark, &stored)?;
    }
    lab.boot_all()?;
    until("the VIP and three voters", || {
        ensure!(lab.healthy_voters()? == 3, "a voter is missing");
        lab.holder().map(drop)
    })?;
    await_status(&lab.masters[0], "cannot read generation 2")?;

    // A master without data would replace its member. It does once both the manifest and the records are readable.
    lab.masters[2].must("sh", &["-c", "systemctl stop quorate-etcd && rm -r /var/lib/*etcd/member"])?;
    await_status(&lab.masters[2], "the membership of etcd is not changed")?;
    lab.masters[0].etcdctl(&["put", "/quorate/members", r#"{"formatVersion":2}"#])?;
    lab.masters.iter().try_for_each(|master| deliver(lab, master, &generation(lab, 3)?))?;
    await_status(&lab.masters[2], "'/quorate/members' in etcd cannot be read")?;
    ensure!(members(lab)? == before, "the members changed");
    lab.masters[0].etcdctl(&["del", "/quorate/members"])?;
    lab.masters[2].must("systemctl", &["start", "--no-block", "quorate-reconcile"])?;
    lab.await_converged()?;
    lab.wipe_all()
}

fn form(lab: &mut Lab, versions: [&Version; 3]) -> Result<()> {
    lab.wipe_all()?;
    lab.masters.iter().try_for_each(Master::forget_boot_partition)?;
    let backup = format!("  backup: {{ to: {{ directory: /mnt }}, recipients: [\"{}\"] }}\n", lab.desk.public_key()?);
    lab.desk.prepare_edited(|starter| format!("{starter}{backup}"))?;
    versions.iter().enumerate().try_for_each(|(master, version)| lab.boot_with(master, version))?;
    lab.drop_everywhere()?;
    lab.await_converged()
}

fn restart(lab: &mut Lab, master: usize, version: &Version) -> Result<()> {
    let host = &lab.masters[master];
    until("a shutdown", || host.must("systemctl", &["--no-block", "poweroff"]).map(drop))?;
    lab.masters[master].await_off(LIMIT)?;
    lab.boot_with(master, version)?;
    lab.await_converged().with_context(|| format!("{} with {}", lab.masters[master].name, version.name))
}

/// Fails unless the master allows the rollback.
fn check_rollback(master: &Master, to: &Version) -> Result<()> {
    fs::copy(&to.program, master.var().join("earlier"))?;
    let output = master.ask("quorate", &["image", "check-rollback", "/var/earlier"])?;
    fs::remove_file(master.var().join("earlier"))?;
    ensure!(output.status.success(), "check-rollback on {}: {output:?}", master.name);
    Ok(())
}

fn generation(lab: &Lab, number: u64) -> Result<String> {
    Ok(fs::read_to_string(lab.desk.manifest())?.replace("generation: 1 ", &format!("generation: {number} ")))
}

fn deliver(lab: &Lab, master: &Master, manifest: &str) -> Result<()> {
    let signature = lab.desk.sign_unasked(manifest.as_bytes(), Signer::Admin)?;
    master.put_drop(DropPlace::Run, &[("manifest.yaml.sig", &signature), ("manifest.yaml", manifest.as_bytes())])
}

fn members(lab: &Lab) -> Result<String> {
    lab.masters[0].etcdctl(&["member", "list"])
}

fn await_generation(master: &Master, number: u64) -> Result<()> {
    until("the generation", || {
        let plan: Json = serde_json::from_str(&master.must("quorate", &["plan", "--json"])?)?;
        ensure!(plan["generationInForce"] == number, "{} has not generation {number}: {plan}", master.name);
        Ok(())
    })
}

fn await_status(master: &Master, words: &str) -> Result<()> {
    master.must("systemctl", &["start", "--no-block", "quorate-reconcile"])?;
    until(words, || {
        let status = String::from_utf8(master.ask("quorate", &["status"])?.stdout)?;
        ensure!(status.split_whitespace().collect::<Vec<_>>().join(" ").contains(words), "{status}");
        Ok(())
    })
}

fn until(what: &str, condition: impl FnMut() -> Result<()>) -> Result<()> {
    wait::until(what, LIMIT, |_, _| {}, condition).map(drop)
}
