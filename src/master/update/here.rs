//! The image that this host runs, and those that it could start.

use crate::intake::trust_files::{image_version, kernels};
use quorate_base::durable::{DurableError, failed};
use quorate_base::paths::Paths;
use quorate_base::version::ImageVersion;
use quorate_model::reboot_lock::rollout::Told;
use quorate_model::reboot_lock::rollout::slot::{Slot, given_up, on_trial, slot};
use std::fs;

/// Reads what this host has of `wanted`, for the others to know.
pub fn told(paths: &Paths, wanted: &ImageVersion) -> Told {
    let runs = image_version(paths).ok().flatten();
    let slot = match kernels(paths) {
        Ok((id, names)) => slot(names.iter().map(String::as_str), &id, wanted),
        Err(why) => Slot::Unknown { why },
    };
    Told { runs, slot }
}

/// Returns whether the boot loader still counts the starts of what runs. What cannot be read may be on trial.
pub fn is_on_trial(paths: &Paths) -> bool {
    !matches!(image_version(paths), Ok(Some(_))) || may_be_left(paths)
}

/// Returns whether the next start may be of the image before this one. A host without images never does that.
pub fn may_be_left(paths: &Paths) -> bool {
    match image_version(paths) {
        Ok(None) => false,
        Ok(Some(runs)) => {
            kernels(paths).map_or(true, |(id, names)| on_trial(names.iter().map(String::as_str), &id, &runs))
        }
        Err(_) => true,
    }
}

/// Returns whether this host runs an older version than that, and has no kernel of it that would be started.
pub(super) fn lacks(paths: &Paths, version: &ImageVersion) -> bool {
    let Told { runs, slot } = told(paths, version);
    runs.is_some_and(|runs| runs < *version) && matches!(slot, Slot::Absent | Slot::Failed)
}

/// Removes the kernels of that version whose tries are used up: the boot loader starts none of them.
pub(super) fn forget_failed(paths: &Paths, version: &ImageVersion) -> Result<(), DurableError> {
    let Ok((id, names)) = kernels(paths) else { return Ok(()) };
    for name in given_up(names.iter().map(String::as_str), &id, version) {
        for place in paths.kernels().map(|place| place.join(name)).into_iter().filter(|place| place.exists()) {
            fs::remove_file(&place).map_err(failed("remove", &place))?;
        }
    }
    Ok(())
}
