//! Refusals whose remedy is a command, and the states in which that command acts.

use super::*;
use crate::local::highwater::seal::Secret;
use crate::local::wal::tail::Log;
use crate::recovery::begin::is_newest;

/// Returns a stopped master with the data of `member` of `cluster`, beside a quorum.
fn stopped(held: MarkerState, cluster: u64, member: u64) -> Observed {
    let past =
        highwater::Seen { log: Some(Log { cluster, member, term: 2, commit: 9, last: 9 }), ..Default::default() };
    Observed { data: DataDirectory::HasWal, held, past, view: healthy().view, ..fresh() }
}

#[test]
fn own_data_that_outlived_a_reinstall_is_archived_and_other_data_only_on_command() {
    let (desired, own) = (sealed(ETCD), stopped(MarkerState::Nothing, ETCD, 3));
    assert_eq!(outline(&desired, &own), "archive");
    assert_eq!(outline(&desired, &Observed { view: None, ..own }), "REFUSE");
    let torn = || MarkerState::Unknown { why: "torn".into() };
    for seen in [
        stopped(MarkerState::Nothing, ETCD, 2),
        stopped(MarkerState::Nothing, 7, 3),
        stopped(formed(), 7, 3),
        stopped(torn(), ETCD, 3),
        Observed { data: DataDirectory::Foreign { found: "member/snap".into() }, ..fresh() },
    ] {
        assert_eq!((outline(&desired, &seen).as_str(), reset::may_archive(&desired, &seen)), ("REFUSE", Ok(())));
    }
    for needed in [healthy(), stopped(formed(), ETCD, 3), Observed { held: torn(), ..healthy() }] {
        assert!(reset::may_archive(&desired, &needed).is_err());
    }
    assert!(reset::may_archive(&sealed(7), &healthy()).is_err(), "a mistyped cluster id");
}

#[test]
fn only_a_bootstrap_that_has_not_finished_can_be_reset() {
    for held in [MarkerState::Nothing, prepared(), committed(), executed()] {
        let seen = Observed { held, ..fresh() };
        assert_eq!(reset::may_reset(&desired(), &seen), Ok(()));
        assert!(reset::may_reset(&sealed(ETCD), &seen).is_err());
        assert!(reset::may_reset(&desired(), &Observed { view: healthy().view, ..seen }).is_err());
    }
    assert!(reset::may_reset(&desired(), &Observed { view: None, ..healthy() }).is_err());
}

#[test]
fn an_unreadable_mark_holds_the_start_unless_its_other_copy_is_readable() {
    let (secret, mark) = (Secret::of([1; 32]), highwater::Mark { cluster: ETCD, member: 3, term: 2, applied: 9 });
    let (good, torn) = (Some(Ok(mark)), Some(Err("torn")));
    for (local, remote, expected) in [
        (torn, good, "env start"),
        (good, torn, "env start"),
        (torn, Some(Ok(highwater::Mark { applied: 10, ..mark })), "removed archive"),
        (torn, torn, "REFUSE"),
        (torn, None, "REFUSE"),
        (None, torn, "REFUSE"),
    ] {
        let mut seen = stopped(formed(), ETCD, 3);
        seen.past.secret = Some(secret.clone());
        (seen.past.mark, seen.past.unreadable) =
            (local.and_then(Result::ok), local.and_then(Result::err).map(Into::into));
        let view = seen.view.as_mut().unwrap();
        view.marks.extend(remote.and_then(Result::ok).map(|mark| (name(3), secret.seal(mark))));
        view.unreadable_marks.extend(remote.and_then(Result::err).map(|why| (name(3), why.into())));
        assert_eq!(outline(&desired(), &seen), expected, "{local:?} {remote:?}");
        assert_eq!(reset::may_archive(&desired(), &seen).is_ok(), expected == "REFUSE");
        assert_eq!(outline(&desired(), &Observed { view: None, ..seen }) == "WAIT", local == torn);
    }
}

#[test]
fn a_renumbered_site_recovers_only_from_the_newest_data_of_a_majority() {
    for (revisions, expected) in [
        (&[(1, 5), (2, 4), (3, 5)][..], Ok(())),
        (&[(2, 5), (3, 5)], Ok(())),
        (&[(3, 5)], Err(Hold::Waiting)),
        (&[(1, 5), (2, 5)], Err(Hold::Waiting)),
        (&[(1, 6), (3, 5)], Err(Hold::Refused)),
    ] {
        let told = revisions.iter().map(|(number, revision)| (name(*number), *revision)).collect();
        assert_eq!(is_newest(&desired(), &[1, 2, 3].map(voter), &told).map_err(|(hold, _)| hold), expected, "{told:?}");
    }
    let alone = [(name(3), 5)].into();
    assert_eq!(is_newest(&desired(), &[7, 8, 3].map(voter), &alone), Ok(()), "the lost masters have new names");
}
