//! A model of etcd's membership: who has a quorum, and what a recovery changes.

use quorate_model::manifest::{EtcdPhase, Manifest};
use std::collections::BTreeSet;

pub struct Etcd {
    pub id: u64,
    /// The masters that have not joined since the last recovery.
    pub absent: BTreeSet<String>,
}

impl Etcd {
    pub fn new() -> Self {
        Self { id: 0xab, absent: BTreeSet::new() }
    }

    /// Lets the master `name` act on its manifest, and returns whether it has a quorum then.
    pub fn run(&mut self, name: &str, manifest: &Manifest, is_on: impl Fn(&str) -> bool) -> bool {
        let names = || manifest.voters.iter().map(|master| master.name.to_string());
        let is_member = match &manifest.etcd {
            EtcdPhase::Recovery(order) if order.lost == self.id && order.from.as_str() == name => {
                (self.id, self.absent) = (self.id + 1, names().collect());
                true
            }
            EtcdPhase::Recovery(order) => order.lost != self.id,
            EtcdPhase::Formed { cluster_id } => *cluster_id == self.id,
            EtcdPhase::Genesis => true,
        };
        self.absent.retain(|absent| !is_member || absent != name);
        let voters: Vec<_> = names().filter(|name| !self.absent.contains(name)).collect();
        is_member && 2 * voters.iter().filter(|name| is_on(name)).count() > voters.len()
    }
}
