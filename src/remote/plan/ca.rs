//! The rules for a change of the cluster CA.

use crate::ident::Digest;
use crate::manifest::authority::CaCertificate;
use crate::manifest::{EtcdPhase, Manifest};
use crate::pki::ledger::issuer;
use crate::quorum::tolerance;
use crate::remote::cluster::Cluster;

/// Returns the CA of each master's installed certificate.
pub fn installed(cluster: &Cluster) -> impl Iterator<Item = CaCertificate> {
    cluster.hosts.iter().filter_map(|host| issuer(&host.answer.as_ref().ok()?.certificates))
}

/// Returns whether etcd would lose its quorum, because masters change to a CA that the others do not accept. `offered`
/// is the CA of the delivered bundles, which decides where the manifest pins none.
pub fn costs_quorum(manifest: &Manifest, offered: Option<Digest>, cluster: &Cluster) -> bool {
    let has_quorum_to_lose = match manifest.etcd {
        EtcdPhase::Genesis => !cluster.etcd_ids().is_empty(),
        EtcdPhase::Formed { .. } => true,
        EtcdPhase::Recovery(_) => false,
    };
    let Some(next) = manifest.ca.or(offered).filter(|_| has_quorum_to_lose) else { return false };
    let is_kept = |ca: Digest| ca == next || manifest.trust.iter().any(|trusted| trusted.fingerprint() == ca);
    let cut_off = installed(cluster).filter(|ca| !is_kept(ca.fingerprint())).count();
    let skipped = manifest.masters.len() - cluster.hosts.len();
    cut_off > 0 && cut_off + skipped > tolerance(manifest.masters.len())
}

/// The next edit of a replacement that keeps the quorum.
#[derive(Debug, PartialEq, Eq)]
pub enum Stage {
    /// Trust a new CA beside this one, which the masters use.
    TrustBoth(CaCertificate),
    /// Pin this new CA.
    Pin(Digest),
    /// Stop trusting the old one.
    DropOld,
}

/// Returns the stage that follows `manifest`, given the CA in the operator's directory.
pub fn stage(manifest: &Manifest, own: Option<Digest>, cluster: &Cluster) -> Result<Stage, String> {
    if manifest.migration.is_some() {
        return Err("finish the migration first, with 'quorate migrate --all --finish --key KEY'".into());
    }
    for host in &cluster.hosts {
        let (name, answer) = (&host.master.name, host.answer.as_ref().map_err(String::clone)?);
        if !answer.in_force.as_ref().is_some_and(|found| super::says_the_same(manifest, &found.manifest)) {
            return Err(format!("{name} does not have this manifest; run 'quorate apply --key KEY' first"));
        }
        if answer.status.as_ref().is_none_or(|status| status.phase != "converged") {
            return Err(format!("{name} has not converged; see 'quorate status --on {name}'"));
        }
    }
    let mut used: Vec<_> = installed(cluster).collect();
    used.dedup();
    let [used] = &used[..] else {
        return Err("the masters' certificates are not all from one CA; run 'quorate apply --key KEY' first".into());
    };
    match own.filter(|own| manifest.trust.iter().any(|trusted| trusted.fingerprint() == *own)) {
        _ if manifest.trust.is_empty() => Ok(Stage::TrustBoth(used.clone())),
        Some(own) if manifest.ca != Some(own) => Ok(Stage::Pin(own)),
        Some(own) if used.fingerprint() == own => Ok(Stage::DropOld),
        Some(_) => Err("the masters lack their new certificates; run 'quorate apply --key KEY' first".into()),
        None => Err(format!(
            "the CA directory has no CA of 'spec.pki.trust'; name the right one with --dir, or start again: remove \
             'trust', set 'ca' to \"sha256:{}\", and run 'quorate apply --key KEY'",
            used.fingerprint()
        )),
    }
}
