//! The roll by one drop on the disk itself: quorate-image.service writes the real partitions of the other slot, and the
//! master restarts into them in its turn. The scenario ends when the next master goes: the lab tests the rest of a roll.

use crate::harness::master::Master;
use crate::harness::wait;
use crate::update::{kernels, version};
use crate::world::Image;
use anyhow::ensure;
use std::time::{Duration, Instant};

/// From a drop to what comes of it. Half a gigabyte is read, compared twice and written meanwhile, without KVM.
const LIMIT: Duration = Duration::from_secs(2400);
/// Between two questions to a machine without KVM.
const LEISURE: Duration = Duration::from_secs(5);
/// Mounts the volume that the manifest names as source.
const UPDATES: &str = "mkdir -p /run/updates; findmnt /run/updates || mount -o ro LABEL=updates /run/updates";
/// The partitions of the disk by their labels: a slot is free, or has a version.
const LABELS: &str = "udevadm settle; ls -1 /dev/disk/by-partlabel";

pub fn a_roll_updates_the_disk_across_a_power_cut_and_a_false_digest_reaches_no_slot(
    image: &mut Image,
) -> anyhow::Result<()> {
    image.converge()?;
    if kernels(image)? != ["bareos_1.efi"] {
        image.machine.cut_power()?;
        image.machine.new_disk(&image.built.disk)?;
        image.converge()?;
    }
    for peer in &image.peers {
        peer.must("mkdir", &["-p", "/boot/EFI/Linux"])?;
        for kernel in ["bareos_1.efi", "bareos_2+3-0.efi"] {
            peer.put_file(&format!("/boot/EFI/Linux/{kernel}"), b"")?;
        }
    }
    let rolled = rolls(image);
    // Whatever came of it, the next boots of the containers are of the tree as it is.
    image.peers.iter().try_for_each(Master::forget_boot_partition)?;
    rolled
}

fn rolls(image: &mut Image) -> anyhow::Result<()> {
    image.machine.must(UPDATES)?;
    let sums = image.machine.must("sha256sum /run/updates/2/bareos_2.SHA256SUMS")?;
    let digest = sums.split_whitespace().next().unwrap_or_default().to_owned();
    let (before, false_digest) = (image.machine.must(LABELS)?, "0".repeat(64));
    ensure!(before.lines().any(|label| label.trim() == "bareos_1"), "no partition 'bareos_1':\n{before}");
    let asked = format!(
        "\n  image:\n    version: \"2\"\n    canary: m1\n    source: /run/updates/2\n    sha256: {false_digest}\n"
    );
    image.revise("\nspec:\n", &format!("\nspec:{asked}"))?;
    let refused = || {
        std::thread::sleep(LEISURE);
        let (status, _) = image.machine.ask("quorate status")?;
        ensure!(status.contains("this master cannot fetch or install image 2"), "{status}");
        Ok(())
    };
    wait::until("the refusal of a false digest", LIMIT, |_, _| {}, refused)?;
    let after = image.machine.must(LABELS)?;
    ensure!(before == after && kernels(image)? == ["bareos_1.efi"], "a slot was written:\n{before}\n{after}");
    // The right one; and power fails while the other slot is written.
    let start = Instant::now();
    image.revise(&false_digest, &digest)?;
    let writes = || {
        std::thread::sleep(Duration::from_secs(1));
        image.machine.must("pgrep --exact systemd-sysupda").map(drop)
    };
    wait::until("a slot being written", LIMIT, |_, _| {}, writes)?;
    image.machine.cut_power()?;
    println!("  power cut after {:.0?}", start.elapsed());
    image.machine.boot()?;
    image.machine.must(UPDATES)?;
    ensure!(version(image)? == "1", "version {} was booted from half a slot", version(image)?);
    // From here on nobody does anything but what a boot loader does.
    let boot = image.machine.boot_id()?;
    image.machine.await_boot_within(&boot, LIMIT)?;
    println!("  from the drop to the new version: {:.0?}", start.elapsed());
    ensure!(version(image)? == "2", "version {} was booted", version(image)?);
    let labels = image.machine.must(LABELS)?;
    for label in ["bareos_1", "bareos_1_verity", "bareos_2", "bareos_2_verity"] {
        ensure!(labels.lines().any(|line| line.trim() == label), "no partition '{label}':\n{labels}");
    }
    let gone = || {
        std::thread::sleep(LEISURE);
        let down = image.peers.iter_mut().map(Master::has_gone_down).collect::<anyhow::Result<Vec<_>>>()?;
        ensure!(down.contains(&true), "none has gone: {}", image.peers[0].must("quorate", &["plan"])?);
        Ok(down)
    };
    let (down, _) = wait::until("a container to go for its image", LIMIT, |_, _| {}, gone)?;
    ensure!(down.contains(&false), "both containers are away at the same time");
    ensure!(kernels(image)? == ["bareos_1.efi", "bareos_2.efi"], "another one goes, and m1 is not blessed");
    Ok(())
}
