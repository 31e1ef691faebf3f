//! The whole cluster: three masters with the image's Kubernetes profile, a worker, add-ons and pods. This file switches
//! the machines; tests/kube/cluster has the rest.

use super::daemon::Daemon;
use super::master::{Fittings, Master};
use super::workstation::Workstation;
use super::{Lab, checkout, must, tree};
use anyhow::{Context as _, Result};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

/// The lab's release of Kubernetes, that of image 2, as a word for tests/kube/cluster/version.
pub const NEW: &str = "current";
/// The release before it, that of image 1.
pub const OLD: &str = "previous";
/// The script with the steps of the set-up.
pub const STEPS: &str = "cluster/steps";

/// The site of a whole cluster.
pub struct Whole {
    root: PathBuf,
    _dns: Daemon,
}

fn script(name: &str) -> Command {
    Command::new(checkout().join("tests/kube").join(name))
}

fn printed(command: &mut Command) -> Result<PathBuf> {
    Ok(String::from_utf8(must(command)?.stdout)?.trim().into())
}

/// Returns the directory with that release's kubeadm and kubelet.
pub fn node(version: &str) -> Result<PathBuf> {
    printed(script("node").arg("--kept").env("KUBE_VERSION", printed(script("cluster/version").arg(version))?))
}

/// Runs steps of a script in tests/kube on the workstation.
pub fn steps(desk: &Workstation, script: &str, steps: &[&str]) -> Result<()> {
    // 'lab desk' runs in another terminal, without KUBE_VERSION.
    let link = desk.folder.join(".kubernetes");
    if !link.exists() {
        std::os::unix::fs::symlink(node(NEW)?, link)?;
    }
    for step in steps {
        let start = Instant::now();
        let printed = desk.run(&format!("~/quorate/tests/kube/{script} {step}"))?;
        print!("  {step}: {} s\n{printed}", start.elapsed().as_secs());
    }
    Ok(())
}

/// Starts a client that writes through `vip`. The step `export_credentials` comes first.
pub fn writer(desk: &Workstation, vip: &str) -> Result<Daemon> {
    let script = checkout().join("tests/kube/writer.py");
    Daemon::start(Command::new("python3").arg(script).arg(vip).current_dir(&desk.folder))
}

fn programs(version: &str) -> Result<Vec<(PathBuf, &'static str)>> {
    let node = node(version)?;
    let places = ["/usr/bin/kubeadm", "/usr/bin/kubelet", "/usr/bin/kubectl"];
    Ok(places.map(|place| (node.join(place.trim_start_matches("/usr/bin/")), place)).into())
}

fn lay(work: &Path, role: &str) -> Result<PathBuf> {
    tree::lay(&printed(&mut script("cluster/prepare"))?, work, role)
}

fn fit(lab: &Lab, role: &str, tree: &Path) -> Result<()> {
    must(script("cluster/fit").arg(role).arg(tree).arg(lab.desk.public_key()?)).map(drop)
}

/// Returns a master's tree, into which `quorate` has installed itself.
fn image(lab: &Lab, work: &Path, quorate: &Path) -> Result<PathBuf> {
    let root = lay(work, "master")?;
    must(Command::new(quorate).arg("install").arg("--root").arg(&root).arg("--trust").arg(lab.desk.trust()))?;
    fit(lab, "master", &root).map(|()| root)
}

/// Gives a host a stock Debian of this `suite` for its next boots.
pub fn fit_stock(host: &mut Master, desk: &Workstation, suite: &str, public_key: &str) -> Result<()> {
    let stock = printed(Command::new(checkout().join("tests/lab/stock-tree")).arg(suite))?;
    let root = tree::lay(&stock, &desk.folder.with_file_name("trees"), &host.name)?;
    must(script("cluster/fit-stock").arg(&host.name).arg(&root).arg(public_key))?;
    host.fill_var(&root.join("var"))?;
    host.fit(Fittings { root: Some(root), ..Fittings::default() });
    Ok(())
}

/// Does the boot loader's work for a host that has gone down: it starts image 2 if that has a kernel.
pub fn choose_image(host: &mut Master) -> Result<()> {
    if host.kernels().iter().any(|kernel| kernel.starts_with("bareos_2")) {
        host.fit(Fittings { directories: programs(NEW)?, ..host.fittings.clone() });
        host.give_boot_partition("2", &["bareos_2.efi"])?;
    }
    Ok(())
}

impl Whole {
    /// Installs the masters' image, and adds a worker with this release to the lab.
    pub fn new(lab: &mut Lab, desk: &Workstation, version: &str) -> Result<Self> {
        let work = desk.folder.with_file_name("trees");
        let (root, plain) = (image(lab, &work, &lab.programs.quorate())?, lay(&work, "worker")?);
        fit(lab, "worker", &plain)?;
        let mut worker = lab.new_master(9)?;
        worker.name = "w1".into();
        worker.fit(Fittings {
            root: Some(plain),
            directories: programs(version)?,
            own_share: true,
            ..Fittings::default()
        });
        lab.workers = vec![worker];
        Ok(Self { root, _dns: Daemon::dnsmasq("--local=/#/")? })
    }

    /// Makes the masters boot an image with this `quorate` from now on.
    pub fn install(&mut self, lab: &Lab, desk: &Workstation, quorate: &Path) -> Result<()> {
        let work = (1..100).map(|number| desk.folder.with_file_name(format!("trees{number}"))).find(|it| !it.exists());
        self.root = image(lab, &work.context("too many images")?, quorate)?;
        Ok(())
    }

    /// Gives a host the masters' image with this release for its next boot, and a seed.
    pub fn fit_image(&self, host: &mut Master, desk: &mut Workstation, seed: &str, version: &str) -> Result<()> {
        let image = if version == OLD { "1" } else { "2" };
        desk.attach(host, seed)?;
        let (root, directories) = (Some(self.root.clone()), programs(version)?);
        host.fit(Fittings { root, read_only: true, own_share: true, directories, ..host.fittings.clone() });
        host.give_boot_partition(image, &[&format!("bareos_{image}.efi")])
    }

    /// Boots the hosts that are off; the masters with their seeds and this release.
    pub fn boot(&self, lab: &mut Lab, desk: &mut Workstation, version: &str) -> Result<()> {
        for master in lab.masters.iter_mut().filter(|master| !master.is_on()) {
            self.fit_image(master, desk, &format!("seeds/{}.iso", master.name), version)?;
        }
        lab.boot_all()?;
        lab.masters.iter().chain(&lab.workers).try_for_each(|host| desk.accept_host_key(host.address, 240).map(drop))
    }

    /// Follows Getting started, joins the worker and starts the workload.
    pub fn set_up(&self, lab: &mut Lab, desk: &mut Workstation) -> Result<()> {
        steps(desk, STEPS, &["write_seeds"])?;
        self.boot(lab, desk, NEW)?;
        steps(desk, STEPS, &["form", "start_kubernetes", "join_worker", "deploy"])
    }
}
