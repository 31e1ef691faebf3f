//! The roll of an image, with the real units. The boot loader is the lab: it starts the highest version whose tries are
//! not used up, as systemd-boot does, and a version that is broken never comes up.

use super::turn::{everybody_may_go, gone_down, run_everywhere};
use crate::harness::device::Loop;
use crate::harness::master::{Fittings, Master};
use crate::harness::{Lab, must, wait};
use anyhow::{Context as _, ensure};
use std::process::Command;
use std::time::Duration;

/// For a shutdown, for a run, for the others to tell: seconds on an idle machine.
const SOON: Duration = Duration::from_secs(90);

pub fn an_image_rolls_over_all_masters_the_active_last_and_one_that_fails_stops_at_the_first(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    lab.converge()?;
    everybody_may_go(lab)?;
    for master in &lab.masters {
        master.must("mkdir", &["-p", "/boot/EFI/Linux"])?;
        for kernel in ["bareos_1.efi", "bareos_2+3-0.efi"] {
            master.put_file(&format!("/boot/EFI/Linux/{kernel}"), b"")?;
        }
    }
    let rolled = rolls(lab);
    // Whatever came of it, the next boots are of the tree as it is.
    lab.masters.iter().try_for_each(|master| master.forget_boot_partition())?;
    rolled
}

fn rolls(lab: &mut Lab) -> anyhow::Result<()> {
    let active = lab.holder()?;
    ask_for(lab, "\nspec:\n", "\nspec:\n  image:\n    version: \"2\"\n")?;
    let mut gone = Vec::new();
    while gone.len() < lab.masters.len() {
        let next = the_next(lab)?;
        gone.push(next);
        lab.masters[next].give_boot_partition("2", &["bareos_1.efi", "bareos_2.efi"])?;
        lab.boot_all()?;
    }
    ensure!(gone.last() == Some(&active), "they went in this order: {gone:?}; the Active was {active}");
    let done = |lab: &Lab| {
        run_everywhere(lab)?;
        let plan = lab.masters[active].must("quorate", &["plan"])?;
        ensure!(plan.contains("every master runs image 2"), "{plan}");
        Ok(())
    };
    wait::until("the end of the roll", SOON, |_, _| {}, || done(lab))?;
    everybody_may_go(lab)?;
    tells_how_long_it_took(lab, active)?;
    // The next one is broken.
    for master in &lab.masters {
        master.give_boot_partition("2", &["bareos_2.efi", "bareos_3+3-0.efi"])?;
    }
    ask_for(lab, "version: \"2\"", "version: \"3\"")?;
    let first = the_next(lab)?;
    lab.masters[first].give_boot_partition("2", &["bareos_2.efi", "bareos_3+0-3.efi"])?;
    lab.boot_all()?;
    let name = lab.masters[first].name.clone();
    let stopped = |lab: &Lab| {
        run_everywhere(lab)?;
        for master in &lab.masters {
            let status = master.ask("quorate", &["status"])?;
            let text = String::from_utf8_lossy(&status.stdout).into_owned();
            let told =
                text.contains("the update to image 3 has stopped") && text.contains(&format!("failed on {name}"));
            ensure!(told && status.status.code() == Some(9), "{}: {}: {text}", master.name, status.status);
        }
        Ok(())
    };
    wait::until("all masters to know of the failure", SOON, |_, _| {}, || stopped(lab))?;
    everybody_may_go(lab)?;
    stopped(lab)?;
    for master in &mut lab.masters {
        ensure!(!master.has_gone_down()?, "{} went for an image that failed", master.name);
    }
    ask_for(lab, "\n  image:\n    version: \"3\"\n", "\n")?;
    lab.await_converged()
}

/// Whoever compares manifests on a master before the next roll reads how long this one took.
fn tells_how_long_it_took(lab: &Lab, master: usize) -> anyhow::Result<()> {
    let old = std::fs::read_to_string(lab.desk.manifest())?;
    let master = &lab.masters[master];
    master.put_file("/run/old.yaml", old.as_bytes())?;
    master.put_file("/run/new.yaml", old.replace("version: \"2\"", "version: \"3\"").as_bytes())?;
    let told = || {
        // A run after the last master gave its turn back.
        master.must("systemctl", &["start", "quorate-reconcile.service"])?;
        let diff = master.ask("quorate", &["diff", "/run/old.yaml", "/run/new.yaml"])?;
        let text = String::from_utf8_lossy(&diff.stdout).into_owned();
        let line = text.lines().find(|line| line.contains("the update to image 2 took")).map(str::to_owned);
        line.filter(|line| line.ends_with("on m1, m2, m3")).with_context(|| format!("the length is missing: {text}"))
    };
    let (line, _) = wait::until("the length of the roll", SOON, |_, _| {}, told)?;
    println!("  {line}");
    Ok(())
}

