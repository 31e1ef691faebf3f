//! The world of the metal tests: the image of Getting started on a virtual server that has no test shell and no SMBIOS
//! strings, two containers on the same image, and the site's DHCP, DNS and NTP servers.

use crate::harness::desk::Desk;
use crate::harness::isolation::Inside;
use crate::harness::master::Master;
use crate::harness::runner::World;
use crate::harness::workstation::{Workstation, blocks};
use crate::harness::{Programs, checkout, must, network};
use crate::machine::Machine;
use crate::processor::Processor;
use crate::server::Server;
use crate::{versions, world};
use anyhow::Context as _;
use std::fs;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;

/// The site.
#[derive(Debug)]
pub struct Site {
    /// m1.
    pub machine: Machine,
    /// m2 and m3.
    pub peers: Vec<Master>,
    /// The output of `make image`.
    pub image: PathBuf,
    pub work: PathBuf,
    programs: Programs,
    inside: Inside,
}

/// Returns the directory with Kubernetes, for the suite of that image.
fn kubernetes() -> anyhow::Result<Option<String>> {
    if crate::suite() != "kubernetes" {
        return Ok(None);
    }
    must(&mut Command::new(checkout().join("tests/kube/cluster/images")))?;
    let version = String::from_utf8(must(&mut Command::new(checkout().join("tests/kube/cluster/version")))?.stdout)?;
    let mut node = Command::new(checkout().join("tests/kube/node"));
    Ok(Some(String::from_utf8(must(node.env("KUBE_VERSION", version.trim()))?.stdout)?.trim().into()))
}

/// Signs the image with the Secure Boot key of the released ones, so that their firmware accepts it as an update.
const SAME_KEYS: &str = "ln -s ~/quorate/target/image/keys keys";

/// Returns the release whose disk this suite updates. For the boards, that is the last with the firmware's machine id.
fn release() -> Option<&'static str> {
    match crate::suite().as_str() {
        "boards" => Some("5cdbffd5"),
        "encrypted" => Some("d64ad06d"),
        _ => None,
    }
}

/// Builds the image of Getting started with further `variables` in a folder of this name, unless it is there.
fn build(programs: &Programs, trust: &Path, name: &str, variables: &str) -> anyhow::Result<()> {
    let directory = versions::directory(programs);
    let desk = Workstation::new(&directory.join(name), &directory.join("desk/admin"), &programs.quorate())?;
    let stamp = format!("{} {variables}", versions::stamp(&versions::released(programs)?, trust)?);
    let stamped = desk.folder.join("stamp");
    if fs::read_to_string(&stamped).is_ok_and(|found| found == stamp) {
        return Ok(());
    }
    desk.run(&format!("rm -rf image stamp keys; {SAME_KEYS}\n{} {variables}", blocks("getting-started.md", "1.")?[0]))?;
    Ok(fs::write(stamped, stamp)?)
}

/// Returns the folder of the image that this suite boots.
fn image_name() -> &'static str {
    if crate::suite() == "kubernetes" { "kubernetes" } else { "metal" }
}

impl Site {
    /// Returns a disk image of this suite's [`release`], as version 0.
    pub fn released_disk(&self) -> anyhow::Result<PathBuf> {
        self.disk_of(release().context("this suite has no release")?)
    }

    /// Returns a disk image of this release, as version 0.
    pub fn disk_of(&self, commit: &str) -> anyhow::Result<PathBuf> {
        versions::released_disk(commit, 0, &versions::directory(&self.programs).join("desk/allowed_signers"))
    }

    /// Returns a file of the build with encryption and an unattended medium, which is version 0.
    pub fn encrypted(&self, file: &str) -> PathBuf {
        versions::directory(&self.programs).join("encrypted/site/image").join(file)
    }

    /// Returns a workstation with an empty folder and the key that the image trusts.
    pub fn workstation(&self) -> anyhow::Result<Workstation> {
        let key = versions::directory(&self.programs).join("desk/admin");
        Workstation::in_lab(&self.work, &key, &versions::release(&self.programs).join("quorate"))
    }

    /// Boots the containers that are off.
    pub fn boot_peers(&mut self) -> anyhow::Result<()> {
        self.peers
            .iter_mut()
            .filter(|peer| !peer.is_on())
            .try_for_each(|peer| peer.boot(&self.inside, &self.work.join("root")))
    }

    /// Switches every master off.
    pub fn switch_off(&mut self) -> anyhow::Result<()> {
        self.peers.iter_mut().try_for_each(Master::wipe)?;
        if self.machine.is_on() { self.machine.cut_power() } else { Ok(()) }
    }

