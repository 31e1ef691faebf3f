//! One cluster CA takes the place of another in three generations, by the words of `quorate help trust`.

use crate::harness::master::DropPlace;
use crate::harness::writer::Writer;
use crate::harness::{Lab, wait};
use anyhow::{Context as _, ensure};
use quorate_model::pki::bundle::fingerprint;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// For three members that start again one after the other, each when all are healthy, on a busy machine.
const IN_FORCE_WITHIN: Duration = Duration::from_secs(240);

pub fn one_cluster_ca_takes_the_place_of_another_under_writes(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    let desk: PathBuf = lab.desk.manifest().parent().context("the desk has a place")?.to_owned();
    let next = desk.join("pki-new");
    if next.exists() {
        fs::remove_dir_all(&next)?;
    }
    lab.desk.quorate(&["pki", "init", "--dir", "pki-new", "--manifest", "none"])?;
    let [old_ca, new_ca] = ["pki", "pki-new"].map(|place| fs::read_to_string(desk.join(place).join("ca.crt")));
    let (old_ca, new_ca) = (old_ca?, new_ca?);
    let pin = |ca: &str| anyhow::Ok(format!("ca: \"sha256:{}\"", fingerprint(ca)?));
    let (old_pin, new_pin) = (pin(&old_ca)?, pin(&new_ca)?);
    let alone = format!("pki: {{ {old_pin} }}   # bundles of another CA are refused");
    let both = |pin: &str| format!("pki:\n    {pin}\n    trust:{}{}", listed(&old_ca), listed(&new_ca));

    lab.desk.revise(&[("generation: 1 ", "generation: 2 "), (&alone, &both(&old_pin))])?;
    in_force(lab, &desk.join("pki"), 2, "both count")?;
    lab.desk.revise(&[("generation: 2 ", "generation: 3 "), (&old_pin, &new_pin)])?;
    lab.desk.quorate(&["pki", "issue", "--dir", "pki-new"])?;
    in_force(lab, &next, 3, "certificates of the new one")?;
    lab.desk.revise(&[("generation: 3 ", "generation: 4 "), (&both(&new_pin), &format!("pki: {{ {new_pin} }}"))])?;
    in_force(lab, &next, 4, "without the old one")?;

    for master in &lab.masters {
        let counts = fs::read_to_string(master.root()?.join("run/quorate/etcd/ca.crt"))?;
        let one = counts.matches("BEGIN CERTIFICATE").count() == 1;
        ensure!(one && fingerprint(&counts)? == fingerprint(&new_ca)?, "{} trusts another CA:\n{counts}", master.name);
    }
    // The desk goes on with the CA that counts.
    fs::remove_dir_all(desk.join("pki"))?;
    Ok(fs::rename(next, desk.join("pki"))?)
}

/// Returns a certificate as an entry of `spec.pki.trust`.
fn listed(ca: &str) -> String {
    let lines: String = ca.trim().lines().map(|line| format!("\n        {line}")).collect();
    format!("\n      - |{lines}")
}

/// Drops the manifest and the bundles of `pki`, and waits until no master has anything left to do, under writes.
fn in_force(lab: &Lab, pki: &Path, generation: u64, what: &str) -> anyhow::Result<()> {
    let writer = Writer::start(lab)?;
    for master in &lab.masters {
        let manifest = lab.desk.manifest();
        let files = [
            ("node.pem", fs::read(pki.join("nodes").join(&master.name).join("node.pem"))?),
            ("manifest.yaml.sig", fs::read(manifest.with_extension("yaml.sig"))?),
            ("manifest.yaml", fs::read(manifest)?),
        ];
        master.put_drop(DropPlace::Run, &files.each_ref().map(|(name, bytes)| (*name, &bytes[..])))?;
    }
    let (_, took) = wait::until(
        what,
        IN_FORCE_WITHIN,
        |_, _| {},
        || {
            for master in &lab.masters {
                let manifest = master.status()?.manifest.context("no manifest is in force")?;
                ensure!(manifest.generation.0 == generation, "{} has another generation", master.name);
                master.status_is_fine()?;
            }
            lab.converged()
        },
    )?;
    let written = writer.end()?;
    println!(
        "  {what}: {:.0} s, {} writes acknowledged, {} failed, longest gap {:?}",
        took.as_secs_f32(),
        written.acknowledged,
        written.failed,
        written.longest
    );
    Ok(())
}
