//! The manual on a virtual server, with nothing but its console and SSH.

use crate::harness::workstation::{KUBERNETES, SIGN, Workstation, blocks};
use crate::harness::{checkout, must, network};
use crate::server::Server;
use crate::site::Site;
use anyhow::ensure;
use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Instant;

const PAGE: &str = "getting-started.md";
pub const M1: Ipv4Addr = Ipv4Addr::new(10, 20, 0, 11);
pub const SSH: &str = "ssh -oConnectTimeout=20 root@10.20.0.11";
const HEALTHY: &str = "3 of 3 voters healthy";
/// Seconds for a boot on an emulated processor of a busy machine.
pub const BOOT: u64 = 600;
/// An emulated processor cannot keep up with the timing that `init` writes. `make test-servers` runs the page with it.
pub const SLOW_VRRP: &str =
    "sed -i 's/advertiseInterval: 100ms/advertiseInterval: 1s/; s/interval: 300ms/interval: 1s/' manifest.yaml";

/// Installs onto a disk that holds the same image, as in a reinstallation.
fn install(site: &mut Site) -> anyhow::Result<()> {
    let (old, blank) = (site.image.join("bareos_1.raw"), site.work.join("blank.raw"));
    fs::File::create(&blank)?.set_len(5 << 30)?;
    // A second BareOS disk, and a disk behind a controller that only the root has a driver for.
    let devices = [
        "-drive",
        &format!("if=virtio,format=raw,readonly=on,file={}", old.display()),
        "-drive",
        &format!("if=none,id=blank,format=raw,file={}", blank.display()),
        "-device",
        "lsi53c895a",
        "-device",
        "scsi-hd,drive=blank",
    ];
    let medium = Some(site.image.join("bareos-installer_1.raw"));
    site.start(Server { medium, devices: devices.map(str::to_owned).into(), ..Server::default() })?;
    let machine = &site.machine;
    let answer = |question: &str, times, text: &str| {
        machine.await_on_console(question, times).and_then(|()| machine.type_line(text))
    };
    let written = || Ok::<_, std::io::Error>(fs::metadata(machine.disk())?.len());
    let before = written()?;
    answer("Install on which disk", 1, "")?;
    site.screenshot("installer")?;
    let console = String::from_utf8_lossy(&fs::read(machine.console())?).into_owned();
    let disk = if console.contains("running from sda") { "sdb" } else { "sda" };
    answer("Install on which disk", 2, "sdc")?;
    machine.await_on_console("its initrd lacks the driver sym53c8xx.", 1)?;
    answer("Install on which disk", 3, disk)?;
    answer("holds data", 1, "yes")?;
    answer("Install on which disk", 4, disk)?;
    ensure!(written()? == before, "the disk was written to without consent");
    answer("holds data", 2, &format!("erase {disk}"))?;
    answer("Encrypt /var", 1, "")?;
    answer("Type 'erase vda'", 1, "")?;
    answer("BareOS is installed", 1, "")?;
    machine.await_on_console("Power down", 1)?;
    ensure!(written()? > before + (100 << 20), "the installer copied nothing");
    Ok(())
}

pub fn getting_started_works_on_a_virtual_server(site: &mut Site) -> anyhow::Result<()> {
    let mut desk = site.workstation()?;
    desk.run(&blocks(PAGE, "2.")?[0].replace(KUBERNETES, ""))?;
    desk.edit("heartbeat: 25ms", "heartbeat: 100ms")?;
    desk.expect(&format!("{SLOW_VRRP}; {}", blocks(PAGE, "2.")?[1]), 75, "seeds/m1.iso")?;
    install(site)?;
    for peer in &mut site.peers {
        desk.attach(peer, &format!("seeds/{}.iso", peer.name))?;
    }
    site.boot_peers()?;
    let start = Instant::now();
    site.start(Server { seed: Some(desk.folder.join("seeds/m1.iso")), ..Server::default() })?;
    site.peers.iter().try_for_each(|peer| desk.accept_host_key(peer.address, 90).map(drop))?;
    site.machine.await_on_console(&desk.accept_host_key(M1, BOOT)?, 1)?;
    desk.expect(&blocks(PAGE, "4.")?[0], 0, "is in force on 3 of 3 masters")?;
    println!("  first power-on to voter: {:.0?}", start.elapsed());
    desk.expect(&format!("{SSH} getent hosts ntp.example.net"), 0, "10.20.0.1")?;
    desk.await_output(&format!("{SSH} timedatectl show"), "NTPSynchronized=yes", 120)?;
    desk.expect(&format!("{SSH} hostname"), 0, "m1")?;
    desk.expect("ssh -oPubkeyAuthentication=no root@10.20.0.11 true", 255, "denied (publickey)")?;
    let status = desk.run("quorate status --all")?;
    ensure!(status.contains(HEALTHY) && !status.contains("note etcd"), "{status}");
    println!("{status}");
    site.screenshot("status")?;
    desk.run(&format!(
        "{SSH} 'test -x /usr/sbin/mount.nfs4 && echo backups /mnt tmpfs defaults >/var/lib/fstab && sync'"
    ))?;

    let start = Instant::now();
    site.start(Server::default())?;
    desk.await_output("quorate status --on m1", HEALTHY, BOOT)?;
    println!("  power-on to voter after a power cut, without the seed: {:.0?}", start.elapsed());
    desk.expect("quorate status --on m1", 0, "generation 2")?;
    desk.expect(&format!("{SSH} findmnt /mnt"), 0, "backups")?;
    desk.expect(&format!("{SSH} systemctl --failed"), 0, "0 loaded units")?;
    desk.expect("quorate reboot --on m1 --reason \"it's \\$(due)\"", 0, "m1  is back")
}

