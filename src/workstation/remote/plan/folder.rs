//! The operator's folder, and the facts that it adds to the cluster's history.

use super::removed;
use crate::remote::cluster::Cluster;
use jiff::Timestamp;
use quorate_base::ident::{Digest, NodeName};
use quorate_model::manifest::Manifest;
use quorate_model::pki::history::{History, Reason, Record, Retirement, second_after};
use quorate_model::pki::ledger::{Issued, Order};
use quorate_model::pki::set::CertificateSet;
use std::collections::BTreeMap;

/// The content of the CA directory.
#[derive(Debug, Clone, Default)]
pub struct Pki {
    /// The CA whose key it has.
    pub ca: Option<Digest>,
    /// The same for the API servers' CA.
    pub serving_ca: Option<Digest>,
    /// The readable bundles.
    pub bundles: BTreeMap<NodeName, Offer>,
    /// All certificates that it has issued.
    pub ledger: Vec<Issued>,
    /// Those of them whose keys are in a seed.
    pub seeded: Vec<Issued>,
    /// The operator's requests for new keys, the latest last.
    pub orders: BTreeMap<NodeName, Vec<Order>>,
}

/// A master's `node.pem` in the CA directory.
#[derive(Debug, Clone)]
pub struct Offer {
    /// Its certificates.
    pub set: CertificateSet,
    /// True when the master would accept the file.
    pub is_acceptable: bool,
    /// True when it has no keys, because the master made them.
    pub is_enrolled: bool,
    /// True when it was issued to a machine with another identity.
    pub is_of_other_machine: bool,
}

impl Pki {
    /// Drops the certificates that were issued only as a by-product, unless a later order retires them. Revoking a key that
    /// has never left this folder would restart the members for nothing.
    pub fn forget_unused(&mut self, is_by_product: impl Fn(&Issued) -> bool) {
        self.ledger.retain(|it| {
            let mut orders = self.orders.get(&it.master).into_iter().flatten();
            !is_by_product(it) || orders.any(|order| it.not_before < order.issued.not_before)
        });
    }

    /// Returns the cluster's history with this folder's certificates and orders, and the masters that `file` removes.
    pub fn history(&self, file: &Manifest, cluster: &Cluster, now: Timestamp) -> History {
        let mut history = cluster.history(now);
        let Some(before) = cluster.oldest() else { return history };
        let ca = cluster.ca(before);
        let known = history.clone();
        // A certificate that is newer than the installed one has never left this folder.
        let may_be_used =
            |it: &&Issued| cluster.installed(&it.master).is_none_or(|set| it.not_before <= set.node.not_before);
        let valid = self.ledger.iter().filter(|it| !before.settings.revoked.contains(&it.serial));
        history.add(valid.filter(may_be_used).cloned());
        history.add(self.seeded.iter().cloned());
        history.0.extend(self.seeded.iter().map(|it| Record::Seeded(it.key)));
        let revoked_by_hand = history.revoked_by_hand(before);
        let mut retire = |master: &NodeName, before, reason, successor, ca| {
            let master = master.clone();
            history.0.insert(Record::Retirement(Retirement { master, before, reason, successor, ca, revoked_by_hand }));
        };
        for Order { issued, reason } in self.orders.values().flatten() {
            let name = &issued.master;
            // '--renew' leaves a master the keys that it has made, also in a folder that does not know of them.
            let keeps_own = *reason == Reason::Renewed
                && self.bundles.get(name).is_some_and(|offer| !offer.is_enrolled)
                && cluster.hosts.iter().any(|host| host.master.name == *name && host.is_enrolled(&known));
            if keeps_own
                || before.master(name).is_none()
                || known.retirements().any(|it| it.successor == Some(issued.key))
            {
                continue;
            }
            let last = known.last_installed(name, true);
            let is_tied = last.is_some_and(|it| it.not_before == issued.not_before && it.key != issued.key);
            let end = if is_tied { second_after(issued.not_before) } else { issued.not_before };
            let ca = if last.is_some_and(|it| it.not_before >= end) { issued.ca } else { ca };
            retire(name, end, *reason, Some(issued.key), ca);
        }
        for was in removed(before, file) {
            // Any certificate that starts later is that of a new machine under the same name.
            let start = quorate_model::pki::profile::etcd_client(now).not_before;
            let start = Timestamp::from_second(start.as_second()).unwrap_or(start);
            let end = known.next_start(&was.name).map_or(start, |next| next.max(start));
            retire(&was.name, end, Reason::Removed, None, ca);
        }
        let former = before.voters.iter().filter(|was| file.master(&was.name).is_none());
        if cluster.runs_kubeadm() && file.api.is_some() {
            history.0.extend(former.map(|was| Record::NodeLeft(was.name.clone(), before.generation)));
        }
        history
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{cluster, healthy, manifest};
    use super::*;
    use jiff::SignedDuration;

    #[test]
    fn a_by_product_counts_only_once_a_later_order_retires_it() {
        let file = manifest(&[]);
        let own = cluster(&file, [Some(&file); 3], &healthy()).hosts[0].installed().unwrap().node.clone();
        for (is_by_product, order, counts) in [
            (false, None, true),
            (true, None, false),
            (true, Some(("m1", 1)), true),
            (true, Some(("m1", 0)), false),
            (true, Some(("m2", 1)), false),
        ] {
            let orders = order.map(|(master, seconds)| {
                let issued = Issued { not_before: own.not_before + SignedDuration::from_secs(seconds), ..own.clone() };
                (master.parse().unwrap(), vec![Order { issued, reason: Reason::Renewed }])
            });
            let mut pki = Pki { ledger: vec![own.clone()], orders: orders.into_iter().collect(), ..Pki::default() };
            pki.forget_unused(|_| is_by_product);
            assert_eq!(pki.ledger.len(), usize::from(counts), "{is_by_product} {order:?}");
        }
    }
}
