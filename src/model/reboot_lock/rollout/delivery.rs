//! The way of a version from its source into the other slot of a master: how far it is, and whether an attempt begins
//! now. Pure.

use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::Digest;
use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};
use std::fmt;

/// After an attempt that failed. What is wrong at the source stays so until an administrator acts, and an attempt may
/// take half a gigabyte.
const REST: SignedDuration = SignedDuration::from_mins(5);

/// The image to download: its version, its source and the manifest's checksum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DownloadRequest {
    /// The version.
    pub version: ImageVersion,
    /// `source` of the manifest, as written.
    pub source: String,
    /// `sha256` of the manifest: the digest of the list of its files.
    pub sha256: Digest,
}

/// The account of an errand on this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Delivery {
    /// The errand.
    pub errand: DownloadRequest,
    /// The time of this account.
    pub at: Timestamp,
    /// The state of the attempt.
    pub stage: Stage,
    /// The reason why the last attempt failed, until one succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Trouble>,
}

/// The state of an attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "state")]
pub enum Stage {
    /// A file comes.
    Fetches {
        /// Its name.
        file: String,
        /// The bytes that are here.
        have_bytes: u64,
        /// Its size, where the source tells it.
        of_bytes: Option<u64>,
    },
    /// All files are here, and are what the manifest vouches for.
    Fetched,
    /// systemd-sysupdate writes them into the other slot.
    Installs,
    /// The boot loader can start it.
    Installed,
    /// The attempt is over, without success.
    Failed,
}

/// The reason why an attempt failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// The fact.
    pub what: String,
    /// The act of an administrator that ends it.
    pub remedy: String,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: &u64| bytes >> 20;
        match self {
            Stage::Fetches { file, have_bytes, of_bytes: Some(all) } => {
                write!(f, "{} of {} MiB of '{file}' are here", mib(have_bytes), mib(all))
            }
            Stage::Fetches { file, have_bytes, of_bytes: None } => {
                write!(f, "{} MiB of '{file}' are here", mib(have_bytes))
            }
            Stage::Fetched => f.write_str("the download is complete and verified"),
            Stage::Installs => f.write_str("it is being written into the other slot"),
            Stage::Installed => f.write_str("it is in the other slot"),
            Stage::Failed => f.write_str("the last attempt failed"),
        }
    }
}

/// The source that the manifest offers, as this master stands to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// `source` of the manifest.
    pub source: String,
    /// The reason why the last attempt failed.
    pub trouble: Option<Trouble>,
    /// The time of the next attempt; none when it may begin now, or goes on.
    pub rests_until: Option<Timestamp>,
}

/// Decides how this master stands to `errand`, by the account of its `last` one.
pub fn offer(errand: &DownloadRequest, last: Option<&Delivery>, now: Timestamp) -> Offer {
    let same = last.filter(|last| last.errand == *errand);
    let trouble = same.and_then(|last| last.trouble.clone());
    let over = same.filter(|last| last.stage == Stage::Failed);
    let until = over.and_then(|last| last.at.checked_add(REST).ok());
    // An account from the future is of a clock that was off: it holds nothing up.
    let rests_until = until.filter(|until| *until > now && until.duration_since(now) <= REST);
    Offer { source: errand.source.clone(), trouble, rests_until }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reboot_lock::testing::at;

    fn errand(version: &str, source: &str, list: &[u8]) -> DownloadRequest {
        let version = ImageVersion::parse(version).unwrap();
        DownloadRequest { version, source: source.into(), sha256: Digest::of(list) }
    }

    #[test]
    fn an_attempt_begins_unless_the_same_one_failed_a_moment_ago() {
        let asked = errand("2", "/srv/images", b"list");
        let trouble = Trouble { what: "x".into(), remedy: "y".into() };
        let account = |errand: &DownloadRequest, stage| Delivery {
            errand: errand.clone(),
            at: at(600),
            stage,
            trouble: Some(trouble.clone()),
        };
        let fetches = Stage::Fetches { file: "f".into(), have_bytes: 1, of_bytes: None };
        let table = [
            ("the first", None, at(600), None),
            ("failed just now", Some(account(&asked, Stage::Failed)), at(601), Some(at(900))),
            ("failed a while ago", Some(account(&asked, Stage::Failed)), at(900), None),
            ("failed in the future", Some(account(&asked, Stage::Failed)), at(0), None),
            ("at work", Some(account(&asked, fetches)), at(601), None),
            ("killed while installing", Some(account(&asked, Stage::Installs)), at(601), None),
            ("another version", Some(account(&errand("3", "/srv/images", b"list"), Stage::Failed)), at(601), None),
            ("another source", Some(account(&errand("2", "/mnt", b"list"), Stage::Failed)), at(601), None),
            ("another digest", Some(account(&errand("2", "/srv/images", b"other"), Stage::Failed)), at(601), None),
        ];
        for (row, last, now, expected) in table {
            let offer = offer(&asked, last.as_ref(), now);
            assert_eq!(offer.rests_until, expected, "{row}");
            let same = last.is_some_and(|last| last.errand == asked);
            assert_eq!(offer.trouble.is_some(), same, "{row}: the reason stays until an attempt succeeds");
        }
    }
}
