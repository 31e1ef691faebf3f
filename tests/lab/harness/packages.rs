//! The lab on hosts that got quorate as packages: a stock Debian whose administrator installs them on the running
//! system.
//!
//! `make dist-test` names the packages and the suite. The tree has systemd, apt and the packages of etcd as files;
//! nothing of ours is in it before a scenario installs it.

use super::must;
use super::tree;
use anyhow::Context as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folder of the packages, as a host sees it.
pub const FOLDER: &str = "/packages";

/// The packages that hosts install, and the Debian that they run.
#[derive(Debug, Clone)]
pub struct Packaged {
    folder: PathBuf,
    suite: String,
}

impl Packaged {
    /// Returns what `make dist-test` asks for.
    pub fn asked() -> Option<Self> {
        let folder = PathBuf::from(std::env::var_os("QUORATE_PACKAGES")?);
        Some(Self { folder, suite: std::env::var("QUORATE_SUITE").unwrap_or_else(|_| "bookworm".into()) })
    }

    /// Returns the stock tree of that suite, built when it is not there yet.
    pub fn tree(&self, lab_directory: &Path) -> anyhow::Result<PathBuf> {
        let tree = lab_directory.join(format!("plain-{}", self.suite));
        if tree.exists() {
            return Ok(tree);
        }
        fs::create_dir_all(lab_directory)?;
        let unfinished = tree.with_extension("building");
        if unfinished.exists() {
            fs::remove_dir_all(&unfinished)?;
        }
        let list = lab_directory.join(format!("stock-{}.list", self.suite));
        fs::write(&list, format!("deb http://deb.debian.org/debian {} main\n", self.suite))?;
        // What apt would fetch on a host with a network lies beside our packages.
        let fetched = format!(
            "chroot \"$1\" sh -c 'mkdir {FOLDER} && cd {FOLDER} && apt-get --quiet download etcd-server etcd-client'"
        );
        // The name of a master is its container's. With -x, chrony never sets the clock, which is the host's.
        let settled = "chroot \"$1\" systemctl enable systemd-networkd.service && \
                       echo 'DAEMON_OPTS=-x' >\"$1/etc/default/chrony\" && \
                       sed -i '/^pool/d; /^ConditionCapability/d' \"$1/etc/chrony/chrony.conf\" \
                       \"$1/lib/systemd/system/chrony.service\" && rm -f \"$1/etc/hostname\" && \
                       : >\"$1/etc/machine-id\"";
        must(
            Command::new("mmdebstrap")
                .args(["--quiet", "--variant=apt", "--aptopt=APT::Install-Recommends \"false\""])
                .arg("--include=systemd,systemd-sysv,dbus,iproute2,procps,adduser,openssh-server,keepalived,haproxy")
                .arg("--include=chrony,ufw")
                .args([format!("--customize-hook={fetched}"), format!("--customize-hook={settled}")])
                .arg(&self.suite)
                .arg(&unfinished)
                .arg(&list),
        )?;
        fs::rename(unfinished, &tree)?;
        Ok(tree)
    }

    /// Lays a writable layer over it, with the packages.
    pub fn image(&self, lab_directory: &Path, work: &Path, name: &str) -> anyhow::Result<PathBuf> {
        let image = tree::lay(&self.tree(lab_directory)?, work, name)?;
        let place = image.join(FOLDER.trim_start_matches('/'));
        for entry in fs::read_dir(&self.folder).with_context(|| format!("no packages in {}", self.folder.display()))? {
            let package = entry?.path();
            if package.extension().is_some_and(|kind| kind == "deb") {
                fs::copy(&package, place.join(package.file_name().unwrap_or_default()))?;
            }
        }
        Ok(image)
    }
}
