//! Decides whether a master's certificates fit a manifest. Three commands ask, and know different things:
//!
//! | rule | asked by | about |
//! |---|---|---|
//! | [`judge`] | a delivery | a `node.pem`: would the master install it, and does it cover the manifest? |
//! | [`CertificateSet::defect`] | `apply --key` | the installed certificates, without their keys |
//! | [`Issuing::judge`] | `pki issue` | the CA directory's bundle: which parts are made again? |

use super::bundle::{
    Bundle, Expected, Fault, Validity, common_name, covers, der, fingerprint, lacks, parsed, validity,
};
use super::certificates::Certificates;
use super::issue::Authority;
use super::keys::Role;
use super::profile::{self, Lifetime, Profile, Purpose};
use super::set::CertificateSet;
use crate::manifest::{Manifest, Master};
use jiff::Timestamp;
use quorate_base::ident::Digest;

/// The reason why a file does not fit.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// The master would refuse it.
    #[error(transparent)]
    Refused(#[from] Fault),
    /// The master would install it, but it was issued for an earlier manifest.
    #[error("it lacks {0}")]
    Stale(String),
}

/// Judges the content of a `node.pem`: a bundle, or the certificates of an enrolled master.
///
/// # Errors
/// The first reason why it does not fit.
pub fn judge(bytes: &[u8], manifest: &Manifest, master: &Master, now: Timestamp) -> Result<(), Unfit> {
    let node = profile::node(manifest, master, now);
    let serving = profile::serving(manifest, master, now);
    let lacking = if Certificates::are_in(bytes) {
        Certificates::read(bytes)?.lacks(&node, serving.as_ref())?
    } else {
        let bundle = Bundle::read(bytes)?;
        let (name, revoked) = (master.name.as_str(), &manifest.settings.revoked);
        let faults = bundle.faults(&Expected { name, address: master.address, ca: manifest.ca, revoked }, now);
        faults.into_iter().chain(bundle.client_fault()).chain(bundle.server_fault()).try_for_each(Err)?;
        let mut lacking = bundle.lacks(&node)?;
        if manifest.api_of(master).is_some() && bundle.client().is_none() {
            lacking.push("the API server's client certificate for etcd".into());
        }
        match serving {
            Some(_) if bundle.server().is_none() => lacking.push("the API server's serving certificate".into()),
            Some(serving) => lacking.extend(bundle.server_lacks(&serving)?),
            None => {}
        }
        lacking
    };
    if lacking.is_empty() { Ok(()) } else { Err(Unfit::Stale(lacking.join(", "))) }
}

/// The worst difference between a set and a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// A certificate lacks a name, or is due for renewal.
    Outdated,
    /// The API server lacks a key.
    Incomplete,
    /// The master has another address or CA.
    Moved,
    /// The keys must not be used.
    Unusable,
}

impl CertificateSet {
    /// Returns why they do not serve `master` under the cluster CA `ca`.
    pub fn defect(&self, manifest: &Manifest, master: &Master, ca: Option<Digest>, now: Timestamp) -> Option<Defect> {
        let own = der(&self.texts[0]).unwrap_or_default();
        let Ok(own) = parsed(&own) else { return Some(Defect::Unusable) };
        let is_revoked = self.issued().iter().any(|it| manifest.settings.revoked.contains(&it.serial));
        if is_revoked || common_name(&own) != master.name.as_str() {
            return Some(Defect::Unusable);
        }
        if !covers(&own, master.address) || self.node.ca != ca {
            return Some(Defect::Moved);
        }
        if self.texts.len() < Role::of(manifest, master).len() {
            return Some(Defect::Incomplete);
        }
        let serving = profile::serving(manifest, master, now);
        let ca_ends = validity(self.ca.pem()).map(|it| it.not_after).ok();
        // A certificate that ends with its CA cannot be extended.
        let is_due = |valid: Validity| valid.is_due(now) && Some(valid.not_after) < ca_ends;
        let mut wanted = self.texts.iter().zip([Some(profile::node(manifest, master, now)), None, serving]);
        let is_outdated = wanted.any(|(text, profile)| {
            profile.is_some_and(|it| lacks(text, &it) != Ok(Vec::new()) || validity(text).is_ok_and(is_due))
        });
        is_outdated.then_some(Defect::Outdated)
    }
}

