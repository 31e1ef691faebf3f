//! May this manifest follow the one in force? What `quorate check --against` says on the workstation and what a host
//! says at the drop, from one function.

use super::{EtcdPhase, Manifest, Recovery};
use crate::quorum::membership::{Succession, judge_transition};
use crate::trust::rollback::{self, Admission, Least};
use quorate_base::ident::{Generation, NodeName};

/// The file name of a master's membership marker. Where it exists, [`judge_bootstrapped`] applies.
pub const MARKER: &str = "member.json";

/// The reason why a manifest may not follow the one in force.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SuccessionError {
    /// The masters change in a way that could cost the quorum.
    #[error("{why}; {instead}")]
    Masters {
        /// The cost, in words.
        why: String,
        /// The act to do instead.
        instead: String,
    },
    /// The etcd cluster exists, and the new manifest says that it does not.
    #[error(
        "the etcd cluster {formed:016x} exists and 'etcd' says 'phase: genesis', which would allow forming a second \
         one over its data; keep 'formed: {{ clusterId: \"{formed:016x}\" }}'"
    )]
    GenesisAgain {
        /// The cluster that exists.
        formed: u64,
    },
    /// The etcd cluster exists, and the new manifest names another.
    #[error(
        "the etcd cluster is {formed:016x} and 'etcd' names {named:016x}; a cluster's id never changes: keep \
         'formed: {{ clusterId: \"{formed:016x}\" }}'. 'quorate fetch' gets the manifest in force"
    )]
    OtherEtcd {
        /// The cluster that exists.
        formed: u64,
        /// The one that is named.
        named: u64,
    },
    /// It gives up an etcd cluster that is not the one in force.
    #[error(
        "the etcd cluster is {formed:016x} and 'recovery' gives up {lost:016x}; run 'quorate fetch', and if \
         the quorum is lost, 'quorate recover'"
    )]
    OtherLost {
        /// The cluster that exists.
        formed: u64,
        /// The one that is given up.
        lost: u64,
    },
    /// A recovery of the same cluster from another master may be under way.
    #[error(
        "a recovery of etcd cluster {lost:016x} from '{from}' is in force and may be under way: two clusters would come out \
         of one; keep 'from: {from}', or, if '{from}' is destroyed or what it restored is to be given up, add 'insteadOf: {from}'"
    )]
    RecoveryUnderWay {
        /// The cluster that is given up.
        lost: u64,
        /// The master that is named by the one in force.
        from: NodeName,
    },
    /// Generations were not seen here, and one of them may have begun another recovery.
    #[error(
        "it gives up an etcd cluster, and generations {first} to {last} were not seen here: one of them may have begun a \
         recovery from another master; drop generation {first} here first, or name that master in 'insteadOf'"
    )]
    RecoveryUnseen {
        /// The first one.
        first: Generation,
        /// The last one.
        last: Generation,
    },
    /// A machine that holds one master's etcd data would become another master.
    #[error(
        "'{is}' gets the identity of '{was}', and that machine holds the etcd member of '{was}'; keep the identities, or \
         replace '{was}' in one generation and reuse its machine in the next"
    )]
    IdentityTaken {
        /// The master that the machine was.
        was: NodeName,
        /// The master that it would be.
        is: NodeName,
    },
    /// A server would keep Kubernetes' keys as the arbiter, or the arbiter would become a server.
    #[error("the role of '{0}' changes; keep it, or replace its entry by a master with another name and identity")]
    RoleChanged(NodeName),
    /// It says which manifest it replaces, and that is not the one in force.
    #[error(
        "'supersedes' names {named}, in force is {in_force}; the manifest was changed in between: start from that one"
    )]
    Supersedes {
        /// Short digest of what it wants to replace.
        named: String,
        /// Short digest of what it would replace.
        in_force: String,
    },
}

/// Does what [`judge`] does on a host that has refuted the cluster id of `before`, and runs the cluster `kept`.
///
/// # Errors
/// As [`judge`].
pub fn judge_keeping(before: &Manifest, after: &Manifest, kept: Option<u64>) -> Result<(), SuccessionError> {
    judge(before, after).or_else(|error| match kept {
        Some(cluster_id) => judge(&Manifest { etcd: EtcdPhase::Formed { cluster_id }, ..before.clone() }, after),
        None => Err(error),
    })
}