/// Signs the next generation, with that in place of this, and drops it everywhere.
pub(super) fn ask_for(lab: &Lab, from: &str, to: &str) -> anyhow::Result<()> {
    let generation = lab.masters[0].status()?.manifest.context("no manifest is in force")?.generation.0;
    let [old, new] = [generation, generation + 1].map(|generation| format!("generation: {generation}"));
    lab.desk.revise(&[(&old, &new), (from, to)])?;
    lab.drop_everywhere()
}

/// Waits until one master has gone; the others are a quorum meanwhile.
pub(super) fn the_next(lab: &mut Lab) -> anyhow::Result<usize> {
    let gone = || {
        run_everywhere(lab)?;
        gone_down(lab, None)
    };
    let (down, _) = wait::until("a master to go for its image", SOON, |_, _| {}, gone)?;
    ensure!(down.len() == 1, "{} masters are away at the same time", down.len());
    let voters = lab.healthy_voters()?;
    ensure!(voters == lab.masters.len() - 1, "{voters} voters answer while one is away");
    Ok(down[0])
}

/// The transfer of a root that the image has in /usr/lib/sysupdate.d, with the disk named: a container boots from none.
const ROOT: &str = "[Transfer]\nProtectVersion=%A\n[Source]\nType=regular-file\nPath=/\nPathRelativeTo=explicit\n\
                    MatchPattern=%M_@v.root.@u.raw\n[Target]\nType=partition\nPath=DISK\nMatchPattern=%M_@v\n\
                    MatchPartitionType=root\nReadOnly=1\n";
/// That of a kernel, with a directory in place of the boot partition.
const KERNEL: &str = "[Transfer]\nProtectVersion=%A\n[Source]\nType=regular-file\nPath=/\nPathRelativeTo=explicit\n\
                      MatchPattern=%M_@v.efi\n[Target]\nType=regular-file\nPath=/boot/EFI/Linux\n\
                      MatchPattern=%M_@v+@l-@d.efi %M_@v+@l.efi %M_@v.efi\nTriesLeft=3\nTriesDone=0\nInstancesMax=2\n";
/// A disk with two slots, the second one free; root partitions of x86-64 (UAPI.2, Discoverable Partitions).
const SLOTS: &str = "label: gpt\n\
                     size=32M, type=4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709, name=bareos_1\n\
                     size=32M, type=4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709, name=_empty\n";
/// Makes version 2 as a build leaves it, and prints the digest of its list.
const RELEASE: &str = "cd /srv/images; echo a kernel >bareos_2.efi; \
                       yes root | head -c 20M >bareos_2.root.4f68bce3-e8cd-4db1-96e7-fbcaf984b709.raw; \
                       sha256sum bareos_2.efi bareos_2.*.raw >bareos_2.SHA256SUMS; sha256sum bareos_2.SHA256SUMS";

pub fn a_version_comes_into_the_other_slot_of_each_master_by_one_drop_and_a_false_one_into_none(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    let place = tempfile::tempdir()?;
    let mut disks = Vec::new();
    for master in &mut lab.masters {
        let image = place.path().join(&master.name);
        std::fs::File::create(&image)?.set_len(80 << 20)?;
        must(Command::new("sh").args(["-euc", "printf %s \"$1\" | sfdisk --quiet \"$2\"", "sh", SLOTS]).arg(&image))?;
        let disk = match Loop::writable(&image) {
            Ok(disk) => disk,
            Err(error) => {
                println!("SKIPPED the roll on real partitions: no block device: {error}");
                return Ok(());
            }
        };
        master.fit(Fittings { volumes: vec![(disk.0.clone(), "slots")], ..Fittings::default() });
        disks.push(disk);
    }
    let came = comes(lab, &disks);
    lab.masters.iter_mut().for_each(|master| master.fit(Fittings::default()));
    came
}

