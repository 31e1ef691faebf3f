//! The two roles of a master. Each master is a voter of etcd, and only a [`Server`] runs Kubernetes and holds VIPs.

use super::{Api, Backup, Manifest, Master, Probe};
use serde::{Deserialize, Serialize};
use std::ops::Deref;

/// `spec.masters[].role`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MasterRole {
    /// It votes, runs an API server and may hold the VIP.
    #[default]
    Server,
    /// It only votes, in etcd and on the VIP's holder.
    Arbiter,
}

impl MasterRole {
    /// Returns whether it is the default role.
    pub fn is_server(&self) -> bool {
        *self == Self::Server
    }
}

/// A master that is no arbiter. Only [`Master::server`] makes one.
#[derive(Debug, Clone, Copy)]
pub struct Server<'a>(&'a Master);

impl<'a> Server<'a> {
    /// Returns its entry in the manifest.
    pub fn entry(self) -> &'a Master {
        self.0
    }
}

impl Deref for Server<'_> {
    type Target = Master;

    fn deref(&self) -> &Master {
        self.0
    }
}

impl Master {
    /// Returns it as a server, unless it is the arbiter.
    pub fn server(&self) -> Option<Server<'_>> {
        self.role.is_server().then_some(Server(self))
    }
}

impl Manifest {
    /// Returns the servers, in order of preference for the VIP.
    pub fn servers(&self) -> impl Iterator<Item = Server<'_>> + Clone {
        self.voters.iter().filter_map(Master::server)
    }

    /// Returns the arbiter, if there is one.
    pub fn arbiter(&self) -> Option<&Master> {
        self.voters.iter().find(|voter| voter.server().is_none())
    }

    /// Returns `spec.api`, if it applies to `master`.
    pub fn api_of(&self, master: &Master) -> Option<&Api> {
        master.server().and(self.api.as_ref())
    }

    /// Returns `spec.backup`, if `master` takes backups. The arbiter's would lack Kubernetes' keys. The default ones
    /// begin when a migration has ended.
    pub fn backup_of(&self, master: &Master) -> Option<&Backup> {
        let is_early = self.migration.is_some() && self.backup.to == super::Store::Local;
        master.server().filter(|_| !is_early).map(|_| &self.backup)
    }
}

/// Returns those of a VIP's `probes` that `master` runs.
pub fn probes_of<'a>(master: &Master, probes: &'a [Probe]) -> &'a [Probe] {
    master.server().map_or(&[], |_| probes)
}
