//! Installs packages on one host, be it a master or a worker.
//!
//! It may use the folders `files` and `remote`.

use crate::files::packages;
use crate::remote::facts::TrustFiles;
use crate::remote::plan::hosts::Job;
use crate::remote::plan::signers::LIST;
use crate::remote::ssh::Connection;
use anyhow::Result;
use quorate_base::sayln;
use quorate_model::manifest::Manifest;
use std::path::PathBuf;

/// The options `--packages` and `--open-firewall`.
#[derive(Debug, Clone)]
pub struct Packages {
    pub folder: PathBuf,
    pub opens_firewall: bool,
}

impl Packages {
    /// Uploads the job's packages, and has the host fetch their dependencies. Nothing is installed.
    pub(crate) fn stage(&self, job: &Job, host: &Connection) -> Result<()> {
        for package in &job.packages {
            host.upload_package(package, packages::open(&self.folder, package)?)?;
        }
        Ok(host.download_dependencies(&job.packages, job.replaces_etcd())?)
    }
}

/// Installs the staged packages on a new host, gives it the `trust` files unless it has its own, and turns quorate on.
pub(crate) fn set_up(job: &Job, host: &Connection, trust: &TrustFiles) -> Result<()> {
    host.install(&job.packages, job.replaces_etcd())?;
    if job.has_kubernetes {
        host.check_runtime()?;
    }
    if !job.target.facts.trust.contains_key(LIST) {
        host.add_trust(trust)?;
    }
    Ok(host.turn_on()?)
}

/// Lets the host's `firewall` accept the other hosts, the pods, and on a server the API's clients.
pub(crate) fn open_firewall(manifest: &Manifest, host: &Connection, firewall: &str) -> Result<()> {
    let others = manifest.hosts().filter(|it| it.name != host.name).map(|it| it.address.to_string());
    let pods = manifest.pod_ranges.iter().map(|range| range.net().trunc().to_string());
    let api = manifest.master(&host.name).and_then(|master| manifest.api_of(master));
    sayln!("{}  open {firewall}", host.name);
    Ok(host.open_firewall(firewall, api.map(|api| api.port), &others.chain(pods).collect::<Vec<_>>())?)
}
