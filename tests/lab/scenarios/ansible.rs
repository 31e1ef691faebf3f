//! The Ansible role on real masters, driven by ansible-core. In place of ssh it calls what enters a master of the lab.

use crate::harness::Lab;
use crate::harness::desk::Signer;
use crate::harness::master::{DropPlace, Master};
use anyhow::ensure;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

pub fn the_ansible_role_brings_three_blank_masters_to_a_manifest(lab: &mut Lab) -> anyhow::Result<()> {
    lab.wipe_all()?;
    lab.boot_all()?;
    lab.desk.prepare()?;
    for master in &lab.masters {
        let files = lab.desk.drop_for(master)?;
        let bundle = files.iter().filter(|(name, _)| *name == "node.pem").map(|(name, bytes)| (*name, &bytes[..]));
        master.put_drop(DropPlace::Run, &bundle.collect::<Vec<_>>())?;
    }
    let place = tempfile::tempdir()?;
    let hosts: Vec<String> = lab.masters.iter().map(|master| host(master, place.path())).collect::<Result<_, _>>()?;
    fs::write(place.path().join("inventory"), hosts.concat())?;
    let roles = Path::new(env!("CARGO_MANIFEST_DIR")).join("dist/ansible");
    let play = "- { hosts: all, gather_facts: false, roles: [quorate] }\n";
    fs::write(place.path().join("site.yaml"), play)?;
    let play = |within_s: u32, options: &[&str]| -> anyhow::Result<(bool, String)> {
        let output = Command::new("ansible-playbook")
            .args(["--inventory", "inventory", "site.yaml", "--extra-vars"])
            .arg(format!("quorate_manifest={} quorate_converges_within={within_s}", lab.desk.manifest().display()))
            .args(options)
            .current_dir(place.path())
            .env("ANSIBLE_ROLES_PATH", &roles)
            .env("ANSIBLE_LOCAL_TEMP", place.path())
            .env("ANSIBLE_NOCOLOR", "1")
            .output()?;
        let text = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
        Ok((output.status.success(), text))
    };
    let run = |within_s| play(within_s, &[]);
    let (done, text) = play(10, &["--check"])?;
    ensure!(done && text.matches("changed=1").count() == 3, "{text}");
    let (done, text) = run(150)?;
    ensure!(done && text.matches("changed=1").count() == 3, "{text}");
    lab.converged()?;
    let (done, text) = run(150)?;
    ensure!(done && text.matches("changed=0").count() == 3, "nothing is left to do:\n{text}");
    let (done, text) = play(10, &["--check"])?;
    ensure!(done && text.matches("changed=0").count() == 3, "{text}");
    let first = fs::read_to_string(lab.desk.manifest())?;

    // What a master refuses, the play tells in the master's own words.
    lab.desk.revise(&[("generation: 1 ", "generation: 2 ")])?;
    let signature = lab.desk.sign_unasked(&fs::read(lab.desk.manifest())?, Signer::Stranger)?;
    lab.desk.put("manifest.yaml.sig", &signature)?;
    let (done, text) = run(10)?;
    ensure!(!done && text.contains("no trusted signature"), "{text}");
    drop(lab.desk.file("manifest.yaml.sig")?);
    lab.desk.quorate(&["sign", "manifest.yaml", "--key", "admin"])?;
    let (done, text) = run(150)?;
    ensure!(done, "{text}");

    // Well signed, and refused: an older generation, and other content under the generation in force.
    let second = fs::read_to_string(lab.desk.manifest())?;
    for (manifest, options) in [(first, &[][..]), (second + "# {{ edited }}\n", &["--check"])] {
        lab.desk.put("manifest.yaml", manifest.as_bytes())?;
        lab.desk.put("manifest.yaml.sig", &lab.desk.sign_unasked(manifest.as_bytes(), Signer::Admin)?)?;
        let (done, text) = play(10, options)?;
        ensure!(!done && text.matches("it refuses the manifest").count() >= 3, "{text}");
    }
    lab.converged().map(drop)
}

/// Returns the line of a master in the inventory.
fn host(master: &Master, place: &Path) -> anyhow::Result<String> {
    let enter = master.command("sh", &["-c"])?;
    let words: Vec<_> =
        [enter.get_program()].into_iter().chain(enter.get_args()).map(|word| word.to_string_lossy()).collect();
    let ssh = place.join(format!("ssh-{}", master.name));
    // ssh has the command as its last argument.
    fs::write(
        &ssh,
        format!("#!/bin/sh\nfor last; do :; done\nexec env -i PATH=/usr/bin:/usr/sbin {} \"$last\"\n", words.join(" ")),
    )?;
    fs::set_permissions(&ssh, fs::Permissions::from_mode(0o755))?;
    Ok(format!("{} ansible_ssh_executable={}\n", master.name, ssh.display()))
}
