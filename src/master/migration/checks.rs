//! Compares the manifest with what runs on this master, before the first change.

use super::flags::{self, Fate};
use super::identify::{self, Pods};
use super::steps::{Master, failure, passes};
use super::{Error, Result, admission, data, kubeadm, listen, old_etcd, pod, service, store, wire};
use crate::preflight;
use crate::process::{self, Process};
use crate::vip::derive;
use quorate_etcd::capacity::quota_bytes;
use quorate_etcd::client::poll;
use quorate_etcd::local::{programs, storage};
use quorate_model::manifest::migration::{Migration, Service};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

impl Master<'_> {
    /// Runs all checks, and returns notes on the flags that are dropped.
    pub(super) async fn check(&self, from: &Migration) -> Result<Vec<String>> {
        self.check_cluster().await?;
        let notes = self.check_programs(from)?;
        self.check_host(from)?;
        self.check_vips(from).await?;
        let peers = self.desired.peers().filter(|(name, _)| !self.consent.without.contains(name));
        let problems =
            preflight::ports(self.manifest, self.desired.address, peers.map(|(_, at)| *at)).await.map_err(failure)?;
        require(problems.is_empty(), &quorate_model::preflight::problems(self.manifest, &problems))?;
        Ok(notes)
    }

    async fn check_cluster(&self) -> Result {
        let Master { paths, desired, as_old, as_new, .. } = self;
        let view = self.view().await?;
        let asked = poll::poll(&view, as_old).await;
        admission::healthy(&view, &self.consent.without, &asked.conditions).map_err(Error::Refused)?;
        let (own, quota) = (programs::own(paths), quota_bytes(desired.settings.quota, storage::size_bytes(paths)));
        let free = nix::sys::statvfs::statvfs(storage::existing(&paths.migration())).map_err(failure)?;
        for member in asked.answers.values() {
            admission::same_series(own.as_deref(), &member.version)?;
            require(member.database_bytes < quota, "etcd's database exceeds quorate's quota; raise 'spec.etcd.quota'")?;
            let has_room = free.blocks_available() * free.fragment_size() > 2 * member.database_bytes;
            require(has_room, "/var/lib has no room for a snapshot; free twice the size of etcd's database")?;
        }
        let trusts_all = as_old.material.authorities() == as_new.material.authorities();
        require(trusts_all, "'spec.migration.trust' lacks a CA of this etcd; copy it from 'quorate import' here")
    }

    fn masters(&self) -> Vec<IpAddr> {
        self.desired.members.values().copied().collect()
    }

    fn check_programs(&self, from: &Migration) -> Result<Vec<String>> {
        let (etcd, api, pods) =
            (old_etcd::discover()?.0, identify::only(process::named("kube-apiserver"))?, Pods::read());
        for (program, process, key, named) in [
            ("etcd", Some(etcd), "etcd", Some(&from.etcd)),
            ("kube-apiserver", api, "apiServer", from.api_server.as_ref()),
        ] {
            let Some(process) = process else { continue };
            match (pods.service(program, process), named) {
                // A container's unit may have any name.
                (Err(_), Some(Service::Unit(_))) => {}
                (Err(error), _) => return Err(error),
                (Ok(found), _) => require(
                    Some(&found) == named,
                    &format!("{found} starts {process}; name it in 'spec.migration.{key}'"),
                )?,
            }
        }
        api.into_iter().try_for_each(|api| old_etcd::serves(etcd, &self.masters(), api))?;
        let (mut notes, mut losses) = (Vec::new(), Vec::new());
        for (flag, fate) in
            flags::fates(&etcd.flags(), self.desired.address, &api.map(Process::flags).unwrap_or_default())
        {
            match fate {
                Fate::Kept | Fate::Carried(_) => {}
                Fate::Reported(note) => notes.push(note),
                Fate::Blocking(loss) => losses.push((flag, loss)),
            }
        }
        super::require_consent(self.consent, losses).map(|()| notes)
    }

    fn check_host(&self, from: &Migration) -> Result {
        data::target(self.paths, &self.old)?;
        for service in [Some(&from.etcd), from.vip.as_ref(), from.api_server.as_ref()].into_iter().flatten() {
            require(
                service::is_started(service),
                &format!("{service} does not run; start it, or correct 'spec.migration'"),
            )?;
        }
        if let Some(Service::Pod(file)) = &from.api_server {
            let text = store::read(file)?.unwrap_or_default();
            pod::repointed(&text).map_err(|error| Error::Refused(format!("{}: {error}", file.display())))?;
            self.api_is_ready()?;
            require(Path::new(pod::FLAGS[3].1).exists(), "the API server's new key is missing; see 'quorate status'")?;
        }
        if from.kubeadm {
            kubeadm::read()?;
        }
        derive::probes(&self.manifest.health).iter().try_for_each(|probe| passes(&probe.target, &probe.expect))
    }

    /// Checks the routers against the wire, and that no VIP ends with the old software.
    pub(super) async fn check_vips(&self, from: &Migration) -> Result {
        let (masters, pods) = (self.masters(), Pods::read());
        let routers = preflight::routers(self.manifest, self.desired.address).await.map_err(Error::Refused)?;
        let heard = listen::adverts(routers.iter().map(|it| it.advert_interval_cs.span()).max().unwrap_or_default())?;
        for (at, router) in routers.iter().enumerate() {
            require(
                from.shared_vip || !router.ignore_conflicts,
                "switching the VIP needs 'detectConflicts'; set it to true",
            )?;
            let path = at.checked_sub(1).map_or("spec".into(), |at| format!("spec.routers[{at}]"));
            wire::judge(&path, router, from.shared_vip && from.vip.is_some(), &masters, &heard)
                .map_err(Error::Refused)?;
        }
        let vips: Vec<_> = routers.into_iter().flat_map(|router| router.addresses).collect();
        vips.iter().try_for_each(|vip| pods.no_daemon_set(*vip))?;
        let is_named = |file: &Path| matches!(&from.vip, Some(Service::Pod(named)) if named == file);
        let (named, others): (Vec<_>, Vec<_>) = pods.kube_vips().into_iter().partition(|pod| is_named(&pod.file));
        if let Some(Service::Pod(file)) = &from.vip {
            pods.alone(file)?;
        }
        if let Some(other) = others.iter().find(|pod| pod.addresses.iter().any(|vip| vips.contains(vip))) {
            return require(
                false,
                &format!("'{}' serves the VIP; name it in 'spec.migration.vip'", other.file.display()),
            );
        }
        let Some(old) = &from.vip else {
            return require(
                process::named("keepalived").next().is_none(),
                "keepalived runs here; name it in 'spec.migration.vip'",
            );
        };
        let api: Vec<_> = identify::endpoint().iter().flat_map(|at| identify::resolve(at)).map(|at| at.ip()).collect();
        let is_ours =
            |advert: &&wire::Advert| masters.contains(&advert.source) || advert.names(&vips) || advert.names(&api);
        let held: BTreeSet<_> = match named.first() {
            Some(pod) => pod.addresses.iter().copied().collect(),
            None => heard.iter().filter(is_ours).flat_map(wire::Advert::vips).collect(),
        };
        let loss =
            |vip: IpAddr| format!("{vip} would end with {old}; add it to 'spec.vip.addresses' or 'spec.routers'");
        super::require_consent(
            self.consent,
            held.into_iter().filter(|vip| !vips.contains(vip)).map(|vip| (vip.to_string(), loss(vip))),
        )
    }
}

fn require(holds: bool, otherwise: &str) -> Result {
    holds.then_some(()).ok_or_else(|| Error::Refused(otherwise.into()))
}
