//! The bounds within which all is looked at.

use super::super::manifests::{Intent, Order};
use super::place::{Event, Place, Stage};
use super::search::{Bounds, Looked, search};

const ALL: Bounds = Bounds { machines: &[0, 1, 2], leads: false };

/// Returns whether the wider bounds of `make prove` have to be explored.
fn wide() -> bool {
    std::env::var_os("QUORATE_PROVE").is_some()
}

/// Returns a bound of the test suites, or the wider one of `make prove`.
fn bound(short: u8, long: u8) -> u8 {
    if wide() { long } else { short }
}

/// Returns a stage with masters that are on and have the first manifest, and what that says.
fn blank(masters: &[usize], faults: u8) -> (Stage, Place, Intent) {
    let (mut stage, mut place) = Stage::new(faults);
    let first = Intent::first(masters.to_vec());
    stage.sign(&first);
    for machine in masters {
        place = stage.after(&place, Event::On(*machine)).place;
        place = stage.after(&place, Event::Drop(*machine)).place;
    }
    (stage, place, first)
}

/// Returns the same once they have formed a cluster.
fn formed(masters: &[usize], faults: u8) -> (Stage, Place, Intent) {
    let (stage, mut place, first) = blank(masters, faults);
    let mut told = Vec::new();
    while !stage.is_whole(&place) {
        for machine in masters {
            let after = stage.after(&place, Event::Run(*machine));
            told.extend(after.told);
            place = after.place;
        }
        assert!(told.len() < 500, "{}", told.join("\n"));
    }
    (stage, place, first)
}

#[expect(clippy::disallowed_methods, reason = "how long it took is part of what it prints")]
fn holds(what: &str, faults: u8, stage: &Stage, first: Place, bounds: Bounds) {
    let start = std::time::Instant::now();
    let Looked { places, events, depth } =
        search(stage, first, bounds).unwrap_or_else(|fault| panic!("{what}: {fault}"));
    println!("{what}, {faults} faults: {places} places, {events} events, depth {depth}, in {:.1?}", start.elapsed());
}

#[test]
fn three_masters_form_a_cluster() {
    let faults = bound(0, 1);
    let (stage, place, _) = blank(&[0, 1, 2], faults);
    holds("a first formation", faults, &stage, place, ALL);
}

#[test]
fn a_cluster_that_is_formed_stays_one() {
    let faults = bound(1, 2);
    let (stage, place, _) = formed(&[0, 1, 2], faults);
    holds("three masters", faults, &stage, place, Bounds { leads: wide(), ..ALL });
}

#[test]
fn a_master_is_replaced() {
    let faults = bound(0, 1);
    let (mut stage, place, first) = formed(&[0, 1, 2], faults);
    stage.sign(&Intent { generation: 2, masters: vec![0, 1, 3], formed: place.cluster(0), ..first });
    let place = stage.after(&place, Event::On(3)).place;
    holds("a replacement", faults, &stage, place, Bounds { machines: &[0, 1, 2, 3], ..ALL });
}

#[test]
fn a_dead_master_is_replaced() {
    let faults = bound(0, 1);
    let (mut stage, mut place, first) = formed(&[0, 1, 2], faults + 1);
    stage.sign(&Intent { generation: 2, masters: vec![0, 1, 3], formed: place.cluster(0), ..first });
    place = stage.after(&place, Event::Off(2)).place;
    place = stage.after(&place, Event::On(3)).place;
    holds("the replacement of a dead one", faults, &stage, place, Bounds { machines: &[0, 1, 3], ..ALL });
}

#[test]
fn a_quorum_that_is_lost_for_good_is_recovered() {
    let faults = bound(0, 1);
    let (mut stage, mut place, first) = formed(&[0, 1, 2], 2 + faults);
    let lost = place.cluster(0).unwrap();
    for machine in [1, 2] {
        place = stage.after(&place, Event::Wipe(machine)).place;
    }
    place.give_up();
    let recovery = Some(Order { lost, from: 0 });
    stage.sign(&Intent { generation: 2, recovery, issued: stage.time(), ..first });
    holds("a recovery", faults, &stage, place, ALL);
}

/// Two masters more, or less, one after the other; in `make prove` in whatever order they hear of it.
#[test]
fn three_masters_become_five_and_five_become_three() {
    let all = Bounds { machines: &[0, 1, 2, 3, 4], ..ALL };
    for (before, after) in [(vec![0, 1, 2], vec![0, 1, 2, 3, 4]), (vec![0, 1, 2, 3, 4], vec![0, 1, 2])] {
        let (mut stage, mut place, first) = formed(&before, 0);
        stage.sign(&Intent { generation: 2, masters: after.clone(), formed: place.cluster(0), ..first });
        for machine in after.iter().filter(|machine| !before.contains(machine)) {
            place = stage.after(&place, Event::On(*machine)).place;
        }
        for machine in all.machines.iter().filter(|_| !wide()) {
            place = stage.after(&place, Event::Drop(*machine)).place;
        }
        holds(&format!("from {} to {} masters", before.len(), after.len()), 0, &stage, place, all);
    }
}
