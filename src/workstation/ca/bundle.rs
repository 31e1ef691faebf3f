//! Issues keys and certificates to a master that does not make its own keys.

use crate::ca::issuer::Issuer;
use anyhow::Result;
use quorate_base::clock::now;
use quorate_model::manifest::{Manifest, Master};
use quorate_model::pki::bundle::Bundle;
use quorate_model::pki::fit::{Issuing, Reissue};
use quorate_model::pki::ledger::Issued;
use quorate_model::pki::profile;
use quorate_model::pki::profile::Profile;

/// The part of a bundle that is issued although it is not due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Force {
    Nothing,
    Certificates,
    Keys,
    /// The keys in `node.pem`, but not a good one that lies only beside it.
    BundleKeys,
}

/// Returns whether the etcd client key in the directory is one that the operator copies to their own API server,
/// and may go on using.
fn has_own_client(issuer: &Issuer, manifest: &Manifest, master: &Master) -> Result<bool> {
    let is_retired = |it: &Issued| {
        !it.is_node && (manifest.settings.revoked.contains(&it.serial) || issuer.history.condemns(it).is_some())
    };
    Ok(manifest.api_of(master).is_none()
        && !issuer.ca_directory.is_of_other_machine(master)?
        && !issuer.ca_directory.current(&master.name)?.iter().any(is_retired))
}

/// Renews the certificate of such a key, beside a master's own whose key the directory lacks.
pub(super) fn renew_own_client(issuer: &Issuer, manifest: &Manifest, master: &Master) -> Result<()> {
    let Some(Ok(client)) = issuer.ca_directory.issued_etcd_client(&master.name)? else { return Ok(()) };
    if has_own_client(issuer, manifest, master)? {
        let renewed = issuer.authority.reissue(&client_profile(issuer, manifest, master), Some(&client))?;
        issuer.ca_directory.keep_etcd_client(&master.name, &renewed)?;
    }
    Ok(())
}

fn client_profile(issuer: &Issuer, manifest: &Manifest, master: &Master) -> Profile {
    let not_before = issuer.node(manifest, master).not_before;
    Profile { not_before, ..issuer.lifetime.given_to(profile::etcd_client(now()), now()) }
}

/// Issues what is due, and says why.
pub(super) fn issue(issuer: &Issuer, manifest: &Manifest, master: &Master, force: Force) -> Result<Option<String>> {
    let Issuer { ca_directory, authority, serving, lifetime, .. } = issuer;
    let (kept, mut why) = match ca_directory.issued(&master.name)? {
        _ if matches!(force, Force::Keys | Force::BundleKeys) => (None, vec!["asked for".into()]),
        None => (None, vec!["it had none".into()]),
        Some(Err(fault)) => (None, vec![fault.to_string()]),
        Some(Ok(bundle)) => {
            let is_revoked = |it: &Issued| !it.is_node && manifest.settings.revoked.contains(&it.serial);
            let issuing = Issuing {
                manifest,
                master,
                authority,
                serving_ca: serving.as_ref().map(|it| it.certificate()),
                node: &issuer.node(manifest, master),
                lifetime: *lifetime,
                has_revoked_client: ca_directory.current(&master.name)?.iter().any(is_revoked),
                is_of_other_machine: ca_directory.is_of_other_machine(master)?,
                now: now(),
            };
            let Reissue { keeps_keys, why } = issuing.judge(&bundle)?;
            (keeps_keys.then_some(bundle), why)
        }
    };
    why.extend((force == Force::Certificates).then(|| "asked for".into()));
    let is_beside = force == Force::BundleKeys || (force != Force::Keys && !ca_directory.bundle(&master.name).exists());
    let keeps_client = kept.is_some() || (is_beside && has_own_client(issuer, manifest, master)?);
    let client = ca_directory.issued_etcd_client(&master.name)?.and_then(Result::ok).filter(|_| keeps_client);
    let lasts = |client: &Bundle| client.validity().is_ok_and(|valid| lifetime.due(valid, now()).is_none());
    if !why.is_empty() || !client.as_ref().is_some_and(lasts) {
        let node = issuer.node(manifest, master);
        let client = authority.reissue(&client_profile(issuer, manifest, master), client.as_ref())?;
        // Before the first write, because the CA may be unable to vouch for this master.
        let bundle = authority.reissue(&node, kept.as_ref())?;
        ca_directory.keep_etcd_client(&master.name, &client)?;
        if !why.is_empty() {
            let bundle = if manifest.api_of(master).is_some() { bundle.with_client(&client) } else { bundle };
            let bundle = match serving.as_ref().zip(profile::serving(manifest, master, now())) {
                Some((serving, wanted)) => bundle.with_server(&serving.issue(&wanted)?),
                None => bundle,
            };
            ca_directory.keep_bundle(&master.name, &bundle)?;
            ca_directory.keep_identity(master)?;
        }
    }
    Ok((!why.is_empty()).then(|| why.join("; ")))
}
