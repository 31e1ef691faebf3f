//! The part of a master's status document that the workstation decides by. Every field is optional, because the master
//! may run another release.

use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::ident::Generation;
use quorate_model::kubernetes::relief::Reported;
use serde::Deserialize;
use serde_json::Value;

/// A master's answer to `quorate status --json`.
#[derive(Debug)]
pub struct Report {
    /// The whole document, for display.
    pub document: Value,
    /// The fields that decisions read.
    pub summary: Summary,
    /// The exit code, which is the verdict.
    pub code: i32,
}

/// The fields of `spec/status.schema.json` that decisions read.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Summary {
    /// The master's version.
    pub version: String,
    /// The age of the document by the master's clock.
    pub age_seconds: Option<i64>,
    pub(super) at: Option<Timestamp>,
    pub(super) host: Option<String>,
    pub(super) phase: String,
    pub(super) manifest: Option<Accepted>,
    pub(super) host_settings: Option<HostSettings>,
    pub(super) etcd: Etcd,
    pub(super) fence: Option<Generation>,
    pub(super) masters: Vec<Member>,
    pub(super) servers: Option<Servers>,
    pub(super) probes: Vec<Value>,
    pub(super) findings: Vec<Finding>,
    pub(super) blocked: Vec<Blocked>,
    pub(super) refused_drops: Vec<RefusedDrop>,
    pub(super) kubernetes: Option<ControlPlane>,
    pub(super) backup: Value,
    pub(super) worker: Value,
    pub(super) image: Value,
    pub(super) turn: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Accepted {
    pub generation: Generation,
    pub digest: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct HostSettings {
    pub digest: Option<String>,
    pub state: String,
    pub why: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Etcd {
    pub state: String,
    pub cluster_id: Option<String>,
    pub voters: Option<usize>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Member {
    pub name: String,
    pub member: Value,
    pub vrrp: Value,
    pub health: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Servers {
    pub unfit: Vec<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Finding {
    pub code: Value,
    pub verdict: String,
    pub what: String,
    pub why: Option<String>,
    pub remedy: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Blocked {
    pub hold: Value,
    pub part: Value,
    pub code: Value,
    pub why: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct RefusedDrop {
    pub origin: String,
    pub why: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ControlPlane {
    pub unfinished: Vec<String>,
    pub drift: Vec<quorate_model::kubernetes::state::Drift>,
}

impl Summary {
    /// Returns whether the master takes backups. An arbiter does not, nor does 0.7.0 without `spec.backup`.
    pub fn takes_backups(&self) -> bool {
        self.backup.is_object()
    }

    /// Returns the id of the etcd cluster, while it has a quorum.
    pub fn etcd_id(&self) -> Option<u64> {
        u64::from_str_radix(self.etcd.cluster_id.as_ref()?, 16).ok()
    }

    /// Returns whether the master has a quorum and no step under way. One in maintenance never converges. A worker has no member.
    pub fn is_back(&self) -> bool {
        (self.etcd.state == "quorate" || self.worker.is_object()) && self.phase != "converging"
    }

    /// Returns whether its plan is blocked with this code.
    pub fn is_blocked_by(&self, code: Code) -> bool {
        self.blocked.iter().any(|it| it.code.as_str().and_then(Code::named) == Some(code))
    }

    /// Returns whether a former master has seen that it is out of etcd.
    pub fn has_left(&self) -> bool {
        self.is_blocked_by(Code::MemberLeft)
    }

    /// Returns whether etcd's member list, read with quorum, lacks this master.
    pub fn lacks_member(&self, name: &str) -> bool {
        self.masters.iter().any(|master| master.name == name && master.member == "absent")
    }

    /// Returns whether the master itself may be an etcd member.
    pub fn is_member(&self) -> bool {
        self.host.as_ref().is_some_and(|name| !self.lacks_member(name))
    }

    /// Returns whether it can hold the VIP, and all its probes are known to pass.
    pub fn passes_probes(&self) -> bool {
        let own = self.masters.iter().find(|master| Some(&master.name) == self.host.as_ref());
        let can_hold_vip = own.is_some_and(|own| own.vrrp == "active" || own.vrrp == "backup");
        Reported { can_hold_vip, passes_probes: self.probes.iter().all(|it| it["health"] == "healthy") }.can_serve()
    }

    /// Returns whether it counts that server as fit. Only masters of a cluster with an arbiter judge this.
    pub fn vouches_for(&self, server: &str) -> bool {
        self.masters.iter().any(|master| master.name == server)
            && self.servers.as_ref().is_some_and(|servers| servers.unfit.iter().all(|name| name != server))
    }

    /// Returns whether it sees that server hold the VIP with a healthy member.
    pub fn sees_serving(&self, server: &str) -> bool {
        self.masters.iter().any(|it| it.name == server && it.vrrp == "active" && it.health == "healthy")
    }

    /// Returns whether the master cannot use the private key of its certificate.
    pub fn lacks_key(&self) -> bool {
        self.blocked.iter().any(|it| it.code == "key-sealed-elsewhere" || it.code == "certificate-missing")
    }

    /// Returns whether all that is left is a pause of its member, which waits for one of these masters, or for an API
    /// server that a later step starts.
    pub fn restarts_after(&self, masters: &[quorate_base::ident::NodeName], server_follows: bool) -> bool {
        let lacks_server = self.servers.is_some() && (server_follows || !masters.is_empty());
        let is_named = |word: &str| masters.iter().any(|name| name.as_str() == word);
        let waits = |it: &Blocked| match it.code.as_str().and_then(Code::named) {
            Some(Code::RestartPending) => it.why.split([' ', ',', ':', '\'']).any(is_named),
            // A leader is defragmented after the last server.
            Some(Code::LastServer | Code::DefragmentPending) => lacks_server,
            _ => false,
        };
        matches!(self.phase.as_str(), "waiting" | "converging")
            && self.host_settings.as_ref().is_none_or(|it| it.state != "pending")
            && !self.blocked.is_empty()
            && self.blocked.iter().all(waits)
    }

    /// Returns why the master refuses `file`, which was put into its drop directory at `delivered`.
    pub fn refusal(&self, file: &str, delivered: Timestamp) -> Option<&str> {
        let origin = format!("/run/quorate/drop/{file}");
        let refused = self.refused_drops.iter().find(|drop| drop.origin == origin)?;
        (self.at >= Some(delivered)).then_some(refused.why.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_does_not_wait_for_a_server_that_is_skipped_or_joins_later() {
        for (code, gives_way) in [("last-server", true), ("defragment-pending", true), ("no-quorum", false)] {
            let status = serde_json::json!({ "phase": "waiting", "servers": {}, "blocked": [{ "code": code }] });
            let status: Summary = serde_json::from_value(status).unwrap();
            assert_eq!(status.restarts_after(&[], true), gives_way, "{code}");
            assert_eq!(status.restarts_after(&["m2".parse().unwrap()], false), gives_way, "{code}");
            assert!(!status.restarts_after(&[], false), "{code}");
        }
    }
}
