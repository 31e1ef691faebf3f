//! The table of a trial: a row per reason for what is tried, what verifies, and when it is kept.

use super::super::sim::{self, SimHost};
use super::*;
use crate::reconcile::host::Host;

const S: fn(u64) -> Duration = Duration::from_secs;

/// Returns what is seen: this master's role, and what each other one told at which second.
fn look(role: VrrpRole, others: &[(&str, Option<(i64, VrrpRole)>)]) -> Look {
    let told = |told: Option<(i64, VrrpRole)>| told.map(|(at, role)| (Timestamp::from_second(at).unwrap(), role));
    let others = others.iter().map(|(name, said)| (name.parse().unwrap(), told(*said)));
    Look { open: None, role, others: others.collect(), peers: 2 }
}

/// Returns the judgement once the router stood still for long enough over `before`, and then `after` is seen.
fn judged(before: &Look, after: &Look) -> String {
    let mut trial = Trial::default();
    assert!(matches!(trial.see(before, S(1)), Judgement::Open(_)));
    match trial.see(after, S(60)) {
        Judgement::Sound => "sound".into(),
        Judgement::Open(why) => format!("open: {why}"),
        Judgement::Broken(why) => format!("broken: {why}"),
    }
}

#[test]
fn the_word_of_every_other_master_decides() {
    use VrrpRole::{Active, Backup};
    let old = |role| look(role, &[("m2", Some((10, Active))), ("m3", Some((11, Backup)))]);
    let told = |role, m2: (i64, VrrpRole), m3: (i64, VrrpRole)| look(role, &[("m2", Some(m2)), ("m3", Some(m3))]);
    let table = [
        (told(Backup, (40, Active), (41, Backup)), "sound"),
        (told(Active, (40, Backup), (41, Backup)), "sound"),
        // On a link of its own a master hears no other one and takes the VIP; the others have it still.
        (
            told(Active, (40, Active), (41, Backup)),
            "broken: this master and m2 both hold the VIP: they do not hear each other",
        ),
        (told(Backup, (40, Active), (41, Active)), "broken: m2 and m3 hold the VIP at the same time"),
        (told(Backup, (40, Backup), (41, Backup)), "open: no master holds the VIP"),
        // What m2 told before the change says nothing of it.
        (told(Active, (10, Active), (41, Backup)), "open: waiting for m2 to report (each does at the end of a run)"),
        (
            look(Active, &[("m2", None), ("m3", Some((41, Backup)))]),
            "open: waiting for m2 to report (each does at the end of a run)",
        ),
        // A master that does not answer can hold nothing that counts, and is not waited for.
        (look(Active, &[("m3", Some((41, Backup)))]), "sound"),
        (look(Active, &[]), "open: no other master's etcd member answers, so none can tell who holds the VIP"),
        (Look { open: Some("reload is still to be done".into()), ..old(Backup) }, "open: reload is still to be done"),
        (look(VrrpRole::Initialize, &[]), "open: this master has not joined the VRRP election yet"),
    ];
    for (after, expected) in table {
        assert_eq!(judged(&old(after.role), &after), expected, "{after:?}");
    }
}

#[test]
fn a_change_of_role_makes_the_words_before_it_stale() {
    let told = |role, at| look(role, &[("m2", Some((at, VrrpRole::Active)))]);
    let mut trial = Trial::default();
    trial.see(&told(VrrpRole::Backup, 10), S(0));
    // m2 told of its VIP, then lost it to this master: no contest until it tells again.
    assert!(matches!(trial.see(&told(VrrpRole::Active, 20), S(10)), Judgement::Open(_)));
    assert!(matches!(trial.see(&told(VrrpRole::Active, 20), S(20)), Judgement::Open(_)));
    assert!(matches!(trial.see(&told(VrrpRole::Active, 30), S(30)), Judgement::Broken(_)));
}

#[test]
fn the_only_master_of_a_test_cluster_asks_nobody() {
    let alone = Look { peers: 0, ..look(VrrpRole::Active, &[]) };
    assert_eq!(Trial::default().see(&alone, S(0)), Judgement::Sound);
    let alone = Look { role: VrrpRole::Backup, ..alone };
    assert!(matches!(Trial::default().see(&alone, S(9)), Judgement::Open(_)));
}

#[test]
fn it_is_kept_only_when_it_verifies_and_whoever_is_asked_confirms() {
    use Asked::{NoPerson, Person};
    let (open, broken) = (Judgement::Open("m2 is silent".into()), Judgement::Broken("two hold it".into()));
    let (yes, no) = (TrialDecision::Keep, TrialDecision::TakeBack("no".into()));
    let back = |why: &str| Decision::TakeBack(why.into());
    let wait = |why: &str| Decision::Wait(why.into());
    let confirm = "verified; it waits for your confirmation";
    let table = [
        (&Judgement::Sound, NoPerson, None, 30, Decision::Keep),
        (&Judgement::Sound, NoPerson, None, 0, Decision::Keep),
        (&Judgement::Sound, Person, None, 30, wait(confirm)),
        (&Judgement::Sound, Person, None, 0, back("the checks passed, but the change was not confirmed")),
        (&Judgement::Sound, Person, Some(&yes), 30, Decision::Keep),
        (&Judgement::Sound, Person, Some(&no), 30, back("no")),
        (&Judgement::Sound, NoPerson, Some(&no), 30, back("no")),
        (&open, NoPerson, None, 30, wait("m2 is silent")),
        (&open, Person, Some(&yes), 30, wait("m2 is silent")),
        (&open, Person, Some(&yes), 0, back("the checks did not pass in time: m2 is silent")),
        (&open, NoPerson, None, 0, back("the checks did not pass in time: m2 is silent")),
        (&broken, Person, Some(&yes), 30, back("two hold it")),
        (&broken, NoPerson, None, 30, back("two hold it")),
    ];
    for (judgement, asked, answer, left, expected) in table {
        assert_eq!(decide(judgement, asked, answer, S(left)), expected, "{judgement:?} {asked:?} {answer:?} {left}");
    }
}

#[tokio::test]
async fn only_steps_on_the_virtual_router_are_tried() {
    // A host on which nothing is done yet: the plan asks for keys and etcd as well.
    let (desired, mut host) = (sim::desired(&[]), SimHost::new());
    let (tried, left_out) = share(crate::reconcile::plan::plan(&desired, &host.observe(&desired).await));
    assert!(!tried.steps.is_empty() && tried.steps.iter().all(|step| step.action.part() == Part::Vrrp));
    assert!(left_out.iter().any(|blocked| blocked.part == Part::Pki), "{left_out:?}");
}
