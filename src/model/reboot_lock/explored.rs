//! Every order of events, up to a budget of faults: 3 and 5 masters, reboots asked for anywhere, reboots that no master
//! asked for, holders and bystanders that crash, answers that are lost, locks that are lost, a manifest that replaces a
//! master meanwhile. What must hold in each state; [`world`] is what happens.

mod world;

use std::collections::{HashMap, HashSet, VecDeque};
use world::{Has, Life, Master, State, Work};

impl State {
    /// Checks what must hold in every state.
    fn check(&self) {
        let is_away = |master: &&Master| matches!(master.life, Life::Going | Life::Away);
        let on_purpose: Vec<&Master> = self.masters.iter().filter(is_away).collect();
        let held = self.masters.iter().filter(|master| master.has != Has::No).count();
        assert!(held <= 1, "two turns: {self:?}");
        // With a release by name an administrator vouched that the holder is gone; it still cannot let a second one go.
        // A second one that was not asked for may, among five, when the first one was given up by name: it counts as
        // lost.
        let given_up = on_purpose.iter().any(|master| master.passing)
            && on_purpose.iter().filter(|master| master.has != Has::No).count() <= 1;
        assert!(on_purpose.len() <= 1 || given_up, "two masters away on purpose: {self:?}");
        if !self.crashed() {
            assert!(self.has_quorum(), "quorum - 1 without a fault: {self:?}");
        }
        // Whoever asks goes only when all others are up; a shutdown that nothing can call off, when the others are a
        // quorum.
        for master in on_purpose.iter().filter(|master| !master.passing) {
            assert!(!self.crashed() || master.surprised, "it went although another one was down: {self:?}");
        }
    }

    /// Returns whether nothing is open: all masters are up, none waits, none has the turn.
    fn at_rest(&self) -> bool {
        self.masters.iter().all(|master| {
            master.life == Life::Up && !master.asked && master.has == Has::No && master.work == Work::Nothing
        })
    }
}

/// Visits everything; then walks back from rest, over steps that need no luck, to see that it can be reached from
/// anywhere.
fn explore(what: &str, first: State) {
    let mut found: HashMap<State, usize> = HashMap::from([(first.clone(), 0)]);
    let (mut states, mut depths) = (vec![first], vec![0_usize]);
    let mut into: Vec<Vec<usize>> = vec![Vec::new()];
    let mut at = 0;
    while at < states.len() {
        let state = states[at].clone();
        state.check();
        for (next, fair) in state
            .progress()
            .into_iter()
            .map(|next| (next, true))
            .chain(state.events().into_iter().map(|next| (next, false)))
        {
            let number = *found.entry(next.clone()).or_insert_with(|| {
                states.push(next);
                depths.push(depths[at] + 1);
                into.push(Vec::new());
                states.len() - 1
            });
            // A manifest reaches every master in the end; no master awaits a reboot that was not asked for.
            if fair || is_delivery(&states[at], &states[number]) {
                into[number].push(at);
            }
        }
        at += 1;
    }
    let rest: Vec<usize> = (0..states.len()).filter(|number| states[*number].at_rest()).collect();
    let (mut seen, mut queue): (HashSet<usize>, VecDeque<usize>) = (rest.iter().copied().collect(), rest.into());
    while let Some(number) = queue.pop_front() {
        queue.extend(into[number].iter().copied().filter(|before| seen.insert(*before)));
    }
    let stuck = (0..states.len()).find(|number| !seen.contains(number));
    assert_eq!(stuck.map(|number| &states[number]), None, "{what}: a master waits for ever");
    let depth = depths.iter().max().unwrap();
    println!("{what}: {} states, depth {depth}: none with two away, none without a way to rest", states.len());
}

fn is_delivery(before: &State, after: &State) -> bool {
    let newer = |state: &State| state.masters.iter().filter(|master| master.newer).count();
    newer(after) > newer(before)
}

#[test]
fn reboots_that_nobody_asked_for_go_one_at_a_time_in_every_order() {
    explore("3 masters, 3 plain reboots", State::first(3, &[], 0, false).plainly(3));
    explore("3 masters, 2 plain reboots, 2 asked for, 1 fault", State::first(3, &[1, 0, 1], 1, false).plainly(2));
    explore("5 masters, 3 plain reboots, 1 fault", State::first(5, &[1], 1, false).plainly(3));
}

#[test]
fn three_masters_in_every_order() {
    explore("3 masters, 5 reboots, 3 faults", State::first(3, &[2, 2, 1], 3, false));
    explore("3 masters, 3 reboots, 1 fault, a replacement", State::first(3, &[1, 1, 1], 1, true));
}

#[test]
fn five_masters_in_every_order() {
    explore("5 masters, 5 reboots, 2 faults", State::first(5, &[1, 1, 1, 1, 1], 2, false));
    explore("5 masters, 2 reboots, a replacement", State::first(5, &[1, 1], 0, true));
}
