//! Decides which keys and certificates each master gets. Its installed ones decide; the folder only supplies.

use super::folder::Offer;
use super::{Folder, Obstacle};
use crate::remote::cluster::{Cluster, Host};
use jiff::Timestamp;
use quorate_base::ident::{Digest, NodeName};
use quorate_model::manifest::authority::CaCertificate;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use quorate_model::pki::fit::Defect;
use quorate_model::pki::history::{History, Reason, Record};
use quorate_model::pki::profile::Lifetime;
use quorate_model::pki::retired::Usage;
use quorate_model::pki::set::CertificateSet;
use std::collections::BTreeMap;

/// The source of a master's next certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateSource {
    /// It needs none.
    Nothing,
    /// It needs none, and the folder has a copy of its key. The master uses that only if it cannot open its own.
    Spare,
    /// The folder's bundle.
    Bundle,
    /// New certificates for the keys in the folder.
    Reissue,
    /// New certificates for its installed keys, which the folder lacks.
    Certify,
    /// New keys.
    NewKeys,
    /// It needs certificates, and this run cannot issue any.
    NoCa,
    /// It has to make a key and ask for a certificate.
    Enrol,
}

impl CertificateSource {
    /// Returns whether it takes the CA's key.
    pub fn issues(self) -> bool {
        matches!(self, Self::Reissue | Self::Certify | Self::NewKeys)
    }

    /// Returns whether the master installs something.
    pub fn changes(self) -> bool {
        self.issues() || self == Self::Bundle
    }
}

/// The supply of each master.
pub type Supplies = BTreeMap<NodeName, CertificateSource>;

/// The inputs of the decision.
pub(super) struct Keys<'a> {
    pub folder: &'a Folder<'a>,
    pub cluster: &'a Cluster,
    pub history: &'a History,
    pub ca: Option<Digest>,
    pub can_issue: bool,
    pub now: Timestamp,
}

