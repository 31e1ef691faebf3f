//! Applies the settings that need no trial: host name, DNS, NTP, proxy and CA.

use super::store::put;
use super::{chrony, render, system};
use quorate_base::paths::Paths;
use quorate_model::manifest::Manifest;
use quorate_system::systemd::bus::{Bus, Restart};
use std::path::PathBuf;
use std::{fs, io};

/// Writes the settings and restarts the services that read them. One that fails does not hold the others back.
///
/// # Errors
/// Names the first file or service that failed.
pub async fn apply(paths: &Paths, manifest: &Manifest, hostname: Option<&String>) -> io::Result<()> {
    let host = manifest.host.clone().unwrap_or_default();
    let mut outcome = Ok(());
    if let Some(name) = hostname.filter(|name| !nix::unistd::gethostname().is_ok_and(|now| now == name.as_str())) {
        outcome = system::call("hostname1", "", "SetHostname", &(name, false)).await.map(drop);
    }
    let site = vec![(paths.site_ca(), host.ca.clone()), (paths.site_environment(), render::environment(manifest))];
    let (clock, servers) = match chrony::keeps_time(paths) {
        true => ("chronyd.service", (paths.chrony_sources(), chrony::sources(&host))),
        false => ("systemd-timesyncd.service", (paths.timesyncd_settings(), render::timesyncd(&host))),
    };
    for (unit, when, files) in [
        ("systemd-resolved.service", Restart::Always, vec![(paths.resolved_settings(), render::resolved(&host))]),
        (clock, Restart::Always, vec![servers]),
        ("containerd.service", Restart::IfRunning, site),
    ] {
        let when = if files.iter().all(|(_, text)| text.is_none()) { Restart::IfRunning } else { when };
        let restart = async { Bus::connect().await?.restart(unit, when).await };
        outcome = outcome.and(update(paths, unit, &files, async { restart.await.map_err(io::Error::other) }).await);
    }
    outcome
}

/// Writes `files`, and runs `restart` if they have changed since it last succeeded.
async fn update(
    paths: &Paths,
    unit: &str,
    files: &[(PathBuf, Option<String>)],
    restart: impl Future<Output = io::Result<()>>,
) -> io::Result<()> {
    let unfinished = paths.restarts_due().join(unit);
    if files.iter().all(|(path, text)| fs::read_to_string(path).ok() == *text) && !unfinished.try_exists()? {
        return Ok(());
    }
    put(&unfinished, Some(""))?;
    for (path, text) in files {
        put(path, text.as_deref())?;
    }
    restart.await?;
    put(&unfinished, None).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_restart_is_repeated_until_it_succeeds() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        for text in [Some("[Resolve]\n".to_owned()), None] {
            let files = [(paths.resolved_settings(), text)];
            let failing = || update(&paths, "unit", &files, async { Err(io::Error::other("failed")) });
            assert!(failing().await.is_err());
            assert!(failing().await.is_err(), "the service still runs with the old settings");
            update(&paths, "unit", &files, async { Ok(()) }).await.unwrap();
            assert!(failing().await.is_ok(), "nothing has changed, so nothing restarts");
        }
    }
}
