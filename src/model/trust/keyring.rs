//! The signers whose signatures count, and the number that is needed: OpenSSH's allowed_signers, read strictly, and a
//! threshold.
//!
//! The format is that of ssh-keygen(1), so that one file serves both programs; how a line is read is
//! `allowed_signers`. The host ignores a line that it does not understand, and says so.

use super::Purpose;
use super::allowed_signers::{allows, signer};
use super::envelope::{Envelope, Presence};
use super::policy::Policy;
use crate::yaml::Rules;
use jiff::Timestamp;
use ssh_key::HashAlg;
use ssh_key::public::KeyData;
use std::collections::{BTreeMap, BTreeSet};

/// The largest list of signers that is read (1 MiB).
pub const MOST_BYTES: u64 = 1 << 20;

/// Returns whether `text` holds more than one SSH or age public key. Parsers take the second for a comment.
pub fn has_second_key(text: &str) -> bool {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"+/".contains(letter));
    words.filter(|word| word.len() >= 60 && (word.starts_with("AAAA") || word.starts_with("age1"))).count() > 1
}

/// One usable line of the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signer {
    /// The whole line.
    pub line: String,
    /// The principals of the line: a name for people.
    pub name: String,
    pub(super) key: KeyData,
    pub(super) namespaces: Option<Vec<String>>,
    pub(super) valid_after: Option<Timestamp>,
    pub(super) valid_before: Option<Timestamp>,
}

/// The list of allowed signers, with the policy of how many have to sign.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyring {
    signers: Vec<Signer>,
    /// Lines that break a rule for new input. They still vouch for what was accepted before that rule.
    objected: Vec<Signer>,
    spoiled: Vec<String>,
    policy: Policy,
}

/// The signatures that count, and the reasons why the others do not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tally {
    pub valid: Vec<String>,
    pub rejected: Vec<Rejection>,
}

/// The reason why one signature does not count.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// Made for another purpose.
    #[error(
        "the signature of key {fingerprint} is for '{}' and not for '{wanted}'; sign with 'ssh-keygen -Y sign -n {wanted}'",
        found.escape_debug()
    )]
    Namespace {
        /// Of the key.
        fingerprint: String,
        /// The namespace that it was made for.
        found: String,
        /// The namespace that it has to be made for.
        wanted: &'static str,
    },
    /// The key is not listed.
    #[error(
        "key {fingerprint} is not an allowed signer; sign with a listed key, or have a signer run 'quorate signers add' (for blank hosts, list it in allowed_signers)"
    )]
    UnknownKey {
        /// Of the key.
        fingerprint: String,
    },
    /// The key is of a kind that does not count.
    #[error(
        "keys of type {algorithm} are not supported; sign with Ed25519, ECDSA P-256, or RSA with 2048 to 8192 bits"
    )]
    Algorithm {
        /// Of the key.
        algorithm: String,
    },
    /// The list does not let this key sign manifests.
    #[error("key {fingerprint} of '{name}' may not sign for '{wanted}'; add the namespace to its line in the image")]
    NotForThis {
        /// Of the key.
        fingerprint: String,
        /// Of the signer.
        name: String,
        /// The namespace that it has to be allowed for.
        wanted: &'static str,
    },
    /// The key was valid once.
    #[error("key {fingerprint} of '{name}' expired at {at}; sign with a key that is valid")]
    Expired {
        /// Of the key.
        fingerprint: String,
        /// Of the signer.
        name: String,
        /// Since when.
        at: Timestamp,
    },
    /// The key is not valid yet.
    #[error("key {fingerprint} of '{name}' is valid only from {at}, it is {}; wait, or set the clock", now.strftime("%FT%TZ"))]
    NotYetValid {
        /// Of the key.
        fingerprint: String,
        /// Of the signer.
        name: String,
        /// From when.
        at: Timestamp,
        /// The time at this host.
        now: Timestamp,
    },
    /// The signature is one of other bytes.
    #[error(
        "the signature of '{name}' (key {fingerprint}) does not match this file; the manifest was changed after it \
         was signed: sign it again"
    )]
    OtherBytes {
        /// Of the key.
        fingerprint: String,
        /// Of the signer.
        name: String,
    },
    /// The token was not touched.
    #[error(
        "the security key of '{name}' was not touched when it signed; touch it, or make the key without 'no-touch-required'"
    )]
    NotTouched {
        /// Of the signer.
        name: String,
    },
    /// The token did not check who touched it.
    #[error("the security key of '{name}' did not check a PIN or finger; make the key with 'verify-required'")]
    UserNotVerified {
        /// Of the signer.
        name: String,
    },
    /// The same key signed twice.
    #[error("'{name}' signed twice, which counts once; another key has to sign")]
    SameKey {
        /// Of the signer.
        name: String,
    },
}

