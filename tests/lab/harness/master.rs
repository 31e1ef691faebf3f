//! One master: a container that can be booted, asked, given a drop, frozen, cut off and powered down without notice.

use super::isolation::{Cgroup, Inside};
use super::network::{self, Cable, Loss};
use super::{must, succeeded, wait};
use anyhow::Context as _;
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

/// From the start of the container to systemd answering; a busy machine with two cores takes a few seconds.
const BOOT_LIMIT: Duration = Duration::from_secs(60);

/// A master of the lab, booted or not.
#[derive(Debug)]
pub struct Master {
    /// Its node name and host name.
    pub name: String,
    /// Its address on the link.
    pub address: Ipv4Addr,
    machine_id: String,
    directory: PathBuf,
    power: Power,
    /// The fittings of its next boots.
    pub fittings: Fittings,
}

/// The fittings of a machine beside its disk, as a hypervisor or container manager gives them.
#[derive(Debug, Clone, Default)]
pub struct Fittings {
    /// Block devices, each with the label that udev would see.
    pub volumes: Vec<(PathBuf, &'static str)>,
    /// System credentials, by name.
    pub credentials: Vec<(&'static str, Vec<u8>)>,
    /// Directories of the lab's machine, each with the place where it is mounted read-only.
    pub directories: Vec<(PathBuf, &'static str)>,
    /// Words of the command line.
    pub command_line: Vec<String>,
    /// True for a server as it is delivered: a known MAC address, no host name, no network configuration.
    pub bare: bool,
    /// The MAC address of a bare server that has got a new board.
    pub mac: Option<&'static str>,
    /// A root file system of its own that keeps changes, in place of the volatile image.
    pub root: Option<PathBuf>,
    /// True to mount that root read-only, as the disk image does.
    pub read_only: bool,
    /// True to give it an equal share of the processors, so that its load does not starve other hosts.
    pub own_share: bool,
}

#[derive(Debug)]
enum Power {
    Off,
    On { nspawn: Child, leader: Pid, cgroup: Cgroup },
}

/// The place of a drop.
#[derive(Debug, Clone, Copy)]
pub enum DropPlace {
    /// `/run/quorate/drop`
    Run,
    /// `/etc/quorate/drop`
    Etc,
    /// `/var/lib/quorate/drop`, which is still there after a power cut
    Var,
}

impl Master {
    /// Returns master `number` (1, 2, …) with its own persistent `/var` below `work`.
    pub fn new(number: u8, work: &Path) -> anyhow::Result<Self> {
        let name = format!("m{number}");
        let directory = work.join(&name);
        fs::create_dir_all(directory.join("var"))?;
        let address = Ipv4Addr::new(10, 20, 0, 10 + number);
        let network =
            format!("[Match]\nName=eth0\n[Network]\nAddress={address}/24\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n");
        fs::write(directory.join("lab.network"), network)?;
        let machine_id = format!("0b7e5ac0ffee40d1a1b2c3d4e5f607{number:02x}");
        Ok(Self { name, address, machine_id, directory, power: Power::Off, fittings: Fittings::default() })
    }

    /// Gives it an IPv6 address as well, from its next boot on.
    pub fn speak_ipv6(&self) -> anyhow::Result<()> {
        let [.., number] = self.address.octets();
        let network = format!(
            "[Match]\nName=eth0\n[Network]\nAddress={}/24\nAddress=fd00:20::{number}/64\nIPv6AcceptRA=no\n",
            self.address
        );
        Ok(fs::write(self.directory.join("lab.network"), network)?)
    }

    /// Returns its machine-id(5), the same over all boots.
    pub fn machine_id(&self) -> &str {
        &self.machine_id
    }

    /// Gives it what its next boots find, in place of what it had.
    pub fn fit(&mut self, fittings: Fittings) {
        self.fittings = fittings;
    }

    /// Returns what it was given, in the words of systemd-nspawn.
    fn fittings(&self) -> anyhow::Result<Vec<String>> {
        let mut options = Vec::new();
        for (name, bytes) in &self.fittings.credentials {
            let file = self.directory.join(name);
            fs::write(&file, bytes)?;
            options.push(format!("--load-credential={name}:{}", file.display()));
        }
        for (directory, place) in &self.fittings.directories {
            options.push(format!("--bind-ro={}:{place}", directory.display()));
        }
        // No udev runs in a container: what it would link is linked by the container's own tmpfiles.
        let mut links = String::new();
        for (device, label) in &self.fittings.volumes {
            options.push(format!("--bind={}", device.display()));
            links += &format!("L /dev/disk/by-label/{label} - - - - {}\n", device.display());
        }
        let file = self.directory.join("volumes.conf");
        fs::write(&file, links)?;
        options.push(format!("--bind-ro={}:/etc/tmpfiles.d/volumes.conf", file.display()));
        let (release, kernels) = (self.directory.join("os-release"), self.directory.join("kernels"));
        if release.exists() {
            options.push(format!("--bind-ro={}:/usr/lib/os-release", release.display()));
            options.push(format!("--bind={}:/boot/EFI/Linux", kernels.display()));
        }
        Ok(options)
    }

    /// Sets the version that the boot loader starts from the next boot on, and the names of the kernels that it finds.
    /// The same names are there at once where such a partition is mounted.
    pub fn give_boot_partition(&self, version: &str, kernels: &[&str]) -> anyhow::Result<()> {
        let release = format!("ID=bareos\nIMAGE_ID=bareos\nIMAGE_VERSION={version}\n");
        fs::write(self.directory.join("os-release"), release)?;
        let place = self.directory.join("kernels");
        fs::create_dir_all(&place)?;
        for former in fs::read_dir(&place)? {
            fs::remove_file(former?.path())?;
        }
        kernels.iter().try_for_each(|kernel| fs::write(place.join(kernel), b"")).map_err(Into::into)
    }

    /// Returns the names on its boot partition.
    pub fn kernels(&self) -> Vec<String> {
        let files = fs::read_dir(self.directory.join("kernels")).into_iter().flatten().flatten();
        files.map(|file| file.file_name().to_string_lossy().into()).collect()
    }

    /// Takes that back: the next boot is of the tree as it is.
    pub fn forget_boot_partition(&self) -> anyhow::Result<()> {
        let release = self.directory.join("os-release");
        if release.exists() {
            fs::remove_file(release)?;
        }
        Ok(())
    }

    /// Boots it from `image`; returns when its systemd answers.
    pub fn boot(&mut self, inside: &Inside, image: &Path) -> anyhow::Result<()> {
        anyhow::ensure!(matches!(self.power, Power::Off), "{} is already on", self.name);
        let cgroup = inside.cgroup_of(&self.name)?;
        let console = File::options().create(true).append(true).open(self.console())?;
        // Into the control group before the first line of nspawn, which takes the group it starts in for its own.
        let share = if self.fittings.own_share { inside.share_for(&self.name)? } else { None };
        let join = cgroup
            .places()
            .into_iter()
            .chain(share)
            .map(|place| format!("echo $$ >{}/cgroup.procs; ", place.display()));
        let bind = |what: &str, place: &str| format!("{}:{place}", self.directory.join(what).display());
        let bare = self.fittings.bare;
        let link = if bare { self.bare_link()? } else { format!("--network-veth-extra={}:eth0", self.port()) };
        let mut nspawn = Command::new("sh")
            .arg("-c")
            .arg(format!("{}exec \"$@\"", join.collect::<String>()))
            .args(["sh", "systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit"])
            .args(self.fittings.root.is_none().then_some("--volatile=overlay"))
            .args(self.fittings.read_only.then_some("--read-only"))
            .arg("--directory")
            .arg(self.fittings.root.as_deref().unwrap_or(image))
            .arg(format!("--machine={}", self.name))
            .arg(format!("--hostname={}", if bare { "localhost" } else { &self.name }))
            .arg(format!("--uuid={}", self.machine_id))
            // A container has it not by default, and with it goes the system call: the VRRP daemon locks its memory.
            .arg("--capability=CAP_IPC_LOCK")
            .arg("--private-network")
            .arg(link)
            .arg(format!("--bind={}", bind("var", "/var")))
            .args((!bare).then(|| format!("--bind-ro={}", bind("lab.network", "/etc/systemd/network/10-lab.network"))))
            .args(self.fittings()?)
            .arg("--")
            .args(&self.fittings.command_line)
            .stdin(Stdio::null())
            .stdout(console.try_clone()?)
            .stderr(console)
            .spawn()
            .context("cannot start systemd-nspawn")?;
        let booted = self.await_boot(&mut nspawn);
        match booted {
            Ok(leader) => {
                self.power = Power::On { nspawn, leader, cgroup };
                Ok(())
            }
            Err(error) => {
                let _ = nspawn.kill();
                let _ = nspawn.wait();
                Err(error.context(format!("{} does not boot; its console:\n{}", self.name, self.console_tail())))
            }
        }
    }

    /// Makes the cable of a bare server, and returns the option that hands its end to the container.
    fn bare_link(&self) -> anyhow::Result<String> {
        let (port, name) = (self.port(), &self.name);
        let mac = format!("52:54:00:00:00:{}", &self.machine_id[30..]);
        let mac = self.fittings.mac.unwrap_or(&mac);
        let script = format!(
            "ip link delete {port}; ip netns delete {name}
             ip netns add {name} && ip link add {port} type veth peer eth0 address {mac} netns {name}"
        );
        must(Command::new("sh").args(["-c", &script]))?;
        Ok(format!("--network-namespace-path=/run/netns/{name}"))
    }

    fn await_boot(&self, nspawn: &mut Child) -> anyhow::Result<Pid> {
        let quiet = |_: Duration, _: &str| {};
        let task = format!("/proc/{0}/task/{0}/children", nspawn.id());
        wait::until("the port of the container", BOOT_LIMIT, quiet, || {
            anyhow::ensure!(network::exists(&self.port()), "no link {}", self.port());
            Ok(())
        })?;
        network::plug(&self.port())?;
        let ((leader, ..), _) = wait::until("systemd in the container", BOOT_LIMIT, quiet, || {
            anyhow::ensure!(nspawn.try_wait()?.is_none(), "systemd-nspawn has ended");
            let leader = fs::read_to_string(&task)?.trim().parse().context("no leader process")?;
            let leader = Pid::from_raw(leader);
            let state = enter(leader, "systemctl", &["is-system-running"]).output()?;
            let state = String::from_utf8_lossy(&state.stdout).trim().to_owned();
            let up = ["starting", "running", "degraded"].contains(&state.as_str());
            anyhow::ensure!(up, "systemd says '{state}'");
            Ok((leader, ()))
        })?;
        Ok(leader)
    }

    /// Returns a command that runs inside.
    pub fn command(&self, program: &str, arguments: &[&str]) -> anyhow::Result<Command> {
        Ok(enter(self.leader()?, program, arguments))
    }

    /// Returns a command of the lab's own file system that runs in the network of this master.
    pub fn in_network(&self, program: &str) -> anyhow::Result<Command> {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.leader()?.to_string(), "--net", "--", program]).stdin(Stdio::null());
        Ok(command)
    }

    /// Runs a command inside, whatever its exit code.
    pub fn ask(&self, program: &str, arguments: &[&str]) -> anyhow::Result<Output> {
        Ok(self.command(program, arguments)?.output()?)
    }

    /// Runs a command inside that has to succeed; what it printed.
    pub fn must(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let shown = format!("'{program} {}' on {}", arguments.join(" "), self.name);
        self.succeeds(&shown, program, arguments)
    }

    /// Returns the same for a command that is shown in other words: one that no person would type as it is.
    pub fn succeeds(&self, shown: &str, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let output = succeeded(shown, self.ask(program, arguments)?)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Puts files into a drop directory: written beside it, then renamed in, so that no reader sees half a file.
    pub fn put_drop(&self, place: DropPlace, files: &[(&str, &[u8])]) -> anyhow::Result<()> {
        let beside = match place {
            DropPlace::Run => "run/quorate",
            DropPlace::Etc => "etc/quorate",
            DropPlace::Var => "var/lib/quorate",
        };
        let beside = self.root()?.join(beside);
        let new = |name: &str| beside.join(format!(".{name}.new"));
        for (name, bytes) in files {
            fs::write(new(name), bytes).with_context(|| format!("cannot write beside the drop of {}", self.name))?;
        }
        for (name, _) in files {
            fs::rename(new(name), beside.join("drop").join(name))?;
        }
        Ok(())
    }

    /// Returns its whole file system, seen from the lab, as long as it is on.
    pub fn root(&self) -> anyhow::Result<PathBuf> {
        Ok(PathBuf::from(format!("/proc/{}/root", self.leader()?)))
    }

    /// Writes a file of root's inside.
    pub fn put_file(&self, path: &str, bytes: &[u8]) -> anyhow::Result<()> {
        let place = self.root()?.join(path.trim_start_matches('/'));
        fs::write(place, bytes).with_context(|| format!("cannot write '{path}' on {}", self.name))
    }

    /// Returns its persistent `/var`, seen from the lab.
    pub fn var(&self) -> PathBuf {
        self.directory.join("var")
    }

    /// Fills its `/var` with a copy of that one, before its first boot.
    pub fn fill_var(&self, from: &Path) -> anyhow::Result<()> {
        must(Command::new("cp").arg("--archive").arg(from.join(".")).arg(self.var())).map(drop)
    }

    /// Cuts the power: every process of it is gone in the same moment, and nothing of it gets out any more. A kernel
    /// that goes on while its processes are killed would end their connections, which tells their clients what a power
    /// cut tells nobody.
    pub fn cut_power(&mut self) -> anyhow::Result<()> {
        let Power::On { mut nspawn, leader, .. } = std::mem::replace(&mut self.power, Power::Off) else {
            anyhow::bail!("{} is already off", self.name);
        };
        // The port goes with the container.
        let _ = network::set_port(&self.port(), Cable::Cut);
        match kill(leader, Signal::SIGKILL) {
            // It has gone down by itself in this moment.
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(error) => return Err(error.into()),
        }
        nspawn.wait()?;
        // The network namespace of a bare server outlives its container.
        if self.fittings.bare {
            let _gone = Command::new("ip").args(["link", "delete", &self.port()]).output();
        }
        Ok(())
    }

    /// Returns whether it has gone down by itself.
    pub fn has_gone_down(&mut self) -> anyhow::Result<bool> {
        let Power::On { nspawn, .. } = &mut self.power else { return Ok(true) };
        let down = nspawn.try_wait()?.is_some();
        if down {
            self.power = Power::Off;
        }
        Ok(down)
    }

    /// Waits until it has gone down by itself: for a reboot, too, which a machine of the lab does not survive by
    /// itself.
    pub fn await_off(&mut self, limit: Duration) -> anyhow::Result<()> {
        let Power::On { nspawn, .. } = &mut self.power else { anyhow::bail!("{} is already off", self.name) };
        let quiet = |_: Duration, _: &str| {};
        wait::until("the machine to go down", limit, quiet, || {
            anyhow::ensure!(nspawn.try_wait()?.is_some(), "systemd-nspawn still runs");
            Ok(())
        })?;
        self.power = Power::Off;
        Ok(())
    }

    /// Reinstalls it: power off, and an empty `/var`.
    pub fn wipe(&mut self) -> anyhow::Result<()> {
        if self.is_on() {
            self.cut_power()?;
        }
        self.lose_disk()?;
        fs::remove_dir_all(self.var())?;
        fs::create_dir(self.var())?;
        Ok(())
    }

    /// Stops every process of it without ending any.
    pub fn freeze(&self) -> anyhow::Result<()> {
        self.cgroup()?.freeze(true)
    }

    /// Lets them go on.
    pub fn thaw(&self) -> anyhow::Result<()> {
        self.cgroup()?.freeze(false)
    }

    /// Cuts or mends its cable.
    pub fn set_cable(&self, cable: Cable) -> anyhow::Result<()> {
        network::set_port(&self.port(), cable)
    }

    /// Has the link to the other masters lose that, and not the one to the lab's clients. [`network::unite`] ends it.
    pub fn part(&self, loss: Loss) -> anyhow::Result<()> {
        network::part(&self.port(), loss)
    }

    /// Loses all that it sends to `peer`, until [`network::unite`].
    pub fn block(&self, peer: &Self) -> anyhow::Result<()> {
        network::block(&self.port(), &peer.port())
    }

    /// Returns whether it is booted.
    pub fn is_on(&self) -> bool {
        matches!(self.power, Power::On { .. })
    }

    /// Returns what it printed on its console, over all boots.
    pub fn console(&self) -> PathBuf {
        self.directory.join("console.log")
    }

    /// Returns the end of the console, for an error message.
    pub fn console_tail(&self) -> String {
        let text = fs::read(self.console()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    fn port(&self) -> String {
        format!("ve-{}", self.name)
    }

    fn leader(&self) -> anyhow::Result<Pid> {
        match &self.power {
            Power::On { leader, .. } => Ok(*leader),
            Power::Off => anyhow::bail!("{} is off", self.name),
        }
    }

    /// Returns its control group, while it is on.
    pub fn cgroup(&self) -> anyhow::Result<&Cgroup> {
        match &self.power {
            Power::On { cgroup, .. } => Ok(cgroup),
            Power::Off => anyhow::bail!("{} is off", self.name),
        }
    }
}

fn enter(leader: Pid, program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new("nsenter");
    command
        // A shutdown stops all processes before it kills them. A forking nsenter would stop with its child, for ever.
        .args(["--target", &leader.to_string(), "--all", "--no-fork", "--", "timeout", "--foreground", "0", program])
        .args(arguments)
        .env_clear()
        .env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        .env("LANG", "C.UTF-8")
        .stdin(Stdio::null());
    command
}
