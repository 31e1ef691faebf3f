//! Observes the CA directory for a plan. It opens no CA key, so it asks for no passphrase.

use crate::ca::directory::{CaDirectory, CaKind};
use crate::files::input;
use crate::remote::cluster::Cluster;
use crate::remote::plan::folder::{Offer, Pki};
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_model::manifest::Manifest;
use quorate_model::pki::certificates::Certificates;
use quorate_model::pki::fit;
use quorate_model::pki::fit::Unfit;
use quorate_model::pki::set::CertificateSet;
use std::path::Path;

/// Returns the CA directory at `place`, unless it belongs to another cluster.
pub fn directory(place: &Path, manifest: &Manifest, cluster: &Cluster) -> Result<CaDirectory> {
    let directory = CaDirectory::at(place);
    directory.check_owner(manifest).context(Exit::Refused)?;
    Ok(directory.knowing(cluster.authorities()))
}

/// Returns what `directory` has for the masters of `manifest`.
pub fn observe(directory: &CaDirectory, manifest: &Manifest, cluster: &Cluster) -> Result<Pki> {
    let mut pki = Pki {
        ca: directory.fingerprint(cluster.ca(manifest))?,
        serving_ca: directory.fingerprint_of(CaKind::ApiServers, cluster.serving_ca())?,
        ledger: directory.ledger()?,
        ..Pki::default()
    };
    for master in &manifest.voters {
        let file = directory.bundle(&master.name);
        pki.orders.insert(master.name.clone(), directory.orders(&master.name)?);
        let text = if file.try_exists()? { input::text(&file)? } else { continue };
        let Some(set) = CertificateSet::read(&text, &master.name) else { continue };
        let is_acceptable = !matches!(fit::judge(text.as_bytes(), manifest, master, now()), Err(Unfit::Refused(_)));
        let is_enrolled = Certificates::are_in(text.as_bytes());
        let is_of_other_machine = !is_enrolled && directory.is_of_other_machine(master)?;
        pki.bundles.insert(master.name.clone(), Offer { set, is_acceptable, is_enrolled, is_of_other_machine });
    }
    pki.seeded = directory.seeded(&pki.ledger, manifest, "seeds".as_ref());
    pki.forget_unused(|it| directory.is_by_product(it));
    Ok(pki)
}
