//! A mark that the cluster remembers counts only if this master made it: any other master can write any key of etcd,
//! and a mark that is ahead of a healthy log would have that log put aside.
//!
//! The seal is HMAC-SHA-256 (RFC 2104) under a secret that never leaves this host. A disk that is put back brings the
//! secret back with it, so the seals from after that moment still count, which is what the mark is for.

use super::Mark;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};

/// The key with which this master seals its marks.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; 32]);

/// The secret never gets into a message.
impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// It never gets into a file of others either: what is read back is [`Secret::STAND_IN`].
impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("it stays on its host")
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self::STAND_IN)
    }
}

impl Secret {
    /// Takes the place of a secret where a look at its host is written down.
    pub const STAND_IN: Self = Self([0; 32]);

    /// Returns the secret of these random bytes.
    pub fn of(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Seals `mark`.
    pub fn seal(&self, mark: Mark) -> Sealed {
        Sealed { mark, seal: self.tag(&mark) }
    }

    /// Returns the mark, if this secret sealed it.
    pub fn open<'a>(&self, sealed: &'a Sealed) -> Option<&'a Mark> {
        (self.tag(&sealed.mark) == sealed.seal).then_some(&sealed.mark)
    }

    fn tag(&self, mark: &Mark) -> String {
        let Mark { cluster, member, term, applied } = mark;
        let message = format!("quorate highwater {cluster:016x} {member:016x} {term:016x} {applied:016x}");
        let pad = |with: u8| {
            let mut block = [with; 64];
            block.iter_mut().zip(self.0).for_each(|(byte, secret)| *byte ^= secret);
            block
        };
        let inner = Sha256::new().chain_update(pad(0x36)).chain_update(message).finalize();
        let outer = Sha256::new().chain_update(pad(0x5c)).chain_update(inner).finalize();
        quorate_base::ident::Digest::computed(outer.into()).to_string()
    }
}

/// A mark as the cluster remembers it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Sealed {
    mark: Mark,
    seal: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_counts_only_as_its_own_master_sealed_it() {
        let secret = Secret::of([7; 32]);
        let mark = Mark { cluster: 1, member: 2, term: 3, applied: 100 };
        let sealed = secret.seal(mark);
        assert_eq!(secret.open(&sealed), Some(&mark));
        assert_eq!(Secret::of([8; 32]).open(&sealed), None, "another master's");
        for forged in [Mark { applied: 101, ..mark }, Mark { term: 4, ..mark }, Mark { member: 3, ..mark }] {
            assert_eq!(secret.open(&Sealed { mark: forged, ..sealed.clone() }), None, "{forged:?}");
        }
        assert_eq!(secret.open(&Sealed { seal: String::new(), ..sealed }), None);
    }

    /// RFC 4231, test case 2 has a short key; this is the same construction over a key of 32 bytes, computed with
    /// `openssl dgst -sha256 -mac HMAC -macopt hexkey:0707…07`.
    #[test]
    fn the_seal_is_hmac_sha256() {
        let mark = Mark { cluster: 1, member: 2, term: 3, applied: 100 };
        assert_eq!(
            Secret::of([7; 32]).seal(mark).seal,
            "73369dc4ac9ddeed16deba5e4d791994ac19fac7e0979466f55b11ac84ed86ff"
        );
    }
}
