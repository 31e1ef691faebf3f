//! Opens a migration on this master, and checks it before the first change.

use super::plan::{self, Direction};
use super::stages::Stages;
use super::steps::{Master, OLD_ETCD, failure, passes};
use super::{Error, Result, admission, data, kubeadm, old_etcd, pod, process, service, store};
use crate::downtime::{Absence, host};
use crate::etcd::client::migration::Mixed;
use crate::etcd::client::poll;
use crate::etcd::local::{programs, storage};
use crate::etcd::service::settings::quota_bytes;
use crate::manifest::Manifest;
use crate::manifest::migration::Service;
use crate::paths::Paths;
use crate::{etcd, network, virtual_router};

/// A migration on this master, in one direction.
pub(crate) type Run<'a> = Stages<'a, Paths, Master<'a>>;

impl<'a> Run<'a> {
    pub async fn open(
        paths: &'a Paths,
        manifest: &'a Manifest,
        desired: &'a etcd::Desired,
        direction: Direction,
    ) -> Result<Self> {
        let from = manifest.migration.as_ref().ok_or_else(|| {
            Error::Refused("the manifest in force has no 'spec.migration'; see docs/migration.md".into())
        })?;
        let material = etcd::observe::read_material(paths)
            .map_err(|why| Error::Refused(format!("{why}; run 'quorate pki issue' and 'quorate apply'")))?;
        let old = match (store::progress(paths)?.touched(), store::load(paths, OLD_ETCD)?) {
            (Some(_), Some(old)) => old,
            _ => old_etcd::discover()?.1,
        };
        let (as_old, as_new) = (old_etcd::client(&old, material.ca())?, Mixed { material, old_port: old.port });
        let (network, boot) = (Box::new(as_old.clone()), host::boot(paths)?);
        let absence = Absence { host: paths.clone(), desired: desired.clone(), network, boot, migrates: true };
        let run = Self { absence, software: Master { paths, manifest, desired, old, as_old, as_new }, from, direction };
        if store::progress(paths)?.touched().is_none() && direction == Direction::Forward {
            let checked = run.check_cluster().await.and(run.check_host().await);
            checked.map_err(|error| Error::Refused(format!("{error}. Nothing was changed here")))?;
        }
        Ok(run)
    }

    /// Returns the remaining steps.
    pub fn outline(&self) -> Result<Vec<String>> {
        Ok(plan::outline(self.from, store::progress(self.software.paths)?, self.direction))
    }

    async fn check_cluster(&self) -> Result {
        let Master { paths, desired, as_old, as_new, .. } = &self.software;
        let view = self.software.view().await?;
        let asked = poll::poll(&view, as_old).await;
        admission::healthy(&view, &asked.conditions).map_err(Error::Refused)?;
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

    async fn check_host(&self) -> Result {
        let (Master { paths, manifest, desired, old, .. }, from) = (&self.software, self.from);
        data::target(paths, old)?;
        for service in [Some(&from.etcd), from.vip.as_ref(), from.api_server.as_ref()].into_iter().flatten() {
            require(
                service::is_started(service),
                &format!("{service} does not run; start it, or correct 'spec.migration'"),
            )?;
        }
        for (program, named) in
            [("kube-apiserver", &from.api_server), ("keepalived", &from.vip), ("kube-vip", &from.vip)]
        {
            let is_known = named.is_some() || process::named(program).next().is_none();
            require(is_known, &format!("{program} runs here; name it in 'spec.migration'"))?;
        }
        if let Some(Service::Pod(file)) = &from.api_server {
            let text = store::read(file)?.unwrap_or_default();
            pod::repointed(&text).map_err(|error| Error::Refused(format!("{}: {error}", file.display())))?;
            self.software.api_is_ready()?;
            require(
                std::path::Path::new(pod::FLAGS[3].1).exists(),
                "the API server's new key is missing; see 'quorate status'",
            )?;
        }
        if from.kubeadm {
            kubeadm::read()?;
        }
        let links = network::kernel::observe().await;
        let first = manifest.master(&desired.me).map(|me| (manifest.interface_of(me), &manifest.vip));
        for (label, vip) in first.into_iter().chain(manifest.routers.iter().map(|it| (&it.vip.interface, &it.vip))) {
            require(
                from.shared_vip || vip.detect_conflicts,
                "switching the VIP needs 'detectConflicts'; set it to true",
            )?;
            let wanted =
                network::Desired { label: label.clone(), address: desired.address, vips: vip.addresses.clone() };
            if let Some(obstacle) = network::plan::carrier(&wanted, &links).err().into_iter().flatten().next() {
                return Err(Error::Refused(format!("{}; {}", obstacle.why, obstacle.unblock)));
            }
        }
        virtual_router::derive::probes(&manifest.health)
            .iter()
            .try_for_each(|probe| passes(&probe.target, &probe.expect))
    }
}

fn require(holds: bool, otherwise: &str) -> Result {
    holds.then_some(()).ok_or_else(|| Error::Refused(otherwise.into()))
}
