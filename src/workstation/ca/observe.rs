//! Observes the CA directory for a plan. It opens no CA key, so it asks for no passphrase.

use super::{Exit, report};
use crate::clock::now;
use crate::manifest::Manifest;
use crate::pki::ca_directory::{CaDirectory, Signs};
use crate::pki::certificates::Certificates;
use crate::pki::fit::{self, Unfit};
use crate::pki::set::CertificateSet;
use crate::remote::cluster::Cluster;
use crate::remote::plan::folder::{Offer, Pki};
use anyhow::{Context, Result};
use std::path::Path;

/// Returns the CA directory at `place`, unless it belongs to another cluster.
pub(super) fn directory(place: &Path, manifest: &Manifest, cluster: &Cluster) -> Result<CaDirectory> {
    let directory = CaDirectory::at(place);
    directory.check_owner(manifest).context(Exit::Refused)?;
    Ok(directory.knowing(cluster.authorities()))
}

/// Returns what `directory` has for the masters of `manifest`.
pub(super) fn observe(directory: &CaDirectory, manifest: &Manifest, cluster: &Cluster) -> Result<Pki> {
    let mut pki = Pki {
        ca: directory.fingerprint(cluster.ca(manifest))?,
        serving_ca: directory.fingerprint_of(Signs::ApiServers, cluster.serving_ca())?,
        ledger: directory.ledger()?,
        ..Pki::default()
    };
    for master in &manifest.voters {
        let file = directory.bundle(&master.name);
        pki.orders.insert(master.name.clone(), directory.orders(&master.name)?);
        let bytes = if file.try_exists()? { report::read(&file)? } else { continue };
        let Some(set) = CertificateSet::read(&String::from_utf8_lossy(&bytes), &master.name) else { continue };
        let is_acceptable = !matches!(fit::judge(&bytes, manifest, master, now()), Err(Unfit::Refused(_)));
        let is_enrolled = Certificates::are_in(&bytes);
        let is_of_other_machine = !is_enrolled && directory.is_of_other_machine(master)?;
        pki.bundles.insert(master.name.clone(), Offer { set, is_acceptable, is_enrolled, is_of_other_machine });
    }
    // Revoking a key that has never left this folder would restart the members for nothing.
    pki.ledger.retain(|it| {
        let mut orders = pki.orders.get(&it.master).into_iter().flatten();
        !directory.is_by_product(it) || orders.any(|order| it.not_before < order.issued.not_before)
    });
    Ok(pki)
}
