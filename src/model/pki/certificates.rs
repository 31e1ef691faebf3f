//! A `node.pem` without a key: certificates for keys that the masters made themselves, and the CAs that issued them. It
//! is no secret, so one file serves all masters; each finds its own by its key.

use super::bundle::{
    Bundle, Fault, common_name, der, fingerprint, lacks, parsed, serves_both_ways, signs_others, validity,
};
use super::keys::{Keys, PublicKey};
use super::profile::{Lifetime, Profile, Purpose};
use jiff::Timestamp;

/// One certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Issued {
    pem: String,
    key: PublicKey,
    name: String,
    since: Timestamp,
    /// True for a master's own, false for that of its API server.
    is_node: bool,
}

/// Certificates, in the order of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Certificates {
    issued: Vec<Issued>,
    authorities: Vec<String>,
}

impl Certificates {
    /// Returns whether `text` is meant to be such a file: it begins with a certificate, as no bundle with a key does.
    pub fn are_in(text: &[u8]) -> bool {
        pem::parse_many(text).is_ok_and(|blocks| blocks.first().is_some_and(|block| block.tag() == "CERTIFICATE"))
    }

    /// Reads such a file.
    ///
    /// # Errors
    /// When it holds anything but certificates, or one that cannot be read.
    pub fn read(text: &[u8]) -> Result<Self, Fault> {
        let mut read = Self::default();
        for block in pem::parse_many(text).map_err(|error| Fault::Form(error.to_string()))? {
            if block.tag() != "CERTIFICATE" {
                return Err(Fault::Form(format!("among its certificates is a '{}'", block.tag().escape_default())));
            }
            read.add(pem::encode(&block))?;
        }
        Ok(read)
    }

