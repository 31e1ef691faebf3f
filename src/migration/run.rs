//! Takes one master through the stages, each under the reboot lock.

use super::plan::{self, Direction, Step};
use super::steps::{Master, REASON, failure, passes};
use super::{Error, Progress, Result, Stage, admission, data, kubeadm, old_etcd, pod, process, service, store};
use crate::downtime::host;
use crate::etcd::client::migration::Mixed;
use crate::etcd::client::{Endpoint, poll};
use crate::etcd::local::{programs, storage};
use crate::etcd::service::settings::quota_bytes;
use crate::etcd::task::node::Node;
use crate::ident::NodeName;
use crate::manifest::Manifest;
use crate::manifest::migration::{Migration, Service};
use crate::paths::Paths;
use crate::turn::{Held, Purpose, Turn};
use crate::{etcd, network, virtual_router};
use std::collections::BTreeMap;

const OLD_ETCD: &str = "old-etcd.json";

/// A migration on this master, in one direction.
pub(crate) struct Run<'a> {
    master: Master<'a>,
    from: &'a Migration,
    direction: Direction,
}

impl<'a> Run<'a> {
    pub fn open(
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
        Ok(Self { master: Master { paths, manifest, desired, old, as_old, as_new }, from, direction })
    }

    /// Runs the checks and returns the remaining steps. It changes nothing.
    pub async fn outline(&self) -> Result<Vec<String>> {
        let progress = store::progress(self.master.paths)?;
        self.check(progress).await?;
        Ok(plan::outline(self.from, progress, self.direction))
    }

    /// Runs stages until none is left or another master has to go first. `tell` hears each step as it begins.
    pub async fn advance(&self, tell: &mut dyn FnMut(&str)) -> Result {
        let paths = self.master.paths;
        self.check(store::progress(paths)?).await?;
        for stage in plan::remaining(store::progress(paths)?, self.direction) {
            if store::progress(paths)?.partial.is_none() {
                self.release().await?;
                self.begin(stage).await?;
            }
            for step in plan::steps(self.from, stage, self.direction) {
                if matches!(step, Step::Drain | Step::StopOldEtcd(_) | Step::Disown) {
                    self.can_be_spared().await?;
                }
                tell(&format!("{stage:<8}  {step}"));
                self.master.execute(step).await.map_err(|error| match error {
                    Error::Waiting(_) => error,
                    _ => Error::Failed(format!(
                        "could not {step}: {error}. Run 'quorate migrate' again, with or without '--back'"
                    )),
                })?;
            }
            store::save(paths, store::PROGRESS, &plan::ended(store::progress(paths)?, self.direction))?;
        }
        self.release().await
    }

    /// Before the first change, looks for whatever would stop a later step.
    async fn check(&self, progress: Progress) -> Result {
        if progress.touched().is_some() || self.direction == Direction::Back {
            return Ok(());
        }
        let checked = self.check_cluster().await.and(self.check_host().await);
        checked.map_err(|error| Error::Refused(format!("{error}. Nothing was changed here")))
    }

