//! The figures of all runs, and the table of them.

use super::fault::Fault;
use super::keeper::Keeper;
use super::round::{IDLE, Seen, WATCHES};
use crate::harness::figures::median;
use serde::{Deserialize, Serialize};

/// Everything that was seen, in the order of the runs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Figures(Vec<Round>);

#[derive(Debug, Serialize, Deserialize)]
struct Round {
    fault: String,
    keeper: Keeper,
    seen: Seen,
}

impl Figures {
    pub fn add(&mut self, fault: Fault, keeper: Keeper, seen: Seen) {
        self.0.push(Round { fault: fault.to_string(), keeper, seen });
    }

    fn of(&self, fault: Fault, keeper: Keeper) -> Vec<&Seen> {
        let of = |round: &&Round| round.fault == fault.to_string() && round.keeper == keeper;
        self.0.iter().filter(of).map(|round| &round.seen).collect()
    }

    /// Returns a table in Markdown: a line for each fault.
    pub fn table(&self) -> String {
        let mut text = String::from(
            "| fault of the Active | the VIP moved after, ms: quorate / keepalived | watches learned after, ms (p50 / \
             p99 / max): quorate | keepalived | idle connections, last, ms | quorate: resets on the wire after the \
             move, ms (p99 / max; must: p99 ≤ 100) | runs |\n|---|---|---|---|---|---|---|\n",
        );
        for fault in Fault::OF_CLIENTS {
            let [ours, peer] = [Keeper::Quorate, Keeper::Fastest].map(|keeper| self.of(fault, keeper));
            if ours.is_empty() || peer.is_empty() {
                continue;
            }
            text += &format!(
                "| {fault} | {} / {} | {} | {} | {} / {} | {} | {} |\n",
                moved(&ours),
                moved(&peer),
                learned(&ours, |seen| &seen.watches, WATCHES),
                learned(&peer, |seen| &seen.watches, WATCHES),
                last(&ours),
                last(&peer),
                resets_after_the_move(&ours),
                ours.len().min(peer.len()),
            );
        }
        text
    }
}

fn moved(runs: &[&Seen]) -> String {
    let times: Vec<f64> = runs.iter().filter_map(|seen| seen.moved).collect();
    if times.is_empty() { "–".into() } else { format!("{:.0}", median(times)) }
}

/// Returns when the clients were reset, counted from the move; those that the API server itself left learned before it.
fn resets_after_the_move(runs: &[&Seen]) -> String {
    let of =
        |seen: &&Seen| seen.moved.map(|moved| seen.resets.iter().map(|at| (at - moved).max(0.0)).collect::<Vec<_>>());
    let mut times: Vec<f64> = runs.iter().filter_map(of).flatten().collect();
    times.sort_by(f64::total_cmp);
    match times.last() {
        None => "–".into(),
        Some(last) => format!("{:.0} / {last:.0}", times[times.len() * 99 / 100]),
    }
}

/// Clients of one kind over all runs: when half, 99 % and all had learned; those that learned nothing are counted.
fn learned(runs: &[&Seen], of: impl Fn(&Seen) -> &[f64], each: usize) -> String {
    let mut times: Vec<f64> = runs.iter().flat_map(|seen| of(seen)).copied().collect();
    times.sort_by(f64::total_cmp);
    let all = each * runs.len();
    let at = |part: usize| match times.get((all * part / 100).min(all - 1)) {
        Some(time) => format!("{time:.0}"),
        None => "–".into(),
    };
    match times.len() {
        0 => "none".into(),
        some if some < all => format!("{} / {} / {} of {all} not", at(50), at(99), all - some),
        _ => format!("{} / {} / {}", at(50), at(99), at(100)),
    }
}

fn last(runs: &[&Seen]) -> String {
    let times = runs.iter().flat_map(|seen| &seen.idle).copied();
    match runs.iter().map(|seen| seen.idle.len()).sum::<usize>() {
        0 => "none".into(),
        some if some < IDLE * runs.len() => format!("{} of {} not", IDLE * runs.len() - some, IDLE * runs.len()),
        _ => format!("{:.0}", times.fold(0.0, f64::max)),
    }
}
