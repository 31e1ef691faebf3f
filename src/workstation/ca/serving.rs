//! Opens or creates the separate CA of the API servers' serving certificates.

use crate::ca::directory::{CaDirectory, CaKind};
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_model::manifest::Manifest;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::keys::Role;
use quorate_model::pki::profile;

/// Returns the API servers' CA that is kept; one is made for the first bundle that needs it.
pub(super) fn of(manifest: &Manifest, ca_directory: &CaDirectory) -> Result<Option<Authority>> {
    if manifest.api.as_ref().is_none_or(|api| api.serving.is_none()) {
        return Ok(None);
    }
    let there = [ca_directory.certificate(CaKind::ApiServers), ca_directory.key(CaKind::ApiServers)];
    let mut is_used = there.iter().any(|path| path.symlink_metadata().is_ok());
    for master in manifest.servers() {
        is_used |= match ca_directory.enrolled(&master.name)? {
            Some(certificates) => certificates.is_ok_and(|certificates| certificates.keys().len() == Role::MOST),
            None => ca_directory
                .issued(&master.name)?
                .is_some_and(|bundle| bundle.is_ok_and(|bundle| bundle.server().is_some())),
        };
    }
    if !is_used {
        ca_directory.keep_authority(CaKind::ApiServers, &Authority::create(&profile::serving_authority(now()))?)?;
    }
    ca_directory.authority(CaKind::ApiServers).map(Some).context(Exit::Usage)
}
