//! The state of the masters, as the workstation observes it.

use super::requests::{InForce, Keys};
use super::ssh::{Connection, Login, in_parallel};
use super::status::Summary;
use super::{Error, Result};
use anyhow::{Context as _, anyhow};
use jiff::Timestamp;
use quorate_base::exit::Exit;
use quorate_base::ident::{Digest, NodeName};
use quorate_base::release::{self, PREVIOUS};
use quorate_model::manifest::identity::Fact;
use quorate_model::manifest::{Manifest, Master};
use quorate_model::pki::history::{History, Record};
use quorate_model::pki::retired::Usage;
use quorate_model::pki::set::CertificateSet;
use std::collections::{BTreeMap, BTreeSet};

/// The masters of a manifest, without those that the user skips.
#[derive(Debug)]
pub struct Cluster {
    /// The masters, in the manifest's order.
    pub hosts: Vec<Host>,
    /// The masters that the manifest removes, once [`Cluster::add_former`] has observed them.
    pub former: Vec<Host>,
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
    pub answer: std::result::Result<MasterState, String>,
}

/// The state of one master.
#[derive(Debug, Default)]
pub struct MasterState {
    /// Its manifest, if that is of this cluster.
    pub in_force: Option<InForce>,
    /// Its status; none without such a manifest, or before the first run after a boot.
    pub status: Option<Summary>,
    /// Its certificates and records.
    pub keys: Keys,
}

fn ask(master: &Connection, manifest: &Manifest) -> Result<MasterState> {
    let in_force = master.in_force()?;
    if in_force.as_ref().is_some_and(|found| found.manifest.cluster_id != manifest.cluster_id) {
        return Ok(MasterState::default());
    }
    if in_force.is_none() {
        let Keys { recovery_key, trust, .. } = master.keys()?;
        let keys = Keys { recovery_key, trust, ..Keys::default() };
        return Ok(MasterState { keys, ..MasterState::default() });
    }
    let status = match master.status() {
        Err(Error::Failed { .. }) => None,
        report => Some(report?.summary),
    };
    Ok(MasterState { in_force, status, keys: master.keys()? })
}

/// Refuses a master whose `quorate --version` names a release that this one does not work beside.
pub fn refuse_old_release(master: &NodeName, printed: &str) -> anyhow::Result<()> {
    let Some(version) = release::too_old(printed) else { return Ok(()) };
    let why = anyhow!(
        "{master} runs quorate {version}; upgrade the cluster to {PREVIOUS} first, with that release's quorate and manual"
    );
    Err(why).context(Exit::Refused)
}

impl Cluster {
    /// Asks all masters at once.
    ///
    /// # Errors
    /// A master runs a release that this one does not work beside.
    pub fn observe(login: &Login, manifest: &Manifest, skip: &[NodeName]) -> anyhow::Result<Self> {
        let host = |master: &Master, connection: Connection, moved| {
            let answer = ask(&connection, manifest).map_err(|error| error.to_string());
            Host { master: master.clone(), connection, moved, answer }
        };
        let masters = manifest.voters.iter().filter(|master| !skip.contains(&master.name));
        let hosts = in_parallel(&Vec::from_iter(masters), |master| host(master, login.to(master), None));
        let mut cluster = Self { hosts, former: Vec::new() };
        let before = cluster.oldest().map(|before| before.voters.clone()).unwrap_or_default();
        for silent in cluster.hosts.iter_mut().filter(|host| host.answer.is_err()) {
            let master = silent.master.clone();
            if let Some(was) =
                before.iter().find(|was| was.identity == master.identity && was.address != master.address)
            {
                let moved = Connection { known_as: Some(was.address), ..login.to(&master) };
                *silent = host(&master, login.to(was), Some(moved));
            }
        }
        for Host { master, answer, .. } in &cluster.hosts {
            answer.iter().try_for_each(|state| refuse_old_release(&master.name, &state.keys.version))?;
        }
        Ok(cluster)
    }

    /// Observes the masters that `manifest` removes.
    pub fn add_former(&mut self, login: &Login, manifest: &Manifest, skip: &[NodeName]) {
        let former = self.oldest().into_iter().flat_map(|before| super::plan::removed(before, manifest));
        let former = former.filter(|was| !skip.contains(&was.name));
        let former = former.filter(|was| self.hosts.iter().all(|host| host.connection.address != was.address));
        let observe = |was: &Master| {
            let connection = login.to(was);
            let answer = ask(&connection, manifest).map_err(|error| error.to_string());
            Host { master: was.clone(), connection, moved: None, answer }
        };
        self.former = former.map(observe).collect();
    }

