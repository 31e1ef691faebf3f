//! The master's side of `quorate apply`: judges a delivery and puts it into a drop directory.

use crate::intake::source::{DROPPED_MANIFEST, Origin, Where};
use crate::intake::{Class, Mode, Verdict, in_force, intake_from, rehearse};
use crate::reconcile::exit::exit_of_refused;
use crate::reconcile::{admission, observe};
use crate::vip::link;
use crate::{intake, runtime};
use anyhow::{Context, Result, anyhow};
use quorate_base::durable;
use quorate_base::exit::Exit;
use quorate_base::ident::Digest;
use quorate_base::paths::Paths;
use quorate_etcd::EtcdError;
use quorate_etcd::driver::{Account, Driver};
use quorate_etcd::local::storage;
use quorate_etcd::task::patience::Deadline;
use quorate_model::manifest::identity::HostFacts;
use quorate_model::manifest::{DROPPED_BUNDLE, Manifest, Master, identity, signature_file};
use quorate_model::protocol::{Delivery, Receipt};
use quorate_system::systemd::Unit;
use quorate_system::systemd::bus::Bus;
use std::path::Path;

/// The purpose of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Store,
    Check,
    /// Check a manifest that is not signed yet.
    CheckUnsigned,
    /// Check a return to a backup, fence the live cluster, and let this master go on with it for some seconds.
    Fence,
}

/// Takes a delivery for the host whose files are below `root`.
///
/// # Errors
/// This host would refuse the manifest, or is not the master that the delivery is for.
pub fn receive(root: &Path, delivery: &Delivery, purpose: Purpose) -> Result<Receipt> {
    let paths = Paths::below(root);
    let staged = tempfile::tempdir_in(paths.run()).context("quorate is not turned on here")?;
    let verdict = if purpose == Purpose::CheckUnsigned {
        rehearse(
            &delivery.manifest,
            delivery.signers.as_deref().unwrap_or_default(),
            &paths,
            intake::trust_files::clock(&paths),
        )?
    } else {
        judge(delivery, &staged.path().join(DROPPED_MANIFEST), &paths)?
    };
    let manifest = verdict.map_err(|(class, why)| {
        anyhow!("it refuses the manifest: {why}").context(exit_of_refused([class].into_iter()).unwrap_or(Exit::Refused))
    })?;
    if let Some(expected) = &delivery.master {
        let runtime = runtime::start()?;
        let facts = runtime.block_on(observe::facts(&paths));
        let me = identity::which_host(&manifest, &facts).context(Exit::Refused)?;
        let found = &me.name;
        if found != expected {
            let other = anyhow!("the host at this address is {found}; correct 'address' or 'identity' of {expected}");
            return Err(other).context(Exit::Refused);
        }
        // The links of the running system are not those of another root.
        if purpose != Purpose::Store && root == Path::new("/") {
            runtime.block_on(admit(&manifest, me, &facts, &paths))?;
        }
        if purpose == Purpose::Fence {
            runtime.block_on(fence(&manifest, me, &paths))?;
        }
    }
    let progress = crate::migration::store::progress(&paths)?;
    if progress.is_midway() && manifest.migration.is_none() {
        return Err(anyhow!("{progress}; run 'quorate migrate --all' before you remove 'spec.migration'"))
            .context(Exit::Refused);
    }
    let receipt = Receipt { at: quorate_base::clock::now() };
    if purpose == Purpose::Store {
        // Two administrators may deliver the same manifest at once.
        let alone = std::fs::File::open(paths.run_drop()).and_then(|folder| folder.lock().map(|()| folder));
        let _alone = alone.map_err(durable::failed("lock", &paths.run_drop()))?;
        if let Some(bundle) = &delivery.bundle {
            durable::replace(&paths.run_drop().join(DROPPED_BUNDLE), bundle.as_bytes(), 0o600, None)?;
        }
        write(&paths.run_drop().join(DROPPED_MANIFEST), delivery)?;
    }
    Ok(receipt)
}

async fn fence(manifest: &Manifest, me: &Master, paths: &Paths) -> Result<()> {
    let desired = quorate_etcd::Desired::new(manifest, me, intake::remembered::earlier(paths, manifest, &me.name));
    let patience = Deadline { until: tokio::time::Instant::now(), progress: &|_| {} };
    let unit = Bus::connect().await?.state(Unit::Etcd).await;
    Driver::new(paths.clone(), Account::Own).fence(&desired, unit, patience).await.map_err(|error| match error {
        EtcdError::Refused { why, .. } => anyhow!(why).context(Exit::Refused),
        error => anyhow!(error).context(Exit::Failed),
    })
}

/// Fails if reconcile would refuse a part of `manifest` that it does not refuse now.
async fn admit(manifest: &Manifest, me: &Master, identity: &HostFacts, paths: &Paths) -> Result<()> {
    let facts = admission::Facts {
        links: link::kernel::observe().await,
        sources: observe::sources(manifest, me),
        database_bytes: storage::database_bytes(paths),
    };
    let before = in_force(paths)?.map(|found| found.manifest.get().clone());
    let before = before.as_ref().and_then(|before| Some((before, identity::which_host(before, identity).ok()?)));
    let Some(why) = admission::refusal(manifest, me, before, &facts) else { return Ok(()) };
    Err(anyhow!("it refuses the manifest: {why}")).context(Exit::Refused)
}

fn judge(delivery: &Delivery, file: &Path, paths: &Paths) -> Result<Verdict> {
    write(file, delivery)?;
    let intake = intake_from(Where::Named(file), paths, intake::trust_files::clock(paths), Mode::DryRun)?;
    let accepted = intake.in_force.map(|found| found.manifest.get().clone());
    let refused = intake.refused.into_iter().find(|refused| matches!(refused.origin, Origin::Named(_)));
    let why = refused.map_or((Class::Unsafe, "see 'quorate status' there".into()), |it| (it.class, it.why));
    Ok(accepted.filter(|it| it.digest == Digest::of(delivery.manifest.as_bytes())).ok_or(why))
}

fn write(file: &Path, delivery: &Delivery) -> Result<()> {
    durable::replace(&signature_file(file), delivery.signature.as_bytes(), 0o600, None)?;
    Ok(durable::replace(file, delivery.manifest.as_bytes(), 0o600, None)?)
}
