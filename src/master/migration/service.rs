//! Stops and starts other software's units and static pods. What is stopped stays stopped over a reboot.

use super::{Error, Result, store};
use quorate_base::paths::Paths;
use quorate_base::{durable, sanitize};
use quorate_model::manifest::migration::Service;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Runs a program and returns its output.
#[expect(clippy::disallowed_methods, reason = "systemctl is the interface of the old software")]
pub(super) fn run(program: &str, arguments: &[&str]) -> Result<String> {
    let failed = |why: String| Error::Failed(format!("'{program} {}' failed: {why}", arguments.join(" ")));
    let output = Command::new(program).args(arguments).output().map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(sanitize::sentence(String::from_utf8_lossy(&output.stderr).trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(super) fn is_started(service: &Service) -> bool {
    match service {
        Service::Unit(name) => run("systemctl", &["is-active", name]).is_ok(),
        Service::Pod(file) => file.exists(),
    }
}

/// Returns the file that exists while the service is stopped: the pod's own, or a drop-in. `systemctl mask` would fail
/// for a unit in /etc.
pub(super) fn parked(paths: &Paths, service: &Service) -> PathBuf {
    match service {
        Service::Unit(name) => Path::new("/etc/systemd/system").join(format!("{name}.d/quorate-migrate.conf")),
        Service::Pod(file) => paths.migration().join("stopped").join(file.file_name().unwrap_or_default()),
    }
}

pub(super) fn stop(paths: &Paths, service: &Service) -> Result {
    let parked = parked(paths, service);
    match service {
        Service::Unit(name) => {
            let text = "# 'quorate migrate' keeps this unit from starting.\n[Unit]\nConditionPathExists=!/\n";
            durable::directory(&parked.with_file_name(""), 0o755)?;
            durable::replace(&parked, text.as_bytes(), 0o644, None)?;
            run("systemctl", &["daemon-reload"])?;
            run("systemctl", &["stop", name]).map(drop)
        }
        Service::Pod(file) => {
            let Some(text) = store::read(file)? else { return Ok(()) };
            store::archive(paths, file, &text)?;
            store::write(&parked, &text)?;
            store::remove(file)
        }
    }
}

pub(super) fn start(paths: &Paths, service: &Service) -> Result {
    let parked = parked(paths, service);
    match service {
        Service::Unit(name) => {
            store::remove(&parked)?;
            run("systemctl", &["daemon-reload"])?;
            run("systemctl", &["start", "--no-block", name]).map(drop)
        }
        Service::Pod(file) => {
            let Some(text) = store::read(&parked)? else { return Ok(()) };
            store::write(file, &text)?;
            store::remove(&parked)
        }
    }
}