impl Keys<'_> {
    pub fn supplies(&self) -> Result<Supplies, Obstacle> {
        if let Some(name) = self.returned_stolen() {
            return Err(Obstacle::Stolen(name));
        }
        let supplies = self.cluster.hosts.iter().map(|host| (host.master.name.clone(), self.supply(host))).collect();
        if self.changes_serving_ca(&supplies) { Err(Obstacle::ServingCa) } else { Ok(supplies) }
    }

    /// Returns the masters' usage once they have installed their supplies.
    pub fn usage_after(&self, supplies: &Supplies) -> BTreeMap<NodeName, Usage> {
        let mut usage = self.cluster.usage();
        for (name, supply) in supplies.iter().filter(|(_, supply)| supply.changes()) {
            let kept = match supply {
                CertificateSource::NewKeys => None,
                CertificateSource::Certify => self.cluster.installed(name),
                _ => self.folder.pki.bundles.get(name).map(|offer| &offer.set),
            };
            let since =
                kept.filter(|_| *supply == CertificateSource::Bundle).map_or(self.now, |set| set.node.not_before);
            let certificates = kept.map(CertificateSet::issued).unwrap_or_default();
            usage.insert(name.clone(), Usage { since, has_client: self.api_of(name).is_some(), certificates });
        }
        usage
    }

    fn supply(&self, host: &Host) -> CertificateSource {
        let master = &host.master;
        let offer = self.folder.pki.bundles.get(&master.name);
        let installed = host.installed().filter(|_| !host.status().is_some_and(|status| status.lacks_key()));
        let is_enrolled = self.is_enrolled(host);
        let is_same = installed.zip(offer).is_some_and(|(own, offer)| own.node.key == offer.set.node.key);
        let offered = offer.map_or(Some(Defect::Unusable), |offer| self.defect_of_offer(master, offer));
        let is_newer = offer.is_some_and(|offer| {
            offer.is_acceptable && installed.is_none_or(|own| own.node.not_before < offer.set.node.not_before)
        });
        let is_ready = is_newer && offered.is_none();
        // An old seed gives a new machine the keys of the one that it replaces.
        let is_inherited = is_same && self.is_new_machine(master) && offer.is_some_and(|it| it.is_of_other_machine);
        let defect = installed.filter(|_| !is_inherited).map_or(Some(Defect::Unusable), |own| self.defect(master, own));
        let keeps_keys = |defect: Option<Defect>, has_them: bool| match defect {
            None | Some(Defect::Outdated) => true,
            Some(Defect::Incomplete) => has_them && !is_enrolled,
            Some(Defect::Moved) => is_enrolled,
            Some(Defect::Unusable) => false,
        };
        let is_kept = keeps_keys(defect, is_same) && (is_enrolled || !installed.is_some_and(|it| self.is_too_long(it)));
        let wanted = match defect {
            _ if !is_enrolled && installed.is_some_and(|own| self.replaces_seeded(own)) => CertificateSource::NewKeys,
            _ if is_same && is_ready => CertificateSource::Bundle,
            None if is_same && offered.is_none() && offer.is_some_and(|it| it.is_acceptable) => {
                CertificateSource::Spare
            }
            None => CertificateSource::Nothing,
            _ if is_kept && is_same && keeps_keys(offered, true) => CertificateSource::Reissue,
            _ if is_kept => CertificateSource::Certify,
            _ if is_ready => CertificateSource::Bundle,
            _ if installed.is_none() && keeps_keys(offered, true) => CertificateSource::Reissue,
            _ if is_enrolled => CertificateSource::Enrol,
            _ => CertificateSource::NewKeys,
        };
        // After 'pki issue' in a folder without its keys, even a run that only delivers certifies the installed ones.
        let spares_keys = wanted == CertificateSource::Certify && is_ready && self.folder.pki.ca == self.ca;
        if self.can_issue || spares_keys || !wanted.issues() {
            wanted
        } else if is_ready || (installed.is_none() && is_newer && keeps_keys(offered, true)) {
            CertificateSource::Bundle
        } else {
            CertificateSource::NoCa
        }
    }

    /// Returns whether this run replaces a key that a seed also has. Seeds lie on file shares, and outlast the set-up.
    fn replaces_seeded(&self, own: &CertificateSet) -> bool {
        let file = self.folder.manifest;
        let is_settled = matches!(file.etcd, EtcdPhase::Formed { .. }) && file.migration.is_none();
        let all_answer = self.cluster.in_force().count() == file.voters.len();
        self.can_issue && is_settled && all_answer && self.history.0.contains(&Record::Seeded(own.node.key))
    }

    /// Returns a master that was revoked as stolen and answers again, unless the operator has just asked for its new keys.
    fn returned_stolen(&self) -> Option<NodeName> {
        let (known, in_force) = (self.cluster.history(self.now), &self.cluster.newest()?.1.manifest);
        let mut installed = self.cluster.hosts.iter().filter_map(Host::installed).map(|set| &set.node);
        let returned = installed.find(|own| {
            known.condemns(own) == Some(Reason::Stolen)
                && in_force.settings.revoked.contains(&own.serial)
                && self.history.retirements_beyond(&known).all(|it| it.master != own.master)
        });
        returned.map(|own| own.master.clone())
    }

    fn defect(&self, master: &Master, set: &CertificateSet) -> Option<Defect> {
        let condemned = self.history.condemns(&set.node).map(|_| Defect::Unusable);
        condemned.or_else(|| set.defect(self.folder.manifest, master, self.ca, self.now))
    }

    fn defect_of_offer(&self, master: &Master, offer: &Offer) -> Option<Defect> {
        let is_here = self.cluster.installed(&master.name).is_some_and(|own| own.node.key == offer.set.node.key);
        let was_elsewhere = self.is_new_machine(master) && !is_here && self.history.was_installed(&offer.set.node);
        if offer.is_of_other_machine || was_elsewhere {
            Some(Defect::Unusable)
        } else {
            self.defect(master, &offer.set)
        }
    }

    /// Returns whether a certificate outlasts `--days`. It would stay valid for the same key.
    fn is_too_long(&self, set: &CertificateSet) -> bool {
        let lifetime = Lifetime { ca_ends: Timestamp::MAX, days: self.folder.days, is_renewed: false };
        lifetime.is_exceeded(set.node.validity(), self.now)
    }

    fn is_new_machine(&self, master: &Master) -> bool {
        let before = self.cluster.oldest().and_then(|before| before.master(&master.name));
        before.is_some_and(|was| was.identity != master.identity)
    }

    /// Returns whether a master makes its own keys. A new one does if any other does.
    fn is_enrolled(&self, host: &Host) -> bool {
        let made_own = |host: &Host| {
            let offered = self.folder.pki.bundles.get(&host.master.name).map(|offer| offer.is_enrolled);
            host.installed().map(|_| offered == Some(true) || host.is_enrolled(self.history)).or(offered)
        };
        made_own(host).unwrap_or_else(|| self.cluster.hosts.iter().any(|other| made_own(other) == Some(true)))
    }

    fn api_of(&self, name: &NodeName) -> Option<&quorate_model::manifest::Api> {
        self.folder.manifest.api_of(self.folder.manifest.master(name)?)
    }

    /// Returns whether an API server would get another CA, although some master keeps its keys and the cluster CA.
    fn changes_serving_ca(&self, supplies: &Supplies) -> bool {
        let pki = &self.folder.pki;
        let installed = || self.cluster.hosts.iter().filter_map(Host::installed);
        let serving_ca = |set: &CertificateSet| set.serving_ca.as_ref().map(CaCertificate::fingerprint);
        let staying = installed().filter(|set| set.node.ca == self.ca && self.history.condemns(&set.node).is_none());
        let used: Vec<_> = staying.filter_map(serving_ca).collect();
        let is_served = |name: &NodeName| self.api_of(name).is_some_and(|api| api.serving.is_some());
        let mut next =
            supplies.iter().filter(|(name, supply)| supply.changes() && is_served(name)).map(|(name, supply)| {
                if supply.issues() { pki.serving_ca } else { serving_ca(&pki.bundles.get(name)?.set) }
            });
        !used.is_empty() && next.any(|ca| ca.is_none_or(|ca| !used.contains(&ca)))
    }
}

/// Returns whether `file` leaves everything that a master's certificate states as it is.
pub fn is_unchanged(name: &NodeName, file: &Manifest, cluster: &Cluster) -> bool {
    cluster.oldest().is_some_and(|before| {
        let seat = |manifest: &Manifest| manifest.master(name).map(|it| (it.address, it.identity.clone()));
        seat(before) == seat(file) && before.vip.addresses == file.vip.addresses && before.ca == file.ca
    })
}
