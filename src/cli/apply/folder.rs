//! Observes the operator's folder for the plan. It opens no CA key, so it asks for no passphrase.

use super::Change;
use crate::cli::draft::Draft;
use crate::cli::signed::{covers, signature_of};
use crate::cli::{report, retired};
use crate::clock::now;
use crate::manifest::{Manifest, Master};
use crate::pki::ca_directory::CaDirectory;
use crate::pki::fit;
use crate::pki::ledger::issuer;
use crate::remote::cluster::Cluster;
use crate::remote::plan::{Folder, Signature};
use anyhow::Result;

pub(super) fn observe<'a>(change: &Change, draft: &'a Draft, cluster: &Cluster) -> Result<Folder<'a>> {
    let (manifest, directory) = (&draft.manifest, CaDirectory::at(&change.pki));
    let signature = match signature_of(&draft.path)? {
        text if text.is_empty() => Signature::Missing,
        text if covers(&text, &draft.text) => Signature::Current,
        _ => Signature::Outdated,
    };
    // Where masters make their own keys, a new one gets none from here.
    let enrolled = manifest.masters.iter().map(|master| directory.enrolled(&master.name));
    let is_enrolling = enrolled.collect::<Result<Vec<_>, _>>()?.iter().any(Option::is_some);
    let mut unfit = Vec::new();
    for master in &manifest.masters {
        let exists = directory.bundle(&master.name).try_exists()?;
        if if exists { is_outdated(&directory, manifest, master)? } else { !is_enrolling } {
            unfit.push(master.name.clone());
        }
    }
    let superseded = retired::superseded(&change.pki, manifest, manifest)?.into_iter().map(|it| it.master).collect();
    let lacking = change.trust.as_ref().map(|trust| trust.lacking(cluster)).transpose()?;
    let has_new_trust = lacking.is_some_and(|masters| !masters.is_empty());
    Ok(Folder { manifest, signature, ca: directory.fingerprint(manifest.ca)?, unfit, superseded, has_new_trust })
}

fn is_outdated(directory: &CaDirectory, manifest: &Manifest, master: &Master) -> Result<bool> {
    let bytes = report::read(&directory.bundle(&master.name))?;
    let ca = issuer(&String::from_utf8_lossy(&bytes)).map(|ca| ca.fingerprint());
    let is_revoked = directory.current(&master.name)?.iter().any(|it| manifest.settings.revoked.contains(&it.serial));
    // A certificate that ends with its CA cannot be extended.
    let bundle = directory.issued(&master.name)?.and_then(Result::ok);
    let validities = bundle.and_then(|bundle| bundle.validity().ok().zip(bundle.authority_validity().ok()));
    let is_due = validities.is_some_and(|(own, ca)| own.is_due(now()) && own.not_after < ca.not_after);
    Ok(fit::judge(&bytes, manifest, master, now()).is_err()
        || (manifest.ca.is_some() && ca != manifest.ca)
        || is_revoked
        || is_due
        || directory.is_of_other_machine(master)?)
}
