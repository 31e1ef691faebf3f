//! The messages and inputs of the pre-vote.

use crate::machine::{Incarnation, Sources};
use crate::time::{Interval, Time};
use serde::{Deserialize, Serialize};

/// The most voters that a report can list.
pub const MOST_VOTERS: u8 = 16;

/// A master's position among the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Seat {
    /// Its index in the manifest's list of masters.
    pub rank: u8,
    /// The length of that list.
    pub voters: u8,
}

impl Seat {
    /// The seat in the reports of a master without a pre-vote, which only tell its incarnation.
    pub const NONE: Self = Self { rank: 0, voters: 1 };
}

/// A master that advertises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holder {
    /// Its rank.
    pub rank: u8,
    /// The priority that it advertises.
    pub priority: u8,
    /// Its support among the voters.
    pub mandate: Mandate,
}

/// A holder's support among the voters. Of two equally healthy holders, the one with the greater mandate stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Mandate {
    /// It claimed alone, and no majority has backed it since.
    Never,
    /// A majority backed it earlier.
    Lapsed,
    /// A majority backs it, or has just consented to its claim.
    Current,
}

/// The message that each master sends to each peer in every interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The sender's position.
    pub seat: Seat,
    /// The sender's advertisement interval.
    pub interval: Interval,
    /// The sources of the sender's advertisements.
    pub sources: Sources,
    /// The best holder that the sender hears directly. A holder names itself.
    pub backs: Option<Holder>,
    /// The priority of an advertisement that the sender has just sent. This copy counts as that advertisement.
    pub advert: Option<u8>,
    /// One bit for each rank whose reports the sender gets without a break.
    pub hears: u16,
    /// True when the sender has fallen back to plain VRRP.
    pub is_plain: bool,
    /// True when the sender's etcd member answered its last quorum read.
    pub has_quorum: bool,
    /// True when it did not, but has a leader.
    pub is_slow: bool,
    /// True when the sender gets only the copies of the holder's advertisements.
    pub misses_adverts: bool,
    /// The incarnation of the sender's data; none without data, or from a release up to 0.7.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<Incarnation>,
}

impl Report {
    /// Returns whether the sender hears the master of `rank`.
    pub fn hears(&self, rank: u8) -> bool {
        self.hears & (1 << rank) != 0
    }

    /// Returns the sender, if it is Active.
    pub fn holding(&self) -> Option<Holder> {
        self.backs.filter(|holder| holder.rank == self.seat.rank)
    }
}

/// The state of this master's etcd member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Etcd {
    /// The router's clients do not depend on it.
    #[default]
    Unwatched,
    /// It does not answer.
    Unknown,
    /// It has no leader.
    NoLeader {
        /// The first time in a row that it said so.
        since: Time,
    },
    /// It has a leader, but did not answer a quorum read in time.
    Slow {
        /// The first time in a row that this was so.
        since: Time,
    },
    /// It answers quorum reads.
    Quorum {
        /// The end of the first read in a row that passed.
        since: Time,
        /// The start of the last one.
        last: Time,
    },
}
