//! The judge of the deeds of the lab's masters notices a broken law.

use quorate_testkit::deeds::Deeds;

/// Judges deeds in this order; an empty value stands for a key that was deleted.
fn judge(deeds: &[(&str, &str)]) -> Result<(), String> {
    let mut judged = Deeds::default();
    deeds.iter().try_for_each(|(key, value)| judged.next(key, (!value.is_empty()).then_some(value.as_bytes())))
}

const LOCK: (&str, &str) = ("/quorate/turn/1", "x");
const UNLOCK: (&str, &str) = ("/quorate/turn/1", "");
const M1: (&str, &str) = ("/quorate/away", r#"{"holder":"m1"}"#);
const M2: (&str, &str) = ("/quorate/away", r#"{"holder":"m2"}"#);
const BACK: (&str, &str) = ("/quorate/away", "");
const SECOND: (&str, &str) = ("/quorate/members", r#"{"generation":2,"stage":"intended"}"#);
const THIRD: (&str, &str) = ("/quorate/members", r#"{"generation":3,"stage":"done"}"#);

#[test]
fn deeds_that_keep_the_laws_pass() {
    assert_eq!(judge(&[LOCK, M1, UNLOCK, BACK, LOCK, M2, M2, SECOND, UNLOCK, THIRD, BACK]), Ok(()));
}

#[test]
fn each_broken_law_is_named() {
    for (deeds, why) in [
        (&[LOCK, M1, M2][..], "m2 took the turn while m1 had it"),
        (&[M1], "the turn was taken, and no master had the lock"),
        (&[LOCK, UNLOCK, SECOND], "and no master had the lock"),
        (&[LOCK, THIRD, SECOND], "generation 2 changed members after 3"),
    ] {
        let refused = judge(deeds).expect_err(why);
        assert!(refused.contains(why), "{refused}");
    }
}
