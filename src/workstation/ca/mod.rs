//! The CA directory, `pki/`, and the issuing of the masters' certificates from it. The rules for a certificate are in
//! the model.
//!
//! It may use the folders `files` and `remote`.

pub mod bundle;
mod copies;
pub mod directory;
pub mod enrolled;
pub mod issuer;
pub mod ledger;
pub mod observe;
pub mod owner;
pub mod passphrase;
pub mod pin;
pub mod serving;
pub mod supply;

use crate::ca::directory::{CaDirectory, CaKind};
use crate::files::draft::Draft;
use crate::files::input;
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::authority::CaCertificate;
use quorate_model::pki::bundle::fingerprint;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::profile;
use quorate_model::yaml::read::Scalar;
use std::path::Path;

pub fn create(dir: &Path, has_passphrase: bool) -> Result<CaCertificate> {
    let mut ca_directory = CaDirectory::at(dir);
    if has_passphrase {
        ca_directory = ca_directory.with_passphrase(passphrase::chosen()?);
    }
    let authority = Authority::create(&profile::authority(now()))?;
    keep(&ca_directory, &authority)?;
    CaCertificate::from_text(authority.certificate()).map_err(anyhow::Error::msg)
}

/// Returns a new CA, which `draft` then pins. Nothing is written.
pub fn create_for(draft: &mut Draft) -> Result<Authority> {
    let authority = Authority::create(&profile::authority(now()))?;
    let ca = fingerprint(authority.certificate())?;
    if draft.manifest.ca.is_some() {
        let text = quorate_model::manifest::next::with_authorities(&draft.text, ca, &[]);
        draft.set(text.context("cannot edit 'spec.pki'; write it without YAML anchors, with 'trust' before 'ca'")?)?;
    } else if let Ok(text) = pin::in_any_style(draft.text.as_bytes(), &ca) {
        draft.set(text)?;
    }
    Ok(authority)
}

/// Stores a new cluster CA.
pub fn keep(ca_directory: &CaDirectory, authority: &Authority) -> Result<()> {
    ca_directory.keep_authority(CaKind::Cluster, authority).context(Exit::Usage)?;
    sayln!("made the cluster CA {}", sanitize::path(&ca_directory.ca()));
    let key = sanitize::path(&ca_directory.key(CaKind::Cluster));
    if ca_directory.is_locked()? {
        sayln!(
            "anyone with {key} and its passphrase can impersonate a master; without the passphrase you cannot issue \
             certificates"
        );
    } else {
        sayln!("anyone who reads {key} can impersonate a master: keep it off the masters");
    }
    Ok(())
}

/// Stores a new cluster CA, and archives the certificate of one whose key is lost.
pub fn keep_instead(ca_directory: &CaDirectory, authority: &Authority) -> Result<()> {
    if ca_directory.ca().exists() && !ca_directory.key(CaKind::Cluster).exists() {
        let old = quorate_base::ident::Digest::of(&input::read(&ca_directory.ca())?);
        sayln!("the old CA's certificate is in {}", sanitize::path(&ca_directory.archive_authority(old)?));
    }
    keep(ca_directory, authority)
}
