//! The rules of the reboot lock, which lets one master at a time go down on purpose (spec/turns.md). Commands and stored
//! keys call it the turn.
//!
//! The lock has no lease: if it expired, a second master could go down while the first is broken. It is released when its
//! holder is healthy again ([`proof`]), or by an administrator. [`permission`] decides who may take it, [`rollout`] orders an
//! image update, and [`shutdown`] covers shutdowns that quorate did not start. The master's `downtime` does the work.
//!
//! It may use the folder `quorum`.

pub mod backoff;
pub mod fleetlock;
pub mod owner;
pub mod permission;
pub mod proof;
pub mod rollout;
pub mod shutdown;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use jiff::Timestamp;
pub use owner::Operation;
use quorate_base::ident::NodeName;
use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The age in seconds at which a lock is overdue. The firmware of a large server takes ten minutes.
pub const OVERDUE_AFTER_S: i64 = 900;

/// One boot of one host, as the kernel names it in /proc/sys/kernel/random/boot_id; only compared.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BootId(String);

impl BootId {
    /// Reads the id that `text` holds, with or without the dashes of a UUID: the kernel writes them, systemd does not.
    pub fn read(text: &str) -> Option<Self> {
        let digits: String = text.trim().chars().filter(|letter| *letter != '-').collect();
        let is_id = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_id.then(|| Self(digits.to_ascii_lowercase()))
    }
}

/// The purpose for which a master goes away, and with it the conditions for its return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Purpose {
    /// A reboot, a poweroff, a new image: it comes back in a new boot.
    Reboot,
    /// Maintenance: VIP and leadership stay away, over any number of boots, until an administrator ends it on that
    /// host.
    Maintenance,
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Purpose::Reboot => "reboot",
            Purpose::Maintenance => "maintenance",
        })
    }
}

/// The reboot lock as etcd stores it: its holder, and the reason for the downtime.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RebootLock {
    /// The master.
    pub holder: NodeName,
    /// The boot in which it took the turn: another one proves that it was away.
    pub boot: BootId,
    /// The purpose that it is away for.
    pub purpose: Purpose,
    /// The operation that wrote it; earlier releases name none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Operation>,
    /// In the words of whoever asked; may be empty.
    #[serde(default)]
    pub reason: String,
    /// The time when it was taken, by the holder's clock.
    pub since: Timestamp,
    /// The image that it restarts for, if the manifest asked for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageVersion>,
    /// True if the holder had reported a fault before it took the lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_fault: bool,
}

impl RebootLock {
    /// Returns the operation that holds the lock.
    pub fn owner(&self) -> Operation {
        self.owner.unwrap_or_else(|| Operation::of_earlier_release(self.purpose, &self.reason))
    }

    /// Returns its age in seconds.
    pub fn age_s(&self, now: Timestamp) -> i64 {
        now.as_second().saturating_sub(self.since.as_second())
    }

    /// Returns the event that releases the lock.
    pub fn until(&self) -> String {
        match self.owner().ended_by() {
            Some(command) => format!("'{command}' on {}", self.holder),
            None => format!("{} being healthy again", self.holder),
        }
    }
}

impl fmt::Display for RebootLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RebootLock { holder, purpose, reason, since, .. } = self;
        write!(f, "{holder} holds the reboot lock, taken at {since:.0} ({purpose}")?;
        if reason.is_empty() { write!(f, ")") } else { write!(f, ": {reason})") }
    }
}

/// The content of the reboot lock's key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LockState {
    /// Nothing: any master may ask.
    Free,
    /// That master has it.
    By(RebootLock),
    /// Something that this version does not understand. A master has it, and it is not known which.
    Unreadable {
        /// The error, as text.
        why: String,
    },
}

impl LockState {
    /// Reads `value`; none stands for a key that is not there.
    pub fn read(value: Option<&[u8]>) -> Self {
        match value.map(quorate_base::record::read) {
            None => LockState::Free,
            Some(Ok(turn)) => LockState::By(turn),
            Some(Err(error)) => LockState::Unreadable { why: error.to_string() },
        }
    }

    /// Returns the turn, if it is known whose it is.
    pub fn turn(&self) -> Option<&RebootLock> {
        match self {
            LockState::By(turn) => Some(turn),
            LockState::Free | LockState::Unreadable { .. } => None,
        }
    }

    /// Returns what this means under a manifest with these masters: the turn of a master that the manifest replaced is
    /// void, since its holder can prove nothing any longer.
    pub fn among<'a>(&self, masters: impl IntoIterator<Item = &'a NodeName>) -> Self {
        let masters: BTreeSet<&NodeName> = masters.into_iter().collect();
        match self {
            LockState::By(turn) if !masters.contains(&turn.holder) => LockState::Free,
            held => held.clone(),
        }
    }
}

/// That an administrator has this host in maintenance, as the host itself remembers it: VIP and leadership stay away.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Maintenance {
    /// Since when, by the host's clock; none when the note cannot be read, which ends nothing.
    pub since: Option<Timestamp>,
    /// The operation that wrote it; earlier releases name none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Operation>,
    /// In the words of whoever began it.
    #[serde(default)]
    pub reason: String,
}

impl Maintenance {
    /// Returns whether the note counts. A renewal's ends with its process, since no operator may be watching.
    pub fn is_in_force(&self, is_working: bool) -> bool {
        is_working || !self.owner().ends_with_process()
    }

    /// Returns the operation that keeps the VIP away.
    pub fn owner(&self) -> Operation {
        self.owner.unwrap_or_else(|| Operation::of_earlier_release(Purpose::Maintenance, &self.reason))
    }
}

impl fmt::Display for Maintenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this master is in maintenance")?;
        if let Some(since) = self.since {
            write!(f, " since {since:.0}")?;
        }
        if self.reason.is_empty() { Ok(()) } else { write!(f, ": {}", self.reason) }
    }
}

/// That an administrator ended a turn, for every master's journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Released {
    /// The turn as it stood.
    pub turn: RebootLock,
    /// The master on which that was done.
    pub by: NodeName,
    /// The time, by that master's clock.
    pub at: Timestamp,
}

impl fmt::Display for Released {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an administrator on {} released the reboot lock of {} at {:.0}", self.by, self.turn.holder, self.at)
    }
}

#[cfg(test)]
mod explored;
#[cfg(test)]
pub(crate) mod tests;
