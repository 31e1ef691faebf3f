//! One virtual machine that boots the disk image: firmware, UKI, verity, first boot, as on metal.
//!
//! Without KVM, an instruction at a time: everything takes minutes where a container takes seconds, so limits are
//! generous and nothing here is a measurement of quorate.

use crate::harness::{must, network, wait};
use crate::processor::Processor;
use crate::serial::Shell;
use crate::server::Server;
use crate::tpm::Tpm;
use anyhow::{Context as _, ensure};
use base64ct::{Base64, Encoding as _};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// From power on to a shell that answers; a minute on an idle machine with two cores, and ten where it gets what other
/// suites leave.
const BOOT_LIMIT: Duration = Duration::from_secs(900);

/// For one command on the serial shell; the longest writes the two partitions of a slot.
const COMMAND_LIMIT: Duration = Duration::from_secs(300);

/// Patience of the guest with its disks, on a machine that is busy with other things.
const DISK_LIMIT: Duration = Duration::from_secs(600);

/// For something that takes a moment.
const LOOK: Duration = Duration::from_secs(30);

/// A virtual machine, on or off.
#[derive(Debug)]
pub struct Machine {
    /// Its host name and the name of its port.
    pub name: String,
    number: u8,
    processor: Processor,
    directory: PathBuf,
    tools: PathBuf,
    /// Given to it by its firmware at each boot.
    pub credentials: Vec<Credential>,
    /// The time that it waits for a disk before its start has failed.
    pub disk_limit: Duration,
    /// Further disks, read-only.
    pub volumes: Vec<PathBuf>,
    /// The hardware of a server, in place of virtio devices, credentials and the shell.
    pub server: Option<Server>,
    power: Option<Running>,
}

/// A machine that is on; its shell answers once it has booted.
#[derive(Debug)]
struct Running {
    qemu: Child,
    /// Ends after the machine, by being dropped.
    _tpm: Option<Tpm>,
    shell: Option<Shell>,
}

/// A system credential (systemd.system-credentials(7)).
#[derive(Debug, Clone)]
pub struct Credential {
    pub name: String,
    pub value: Vec<u8>,
}

impl Machine {
    /// Returns machine `number` with a disk of its own over the read-only `image`, which is for that processor. `tools`
    /// is the root of the tools tree.
    pub fn new(number: u8, processor: Processor, work: &Path, image: &Path, tools: &Path) -> anyhow::Result<Self> {
        let name = format!("m{number}");
        let directory = work.join(&name);
        fs::create_dir_all(&directory)?;
        let machine = Self {
            credentials: vec![
                Credential { name: "system.hostname".into(), value: name.clone().into_bytes() },
                Credential { name: "network.network.10-lab".into(), value: network_file(number).into_bytes() },
            ],
            disk_limit: DISK_LIMIT,
            volumes: Vec::new(),
            server: None,
            name,
            number,
            processor,
            directory,
            tools: tools.to_owned(),
            power: None,
        };
        // What firmware remembers, for as long as the machine lives. It knows no keys yet, as in "setup mode".
        fs::copy(tools.join(processor.new_firmware()), machine.firmware())?;
        machine.new_disk(image)?;
        Ok(machine)
    }

    /// Gives it an empty disk with the image on it, as an installation does.
    pub fn new_disk(&self, image: &Path) -> anyhow::Result<()> {
        let disk = self.disk();
        let mut create = self.tool("qemu-img");
        create.args(["create", "-q", "-f", "qcow2", "-F", "raw", "-b"]).arg(image).arg(disk).arg("8G");
        must(&mut create).map(drop)
    }

    /// Returns the digits of its SMBIOS UUID.
    pub fn machine_id(&self) -> String {
        format!("0b7e5ac0ffee40d1a1b2c3d4e5f608{:02x}", self.number)
    }

    /// Returns whether it is on.
    pub fn is_on(&self) -> bool {
        self.power.is_some()
    }

