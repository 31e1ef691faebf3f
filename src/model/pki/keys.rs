//! The private keys of a master: made on it, kept on it, and never shown. Draws keys from the system's random source;
//! touches no file.

use super::bundle::{Bundle, Fault, der, parsed};
use super::issue::IssueError;
use crate::manifest::{Manifest, Master};
use quorate_base::ident::Digest;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};
use std::fmt;
use zeroize::Zeroizing;

/// The certificates that a master may need, each with a key of its own, in the order in which a bundle has them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The master itself, to its peers and clients.
    Node,
    /// Its API server, to etcd.
    EtcdClient,
    /// Its API server, to clients of that.
    ApiServer,
}

impl Role {
    /// The number of keys of a master at most.
    pub const MOST: usize = 3;

    /// Returns the roles that `manifest` asks of a master.
    pub fn of(manifest: &Manifest, master: &Master) -> &'static [Role] {
        const ALL: &[Role] = &[Role::Node, Role::EtcdClient, Role::ApiServer];
        match manifest.api_of(master) {
            None => &ALL[..1],
            Some(api) if api.serving.is_none() => &ALL[..2],
            Some(_) => ALL,
        }
    }
}

/// A public key as a certificate has it: the DER form of its SubjectPublicKeyInfo.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublicKey(Vec<u8>);

impl PublicKey {
    /// Returns the one with this DER form.
    pub(super) fn new(der: &[u8]) -> Self {
        Self(der.to_vec())
    }

    /// Returns the key of a certificate, PEM.
    ///
    /// # Errors
    /// When the text is no certificate.
    pub fn of(certificate: &str) -> Result<Self, Fault> {
        let der = der(certificate)?;
        Ok(Self::new(parsed(&der)?.public_key().raw))
    }

    /// Returns its DER form.
    pub fn der(&self) -> &[u8] {
        &self.0
    }
}

/// Private keys of one master, PEM, each for the [`Role`] of its place.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys(Vec<Zeroizing<String>>);

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys", self.0.len())
    }
}

impl Keys {
    /// Returns those of a bundle.
    pub fn of(bundle: &Bundle) -> Self {
        let client = bundle.client().map(|(key, _)| key);
        let server = bundle.server().filter(|_| client.is_some()).map(|served| served.key);
        let keys = [Some(bundle.key()), client, server].into_iter().flatten();
        Self(keys.map(|key| Zeroizing::new(key.to_owned())).collect())
    }

    /// Reads what [`Keys::to_pem`] wrote.
    ///
    /// # Errors
    /// When it holds anything else.
    pub fn read(text: &[u8]) -> Result<Self, Fault> {
        let blocks = pem::parse_many(text).map_err(|error| Fault::Form(error.to_string()))?;
        let keys = Self(blocks.iter().map(|block| Zeroizing::new(pem::encode(block))).collect());
        if keys.0.is_empty() {
            return Err(Fault::Form("it holds no private key".into()));
        }
        keys.public().map(|_| keys)
    }

    /// Returns all of them in one text.
    pub fn to_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.0.iter().map(|key| key.as_str()).collect())
    }

    /// Returns how many they are.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns each of them with its public key.
    ///
    /// # Errors
    /// When one is no private key.
    pub fn pairs(&self) -> Result<Vec<(KeyPair, &str)>, Fault> {
        let pair = |key: &'_ Zeroizing<String>| KeyPair::from_pem(key).map_err(|error| Fault::Form(error.to_string()));
        self.0.iter().map(|key| Ok((pair(key)?, key.as_str()))).collect()
    }

    /// Returns their public keys.
    ///
    /// # Errors
    /// When one is no private key.
    pub fn public(&self) -> Result<Vec<PublicKey>, Fault> {
        Ok(self.pairs()?.iter().map(|(pair, _)| PublicKey(pair.subject_public_key_info())).collect())
    }

    /// Returns them with new ones for the roles that are still without, up to `count`.
    ///
    /// # Errors
    /// When the random source fails.
    pub fn completed(mut self, count: usize) -> Result<Self, IssueError> {
        while self.0.len() < count {
            let made = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(IssueError::Key)?;
            self.0.push(Zeroizing::new(made.serialize_pem()));
        }
        Ok(self)
    }
}

/// The digits by which people know that a request is the one that a master made: the first 96 bits of the SHA-256 of
/// its public keys. To find another key with the same takes 2^96 attempts; 24 digits can be read out and typed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint(Digest);

/// The digits of a [`Fingerprint`] that people compare.
const DIGITS: usize = 24;

impl Fingerprint {
    /// Returns that of `keys`.
    pub fn of(keys: &[PublicKey]) -> Self {
        Self(Digest::of(&keys.iter().flat_map(|key| key.0.iter().copied()).collect::<Vec<u8>>()))
    }

    /// Returns whether `typed` names it: all digits that people compare, or more of them, however they are grouped.
    pub fn is(&self, typed: &str) -> bool {
        let bare = typed.trim();
        let bare = bare.strip_prefix("sha256:").or(bare.strip_prefix("SHA256:")).unwrap_or(bare);
        let digits: String = bare.chars().filter(|letter| !matches!(letter, '-' | ':' | ' ')).collect();
        digits.len() >= DIGITS && self.0.to_string().starts_with(&digits.to_ascii_lowercase())
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, digit) in self.0.to_string().chars().take(DIGITS).enumerate() {
            if at > 0 && at % 4 == 0 {
                f.write_str("-")?;
            }
            write!(f, "{digit}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_known_by_all_its_digits_in_any_grouping() {
        let keys = Keys::default().completed(2).unwrap();
        let public = keys.public().unwrap();
        let shown = Fingerprint::of(&public).to_string();
        assert_eq!(shown.len(), 29, "{shown}");
        let whole = Fingerprint::of(&public);
        let other = Fingerprint::of(&public[..1]);
        let upper = shown.to_uppercase().replace('-', " ");
        let full = format!("sha256:{}", whole.0);
        for typed in [shown.as_str(), &upper, &full, &format!(" {shown}\n")] {
            assert!(whole.is(typed), "{typed}");
            assert!(!other.is(typed), "another key more or less is another fingerprint");
        }
        for typed in ["", "-", &shown[..24], &shown.replace(&shown[..1], "x")] {
            assert!(!whole.is(typed), "{typed}");
        }
    }

    #[test]
    fn keys_are_read_as_they_were_written_and_only_what_is_missing_is_made() {
        let one = Keys::default().completed(1).unwrap();
        assert_eq!(Keys::read(one.to_pem().as_bytes()).unwrap().public().unwrap(), one.public().unwrap());
        let three = one.clone().completed(3).unwrap();
        assert_eq!(three.public().unwrap()[0], one.public().unwrap()[0]);
        assert_eq!((three.count(), three.clone().completed(2).unwrap().count()), (3, 3));
        assert!(Keys::read(b"").is_err() && Keys::read(b"-----BEGIN PRIVATE KEY-----\n").is_err());
        assert!(!format!("{three:?}").contains("BEGIN"));
    }
}