fn comes(lab: &mut Lab, disks: &[Loop]) -> anyhow::Result<()> {
    // The masters of the roll before run another version until they boot again.
    lab.form_anew()?;
    everybody_may_go(lab)?;
    let mut digest = String::new();
    for (master, disk) in lab.masters.iter().zip(disks) {
        master.must("mkdir", &["-p", "/etc/sysupdate.d", "/boot/EFI/Linux", "/srv/images"])?;
        let root = ROOT.replace("DISK", &disk.0.display().to_string());
        master.put_file("/etc/sysupdate.d/20-root.transfer", root.as_bytes())?;
        master.put_file("/etc/sysupdate.d/30-kernel.transfer", KERNEL.as_bytes())?;
        // The version that runs, as its own build left it.
        master.must("touch", &["/boot/EFI/Linux/bareos_1.efi"])?;
        digest = master.must("sh", &["-c", RELEASE])?;
        master.must("sh", &["-c", "echo another kernel >/srv/images/bareos_2.efi"])?;
    }
    let digest = digest.split_whitespace().next().context("no digest")?;
    // No master restarts in this scenario: the window is closed for the next twelve hours.
    let opens = lab.masters[0].must("date", &["--utc", "--date=12 hours", "+%H:%M"])?;
    let image = format!(
        "\nspec:\n  image:\n    version: \"2\"\n    source: /srv/images\n    sha256: {digest}\n    \
         window: {{ from: \"{}\", for: 10min }}\n",
        opens.trim()
    );
    ask_for(lab, "\nspec:\n", &image)?;
    let kernels = |master: &Master| master.must("ls", &["/boot/EFI/Linux"]);
    let refused = || {
        run_everywhere(lab)?;
        for master in &lab.masters {
            let status = master.ask("quorate", &["status"])?;
            let text = String::from_utf8_lossy(&status.stdout).into_owned();
            let told =
                text.contains("this master cannot fetch or install image 2") && text.contains("the signed list says");
            ensure!(told && status.status.code() == Some(9), "{}: {}: {text}", master.name, status.status);
        }
        Ok(())
    };
    wait::until("all masters to refuse a false kernel", SOON, |_, _| {}, refused)?;
    for (master, disk) in lab.masters.iter().zip(disks) {
        ensure!(kernels(master)?.trim() == "bareos_1.efi", "{}: {}", master.name, kernels(master)?);
        let free = slot(disk, "_empty")?;
        ensure!(free.iter().all(|byte| *byte == 0), "{}: a false version was written", master.name);
        master.must("sh", &["-c", "echo a kernel >/srv/images/bareos_2.efi; systemctl start quorate-image.service"])?;
        let there = kernels(master)?;
        let said = || master.must("journalctl", &["--no-pager", "--output=cat", "--unit=quorate-image*"]);
        ensure!(there.split_whitespace().eq(["bareos_1.efi", "bareos_2+3-0.efi"]), "{there}: {}", said()?);
        ensure!(slot(disk, "bareos_2")?.starts_with(b"root\nroot\n"), "{}: another root: {}", master.name, said()?);
    }
    let told = || {
        run_everywhere(lab)?;
        let plan = lab.masters[0].must("quorate", &["plan"])?;
        ensure!(plan.contains("outside the window") && plan.matches("runs 1, has 2").count() == 3, "{plan}");
        ensure!(plan.contains("and goes next"), "{plan}");
        Ok(())
    };
    wait::until("the story of the roll", SOON, |_, _| {}, told)?;
    ask_for(lab, &image, "\nspec:\n")?;
    lab.await_converged()
}

/// Returns how the partition of that label begins.
fn slot(disk: &Loop, label: &str) -> anyhow::Result<Vec<u8>> {
    let table = must(Command::new("sfdisk").arg("--dump").arg(&disk.0))?;
    let table = String::from_utf8_lossy(&table.stdout).into_owned();
    let entry = table.lines().find(|line| line.contains(&format!("name=\"{label}\"")));
    let start = entry.and_then(|line| line.split("start=").nth(1)?.split(',').next());
    let start = start.with_context(|| format!("no partition '{label}':\n{table}"))?.trim();
    let mut read = Command::new("dd");
    read.args(["bs=512", "count=8", "status=none", &format!("skip={start}")]).arg(format!("if={}", disk.0.display()));
    Ok(must(&mut read)?.stdout)
}
