//! A first formation for which no private key left any master.

use crate::harness::Lab;
use crate::harness::master::{DropPlace, Master};
use crate::harness::wait;
use anyhow::{Context as _, bail, ensure};
use serde_json::Value;
use std::process::Command;
use std::time::{Duration, Instant};

/// For a first run to show its request; it takes seconds.
const SHOWN_WITHIN: Duration = Duration::from_secs(60);

pub fn three_masters_enrol_with_keys_of_their_own_and_form_the_cluster(lab: &mut Lab) -> anyhow::Result<()> {
    lab.wipe_all()?;
    lab.boot_all()?;
    lab.desk.prepare()?;
    // The desk forgets the bundles that it made: nobody was given one.
    lab.masters
        .iter()
        .try_for_each(|master| lab.desk.file(&format!("pki/nodes/{}/node.pem", master.name)).map(drop))?;
    let begun = Instant::now();
    let manifest = lab.desk.manifest();
    let (signature, text) = (std::fs::read(manifest.with_extension("yaml.sig"))?, std::fs::read(manifest)?);
    let drop = [("manifest.yaml.sig", &signature[..]), ("manifest.yaml", &text[..])];
    lab.masters.iter().try_for_each(|master| master.put_drop(DropPlace::Run, &drop))?;

    let (mut files, mut fingerprints) = (Vec::new(), Vec::new());
    for master in &lab.masters {
        let quiet = |_: Duration, _: &str| {};
        wait::until("the request of a master", SHOWN_WITHIN, quiet, || {
            let shown = master.must("quorate", &["enrol", "--json"])?;
            let shown: Value = serde_json::from_str(&shown)?;
            let word = |key: &str| shown[key].as_str().map(str::to_owned).context("no text");
            let (request, fingerprint) = (word("request")?, word("fingerprint")?);
            // The console shows it as well, where the manifest was there at the boot.
            let journal = master.must("journalctl", &["--no-pager", "--output=cat", "--identifier=quorate"])?;
            ensure!(journal.contains(&fingerprint), "the journal does not have it:\n{journal}");
            let file = format!("{}.csr", master.name);
            lab.desk.put(&file, request.as_bytes())?;
            files.push(file);
            fingerprints.push(fingerprint);
            Ok(())
        })?;
    }
    let mut arguments = vec!["pki", "sign"];
    arguments.extend(files.iter().map(String::as_str));
    arguments.extend(fingerprints.iter().flat_map(|fingerprint| ["--fingerprint", fingerprint]));
    lab.desk.quorate(&arguments)?;
    let certificates = lab.desk.file("pki/node.pem")?;
    lab.masters.iter().try_for_each(|master| master.put_drop(DropPlace::Run, &[("node.pem", &certificates)]))?;
    lab.await_converged()?;
    println!(
        "    from the drop without a key to a converged cluster, with enrolment: {:.1} s",
        begun.elapsed().as_secs_f32()
    );
    for master in &lab.masters {
        let left = master.var().join("lib/quorate/enrol.key");
        ensure!(!left.exists(), "{} still holds '{}'", master.name, left.display());
        lies_nowhere_in_clear(master)?;
    }
    // As a quorate that sealed nothing left it.
    let key = "/var/lib/quorate/pki/node.key";
    lab.masters[0].must("sh", &["-c", &format!("cat /run/quorate/etcd/node.key >{key}")])?;
    // The first start may only join a run that has read the key already.
    lab.masters[0].must("sh", &["-ec", "systemctl start quorate-reconcile; systemctl start quorate-reconcile"])?;
    lies_nowhere_in_clear(&lab.masters[0])
}

/// Looks for the private key in every file of a master's disk.
fn lies_nowhere_in_clear(master: &Master) -> anyhow::Result<()> {
    let key = master.must("systemd-creds", &["decrypt", "/var/lib/quorate/pki/node.key", "-"])?;
    let line = key.lines().nth(1).context("it is no private key in PEM")?;
    let found = Command::new("grep").args(["--recursive", "--files-with-matches", line]).arg(master.var()).output()?;
    let found = String::from_utf8_lossy(&found.stdout).into_owned();
    ensure!(found.is_empty(), "the private key of {} lies in clear in:\n{found}", master.name);
    Ok(())
}

pub fn a_disk_in_another_machine_has_no_key_and_asks_for_another_one(lab: &mut Lab) -> anyhow::Result<()> {
    lab.converge()?;
    let moved = (lab.holder()? + 1) % lab.masters.len();
    lab.masters[moved].cut_power()?;
    // A machine without a TPM seals by this secret alone. Another machine, or installation, has another one.
    let secret = lab.masters[moved].var().join("lib/systemd/credential.secret");
    std::fs::rename(&secret, secret.with_extension("first"))?;
    lab.boot_all()?;
    let master = &lab.masters[moved];
    let quiet = |_: Duration, _: &str| {};
    let (request, _) = wait::until("a request for another key", SHOWN_WITHIN, quiet, || {
        let said = master.ask("quorate", &["status"])?;
        let said = String::from_utf8_lossy(&said.stdout).into_owned();
        ensure!(said.contains("sealed on another machine"), "status does not say why:\n{said}");
        let shown: Value = serde_json::from_str(&master.must("quorate", &["enrol", "--json"])?)?;
        Ok((shown["request"].clone(), shown["fingerprint"].clone()))
    })?;
    let (Value::String(request), Value::String(fingerprint)) = request else { bail!("no request: {request:?}") };
    let file = format!("{}.csr", master.name);
    lab.desk.put(&file, request.as_bytes())?;
    lab.desk.quorate(&["pki", "sign", &file, "--anew", &master.name, "--fingerprint", &fingerprint])?;
    let certificates = lab.desk.file("pki/node.pem")?;
    master.put_drop(DropPlace::Run, &[("node.pem", &certificates)])?;
    lab.await_converged()?;
    // Back in the first machine, the archived key opens again.
    lab.masters[moved].cut_power()?;
    std::fs::rename(secret.with_extension("first"), &secret)?;
    lab.boot_all()?;
    lab.await_converged()?;
    let journal = lab.masters[moved].must("journalctl", &["--boot", "--unit=quorate-*"])?;
    ensure!(journal.contains("certificates of '/var/lib/quorate/pki-archive/"), "{journal}");
    Ok(())
}
