//! The decisions of genesis, without I/O: what a master does next, and how it answers a peer.
//!
//! All state is in the markers. A master polls every other one, hands what it heard to [`next`], carries out
//! the answer and polls again; killed anywhere, it goes on from its marker. [`Move::Persist`] is an output
//! that the driver makes durable before anything else is decided or answered.
//!
//! The proof that no two tokens can come to life: a round is committed by its leader only when all masters attested, in
//! one poll, the same manifest, no data and `prepared` for that very round; the others commit only what the leader
//! committed, and only when each other master attests that very round to them, too. So a single master that lies, the
//! leader included, brings no two honest ones to two rounds: each has seen the other's marker. A commitment is final,
//! and a running cluster needs a quorum of committed masters, of which any two share one. A wiped master holds no
//! marker, and no marker beside a committed one never becomes `new`. The masters of all rounds of a cluster are the
//! same ([`crate::marker::formers`]): otherwise none of this would hold from one generation to the next.

use super::Attestation;
use crate::marker::formers::{InitialMembers, Vouch, vouch};
use crate::marker::round::{Nonce, Round};
use crate::marker::{Marker, MarkerState, formers};
use crate::{DataDirectory, Desired};
use quorate_base::ident::{Digest, Generation, NodeName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The answer of one master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heard {
    /// It attested.
    Attested(Box<Attestation>),
    /// It did not answer, or not in a way that proves who it is. It may hold anything.
    Silent {
        /// The error, as text.
        why: String,
    },
}

/// The next move of this master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Move {
    /// Make this marker durable, then look again.
    Persist(Marker),
    /// Ask these masters to prepare, then look again.
    Ask {
        /// The round that this master holds as prepared.
        round: Round,
        /// Those that do not attest it yet.
        to: Vec<NodeName>,
    },
    /// Look again after a pause.
    Wait {
        /// The masters it waits for, each with the reason.
        on: BTreeMap<NodeName, String>,
    },
    /// Genesis is over for this master: its marker allows the start, or a later stage was reached.
    Done,
    /// It cannot go on as things stand; an administrator has to act.
    Refuse {
        /// The fact that stands in the way.
        why: String,
    },
}

/// The request of the leading master to note a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Prepare {
    /// The generation that the leader runs.
    pub generation: Generation,
    /// The manifest that the leader runs.
    pub digest: Digest,
    /// The round.
    pub round: Round,
}

/// The answer to a [`Prepare`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PrepareReply {
    /// Make this marker durable, then acknowledge.
    Persist(Marker),
    /// It is noted already: acknowledge.
    Held,
    /// Refuse, with the reason.
    Refuse(String),
}

/// Returns the master that leads: the lowest name, so that all agree on it without asking.
pub fn leader(desired: &Desired) -> &NodeName {
    desired.members.keys().next().unwrap_or(&desired.me)
}

