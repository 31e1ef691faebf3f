//! Issues the keys and certificates of a plan.

use super::bundle::{self, Force};
use crate::ca::directory::CaDirectory;
use crate::ca::enrolled;
use crate::ca::issuer::Issuer;
use crate::files::input;
use crate::remote::cluster::Cluster;
use crate::remote::plan::Plan;
use crate::remote::plan::keys::CertificateSource;
use anyhow::Result;
use quorate_base::ident::NodeName;
use quorate_base::sayln;
use quorate_model::manifest::Manifest;
use quorate_model::pki::set::CertificateSet;
use std::collections::BTreeMap;

/// Returns the new `node.pem` of each master to which `plan` issues. `directory` is unlocked.
pub fn supply(
    directory: &CaDirectory,
    manifest: &Manifest,
    cluster: &Cluster,
    plan: &Plan,
    days: Option<u16>,
) -> Result<BTreeMap<NodeName, String>> {
    let mut issued = BTreeMap::new();
    if !plan.supplies.values().any(|supply| supply.issues()) {
        return Ok(issued);
    }
    let mut desk = Issuer::at(directory.clone(), manifest, days)?;
    desk.history.0.extend(plan.history.0.iter().cloned());
    for master in &manifest.voters {
        let name = &master.name;
        let Some(supply) = plan.supplies.get(name).filter(|supply| supply.issues()) else { continue };
        let text = if *supply == CertificateSource::Certify {
            let keys = cluster.installed(name).map(CertificateSet::keys).unwrap_or_default();
            bundle::renew_own_client(&desk, manifest, master)?;
            enrolled::certify(&desk, manifest, master, &keys)?.to_pem()
        } else {
            match supply {
                CertificateSource::NewKeys => bundle::issue(&desk, manifest, master, Force::BundleKeys)?,
                _ => desk.issue(manifest, master, Force::Certificates)?,
            };
            input::text(&directory.bundle(name))?
        };
        let keys = if *supply == CertificateSource::NewKeys { "new keys" } else { "the same keys" };
        sayln!("issued  {name}  ({keys})");
        issued.insert(name.clone(), text);
    }
    enrolled::share(&desk, manifest).map(|_| issued)
}
