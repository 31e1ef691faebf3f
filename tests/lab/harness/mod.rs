//! The lab: three real masters on one machine.
//!
//! A master is a systemd container (systemd-nspawn) with its own kernel network stack, booted from an operating
//! system tree on which the real `quorate install --root` was run; `/var` persists over its boots, everything else is
//! volatile. Their links end in one bridge, and the lab stands on that bridge as a client of the VIP would.
//!
//! Everything lives inside namespaces of its own ([`isolation`]): no link, mount, or process of the lab can outlive it
//! or be seen outside, however it ends. The demo, the lab that stays, the lab tests and the benches are users of this
//! one harness.

// Each of its users needs another part of it.
#![allow(dead_code, unused_macros, unused_imports)]

// The demo and the standing lab are built without an etcd client.
#[cfg(test)]
pub mod audit;
pub mod carried;
pub mod clients;
pub mod cluster;
pub mod control;
pub mod daemon;
pub mod desk;
pub mod device;
mod disk;
pub mod events;
#[cfg(test)]
pub mod figures;
pub mod haproxy;
pub mod isolation;
pub mod kube;
mod lanes;
pub mod master;
pub mod network;
pub mod observer;
pub mod packages;
pub mod record;
#[cfg(test)]
pub mod registers;
#[cfg(test)]
pub mod releases;
pub mod runner;
pub mod story;
pub mod tree;
pub mod wait;
pub mod whole;
pub mod workstation;
#[cfg(test)]
pub mod writer;

use desk::Desk;
use isolation::Inside;
use master::Master;
use packages::Packaged;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// Puts this thread before all others of the machine: one that measures shall not measure its own wait for a processor.
pub fn go_first() {
    let thread = nix::unistd::gettid().to_string();
    // Where that is not allowed, what is measured is the worse for it, and no less true.
    let _ = Command::new("chrt").args(["--fifo", "--pid", "40", &thread]).output();
}

/// Returns the root of the checkout, whichever package this file is compiled in.
pub fn checkout() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().find(|folder| folder.join("Cargo.lock").exists()).unwrap_or(package)
}

/// Returns how many masters there are: 3, or 5 where `make chaos` asks for them.
pub fn masters() -> u8 {
    std::env::var("CHAOS_MASTERS").ok().and_then(|count| count.parse().ok()).unwrap_or(3)
}

/// Three masters, the link between them and the administrator's desk.
#[derive(Debug)]
pub struct Lab {
    /// m1, m2, m3.
    pub masters: Vec<Master>,
    /// Hosts without quorate.
    pub workers: Vec<Master>,
    /// The desk at which manifests are written and signed.
    pub desk: Desk,
    /// The output of installing quorate into the image.
    pub installed: String,
    /// The programs of the API servers that run on the masters.
    pub api_servers: Option<PathBuf>,
    inside: Inside,
    image: PathBuf,
    work: PathBuf,
    programs: Programs,
}

impl Lab {
    /// Boots every host that is off.
    pub fn boot_all(&mut self) -> anyhow::Result<()> {
        self.masters
            .iter_mut()
            .chain(&mut self.workers)
            .filter(|master| !master.is_on())
            .try_for_each(|master| master.boot(&self.inside, &self.image))
    }

    /// Boots the host at this place alone. The workers follow the masters.
    pub fn boot(&mut self, at: usize) -> anyhow::Result<()> {
        let host = self.masters.iter_mut().chain(&mut self.workers).nth(at);
        host.ok_or_else(|| anyhow::anyhow!("there is no host {at}"))?.boot(&self.inside, &self.image)
    }

    /// Returns an operating system tree without quorate, to be written to.
    pub fn bare_tree(&self, name: &str) -> anyhow::Result<PathBuf> {
        tree::lay(&tree::ensure()?, &self.work, name)
    }

    /// Runs `quorate install` into a tree, however it ends.
    pub fn install(&self, tree: &Path, more: &[&str]) -> anyhow::Result<Output> {
        let mut install = Command::new(self.programs.quorate());
        Ok(install.arg("install").arg("--root").arg(tree).arg("--trust").arg(self.desk.trust()).args(more).output()?)
    }

    /// Places what a build step is given: both programs and the trust file.
    pub fn fill_build_directory(&self, directory: &Path) -> anyhow::Result<()> {
        let quorate = self.programs.quorate();
        for file in [quorate.with_file_name("quorate-vrrpd"), quorate, self.desk.trust()] {
            std::fs::copy(&file, directory.join(file.file_name().unwrap_or_default()))?;
        }
        Ok(())
    }

    /// Returns a workstation with an empty folder and the key that the image trusts.
    pub fn workstation(&self) -> anyhow::Result<workstation::Workstation> {
        workstation::Workstation::in_lab(&self.work, &self.work.join("desk/admin"), &self.programs.quorate())
    }

    /// Returns a master that is switched off.
    pub fn new_master(&self, number: u8) -> anyhow::Result<Master> {
        Master::new(number, &self.work)
    }

    /// Boots every master as a new Debian host that keeps all its files over a reboot. `name` tells these hosts from earlier ones.
    pub fn boot_debian(&mut self, name: &str, fittings: &master::Fittings) -> anyhow::Result<()> {
        self.wipe_all()?;
        (0..self.masters.len()).try_for_each(|at| self.fit_debian(at, name, fittings))?;
        self.boot_all()
    }

