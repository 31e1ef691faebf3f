//! One run of reconcile: observe, plan and apply, until the plan is empty.
//!
//! It joins the subjects' plans, and owns their order, the run lock, the deadline and the status document. It carries out
//! nothing that is not in a plan.
//!
//! It may use the folders `backup`, `downtime`, `host`, `intake`, `kubernetes`, `migration`, `pki`, `status`, `update`
//! and `vip`.

pub mod account;
pub mod admission;
pub mod api_server;
pub mod apply;
pub mod attempt;
mod beside;
pub mod boot_check;
mod cautions;
pub mod configure;
pub mod decided;
pub mod dry_run;
pub mod encryption;
pub mod exit;
pub mod firewall;
pub mod follow;
mod history;
pub mod host;
pub mod input;
pub mod live_status;
pub mod machine;
mod moves;
pub mod observe;
mod peer_sync;
pub mod plan;
pub mod protection;
pub mod recording;
pub mod run;
#[cfg(any(test, feature = "testing"))]
pub mod sim;
pub mod storage;
pub mod story;
pub mod trial;
pub mod worker;

use crate::status::Volume;
use crate::vip::link;
use crate::{migration, vip};
use api_server::ApiStep;
use quorate_base::file::{Owner, RenderedFile};
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use quorate_base::plan::Part;
use quorate_etcd as etcd;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::{Manifest, Master};
use quorate_model::reboot_lock::Maintenance;
use quorate_model::trust::Verified;
use quorate_model::{pki, protocol};
use quorate_vrrp::config::Router;
use quorate_vrrp::firewall::Firewall;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// The state that the manifest in force asks of this host.
#[derive(Debug, Clone)]
pub struct Desired {
    manifest: Verified<Manifest>,
    me: Master,
    paths: Paths,
    earlier: Earlier,
    former: BTreeMap<NodeName, IpAddr>,
    /// The generations that this host accepted before, oldest first. A member of the named cluster needs none.
    before: Vec<Manifest>,
    /// The name, address and etcd cluster that this host keeps while it lacks the manifest's address.
    kept: Option<(Master, u64)>,
}

impl Desired {
    /// Returns what `manifest` asks of the master named `me`; none when it names no such master.
    pub fn new(manifest: Verified<Manifest>, me: &NodeName, paths: Paths) -> Option<Self> {
        let me = manifest.get().master(me)?.clone();
        Some(Self::leaving(manifest, me, paths))
    }

    /// Returns what `manifest` asks of `me`, a former master of its cluster that it no longer names: to leave.
    pub fn leaving(manifest: Verified<Manifest>, me: Master, paths: Paths) -> Self {
        Self {
            manifest,
            me,
            paths,
            earlier: Earlier::NotAsked,
            former: BTreeMap::new(),
            before: Vec::new(),
            kept: None,
        }
    }

    /// Returns the same, where this host knows so much of earlier recoveries, and these masters of generations before.
    pub fn knowing(self, earlier: Earlier, former: BTreeMap<NodeName, IpAddr>) -> Self {
        Self { earlier, former, ..self }
    }

    /// Returns the same, where this host has accepted these generations `before`, oldest first.
    pub fn after(self, before: Vec<Manifest>) -> Self {
        Self { before, ..self }
    }

    /// Returns whether the manifest no longer names this host.
    pub fn is_leaving(&self) -> bool {
        self.etcd().is_leaving()
    }

    /// Returns the manifest in force.
    pub fn manifest(&self) -> &Manifest {
        self.manifest.get()
    }

    /// Returns this host, as the manifest describes it, or as an earlier one did.
    pub fn me(&self) -> &Master {
        &self.me
    }

    /// Returns where everything lies on this host.
    pub fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Returns the part for keys and certificates.
    pub fn pki(&self) -> pki::Desired {
        pki::Desired::new(self.manifest(), self.kept.as_ref().map_or(&self.me, |(kept, _)| kept))
    }

    /// Returns the part for the API server beside this master, where the manifest names one.
    pub fn api(&self) -> Option<pki::hand_over::Desired> {
        let api = self.manifest().api_of(&self.me)?;
        let serving = api.serving.is_some();
        Some(pki::hand_over::Desired { user: api.user.clone(), place: self.paths.apiserver_run(), serving })
    }

    /// Returns the part for the virtual router, on the link that was found for it, with whom the daemon lets to etcd's
    /// ports. `data` is the etcd cluster of this master's data.
    pub fn vrrp(
        &self,
        link: &str,
        firewall: Option<Firewall>,
        further: Vec<Router>,
        data: Option<u64>,
    ) -> vip::Desired {
        self.vrrp_of(self.manifest(), link, firewall, further, data)
    }

