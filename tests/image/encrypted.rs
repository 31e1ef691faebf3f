//! An encrypted disk from its installation to its wipe, with nothing but the console and SSH. Each start follows a power cut.

use crate::boards::{self, OTHER_UUID, UPDATE, update_released_disk, voter, with_update};
use crate::harness::master::Master;
use crate::harness::workstation::{KUBERNETES, Workstation, blocks};
use crate::harness::{must, wait};
use crate::metal::{BOOT, M1, SLOW_VRRP, SSH, seed_for_one};
use crate::server::Server;
use crate::site::Site;
use crate::versions::ENCRYPTED_RELEASE;
use anyhow::{Result, ensure};
use base64ct::{Base64, Encoding as _};
use std::fs;
use std::time::{Duration, Instant};

const PAGE: &str = "encryption.md";
const APPLY: &str = "quorate apply --key ~/.ssh/id_ed25519 --yes";
const VALUE: &str = "a value that a thief would like";
const PROMPT: &str = "Recovery key of disk";

fn etcd(verb: &str, more: &str) -> String {
    format!(
        r#"{SSH} cat /run/quorate/etcd/node.crt /run/quorate/etcd/node.key >m1.pem
           curl -sSf --noproxy '*' --cacert pki/ca.crt --cert m1.pem -d '{{"key":"aw=="{more}}}' \
           https://10.20.0.11:2379/v3/kv/{verb}"#
    )
}

