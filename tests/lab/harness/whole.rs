//! The whole cluster: three masters with the image's Kubernetes profile, a worker, add-ons and pods. This file switches
//! the machines; tests/kube/cluster has the rest.

use super::daemon::Daemon;
use super::master::{Fittings, Master};
use super::workstation::Workstation;
use super::{Lab, checkout, must, succeeded, tree};
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

/// The default release of Kubernetes, that of image 2.
pub const NEW: &str = "1.34.3";
/// The release before it, that of image 1.
pub const OLD: &str = "1.33.4";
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
    printed(script("node").arg("--kept").env("KUBE_VERSION", version))
}

/// Runs steps of a script in tests/kube on the workstation.
pub fn steps(desk: &Workstation, script: &str, steps: &[&str]) -> Result<()> {
    for step in steps {
        let start = Instant::now();
        let printed = desk.run(&format!("~/quorate/tests/kube/{script} {step}"))?;
        print!("  {step}: {} s\n{printed}", start.elapsed().as_secs());
    }
    Ok(())
}

fn programs(version: &str) -> Result<Vec<(PathBuf, &'static str)>> {
    let node = node(version)?;
    let places = ["/usr/bin/kubeadm", "/usr/bin/kubelet", "/usr/bin/kubectl"];
    Ok(places.map(|place| (node.join(place.trim_start_matches("/usr/bin/")), place)).into())
}

impl Whole {
    /// Installs the masters' image, and adds a worker with this release to the lab.
    pub fn new(lab: &mut Lab, desk: &Workstation, version: &str) -> Result<Self> {
        let (bare, work) = (printed(&mut script("cluster/prepare"))?, desk.folder.with_file_name("trees"));
        let (root, plain) = (tree::lay(&bare, &work, "master")?, tree::lay(&bare, &work, "worker")?);
        succeeded("quorate install", lab.install(&root, &[])?)?;
        for (role, tree) in [("master", &root), ("worker", &plain)] {
            must(script("cluster/fit").arg(role).arg(tree).arg(lab.desk.public_key()?))?;
        }
        let mut worker = lab.new_master(9)?;
        worker.name = "w1".into();
        worker.fit(Fittings { root: Some(plain), directories: programs(version)?, ..Fittings::default() });
        lab.workers = vec![worker];
        Ok(Self { root, _dns: Daemon::dnsmasq("--local=/#/")? })
    }

    /// Boots the hosts that are off; the masters with their seeds and this release.
    pub fn boot(&self, lab: &mut Lab, desk: &mut Workstation, version: &str) -> Result<()> {
        let image = if version == OLD { "1" } else { "2" };
        for master in lab.masters.iter_mut().filter(|master| !master.is_on()) {
            desk.attach(master, &format!("seeds/{}.iso", master.name))?;
            let (root, directories) = (Some(self.root.clone()), programs(version)?);
            master.fit(Fittings { root, read_only: true, directories, ..master.fittings.clone() });
            master.give_boot_partition(image, &[&format!("bareos_{image}.efi")])?;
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