/// The facts about one master at the time of issuing.
#[expect(missing_debug_implementations, reason = "it refers to a private key")]
pub struct Issuing<'a> {
    pub manifest: &'a Manifest,
    pub master: &'a Master,
    pub authority: &'a Authority,
    /// The certificate of the API servers' CA, if quorate issues their serving certificates.
    pub serving_ca: Option<&'a str>,
    /// The profile that the master's own certificate would get.
    pub node: &'a Profile,
    pub lifetime: Lifetime,
    /// Its API server's client certificate for etcd is revoked.
    pub has_revoked_client: bool,
    /// The bundle was issued to a machine with another identity.
    pub is_of_other_machine: bool,
    pub now: Timestamp,
}

/// The verdict on a bundle in the CA directory.
#[derive(Debug)]
pub struct Reissue {
    /// Keys stay while they are good, so that there is nothing to revoke.
    pub keeps_keys: bool,
    /// The reasons for new certificates; none if the bundle stays.
    pub why: Vec<String>,
}

impl Issuing<'_> {
    /// Judges the master's present `bundle`.
    ///
    /// # Errors
    /// Its validity cannot be read.
    pub fn judge(&self, bundle: &Bundle) -> Result<Reissue, Fault> {
        let Self { manifest, master, now, .. } = *self;
        let revoked = &manifest.settings.revoked;
        let faults =
            bundle.faults(&Expected { name: master.name.as_str(), address: master.address, ca: None, revoked }, now);
        let unfit = self.reasons_for_keys(bundle, &faults);
        let has_moved = faults.contains(&Fault::Address(master.address));
        // The long certificate would stay valid for the same key.
        let keeps_keys = unfit.is_empty() && !has_moved && !self.lifetime.is_exceeded(bundle.validity()?, now);
        Ok(Reissue { keeps_keys, why: [unfit, self.reasons_for_certificates(bundle)].concat() })
    }

    fn reasons_for_keys(&self, bundle: &Bundle, faults: &[Fault]) -> Vec<String> {
        let mut why = Vec::new();
        if fingerprint(bundle.ca()) == fingerprint(self.authority.certificate()) {
            let refused = self.authority.verify(bundle.certificate(), Purpose::Node).err();
            why.extend(refused.map(|error| format!("its certificate does not verify: {error}")));
        } else {
            why.push("it came from another CA".into());
        }
        why.extend(
            faults.iter().filter(|it| !matches!(it, Fault::Address(_) | Fault::Expired(_))).map(Fault::to_string),
        );
        why.extend(self.has_revoked_client.then(|| "its etcd client certificate is revoked".into()));
        why.extend(self.is_of_other_machine.then(|| "its identity has changed".into()));
        why
    }

    fn reasons_for_certificates(&self, bundle: &Bundle) -> Vec<String> {
        let mut why = Vec::new();
        if self.manifest.api_of(self.master).is_some() && (bundle.client().is_none() || bundle.client_fault().is_some())
        {
            why.push("it has no etcd client certificate for the API server".into());
        }
        why.extend(self.reason_for_serving(bundle));
        let lacking = bundle.lacks(self.node).unwrap_or_default();
        if !lacking.is_empty() {
            why.push(Fault::Covers(lacking.join(", ")).to_string());
        }
        why.extend(bundle.validity().ok().and_then(|valid| self.lifetime.due(valid, self.now)));
        why
    }

    fn reason_for_serving(&self, bundle: &Bundle) -> Option<String> {
        let (ca, wanted) = self.serving_ca.zip(profile::serving(self.manifest, self.master, self.now))?;
        let Some(served) = bundle.server() else {
            return Some("it has no serving certificate for the API server".into());
        };
        if let Some(fault) = bundle.server_fault() {
            return Some(fault.to_string());
        }
        if fingerprint(served.ca) != fingerprint(ca) {
            return Some("its API server's certificate came from another CA".into());
        }
        let lacking = bundle.server_lacks(&wanted).unwrap_or_default();
        if !lacking.is_empty() {
            return Some(format!("its API server's certificate does not cover {}", lacking.join(", ")));
        }
        let ends = bundle.server_validity().filter(|validity| validity.is_due(self.now))?;
        Some(format!("its API server's certificate expires at {}", ends.not_after))
    }
}

#[cfg(test)]
mod tests;