    /// Switches m1 on with these fittings, after a power cut if it was on.
    pub fn start(&mut self, server: Server) -> anyhow::Result<()> {
        if self.machine.is_on() {
            self.machine.cut_power()?;
        }
        fs::write(self.machine.console(), "")?;
        self.machine.server = Some(server);
        self.machine.power_on()
    }

    /// Saves m1's screen beside the image, for a person to look at.
    pub fn screenshot(&self, name: &str) -> anyhow::Result<()> {
        self.machine.order(&format!("screendump {}/{name}.png -f png", self.image.display()))
    }
}

impl World for Site {
    fn prepare(programs: &Programs) -> anyhow::Result<()> {
        let directory = versions::directory(programs);
        let trust = Desk::kept(&directory.join("desk"), &programs.quorate())?.trust();
        release().map(|commit| versions::released_disk(commit, 0, &trust)).transpose()?;
        if crate::suite() == "encrypted" {
            versions::released_disk(versions::ENCRYPTED_RELEASE, 0, &trust)?;
        }
        let encrypts = matches!(crate::suite().as_str(), "encrypted" | "sync-latency");
        // A fallback to a release needs its etcd series.
        let etcd = if release().is_some() || encrypts { "ETCD=3.5" } else { "ETCD=3.6" };
        if encrypts {
            build(programs, &trust, "encrypted", &format!("KUBERNETES= {etcd} VERSION=0 ENCRYPT=yes UNATTENDED=auto"))?;
        }
        let profile =
            kubernetes()?.map_or("KUBERNETES=".into(), |node| format!("KUBERNETES={node} PACKAGES=open-iscsi"));
        build(programs, &trust, image_name(), &format!("{profile} {etcd}"))
    }

    fn furnish(inside: Inside, programs: &Programs) -> anyhow::Result<Self> {
        let image = versions::directory(programs).join(image_name()).join("site/image");
        let (work, tools) = world::set_up(&inside, programs, Processor::X86, &versions::root(&image)?)?;
        let machine = Machine::new(1, Processor::X86, &work, &image.join("bareos_1.raw"), &tools)?;
        let peers = [2, 3].map(|number| Master::new(number, &work)).into_iter().collect::<anyhow::Result<_>>()?;
        // It ends with the lab's process namespace.
        let mut dnsmasq = Command::new("dnsmasq");
        dnsmasq.args([
            "--conf-file=/dev/null",
            "--no-resolv",
            "--no-hosts",
            "--leasefile-ro",
            "--no-ping",
            "--port=53",
        ]);
        dnsmasq.args(["--local=/example.net/", "--host-record=ntp.example.net,10.20.0.1"]);
        must(dnsmasq.args(["--dhcp-range=10.20.0.200,10.20.0.209", "--dhcp-option=6"]).stdin(Stdio::null()))?;
        let ntp = UdpSocket::bind((network::CLIENT, 123))?;
        std::thread::spawn(move || serve_time(&ntp));
        Ok(Self { machine, peers, image, work, programs: programs.clone(), inside })
    }

    fn evidence(&mut self) -> String {
        let _off = self.screenshot("failure");
        let questions = "systemctl --failed; ip address; journalctl --boot --lines=80 -u 'quorate-*' -u kubelet -u systemd-networkd";
        let journal = Command::new("ssh").args(["-oConnectTimeout=10", "root@10.20.0.11", questions]).output();
        let journal = journal.map(|output| output.stdout).unwrap_or_default();
        format!(
            "--- m1: console\n{}\n--- m1: journal\n{}",
            self.machine.console_tail(),
            String::from_utf8_lossy(&journal)
        )
    }
}

/// Answers SNTP requests (RFC 4330). A real NTP daemon might set the clock of this machine.
fn serve_time(socket: &UdpSocket) -> anyhow::Result<()> {
    const SECONDS_BEFORE_1970: u64 = 2_208_988_800;
    let mut request = [0; 48];
    loop {
        let (_, client) = socket.recv_from(&mut request)?;
        let now = UNIX_EPOCH.elapsed()?;
        let fraction = (u64::from(now.subsec_nanos()) << 32) / 1_000_000_000;
        let now = ((now.as_secs() + SECONDS_BEFORE_1970) << 32 | fraction).to_be_bytes();
        // Version 4, server, stratum 1, with the root dispersion of a Windows server on its own clock: 10 s.
        socket.send_to(
            &[&[0x24, 1, 4, 0xec][..], &[0, 0, 0, 0, 0, 10, 0, 0], b"LOCL", &now, &request[40..], &now, &now].concat(),
            client,
        )?;
    }
}