    /// Switches it on; returns when its shell answers.
    pub fn boot(&mut self) -> anyhow::Result<Duration> {
        let start = Instant::now();
        self.power_on()?;
        match self.await_shell() {
            Ok(shell) => {
                self.power.as_mut().context("it is off")?.shell = Some(shell);
                Ok(start.elapsed())
            }
            Err(error) => {
                let error =
                    error.context(format!("{} does not boot; its console:\n{}", self.name, self.console_tail()));
                self.cut_power()?;
                Err(error)
            }
        }
    }

    /// Listens from the first moment on: the line says nothing twice.
    fn await_shell(&mut self) -> anyhow::Result<Shell> {
        let socket = self.socket();
        let connect = || Shell::connect(&socket);
        let (mut shell, _) = wait::until("the serial line", LOOK, |_, _| {}, connect)?;
        shell.await_prompt(BOOT_LIMIT)?;
        Ok(shell)
    }

    /// Switches it on and leaves it to itself.
    pub fn power_on(&mut self) -> anyhow::Result<()> {
        ensure!(self.power.is_none(), "{} is already on", self.name);
        let id = self.machine_id();
        let uuid = [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..]].join("-");
        let uuid = self.server.as_ref().and_then(|server| server.uuid).map_or(uuid, str::to_owned);
        let tap = format!("tap-{}", self.name);
        if !network::exists(&tap) {
            must(Command::new("ip").args(["tuntap", "add", &tap, "mode", "tap"]))?;
        }
        network::plug(&tap)?;
        let socket = self.socket();
        for former in [&socket, &self.monitor()] {
            let _ = fs::remove_file(former);
        }
        let mut qemu = self.tool(self.processor.emulator());
        qemu.args(self.processor.arguments())
            .args(["-accel", "tcg"])
            .args(["-display", "none", "-nodefaults", "-uuid", &uuid])
            .args(["-drive", &format!("if=pflash,format=raw,file={}", self.firmware().display())])
            .args(["-netdev", &format!("tap,id=lan,ifname={tap},script=no,downscript=no")])
            .args(["-monitor", &format!("unix:{},server=on,wait=off", self.monitor().display())])
            .args(["-device", "qemu-xhci,id=usb"]);
        if let Some(server) = &self.server {
            qemu.args(server.arguments(&self.disk(), &self.console(), &socket));
        } else {
            self.fit_as_guest(&mut qemu)?;
        }
        let mut tpm = None;
        if let Some(device) =
            self.processor.tpm().filter(|_| !self.server.as_ref().is_some_and(|server| server.without_tpm))
        {
            let running = Tpm::start(self.tool("swtpm"), &self.tpm())?;
            qemu.args(running.arguments(device));
            tpm = Some(running);
        }
        let log = File::create(self.directory.join("qemu.log"))?;
        let qemu = qemu.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        self.power = Some(Running { qemu, _tpm: tpm, shell: None });
        if self.server.is_some() {
            wait::until("the monitor", LOOK, |_, _| {}, || self.order("set_link spare off"))?;
        }
        Ok(())
    }

    /// Adds what a hypervisor can give: virtio devices, credentials, and a root shell.
    fn fit_as_guest(&self, qemu: &mut Command) -> anyhow::Result<()> {
        let (line, patience) = (self.processor.second_line(), self.disk_limit.as_secs());
        let command_line =
            format!("mitigations=off systemd.debug_shell={line} systemd.default_device_timeout_sec={patience}");
        // On a busy host, a second processor spins while the first one is not scheduled.
        qemu.args(["-smp", "1", "-m", "1024", "-drive", &format!("if=virtio,file={}", self.disk().display())])
            .args(["-device", &format!("virtio-net-pci,netdev=lan,mac=52:54:00:00:00:{:02x}", self.number)])
            .args(["-serial", &format!("file:{}", self.console().display())])
            .args(["-serial", &format!("unix:{},server=on,wait=off", self.socket().display())])
            // A kernel that counts ticks while it gets no processor would take its timer for a broken one.
            .args([
                "-smbios",
                &format!("type=11,value=io.systemd.stub.kernel-cmdline-extra=no_timer_check {command_line}"),
            ]);
        for volume in &self.volumes {
            qemu.args(["-drive", &format!("if=virtio,format=raw,readonly=on,file={}", volume.display())]);
        }
        for (number, credential) in self.credentials.iter().enumerate() {
            // Through a file: a key does not belong on a command line.
            let file = self.directory.join(format!("credential-{number}"));
            let value = Base64::encode_string(&credential.value);
            fs::write(&file, format!("io.systemd.credential.binary:{}={value}", credential.name))?;
            qemu.args(["-smbios", &format!("type=11,path={}", file.display())]);
        }
        Ok(())
    }

    /// Runs a command on the serial shell; what it printed and its exit code.
    pub fn ask(&mut self, command: &str) -> anyhow::Result<(String, i32)> {
        let running = self.power.as_mut().with_context(|| format!("{} is off", self.name))?;
        let shell = running.shell.as_mut().with_context(|| format!("{} has not booted", self.name))?;
        shell.ask(command, COMMAND_LIMIT)
    }

    /// Returns the same, for a command that has to succeed.
    pub fn must(&mut self, command: &str) -> anyhow::Result<String> {
        let (output, code) = self.ask(command)?;
        ensure!(code == 0, "{}: '{command}' leaves with {code}: {output}", self.name);
        Ok(output)
    }

    /// Writes a file through the shell: beside its place, then renamed, so that no reader sees half of it.
    pub fn put_file(&mut self, path: &str, bytes: &[u8]) -> anyhow::Result<()> {
        /// The bytes that a terminal takes in one line (N_TTY_BUF_SIZE of Linux), with room to spare.
        const LINE: usize = 2000;
        let (directory, name) = path.rsplit_once('/').context("a path has a directory")?;
        let text = Base64::encode_string(bytes);
        self.must("rm -f /run/lab-file")?;
        for part in text.as_bytes().chunks(LINE) {
            self.must(&format!("printf %s {} >>/run/lab-file", String::from_utf8_lossy(part)))?;
        }
        let new = format!("{directory}/.{name}.new");
        self.must(&format!("base64 -d /run/lab-file >{new} && mv {new} {path}")).map(drop)
    }

    /// Tells one boot from the next.
    pub fn boot_id(&mut self) -> anyhow::Result<String> {
        let running = self.power.as_mut().with_context(|| format!("{} is off", self.name))?;
        let shell = running.shell.as_mut().with_context(|| format!("{} has not booted", self.name))?;
        shell.ask("cat /proc/sys/kernel/random/boot_id", LOOK).map(|(id, _)| id)
    }

    /// Waits for the next boot after the one named, which it gets to by itself.
    pub fn await_boot_after(&mut self, former: &str) -> anyhow::Result<String> {
        self.await_boot_within(former, BOOT_LIMIT)
    }

    /// Returns the same, for one that has something else to do before.
    pub fn await_boot_within(&mut self, former: &str, limit: Duration) -> anyhow::Result<String> {
        let running = self.power.as_mut().with_context(|| format!("{} is off", self.name))?;
        let shell = running.shell.as_mut().with_context(|| format!("{} has not booted", self.name))?;
        shell.await_prompt(limit)?;
        let id = self.boot_id()?;
        ensure!(id != former, "it is still the same boot");
        Ok(id)
    }

    /// Shuts it down in order and lets it start again.
    pub fn reboot(&mut self) -> anyhow::Result<()> {
        let former = self.boot_id()?;
        // A plain reboot is refused until every peer has reported that it is healthy; this one waits for that.
        self.must("(quorate reboot >/dev/kmsg 2>&1 &)")?;
        self.await_boot_after(&former).map(drop)
    }

    /// Pulls the plug.
    pub fn cut_power(&mut self) -> anyhow::Result<()> {
        let mut running = self.power.take().with_context(|| format!("{} is already off", self.name))?;
        running.qemu.kill()?;
        running.qemu.wait()?;
        Ok(())
    }

    /// Plugs a USB stick with that content into it, for as long as it stays on.
    pub fn plug_in(&mut self, stick: &Path) -> anyhow::Result<()> {
        let drive = format!("drive_add 0 if=none,id=stick,format=raw,readonly=on,file={}", stick.display());
        self.order(&format!("{drive}\ndevice_add usb-storage,bus=usb.0,drive=stick"))
    }

    /// Types a line on the serial console of a server.
    pub fn type_line(&self, text: &str) -> anyhow::Result<()> {
        let mut line = UnixStream::connect(self.socket())?;
        line.write_all(format!("{text}\r").as_bytes())?;
        // QEMU drops what the guest has not read when the connection ends; the echo shows that it has.
        line.set_read_timeout(Some(LOOK))?;
        Ok(BufReader::new(line).read_until(b'\n', &mut Vec::new()).map(drop)?)
    }

    /// Gives commands to QEMU's monitor, and waits until they are done.
    pub fn order(&self, commands: &str) -> anyhow::Result<()> {
        let monitor = UnixStream::connect(self.monitor())?;
        monitor.set_read_timeout(Some(LOOK))?;
        let (mut orders, mut told) = (monitor.try_clone()?, BufReader::new(monitor));
        writeln!(orders, "{commands}\ninfo status")?;
        let mut line = String::new();
        while !line.contains("VM status") {
            line.clear();
            ensure!(told.read_line(&mut line)? > 0, "the monitor of {} is gone", self.name);
            ensure!(!line.contains("Error"), "{} refuses '{commands}': {line}", self.name);
        }
        Ok(())
    }

    /// Returns everything its firmware, kernel and units wrote on the serial console.
    pub fn console(&self) -> PathBuf {
        self.directory.join("console.log")
    }

    /// Waits until that is written on it so many times.
    pub fn await_on_console(&self, text: &str, times: usize) -> anyhow::Result<()> {
        let look = || {
            let written = fs::read(self.console())?;
            let found = String::from_utf8_lossy(&written).matches(text).count();
            ensure!(found >= times, "the console says '{text}' {found} times; its end:\n{}", self.console_tail());
            Ok(())
        };
        wait::until("a line on the console", BOOT_LIMIT, |_, _| {}, look).map(drop)
    }

    /// Returns the end of it, for an error message.
    pub fn console_tail(&self) -> String {
        let text = fs::read(self.console()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// Returns the file of what it wrote on its disk.
    pub fn disk(&self) -> PathBuf {
        self.directory.join("disk.qcow2")
    }

    /// Returns the directory with the state of its TPM.
    pub fn tpm(&self) -> PathBuf {
        self.directory.join("tpm")
    }

    fn firmware(&self) -> PathBuf {
        self.directory.join("firmware.fd")
    }

    fn socket(&self) -> PathBuf {
        self.directory.join("shell")
    }

    /// Returns where QEMU takes orders about its hardware.
    fn monitor(&self) -> PathBuf {
        self.directory.join("monitor")
    }

    /// Returns a program of the tools tree, which sees the lab's directories under their own paths.
    pub fn tool(&self, program: &str) -> Command {
        let mut command = Command::new("chroot");
        command.arg(&self.tools).arg(program);
        command
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Some(running) = &mut self.power {
            let _ = running.qemu.kill();
            let _ = running.qemu.wait();
        }
    }
}

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, 10 + number)
}

/// Names the link by its address: what firmware and kernel call it is not certain.
fn network_file(number: u8) -> String {
    format!(
        "[Match]\nMACAddress=52:54:00:00:00:{number:02x}\n[Network]\nAddress={}/24\nLinkLocalAddressing=no\nIPv6AcceptRA=no\nKeepConfiguration=yes\n",
        address(number)
    )
}