    /// Adds a certificate, PEM; one that is there already is not added again.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn add(&mut self, pem: String) -> Result<(), Fault> {
        let der = der(&pem)?;
        let certificate = parsed(&der)?;
        if signs_others(&certificate) {
            if !self.authorities.contains(&pem) {
                self.authorities.push(pem);
            }
        } else if !self.issued.iter().any(|issued| issued.pem == pem) {
            let since = validity(&pem)?.not_before;
            let (key, name) = (PublicKey::new(certificate.public_key().raw), common_name(&certificate));
            let is_node = serves_both_ways(&certificate);
            self.issued.push(Issued { pem, key, name, since, is_node });
        }
        Ok(())
    }

    /// Adds all of `others`.
    ///
    /// # Errors
    /// As [`Certificates::add`].
    pub fn add_all(&mut self, others: &Certificates) -> Result<(), Fault> {
        others.pems().try_for_each(|pem| self.add(pem.to_owned()))
    }

    /// Returns the file: the masters' first, which tells it from a bundle, then the CAs.
    pub fn to_pem(&self) -> String {
        self.pems().collect()
    }

    fn pems(&self) -> impl Iterator<Item = &str> {
        self.issued.iter().map(|issued| issued.pem.as_str()).chain(self.authorities.iter().map(String::as_str))
    }

    /// Returns the public keys that they are for, in the order of the file.
    pub fn keys(&self) -> Vec<PublicKey> {
        self.issued.iter().map(|issued| issued.key.clone()).collect()
    }

    /// Returns why they have to be made anew to be what `wanted` says, each the content of a certificate and the CA
    /// that signs it, in the order of the keys; nothing when they go on serving after `now`.
    pub fn due(&self, wanted: &[(Profile, &str)], lifetime: Lifetime, now: Timestamp) -> Option<String> {
        let mut why = Vec::new();
        for (issued, (profile, ca)) in self.issued.iter().zip(wanted) {
            let lacking = lacks(&issued.pem, profile).unwrap_or_default();
            if !lacking.is_empty() {
                why.push(Fault::Covers(lacking.join(", ")).to_string());
            }
            match validity(&issued.pem) {
                Ok(validity) if profile.purpose != Purpose::Server => why.extend(lifetime.due(validity, now)),
                Ok(validity) if !validity.is_due(now) => {}
                Ok(validity) => why.push(format!("its certificate expires at {}", validity.not_after)),
                Err(fault) => why.push(fault.to_string()),
            }
            if !self.issuer(&issued.pem).is_ok_and(|issuer| fingerprint(&issuer) == fingerprint(ca)) {
                why.push("it came from another CA".into());
            }
        }
        why.dedup();
        (!why.is_empty()).then(|| why.join("; "))
    }

    /// Returns the names and addresses of these profiles that one master's certificates do not cover.
    ///
    /// # Errors
    /// A certificate cannot be read, or its CA is not in the file.
    pub fn lacks(&self, node: &Profile, serving: Option<&Profile>) -> Result<Vec<String>, Fault> {
        let mut lacking = Vec::new();
        for (issued, profile) in self.issued.iter().zip([Some(node), None, serving]) {
            self.issuer(&issued.pem)?;
            lacking.extend(profile.map_or(Ok(Vec::new()), |profile| lacks(&issued.pem, profile))?);
        }
        Ok(lacking)
    }

    /// Returns them as the bundle of whoever has `keys`.
    ///
    /// # Errors
    /// When none is for the first of them, or no CA here issued it.
    pub fn for_keys(&self, keys: &Keys) -> Result<Bundle, Fault> {
        let public = keys.public()?;
        let pairs = keys.pairs()?;
        let mut parts = public.iter().zip(&pairs).map(|(public, (_, key))| {
            let newest = self.issued.iter().filter(|issued| issued.key == *public).max_by_key(|issued| issued.since)?;
            Some(self.issuer(&newest.pem).map(|ca| Bundle::new((*key).to_owned(), newest.pem.clone(), ca)))
        });
        let Some(node) = parts.next().flatten() else {
            let nodes = self.issued.iter().filter(|issued| issued.is_node);
            return Err(Fault::OfOthers(nodes.map(|issued| (issued.name.clone(), issued.since)).collect()));
        };
        let mut bundle = node?;
        if let Some(client) = parts.next().flatten() {
            bundle = bundle.with_client(&client?);
            if let Some(server) = parts.next().flatten() {
                bundle = bundle.with_server(&server?);
            }
        }
        Ok(bundle)
    }

    /// Returns the CA that issued a certificate.
    fn issuer(&self, certificate: &str) -> Result<String, Fault> {
        let certificate = der(certificate)?;
        let certificate = parsed(&certificate)?;
        let signed = |ca: &&String| {
            let Ok(ca) = der(ca) else { return false };
            parsed(&ca).is_ok_and(|ca| certificate.verify_signature(Some(ca.public_key())).is_ok())
        };
        self.authorities.iter().find(signed).cloned().ok_or(Fault::Issuer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::issue::Authority;
    use crate::pki::profile;

    #[test]
    fn each_master_finds_its_own_by_its_key() {
        let now = "2026-11-22T20:00:00Z".parse().unwrap();
        let text = include_bytes!("../../../spec/examples/three-masters.yaml");
        let manifest = crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
        let authority = Authority::create(&profile::authority(now)).unwrap();
        let keys = [(); 2].map(|()| Keys::default().completed(2).unwrap());
        let mut all = Certificates::default();
        for (keys, master) in keys.iter().zip(&manifest.voters) {
            let public = keys.public().unwrap();
            all.add(authority.certify(&profile::node(&manifest, master, now), &public[0]).unwrap()).unwrap();
            all.add(authority.certify(&profile::etcd_client(now), &public[1]).unwrap()).unwrap();
            all.add(authority.certificate().to_owned()).unwrap();
        }
        let text = all.to_pem();
        assert!(Certificates::are_in(text.as_bytes()) && !text.contains("PRIVATE"));
        let read = Certificates::read(text.as_bytes()).unwrap();
        assert_eq!(read.to_pem().matches("BEGIN").count(), 5);
        for (keys, master) in keys.iter().zip(&manifest.voters) {
            let bundle = read.for_keys(keys).unwrap();
            let expected = crate::pki::bundle::Expected {
                name: master.name.as_str(),
                address: master.address,
                ca: None,
                revoked: &[],
            };
            assert_eq!(bundle.faults(&expected, now), []);
            assert!(bundle.client().is_some() && bundle.client_fault().is_none());
        }
        let stranger = Keys::default().completed(1).unwrap();
        let since = now.checked_sub(jiff::Span::new().hours(1)).unwrap();
        let Err(Fault::OfOthers(named)) = read.for_keys(&stranger) else { panic!() };
        assert_eq!((named.len(), &named[0]), (2, &("m1".to_owned(), since)));
        let without_ca: String = text.split_inclusive("-----END CERTIFICATE-----").take(4).collect();
        assert_eq!(Certificates::read(without_ca.as_bytes()).unwrap().for_keys(&keys[0]), Err(Fault::Issuer));
        // No key travels by mistake in what is said to be no secret.
        let leaked = [text.as_str(), &stranger.to_pem()].concat();
        assert!(matches!(Certificates::read(leaked.as_bytes()), Err(Fault::Form(_))));
    }
}