/// Judges whether `after` may follow `before`. Which generation may follow which is `trust::rollback`'s question.
///
/// # Errors
/// Names the first rule it breaks, the gravest first.
pub fn judge(before: &Manifest, after: &Manifest) -> Result<(), SuccessionError> {
    match (&before.etcd, &after.etcd) {
        (EtcdPhase::Formed { cluster_id }, EtcdPhase::Genesis) => {
            return Err(SuccessionError::GenesisAgain { formed: *cluster_id });
        }
        // It was recovered while this host was away; the manifest in between was never seen here.
        (EtcdPhase::Formed { cluster_id: formed }, EtcdPhase::Formed { .. }) if after.follows == Some(*formed) => {}
        // 'follows' names only the last of several recoveries, and each took a generation that this host has missed.
        (EtcdPhase::Formed { .. }, EtcdPhase::Formed { .. })
            if after.follows.is_some()
                && after.follows != before.follows
                && after.generation.0.saturating_sub(before.generation.0) > 2 => {}
        (EtcdPhase::Formed { cluster_id: formed }, EtcdPhase::Formed { cluster_id: named }) if formed != named => {
            return Err(SuccessionError::OtherEtcd { formed: *formed, named: *named });
        }
        // The same master decides by its own marker whether it has begun, also with other data to restore.
        (EtcdPhase::Recovery(first), EtcdPhase::Recovery(second))
            if first.lost == second.lost
                && first.from != second.from
                && second.instead_of.as_ref() != Some(&first.from) =>
        {
            return Err(SuccessionError::RecoveryUnderWay { lost: first.lost, from: first.from.clone() });
        }
        (EtcdPhase::Recovery(recovery), EtcdPhase::Genesis) => {
            return Err(SuccessionError::GenesisAgain { formed: recovery.lost });
        }
        // After a gap, it may give up a cluster that came from a recovery which this host has missed.
        (EtcdPhase::Formed { cluster_id: formed }, EtcdPhase::Recovery(Recovery { lost, .. }))
            if formed != lost && after.generation.0.saturating_sub(before.generation.0) <= 2 =>
        {
            return Err(SuccessionError::OtherLost { formed: *formed, lost: *lost });
        }
        // After a recovery the cluster has an id that no manifest could know: the hosts compare it with what they run.
        _ => {}
    }
    // Also where the same master is named before and after: one in between may have asked another.
    if let EtcdPhase::Recovery(Recovery { instead_of: None, .. }) = &after.etcd
        && before.generation.0.saturating_add(1) < after.generation.0
    {
        let first = Generation(before.generation.0.saturating_add(1));
        return Err(SuccessionError::RecoveryUnseen { first, last: Generation(after.generation.0 - 1) });
    }
    if changes_running_cluster(before, after) {
        judge_masters(before, after)?;
    } else if matches!(after.etcd, EtcdPhase::Recovery(_)) {
        judge_roles(before, after)?;
    }
    // A host that was away sees a later manifest than the one that is superseded; it cannot tell.
    let next = after.generation.0 == before.generation.0.saturating_add(1);
    match after.supersedes {
        Some(named) if next && named != before.digest => {
            Err(SuccessionError::Supersedes { named: named.short(), in_force: before.digest.short() })
        }
        _ => Ok(()),
    }
}

/// Returns whether the masters of `after` have to be reached from those of `before`, one member at a time.
fn changes_running_cluster(before: &Manifest, after: &Manifest) -> bool {
    match (&before.etcd, &after.etcd) {
        // A recovery builds a new member list, and so does a bootstrap.
        (_, EtcdPhase::Recovery(_) | EtcdPhase::Genesis) => false,
        // A recovery that is called off returns to the masters before it.
        (EtcdPhase::Recovery(order), EtcdPhase::Formed { cluster_id }) => order.lost != *cluster_id,
        // A new id means that this host missed a recovery.
        (EtcdPhase::Formed { cluster_id: was }, EtcdPhase::Formed { cluster_id: is }) => was == is,
        (EtcdPhase::Genesis, EtcdPhase::Formed { .. }) => after.follows.is_none(),
    }
}