    fn vrrp_of(
        &self,
        manifest: &Manifest,
        link: &str,
        firewall: Option<Firewall>,
        further: Vec<Router>,
        data: Option<u64>,
    ) -> vip::Desired {
        let mut config = vip::derive::config(manifest, &self.me, link, firewall);
        vip::derive::watch_etcd(&mut config, self.manifest(), &etcd::metrics_url(self.me.address));
        config.routers.extend(further);
        let incarnation = data.map(|etcd| vip::derive::incarnation(etcd, &self.before, self.manifest()));
        config.routers.iter_mut().for_each(|router| router.incarnation = incarnation);
        // Without a password, all users may run `quorate-vrrpd --check`.
        let is_secret = config.routers.iter().any(|router| router.password.is_some());
        let (mode, owner) = if is_secret { (0o640, Owner::Vrrpd) } else { (0o644, Owner::Root) };
        let config = RenderedFile { path: self.paths.vrrpd_config(), mode, owner, content: config.render() };
        vip::Desired { config }
    }

    /// Returns the part for the etcd member.
    pub fn etcd(&self) -> etcd::Desired {
        let former = self.former.clone();
        let desired = etcd::Desired { former, ..etcd::Desired::new(self.manifest(), &self.me, self.earlier.clone()) };
        match &self.kept {
            Some((kept, cluster)) => desired.keeping(&kept.name, kept.address, *cluster),
            None => desired,
        }
    }

    /// Returns the part for the network.
    pub fn network(&self) -> link::Desired {
        link::Desired::new(self.manifest(), &self.me)
    }
}

/// The facts of one look.
#[derive(Debug, Clone)]
pub struct Observed {
    /// Keys and certificates.
    pub pki: pki::Observed,
    /// The API server's material as installed; none where the manifest names no API server.
    pub api: Option<pki::hand_over::Observed>,
    /// The certificate that the API server shows to clients; none where the manifest names no API server. No plan
    /// rests on it.
    pub api_shown: Option<pki::serving::Seen>,
    /// The API server's static pod.
    pub api_server: Presence,
    /// Links and addresses.
    pub network: link::Observed,
    /// The VRRP daemon.
    pub vrrp: vip::Observed,
    /// From which address this host speaks to other masters, where it has a route; asked when the manifest has a
    /// firewall.
    pub sources: BTreeMap<IpAddr, IpAddr>,
    /// The etcd member.
    pub etcd: etcd::Observed,
    /// Every member of the cluster; no plan rests on it, status shows it.
    pub cluster: etcd::survey::summary::Summary,
    /// That an administrator has this host in maintenance.
    pub maintenance: Option<Maintenance>,
    /// Another program that uses etcd's ports, on a host that has no member of its own.
    pub stranger: Option<migration::Stranger>,
    /// The progress of `quorate migrate` on this host, or why it is unknown.
    pub migration: Result<protocol::Progress, String>,
    /// The file systems that are written to; no plan rests on them, status names one that is full.
    pub storage: Vec<Volume>,
}

/// One action of any subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// On keys and certificates.
    Pki(pki::Action),
    /// On the virtual router.
    Vrrp(vip::Action),
    /// On the etcd member.
    Etcd(etcd::Action),
    /// On the API server's static pod.
    ApiServer(ApiStep),
}

impl Action {
    /// Returns the part of the host it belongs to.
    pub fn part(&self) -> Part {
        match self {
            Action::Pki(_) => Part::Pki,
            // A claim that is not granted stops no server, and a server that does not start holds up no member.
            Action::Vrrp(_) | Action::ApiServer(ApiStep::Restore) => Part::Vrrp,
            Action::Etcd(_) | Action::ApiServer(ApiStep::Withdraw) => Part::Etcd,
        }
    }

    /// Returns the fields of the manifest that ask for it.
    pub fn field(&self) -> &'static str {
        use etcd::Action as E;
        match self {
            Action::Pki(
                pki::Action::Install { .. }
                | pki::Action::Ask(_)
                | pki::Action::Remove { .. }
                | pki::Action::Seal { .. },
            ) => "spec.masters",
            Action::Pki(pki::Action::Trust { .. }) => "spec.pki.trust",
            Action::Pki(pki::Action::Renew(_)) => "spec.pki.renewal",
            Action::Pki(pki::Action::HandOver { .. }) | Action::ApiServer(_) => "spec.api",
            Action::Vrrp(vip::Action::WriteConfig(_)) => "metadata, spec.vip, spec.vrrp, spec.health, spec.etcd",
            Action::Vrrp(vip::Action::Unit(_)) => "spec.vip",
            Action::Etcd(E::Recovery(_)) => "spec.etcd.recovery",
            Action::Etcd(E::Members(_)) => "spec.masters",
            Action::Etcd(
                E::NoteFormers { .. }
                | E::Measure
                | E::FormCluster { .. }
                | E::AwaitFormation
                | E::WriteMarker { .. }
                | E::Render { .. }
                | E::ArchiveData { .. }
                | E::Rescue { .. }
                | E::RecordFormed { .. }
                | E::Care(_)
                | E::Unit(_),
            ) => "spec.etcd",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Pki(action) => action.fmt(f),
            Action::Vrrp(action) => action.fmt(f),
            Action::Etcd(action) => action.fmt(f),
            Action::ApiServer(step) => step.fmt(f),
        }
    }
}