fn write_value(desk: &Workstation) -> Result<()> {
    desk.run(&etcd("put", &format!(r#","value":"{}""#, Base64::encode_string(VALUE.as_bytes())))).map(drop)
}

/// Waits until m1 votes with this image version, and still has the value.
fn serves(desk: &Workstation, version: u8) -> Result<()> {
    voter(desk)?;
    desk.run(&format!("{SSH} '. /etc/os-release; test $IMAGE_VERSION = {version}'"))?;
    desk.expect(&etcd("range", ""), 0, &Base64::encode_string(VALUE.as_bytes()))
}

/// Cuts the power, and copies the disk to `disk.raw` in the workstation's folder.
fn take_out(site: &mut Site, desk: &Workstation) -> Result<()> {
    site.machine.cut_power()?;
    must(site.machine.tool("qemu-img").arg("convert").arg(site.machine.disk()).arg(desk.folder.join("disk.raw")))
        .map(drop)
}

fn count_value() -> String {
    format!("LC_ALL=C grep --count --null-data --fixed-strings '{VALUE}' <(tr -s '\\0' <disk.raw)")
}

pub fn a_plain_disk_of_the_fifth_release_updates_and_shows_its_data(site: &mut Site) -> Result<()> {
    let desk = update_released_disk(site, Server { nvme: true, ..Server::default() })?;
    write_value(&desk)?;
    take_out(site, &desk)?;
    desk.run(&format!("{}; rm disk.raw", count_value())).map(drop)
}

pub fn an_encrypted_disk_of_the_last_release_opens_by_its_tpm_and_by_its_recovery_key(site: &mut Site) -> Result<()> {
    let server = with_update(site, Server::default())?;
    let desk = boards::install(site, &site.disk_of(ENCRYPTED_RELEASE)?, server.clone())?;
    voter(&desk)?;
    write_value(&desk)?;
    desk.expect(APPLY, 0, "its disk's recovery key is in")?;
    desk.run(&format!("{SSH} '{UPDATE} && sync'"))?;
    site.start(server.clone())?;
    serves(&desk, 1)?;
    desk.await_output(&format!("{SSH} ls /boot/EFI/Linux"), "bareos_1.efi", BOOT)?;

    site.start(Server { without_tpm: true, ..server })?;
    site.machine.await_on_console(PROMPT, 1)?;
    site.machine.type_line(desk.run("cat recovery-keys/m1-*.txt")?.trim())?;
    desk.await_output(&format!("sleep 5; {SSH} ls /var/lib/quorate"), "manifests", BOOT)
}

type Step = fn(&mut Site, &Workstation, &Server) -> Result<()>;

pub fn an_unattended_installation_lives_through_updates_and_a_new_board(site: &mut Site) -> Result<()> {
    let server = with_update(site, Server { nvme: true, is_4kn: true, ..Server::default() })?;
    let desk = seed_for_one(site, "--master m1,10.20.0.11,52:54:00:00:00:01")?;
    let steps: [(&str, Step); 6] = [
        ("installation", install),
        ("first boot", first_boot),
        ("recovery key", recovery_key),
        ("update with a new dbx", update),
        ("fallback", fall_back),
        ("another board", change_board),
    ];
    for (name, step) in steps {
        let start = Instant::now();
        step(site, &desk, &server)?;
        println!("  {name}: {:.0?}", start.elapsed());
    }
    Ok(())
}

fn install(site: &mut Site, _: &Workstation, server: &Server) -> Result<()> {
    site.switch_off()?;
    must(site.machine.tool("qemu-img").args(["create", "-qf", "qcow2"]).arg(site.machine.disk()).arg("4G"))?;
    let blank = fs::read(site.machine.disk())?;
    let server = Server { medium: Some(site.encrypted("bareos-installer_0.raw")), ..server.clone() };
    site.start(Server { without_tpm: true, ..server.clone() })?;
    site.machine.await_on_console("stopped: This server has no working TPM 2.0", 1)?;
    ensure!(fs::read(site.machine.disk())? == blank, "the installer wrote without a TPM");
    site.start(server)?;
    site.machine.await_on_console("BareOS is installed on nvme0n1", 1)?;
    site.machine.await_on_console("Power down", 1)
}

/// Cuts the power as soon as the volume has a key slot, before its partition exists.
fn first_boot(site: &mut Site, desk: &Workstation, server: &Server) -> Result<()> {
    let seeded = Server { seed: Some(desk.folder.join("seeds/m1.iso")), ..server.clone() };
    let (disk, installed) = (site.machine.disk(), fs::metadata(site.machine.disk())?.len());
    site.start(seeded.clone())?;
    let has_slot = format!("sleep 0.2; tail -c +{installed} '{}' | grep -qF systemd-tpm2", disk.display());
    wait::until("a key slot", Duration::from_secs(BOOT), |_, _| {}, || desk.run(&has_slot))?;
    take_out(site, desk)?;
    desk.expect("partx --sector-size 4096 --noheadings disk.raw | wc -l", 0, "3")?;
    site.start(seeded)?;
    desk.accept_host_key(M1, BOOT)?;
    voter(desk)?;
    desk.expect(&format!("{SSH} systemctl --failed"), 0, "0 loaded units")?;
    write_value(desk)
}

fn recovery_key(site: &mut Site, desk: &Workstation, _: &Server) -> Result<()> {
    let status = "quorate status --on m1 || true";
    desk.expect(status, 0, "[recovery-key-missing]")?;
    desk.expect(&blocks(PAGE, "Install")?[0], 0, "its disk's recovery key is in")?;
    let shown = desk.run(status)?;
    ensure!(shown.contains("/var encrypted") && !shown.contains("recovery-key-missing"), "{shown}");
    let reminder = "quorate status --all 2>&1 | grep 'lacks the key of m1'";
    desk.run(&format!("mv recovery-keys lost; {reminder}; {APPLY}; diff -r lost recovery-keys"))?;
    desk.expect(reminder, 1, "")?;
    desk.run(&blocks(PAGE, "Replace a recovery key")?[0])?;

    let release = site.released_disk()?.with_file_name("../target/release/quorate");
    desk.run(&format!("{SSH} install /dev/stdin /var/tmp/quorate <'{}'", release.display()))?;
    desk.expect(&format!("{SSH} quorate image check-rollback /var/tmp/quorate"), 3, "do not roll back")?;
    let reserve = "~/quorate/image/mkosi.profiles/kubernetes/mkosi.extra/usr/lib/bareos/reserve";
    desk.expect(&format!("{SSH} 'sh -s /var /var/lib/quorate-etcd && findmnt -lu /var' <{reserve}"), 0, "resuid=")
}

fn update(site: &mut Site, desk: &Workstation, server: &Server) -> Result<()> {
    const GUID: &str = "d719b2cb-3d3a-4596-a3bc-dad00e67656f";
    desk.run("python3 ~/quorate/tests/image/dbx.py ~/quorate/target/image/keys >dbx")?;
    desk.run(&format!("{SSH} dd bs=64k iflag=fullblock of=/sys/firmware/efi/efivars/dbx-{GUID} <dbx"))?;
    let pcr = || desk.run(&format!("{SSH} cat /sys/class/tpm/tpm0/pcr-sha256/7"));
    let before = pcr()?;
    desk.run(&format!("{SSH} '{UPDATE} && sync'"))?;
    site.start(server.clone())?;
    serves(desk, 1)?;
    ensure!(pcr()? != before, "the new dbx has not changed PCR 7");
    desk.await_output(&format!("{SSH} ls /boot/EFI/Linux"), "bareos_1.efi", BOOT)
}

/// Puts version 1 back on its last try, which it spends at the prompt.
fn fall_back(site: &mut Site, desk: &Workstation, server: &Server) -> Result<()> {
    desk.run(&format!("{SSH} 'cd /boot/EFI/Linux && mv bareos_1.efi bareos_1+1-2.efi && sync'"))?;
    site.start(Server { without_tpm: true, ..server.clone() })?;
    site.machine.await_on_console(PROMPT, 1)?;
    desk.expect("cp manifest.yaml draft.yaml; quorate recover draft.yaml || true", 0, "unlock it")?;
    site.start(server.clone())?;
    serves(desk, 0)
}

fn change_board(site: &mut Site, desk: &Workstation, server: &Server) -> Result<()> {
    let volume =
        "start=$(partx --sector-size 4096 -go START -n 6 disk.raw); tail -c +$((start * 512 + 1)) disk.raw | cksum";
    take_out(site, desk)?;
    desk.expect(&count_value(), 1, "0")?;
    let before = desk.run(volume)?;
    fs::remove_dir_all(site.machine.tpm())?;
    let board = Server { uuid: OTHER_UUID, ..server.clone() };
    let answer = |site: &mut Site, folder: &str, expected: &str| {
        site.start(board.clone())?;
        site.machine.await_on_console(PROMPT, 1)?;
        site.machine.type_line(desk.run(&format!("cat {folder}/m1-*.txt"))?.trim())?;
        site.machine.await_on_console(expected, 1)
    };
    answer(site, "lost", "That is not the recovery key")?;
    site.machine.await_on_console(PROMPT, 2)?;
    site.screenshot("locked")?;
    take_out(site, desk)?;
    ensure!(desk.run(volume)? == before, "a wrong key has changed the volume");

    answer(site, "recovery-keys", "this board's TPM opens it from now on")?;
    desk.await_output(&format!("sleep 5; {SSH} quorate status || true"), "key-sealed-elsewhere", BOOT)?;
    desk.run(APPLY)?;
    site.start(board)?;
    serves(desk, 0)
}

pub fn a_replaced_master_is_wiped_and_takes_a_new_seed(site: &mut Site) -> Result<()> {
    site.switch_off()?;
    site.machine.new_disk(&site.encrypted("bareos_0.raw"))?;
    let mut desk = site.workstation()?;
    desk.run(&blocks("getting-started.md", "2.")?[0].replace(KUBERNETES, ""))?;
    desk.edit("heartbeat: 25ms", "heartbeat: 100ms")?;
    desk.expect(&format!("{SLOW_VRRP}; {APPLY}"), 75, "seeds/m1.iso")?;
    boot(site, &mut desk, Some("m1"))?;
    desk.expect(APPLY, 0, "recovery-keys/m1-")?;
    desk.expect("quorate status --all || true", 0, "[encrypted]")?;
    let wipe = "quorate wipe 10.20.0.11 --name m1";
    desk.expect(wipe, 3, "a member of the cluster")?;

    let first = desk.run("grep 'name: \"m1\"' manifest.yaml")?;
    let fourth = &blocks("masters.md", "Replace a master")?[0];
    desk.edit(first.trim(), fourth)?;
    desk.expect(APPLY, 75, "seeds/m4.iso")?;
    site.peers.push(Master::new(4, &site.work)?);
    boot(site, &mut desk, None)?;
    desk.run(APPLY)?;
    let status = desk.run(&format!("{SSH} quorate status --json || true"))?;
    ensure!(status.contains("member-left") && !status.contains("no-quorum"), "{status}");
    desk.expect(wipe, 3, "detach the seed")?;
    site.machine.order("eject -f seed")?;
    let start = desk.run(&format!("{SSH} cat /sys/class/block/sda6/start"))?;
    desk.expect(wipe, 0, "has no key left")?;
    site.machine.await_on_console("Power down", 1)?;
    take_out(site, &desk)?;
    let header = format!("dd if=disk.raw skip={} count=32 | tr -cd '[:print:]'; rm disk.raw", start.trim());
    desk.expect(&header, 0, r#""keyslots":{}"#)?;

    desk.edit(fourth, &first.trim().replace("m1", "m5"))?;
    desk.expect(&format!("ssh-keygen -R 10.20.0.11; {APPLY}"), 75, "seeds/m5.iso")?;
    boot(site, &mut desk, Some("m5"))?;
    desk.expect(APPLY, 0, "recovery-keys/m5-")?;
    voter(&desk).map(drop)
}

/// Boots the virtual server as the master `name`, and then the containers that are off, each with its seed.
fn boot(site: &mut Site, desk: &mut Workstation, name: Option<&str>) -> Result<()> {
    if let Some(name) = name {
        site.start(Server { seed: Some(desk.folder.join(format!("seeds/{name}.iso"))), ..Server::default() })?;
        desk.accept_host_key(M1, BOOT)?;
    }
    for peer in site.peers.iter_mut().filter(|peer| !peer.is_on()) {
        desk.attach(peer, &format!("seeds/{}.iso", peer.name))?;
    }
    site.boot_peers()?;
    site.peers.iter().try_for_each(|peer| desk.accept_host_key(peer.address, 90).map(drop))
}