/// Returns what this master does next, given what it holds, what it heard, and a nonce that was never used.
pub fn next(desired: &Desired, own: &Attestation, heard: &BTreeMap<NodeName, Heard>, fresh: Nonce) -> Move {
    let mine = match &own.held {
        MarkerState::Unknown { why } => {
            return Move::Refuse { why: format!("the marker of this master is unreadable: {why}") };
        }
        MarkerState::Marker(Marker::Prepared { round }) if round.fits(&desired.cluster, &desired.members) => {
            Some(round)
        }
        // The others may have committed it, and may run by now.
        MarkerState::Marker(Marker::Prepared { round }) => {
            return Move::Refuse { why: format!("this master {}", other_round(round)) };
        }
        MarkerState::Nothing => None,
        MarkerState::Marker(_) => return Move::Done,
    };
    if let Some(obstacle) = data_obstacle(&own.data) {
        return Move::Refuse { why: format!("the data directory of this master {obstacle}") };
    }

    let attested = || {
        heard.values().filter_map(|heard| match heard {
            Heard::Attested(attestation) => Some(attestation.as_ref()),
            Heard::Silent { .. } => None,
        })
    };
    if let Some(round) = mine
        && let Some(committed) = attested().find(|peer| committed_round(&peer.held) == Some(round))
    {
        let on = not_in(desired, heard, round, &committed.node);
        let marker = Marker::Committed { round: round.clone() };
        if let Some(held) = no_correction(desired, own, attested()).filter(|_| on.is_empty()) {
            return held;
        }
        return if on.is_empty() { Move::Persist(marker) } else { Move::Wait { on } };
    }
    if let Vouch::Against { why } = vouch(&own.formers, desired.generation, &desired.members) {
        let why = format!("this manifest has other masters than its first generation: this master {why}");
        return Move::Refuse { why: format!("{why}; {}", formers::WAY_OUT) };
    }

    let mut on = BTreeMap::new();
    let mut rounds: Vec<&Round> = mine.into_iter().collect();
    for name in desired.members.keys().filter(|name| **name != desired.me) {
        match heard.get(name) {
            None => drop(on.insert(name.clone(), "not asked yet".to_owned())),
            Some(Heard::Silent { why }) => drop(on.insert(name.clone(), why.clone())),
            Some(Heard::Attested(peer)) => match consents(desired, own, name, peer) {
                Ok(Some(round)) if !rounds.contains(&round) => rounds.push(round),
                Ok(_) => {}
                Err(obstacle) => drop(on.insert(name.clone(), obstacle)),
            },
        }
    }
    if !on.is_empty() {
        return Move::Wait { on };
    }
    if let Some(held) = no_correction(desired, own, attested()) {
        return held;
    }
    // A round that is prepared for was vouched for when it was drawn.
    let knows = |it: &Attestation| {
        matches!(vouch(&it.formers, desired.generation, &desired.members), Vouch::Same | Vouch::Changed)
    };
    if rounds.is_empty() && !knows(own) && !attested().any(knows) {
        let why = format!(
            "this is generation {}, and none of its masters knows the first one: a cluster may exist with other masters",
            desired.generation
        );
        return Move::Refuse { why: format!("{why}; {}", formers::WAY_OUT) };
    }
    let round = match rounds.as_slice() {
        [] => Round { cluster: desired.cluster.clone(), members: desired.members.clone(), nonce: fresh },
        [one] => (*one).clone(),
        _ => {
            let nonces: Vec<_> = rounds.iter().map(|round| round.nonce.to_string()).collect();
            return Move::Refuse {
                why: format!("the masters are prepared for different bootstrap rounds: {}", nonces.join(", ")),
            };
        }
    };
    let leader = leader(desired);
    if *leader != desired.me {
        return Move::Wait { on: BTreeMap::from([(leader.clone(), "it leads the bootstrap".to_owned())]) };
    }
    if mine != Some(&round) {
        return Move::Persist(Marker::Prepared { round });
    }
    let to: Vec<_> = attested()
        .filter(|peer| peer.held != MarkerState::Marker(Marker::Prepared { round: round.clone() }))
        .map(|peer| peer.node.clone())
        .collect();
    match to.as_slice() {
        [] => Move::Persist(Marker::Committed { round }),
        _ => Move::Ask { round, to },
    }
}

/// Returns the move if a master knows other first masters, and the manifest is no proven correction of them.
fn no_correction<'a>(
    desired: &Desired,
    own: &'a Attestation,
    peers: impl Iterator<Item = &'a Attestation>,
) -> Option<Move> {
    let all: Vec<_> = std::iter::once(own).chain(peers).collect();
    all.iter().find_map(|witness| {
        let InitialMembers::Of { masters: first } = &witness.formers else { return None };
        let has_note = |name: &NodeName| all.iter().any(|it| it.node == *name && it.formers == witness.formers);
        if formers::is_correction(first, desired.generation, &desired.members, has_note) {
            return None;
        }
        let why = format!("has recorded {} as the bootstrap masters; {}", formers::in_words(first), formers::WAY_OUT);
        Some(if witness.node == own.node {
            Move::Refuse { why: format!("this master {why}") }
        } else {
            Move::Wait { on: BTreeMap::from([(witness.node.clone(), format!("it {why}"))]) }
        })
    })
}

/// Returns how this master answers a request to prepare from `from`, whose name its certificate proved.
pub fn prepare(desired: &Desired, own: &Attestation, from: &NodeName, request: &Prepare) -> PrepareReply {
    let refuse = |why: &str| PrepareReply::Refuse(why.to_owned());
    if from != leader(desired) {
        return refuse("only the lowest-named master leads the bootstrap");
    }
    if (request.generation, request.digest) != (desired.generation, desired.digest) {
        return refuse("this master runs another manifest");
    }
    if !request.round.fits(&desired.cluster, &desired.members) {
        return refuse("the bootstrap round is not for the masters of this manifest");
    }
    if let Some(obstacle) = data_obstacle(&own.data) {
        return PrepareReply::Refuse(format!("the data directory {obstacle}"));
    }
    if let Vouch::Against { why } = vouch(&own.formers, desired.generation, &desired.members) {
        return PrepareReply::Refuse(format!("this master {why}"));
    }
    match &own.held {
        MarkerState::Marker(Marker::Prepared { round }) if *round == request.round => PrepareReply::Held,
        MarkerState::Marker(Marker::Prepared { round }) if round.fits(&desired.cluster, &desired.members) => {
            refuse("this master is prepared for another bootstrap round")
        }
        MarkerState::Marker(Marker::Prepared { round }) => {
            PrepareReply::Refuse(format!("this master {}", other_round(round)))
        }
        MarkerState::Nothing => PrepareReply::Persist(Marker::Prepared { round: request.round.clone() }),
        MarkerState::Marker(marker) => PrepareReply::Refuse(format!("this master is {marker}")),
        MarkerState::Unknown { why } => PrepareReply::Refuse(format!("the marker of this master is unreadable: {why}")),
    }
}

