//! Opens the CA directory to issue certificates for one manifest.

use super::bundle::{self, Force};
use super::{passphrase, serving};
use crate::ca::directory::{CaDirectory, CaDirectoryError, CaKind};
use crate::ca::enrolled;
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::Digest;
use quorate_base::{sanitize, warnln};
use quorate_model::manifest::{Manifest, Master};
use quorate_model::pki::bundle::fingerprint;
use quorate_model::pki::history::History;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::profile;
use quorate_model::pki::profile::{CA_WARNING_DAYS, Lifetime, Profile};
use std::path::Path;

const OWN_DIRECTORY: &str = "name the cluster's own directory with --dir, or if that is lost, run 'quorate pki replace' \
                             (see 'quorate help trust')";

/// The CA directory, opened for one manifest.
#[expect(missing_debug_implementations, reason = "it holds a private key")]
pub struct Issuer {
    pub ca_directory: CaDirectory,
    pub authority: Authority,
    /// Its fingerprint.
    pub ca: Digest,
    /// The API servers' CA.
    pub serving: Option<Authority>,
    pub lifetime: Lifetime,
    /// The certificates that new ones have to be newer than.
    pub history: History,
}

/// Asks for the directory's passphrase, and checks that it can issue for `manifest`. Nothing is written.
pub fn unlock(directory: CaDirectory, manifest: &Manifest) -> Result<CaDirectory> {
    let directory = passphrase::opened(directory)?;
    let authority = authority(&directory, manifest)?;
    // The CA's name constraints may exclude a master.
    manifest.voters.iter().try_for_each(|master| authority.issue(&profile::node(manifest, master, now())).map(drop))?;
    Ok(directory)
}

fn authority(ca_directory: &CaDirectory, manifest: &Manifest) -> Result<Authority> {
    if manifest.ca.is_some() && !ca_directory.ca().exists() && !ca_directory.key(CaKind::Cluster).exists() {
        let place = sanitize::path(ca_directory.path());
        crate::bail_as!(Usage, "the manifest pins a CA, and '{place}' has none; {OWN_DIRECTORY}");
    }
    let authority = ca_directory.authority(CaKind::Cluster).inspect_err(|error| {
        if manifest.ca.is_some() && matches!(error, CaDirectoryError::Authority { .. }) {
            warnln!("note: if a colleague has replaced the CA, get the new ca.key from them");
        }
    });
    let authority = authority.context(Exit::Usage)?;
    let ca = fingerprint(authority.certificate())?;
    let ends = authority.validity()?.not_after;
    if ends < now() {
        let ca = sanitize::path(&ca_directory.ca());
        crate::bail_as!(Refused, "the CA '{ca}' expired at {ends}; 'quorate help trust' tells how to replace it");
    }
    if let Some(pinned) = manifest.ca.filter(|pinned| *pinned != ca) {
        return Err(anyhow::anyhow!(
            "the manifest pins the CA sha256:{pinned}, '{}' is sha256:{ca}; {OWN_DIRECTORY}",
            ca_directory.ca().display()
        ))
        .context(Exit::Refused);
    }
    ca_directory.check_owner(manifest).context(Exit::Refused)?;
    Ok(authority)
}

impl Issuer {
    /// Opens the directory of the cluster that `manifest` is of.
    pub fn open(place: &Path, manifest: &Manifest, days: Option<u16>) -> Result<Self> {
        Self::at(passphrase::opened(CaDirectory::at(place))?, manifest, days)
    }

    /// Does the same with a directory that has its passphrase.
    pub fn at(ca_directory: CaDirectory, manifest: &Manifest, days: Option<u16>) -> Result<Self> {
        let authority = authority(&ca_directory, manifest)?;
        let (ca, ends) = (fingerprint(authority.certificate())?, authority.validity()?.not_after);
        ca_directory.restore_certificates()?;
        let serving = serving::of(manifest, &ca_directory)?;
        if ends.duration_since(now()).as_hours() < CA_WARNING_DAYS * 24 {
            warnln!(
                "warning: the CA expires at {ends}, and no certificate works after that; 'quorate help trust' tells how to replace it"
            );
        }
        let lifetime = Lifetime { ca_ends: ends, days, is_renewed: manifest.renewal.is_some() };
        let mut history = History::default();
        history.add(ca_directory.ledger()?);
        history.limit_to(now());
        Ok(Self { ca_directory, authority, ca, serving, lifetime, history })
    }

    /// Returns the profile of a master's own certificate.
    pub fn node(&self, manifest: &Manifest, master: &Master) -> Profile {
        let profile = profile::node(manifest, master, now()).starting(self.history.next_start(&master.name));
        self.lifetime.given_to(profile, now())
    }

    /// Issues what is due or forced, and says why.
    pub fn issue(&self, manifest: &Manifest, master: &Master, force: Force) -> Result<Option<String>> {
        match self.ca_directory.enrolled(&master.name)? {
            Some(certificates) => enrolled::renew(self, manifest, master, certificates, force != Force::Nothing),
            None => bundle::issue(self, manifest, master, force),
        }
    }
}