    /// Returns the union of the masters' histories, with their installed certificates.
    pub fn history(&self, now: Timestamp) -> History {
        let mut history = History::default();
        for MasterState { keys, .. } in
            self.hosts.iter().chain(&self.former).filter_map(|host| host.answer.as_ref().ok())
        {
            history.0.extend(keys.history.0.iter().cloned());
            let Some(set) = &keys.installed else { continue };
            history.add_installed(set.issued());
            history.0.extend((!keys.is_marked_enrolled).then_some(Record::Generated(set.node.key)));
        }
        history.limit_to(now);
        history
    }

    /// Returns the installed certificates of a master, if they are known.
    pub fn installed(&self, name: &NodeName) -> Option<&CertificateSet> {
        self.hosts.iter().find(|host| host.master.name == *name)?.installed()
    }

    /// Returns the usage of each master whose certificates are known.
    pub fn usage(&self) -> BTreeMap<NodeName, Usage> {
        let usage = |host: &Host| {
            let set = host.installed()?;
            let certificates = [set.issued(), host.answer.as_ref().ok()?.keys.copies.clone()].concat();
            Some(Usage { since: set.node.not_before, has_client: set.client.is_some(), certificates })
        };
        self.hosts.iter().filter_map(|host| Some((host.master.name.clone(), usage(host)?))).collect()
    }

    /// Returns the CA whose certificates the masters accept as their own under `manifest`.
    pub fn ca(&self, manifest: &Manifest) -> Option<Digest> {
        manifest.ca.or_else(|| self.hosts.iter().find_map(Host::installed)?.node.ca)
    }

    /// Returns the CA of the API servers' installed certificates.
    pub fn serving_ca(&self) -> Option<Digest> {
        self.hosts.iter().find_map(|host| Some(host.installed()?.serving_ca.as_ref()?.fingerprint()))
    }

    /// Returns the certificates of all CAs that the masters use or trust, in PEM.
    pub fn authorities(&self) -> String {
        let used =
            self.hosts.iter().filter_map(Host::installed).flat_map(|set| [&set.ca].into_iter().chain(&set.serving_ca));
        let trusted = self.in_force().flat_map(|(_, found)| &found.manifest.trust);
        used.chain(trusted).map(|ca| ca.pem()).collect::<BTreeSet<_>>().into_iter().collect()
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

    /// Asks the masters that answer for their host names.
    pub fn hostnames(&self) -> BTreeMap<NodeName, String> {
        let ask =
            |host: &Host| match host.answer.as_ref().ok().and_then(|_| host.connection.facts().ok())?.identity.hostname
            {
                Fact::Known(name) => Some((host.master.name.clone(), name)),
                _ => None,
            };
        in_parallel(&self.hosts, ask).into_iter().flatten().collect()
    }

    /// Returns whether masters have different manifests of the highest generation.
    pub fn is_forked(&self) -> bool {
        self.newest().is_some_and(|(_, InForce { manifest: newest, .. })| {
            let mut all = self.in_force().map(|(_, found)| &found.manifest);
            all.any(|other| other.generation == newest.generation && other.digest != newest.digest)
        })
    }

    /// Returns the hosts without the arbiter.
    pub fn servers(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| host.master.server().is_some())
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
    /// Returns whether it has made its installed key. Up to 0.5.0, any certificate without a key sets the mark.
    pub fn is_enrolled(&self, history: &History) -> bool {
        self.answer.as_ref().is_ok_and(|answer| answer.keys.is_marked_enrolled)
            && self.installed().is_some_and(|own| !history.0.contains(&Record::Generated(own.node.key)))
    }

    /// Returns its installed certificates, if it answers and has any.
    pub fn installed(&self) -> Option<&CertificateSet> {
        self.answer.as_ref().ok()?.keys.installed.as_ref()
    }

    /// Returns, for an encrypted BareOS disk, the digest of its recovery key once a workstation has stored that.
    pub fn recovery_key(&self) -> Option<Option<Digest>> {
        self.answer.as_ref().ok()?.keys.recovery_key
    }

    /// Returns its status, if that is known.
    pub fn status(&self) -> Option<&Summary> {
        self.answer.as_ref().ok()?.status.as_ref()
    }
}
