//! The rules for choosing and changing the cluster CA.

use super::Signature;
use crate::remote::cluster::{Cluster, Host};
use quorate_base::ident::Digest;
use quorate_model::manifest::authority::CaCertificate;
use quorate_model::manifest::{EtcdPhase, Manifest};
use quorate_model::quorum::tolerance;

/// Returns the CA of each master's installed certificate.
pub fn installed(cluster: &Cluster) -> impl Iterator<Item = CaCertificate> {
    cluster.hosts.iter().filter_map(|host| Some(host.installed()?.ca.clone()))
}

/// Returns whether etcd would lose its quorum, because masters change to a CA that the others do not accept.
pub fn costs_quorum(manifest: &Manifest, cluster: &Cluster) -> bool {
    let has_quorum_to_lose = match manifest.etcd {
        EtcdPhase::Genesis => !cluster.etcd_ids().is_empty(),
        EtcdPhase::Formed { .. } => true,
        EtcdPhase::Recovery(_) => false,
    };
    let Some(next) = manifest.ca.filter(|_| has_quorum_to_lose) else { return false };
    let is_kept = |ca: Digest| ca == next || manifest.trust.iter().any(|trusted| trusted.fingerprint() == ca);
    let cut_off = installed(cluster).filter(|ca| !is_kept(ca.fingerprint())).count();
    let skipped = manifest.voters.len() - cluster.hosts.len();
    cut_off > 0 && cut_off + skipped > tolerance(manifest.voters.len())
}

/// Returns whether nothing ties `manifest` to a CA yet. A directory that has issued certificates and names no owner may
/// then be another cluster's.
pub fn needs_unused_directory(manifest: &Manifest, signature: Signature, cluster: &Cluster) -> bool {
    cluster.newest().is_none()
        && manifest.ca.is_none()
        && signature == Signature::Missing
        && manifest.etcd == EtcdPhase::Genesis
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

/// Returns the stage that follows `manifest`, given the `earlier` generations and the CA in the operator's directory.
pub fn stage(
    manifest: &Manifest,
    earlier: &[Manifest],
    own: Option<Digest>,
    cluster: &Cluster,
) -> Result<Stage, String> {
    if manifest.migration.is_some() {
        return Err("finish the migration first, with 'quorate migrate --all --finish --key KEY'".into());
    }
    let is_blank = |host: &&Host| host.installed().is_none() && host.status().is_some_and(|it| it.phase != "converged");
    if let Some(blank) = cluster.hosts.iter().find(is_blank) {
        return Err(format!(
            "{} has no certificate, and a replacement needs every master. If the CA's key is lost, change the CA at \
             once, as the end of 'quorate help trust' says",
            blank.master.name
        ));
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
    let Some(new) = successor(manifest, earlier) else { return Ok(Stage::TrustBoth(used.clone())) };
    match (manifest.ca == Some(new), used.fingerprint() == new) {
        (true, true) => Ok(Stage::DropOld),
        (true, false) => Err("the masters lack their new certificates; run 'quorate apply --key KEY' first".into()),
        (false, _) if own == Some(new) => Ok(Stage::Pin(new)),
        (false, _) => Err(format!(
            "the CA directory lacks the new CA, sha256:{new}; copy ca.crt and ca.key from the folder that began the \
             replacement. If they are lost, remove 'spec.pki.trust', run 'quorate apply --key KEY', and start again"
        )),
    }
}

/// Returns the new CA of a replacement that is under way. The old one was pinned before `trust` was set. If no master
/// remembers that generation, the order of `trust` decides.
pub fn successor(manifest: &Manifest, earlier: &[Manifest]) -> Option<Digest> {
    let settled = earlier.iter().filter(|it| it.trust.is_empty() && it.generation < manifest.generation);
    let old = settled.max_by_key(|it| it.generation).and_then(|it| it.ca);
    let trusted = manifest.trust.iter().rev().map(CaCertificate::fingerprint);
    let pinned = manifest.ca.filter(|_| !manifest.trust.is_empty());
    trusted.chain(pinned).find(|ca| Some(*ca) != old).or(pinned)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FORMED, cluster, healthy, manifest};
    use super::*;

    #[test]
    fn only_a_cluster_without_any_trace_of_a_ca_needs_an_unused_directory() {
        let (new, formed) = (manifest(&[]), manifest(&[FORMED]));
        let pinned = Manifest { ca: Some(Digest::of(b"ca")), ..new.clone() };
        for (case, file, signature, in_force, expected) in [
            ("new", &new, Signature::Missing, None, true),
            ("signed before", &new, Signature::Outdated, None, false),
            ("running", &new, Signature::Missing, Some(&new), false),
            ("pinned", &pinned, Signature::Missing, None, false),
            ("formed", &formed, Signature::Missing, None, false),
        ] {
            let cluster = cluster(file, [in_force, None, None], &healthy());
            assert_eq!(needs_unused_directory(file, signature, &cluster), expected, "{case}");
        }
    }
}