    async fn check_cluster(&self) -> Result {
        let Master { paths, desired, as_old, as_new, .. } = &self.master;
        let view = self.master.view().await?;
        let asked = poll::poll(&view, as_old).await;
        admission::healthy(&view, &asked.conditions, None).map_err(Error::Refused)?;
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
        let (Master { paths, manifest, desired, old, .. }, from) = (&self.master, self.from);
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
            self.master.api_is_ready()?;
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

    /// Checks again, right before the member stops, that all others are healthy.
    async fn can_be_spared(&self) -> Result {
        // A member that does not listen has no vote to lose.
        if self.master.member().await.is_err() {
            return Ok(());
        }
        let view = admission::matched(self.master.desired, self.any_member().await?.view().await?)?;
        let conditions = poll::poll(&view, &self.master.as_old).await.conditions;
        admission::healthy(&view, &conditions, Some(self.master.desired.me.as_str())).map_err(Error::Waiting)
    }

    async fn any_member(&self) -> Result<Endpoint> {
        for (name, address) in self.master.desired.peers() {
            if let Ok(endpoint) = Endpoint::open(name, *address, &self.master.as_old).await {
                return Ok(endpoint);
            }
        }
        self.master.member().await
    }

    /// Takes the reboot lock if this master is next and the cluster is healthy, and records that the stage has begun.
    async fn begin(&self, stage: Stage) -> Result {
        let Master { paths, desired, old, as_old, as_new, .. } = &self.master;
        let endpoint = self.master.member().await?;
        let lock = endpoint.lock_members().await?;
        let taken = async {
            let read = endpoint.turn().await?;
            if read.held != Held::Free {
                return Err(Error::Waiting(
                    read.held.turn().map_or("the reboot lock is held".into(), ToString::to_string),
                ));
            }
            let holds_vip = self.holds_vip().await?;
            if let Some(name) = plan::awaited(stage, self.direction, holds_vip, &self.others(&endpoint).await?) {
                let holder = if holds_vip && stage == Stage::Vip { "; the holder of a VIP goes last" } else { "" };
                return Err(Error::Waiting(format!("waiting for 'quorate migrate' on {name} to catch up{holder}")));
            }
            // Asking with quorate's certificate proves that every member will accept the new one.
            let client = if (stage, self.direction) == (Stage::Etcd, Direction::Forward) { as_new } else { as_old };
            let view = self.master.view().await?;
            admission::healthy(&view, &poll::poll(&view, client).await.conditions, None).map_err(Error::Waiting)?;
            let (holder, boot, since) = (desired.me.clone(), host::boot(paths).map_err(failure)?, paths.now());
            let turn = Turn { holder, boot, purpose: Purpose::Maintenance, reason: REASON.into(), since, image: None };
            endpoint
                .take_turn(&turn, &read, &lock)
                .await?
                .then_some(())
                .ok_or(Error::Waiting("another master was first".into()))
        };
        let taken = taken.await;
        endpoint.unlock_members(lock).await;
        taken?;
        store::save(paths, OLD_ETCD, old)?;
        store::save(paths, store::PROGRESS, &plan::begun(store::progress(paths)?, stage))
    }

    /// Publishes this master's progress, and only then gives the reboot lock back.
    async fn release(&self) -> Result {
        let (endpoint, me) = (self.master.member().await?, &self.master.desired.me);
        endpoint.put_migration(me, serde_json::to_vec(&store::progress(self.master.paths)?).map_err(failure)?).await?;
        let read = endpoint.turn().await?;
        if read.held.turn().is_some_and(|turn| turn.holder == *me && turn.reason == REASON) {
            endpoint.give_turn(&read, None).await?;
        }
        Ok(())
    }

    async fn others(&self, endpoint: &Endpoint) -> Result<BTreeMap<NodeName, Progress>> {
        let published = endpoint.migration().await?;
        let progress = |name: &NodeName| {
            let decoded = published.get(name).map(|text| serde_json::from_slice(text)).transpose();
            decoded.map_err(|_| {
                Error::Waiting(format!("the progress of {name} is unreadable; run 'quorate migrate' there"))
            })
        };
        self.master.desired.peers().map(|(name, _)| Ok((name.clone(), progress(name)?.unwrap_or_default()))).collect()
    }

    /// Counts a further VIP only where two kinds of software that do not hear each other could both take it over.
    async fn holds_vip(&self) -> Result<bool> {
        let manifest = self.master.manifest;
        let further = manifest.routers.iter().filter(|_| !self.from.shared_vip && self.direction == Direction::Forward);
        let mut vips = manifest.vip.addresses.iter().chain(further.flat_map(|router| &router.vip.addresses));
        match network::kernel::observe().await {
            network::Observed::Links(links) => Ok(vips.any(|vip| links.iter().any(|link| link.holds(*vip)))),
            network::Observed::Unknown { why } => Err(Error::Waiting(why)),
        }
    }
}

fn require(holds: bool, otherwise: &str) -> Result {
    holds.then_some(()).ok_or_else(|| Error::Refused(otherwise.into()))
}
