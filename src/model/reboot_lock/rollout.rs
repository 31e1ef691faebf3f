//! Decides which master reboots next into the manifest's image, and what stops the rollout. [`super::permission`] decides
//! whether any master may go down.
//!
//! Each master's versions come from its last run; only the reboot lock keeps two from rebooting at once. A master records a
//! failed version in etcd before it releases the lock, and the next holder reads that, so no second master tries it.

pub mod delivery;
pub mod rolled;
pub mod slot;

use super::{BootId, RebootLock};
use delivery::{Offer, Trouble};
use jiff::Timestamp;
use quorate_base::ident::{Generation, NodeName};
use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};
use slot::Slot;
use std::fmt;

/// The word of a master about its image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Told {
    /// The version that it runs, as os-release(5) names it; none where that names none.
    pub runs: Option<ImageVersion>,
    /// The state of the version that the manifest asks for, on its boot partition.
    pub slot: Slot,
}

/// The place of a master in the cluster, in the order in which masters go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// Its absence moves nothing.
    Backup,
    /// It leads etcd.
    Leader,
    /// It holds the VIP.
    Active,
}

/// Another master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub name: NodeName,
    /// Its place.
    pub place: Place,
    /// Its word about its image; none when it told nothing lately.
    pub told: Option<Told>,
}

/// That a version failed, as the cluster remembers it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// The version.
    pub version: ImageVersion,
    /// The generation that asked for it.
    pub generation: Generation,
    /// The master that tried it.
    pub master: NodeName,
    /// The reason, as that master saw it.
    pub why: String,
    /// The time of this note, by that master's clock.
    pub at: Timestamp,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { version, generation, master, why, at } = self;
        write!(f, "image {version} of generation {generation} failed on {master} at {at:.0}: {why}")
    }
}

/// The memory of the cluster of a version that failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Memory {
    /// None did.
    Nothing,
    /// This one, last.
    Failed(Failure),
    /// Something that this version of quorate does not understand.
    Unreadable {
        /// The error, as text.
        why: String,
    },
}

impl Memory {
    /// Reads what stands under the key; none stands for a key that is not there.
    pub fn read(value: Option<&[u8]>) -> Self {
        match value.map(quorate_base::record::read) {
            None => Memory::Nothing,
            Some(Ok(failure)) => Memory::Failed(failure),
            Some(Err(error)) => Memory::Unreadable { why: error.to_string() },
        }
    }
}

/// The facts that decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// This master.
    pub me: NodeName,
    /// The generation in force here.
    pub generation: Generation,
    /// The version that it asks for.
    pub wanted: ImageVersion,
    /// The master that goes first.
    pub canary: Option<NodeName>,
    /// The next opening of the window; none while it is open.
    pub closed_until: Option<Timestamp>,
    /// The image that this host runs, and the one that it could start.
    pub here: Told,
    /// The state that this host itself has to reach first; none when it is in order.
    pub unready: Option<String>,
    /// This master's place.
    pub place: Place,
    /// The other masters, in the order of the manifest.
    pub peers: Vec<Peer>,
    /// The memory of the cluster.
    pub memory: Memory,
    /// The source from which this master could bring the version; none where the manifest names none.
    pub offer: Option<Offer>,
}

/// The next step of the roll, as far as this master is concerned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "lowercase")]
pub enum Next {
    /// Every master runs it.
    Done,
    /// This master restarts, once it has its turn.
    Go,
    /// This master brings it into its other slot.
    Brings {
        /// `source` of the manifest.
        source: String,
        /// The reason why the last attempt failed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        trouble: Option<Trouble>,
        /// The time of the next attempt; none while one is at work, or begins.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        again: Option<Timestamp>,
    },
    /// Not yet.
    Waits {
        /// The fact in the way.
        why: String,
        /// The event that ends the wait.
        until: String,
    },
    /// The version failed here; the cluster has to know it before anything else.
    Failed {
        /// The reason.
        why: String,
    },
    /// None goes until an administrator acts.
    Stopped {
        /// The fact in the way.
        why: String,
        /// The act of an administrator that helps.
        instead: String,
    },
}

