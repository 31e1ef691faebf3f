//! The pre-vote explored. Packets arrive within their tick, in every order between senders.

use super::bounds::{Bounds, Fault};
use super::world::{Event, World};
use super::{CALM, Preempt, explore, holds, wide};
use quorate_testkit::chance::Chance;

/// Three voters with etcd. One Backup outranks the holder, and one does not.
const VOTERS: Bounds = Bounds { routers: 3, delay: 0, first: 1, votes: true, etcd: true, faults: 1, ..CALM };
/// Ticks after a repair in which two holders meet: one interval.
const MEET_WITHIN: u8 = 32;

#[test]
fn no_cut_displaces_a_holder_that_a_majority_hears() {
    let cut = Bounds { kinds: &[Fault::CutOneWay, Fault::CutPair], ..VOTERS };
    holds("3 voters, a one-way or pairwise cut", &cut);
    let way = explore(&Bounds { votes: false, ..cut }).expect_err("plain VRRP");
    assert!(way.starts_with("displaced"), "{way}");
    if wide() {
        for kinds in [&[Fault::CutAll][..], &[Fault::Crash], &[Fault::Freeze], &[Fault::Gag]] {
            holds(&format!("3 voters, {kinds:?}"), &Bounds { kinds, ..VOTERS });
        }
        holds("3 voters, health and packets", &Bounds { kinds: &[Fault::Flip, Fault::Lose, Fault::Repeat], ..VOTERS });
    }
}

/// Follows one random way. Faults and repairs are rare, so that they last for some intervals, or until a member strands.
fn walk(bounds: &Bounds, first: &World, seed: u64) {
    let (intervals, rarity) = if bounds.strands { (80, 2000) } else { (40, 600) };
    let (mut chance, mut world, mut tick, mut story) = (Chance::of(seed, 0), first.clone(), 0, Vec::new());
    let is_routine = |event: &Event| matches!(event, Event::Tick | Event::Fire(_) | Event::Deliver(_));
    while tick < intervals * 32 {
        let (routine, rare): (Vec<_>, Vec<_>) = world.events(bounds).into_iter().partition(is_routine);
        let one_in = if routine == [Event::Tick] { rarity } else { rarity / 60 * u64::from(bounds.routers) };
        let events = if !rare.is_empty() && chance.once_in(one_in) { rare } else { routine };
        let event = chance.one_of(&events).unwrap();
        tick += u32::from(event == Event::Tick);
        story.extend((!is_routine(&event)).then_some((tick, event)));
        world = world.after(event, bounds);
        if let Err(fault) = world.check(bounds) {
            panic!("seed {seed}, tick {tick}: {fault}\n{story:?}\n{bounds:?}");
        }
    }
}

/// These have too many states to visit all.
#[test]
fn samples_of_several_faults_and_five_voters_keep_the_laws() {
    let kinds = &[Fault::CutOneWay, Fault::CutPair, Fault::CutOff, Fault::Crash, Fault::Kill, Fault::Flip];
    let mixed = Bounds { kinds, faults: 3, together: MEET_WITHIN, ..VOTERS };
    let preempting = Bounds { preempt: Preempt::AtOnce, first: 0, ..mixed };
    for bounds in [mixed, Bounds { etcd: false, ..mixed }, preempting, Bounds { routers: 5, ..mixed }] {
        let first = World::first(&bounds);
        (0..if wide() { 600 } else { 15 }).for_each(|seed| walk(&bounds, &first, seed));
    }
}

#[test]
fn an_arbiter_decides_between_two_servers_and_never_claims() {
    holds(
        "2 servers and an arbiter, a cut",
        &Bounds { kinds: &[Fault::CutOneWay, Fault::CutPair], arbiter: Some(2), ..VOTERS },
    );
    let kinds = &[Fault::CutOneWay, Fault::CutPair, Fault::CutOff, Fault::Crash, Fault::Kill, Fault::Flip];
    let last = Bounds { kinds, faults: 3, together: MEET_WITHIN, arbiter: Some(2), ..VOTERS };
    let highest = Bounds { arbiter: Some(0), preempt: Preempt::AtOnce, ..last };
    for bounds in [last, highest, Bounds { etcd: false, ..last }, Bounds { routers: 5, ..last }] {
        let first = World::first(&bounds);
        (0..if wide() { 600 } else { 10 }).for_each(|seed| walk(&bounds, &first, seed));
    }
}

#[test]
fn a_holder_keeps_the_vip_when_ranks_change() {
    let reload = Bounds { kinds: &[Fault::Reload], ..VOTERS };
    holds("3 voters, one dead, a new rank", &Bounds { dead: Some(2), ..reload });
    let all = Bounds { faults: 3, ..reload };
    let lossy = Bounds { kinds: &[Fault::Reload, Fault::Lose], dead: Some(2), ..all };
    for bounds in [all, lossy, Bounds { arbiter: Some(0), ..lossy }, Bounds { routers: 5, faults: 5, ..all }] {
        let first = World::first(&bounds);
        (0..if wide() { 600 } else { 10 }).for_each(|seed| walk(&bounds, &first, seed));
    }
}

#[test]
fn stranded_members_keep_the_laws_and_a_minority_of_five_does_not_claim() {
    let minority =
        Bounds { routers: 5, first: 0, strands: true, kinds: &[Fault::CutTwo], together: MEET_WITHIN, ..VOTERS };
    let kinds = &[Fault::CutOff, Fault::CutPair, Fault::Crash, Fault::Flip];
    let three = Bounds { routers: 3, kinds, faults: 3, ..minority };
    for bounds in [minority, three, Bounds { arbiter: Some(2), ..three }] {
        let first = World::first(&bounds);
        (0..if wide() { 300 } else { 10 }).for_each(|seed| walk(&bounds, &first, seed));
    }
}
