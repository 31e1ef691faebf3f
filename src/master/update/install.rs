//! Has systemd-sysupdate write what was fetched into the other slot. Only what is still as the manifest vouches for it
//! gets that far.

use super::fetch::{Accountant, LIST};
use super::staging::{Staging, StagingError};
use super::{DeliveryError, here, os_release, services, sums};
use crate::intake;
use quorate_base::durable::{DurableError, failed};
use quorate_base::paths::Paths;
use quorate_base::sanitize;
use quorate_model::manifest::image::Image;
use quorate_model::reboot_lock::rollout::delivery::{Delivery, Stage};
use quorate_model::reboot_lock::rollout::slot::Slot;
use std::process::{Command, Stdio};

/// Installs the version that `image` asks for, if all of it is here; none when there is nothing to install.
///
/// # Errors
/// The account cannot be written. Whatever else went wrong is in it.
pub fn install(paths: &Paths, image: &Image, tell: &mut dyn FnMut(&str)) -> Result<Option<Delivery>, DurableError> {
    let Some(errand) = super::errand(image).filter(|_| here::lacks(paths, &image.version)) else { return Ok(None) };
    let Some(staging) = Staging::find(&paths.deliveries(), &errand.sha256) else { return Ok(None) };
    let Some(id) = intake::trust_files::image_id(paths).ok().flatten() else { return Ok(None) };
    let mut accountant = Accountant::new(paths, errand);
    match is_whole(&staging, &id, image) {
        Ok(true) => {}
        Ok(false) => return Ok(None),
        Err(error) => return accountant.end(Stage::Failed, Some(&error)).map(Some),
    }
    accountant.tell(Stage::Installs)?;
    match check_services(paths, &staging, &id, image).and_then(|()| update(paths, &staging, image, tell)) {
        Ok(()) => {
            staging.clear()?;
            accountant.end(Stage::Installed, None).map(Some)
        }
        Err(error) => accountant.end(Stage::Failed, Some(&error)).map(Some),
    }
}

/// Returns whether every file is here, each as listed. One that is another by now goes, and is fetched again.
fn is_whole(staging: &Staging, id: &str, image: &Image) -> Result<bool, DeliveryError> {
    let Some(source) = &image.source else { return Ok(false) };
    let place = staging.path(LIST);
    let Ok(text) = std::fs::read(&place) else { return Ok(false) };
    if quorate_base::ident::Digest::of(&text) != source.sha256 {
        staging.drop_file(LIST).map_err(StagingError::from)?;
        return Ok(false);
    }
    let unusable = |why| DeliveryError::Unusable { place: place.display().to_string(), why };
    for listed in sums::read(&text, id, &image.version).map_err(unusable)? {
        match staging.digest(&listed.name).map_err(StagingError::from)? {
            Some(found) if found == listed.digest => {}
            Some(found) => {
                staging.drop_file(&listed.name).map_err(StagingError::from)?;
                let place = staging.path(&listed.name).display().to_string();
                return Err(DeliveryError::OtherFile { place, found, expected: listed.digest });
            }
            None => return Ok(false),
        }
    }
    Ok(true)
}

fn check_services(paths: &Paths, staging: &Staging, id: &str, image: &Image) -> Result<(), DeliveryError> {
    let kernel = staging.path(&format!("{id}_{}.efi", image.version));
    // Another image than BareOS may name or compress its kernel differently.
    if !kernel.exists() {
        return Ok(());
    }
    let listed = os_release::value_in(&kernel, services::KEY).map_err(StagingError::from)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed("check", &kernel)).map_err(StagingError::from)?.block_on(services::check(paths, listed))
}

#[expect(clippy::disallowed_methods, reason = "a driver: it runs systemd-sysupdate, which has no other interface")]
fn update(paths: &Paths, staging: &Staging, image: &Image, tell: &mut dyn FnMut(&str)) -> Result<(), DeliveryError> {
    // A kernel whose tries are used up counts as installed; without it, systemd-sysupdate writes it anew.
    here::forget_failed(paths, &image.version).map_err(StagingError::from)?;
    let program = paths.sysupdate();
    let mut command = Command::new(&program);
    command.arg(format!("--transfer-source={}", staging.directory.display()));
    command.args(["update", &image.version.to_string()]).env("SYSTEMD_COLORS", "0").stdin(Stdio::null());
    let ended = command.output();
    let output = ended.map_err(|source| DeliveryError::NoProgram { program, source })?;
    let said = String::from_utf8_lossy(&output.stderr);
    said.lines().for_each(|line| tell(&sanitize::line(line)));
    let last = said.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it said nothing");
    if !output.status.success() {
        return Err(DeliveryError::NotInstalled { said: sanitize::line(last) });
    }
    match here::told(paths, &image.version).slot {
        Slot::Ready => Ok(()),
        Slot::Absent | Slot::Failed | Slot::Unknown { .. } => {
            let (said, version) = (sanitize::line(last), &image.version);
            let said = format!("it reported success ('{said}'), but no kernel of {version} is on the boot partition");
            Err(DeliveryError::NotInstalled { said })
        }
    }
}