/// Decides what comes next.
pub fn next(facts: &Facts) -> Next {
    let Facts { generation, wanted, here, .. } = facts;
    match &facts.memory {
        Memory::Failed(failure) if failure.version == *wanted && failure.generation >= *generation => {
            return Next::Stopped { why: failure.to_string(), instead: mended(failure) };
        }
        Memory::Unreadable { why } => {
            return Next::Stopped {
                why: format!("this version of quorate cannot read the record of a failed image in etcd: {why}"),
                instead: "run the same version of quorate on every master".into(),
            };
        }
        Memory::Nothing | Memory::Failed(_) => {}
    }
    let Some(runs) = &here.runs else {
        return Next::Stopped {
            why: "this host does not know which image it runs: os-release has no IMAGE_VERSION".into(),
            instead: "build the image with one (mkosi: 'ImageVersion='), or leave 'spec.image' out".into(),
        };
    };
    if runs == wanted {
        return match outstanding(facts) {
            Some(until) => Next::Waits { why: "this host runs it".into(), until },
            None => Next::Done,
        };
    }
    if wanted < runs {
        return Next::Stopped {
            why: format!("this host runs image {runs}, and its boot loader starts the highest version: not {wanted}"),
            instead: format!("rebuild image {wanted} with a version above {runs}, and put that into 'spec.image'"),
        };
    }
    let why = || format!("this host runs image {runs}");
    // A higher generation that asks for a version that failed here wants it tried again: it gets new tries with it.
    let once_more = matches!(&facts.memory, Memory::Failed(failure) if failure.version == *wanted);
    match (&here.slot, &facts.offer) {
        (Slot::Absent, Some(offer)) => return brings(offer),
        (Slot::Failed, Some(offer)) if once_more => return brings(offer),
        _ => {}
    }
    match &here.slot {
        Slot::Ready => {}
        Slot::Failed => {
            return Next::Failed { why: format!("its boot attempts are used up, and the boot loader started {runs}") };
        }
        Slot::Absent => {
            return Next::Waits {
                why: format!("{}, and {wanted} is not in its other slot", why()),
                until: format!("image {wanted} being installed here ('systemd-sysupdate update {wanted}')"),
            };
        }
        Slot::Unknown { why } => {
            return Next::Waits {
                why: format!("cannot list the images that this host can boot: {why}"),
                until: "a readable boot partition".into(),
            };
        }
    }
    if let Some(until) = &facts.unready {
        return Next::Waits { why: why(), until: until.clone() };
    }
    if let Some(opens) = facts.closed_until {
        return Next::Waits { why: format!("{}, outside the window", why()), until: format!("{opens:.0}") };
    }
    match ahead(facts) {
        Some(until) => Next::Waits { why: why(), until },
        None => Next::Go,
    }
}

fn brings(offer: &Offer) -> Next {
    let Offer { source, trouble, rests_until } = offer.clone();
    Next::Brings { source, trouble, again: rests_until }
}

fn mended(failure: &Failure) -> String {
    format!(
        "look at {0} ('journalctl --boot=-1' there); then sign a higher generation with another image, or with this \
         one to try it again",
        failure.master
    )
}

