//! Decides which certificates the next generation revokes. Keys are compared, because EST renews under new serials.

use super::history::{History, Reason, Record};
use super::ledger::Issued;
use crate::manifest::Manifest;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::{Digest, NodeName};
use std::collections::{BTreeMap, BTreeSet};

/// A colleague's run leaves the key in a new master's seed valid for this long.
const SEED_LIFE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The certificates that a master is known to use.
#[derive(Debug, Clone)]
pub struct Usage {
    /// The start of its own certificate. It never installs an earlier one.
    pub since: Timestamp,
    /// True when quorate installs its API server's client certificate; otherwise the operator copies that.
    pub has_client: bool,
    /// The installed certificates, and the copies that its member and its API server read.
    pub certificates: Vec<Issued>,
}

/// The next step for a retired certificate that still opens etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// Revoke it.
    Revoke,
    /// Its master has to install new keys first.
    InUse,
    /// Only the operator knows whether a program uses it.
    ByHand,
}

/// The inputs of the decision.
#[derive(Debug)]
pub struct Facts<'a> {
    /// The cluster's record.
    pub history: &'a History,
    /// The manifest.
    pub manifest: &'a Manifest,
    /// The CA that issues the masters' certificates.
    pub ca: Option<Digest>,
    /// The usage of each master for which that is known.
    pub usage: BTreeMap<NodeName, Usage>,
    /// The time.
    pub now: Timestamp,
}

impl Facts<'_> {
    /// Returns the retired certificates that still open etcd, one for each serial number.
    pub fn retired(&self) -> Vec<(Issued, Fate)> {
        let is_valid = |it: &&Issued| {
            it.not_after >= self.now && self.accepts(it.ca) && !self.manifest.settings.revoked.contains(&it.serial)
        };
        let valid = self.history.certificates().filter(is_valid);
        let retired: BTreeMap<_, _> = valid.filter_map(|it| Some((&it.serial, (it.clone(), self.fate(it)?)))).collect();
        retired.into_values().collect()
    }

    /// Returns the masters of the retired certificates with this `fate`.
    pub fn masters(&self, fate: Fate) -> BTreeSet<NodeName> {
        self.retired().into_iter().filter(|it| it.1 == fate).map(|it| it.0.master).collect()
    }

    /// Returns the retired masters whose certificates are not on record, until the operator revokes some by hand.
    pub fn unrecorded(&self) -> BTreeSet<NodeName> {
        let by_hand = self.history.revoked_by_hand(self.manifest);
        let lost = self.history.retirements().filter(|it| it.reason != Reason::Renewed);
        let open = lost.filter(|it| self.accepts(it.ca) && by_hand <= it.revoked_by_hand);
        open.filter(|it| self.history.of(&it.master).all(|known| known.not_before >= it.before || known.ca != it.ca))
            .map(|it| it.master.clone())
            .collect()
    }

    fn accepts(&self, ca: Option<Digest>) -> bool {
        ca.is_some() && (ca == self.ca || self.manifest.trust.iter().any(|it| Some(it.fingerprint()) == ca))
    }

    fn fate(&self, certificate: &Issued) -> Option<Fate> {
        let reason = self.history.condemns(certificate);
        let is_same = |other: &&Issued| other.key == certificate.key || other.serial == certificate.serial;
        if self.usage.values().flat_map(|usage| &usage.certificates).any(|it| is_same(&it)) {
            let is_copied =
                !certificate.is_node && self.usage.get(&certificate.master).is_some_and(|it| !it.has_client);
            return reason.map(|_| if is_copied { Fate::ByHand } else { Fate::InUse });
        }
        let is_listed = |it: &Issued| self.manifest.master(&it.master).is_some();
        let is_silent =
            |it: &Issued| it.master != certificate.master && is_listed(it) && !self.usage.contains_key(&it.master);
        if self.history.certificates().filter(is_same).any(is_silent) {
            return Some(Fate::InUse);
        }
        if !is_listed(certificate) {
            return (reason.is_some() || !self.awaits_its_master(certificate)).then_some(Fate::Revoke);
        }
        let Some(usage) = self.usage.get(&certificate.master) else {
            return reason.map(|reason| if reason == Reason::Stolen { Fate::Revoke } else { Fate::InUse });
        };
        let is_known = certificate.is_node || usage.has_client || usage.certificates.iter().any(|it| !it.is_node);
        let fate = if is_known { Fate::Revoke } else { Fate::ByHand };
        // A replacement of the CA ends its certificates without a revocation.
        (reason.is_some() || (certificate.ca == self.ca && self.is_superseded(certificate, usage))).then_some(fate)
    }

    fn awaits_its_master(&self, certificate: &Issued) -> bool {
        let mut retirements = self.history.retirements().filter(|it| it.master == certificate.master);
        self.history.0.contains(&Record::Seeded(certificate.key))
            && !self.history.was_installed(certificate)
            && self.now.duration_since(certificate.not_before) < SEED_LIFE
            && retirements.all(|it| it.before <= certificate.not_before)
    }

    /// Returns whether the master is done with a key. A certificate newer than its own may still be on its way.
    fn is_superseded(&self, certificate: &Issued, usage: &Usage) -> bool {
        let own = || self.history.of(&certificate.master);
        let newest = own().filter(|it| it.key == certificate.key).map(|it| it.not_before).max();
        if certificate.is_node || usage.has_client {
            let is_spare_seed = self.history.0.contains(&Record::Seeded(certificate.key));
            return is_spare_seed || self.history.was_installed(certificate) || newest <= Some(usage.since);
        }
        own().any(|it| !it.is_node && Some(it.not_before) > newest && it.not_before <= usage.since)
    }
}
