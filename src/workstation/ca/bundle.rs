//! Issues keys and certificates to a master that does not make its own keys.

use crate::ca::issuer::Issuer;
use anyhow::Result;
use quorate_base::clock::now;
use quorate_model::manifest::{Manifest, Master};
use quorate_model::pki::bundle::{Bundle, Expected, Fault, fingerprint};
use quorate_model::pki::profile;
use quorate_model::pki::profile::{Profile, Purpose};

/// The part of a bundle that is issued although it is not due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Force {
    Nothing,
    Certificates,
    Keys,
}

/// Issues what is due, and says why. The keys stay while they are good, so that there is nothing to revoke.
pub(super) fn issue(desk: &Issuer, manifest: &Manifest, master: &Master, force: Force) -> Result<Option<String>> {
    let Issuer { ca_directory, authority, serving, lifetime, .. } = desk;
    let (kept, mut why) = match ca_directory.issued(&master.name)? {
        _ if force == Force::Keys => (None, vec!["asked for".into()]),
        None => (None, vec!["it had none".into()]),
        Some(Err(fault)) => (None, vec![fault.to_string()]),
        Some(Ok(bundle)) => {
            let (unfit, outdated) =
                (unfit(desk, manifest, master, &bundle)?, outdated(desk, manifest, master, &bundle));
            let expected = Expected { name: master.name.as_str(), address: master.address, ca: None, revoked: &[] };
            let has_moved = bundle.faults(&expected, now()).contains(&Fault::Address(master.address));
            // The long certificate would stay valid for the same key.
            let keeps_key = unfit.is_empty() && !has_moved && !lifetime.is_exceeded(bundle.validity()?, now());
            (keeps_key.then_some(bundle), [unfit, outdated].concat())
        }
    };
    why.extend((force == Force::Certificates).then(|| "asked for".into()));
    let client = ca_directory.issued_etcd_client(&master.name)?.and_then(Result::ok).filter(|_| kept.is_some());
    let lasts = |client: &Bundle| client.validity().is_ok_and(|valid| lifetime.due(valid, now()).is_none());
    if !why.is_empty() || !client.as_ref().is_some_and(lasts) {
        let node = desk.node(manifest, master);
        let profile = Profile { not_before: node.not_before, ..lifetime.given_to(profile::etcd_client(now()), now()) };
        let client = authority.reissue(&profile, client.as_ref())?;
        // Before the first write, because the CA may be unable to vouch for this master.
        let bundle = authority.reissue(&node, kept.as_ref())?;
        ca_directory.keep_etcd_client(&master.name, &client)?;
        if !why.is_empty() {
            let bundle = if manifest.api_of(master).is_some() { bundle.with_client(&client) } else { bundle };
            let bundle = match serving.as_ref().zip(profile::serving(manifest, master, now())) {
                Some((serving, wanted)) => bundle.with_server(&serving.authority.issue(&wanted)?),
                None => bundle,
            };
            ca_directory.keep_bundle(&master.name, &bundle)?;
            ca_directory.keep_identity(master)?;
        }
    }
    Ok((!why.is_empty()).then(|| why.join("; ")))
}

/// Returns the reasons for new keys.
fn unfit(desk: &Issuer, manifest: &Manifest, master: &Master, bundle: &Bundle) -> Result<Vec<String>> {
    let (mut why, revoked) = (Vec::new(), &manifest.settings.revoked);
    if fingerprint(bundle.ca()) == Ok(desk.ca) {
        let refused = desk.authority.verify(bundle.certificate(), Purpose::Node).err();
        why.extend(refused.map(|error| format!("its certificate does not verify: {error}")));
    } else {
        why.push("it came from another CA".into());
    }
    let faults =
        bundle.faults(&Expected { name: master.name.as_str(), address: master.address, ca: None, revoked }, now());
    why.extend(faults.iter().filter(|it| !matches!(it, Fault::Address(_) | Fault::Expired(_))).map(Fault::to_string));
    if desk.ca_directory.current(&master.name)?.iter().any(|it| !it.is_node && revoked.contains(&it.serial)) {
        why.push("its etcd client certificate is revoked".into());
    }
    if desk.ca_directory.is_of_other_machine(master)? {
        why.push("its identity has changed".into());
    }
    Ok(why)
}

/// Returns the reasons for new certificates.
fn outdated(desk: &Issuer, manifest: &Manifest, master: &Master, bundle: &Bundle) -> Vec<String> {
    let mut why = Vec::new();
    if manifest.api_of(master).is_some() && (bundle.client().is_none() || bundle.client_fault().is_some()) {
        why.push("it has no etcd client certificate for the API server".into());
    }
    why.extend(desk.serving.as_ref().and_then(|serving| serving.due(bundle, manifest, master)));
    let lacking = bundle.lacks(&desk.node(manifest, master)).unwrap_or_default();
    if !lacking.is_empty() {
        why.push(Fault::Covers(lacking.join(", ")).to_string());
    }
    why.extend(bundle.validity().ok().and_then(|valid| desk.lifetime.due(valid, now())));
    why
}
