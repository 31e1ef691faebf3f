//! The masters that may form this cluster: those of its first generation, or a proven correction of them.
//!
//! Unanimity is worth nothing once the set changes that has to agree. As long as the manifest says `genesis` a cluster
//! may exist that this master knows nothing of: its disk was wiped, or it is new. If its other masters had been
//! replaced in the meantime, the new set would be unanimous, and would form a second cluster beside the living data of
//! the first. So each master notes the masters of generation 1 when it takes part in it, and attests them. A later
//! generation may form the cluster only if one of its masters vouches that they are the same; where no master knows,
//! none forms the cluster.

use quorate_base::ident::{Generation, NodeName};
use quorate_model::manifest::EtcdPhase;
use quorate_model::quorum::quorum;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Every master of one generation and its address.
pub type Masters = BTreeMap<NodeName, IpAddr>;

/// This master's knowledge of the first generation's masters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "camelCase")]
pub enum InitialMembers {
    /// It took no part in it, or was wiped since.
    #[default]
    NotSeen,
    /// It took part in it; these were its masters.
    Of {
        /// Every master and its address.
        masters: Masters,
    },
    /// Its note cannot be read.
    Unknown {
        /// The error, as text.
        why: String,
    },
}

impl InitialMembers {
    /// Returns whether there is no note.
    pub fn is_not_seen(&self) -> bool {
        *self == InitialMembers::NotSeen
    }
}

/// The answer to whether the masters of a manifest may form its cluster, by what one master knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Vouch {
    /// They are those of the first generation.
    Same,
    /// They differ, and may be a correction: [`is_correction`] decides.
    Changed,
    /// This master does not know.
    Unknown,
    /// They are not, or what it knows cannot be read.
    Against {
        /// In words that follow "it" or the name of a master.
        why: String,
    },
}

/// Returns what `formers` say about `masters` forming the cluster in `generation`.
pub fn vouch(formers: &InitialMembers, generation: Generation, masters: &Masters) -> Vouch {
    match formers {
        InitialMembers::Unknown { why } => Vouch::Against { why: why.clone() },
        InitialMembers::Of { masters: first } if first == masters => Vouch::Same,
        InitialMembers::Of { masters: first } if generation > FIRST && first.len() == masters.len() => Vouch::Changed,
        InitialMembers::Of { masters: first } => {
            Vouch::Against { why: format!("has recorded {} as the bootstrap masters", in_words(first)) }
        }
        InitialMembers::NotSeen if generation == FIRST => Vouch::Same,
        InitialMembers::NotSeen => Vouch::Unknown,
    }
}

/// Returns whether `masters` are the machines of `first` with corrected names or addresses. If those machines have no
/// marker, `first` cannot have committed. A machine counts if it `has_note` of `first` or keeps its address.
///
/// A minority may count by name alone, because the typing error may be found before they are installed. That holds in
/// generation 2 only: later, other machines may have formed the cluster under those names.
pub fn is_correction(
    first: &Masters,
    generation: Generation,
    masters: &Masters,
    has_note: impl Fn(&NodeName) -> bool,
) -> bool {
    let (proven, rest): (Vec<_>, Vec<_>) =
        masters.iter().partition(|(name, address)| has_note(name) || first.values().any(|was| was == *address));
    proven.len() >= quorum(first.len())
        && rest.iter().all(|(name, _)| generation.0 == FIRST.0 + 1 && first.contains_key(name))
}

/// Returns whether a master with this manifest has yet to note who forms its cluster.
pub fn is_to_be_noted(formers: &InitialMembers, phase: &EtcdPhase, generation: Generation) -> bool {
    *formers == InitialMembers::NotSeen && *phase == EtcdPhase::Genesis && generation == FIRST
}

/// Returns the masters in words, for example `m1 (10.0.0.1) and m2 (10.0.0.2)`.
pub fn in_words(masters: &Masters) -> String {
    let mut each: Vec<_> = masters.iter().map(|(name, address)| format!("{name} ({address})")).collect();
    let last = each.pop().unwrap_or_default();
    if each.is_empty() { last } else { format!("{} and {last}", each.join(", ")) }
}

/// The generation whose masters form the cluster.
const FIRST: Generation = Generation(1);

/// The way out when the masters changed before the cluster was formed, or may have.
pub const WAY_OUT: &str = "if the cluster exists, write 'formed' with its 'clusterId' ('quorate status' on a master \
                           that runs it) in place of 'phase: genesis'; if it was never formed, run \
                           'quorate etcd reset --yes' on every master";

#[cfg(test)]
mod tests {
    use super::*;

    fn masters(numbers: &[u8]) -> Masters {
        let master = |number: &u8| (format!("m{number}").parse().unwrap(), IpAddr::from([10, 0, 0, *number]));
        numbers.iter().map(master).collect()
    }

    #[test]
    fn only_the_masters_of_the_first_generation_are_vouched_for() {
        let of = |numbers| InitialMembers::Of { masters: masters(numbers) };
        let word =
            |formers: &InitialMembers, generation| match vouch(formers, Generation(generation), &masters(&[1, 2, 3])) {
                Vouch::Same => "same",
                Vouch::Changed => "changed",
                Vouch::Unknown => "unknown",
                Vouch::Against { .. } => "against",
            };
        let unreadable = InitialMembers::Unknown { why: "torn".into() };
        let table = [
            (InitialMembers::NotSeen, 1, "same"),
            (InitialMembers::NotSeen, 2, "unknown"),
            (of(&[1, 2, 3]), 1, "same"),
            (of(&[1, 2, 3]), 9, "same"),
            (of(&[1, 2, 4]), 2, "changed"),
            (of(&[1, 2]), 2, "against"),
            (of(&[1, 2]), 1, "against"),
            (unreadable.clone(), 1, "against"),
        ];
        for (formers, generation, expected) in table {
            assert_eq!(word(&formers, generation), expected, "{formers:?} {generation}");
        }
        assert!(is_to_be_noted(&InitialMembers::NotSeen, &EtcdPhase::Genesis, Generation(1)));
        for (formers, phase, generation) in [
            (InitialMembers::NotSeen, EtcdPhase::Genesis, 2),
            (InitialMembers::NotSeen, EtcdPhase::Formed { cluster_id: 1 }, 1),
            (of(&[1, 2, 4]), EtcdPhase::Genesis, 1),
            (unreadable, EtcdPhase::Genesis, 1),
        ] {
            assert!(!is_to_be_noted(&formers, &phase, Generation(generation)), "{formers:?}");
        }
    }
}
