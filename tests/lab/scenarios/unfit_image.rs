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
    install_kernel(lab, work, "dbus")?;
    ask_for(lab, "\nspec:\n", "\nspec:\n  image:\n    version: \"2\"\n    canary: m2\n")?;
    await_status(lab, 1, "lacks services that this master runs: dbus")?;
    install_kernel(lab, work, "")?;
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

/// Gives each master a kernel of image 2, whose os-release lists all services but `lacking`.
fn install_kernel(lab: &Lab, work: &Path, lacking: &str) -> Result<()> {
    let units = lab.masters[0].must("ls", &["/usr/lib/systemd/system"])?;
    let services: Vec<_> =
        units.lines().filter_map(|it| it.strip_suffix(".service")).filter(|it| *it != lacking).collect();
    std::fs::write(work.join("os-release"), format!("BAREOS_SERVICES=\"{}\"\n", services.join(" ")))?;
    let words = "-I binary -O pei-x86-64 --rename-section .data=.osrel os-release kernel";
    must(Command::new("objcopy").args(words.split(' ')).current_dir(work))?;
    for master in &lab.masters {
        master.must("install", &["-D", "/dev/null", "/boot/EFI/Linux/bareos_1.efi"])?;
        master.put_file("/boot/new", &std::fs::read(work.join("kernel"))?)?;
        master.must("mv", &["/boot/new", "/boot/EFI/Linux/bareos_2+3-0.efi"])?;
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
