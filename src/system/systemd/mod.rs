//! The client of systemd and logind over D-Bus, and of systemd's credentials. It names quorate's units and their states.
//!
//! It may use the folder `tpm`.

pub mod bus;
pub mod credentials;
pub mod logind;
pub mod plan;
pub mod secrets;

use serde::{Deserialize, Serialize};
use std::fmt;

/// The services that a plan starts, stops and reloads. The reconcile units themselves are enabled by preset
/// and no plan contains them: a reconciler that restarted itself would cut its own run short.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// The VRRP daemon.
    Vrrpd,
    /// The etcd member.
    Etcd,
}

impl Unit {
    /// Every unit there is to observe.
    pub const ALL: [Unit; 2] = [Unit::Vrrpd, Unit::Etcd];

    /// Returns the name systemd knows it by.
    pub const fn name(self) -> &'static str {
        match self {
            Unit::Vrrpd => "quorate-vrrpd.service",
            Unit::Etcd => "quorate-etcd.service",
        }
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The unit that brings every run of reconcile after the first; it is looked at and never acted on.
pub const TIMER: &str = "quorate-reconcile.timer";

/// The unit that hands over when this host goes down. Reloading it brings what holds a shutdown back in step; systemd
/// keeps that for it.
pub const HANDOVER: &str = "quorate-handover.service";

/// The unit that brings a version of the image into the other slot; it starts the one that fetches it first.
pub const IMAGE: &str = "quorate-image.service";

/// The units by whose jobs a host is switched off and stays so.
pub const SWITCHED_OFF_BY: [&str; 2] = ["poweroff.target", "halt.target"];

/// A unit as it was seen at a moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnitSeen {
    /// The name systemd knows it by.
    pub unit: String,
    /// Its state.
    pub state: UnitState,
    /// The time when it came to that state; none where systemd does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<jiff::Timestamp>,
}

/// The state of a unit, as systemd reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UnitState {
    /// systemd knows no such unit: the image is incomplete.
    Missing,
    /// Not running, and no failure is recorded.
    Inactive,
    /// A job is on its way up or down.
    Changing,
    /// Running.
    Active,
    /// It gave up; `result` is systemd's word, such as `exit-code` or `start-limit-hit`.
    Failed {
        /// The unit's `Result` property.
        result: String,
        /// The exit status of its program, where that ended by itself; none where a signal ended it or nothing ran.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        status: Option<i32>,
    },
    /// systemd could not be asked.
    Unknown {
        /// The error, as text.
        why: String,
    },
}

/// The verb of a unit action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verb {
    /// Start it and wait until it is up.
    Start,
    /// Forget its recorded failure, then start it.
    ResetAndStart,
    /// Let it read its configuration again.
    Reload,
    /// Stop it and wait until it is down.
    Stop,
}

/// One action on one unit; done when systemd reports the job finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitAction {
    /// The unit that is meant.
    pub unit: Unit,
    /// The acts of this verb.
    pub verb: Verb,
}

impl fmt::Display for UnitAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.verb {
            Verb::Start => write!(f, "start {}", self.unit),
            Verb::ResetAndStart => write!(f, "start {} again after its failure", self.unit),
            Verb::Reload => write!(f, "reload {}", self.unit),
            Verb::Stop => write!(f, "stop {}", self.unit),
        }
    }
}
