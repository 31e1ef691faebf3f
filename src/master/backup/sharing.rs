//! Notices a store that the masters do not share, such as a local disk that each has mounted at the same place.

use super::State;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::NodeName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The time after which every client of a file server sees a new file. NFS caches a directory for a minute.
const SEEN_WITHIN: SignedDuration = SignedDuration::from_mins(3);

/// The newest backup that a master has seen in a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Sighting {
    store: String,
    taken_at: Timestamp,
    proven_at: Timestamp,
}

/// The part of a notice that is read here.
#[derive(Deserialize)]
struct Notice {
    backup: Sighting,
}

impl Sighting {
    /// Returns what a master with this `state` tells the others.
    pub fn of(state: &State) -> Option<Self> {
        let newest = state.newest.as_ref().filter(|_| !state.is_local)?;
        Some(Self { store: state.store.clone(), taken_at: newest.taken_at, proven_at: newest.proven_at? })
    }
}

/// Returns a master whose notice names a newer backup than the look at the store in `own` has found.
pub fn stranger(own: &State, notices: BTreeMap<NodeName, Vec<u8>>) -> Option<NodeName> {
    let is_unseen = |Notice { backup }| {
        backup.store == own.store
            && own.newest.as_ref().is_none_or(|it| it.taken_at < backup.taken_at)
            && own.at.duration_since(backup.proven_at) > SEEN_WITHIN
    };
    notices.into_iter().find(|(_, text)| serde_json::from_slice(text).is_ok_and(is_unseen)).map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::{Backup, Store};
    use serde_json::json;

    #[test]
    fn only_an_older_backup_in_the_same_store_that_is_missing_here_counts() {
        let backup = Backup { to: Store::Directory("/mnt/backup".into()), ..Backup::default() };
        let own = State::new(&backup, "2027-01-09T12:00:00Z".parse().unwrap());
        let finds = |store: &str, at: &str| {
            let notice = json!({ "backup": { "store": store, "takenAt": at, "provenAt": at } });
            stranger(&own, [("m2".parse().unwrap(), notice.to_string().into_bytes())].into()).is_some()
        };
        assert!(finds("/mnt/backup", "2027-01-09T11:50:00Z"));
        assert!(!finds("/mnt/backup", "2027-01-09T11:59:00Z"), "a cache may still hide it");
        assert!(!finds("/mnt/other", "2027-01-09T11:50:00Z"), "that master has another generation");
    }
}