fn judge_masters(before: &Manifest, after: &Manifest) -> Result<(), SuccessionError> {
    let (from, to) = (before.seats(), after.seats());
    if let Succession::Refused { why, instead } =
        judge_transition((before.generation, &from), (after.generation, &to), &after.acknowledged)
    {
        return Err(SuccessionError::Masters { why, instead });
    }
    let is_next = after.generation.0 == before.generation.0.saturating_add(1);
    for is in after.voters.iter().filter(|is| is_next && before.master(&is.name).is_some()) {
        if let Some(was) = before.voters.iter().find(|was| was.identity == is.identity && was.name != is.name) {
            return Err(SuccessionError::IdentityTaken { was: was.name.clone(), is: is.name.clone() });
        }
    }
    judge_roles(before, after)
}

/// Judges only the next generation: after a gap, a changed role looks like two replacements.
fn judge_roles(before: &Manifest, after: &Manifest) -> Result<(), SuccessionError> {
    let is_next = after.generation.0 == before.generation.0.saturating_add(1);
    if is_next { same_roles(before, after) } else { Ok(()) }
}

fn same_roles(before: &Manifest, after: &Manifest) -> Result<(), SuccessionError> {
    let changed = before.voters.iter().find(|was| {
        after.voters.iter().any(|is| is.role != was.role && (is.name == was.name || is.identity == was.identity))
    });
    changed.map_or(Ok(()), |was| Err(SuccessionError::RoleChanged(was.name.clone())))
}

/// Judges the roles for a workstation. It knows the cluster's `newest` manifest, so a gap hides no replacement.
///
/// # Errors
/// A master of a running cluster changes its role in place.
pub fn keeps_roles(newest: &Manifest, after: &Manifest) -> Result<(), SuccessionError> {
    let is_change = newest.generation < after.generation && changes_running_cluster(newest, after);
    if is_change { same_roles(newest, after) } else { Ok(()) }
}

/// Judges an unsealed manifest on a host that has agreed to a bootstrap, so that the cluster may be running.
///
/// # Errors
/// The masters change in a way that a running cluster cannot follow.
pub fn judge_bootstrapped(before: &Manifest, after: &Manifest) -> Result<(), String> {
    if after.etcd != EtcdPhase::Genesis {
        return Ok(());
    }
    judge_masters(before, after).map_err(|error| {
        format!("{error}. If the cluster has never formed, run 'quorate etcd reset --yes' on every master instead")
    })
}

