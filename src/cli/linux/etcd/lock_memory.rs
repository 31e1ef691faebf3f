//! `quorate etcd lock-memory`, the program of quorate-etcd-memory.service.

use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_etcd::local::resident::Resident;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

/// Keeps `database` locked until it is gone, as after its data directory was archived.
pub(super) async fn run(database: &Path) -> Result<Exit> {
    let mut resident = Resident::default();
    loop {
        match resident.follow(database) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Exit::Fine),
            other => other.with_context(|| format!("cannot lock '{}' in memory", database.display()))?,
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
