//! Records what a release wrote, for `tests/cli/verbs/releases.rs` (see tests/releases/README.md).

use crate::harness::releases::Version;
use crate::harness::{Lab, must};
use anyhow::Result;
use std::fs;
use std::path::Path;
use std::process::Command;

pub fn record_if_missing(lab: &Lab, release: &Version) -> Result<()> {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(&release.name).join("state.tar.gz");
    if archive.exists() {
        return Ok(());
    }
    let place = tempfile::tempdir()?;
    let copy = |from: &Path, files: &[&str], to: &str| {
        let to = place.path().join(to);
        fs::create_dir_all(&to)?;
        must(Command::new("cp").args(["-r", "--parents"]).args(files).arg(to).current_dir(from)).map(drop)
    };
    if fs::read_to_string(lab.desk.manifest())?.contains("  backup:") {
        for master in &lab.masters {
            master.must("mount", &["-t", "tmpfs", "-o", "mode=0700", "tmpfs", "/mnt"])?;
            master.must("systemctl", &["start", "quorate-backup.service"])?;
            copy(&master.root()?.join("mnt"), &["."], "backups")?;
        }
    }
    let master = &lab.masters[0];
    master.must("systemctl", &["start", "quorate-reconcile.service"])?;
    let host = ["var/lib/quorate", "usr/lib/quorate/trust", "run/quorate/status.json", "run/quorate/metrics.prom"];
    copy(&master.root()?, &host, "host")?;
    let desk = ["admin", "allowed_signers", "manifest.yaml", "manifest.yaml.sig", "pki"];
    copy(&lab.desk.manifest().with_file_name(""), &desk, ".")?;
    fs::write(place.path().join("etcd.txt"), master.etcdctl(&["get", "--prefix", "/quorate/"])?)?;
    must(Command::new("tar").arg("-czf").arg(&archive).arg(".").current_dir(place.path()))?;
    println!("recorded {}", archive.display());
    Ok(())
}
