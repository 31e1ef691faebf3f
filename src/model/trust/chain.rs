//! The files that decide whom a host trusts: its first list, and each trust file that it has accepted since. Backups and
//! the site's folder keep them, so that a blank host can be given the same signers.

use super::keyring::Keyring;
use super::rollback::Restart;
use super::rotation::{self, Root};
use super::{Purpose, policy};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The name of the first list.
pub const LIST: &str = "allowed_signers";
/// The name of its policy.
pub const POLICY: &str = "policy.yaml";

/// The name of a chain in the CA directory and in seeds.
pub const FILE: &str = "trust.json";

/// The text of [`LIST`], [`POLICY`], and each `VERSION.yaml` and `VERSION.yaml.sig`, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustChain(pub BTreeMap<String, String>);

impl TrustChain {
    /// Returns the text and the signatures of a trust file.
    pub fn file(&self, version: u64) -> Option<(&str, &str)> {
        Some((self.0.get(&format!("{version}.yaml"))?, self.0.get(&format!("{version}.yaml.sig"))?))
    }

    /// Returns the first list and its policy alone.
    pub fn first(&self) -> Self {
        Self([LIST, POLICY].into_iter().filter_map(|name| Some((name.into(), self.0.get(name)?.clone()))).collect())
    }

    /// Returns whether it has a trust file.
    pub fn has_files(&self) -> bool {
        *self != self.first()
    }

    /// Adds a trust file.
    pub fn add(&mut self, version: u64, text: &str, signature: &str) {
        self.0.insert(format!("{version}.yaml"), text.into());
        self.0.insert(format!("{version}.yaml.sig"), signature.into());
    }

    /// Returns the first list and each version that follows from it; nothing without a usable first list.
    pub fn roots(&self) -> Vec<Root> {
        let first = || {
            let policy = policy::parse(POLICY, self.0.get(POLICY).map_or("", String::as_str)).ok()?;
            let (keyring, version) = (Keyring::parse(self.0.get(LIST)?, policy), policy.version);
            let restart = policy.restart.map(|at| Restart { version, at });
            Some(Root { version, digest: None, keyring, restart, unread: None })
        };
        std::iter::successors(first(), |root| self.after(root, Purpose::InForce)).collect()
    }

    /// Returns the version in force.
    pub fn current(&self) -> Option<Root> {
        self.roots().pop()
    }

    /// Returns the version after `root`, if this chain has one that a host with `root` accepts.
    pub fn after(&self, root: &Root, purpose: Purpose<'_>) -> Option<Root> {
        let (text, signature) = self.file(root.version + 1)?;
        rotation::succeed(root, text.as_bytes(), signature, purpose).ok()
    }
}

/// Returns the text of the trust file that follows `root` and has these `lines` of signers.
pub fn successor_text(root: &Root, threshold: usize, lines: &[String]) -> String {
    let verification = if root.keyring.verifies_users() { "userVerification: true\n" } else { "" };
    let lines: String = lines.iter().map(|line| format!("  {line}\n")).collect();
    format!("kind: TrustRoot\nversion: {}\nthreshold: {threshold}\n{verification}signers: |\n{lines}", root.version + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trust::TRUST_NAMESPACE;
    use crate::trust::clock::Clock;
    use crate::trust::testing::{key, line, sign};

    #[test]
    fn a_chain_ends_at_the_last_version_that_its_keys_signed() {
        let (stays, leaves) = (key(1), key(2));
        let mut chain =
            TrustChain([(LIST.into(), line(&stays, "stays", "") + "\n" + &line(&leaves, "leaves", ""))].into());
        let first = chain.current().unwrap();
        let text = successor_text(&first, 1, &[first.keyring.signers()[0].line.clone()]);
        chain.add(2, &text, &sign(&leaves, TRUST_NAMESPACE, text.as_bytes()));
        assert_eq!(chain.current().unwrap().version, 1, "no remaining key has signed it");
        chain.add(2, &text, &sign(&stays, TRUST_NAMESPACE, text.as_bytes()));
        let second = chain.current().unwrap().keyring;
        assert_eq!(first.keyring.beyond(&second).map(|it| it.name.as_str()).collect::<Vec<_>>(), ["leaves"]);
        let clock = Clock { now: jiff::Timestamp::UNIX_EPOCH, trusted: true };
        assert_eq!(second.recipients(&clock), [first.keyring.signers()[0].public_key()]);
        assert_eq!(TrustChain::default().current(), None);
    }
}
