//! One master's certificates without their keys, and the decision whether they serve a manifest.

use super::bundle::{Validity, common_name, covers, der, issuer_of, lacks, parsed, signs_others, validity};
use super::keys::{PublicKey, Role};
use super::ledger::{Issued, issuer};
use super::profile;
use crate::manifest::authority::CaCertificate;
use crate::manifest::{Manifest, Master};
use jiff::Timestamp;
use quorate_base::ident::{Digest, NodeName};

/// The certificates of a master's bundle, or of its installed files.
#[derive(Debug, Clone)]
pub struct CertificateSet {
    /// Its own certificate.
    pub node: Issued,
    /// Its API server's client certificate.
    pub client: Option<Issued>,
    /// The CA of both.
    pub ca: CaCertificate,
    /// The CA of its API server's serving certificate.
    pub serving_ca: Option<CaCertificate>,
    /// The certificates in PEM, in the order of [`Role`].
    texts: Vec<String>,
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
    /// Finds the set among the PEM blocks of `text`, in any order. None without a master's certificate and its CA.
    pub fn read(text: &str, master: &NodeName) -> Option<Self> {
        let ca = issuer(text)?;
        let (mut node, mut client, mut server, mut authorities) = (None, None, None, Vec::new());
        for block in pem::parse_many(text).ok()? {
            let Ok(certificate) = parsed(block.contents()) else { continue };
            let text = pem::encode(&block);
            match Issued::read(block.contents(), master, &[ca.pem().into()]) {
                Some(issued) if issued.ca.is_none() => {}
                Some(issued) if issued.is_node => node = node.or(Some((issued, text))),
                Some(issued) => client = client.or(Some((issued, text))),
                // A site's CA may have version 1, which has no extensions.
                None if signs_others(&certificate) || certificate.version().0 == 0 => {
                    authorities.push(CaCertificate::of(&block))
                }
                None => server = server.or(Some(text)),
            }
        }
        let served = server.as_deref().and_then(|text| der(text).ok()).unwrap_or_default();
        let serving_ca = authorities.into_iter().find(|ca| issuer_of(&served, std::iter::once(ca.pem())).is_some());
        let (node, node_text) = node?;
        let (client, client_text) = client.unzip();
        let texts = [Some(node_text), client_text, server].into_iter().map_while(|text| text).collect();
        Some(Self { node, client, ca, serving_ca, texts })
    }

    /// Returns those that open etcd.
    pub fn issued(&self) -> Vec<Issued> {
        std::iter::once(&self.node).chain(&self.client).cloned().collect()
    }

    /// Returns their public keys, in the order of [`Role`].
    pub fn keys(&self) -> Vec<PublicKey> {
        self.texts.iter().map_while(|text| PublicKey::of(text).ok()).collect()
    }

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
