//! The comparison of the members' data: their hashes at one revision, compared. Pure.

use super::advice::Advice;
use quorate_base::code::Code;
use serde::{Deserialize, Serialize};

/// The hash of a member's keys at one revision. Comparable with another one only behind the same compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Hash {
    /// CRC-32 over all keys and their history up to the revision.
    pub hash: u32,
    /// The revision up to which the history has been given up.
    pub compacted: i64,
}

/// The result of comparing the members' hashes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "camelCase")]
pub enum Comparison {
    /// All that told one hold the same.
    Alike {
        /// The number of members that hold the same data.
        members: usize,
    },
    /// Some differ from the others.
    Differ {
        /// Those outside the largest group of equal ones; all where no group is a majority of all members.
        odd: Vec<String>,
        /// True when a majority of all members agrees.
        agreed: bool,
    },
    /// Too few told one that can be compared.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// Compares what each member told at one revision, by name. Only hashes behind the same compaction are compared: etcd
/// hashes what is left of the history.
pub fn compare(told: &[(String, Result<Hash, String>)]) -> Comparison {
    let hashes: Vec<(&str, Hash)> =
        told.iter().filter_map(|(name, hash)| Some((name.as_str(), *hash.as_ref().ok()?))).collect();
    let comparable = |compacted: i64| hashes.iter().filter(move |(_, hash)| hash.compacted == compacted);
    let Some(compacted) = hashes.iter().map(|(_, hash)| hash.compacted).max_by_key(|it| comparable(*it).count()) else {
        let why = told.iter().find_map(|(name, hash)| Some(format!("{name}: {}", hash.as_ref().err()?)));
        return Comparison::Unknown { why: why.unwrap_or_else(|| "there is no member".into()) };
    };
    let compared: Vec<_> = comparable(compacted).collect();
    if compared.len() < 2 {
        let why = "fewer than two members reported a hash for the same compaction; try again in a moment";
        return Comparison::Unknown { why: why.into() };
    }
    let like = |wanted: u32| compared.iter().filter(move |(_, hash)| hash.hash == wanted).count();
    let most = compared.iter().map(|(_, hash)| hash.hash).max_by_key(|hash| like(*hash)).unwrap_or_default();
    if like(most) == compared.len() {
        return Comparison::Alike { members: compared.len() };
    }
    let agreed = like(most) * 2 > told.len();
    let is_odd = |hash: &Hash| !agreed || hash.hash != most;
    let odd = compared.iter().filter(|(_, hash)| is_odd(hash)).map(|(name, _)| (*name).to_owned()).collect();
    Comparison::Differ { odd, agreed }
}

/// The largest database that is hashed unasked. A member applies no writes while it hashes: about 0.1 s at this size.
pub const MOST_HASHED_BYTES: u64 = 128 << 20;

/// Between two comparisons: each reads the whole of every database.
const EVERY_S: u64 = 24 * 3600;
/// The first master compares an hour after its boot, the next ones later: not all at once.
const FIRST_AFTER_S: u64 = 3600;
const SPREAD_S: u64 = 20 * 60;

/// Returns whether the master in `seat` of the manifest compares now, `now_s` seconds into its boot, after it did so at
/// `last_s`.
pub fn is_due(now_s: u64, last_s: Option<u64>, seat: usize) -> bool {
    let seat = u64::try_from(seat).unwrap_or_default();
    match last_s {
        Some(last_s) => now_s.saturating_sub(last_s) >= EVERY_S,
        None => now_s >= FIRST_AFTER_S + seat.saturating_mul(SPREAD_S),
    }
}

impl Comparison {
    /// Returns what whoever looks after the cluster should know of it, and what to do.
    pub fn advice(&self) -> Option<Advice> {
        match self {
            Comparison::Alike { .. } | Comparison::Unknown { .. } => None,
            Comparison::Differ { odd, agreed: true } => Some(Advice {
                code: Code::DataDiffers,
                what: format!("the data of {} differs from that of the other members", odd.join(", ")),
                remedy: "wait: if all run the same etcd version, that master compares again at its next run and then \
                     copies the others' data ('quorate etcd hash' compares now)"
                    .into(),
            }),
            Comparison::Differ { odd, agreed: false } => Some(Advice {
                code: Code::DataDiffers,
                what: format!("the data of {} differ, and no majority agrees", odd.join(", ")),
                remedy: "change nothing, and run 'quorate etcd snapshot FILE' on each master".into(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(hashes: &[Option<(u32, i64)>]) -> Vec<(String, Result<Hash, String>)> {
        let hash = |hash: &Option<(u32, i64)>| {
            hash.map(|(hash, compacted)| Hash { hash, compacted }).ok_or_else(|| "no answer".to_owned())
        };
        hashes.iter().zip(1..).map(|(it, number)| (format!("m{number}"), hash(it))).collect()
    }

    #[test]
    fn hashes_are_compared_once_a_day_and_not_by_all_masters_at_once() {
        let table = [
            (0, None, 0, false),
            (3600, None, 0, true),
            (3600, None, 1, false),
            (4800, None, 1, true),
            (6000, None, 2, true),
            (4000, Some(3600), 0, false),
            (3600 + 86_399, Some(3600), 0, false),
            (3600 + 86_400, Some(3600), 0, true),
            // A note of another boot.
            (10, Some(500_000), 0, false),
        ];
        for (now_s, last_s, seat, due) in table {
            assert_eq!(is_due(now_s, last_s, seat), due, "{now_s} {last_s:?} {seat}");
        }
    }

    #[test]
    fn members_differ_only_where_hashes_of_one_history_do() {
        let differ =
            |odd: &[&str], agreed| Comparison::Differ { odd: odd.iter().map(|it| (*it).to_owned()).collect(), agreed };
        let alike = |members| Comparison::Alike { members };
        let table = [
            (vec![Some((7, 1)), Some((7, 1)), Some((7, 1))], alike(3)),
            (vec![Some((7, 1)), Some((7, 1)), None], alike(2)),
            (vec![Some((7, 1)), Some((7, 1)), Some((8, 1))], differ(&["m3"], true)),
            (vec![Some((8, 1)), Some((7, 1)), Some((7, 1))], differ(&["m1"], true)),
            // One against one: which of them is wrong only a third could say.
            (vec![Some((7, 1)), Some((8, 1)), None], differ(&["m1", "m2"], false)),
            (vec![Some((7, 1)), Some((8, 1)), Some((9, 1))], differ(&["m1", "m2", "m3"], false)),
            // A compaction is under way: another history is no other data.
            (vec![Some((7, 1)), Some((7, 1)), Some((8, 2))], alike(2)),
            (vec![Some((7, 1)), Some((7, 1)), None, None, Some((8, 1))], differ(&["m1", "m2", "m5"], false)),
        ];
        for (hashes, expected) in table {
            assert_eq!(compare(&told(&hashes)), expected, "{hashes:?}");
        }
        assert!(differ(&["m3"], true).advice().unwrap().what.starts_with("the data of m3 differs from"));
        assert!(differ(&["m1", "m2"], false).advice().unwrap().remedy.contains("change nothing"));
        assert_eq!(alike(3).advice(), None);
        for unknown in [vec![], vec![None, None], vec![Some((7, 1)), None, None], vec![Some((7, 1)), Some((7, 2))]] {
            assert!(matches!(compare(&told(&unknown)), Comparison::Unknown { .. }), "{unknown:?}");
        }
    }
}