/// Gives the whole verdict of a host that has `before` in force: the ratchet and the rules above. Trusted by one
/// signature, as most images are; an image that demands two allows larger jumps of the generation.
///
/// # Errors
/// In words, what the host would say.
pub fn follows(before: &Manifest, after: &Manifest) -> Result<(), String> {
    let in_force = before.mark();
    match rollback::admit(Some(&in_force), &after.mark(), Least::default(), 1) {
        Ok(Admission::Same) => Ok(()),
        Ok(Admission::New) => judge(before, after).map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_base::ident::Digest;

    fn manifest(generation: u64, etcd: EtcdPhase) -> Manifest {
        let text = include_str!("../../../spec/examples/three-masters.yaml");
        let manifest = crate::manifest::parse::parse("manifest.yaml", text.as_bytes()).unwrap().manifest;
        Manifest { generation: Generation(generation), etcd, ..manifest }
    }

    #[test]
    fn a_cluster_that_exists_is_never_formed_again() {
        let formed = |cluster_id| EtcdPhase::Formed { cluster_id };
        let genesis = || EtcdPhase::Genesis;
        assert_eq!(judge(&manifest(1, genesis()), &manifest(2, formed(7))), Ok(()));
        assert_eq!(judge(&manifest(1, formed(7)), &manifest(2, formed(7))), Ok(()));
        assert_eq!(
            judge(&manifest(1, formed(7)), &manifest(2, genesis())),
            Err(SuccessionError::GenesisAgain { formed: 7 })
        );
        assert_eq!(
            judge(&manifest(1, formed(7)), &manifest(2, formed(8))).unwrap_err().to_string(),
            "the etcd cluster is 0000000000000007 and 'etcd' names 0000000000000008; a cluster's id never changes: keep \
             'formed: { clusterId: \"0000000000000007\" }'. 'quorate fetch' gets the manifest in force"
        );
    }

    #[test]
    fn a_recovery_gives_up_the_cluster_that_exists_and_is_followed_by_the_new_one() {
        let formed = |cluster_id| EtcdPhase::Formed { cluster_id };
        let recovery = |lost| {
            let from = "m2".parse().unwrap();
            EtcdPhase::Recovery(Recovery {
                lost,
                from,
                snapshot: None,
                backup: None,
                instead_of: None,
                discards: None,
                expires_at: jiff::Timestamp::MAX,
            })
        };
        let genesis = || EtcdPhase::Genesis;
        let table = [
            (formed(7), recovery(7), Ok(())),
            (genesis(), recovery(7), Ok(())),
            (formed(7), recovery(8), Err(SuccessionError::OtherLost { formed: 7, lost: 8 })),
            (recovery(7), formed(8), Ok(())),
            (recovery(7), formed(7), Ok(())),
            (recovery(7), recovery(7), Ok(())),
            (recovery(7), genesis(), Err(SuccessionError::GenesisAgain { formed: 7 })),
        ];
        for (before, after, expected) in table {
            assert_eq!(
                judge(&manifest(1, before.clone()), &manifest(2, after.clone())),
                expected,
                "{before:?} {after:?}"
            );
        }
    }

    #[test]
    fn a_host_that_was_away_during_a_recovery_accepts_the_new_id_when_the_manifest_says_what_it_follows() {
        let sealed = |generation, cluster_id, follows| Manifest {
            follows,
            ..manifest(generation, EtcdPhase::Formed { cluster_id })
        };
        assert_eq!(judge(&sealed(1, 7, None), &sealed(3, 8, Some(7))), Ok(()));
        assert_eq!(judge(&sealed(1, 7, None), &sealed(4, 9, Some(8))), Ok(()), "two recoveries");
        assert!(judge(&sealed(1, 7, Some(6)), &sealed(4, 9, Some(6))).is_err(), "a mistyped id");
        assert!(judge(&sealed(1, 7, None), &sealed(4, 9, None)).is_err());
        for follows in [None, Some(6)] {
            let other = Err(SuccessionError::OtherEtcd { formed: 7, named: 8 });
            assert_eq!(judge(&sealed(1, 7, None), &sealed(3, 8, follows)), other);
        }
    }

    #[test]
    fn what_is_superseded_has_to_be_what_is_in_force_when_that_can_be_told() {
        let before = manifest(1, EtcdPhase::Genesis);
        let mut after = manifest(2, EtcdPhase::Genesis);
        after.supersedes = Some(before.digest);
        assert_eq!(judge(&before, &after), Ok(()));
        after.supersedes = Some(Digest::of(b"another"));
        assert!(matches!(judge(&before, &after), Err(SuccessionError::Supersedes { .. })));
        after.generation = Generation(3);
        assert_eq!(judge(&before, &after), Ok(()), "the one between was not seen");
    }

    #[test]
    fn the_masters_are_judged_by_the_quorum_rules() {
        let formed = || EtcdPhase::Formed { cluster_id: 7 };
        let before = manifest(1, formed());
        let mut after = manifest(2, formed());
        after.voters[0].address = "10.20.0.21".parse().unwrap();
        assert_eq!(judge(&before, &after), Ok(()), "one replacement");
        after.voters[1].address = "10.20.0.22".parse().unwrap();
        assert!(matches!(judge(&before, &after), Err(SuccessionError::Masters { .. })));
    }

    fn renumbered(generation: u64, etcd: EtcdPhase) -> Manifest {
        let mut after = manifest(generation, etcd);
        after.voters.iter_mut().zip(11..).for_each(|(master, host)| master.address = [10, 30, 0, host].into());
        after
    }

    #[test]
    fn any_correction_is_accepted_until_this_host_has_agreed_to_a_bootstrap() {
        let (before, mut after) = (manifest(1, EtcdPhase::Genesis), renumbered(2, EtcdPhase::Genesis));
        assert_eq!(follows(&before, &after), Ok(()));
        assert!(judge_bootstrapped(&before, &after).unwrap_err().contains("'quorate etcd reset --yes'"));
        after.voters[1..].clone_from_slice(&before.voters[1..]);
        assert_eq!(judge_bootstrapped(&before, &after), Ok(()), "a running cluster can move one master");
    }

    #[test]
    fn a_recovery_may_list_any_masters() {
        let formed = |cluster_id| EtcdPhase::Formed { cluster_id };
        let (before, mut restore) = (manifest(1, formed(7)), renumbered(2, recovery("m2", None)));
        assert!(follows(&before, &renumbered(2, formed(7))).unwrap_err().contains("'quorate help recovery'"));
        assert_eq!(follows(&before, &restore), Ok(()));
        restore.voters[0].name = "m7".parse().unwrap();
        assert_eq!(follows(&before, &restore), Ok(()), "with a new name");
        assert_eq!(follows(&restore, &manifest(3, formed(7))), Ok(()), "called off");
        assert!(follows(&restore, &manifest(3, formed(8))).is_err(), "the new cluster runs");
        let sealed = Manifest { follows: Some(7), ..renumbered(3, formed(8)) };
        assert_eq!(follows(&before, &sealed), Ok(()), "on a host that missed the recovery");
    }

    fn recovery(from: &str, instead_of: Option<&str>) -> EtcdPhase {
        EtcdPhase::Recovery(Recovery {
            lost: 7,
            from: from.parse().unwrap(),
            snapshot: None,
            backup: None,
            instead_of: instead_of.map(|name| name.parse().unwrap()),
            discards: None,
            expires_at: jiff::Timestamp::MAX,
        })
    }

    #[test]
    fn one_lost_cluster_is_recovered_from_one_master_until_a_directive_ends_the_other_recovery() {
        let formed = || EtcdPhase::Formed { cluster_id: 7 };
        let before = manifest(2, recovery("m2", None));
        assert_eq!(judge(&before, &manifest(3, recovery("m2", None))), Ok(()), "signed again");
        let error = judge(&before, &manifest(3, recovery("m3", None))).unwrap_err();
        assert!(matches!(error, SuccessionError::RecoveryUnderWay { .. }), "{error}");
        assert!(error.to_string().contains("'insteadOf: m2'"), "{error}");
        assert_eq!(judge(&before, &manifest(3, recovery("m3", Some("m2")))), Ok(()));
        assert!(judge(&before, &manifest(3, recovery("m3", Some("m1")))).is_err(), "it ends another one");
        let mut snapshot = manifest(3, recovery("m2", None));
        let EtcdPhase::Recovery(order) = &mut snapshot.etcd else { panic!() };
        order.snapshot = Some(Digest::of(b"snapshot"));
        assert_eq!(judge(&before, &snapshot), Ok(()), "the same master knows whether it has begun");
        // A host that did not see the first directive cannot tell.
        let unseen = judge(&manifest(1, formed()), &manifest(3, recovery("m3", None))).unwrap_err();
        assert!(matches!(unseen, SuccessionError::RecoveryUnseen { .. }), "{unseen}");
        assert!(unseen.to_string().contains("drop generation 2 here first"), "{unseen}");
        assert_eq!(judge(&manifest(1, formed()), &manifest(3, recovery("m3", Some("m2")))), Ok(()));
        assert_eq!(judge(&manifest(1, formed()), &manifest(2, recovery("m3", None))), Ok(()));
        let again = judge(&manifest(1, recovery("m3", None)), &manifest(3, recovery("m3", None))).unwrap_err();
        assert!(matches!(again, SuccessionError::RecoveryUnseen { .. }), "generation 2 may have asked m2: {again}");
    }
}
