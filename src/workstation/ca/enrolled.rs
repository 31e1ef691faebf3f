//! Certifies masters that make their own keys.

use crate::ca::issuer::Issuer;
use anyhow::{Result, anyhow};
use quorate_base::clock::now;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::{Manifest, Master};
use quorate_model::pki::bundle::Fault;
use quorate_model::pki::certificates::Certificates;
use quorate_model::pki::keys::{PublicKey, Role};
use quorate_model::pki::profile;
use quorate_model::pki::profile::Profile;
use std::path::{Path, PathBuf};

/// Returns what the manifest asks of the certificates of `master`, each with the CA that signs it.
fn wanted<'a>(issuer: &'a Issuer, manifest: &Manifest, master: &Master) -> Vec<(Profile, &'a str)> {
    let ca = issuer.authority.certificate();
    let node = issuer.node(manifest, master);
    let profiles = Role::of(manifest, master).iter().filter_map(|role| match role {
        Role::Node => Some((node.clone(), ca)),
        // A service renews it together with the master's own.
        Role::EtcdClient => Some((
            Profile { not_before: node.not_before, not_after: node.not_after, ..profile::etcd_client(now()) },
            ca,
        )),
        Role::ApiServer => {
            profile::serving(manifest, master, now()).zip(issuer.serving.as_ref().map(|it| it.certificate()))
        }
    });
    profiles.collect()
}

/// Makes a certificate for each of `keys` that the manifest asks one for.
pub fn certify(issuer: &Issuer, manifest: &Manifest, master: &Master, keys: &[PublicKey]) -> Result<Certificates> {
    let mut certificates = Certificates::default();
    let keys = keys.iter().zip(Role::of(manifest, master));
    for ((profile, ca), (key, role)) in wanted(issuer, manifest, master).into_iter().zip(keys) {
        let authority = match (role, &issuer.serving) {
            (Role::ApiServer, Some(serving)) => serving,
            _ => &issuer.authority,
        };
        certificates.add(authority.certify(&profile, key)?)?;
        certificates.add(ca.to_owned())?;
    }
    Ok(certificates)
}

/// Makes the certificates of an enrolled master anew where that is due, for the keys that it has, and says why. No
/// request is needed: what it proved once stays true of the same key.
pub fn renew(
    issuer: &Issuer,
    manifest: &Manifest,
    master: &Master,
    certificates: Result<Certificates, Fault>,
    renew: bool,
) -> Result<Option<String>> {
    let path = issuer.ca_directory.bundle(&master.name);
    let certificates = certificates.map_err(|fault| {
        anyhow!("'{}' cannot be used: {fault}; 'quorate enrol' on {} prints its request", path.display(), master.name)
    })?;
    let why = if renew {
        Some("asked for".into())
    } else {
        certificates.due(&wanted(issuer, manifest, master), issuer.lifetime, now())
    };
    if why.is_some() {
        let anew = certify(issuer, manifest, master, &certificates.keys())?;
        issuer.ca_directory.keep_certificates(&master.name, &anew)?;
    }
    Ok(why)
}

/// Writes the certificates of all enrolled masters into one file; none where there are none.
pub fn share(issuer: &Issuer, manifest: &Manifest) -> Result<Option<PathBuf>> {
    let mut all = Certificates::default();
    for master in &manifest.voters {
        if let Some(Ok(certificates)) = issuer.ca_directory.enrolled(&master.name)? {
            all.add_all(&certificates)?;
        }
    }
    Ok(if all.keys().is_empty() { None } else { Some(issuer.ca_directory.keep_shared(&all)?) })
}

/// Says where the shared file goes.
pub fn say_where_to(shared: &Path, beside_others: bool) {
    let whom = if beside_others { "each master that made its own key" } else { "every master" };
    sayln!("drop {} on {whom}, as it is; it holds no secret", sanitize::path(shared));
}
