//! Rollouts of images that boot, but cannot do a master's work. The lab plays the boot loader, as in roll.rs.

use super::roll::{ask_for, the_next};
use super::safety::eventually;
use super::turn::{everybody_may_go, run_everywhere};
use crate::harness::master::{Fittings, Master};
use crate::harness::{Lab, must, wait};
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const REMEDY: &str = "systemctl mask --runtime --now storage";
const PREPARE: &str = "install -D /dev/null /boot/EFI/Linux/bareos_1.efi; systemctl daemon-reload; systemctl start storage; \
                       cd /srv; echo root >bareos_2.root.raw; sha256sum bareos_2.efi *.raw >bareos_2.SHA256SUMS";
const ON_TRIAL: [&str; 2] = ["bareos_1.efi", "bareos_2+2-1.efi"];

pub fn an_image_that_lacks_a_service_or_whose_etcd_exits_ends_the_roll_at_the_first_master(
    lab: &mut Lab,
) -> Result<()> {
    lab.form_anew()?;
    everybody_may_go(lab)?;
    let ended = rolls(lab, tempfile::tempdir()?.path());
    for master in &mut lab.masters {
        master.fit(Fittings::default());
        master.forget_boot_partition()?;
    }
    ended.and_then(|()| lab.form_anew())
}

fn rolls(lab: &mut Lab, work: &Path) -> Result<()> {
    publish_kernel(lab, work)?;
    let digest = lab.masters[0].must("sha256sum", &["/srv/bareos_2.SHA256SUMS"])?;
    let source = format!("    source: /srv\n    sha256: \"{}\"\n", &digest[..64]);
    ask_for(lab, "\nspec:\n", &format!("\nspec:\n  image:\n    version: \"2\"\n    canary: m2\n{source}"))?;
    for (at, master) in lab.masters.iter().enumerate() {
        await_status(lab, at, "lacks services that this master runs: storage")?;
        ensure!(master.must("ls", &["/boot/EFI/Linux"])?.trim() == "bareos_1.efi", "the next boot would start it");
    }
    // Installed by hand, it stops before the reboot, until the printed remedy is followed.
    ask_for(lab, &source, "")?;
    for master in &lab.masters {
        master
            .must("sh", &["-c", "cp /srv/bareos_2.efi /boot/new && mv /boot/new /boot/EFI/Linux/bareos_2+3-0.efi"])?;
    }
    await_status(lab, 1, "the update to image 2 has stopped")?;
    await_status(lab, 1, REMEDY)?;
    lab.masters.iter().try_for_each(|master| master.must("sh", &["-c", REMEDY]).map(drop))?;
    ensure!(the_next(lab)? == 1, "the canary did not go first");

    // An etcd that knows its version, but not the flags of its unit.
    std::fs::write(work.join("flag.conf"), "[Service]\nExecStart=\nExecStart=/usr/bin/etcd --no-such-flag\n")?;
    let directories = vec![(work.to_owned(), "/run/systemd/system/quorate-etcd.service.d")];
    lab.masters[1].fit(Fittings { directories, ..Fittings::default() });
    lab.masters[1].give_boot_partition("2", &ON_TRIAL)?;
    lab.boot_all()?;
    ensure!(boot_check(&lab.masters[1])? == "failed", "the image would be blessed");
    lab.masters[1].must("journalctl", &["--unit=quorate-firstboot", "--grep=etcd does not start"])?;

    // The same trial passes with an etcd that works.
    lab.masters[1].cut_power()?;
    lab.masters[1].fit(Fittings::default());
    lab.boot_all()?;
    ensure!(boot_check(&lab.masters[1])? == "active", "a good image would not be blessed");

    lab.masters[1].cut_power()?;
    lab.masters[1].give_boot_partition("1", &["bareos_1.efi", "bareos_2+0-3.efi"])?;
    lab.boot_all()?;
    for other in [0, 2] {
        await_status(lab, other, "failed on m2")?;
    }
    ask_for(lab, "\n  image:\n    version: \"2\"\n    canary: m2\n", "\n")
}

/// Starts the service `storage` on each master, and publishes an image 2 without it in /srv.
fn publish_kernel(lab: &Lab, work: &Path) -> Result<()> {
    let units = lab.masters[0].must("ls", &["/usr/lib/systemd/system"])?;
    let services: Vec<_> = units.lines().filter_map(|it| it.strip_suffix(".service")).collect();
    std::fs::write(work.join("os-release"), format!("BAREOS_SERVICES=\"{}\"\n", services.join(" ")))?;
    let words = "-I binary -O pei-x86-64 --rename-section .data=.osrel os-release kernel";
    must(Command::new("objcopy").args(words.split(' ')).current_dir(work))?;
    for master in &lab.masters {
        master.put_file("/srv/bareos_2.efi", &std::fs::read(work.join("kernel"))?)?;
        master.put_file("/usr/lib/systemd/system/storage.service", b"[Service]\nExecStart=sleep 1h\n")?;
        master.must("sh", &["-ec", PREPARE])?;
    }
    Ok(())
}

fn await_status(lab: &Lab, master: usize, text: &str) -> Result<()> {
    eventually(text, || {
        run_everywhere(lab)?;
        let status = String::from_utf8(lab.masters[master].ask("quorate", &["status", "--json"])?.stdout)?;
        ensure!(status.contains(text), "{status}");
        Ok(())
    })
}

/// Returns the state in which quorate-firstboot.service ends. systemd blesses an image if that is `active`.
fn boot_check(master: &Master) -> Result<String> {
    let ended = || {
        let state = master.must("systemctl", &["show", "-P", "ActiveState", "quorate-firstboot"])?.trim().to_owned();
        ensure!(state == "active" || state == "failed", "it is {state}");
        Ok(state)
    };
    Ok(wait::until("the end of the run at boot", Duration::from_secs(240), |_, _| {}, ended)?.0)
}