impl Keyring {
    /// Reads a list of allowed signers. Lines that are not understood completely are left out and told by
    /// [`Self::spoiled`].
    pub fn parse(text: &str, policy: Policy) -> Self {
        Self::parse_by(Rules::New, text, policy)
    }

    pub(super) fn parse_by(rules: Rules, text: &str, policy: Policy) -> Self {
        let mut keyring = Self { signers: Vec::new(), objected: Vec::new(), spoiled: Vec::new(), policy };
        for (at, line) in text.lines().enumerate() {
            let line = line.trim_matches(['\u{feff}', ' ', '\t', '\r']);
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            match signer(line).map(|(signer, why)| (Signer { line: line.into(), ..signer }, why)) {
                Ok((signer, Some(why))) if rules == Rules::New => {
                    keyring.objected.push(signer);
                    keyring.spoiled.push(format!("line {} is not used: {why}", at + 1));
                }
                Ok((signer, _)) => keyring.signers.push(signer),
                Err(why) => keyring.spoiled.push(format!("line {} is not used: {why}", at + 1)),
            }
        }
        keyring
    }

    /// Returns the lines that count for `purpose`.
    pub(super) fn counting(&self, purpose: Purpose<'_>) -> impl Iterator<Item = &Signer> {
        let objected = if purpose == Purpose::InForce { self.objected.as_slice() } else { &[] };
        self.signers.iter().chain(objected)
    }

    /// Returns whether no key is trusted.
    pub fn is_empty(&self) -> bool {
        self.signers.is_empty()
    }

    /// Returns whom the usable lines name.
    pub fn signers(&self) -> &[Signer] {
        &self.signers
    }

    /// Returns the lines that are not used, each with its reason.
    pub fn spoiled(&self) -> &[String] {
        &self.spoiled
    }

    /// Returns how many different keys have to sign.
    pub fn threshold(&self) -> usize {
        self.policy.threshold
    }

    /// Returns whether FIDO2 keys have to have verified their user.
    pub fn verifies_users(&self) -> bool {
        self.policy.user_verification
    }

    /// Returns the lines whose keys `other` lacks.
    pub fn beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Signer> {
        self.signers.iter().filter(|signer| other.signers.iter().all(|it| it.key != signer.key))
    }

