//! The decision table of the roll (spec/turns.md), row by row.

use super::*;
use crate::reboot_lock::testing::{at, boot, name, turn};

pub(super) fn version(text: &str) -> ImageVersion {
    ImageVersion::parse(text).unwrap()
}

pub(super) fn told(runs: &str, slot: Slot) -> Option<Told> {
    Some(Told { runs: Some(version(runs)), slot })
}

pub(super) fn failure(text: &str, generation: u64) -> Failure {
    let why = "it came back with 1".into();
    Failure { version: version(text), generation: Generation(generation), master: name(3), why, at: at(0) }
}

/// Returns what m1 sees, a Backup beside two others, one of them the Active, before any master went from 1 to 2.
fn begun() -> Facts {
    Facts {
        me: name(1),
        generation: Generation(4),
        wanted: version("2"),
        canary: None,
        closed_until: None,
        here: told("1", Slot::Ready).unwrap(),
        unready: None,
        place: Place::Backup,
        peers: vec![
            Peer { name: name(2), place: Place::Backup, told: told("1", Slot::Ready) },
            Peer { name: name(3), place: Place::Active, told: told("1", Slot::Ready) },
        ],
        memory: Memory::Nothing,
        offer: None,
    }
}

#[test]
fn a_master_brings_what_it_lacks_from_the_source_that_the_manifest_names_and_only_that() {
    let offer = Offer { source: "/srv/images".into(), trouble: None, rests_until: None };
    type Row = (&'static str, fn(&mut Facts), bool);
    let table: &[Row] = &[
        ("it lacks it", |_| {}, true),
        ("outside the window", |facts| facts.closed_until = Some(at(60)), true),
        ("another one goes first", |facts| facts.canary = Some(name(3)), true),
        ("not in order itself", |facts| facts.unready = Some("x".into()), true),
        ("it has it", |facts| facts.here.slot = Slot::Ready, false),
        ("not readable", |facts| facts.here.slot = Slot::Unknown { why: "x".into() }, false),
        ("it runs it", |facts| facts.here.runs = Some(version("2")), false),
        ("an older one than it runs", |facts| facts.here.runs = Some(version("3")), false),
        ("it does not know what it runs", |facts| facts.here.runs = None, false),
        ("it failed elsewhere, in this generation", |facts| facts.memory = Memory::Failed(failure("2", 4)), false),
        (
            "it failed elsewhere, and a newer manifest wants it again",
            |facts| facts.memory = Memory::Failed(failure("2", 3)),
            true,
        ),
        ("its tries are used up, which the cluster does not know", |facts| facts.here.slot = Slot::Failed, false),
        (
            "its tries are used up, and a newer manifest wants it again",
            |facts| {
                facts.here.slot = Slot::Failed;
                facts.memory = Memory::Failed(failure("2", 3));
            },
            true,
        ),
        ("the manifest names no source", |facts| facts.offer = None, false),
    ];
    for (row, change, expected) in table {
        let mut facts = Facts { offer: Some(offer.clone()), ..begun() };
        facts.here.slot = Slot::Absent;
        change(&mut facts);
        let came_to = next(&facts);
        assert_eq!(matches!(came_to, Next::Brings { .. }), *expected, "{row}: {came_to:?}");
    }
}

#[test]
fn the_story_names_the_master_that_goes_next_as_the_masters_themselves_decide() {
    let first = |facts: &Facts| whereabouts(facts).into_iter().find(|master| master.next).map(|master| master.name);
    assert_eq!(next(&begun()), Next::Go);
    assert_eq!(first(&begun()), Some(name(1)));
    let active = Facts { place: Place::Active, ..begun() };
    assert_eq!(first(&active), Some(name(2)));
    assert_eq!(first(&Facts { canary: Some(name(3)), ..begun() }), Some(name(3)));
    let mut not_there = begun();
    not_there.here.slot = Slot::Absent;
    assert_eq!(first(&not_there), Some(name(2)), "one that could start it goes before one that could not");
    let mut done = begun();
    done.here = told("2", Slot::Ready).unwrap();
    done.peers.iter_mut().for_each(|peer| peer.told = told("2", Slot::Ready));
    assert_eq!(first(&done), None);
}

#[test]
fn a_master_goes_for_a_new_image_when_it_is_next_and_only_then() {
    type Row = (&'static str, fn(&mut Facts), Result<(), &'static str>);
    let table: &[Row] = &[
        ("a Backup, first by name", |_| {}, Ok(())),
        ("not installed", |facts| facts.here.slot = Slot::Absent, Err("being installed here")),
        ("not readable", |facts| facts.here.slot = Slot::Unknown { why: "x".into() }, Err("a readable boot partition")),
        ("not in order itself", |facts| facts.unready = Some("this host converging".into()), Err("converging")),
        ("outside the window", |facts| facts.closed_until = Some(at(60)), Err("2027-")),
        ("another one is the canary", |facts| facts.canary = Some(name(3)), Err("m3 running image 2: it goes first")),
        (
            "the canary is done",
            |facts| {
                facts.canary = Some(name(3));
                facts.peers[1].told = told("2", Slot::Ready);
            },
            Ok(()),
        ),
        (
            "it is the canary, and the Active",
            |facts| {
                facts.canary = Some(name(1));
                facts.place = Place::Active;
            },
            Ok(()),
        ),
        ("it leads", |facts| facts.place = Place::Leader, Err("m2 running image 2: it goes before")),
        ("it is the Active", |facts| facts.place = Place::Active, Err("m2 running image 2: it goes before")),
        (
            "the Active, and a Backup has nothing to start",
            |facts| {
                facts.place = Place::Active;
                facts.peers[0].told = told("1", Slot::Absent);
                facts.peers[1].told = told("2", Slot::Ready);
            },
            Err("m2 running image 2"),
        ),
        (
            "the Active, and all others are done",
            |facts| {
                facts.place = Place::Active;
                facts.peers.iter_mut().for_each(|peer| peer.told = told("2", Slot::Ready));
            },
            Ok(()),
        ),
        ("a Backup before it in name is ready", |facts| facts.me = name(9), Err("m2 running image 2")),
        (
            "a Backup before it in name is not ready",
            |facts| {
                facts.me = name(9);
                facts.peers[0].told = told("1", Slot::Absent);
            },
            Ok(()),
        ),
        ("one tells nothing", |facts| facts.peers[0].told = None, Err("m2 reporting which image")),
        ("it runs it", |facts| facts.here.runs = Some(version("2")), Err("m2 running image 2")),
        (
            "this version failed in an earlier generation",
            |facts| {
                facts.memory = Memory::Failed(failure("2", 3));
            },
            Ok(()),
        ),
        ("another version failed", |facts| facts.memory = Memory::Failed(failure("1.9", 4)), Ok(())),
    ];
    for (row, change, expected) in table {
        let mut facts = begun();
        change(&mut facts);
        match (next(&facts), expected) {
            (Next::Go, Ok(())) => {}
            (Next::Waits { until, .. }, Err(words)) if until.contains(words) => {}
            (came_to, _) => panic!("{row}: {came_to:?}, expected {expected:?}"),
        }
    }
}

#[test]
fn what_stops_a_roll_says_what_to_do() {
    type Row = (&'static str, fn(&mut Facts), &'static str);
    let table: &[Row] = &[
        ("failed in this generation", |facts| facts.memory = Memory::Failed(failure("2", 4)), "look at m3"),
        ("failed in a newer one", |facts| facts.memory = Memory::Failed(failure("2", 5)), "higher generation"),
        (
            "failed, and this one runs it",
            |facts| {
                facts.memory = Memory::Failed(failure("2", 4));
                facts.here.runs = Some(version("2"));
            },
            "look at m3",
        ),
        (
            "not understood",
            |facts| facts.memory = Memory::Unreadable { why: "x".into() },
            "the same version of quorate",
        ),
        ("runs nothing that has a version", |facts| facts.here.runs = None, "IMAGE_VERSION"),
        ("runs a higher one", |facts| facts.here.runs = Some(version("3")), "a version above 3"),
    ];
    for (row, change, expected) in table {
        let mut facts = begun();
        change(&mut facts);
        match next(&facts) {
            Next::Stopped { why, instead } if format!("{why}; {instead}").contains(expected) => {}
            came_to => panic!("{row}: {came_to:?}"),
        }
    }
    let failed = Facts { here: told("1", Slot::Failed).unwrap(), ..begun() };
    assert!(matches!(next(&failed), Next::Failed { .. }));
    let done = Facts {
        here: told("2", Slot::Ready).unwrap(),
        peers: begun().peers.into_iter().map(|peer| Peer { told: told("2", Slot::Ready), ..peer }).collect(),
        ..begun()
    };
    assert_eq!(next(&done), Next::Done);
}

#[test]
fn a_master_that_comes_back_with_another_image_than_it_went_for_has_failed() {
    let went = RebootLock { image: Some(version("2")), ..turn(1, 1) };
    let back = |turn: &RebootLock, number, runs: Option<&str>, on_trial| {
        returned(turn, &boot(number), runs.map(version).as_ref(), on_trial)
    };
    assert_eq!(back(&turn(1, 1), 2, Some("1"), false), Returned::NotAway, "its turn was for no image");
    assert_eq!(back(&went, 1, Some("1"), false), Returned::NotAway, "it has not gone yet");
    assert_eq!(back(&went, 2, Some("2"), false), Returned::Runs);
    assert!(matches!(back(&went, 2, Some("2"), true), Returned::OnTrial { .. }));
    assert!(matches!(back(&went, 2, None, false), Returned::OnTrial { .. }), "unknown is no proof");
    assert!(matches!(back(&went, 2, Some("1"), false), Returned::Failed { .. }));
}

#[test]
fn what_the_cluster_remembers_of_a_failure_is_read_as_it_was_written_or_stops() {
    let written = serde_json::to_vec(&failure("2", 4)).unwrap();
    assert_eq!(Memory::read(Some(&written)), Memory::Failed(failure("2", 4)));
    assert_eq!(Memory::read(None), Memory::Nothing);
    assert!(matches!(Memory::read(Some(b"{}")), Memory::Unreadable { .. }));
}
