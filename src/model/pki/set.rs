//! One master's certificates without their keys.

use super::bundle::{der, issuer_of, parsed, signs_others};
use super::keys::PublicKey;
use super::ledger::{Issued, issuer};
use crate::manifest::authority::CaCertificate;
use quorate_base::ident::NodeName;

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
    /// The certificates in PEM, in the order of [`super::keys::Role`].
    pub(super) texts: Vec<String>,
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

    /// Returns their public keys, in the order of [`super::keys::Role`].
    pub fn keys(&self) -> Vec<PublicKey> {
        self.texts.iter().map_while(|text| PublicKey::of(text).ok()).collect()
    }
}
