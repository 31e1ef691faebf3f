//! The cluster's record of its certificates, of unfinished work, and of the commits that were applied.
//!
//! It is a set that only grows, so copies merge by union. Each master stores one, a JSON record per line. Masters add
//! their own and their peers' certificates; `quorate apply` adds the rest and gives each master what it lacks.

use super::ledger::Issued;
use crate::manifest::Manifest;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::{Digest, Generation, NodeName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One fact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Record {
    /// A certificate exists.
    Certificate(Issued),
    /// A master has used this key.
    Installed(Digest),
    /// A workstation made this key.
    Generated(Digest),
    /// This key is in the seed of a new master.
    Seeded(Digest),
    /// A master's keys are given up.
    Retirement(Retirement),
    /// A master with a Node in Kubernetes was removed after this generation.
    NodeLeft(NodeName, Generation),
    /// That Node no longer exists.
    NodeRemoved(NodeName, Generation),
    /// A manifest has listed workers, so the cluster may have Nodes that are left to remove.
    HadWorkers,
    /// The manifest with this digest was made from a commit.
    Source(Generation, Digest, Commit),
}

/// A commit in the site's git repository.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Commit {
    /// Its date, in seconds since 1970.
    pub time: i64,
    /// Its hash.
    pub id: String,
    /// The hash of the manifest file in it.
    pub blob: String,
}

/// The end of a master's keys, including those that the cluster does not know yet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Retirement {
    /// The master.
    pub master: NodeName,
    /// It covers each key that was first certified before this time.
    pub before: Timestamp,
    /// The cause.
    pub reason: Reason,
    /// The key that the operator issued in their place.
    pub successor: Option<Digest>,
    /// The cluster CA at that time.
    pub ca: Option<Digest>,
    /// The result of [`History::revoked_by_hand`] at that time.
    pub revoked_by_hand: usize,
}

/// The cause of a retirement, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reason {
    /// The machine leaves the cluster. Its keys are revoked once the manifest in force says so.
    Removed,
    /// The keys are revoked once the master has new ones.
    Renewed,
    /// The keys are revoked even while the master is gone.
    Stolen,
}

/// All records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History(pub BTreeSet<Record>);

impl History {
    /// Reads a master's file. A line that is torn or from a later release stays in the file and is not used.
    pub fn read(text: &str) -> Self {
        Self(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }

    /// Returns the text to append to a file that holds `stored`. It starts a line, in case the last one was torn.
    pub fn missing_from(&self, stored: &Self) -> Option<String> {
        let lines: Vec<_> = self.0.difference(&stored.0).filter_map(|it| serde_json::to_string(it).ok()).collect();
        (!lines.is_empty()).then(|| format!("\n{}\n", lines.join("\n")))
    }

    /// Drops records from the future, which would retire every new key.
    pub fn limit_to(&mut self, now: Timestamp) {
        self.0.retain(|record| match record {
            Record::Certificate(it) => it.not_before <= now,
            Record::Retirement(it) => it.before <= now,
            _ => true,
        });
    }

    /// Adds certificates.
    pub fn add(&mut self, certificates: impl IntoIterator<Item = Issued>) {
        self.0.extend(certificates.into_iter().map(Record::Certificate));
    }

    /// Adds certificates that a master uses.
    pub fn add_installed(&mut self, certificates: Vec<Issued>) {
        self.0.extend(certificates.iter().map(|it| Record::Installed(it.key)));
        self.add(certificates);
    }

    /// Returns whether a master has used the key of `certificate`.
    pub fn was_installed(&self, certificate: &Issued) -> bool {
        self.0.contains(&Record::Installed(certificate.key))
    }

    /// Returns all certificates.
    pub fn certificates(&self) -> impl Iterator<Item = &Issued> {
        self.0.iter().filter_map(|record| if let Record::Certificate(it) = record { Some(it) } else { None })
    }

    /// Returns the certificates of one master.
    pub fn of(&self, master: &NodeName) -> impl Iterator<Item = &Issued> {
        self.certificates().filter(move |it| it.master == *master)
    }

    /// Returns all retirements.
    pub fn retirements(&self) -> impl Iterator<Item = &Retirement> {
        self.0.iter().filter_map(|record| if let Record::Retirement(it) = record { Some(it) } else { None })
    }

    /// Returns the retirements that `other` lacks.
    pub fn retirements_beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Retirement> {
        self.retirements().filter(|own| other.retirements().all(|it| it != *own))
    }

    /// Returns the newest certificate of a key that `master` has used: its own, or its API server's.
    pub fn last_installed(&self, master: &NodeName, is_node: bool) -> Option<&Issued> {
        self.of(master).filter(|it| it.is_node == is_node && self.was_installed(it)).max_by_key(|it| it.not_before)
    }

    /// Returns why the key of `certificate` has to be replaced, if an operator has asked for that.
    pub fn condemns(&self, certificate: &Issued) -> Option<Reason> {
        let same_key = self.of(&certificate.master).filter(|it| it.key == certificate.key);
        let first = same_key.map(|it| it.not_before).fold(certificate.not_before, Timestamp::min);
        let covering = self.retirements().filter(|it| it.master == certificate.master && first < it.before);
        covering.map(|it| it.reason).max().filter(|reason| *reason > Reason::Removed)
    }

    /// Returns the earliest start of a new certificate. A master installs only one that is newer than its own.
    pub fn next_start(&self, master: &NodeName) -> Option<Timestamp> {
        let retired = self.retirements().filter(|it| it.master == *master && it.reason > Reason::Removed);
        self.of(master).map(|it| second_after(it.not_before)).chain(retired.map(|it| it.before)).max()
    }

    /// Returns how many of the serial numbers that `manifest` revokes are not on record.
    pub fn revoked_by_hand(&self, manifest: &Manifest) -> usize {
        manifest.settings.revoked.iter().filter(|serial| self.certificates().all(|it| it.serial != **serial)).count()
    }

    /// Returns the former masters whose Nodes may still exist.
    pub fn left_nodes(&self, manifest: &Manifest) -> impl Iterator<Item = (&NodeName, Generation)> {
        self.0.iter().filter_map(move |record| {
            let Record::NodeLeft(name, generation) = record else { return None };
            let is_removed = self.0.contains(&Record::NodeRemoved(name.clone(), *generation));
            (!is_removed && manifest.master(name).is_none()).then_some((name, *generation))
        })
    }

    /// Returns the applied commits with their manifests' digests, the latest last.
    pub fn sources(&self) -> impl DoubleEndedIterator<Item = (Digest, &Commit)> {
        self.0
            .iter()
            .filter_map(|it| if let Record::Source(_, digest, commit) = it { Some((*digest, commit)) } else { None })
    }
}

/// Returns the next time that a certificate can express.
pub fn second_after(time: Timestamp) -> Timestamp {
    time.checked_add(SignedDuration::from_secs(1)).unwrap_or(time)
}