/// Boots a blank m1 with `seed`, and returns a workstation with the seed of a cluster of one.
pub fn single(site: &mut Site, flags: &str, seed: &str) -> anyhow::Result<Workstation> {
    site.switch_off()?;
    site.machine.new_disk(&site.image.join("bareos_1.raw"))?;
    let desk = seed_for_one(site, flags)?;
    site.start(Server { seed: Some(desk.folder.join(seed)), ..Server::default() })?;
    Ok(desk)
}

/// Returns a workstation with the seed of a cluster of one.
pub fn seed_for_one(site: &Site, flags: &str) -> anyhow::Result<Workstation> {
    let desk = site.workstation()?;
    desk.run(&format!(
        "quorate init --test --vip 10.20.0.100/24 --gateway 10.20.0.1 --ssh-key ~/.ssh/id_ed25519.pub {flags} >manifest.yaml
         {SLOW_VRRP}
         quorate pki init; quorate pki issue; {SIGN}; quorate seed
         echo 'hostname: unsigned' >user-data; xorrisofs -quiet -J -R -V cidata -o cidata.iso user-data"
    ))?;
    Ok(desk)
}

pub fn a_server_waits_with_dhcp_and_a_seed_moves_it_to_a_bond_and_vlan(site: &mut Site) -> anyhow::Result<()> {
    let flags = "--master m1,10.20.0.11,52:54:00:00:00:01,52:54:00:00:01:01 --bond active-backup --vlan 20";
    let desk = single(site, flags, "cidata.iso")?;
    for text in ["[52:54:00:00:00:01] up 10.20.0.20", "ignored unsigned cloud-init files (user-data)", "UUID 0b7e5ac0"]
    {
        site.machine.await_on_console(text, 1)?;
    }
    site.screenshot("waiting")?;
    desk.run(
        "ip link add trunk up type bridge; ip tuntap add tagged mode tap; ip tuntap add plain mode tap
         ip link set tagged up master trunk; ip link set tap-m1 master trunk",
    )?;
    network::plug("plain")?;
    network::speak_ipv6()?;
    // It ends with the lab's process namespace.
    let _trunk = Command::new("python3").arg(checkout().join("tests/image/trunk.py")).arg("20").spawn()?;
    site.machine.plug_in(&desk.folder.join("seeds/m1.iso"))?;
    desk.accept_host_key(M1, 180)?;
    desk.run("quorate apply")?;
    desk.revise(&[("vlan: 20", "vlan: 21")])?;
    desk.expect("quorate apply", 7, "the gateway 10.20.0.1 does not answer")?;
    let names = desk.run(&format!("{SSH} ls /sys/class/net | grep ^en | paste -sd,"))?;
    desk.revise(&[
        ("vlan: 21", "vlan: 20\n      mtu: 1400\n      dhcp: true\n      links: [{ name: storage, vlan: 30 }]"),
        (
            "[\"52:54:00:00:00:01\",\"52:54:00:00:01:01\"]",
            &format!("[{}], links: [{{ name: storage, addresses: [10.30.0.11/24] }}]", names.trim()),
        ),
        ("active-backup", "802.3ad"),
        ("host: { ports", "host: { addresses: [\"fd00:20::11/64\"], ports"),
        ("gateways: [", "gateways: [\"fd00:20::1\", "),
    ])?;
    desk.run("quorate apply")?;
    desk.expect(&format!("{SSH} ip address show quorate-v30"), 0, "10.30.0.11/24")?;
    desk.expect(&format!("{SSH} ip link show quorate-bond"), 0, "link/ether 52:54:00:00:00:01")?;
    desk.await_output(&format!("{SSH} networkctl status quorate-vlan"), "DHCPv4 via 10.20.0.1", 120)?;
    desk.expect("ssh -oHostKeyAlias=10.20.0.11 root@fd00:20::11 cat /proc/net/bonding/quorate-bond", 0, "802.3ad")?;
    desk.await_output("ssh -oHostKeyAlias=10.20.0.11 root@10.20.0.100 ip link show quorate-vlan", "mtu 1400", 60)
}

pub fn the_initrd_has_the_disk_drivers_of_servers_and_microcode(site: &mut Site) -> anyhow::Result<()> {
    // The section holds several compressed archives, with padding between them.
    let list = r#"objcopy -O binary -j .ucode "$0" ucode; objcopy -O binary -j .initrd "$0" initrd
        for start in $(grep -obaP '\x28\xb5\x2f\xfd' initrd | cut -d: -f1); do
            tail -c +$((start + 1)) initrd | zstd -dq
        done | cat - ucode | grep -azE '/\w+\.(ko\.xz|bin)$'"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", list]).arg(site.image.join("bareos_1.efi")).env("LC_ALL", "C").current_dir(&site.work);
    let files = String::from_utf8_lossy(&must(&mut shell)?.stdout).into_owned();
    for name in "megaraid_sas mpt3sas smartpqi hpsa vmd vmw_pvscsi hv_storvsc uas aacraid isci mptsas mptspi lpfc qla2xxx mmc_block sdhci ata_piix GenuineIntel AuthenticAMD".split(' ')
    {
        ensure!(files.contains(&format!("/{name}.")), "the kernel image lacks {name}");
    }
    Ok(())
}
