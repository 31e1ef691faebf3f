//! chrony, on hosts that run it in place of systemd-timesyncd.

use quorate_base::paths::Paths;
use quorate_model::manifest::host::Host;
use std::process::Command;
use std::{fs, io};

/// Returns whether chrony keeps this host's time. timesyncd creates its directory when it starts.
pub fn keeps_time(paths: &Paths) -> bool {
    paths.chronyd().exists() && !paths.timesync_synchronized().with_file_name("").exists()
}

/// Returns the file with the manifest's time servers. Those of chrony.conf stay in use, as a second choice.
pub fn sources(host: &Host) -> Option<String> {
    (!host.ntp.is_empty()).then(|| host.ntp.iter().map(|server| format!("server {server} iburst prefer\n")).collect())
}

/// Touches a file if chrony has synchronised the clock, as timesyncd does by itself.
///
/// # Errors
/// chronyc cannot be run, or the file cannot be written.
#[expect(clippy::disallowed_methods, reason = "the sandbox forbids asking the kernel")]
pub fn note_synchronisation(paths: &Paths) -> io::Result<()> {
    if !keeps_time(paths) {
        return Ok(());
    }
    let file = paths.chrony_synchronized();
    fs::create_dir_all(file.with_file_name(""))?;
    // One try, and at most one second left to correct.
    let asked = Command::new(paths.chronyc()).args(["-n", "-h", "127.0.0.1", "waitsync", "1", "1"]).output()?;
    if asked.status.success() { fs::write(file, "\n") } else { Ok(()) }
}
