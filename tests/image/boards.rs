//! One disk in changing hardware. The seed is attached for the first boot only, so it cannot replace a lost key.

use crate::harness::wait;
use crate::harness::workstation::Workstation;
use crate::metal::{BOOT, M1, SSH, seed_for_one};
use crate::server::Server;
use crate::site::Site;
use anyhow::{Context as _, ensure};
use quorate_system::systemd::credentials;
use quorate_system::systemd::credentials::Binding;
use std::fs;
use std::path::Path;
use std::time::Duration;

const NO_UUID: Option<&str> = Some("00000000-0000-0000-0000-000000000000");
pub const OTHER_UUID: Option<&str> = Some("4c4c4544-0051-3510-8057-b4c04f4d3232");

/// Installs version 1 from the disk of [`with_update`].
pub const UPDATE: &str =
    "mount -o ro /dev/vda /mnt && /usr/lib/systemd/systemd-sysupdate --transfer-source=/mnt update";

fn without_tpm() -> Server {
    Server { without_tpm: true, nvme: true, ..Server::default() }
}

/// Adds a disk that the kernel finds before the one that boots.
fn with_disk(server: Server, file: &Path, format: &str) -> Server {
    Server { devices: vec!["-drive".into(), format!("if=virtio,format={format},file={}", file.display())], ..server }
}

/// Forms a cluster of one on a new disk with `image`.
pub fn install(site: &mut Site, image: &Path, server: Server) -> anyhow::Result<Workstation> {
    site.switch_off()?;
    site.machine.new_disk(image)?;
    let desk = seed_for_one(site, "--master m1,10.20.0.11,52:54:00:00:00:01")?;
    site.start(Server { seed: Some(desk.folder.join("seeds/m1.iso")), ..server })?;
    desk.accept_host_key(M1, BOOT)?;
    Ok(desk)
}

/// Waits until m1 votes, and returns its machine id.
pub fn voter(desk: &Workstation) -> anyhow::Result<String> {
    desk.await_output(&format!("sleep 5; {SSH} quorate etcd health"), "", BOOT)?;
    desk.run(&format!("{SSH} cat /etc/machine-id"))
}

pub fn a_disk_keeps_its_key_with_another_uuid_with_none_and_beside_an_old_disk(site: &mut Site) -> anyhow::Result<()> {
    let (image, old) = (site.image.join("bareos_1.raw"), site.work.join("old.qcow2"));
    let old_id = install(site, &image, without_tpm())?.run(&format!("{SSH} cat /etc/machine-id"))?;
    site.switch_off()?;
    fs::rename(site.machine.disk(), &old)?;
    let beside_old = with_disk(without_tpm(), &old, "qcow2");
    let desk = install(site, &image, beside_old.clone())?;
    let id = voter(&desk)?;
    ensure!(id != old_id, "two installations in boards with one UUID share the id {id}");
    for server in [Server { uuid: OTHER_UUID, ..without_tpm() }, Server { uuid: NO_UUID, ..without_tpm() }, beside_old]
    {
        site.start(server.clone())?;
        ensure!(voter(&desk)? == id, "the id changed with {server:?}");
        println!("  a voter with the UUID {:?} and the devices {:?}", server.uuid, server.devices);
    }
    let used = desk.run(&format!("{SSH} 'ls /boot >/dev/null; lsblk --noheadings --output MOUNTPOINTS /dev/vda'"))?;
    ensure!(used.trim().is_empty(), "the old disk supplies {used}");
    desk.expect(&format!("{SSH} systemctl --failed"), 0, "0 loaded units")
}

pub fn another_tpm_gets_one_remedy_and_the_old_board_still_works(site: &mut Site) -> anyhow::Result<()> {
    let desk = install(site, &site.image.join("bareos_1.raw"), Server::default())?;
    voter(&desk)?;
    site.switch_off()?;
    let (own, aside) = (site.machine.tpm(), site.work.join("first-tpm"));
    fs::rename(&own, &aside)?;
    site.start(Server { uuid: OTHER_UUID, ..Server::default() })?;
    desk.await_output(
        &format!("sleep 5; {SSH} quorate status --json >status.json || cat status.json"),
        "key-sealed-elsewhere",
        BOOT,
    )?;
    let status: serde_json::Value = serde_json::from_slice(&fs::read(desk.folder.join("status.json"))?)?;
    println!("{}", desk.run("quorate status --on m1 || true")?);
    let blocked: Vec<_> =
        status["blocked"].as_array().into_iter().flatten().filter(|item| item["part"] == "pki").collect();
    ensure!(blocked.len() == 1 && blocked[0]["why"].to_string().contains("TPM"), "{blocked:?}");
    let remedy = blocked[0]["unblock"].as_str().and_then(|text| text.split('\'').nth(1)).context("no command")?;
    desk.run(remedy)?;
    voter(&desk)?;
    site.switch_off()?;
    fs::remove_dir_all(&own)?;
    fs::rename(&aside, &own)?;
    site.start(Server::default())?;
    voter(&desk).map(drop)
}

pub fn a_released_disk_without_a_uuid_keeps_its_id_and_key_across_an_update(site: &mut Site) -> anyhow::Result<()> {
    update_released_disk(site, Server { uuid: NO_UUID, ..without_tpm() }).map(drop)
}

pub fn a_released_disk_keeps_its_sealed_key_across_an_update(site: &mut Site) -> anyhow::Result<()> {
    update_released_disk(site, Server { nvme: true, ..Server::default() }).map(drop)
}

/// Adds a disk with the files of version 1.
pub fn with_update(site: &Site, server: Server) -> anyhow::Result<Server> {
    let volume = site.image.with_file_name("update.ext4");
    site.workstation()?.run(&format!(
        "cd '{}'; rm -rf ../update; mkdir ../update; ln bareos_1.efi bareos_1.*.raw ../update
         mkfs.ext4 -q -F -d ../update ../update.ext4 1G",
        site.image.display()
    ))?;
    Ok(with_disk(server, &volume, "raw"))
}

pub fn update_released_disk(site: &mut Site, server: Server) -> anyhow::Result<Workstation> {
    let server = with_update(site, server)?;
    let desk = install(site, &site.released_disk()?, server.clone())?;
    let id = voter(&desk)?;
    if !server.without_tpm {
        let sealed = || {
            let key = desk.run(&format!("sleep 5; {SSH} cat /var/lib/quorate/pki/node.key"))?.replace('\n', "");
            ensure!(credentials::binding(key.as_bytes()) == Some(Binding::Tpm), "the release has not sealed its key");
            Ok(())
        };
        wait::until("a sealed key", Duration::from_secs(BOOT), |_, _| {}, sealed)?;
    }
    desk.run(&format!("{SSH} '{UPDATE} && sync'"))?;
    site.start(server)?;
    ensure!(voter(&desk)? == id, "the update has changed its id");
    desk.expect(&format!("{SSH} '. /etc/os-release; echo version $IMAGE_VERSION'"), 0, "version 1")?;
    Ok(desk)
}
