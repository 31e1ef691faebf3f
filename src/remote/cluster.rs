//! The state of the masters, as the workstation observes it.

use super::requests::InForce;
use super::ssh::{Connection, Login};
use super::status::Summary;
use super::{Error, Result};
use crate::ident::NodeName;
use crate::manifest::{Manifest, Master};
use std::collections::BTreeSet;

/// The masters of a manifest, without those that the user skips.
#[derive(Debug)]
pub struct Cluster {
    /// The masters, in the manifest's order.
    pub hosts: Vec<Host>,
}

/// One master.
#[derive(Debug)]
pub struct Host {
    /// Its entry in the manifest.
    pub master: Master,
    /// The connection to its present address.
    pub connection: Connection,
    /// The connection after the change, if the manifest gives it another address.
    pub moved: Option<Connection>,
    /// Its state, or the reason why that is unknown.
    pub answer: std::result::Result<Answer, String>,
}

/// The state of one master.
#[derive(Debug, Default)]
pub struct Answer {
    /// Its manifest, if that is of this cluster.
    pub in_force: Option<InForce>,
    /// Its status; none without such a manifest, or before the first run after a boot.
    pub status: Option<Summary>,
    /// Its certificates and their CAs, in PEM.
    pub certificates: String,
}

fn ask(master: &Connection, manifest: &Manifest) -> Result<Answer> {
    let in_force = master.in_force()?.filter(|found| found.manifest.cluster_id == manifest.cluster_id);
    if in_force.is_none() {
        return Ok(Answer::default());
    }
    let status = match master.status() {
        Err(Error::Failed { .. }) => None,
        report => Some(report?.summary),
    };
    Ok(Answer { in_force, status, certificates: master.certificates()? })
}

impl Cluster {
    /// Asks the masters one after the other, because ssh may ask questions.
    pub fn observe(login: &Login, manifest: &Manifest, skip: &[NodeName]) -> Self {
        let host = |master: &Master, connection: Connection, moved| {
            let answer = ask(&connection, manifest).map_err(|error| error.to_string());
            Host { master: master.clone(), connection, moved, answer }
        };
        let masters = manifest.masters.iter().filter(|master| !skip.contains(&master.name));
        let mut cluster = Self { hosts: masters.map(|master| host(master, login.to(master), None)).collect() };
        let before = cluster.oldest().map(|before| before.masters.clone()).unwrap_or_default();
        for silent in cluster.hosts.iter_mut().filter(|host| host.answer.is_err()) {
            let master = silent.master.clone();
            if let Some(was) =
                before.iter().find(|was| was.identity == master.identity && was.address != master.address)
            {
                let moved = Connection { known_as: Some(was.address), ..login.to(&master) };
                *silent = host(&master, login.to(was), Some(moved));
            }
        }
        cluster
    }

    /// Returns the manifest of each master that has one.
    pub fn in_force(&self) -> impl Iterator<Item = (&Host, &InForce)> {
        self.hosts.iter().filter_map(|host| Some((host, host.answer.as_ref().ok()?.in_force.as_ref()?)))
    }

    /// Returns the cluster's manifest: the highest generation, and of two such the one that more masters have.
    pub fn newest(&self) -> Option<(&Host, &InForce)> {
        self.in_force().max_by_key(|(_, InForce { manifest, .. })| {
            (manifest.generation, self.holders(manifest), manifest.issued_at)
        })
    }

    /// Returns the lowest generation in force.
    pub fn oldest(&self) -> Option<&Manifest> {
        self.in_force().map(|(_, found)| &found.manifest).min_by_key(|manifest| manifest.generation)
    }

    /// Returns the number of masters that have `manifest` in force.
    pub fn holders(&self, manifest: &Manifest) -> usize {
        self.in_force().filter(|(_, found)| found.manifest.digest == manifest.digest).count()
    }

    /// Returns whether masters have different manifests of the highest generation.
    pub fn is_forked(&self) -> bool {
        self.newest().is_some_and(|(_, InForce { manifest: newest, .. })| {
            let mut all = self.in_force().map(|(_, found)| &found.manifest);
            all.any(|other| other.generation == newest.generation && other.digest != newest.digest)
        })
    }

    /// Returns the statuses that are known.
    pub fn statuses(&self) -> impl Iterator<Item = &Summary> {
        self.hosts.iter().filter_map(Host::status)
    }

    /// Returns the etcd clusters that have a quorum.
    pub fn etcd_ids(&self) -> BTreeSet<u64> {
        self.statuses().filter_map(Summary::etcd_id).collect()
    }

    /// Returns whether a master has kubeadm's control plane.
    pub fn runs_kubeadm(&self) -> bool {
        self.statuses().any(|status| status.kubernetes.is_some())
    }
}

impl Host {
    /// Returns its status, if that is known.
    pub fn status(&self) -> Option<&Summary> {
        self.answer.as_ref().ok()?.status.as_ref()
    }
}
