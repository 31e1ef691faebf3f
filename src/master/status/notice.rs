//! The notice that each master leaves in etcd at the end of a run, so that status on any of them shows all.
//!
//! A notice stands under a lease: a master that stops running reconcile falls silent by itself. It is news, not
//! evidence: it can only hold work back.

use super::findings::local_fault;
use super::{Phase, Status, VrrpRole};
use quorate_base::code::Code;
use quorate_base::ident::{Digest, Generation};
use quorate_model::kubernetes::drift::KeyDigests;
use quorate_model::reboot_lock::rollout::Told;
use serde::{Deserialize, Serialize};

/// One master's notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Notice {
    /// The time when it was given, by that master's clock.
    pub at: jiff::Timestamp,
    /// The phase of that master.
    pub phase: Phase,
    /// The generation it runs.
    pub generation: Generation,
    /// The bytes of that generation.
    pub digest: Digest,
    /// Its part in the virtual router at that moment.
    pub vrrp: VrrpRole,
    /// The manifest that it tries at that moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trying: Option<Generation>,
    /// The fault of its host that would not let it stand in for another master.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ails: Option<String>,
    /// The image that it runs and the one that it could start, where the manifest asks for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Told>,
    /// Its certificates that open etcd, so that they can be revoked after its death.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<quorate_model::pki::ledger::Issued>,
    /// The digests of its API server's shared keys.
    #[serde(default, skip_serializing_if = "KeyDigests::is_empty")]
    pub kubernetes_keys: KeyDigests,
    /// Beside an arbiter, its probes of the other servers' peer ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paths: Option<quorate_etcd::arbiter::Paths>,
    /// True if its disk has no room to defragment its member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cramped: bool,
    /// The newest backup that it sees in a store that all masters should share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::backup::sharing::Sighting>,
}

impl Notice {
    /// Returns what `status` says of its own host; nothing where it is no master.
    pub fn of(status: &Status) -> Option<Self> {
        let host = status.host.as_ref()?;
        let manifest = status.manifest.as_ref()?;
        let own = status.masters.iter().find(|master| master.name == *host)?;
        // The other server must be able to reboot while this one waits only for its repair.
        let awaits_repair =
            status.phase == Phase::Waiting && matches!(&status.blocked[..], [only] if only.code == Code::LastServer);
        Some(Self {
            at: status.at,
            phase: if awaits_repair { Phase::Converged } else { status.phase },
            generation: manifest.generation,
            digest: manifest.digest,
            vrrp: own.vrrp,
            trying: None,
            ails: local_fault(status, status.at),
            image: None,
            certificates: Vec::new(),
            kubernetes_keys: KeyDigests::new(),
            paths: None,
            is_cramped: false,
            backup: status.backup.as_ref().and_then(crate::backup::sharing::Sighting::of),
        })
    }
}