/// Returns whether a peer's attestation agrees to forming the cluster: the round it is prepared for, if any, or what is
/// in the way.
fn consents<'a>(
    desired: &Desired,
    own: &Attestation,
    name: &NodeName,
    peer: &'a Attestation,
) -> Result<Option<&'a Round>, String> {
    if peer.node != *name {
        return Err(format!("it calls itself {}", peer.node));
    }
    if peer.cluster != desired.cluster {
        return Err(format!("it belongs to cluster {}", peer.cluster));
    }
    if peer.generation != desired.generation {
        return Err(format!("it runs generation {}, this master {}", peer.generation, desired.generation));
    }
    if peer.digest != desired.digest {
        return Err(format!("it runs manifest {} under the same generation", peer.digest.short()));
    }
    if let Some(obstacle) = data_obstacle(&peer.data) {
        return Err(format!("its data directory {obstacle}"));
    }
    if let Vouch::Against { why } = vouch(&peer.formers, desired.generation, &desired.members) {
        return Err(format!("it {why}; {}", formers::WAY_OUT));
    }
    let skew_s = peer.clock_s.abs_diff(own.clock_s);
    if skew_s > MOST_SKEW_S {
        return Err(format!("its clock and this master's differ by {skew_s} s"));
    }
    match &peer.held {
        MarkerState::Nothing => Ok(None),
        MarkerState::Marker(Marker::Prepared { round }) if round.fits(&desired.cluster, &desired.members) => {
            Ok(Some(round))
        }
        MarkerState::Marker(Marker::Prepared { round }) => Err(format!("it {}", other_round(round))),
        // Without this master's consent no master commits, so its own marker was lost: it joins, it never forms.
        MarkerState::Marker(marker) => Err(format!("it is {marker}; this master joins once that cluster answers")),
        MarkerState::Unknown { why } => Err(format!("its marker is unreadable: {why}")),
    }
}

/// Returns the masters that do not attest `round` to this one, which `committer` says is committed.
fn not_in(
    desired: &Desired,
    heard: &BTreeMap<NodeName, Heard>,
    round: &Round,
    committer: &NodeName,
) -> BTreeMap<NodeName, String> {
    let others = desired.members.keys().filter(|name| **name != desired.me);
    let obstacle = |name: &NodeName| match heard.get(name) {
        Some(Heard::Attested(peer)) if peer.node == *name && round_of(&peer.held) == Some(round) => None,
        Some(Heard::Attested(_)) => {
            Some(format!("{committer} committed a bootstrap round that its own state does not show"))
        }
        Some(Heard::Silent { why }) => Some(why.clone()),
        None => Some("not asked yet".to_owned()),
    };
    others.filter_map(|name| Some((name.clone(), obstacle(name)?))).collect()
}

/// Returns the round that a master agreed to, whether or not it was committed.
fn round_of(held: &MarkerState) -> Option<&Round> {
    match held {
        MarkerState::Marker(Marker::Prepared { round }) => Some(round),
        held => committed_round(held),
    }
}

fn other_round(round: &Round) -> String {
    let masters = formers::in_words(&round.members);
    format!("agreed to form the cluster as {masters}, which may have happened; {}", formers::WAY_OUT)
}

fn committed_round(held: &MarkerState) -> Option<&Round> {
    match held {
        MarkerState::Marker(Marker::Committed { round } | Marker::Executed { round, .. }) => Some(round),
        _ => None,
    }
}

fn data_obstacle(data: &DataDirectory) -> Option<String> {
    match data {
        DataDirectory::Absent | DataDirectory::Empty => None,
        DataDirectory::HasWal => Some("holds data".to_owned()),
        DataDirectory::Foreign { found } => Some(format!("holds '{found}'")),
        DataDirectory::Unknown { why } => Some(format!("is unknown: {why}")),
    }
}

/// Leases and certificates are measured by clocks; a formed cluster would suffer from what is easily awaited now.
const MOST_SKEW_S: u64 = 60;

#[cfg(test)]
mod tests;
