//! The judge of the histories of `make chaos` notices each way in which a register can be wrong.

use quorate_testkit::history::History;

/// Writes as (value, began, ended), reads as (value, began, ended).
fn history(writes: &[(u64, u64, Option<u64>)], reads: &[(Option<u64>, u64, u64)]) -> History {
    let mut history = History::default();
    writes.iter().for_each(|(value, began, ended)| history.wrote(*value, *began, *ended));
    reads.iter().for_each(|(value, began, ended)| history.read(*value, *began, *ended));
    history
}

#[test]
fn a_history_is_linearizable_when_each_operation_can_have_had_its_moment() {
    for (what, writes, reads) in [
        ("one after the other", &[(1, 1, Some(2)), (2, 3, Some(4))][..], &[(Some(1), 2, 3), (Some(2), 5, 6)][..]),
        ("nothing is there before the first write", &[(1, 5, Some(9))], &[(None, 1, 2), (None, 6, 7), (Some(1), 7, 8)]),
        ("writes at the same time, in either order", &[(1, 1, Some(9)), (2, 1, Some(9))], &[(Some(2), 10, 11)]),
        (
            "a write without an answer that happened",
            &[(1, 1, Some(2)), (2, 3, None)],
            &[(Some(1), 4, 5), (Some(2), 6, 7)],
        ),
        ("a write without an answer that never did", &[(1, 1, Some(2)), (2, 3, None)], &[(Some(1), 90, 91)]),
    ] {
        assert_eq!(history(writes, reads).judge(), Ok(()), "{what}");
    }
}

#[test]
fn a_history_with_an_operation_that_has_no_moment_is_refused() {
    for (what, writes, reads, why) in [
        ("an acknowledged write is lost", &[(1, 1, Some(2)), (2, 3, Some(4))][..], &[(Some(1), 5, 6)][..], "no moment"),
        ("the only write is lost", &[(1, 1, Some(2))], &[(None, 5, 6)], "no moment"),
        (
            "a read goes back behind an earlier one",
            &[(1, 1, Some(2)), (2, 3, Some(20))],
            &[(Some(2), 4, 5), (Some(1), 6, 7)],
            "no moment",
        ),
        (
            "two clusters go on, each with its own value",
            &[(1, 1, Some(2)), (2, 1, Some(2))],
            &[(Some(1), 5, 6), (Some(2), 5, 6), (Some(1), 8, 9), (Some(2), 8, 9)],
            "at the same time",
        ),
        ("a value comes before its write", &[(1, 5, Some(6))], &[(Some(1), 1, 2)], "written from 5 on"),
        ("a value from nowhere", &[(1, 1, Some(2))], &[(Some(3), 4, 5)], "nobody wrote it"),
    ] {
        let refused = history(writes, reads).judge().expect_err(what);
        assert!(refused.contains(why), "{what}: {refused}");
    }
}
