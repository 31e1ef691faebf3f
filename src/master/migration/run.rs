//! Opens a migration on this master.

use super::plan::{self, Direction};
use super::stages::Stages;
use super::steps::{Master, OLD_ETCD};
use super::{Error, Result, admission, old_etcd, store};
use crate::downtime::{PlannedDowntime, host};
use quorate_base::paths::Paths;
use quorate_etcd as etcd;
use quorate_etcd::client::Endpoint;
use quorate_etcd::client::migration::Mixed;
use quorate_model::manifest::Manifest;
use quorate_model::protocol::Consent;

/// A migration on this master, in one direction.
pub type Run<'a> = Stages<'a, Paths, Master<'a>>;

impl<'a> Run<'a> {
    pub async fn open(
        paths: &'a Paths,
        manifest: &'a Manifest,
        desired: &'a etcd::Desired,
        direction: Direction,
        consent: &'a Consent,
    ) -> Result<Self> {
        let from = manifest.migration.as_ref().ok_or_else(|| {
            Error::Refused(
                "the manifest in force has no 'spec.migration'; 'quorate import' writes a manifest with it".into(),
            )
        })?;
        let material = etcd::observe::read_material(paths)
            .map_err(|why| Error::Refused(format!("{why}; run 'quorate apply --key KEY'")))?;
        let old = match (store::progress(paths)?.touched(), store::load(paths, OLD_ETCD)?) {
            (Some(_), Some(old)) => old,
            _ => old_etcd::discover()?.1,
        };
        let (as_old, as_new) = (old_etcd::client(&old, material.ca())?, Mixed { material, old_port: old.port });
        let (network, boot) = (Box::new(as_old.clone()), host::boot(paths)?);
        let absence = PlannedDowntime {
            host: paths.clone(),
            desired: desired.clone(),
            network,
            boot,
            migrates: true,
            lost: consent.without.clone(),
        };
        let run = Self {
            absence,
            software: Master { paths, manifest, desired, consent, old, as_old, as_new },
            from,
            direction,
        };
        run.check_lost().await.map(|()| run)
    }

    /// Checks a master that is about to begin, and returns notes on what the migration drops.
    pub async fn check(&self) -> Result<Vec<String>> {
        if store::progress(self.software.paths)?.touched().is_some() || self.direction == Direction::Back {
            return Ok(Vec::new());
        }
        self.software
            .check(self.from)
            .await
            .map_err(|error| Error::Refused(format!("{error}. Nothing was changed on this master")))
    }

    /// Returns the remaining steps.
    pub fn outline(&self) -> Result<Vec<String>> {
        Ok(plan::outline(self.from, store::progress(self.software.paths)?, self.direction))
    }

    /// Checks that the lost masters are lost, and that the operator accepts what their absence costs.
    async fn check_lost(&self) -> Result {
        let Master { desired, consent, .. } = &self.software;
        let progress = store::progress(self.software.paths)?;
        let peers: Vec<_> = desired.peers().map(|(name, _)| name).collect();
        admission::without(&peers, consent, plan::stops_member(self.from, progress, self.direction))?;
        for (name, address) in desired.members.iter().filter(|(name, _)| consent.without.contains(name)) {
            if Endpoint::open(name, *address, &self.software.as_old).await.is_ok() {
                return Err(Error::Refused(format!(
                    "the etcd member of {name} answers; leave out '--without {name}', or switch it off"
                )));
            }
        }
        Ok(())
    }
}