    /// Gives one master a fresh Debian for its next boot.
    pub fn fit_debian(&mut self, at: usize, name: &str, fittings: &master::Fittings) -> anyhow::Result<()> {
        let packaged = Packaged::asked().ok_or_else(|| anyhow::anyhow!("QUORATE_PACKAGES names no packages"))?;
        let master = &mut self.masters[at];
        let root = packaged.image(&self.programs.lab_directory(), &self.work, &format!("{name}-{}", master.name))?;
        master.fill_var(&root.join("var"))?;
        master.fit(master::Fittings { root: Some(root), ..fittings.clone() });
        Ok(())
    }

    /// Takes every master back to the moment before its first boot.
    pub fn wipe_all(&mut self) -> anyhow::Result<()> {
        self.masters.iter_mut().try_for_each(Master::wipe)
    }
}

impl runner::World for Lab {
    fn prepare(programs: &Programs) -> anyhow::Result<()> {
        match Packaged::asked() {
            Some(packaged) => packaged.tree(&programs.lab_directory()).map(drop),
            None => tree::ensure().map(drop),
        }
    }

    fn furnish(inside: Inside, programs: &Programs) -> anyhow::Result<Self> {
        let work = programs.lab_directory().join("run");
        inside.furnish(&work)?;
        network::create_bridge()?;
        let desk = Desk::set_up(&work.join("desk"), &programs.quorate())?;
        let masters: Vec<Master> =
            (1..=masters()).map(|number| Master::new(number, &work)).collect::<anyhow::Result<_>>()?;
        let (image, installed) = match Packaged::asked() {
            Some(packaged) => {
                let image = packaged.image(&programs.lab_directory(), &work, "image")?;
                // What apt and dpkg know of the system lies in /var, which each master has for itself.
                masters.iter().try_for_each(|master| master.fill_var(&image.join("var")))?;
                (image, String::new())
            }
            None => {
                let tree = tree::ensure()?;
                tree::install(&tree, &work, &programs.quorate(), &desk.trust())?
            }
        };
        let programs = programs.clone();
        Ok(Self { masters, workers: Vec::new(), desk, installed, api_servers: None, inside, image, work, programs })
    }

    #[cfg(test)]
    fn audit(&mut self) -> anyhow::Result<runner::Audited> {
        Ok(runner::Audited { deeds: audit::judge(self)?, decisions: audit::decide_again(self)? })
    }

    fn evidence(&mut self) -> String {
        let of = |master: &Master| {
            let journal =
                master.ask("journalctl", &["--boot", "--no-pager", "--lines=60", "--unit=quorate-*", "--unit=kube-*"]);
            let journal = journal.map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
            let journal = journal.unwrap_or_else(|error| format!("{error:#}"));
            format!(
                "--- {}: console\n{}\n--- {}: journal\n{journal}\n",
                master.name,
                master.console_tail(),
                master.name
            )
        };
        self.masters.iter().map(of).collect()
    }
}

/// The programs under test: those in `QUORATE_PROGRAMS`, or those that cargo built beside the running program.
#[derive(Debug, Clone)]
pub struct Programs {
    directory: PathBuf,
    target: PathBuf,
}

impl Programs {
    /// Finds the programs that were built with the running test, example or bench.
    pub fn beside_this() -> anyhow::Result<Self> {
        let programs = Self::as_they_are()?;
        let quorate = programs.quorate();
        anyhow::ensure!(quorate.exists(), "'{}' is not built: run 'cargo build --bins' first", quorate.display());
        // Inside the lab it was built already, and there is no network for cargo to look at.
        if !isolation::is_inside() {
            quorate_testkit::daemon::beside(&quorate);
        }
        Ok(programs)
    }

    /// Does the same without a look at whether they are built: for what only speaks to a lab that runs.
    pub fn as_they_are() -> anyhow::Result<Self> {
        let beside = quorate_testkit::cargo::profile_directory()?;
        let target = beside.parent().map(PathBuf::from).unwrap_or_default();
        Ok(Self { directory: std::env::var_os("QUORATE_PROGRAMS").map_or(beside, PathBuf::from), target })
    }

    /// Returns the program `quorate`.
    pub fn quorate(&self) -> PathBuf {
        self.directory.join("quorate")
    }

    /// Returns where the lab keeps its cached tree and runs: `target/lab`.
    pub fn lab_directory(&self) -> PathBuf {
        self.target.join("lab")
    }

    /// Returns where benches leave their figures: `target/bench`.
    pub fn bench_directory(&self) -> PathBuf {
        self.target.join("bench")
    }
}

/// Runs a command that has to succeed; its error carries what it printed.
pub fn must(command: &mut Command) -> anyhow::Result<Output> {
    let words: Vec<_> = std::iter::once(command.get_program()).chain(command.get_args()).collect();
    let shown = words.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let output = command.output().map_err(|error| anyhow::anyhow!("cannot run '{shown}': {error}"))?;
    succeeded(&format!("'{shown}'"), output)
}

/// Returns the output of a command that has to have succeeded. Its error is one line that a reader understands, with
/// the command as it would be typed, and then what was printed.
pub fn succeeded(shown: &str, output: Output) -> anyhow::Result<Output> {
    if output.status.success() {
        return Ok(output);
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    let last = said.lines().rev().map(str::trim).find(|line| !line.is_empty()).unwrap_or("it says nothing");
    let printed = String::from_utf8_lossy(&output.stdout);
    anyhow::bail!("{shown} ends with {}: {last}\n{printed}{said}", output.status)
}
