//! The latest manifest that names an etcd cluster as the current one. Of two etcd clusters under one VIP, the one with
//! the later edition keeps it (spec/vrrp.md, Incarnations).

use super::{EtcdPhase, Manifest};
use jiff::Timestamp;
use quorate_base::ident::Generation;
use serde::{Deserialize, Serialize};

/// The age of a manifest. The date comes first, because a recovery drafted from an old file repeats a generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Edition {
    /// `metadata.issuedAt`.
    pub issued_at: Timestamp,
    /// `metadata.generation`.
    pub generation: Generation,
}

/// Returns the edition of the etcd cluster `own`, from the manifests that a master has `accepted`, oldest first.
///
/// A recovery order names the cluster that comes of it, whose id it cannot know. So it names any cluster that no
/// manifest has mentioned so far.
pub fn of<'a>(own: u64, accepted: impl IntoIterator<Item = &'a Manifest>) -> Option<Edition> {
    let (mut named, mut genesis, mut is_mentioned) = (None, None, false);
    for manifest in accepted {
        let edition = Some(Edition { issued_at: manifest.issued_at, generation: manifest.generation });
        match &manifest.etcd {
            EtcdPhase::Genesis => genesis = genesis.max(edition),
            EtcdPhase::Formed { cluster_id } if *cluster_id == own => {
                (named, is_mentioned) = (named.max(edition), true)
            }
            EtcdPhase::Formed { .. } => is_mentioned |= manifest.follows == Some(own),
            EtcdPhase::Recovery(order) if order.lost == own || is_mentioned => is_mentioned = true,
            EtcdPhase::Recovery(_) => named = named.max(edition),
        }
    }
    named.or(genesis)
}

#[cfg(test)]
mod tests {
    use super::super::{Recovery, parse};
    use super::*;

    /// Returns the generation that names `own`. Each word is one generation: `g` is genesis, `f1` names cluster 1,
    /// `f21` names 2 and follows 1, and `r1` gives 1 up.
    fn named(own: u64, story: &str) -> Option<u64> {
        let text = include_str!("../../../spec/examples/three-masters.yaml");
        let first = parse::parse("manifest.yaml", text.as_bytes()).unwrap().manifest;
        let accepted = story.split(' ').zip(1..).map(|(word, generation)| {
            let id = |at: usize| word.get(at..=at).map(|digit| digit.parse::<u64>().unwrap());
            let etcd = match &word[..1] {
                "g" => EtcdPhase::Genesis,
                "f" => EtcdPhase::Formed { cluster_id: id(1).unwrap() },
                _ => EtcdPhase::Recovery(Recovery {
                    lost: id(1).unwrap(),
                    from: "m2".parse().unwrap(),
                    snapshot: None,
                    backup: None,
                    instead_of: None,
                    expires_at: Timestamp::MAX,
                    discards: None,
                }),
            };
            Manifest { generation: Generation(generation), etcd, follows: id(2), ..first.clone() }
        });
        of(own, &accepted.collect::<Vec<_>>()).map(|edition| edition.generation.0)
    }

    #[test]
    fn only_the_current_cluster_gets_the_latest_edition() {
        for (what, story, editions) in [
            ("a new cluster", "g g", [Some(2), Some(2), Some(2)]),
            ("a recovery", "g f1 r1", [Some(2), Some(3), Some(3)]),
            ("a recovery before the seal", "g r1", [Some(1), Some(2), Some(2)]),
            ("a sealed recovery", "f1 r1 f21 f21", [Some(1), Some(4), Some(2)]),
            ("a cancelled recovery", "f1 r1 f1", [Some(3), Some(2), Some(2)]),
            ("a second recovery", "f1 r1 r2", [Some(1), Some(2), Some(3)]),
            ("the first order was missed", "g f21 r2", [Some(1), Some(2), Some(3)]),
            ("a new disk", "f21", [None, Some(1), None]),
        ] {
            assert_eq!([1, 2, 3].map(|own| named(own, story)), editions, "{what}");
        }
    }

    #[test]
    fn the_date_counts_before_the_generation() {
        let edition = |second, generation| Edition {
            issued_at: Timestamp::from_second(second).unwrap(),
            generation: Generation(generation),
        };
        assert!(edition(2, 1) > edition(1, 9) && edition(2, 2) > edition(2, 1));
    }
}