    /// Returns the keys that may sign a manifest now and can also decrypt a backup, in OpenSSH's form.
    pub fn recipients(&self, clock: &super::clock::Clock) -> Vec<String> {
        let may_sign = |it: &&Signer| it.may_sign("", super::MANIFEST_NAMESPACE, Purpose::NewInput(clock)).is_ok();
        let keys = self.signers.iter().filter(may_sign).filter(|it| it.key.is_ed25519()).map(Signer::public_key);
        keys.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns why the keys with these `fingerprints` could not sign a manifest together.
    pub fn objection(&self, fingerprints: &[String], clock: &super::clock::Clock) -> Option<String> {
        let judge = |fingerprint: &String| {
            let lines = self.signers.iter().filter(|signer| signer.fingerprint() == *fingerprint);
            let verdicts =
                lines.map(|it| it.may_sign(fingerprint, super::MANIFEST_NAMESPACE, Purpose::NewInput(clock)));
            verdicts.fold(Err(Rejection::UnknownKey { fingerprint: fingerprint.clone() }), Result::or)
        };
        let rejected: Vec<_> = fingerprints.iter().filter_map(|it| judge(it).err()).collect();
        let too_few =
            || format!("{} keys have to sign; add the others with 'quorate sign --append --key KEY'", self.threshold());
        (fingerprints.len() - rejected.len() < self.threshold())
            .then(|| rejected.first().map_or_else(too_few, ToString::to_string))
    }

    /// Counts the signatures of `bytes`: each key once, however many signatures it made (TUF §5.3.4).
    pub(super) fn tally(
        &self,
        bytes: &[u8],
        envelopes: &[Envelope],
        namespace: &'static str,
        purpose: Purpose<'_>,
    ) -> Tally {
        let mut valid: BTreeMap<String, String> = BTreeMap::new();
        let mut rejected = Vec::new();
        for envelope in envelopes {
            match self.judge(bytes, envelope, namespace, purpose) {
                Ok(name) if valid.contains_key(&envelope.fingerprint()) => rejected.push(Rejection::SameKey { name }),
                Ok(name) => {
                    valid.insert(envelope.fingerprint(), name);
                }
                Err(rejection) => rejected.push(rejection),
            }
        }
        let mut valid: Vec<String> = valid.into_values().collect();
        valid.sort();
        Tally { valid, rejected }
    }

    /// Returns the name of the signer whose valid signature this is.
    fn judge(
        &self,
        bytes: &[u8],
        envelope: &Envelope,
        wanted: &'static str,
        purpose: Purpose<'_>,
    ) -> Result<String, Rejection> {
        let fingerprint = envelope.fingerprint();
        if let Err(algorithm) = envelope.algorithm() {
            return Err(Rejection::Algorithm { algorithm });
        }
        if envelope.namespace() != wanted {
            let found = envelope.namespace().to_owned();
            return Err(Rejection::Namespace { fingerprint, found, wanted });
        }
        // A key may stand on several lines; one that lets it sign is enough, as for ssh-keygen.
        let mut refused = Rejection::UnknownKey { fingerprint: fingerprint.clone() };
        let mut name = None;
        for signer in self.counting(purpose).filter(|signer| signer.key == *envelope.key()) {
            match signer.may_sign(&fingerprint, wanted, purpose) {
                Ok(()) => name = name.or(Some(&signer.name)),
                Err(rejection) => refused = rejection,
            }
        }
        let name = name.ok_or(refused)?.clone();
        if !envelope.covers(bytes) {
            return Err(Rejection::OtherBytes { fingerprint, name });
        }
        match envelope.presence() {
            Presence::Absent => Err(Rejection::NotTouched { name }),
            Presence::Touched if self.policy.user_verification => Err(Rejection::UserNotVerified { name }),
            Presence::NotAsked | Presence::Touched | Presence::UserVerified => Ok(name),
        }
    }
}

impl Signer {
    /// Returns its fingerprint, as `ssh-keygen -l` prints it.
    pub fn fingerprint(&self) -> String {
        self.key.fingerprint(HashAlg::Sha256).to_string()
    }

    /// Returns its key's type and Base64 text.
    pub fn public_key(&self) -> String {
        ssh_key::PublicKey::from(self.key.clone()).to_openssh().unwrap_or_default()
    }

    fn may_sign(&self, fingerprint: &str, wanted: &'static str, purpose: Purpose<'_>) -> Result<(), Rejection> {
        let (fingerprint, name) = (fingerprint.to_owned(), self.name.clone());
        if let Some(namespaces) = &self.namespaces
            && !allows(namespaces, wanted)
        {
            return Err(Rejection::NotForThis { fingerprint, name, wanted });
        }
        let Purpose::NewInput(clock) = purpose else { return Ok(()) };
        match (self.valid_after, self.valid_before) {
            (_, Some(at)) if clock.now >= at => Err(Rejection::Expired { fingerprint, name, at }),
            // A clock that is not synchronised may be behind: it cannot prove that a key is too young.
            (Some(at), _) if clock.trusted && clock.now < at => {
                Err(Rejection::NotYetValid { fingerprint, name, at, now: clock.now })
            }
            _ => Ok(()),
        }
    }
}
