//! Updates: a new version into the other slot, a reboot, and the way back.

use crate::harness::master::Master;
use crate::harness::wait;
use crate::versions;
use crate::world::Image;
use anyhow::ensure;
use std::time::Duration;

/// From the shell of a boot to its blessing.
const BLESSED_WITHIN: Duration = Duration::from_secs(600);

/// As often as a new version is tried, and once more.
const BOOTS: usize = 4;

pub fn an_update_boots_and_is_blessed(image: &mut Image) -> anyhow::Result<()> {
    image.converge()?;
    ensure!(version(image)? == "1", "it starts from version {}", version(image)?);
    install(image, 2)?;
    ensure!(kernels(image)? == ["bareos_1.efi", "bareos_2+3-0.efi"], "kernels: {:?}", kernels(image)?);
    // The data as an image leaves it whose users have other numbers; only once etcd has stopped, which needs its files.
    image.machine.must(
        "systemd-run --remain-after-exit -p Before=quorate-etcd.service \
         -p 'ExecStop=/bin/sh -c \"chown -R 991:991 /var/lib/*etcd\"' true",
    )?;
    image.machine.reboot()?;
    ensure!(version(image)? == "2", "version {} was booted", version(image)?);
    let blessed = || {
        let kernels = kernels(image)?;
        ensure!(kernels == ["bareos_1.efi", "bareos_2.efi"], "kernels: {kernels:?}");
        Ok(())
    };
    wait::until("the blessing of version 2", BLESSED_WITHIN, |_, _| {}, blessed)?;
    image.await_converged()?;
    let foreign = image.machine.must("find /var/lib/*etcd -ignore_readdir_race ! \\( -user etcd -group etcd \\)")?;
    ensure!(foreign.trim().is_empty(), "not handed over to etcd: {foreign}");
    Ok(())
}

pub fn a_disk_of_the_second_release_updates_to_this_image(image: &mut Image) -> anyhow::Result<()> {
    if image.machine.is_on() {
        image.machine.cut_power()?;
    }
    image.peers.iter_mut().try_for_each(Master::wipe)?;
    image.sign_manifest()?;
    image.machine.new_disk(&versions::released_disk("ba6152c", 1, &image.desk.trust())?)?;
    an_update_boots_and_is_blessed(image)
}

pub fn a_rollback_boots_the_version_before(image: &mut Image) -> anyhow::Result<()> {
    if version(image)? != "2" {
        an_update_boots_and_is_blessed(image)?;
    }
    image.machine.must("bootctl set-default bareos_1.efi")?;
    image.machine.reboot()?;
    ensure!(version(image)? == "1", "version {} was booted", version(image)?);
    image.await_converged()?;
    // From here on the newest version that works is the default again.
    image.machine.must("bootctl set-default ''").map(drop)
}

pub fn a_version_that_never_proves_itself_gives_way_to_the_one_before(image: &mut Image) -> anyhow::Result<()> {
    image.converge()?;
    let proved = version(image)?;
    install(image, 3)?;
    image.machine.reboot()?;
    let mut boot = image.machine.boot_id()?;
    let mut booted = vec![version(image)?];
    while booted.len() < BOOTS {
        boot = image.machine.await_boot_after(&boot)?;
        booted.push(version(image)?);
        if booted.last() == Some(&proved) {
            break;
        }
    }
    ensure!(booted == ["3", "3", "3", proved.as_str()], "booted one after the other: {booted:?}");
    image.await_converged()?;
    let kernels = kernels(image)?;
    ensure!(kernels.iter().any(|name| name == "bareos_3+0-3.efi"), "kernels: {kernels:?}");
    Ok(())
}

/// systemd freezes, and the kernel does not panic: only the watchdog is left.
pub fn a_master_that_hangs_is_reset_by_its_watchdog_and_comes_back(image: &mut Image) -> anyhow::Result<()> {
    /// Nobody here waits for the five minutes of the image.
    const SHORTER: &str = "busctl set-property org.freedesktop.systemd1 /org/freedesktop/systemd1 \
                           org.freedesktop.systemd1.Manager RuntimeWatchdogUSec t 30000000";
    /// The device remembers that it caused the last reset (WDIOF_CARDRESET of linux/watchdog.h).
    const CARDRESET: &str = "32";
    image.converge()?;
    let boot = image.machine.boot_id()?;
    // The driver loads after systemd has started, and SHORTER would open the device itself.
    image.machine.must("grep -x active /sys/class/watchdog/*/state")?;
    image.machine.must(SHORTER)?;
    // Later, so that the shell answers first: no command ends once systemd stands still.
    image.machine.must("sync; (sleep 2; echo 1 >/sys/fs/cgroup/init.scope/cgroup.freeze) &")?;
    image.machine.await_boot_after(&boot)?;
    // The shell answers before udev has loaded the driver.
    image.await_converged()?;
    let status = image.machine.must("cat /sys/class/watchdog/*/bootstatus")?;
    ensure!(status.lines().any(|status| status.trim() == CARDRESET), "no watchdog restarted the machine: {status}");
    Ok(())
}

/// As docs/upgrades.md has it.
fn install(image: &mut Image, version: u8) -> anyhow::Result<()> {
    image.machine.must("mkdir -p /run/updates; findmnt /run/updates || mount -o ro LABEL=updates /run/updates")?;
    let sysupdate = format!("/usr/lib/systemd/systemd-sysupdate --transfer-source=/run/updates/{version}");
    let offered = image.machine.must(&format!("SYSTEMD_COLORS=0 {sysupdate} list"))?;
    let candidate = format!("{version} ✓ candidate");
    let listed = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ").ends_with(&candidate);
    ensure!(offered.lines().any(listed), "version {version} is no candidate:\n{offered}");
    image.machine.must(&format!("{sysupdate} update")).map(drop)
}

pub fn version(image: &mut Image) -> anyhow::Result<String> {
    image.machine.must(". /etc/os-release; echo $IMAGE_VERSION")
}

/// Returns the kernels on the boot partition, in order. The shell may be there before that partition is.
pub fn kernels(image: &mut Image) -> anyhow::Result<Vec<String>> {
    image.machine.must("systemctl start local-fs.target")?;
    Ok(image.machine.must("ls -1 /boot/EFI/Linux")?.lines().map(str::to_owned).collect())
}