/// Returns the master that goes before this one, in words.
fn ahead(facts: &Facts) -> Option<String> {
    let Facts { me, wanted, canary, .. } = facts;
    if canary.as_ref() == Some(me) {
        return None;
    }
    let left = |peer: &&Peer| peer.told.as_ref().is_none_or(|told| told.runs.as_ref() != Some(wanted));
    let left: Vec<&Peer> = facts.peers.iter().filter(left).collect();
    if let Some(first) = left.iter().find(|peer| Some(&peer.name) == canary.as_ref()) {
        return Some(format!("{} running image {wanted}: it goes first", first.name));
    }
    left.iter().find_map(|peer| {
        let Some(told) = &peer.told else { return Some(format!("{} reporting which image it runs", peer.name)) };
        let earlier = peer.place == facts.place && told.slot == Slot::Ready && peer.name < *me;
        let before = peer.place < facts.place || earlier;
        before.then(|| format!("{} running image {wanted}: it goes before this master", peer.name))
    })
}

/// Returns the act of the first master that is left, in words.
fn outstanding(facts: &Facts) -> Option<String> {
    let left = facts.peers.iter().find(|peer| runs(peer) != Some(&facts.wanted))?;
    Some(format!("{} running image {}", left.name, facts.wanted))
}

fn runs(peer: &Peer) -> Option<&ImageVersion> {
    peer.told.as_ref().and_then(|told| told.runs.as_ref())
}

/// One master in the story of a roll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Whereabouts {
    /// Its name.
    pub name: NodeName,
    /// Its word about its image; none when it told nothing lately.
    pub told: Option<Told>,
    /// True for the one that goes next.
    pub next: bool,
}

/// Returns where each master is, by name. The next one to go is the first in the order that [`next`] keeps.
pub fn whereabouts(facts: &Facts) -> Vec<Whereabouts> {
    let own = (&facts.me, facts.place, Some(&facts.here));
    let peers = facts.peers.iter().map(|peer| (&peer.name, peer.place, peer.told.as_ref()));
    let mut all: Vec<_> = peers.chain([own]).collect();
    all.sort_by_key(|(name, ..)| *name);
    let left = |told: &Option<&Told>| told.is_none_or(|told| told.runs.as_ref() != Some(&facts.wanted));
    let order = |(name, place, told): &(&NodeName, Place, Option<&Told>)| {
        let ready = told.is_some_and(|told| told.slot == Slot::Ready);
        (facts.canary.as_ref() != Some(*name), *place, !ready, (*name).clone())
    };
    let first = all.iter().filter(|(.., told)| left(told)).min_by_key(|master| order(master)).map(|(name, ..)| *name);
    let tell = |(name, _, told): &(&NodeName, Place, Option<&Told>)| Whereabouts {
        name: (*name).clone(),
        told: told.cloned(),
        next: first == Some(*name),
    };
    all.iter().map(tell).collect()
}

/// The way in which this host came back from a restart for a new image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Returned {
    /// Its turn is for nothing of the kind, or it has not gone yet.
    NotAway,
    /// It runs that image for good.
    Runs,
    /// It may still fall back.
    OnTrial {
        /// The awaited event.
        until: String,
    },
    /// It runs another one.
    Failed {
        /// The version that it went for.
        version: ImageVersion,
        /// The reason.
        why: String,
    },
}

/// Decides how a host that has this `turn` came back, in this `boot`; `runs` is its image, and `on_trial` says that the
/// boot loader still counts its starts.
pub fn returned(turn: &RebootLock, boot: &BootId, runs: Option<&ImageVersion>, on_trial: bool) -> Returned {
    // A lock that was taken again for a second reboot has this boot.
    let Some(version) = turn.image.as_ref().filter(|image| turn.boot != *boot || runs == Some(image)) else {
        return Returned::NotAway;
    };
    match runs {
        Some(runs) if runs != version => Returned::Failed {
            version: version.clone(),
            why: format!("it restarted for image {version} and came back with {runs}"),
        },
        Some(_) if on_trial => Returned::OnTrial {
            until: format!("image {version} being blessed ('systemctl status systemd-bless-boot')"),
        },
        Some(_) => Returned::Runs,
        None => Returned::OnTrial { until: "os-release naming the image that runs here".into() },
    }
}

#[cfg(test)]
mod explored;
#[cfg(test)]
mod tests;
