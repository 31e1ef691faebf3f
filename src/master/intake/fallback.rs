//! Two versions of quorate share one store: the one that runs, and the one in the other slot.
//!
//! An image on trial stores no manifest and no trust file, so the other slot finds the store as it left it. A version
//! that is started after a newer one was blessed runs the newest generation that it can read.

use super::{Class, Kept, Refused, opened};
use crate::intake::store::{Mark, StoreError};
use crate::intake::trust_files::Roots;
use crate::intake::{store, trust_files};
use quorate_base::paths::Paths;
use quorate_model::reboot_lock::rollout::slot;
use std::convert::Infallible;
use std::path::Path;

/// systemd-boot sets this variable when it counts the running boot.
const BOOT_COUNTED: &str = "/sys/firmware/efi/efivars/LoaderBootCountPath-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f";

/// Returns why nothing new is stored now. A host without a manifest has nothing to lose by a fallback.
pub(super) fn on_trial(paths: &Paths) -> Result<Option<String>, StoreError> {
    let runs = match (store::high_water(paths)?, trust_files::image_version(paths)) {
        (None, _) | (_, Ok(None)) => return Ok(None),
        (_, Ok(Some(runs))) => runs,
        (_, Err(error)) => {
            let is_counted = paths.at(Path::new(BOOT_COUNTED)).exists();
            return Ok(
                is_counted.then(|| format!("this boot is on trial, and the image's version is unknown: {error}"))
            );
        }
    };
    Ok(match trust_files::kernels(paths) {
        Ok((id, names)) => slot::fallback(&names, &id, &runs).map(|other| {
            format!(
                "image {runs} is on trial, and image {other} might not read this file after a fallback; the first \
                 run after image {runs} is blessed accepts it"
            )
        }),
        Err(why) => paths
            .at(Path::new(BOOT_COUNTED))
            .exists()
            .then(|| format!("image {runs} was started on trial, and whether it is blessed is unknown: {why}")),
    })
}

/// Returns the newest generation below `mark` that this version reads, and adds the consequences to `fault`. Only an
/// intact and trusted manifest gets a stand-in: damage to the store must not bring an older generation back.
pub(super) fn stand_in(
    paths: &Paths,
    roots: &Roots,
    mark: &Mark,
    fault: &mut Refused,
) -> Result<Option<Kept>, StoreError> {
    if fault.class == Class::NotTrusted {
        return Ok(None);
    }
    let newest = mark.highest.generation;
    let earlier = store::accepted(paths)?.into_iter().filter(|one| one.generation < newest);
    let readable = earlier.filter_map(|one| opened(paths, roots, &one.read()?).ok());
    let ours = readable.filter(|kept| kept.in_force.manifest.get().cluster_id == mark.highest.cluster_id);
    let Some(mut kept) = ours.max_by_key(Kept::rank) else { return Ok(None) };
    fault.why = format!(
        "this version of quorate cannot read generation {newest}, so etcd and the VIP run from generation {} and \
         membership changes are blocked; start the version that accepted it, or sign a later generation without: {}",
        kept.in_force.manifest.get().generation,
        fault.why
    );
    let Ok(marked) = kept.in_force.manifest.try_map(|mut manifest| {
        manifest.stands_in_for = Some(newest);
        Ok::<_, Infallible>(manifest)
    });
    kept.in_force.manifest = marked;
    Ok(Some(kept))
}

#[cfg(test)]
mod tests;
