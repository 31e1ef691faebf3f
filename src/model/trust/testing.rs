//! Fixtures for tests, also those of other packages.

#![allow(clippy::unwrap_used)]

use crate::trust::*;
use ssh_key::private::{Ed25519Keypair, KeypairData};
use ssh_key::{HashAlg, LineEnding, PrivateKey};

/// Returns a key that is the same in every run: tests must not depend on chance.
pub fn key(seed: u8) -> PrivateKey {
    PrivateKey::new(KeypairData::Ed25519(Ed25519Keypair::from_seed(&[seed; 32])), "").unwrap()
}

pub fn line(key: &PrivateKey, name: &str, options: &str) -> String {
    format!("{name} {options} {}\n", key.public_key().to_openssh().unwrap())
}

pub fn sign(key: &PrivateKey, namespace: &str, bytes: &[u8]) -> String {
    key.sign(namespace, HashAlg::Sha512, bytes).unwrap().to_pem(LineEnding::LF).unwrap()
}

pub fn at(text: &str) -> Clock {
    Clock { now: text.parse().unwrap(), trusted: true }
}
