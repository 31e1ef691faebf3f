//! The recoveries of the same cluster that this host accepted before the directive in force.
//!
//! Two directives that name two masters make two clusters of one, so the second has to end the first (`insteadOf`).
//! [`succession`](super::succession) compares a directive with the manifest before it; here it is compared with
//! everything that this host ever accepted. A host that accepted nothing before it, because it is new or was wiped,
//! cannot know of the first: where no master knows, none begins one.

use super::{EtcdPhase, Manifest, Recovery};
use quorate_base::ident::{Generation, NodeName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The knowledge of this host about recoveries before the one in force.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Earlier {
    /// The manifest in force asks for none of this master, so nothing was looked up.
    #[default]
    NotAsked,
    /// No other recovery of the cluster may be under way.
    Clear,
    /// The same, and the lost cluster came after these. A master that still runs one has not recovered it.
    After(Vec<u64>),
    /// This host accepted nothing before the directive.
    Nothing,
    /// Another master was asked, and no directive since ended that.
    From {
        /// In which generation.
        generation: Generation,
        /// That master.
        master: NodeName,
    },
    /// The manifest accepted before cannot be read.
    Unknown {
        /// The reason, in one line.
        why: String,
    },
}

/// Returns what the generations `before` one that holds `order` say, in the order in which they were signed.
pub fn judge<'a>(before: impl IntoIterator<Item = &'a Manifest>, order: &Recovery) -> Earlier {
    let mut known = false;
    let mut open: Option<(Generation, &NodeName)> = None;
    let ends = |later: &Recovery, first: &NodeName| later.from == *first || later.instead_of.as_ref() == Some(first);
    let mut clusters = BTreeSet::new();
    for manifest in before {
        clusters.extend(manifest.follows);
        clusters.extend(if let EtcdPhase::Formed { cluster_id } = manifest.etcd { Some(cluster_id) } else { None });
        match &manifest.etcd {
            EtcdPhase::Recovery(first) if first.lost == order.lost => {
                // Whoever signed 'insteadOf' knew of the one before.
                known |= first.instead_of.is_some() || first.from != order.from;
                if open.is_none_or(|(_, master)| ends(first, master)) {
                    open = Some((manifest.generation, &first.from));
                }
            }
            EtcdPhase::Genesis | EtcdPhase::Formed { .. } | EtcdPhase::Recovery(_) => known = true,
        }
    }
    clusters.remove(&order.lost);
    match open {
        Some((generation, master)) if !ends(order, master) => Earlier::From { generation, master: master.clone() },
        _ if !clusters.is_empty() => Earlier::After(clusters.into_iter().collect()),
        _ if known || order.instead_of.is_some() => Earlier::Clear,
        _ => Earlier::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::super::succession;
    use super::*;

    const LOST: u64 = 7;

    fn order(from: &str, instead_of: Option<&str>) -> Recovery {
        Recovery {
            lost: LOST,
            from: from.parse().unwrap(),
            snapshot: None,
            backup: None,
            instead_of: instead_of.map(|name| name.parse().unwrap()),
            discards: None,
            expires_at: jiff::Timestamp::MAX,
        }
    }

    fn manifest(generation: u64, etcd: EtcdPhase) -> Manifest {
        let text = include_str!("../../../spec/examples/three-masters.yaml");
        let manifest = super::super::parse::parse("manifest.yaml", text.as_bytes()).unwrap().manifest;
        Manifest { generation: Generation(generation), etcd, ..manifest }
    }

    fn recovery(generation: u64, from: &str, instead_of: Option<&str>) -> Manifest {
        manifest(generation, EtcdPhase::Recovery(order(from, instead_of)))
    }

    fn formed(generation: u64, cluster_id: u64) -> Manifest {
        manifest(generation, EtcdPhase::Formed { cluster_id })
    }

    #[test]
    fn a_recovery_is_held_against_everything_that_was_accepted_before_it() {
        let m2 = |generation| Earlier::From { generation: Generation(generation), master: "m2".parse().unwrap() };
        let table: [(&str, Vec<Manifest>, Recovery, Earlier); 13] = [
            ("a later cluster", vec![formed(1, 5), formed(4, LOST)], order("m1", None), Earlier::After(vec![5])),
            ("a new or wiped host", vec![], order("m1", None), Earlier::Nothing),
            ("who signed knew of the other one", vec![], order("m1", Some("m2")), Earlier::Clear),
            ("the cluster before its loss", vec![formed(1, LOST)], order("m1", None), Earlier::Clear),
            ("before the cluster was sealed", vec![manifest(1, EtcdPhase::Genesis)], order("m1", None), Earlier::Clear),
            ("only the same directive before", vec![recovery(1, "m1", None)], order("m1", None), Earlier::Nothing),
            ("another master", vec![formed(1, LOST), recovery(2, "m2", None)], order("m1", None), m2(2)),
            ("ended", vec![recovery(2, "m2", None)], order("m1", Some("m2")), Earlier::Clear),
            ("another one is ended", vec![recovery(2, "m2", None)], order("m1", Some("m3")), m2(2)),
            (
                "a generation in between that takes the loss back ends no recovery",
                vec![recovery(2, "m2", None), formed(3, LOST)],
                order("m1", None),
                m2(2),
            ),
            (
                "signed again does not make it known",
                vec![recovery(2, "m2", None), formed(3, LOST), recovery(4, "m1", None)],
                order("m1", None),
                m2(2),
            ),
            (
                "back to the first by a directive that ends the second",
                vec![recovery(2, "m2", None), recovery(3, "m1", Some("m2"))],
                order("m2", Some("m1")),
                Earlier::Clear,
            ),
            (
                "of another cluster",
                vec![recovery(2, "m2", None)],
                Recovery { lost: 8, ..order("m1", None) },
                Earlier::Clear,
            ),
        ];
        for (name, before, order, expected) in table {
            assert_eq!(judge(&before, &order), expected, "{name}");
        }
    }

    /// Every sequence of four generations, and for each of two masters every choice of those that reached it and of the
    /// moment in which its disk was wiped: whoever begins second does so by a directive that ends the first.
    #[test]
    fn no_two_masters_begin_to_recover_one_cluster_unless_the_second_directive_ends_the_first() {
        let kinds: [fn(u64) -> Manifest; 5] = [
            |generation| formed(generation, LOST),
            |generation| recovery(generation, "m1", None),
            |generation| recovery(generation, "m2", None),
            |generation| recovery(generation, "m1", Some("m2")),
            |generation| recovery(generation, "m2", Some("m1")),
        ];
        const GENERATIONS: u32 = 4;
        // Each kind at each place, and whether one of them may follow another.
        let place = |at: u32| kinds.len() * usize::try_from(at).unwrap();
        let all: Vec<Manifest> = (0..GENERATIONS).flat_map(|at| kinds.map(|kind| kind(u64::from(at) + 1))).collect();
        let may: Vec<Vec<bool>> = all
            .iter()
            .map(|before| all.iter().map(|after| succession::judge(before, after).is_ok()).collect())
            .collect();
        let (mut both, mut excused) = (0, 0);
        for choice in 0..kinds.len().pow(GENERATIONS) {
            let chosen: Vec<usize> =
                (0..GENERATIONS).map(|at| place(at) + choice / kinds.len().pow(at) % kinds.len()).collect();
            let signed: Vec<&Manifest> = chosen.iter().map(|at| &all[*at]).collect();
            let follows = |before: usize, after: usize| may[chosen[before]][chosen[after]];
            let runs: Vec<Run> =
                ["m1", "m2"].iter().flat_map(|me| every_run(&signed, &me.parse().unwrap(), &follows)).collect();
            for first in &runs {
                for second in &runs {
                    if first.begun >= second.begun || first.me == second.me {
                        continue;
                    }
                    both += 1;
                    // It may have been signed again since, without those words.
                    let ends = |at: &usize| {
                        matches!(&signed[*at].etcd, EtcdPhase::Recovery(order)
                            if order.from == second.me && order.instead_of.as_ref() == Some(&first.me))
                    };
                    if second.remembered.iter().chain([&second.begun]).filter(|at| **at > first.begun).any(ends) {
                        continue;
                    }
                    // A signature in between says that the lost cluster goes on, and the second master remembers no
                    // more than that.
                    let takes_back = |at: usize| signed[at].etcd == EtcdPhase::Formed { cluster_id: LOST };
                    let forgot = !second.remembered.contains(&first.begun);
                    assert!(
                        forgot && second.remembered.iter().any(|at| takes_back(*at)),
                        "{first:?} {second:?} {:?}",
                        signed.iter().map(|one| &one.etcd).collect::<Vec<_>>()
                    );
                    excused += 1;
                }
            }
        }
        assert!(both > 1000 && excused > 0, "{both} {excused}");
    }

    /// One way in which a master may come to begin a recovery.
    #[derive(Debug)]
    struct Run {
        me: NodeName,
        /// The place of the directive by which it begins.
        begun: usize,
        /// The places of what it accepted before, and remembers.
        remembered: Vec<usize>,
    }

    fn every_run(signed: &[&Manifest], me: &NodeName, follows: &dyn Fn(usize, usize) -> bool) -> Vec<Run> {
        let mut runs = Vec::new();
        for reached in 0..1_usize << signed.len() {
            for wiped_before in 0..signed.len() {
                let mut remembered: Vec<usize> = Vec::new();
                for (at, manifest) in signed.iter().enumerate().filter(|(at, _)| reached >> at & 1 == 1) {
                    if at >= wiped_before {
                        remembered.retain(|before| *before >= wiped_before);
                    }
                    if remembered.last().is_some_and(|before| !follows(*before, at)) {
                        continue;
                    }
                    if let EtcdPhase::Recovery(order) = &manifest.etcd
                        && order.from == *me
                        && judge(remembered.iter().map(|before| signed[*before]), order) == Earlier::Clear
                    {
                        runs.push(Run { me: me.clone(), begun: at, remembered: remembered.clone() });
                    }
                    remembered.push(at);
                }
            }
        }
        runs
    }
}
