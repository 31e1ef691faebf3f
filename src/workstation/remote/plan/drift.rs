//! Decides whether a cluster has finished becoming what a file describes.

use super::{Plan, Step};
use crate::remote::cluster::{Cluster, Host};
use crate::remote::progress::{Progress, progress};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_model::manifest::Manifest;
use quorate_model::pki::undone::PendingWork;

impl Plan {
    /// Returns whether the cluster differs from the file, or has unfinished work.
    pub fn has_drift(&self, manifest: &Manifest, cluster: &Cluster) -> bool {
        self.steps
            .iter()
            .filter(|step| **step != Step::InstallPackages(Vec::new()))
            .any(|step| !matches!(step, Step::Keep | Step::Deliver | Step::RecoveryKeys(_) | Step::Workers))
            || cluster.hosts.iter().any(|host| host.recovery_key() == Some(None))
            || self.undone.iter().any(|undone| !matches!(undone, PendingWork::Skipped(_)))
            || cluster.holders(manifest) < cluster.hosts.len()
            || !unconverged(manifest, cluster).is_empty()
    }

    /// Returns whether all masters have converged on `manifest`, and its delivery would bring them nothing.
    pub fn is_delivered(&self, manifest: &Manifest, cluster: &Cluster) -> bool {
        self.steps.iter().filter(|step| step.is_preparation()).eq([&Step::Keep])
            && !self.steps.iter().any(|step| matches!(step, Step::Restart(_)))
            && cluster.former.is_empty()
            && cluster.holders(manifest) == manifest.voters.len()
            && unconverged(manifest, cluster).is_empty()
    }
}

/// Returns the masters that have `manifest` in force and are not known to have converged on it, each with the cause.
pub fn unconverged<'a>(manifest: &Manifest, cluster: &'a Cluster) -> Vec<(&'a NodeName, String)> {
    let cause = |host: &Host| {
        let Some(status) = host.status() else { return Some("it has no status yet".into()) };
        let stale = status.findings.iter().find(|it| it.code.as_str().and_then(Code::named) == Some(Code::StatusStale));
        let (state, line) = progress(status, manifest, Timestamp::MIN);
        stale.map(|it| it.what.clone()).or((state != Progress::Converged).then_some(line))
    };
    let holders = cluster.in_force().filter(|(_, found)| found.manifest.digest == manifest.digest);
    holders.filter_map(|(host, _)| Some((&host.master.name, cause(host)?))).collect()
}
