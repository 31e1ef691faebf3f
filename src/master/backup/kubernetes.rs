//! Kubernetes' keys in a backup. They are encrypted like the snapshot and stored inside its record, so that every
//! release copies and expires them with it.

use super::sealed::{self, Key};
use crate::kubernetes::keys::{Scope, collect};
use age::x25519::Identity;
use base64ct::{Base64, Encoding};
use quorate_base::ident::ClusterId;
use quorate_base::paths::Paths;
use quorate_etcd::client::{ClientError, Endpoint};
use quorate_model::kubernetes::{Keys, encryption};
use std::collections::BTreeSet;
use std::io::{self, Write};
use zeroize::Zeroizing;

/// The name of the decrypted file.
pub const FILE: &str = "kubernetes-keys.json";
/// Releases read records of up to 64 KiB.
const MOST_BYTES: usize = 60 << 10;

/// Returns this master's keys as an age file in Base64; none without kubeadm's control plane.
///
/// # Errors
/// They cannot be read, or are too large.
pub fn seal(paths: &Paths, cluster: &ClusterId, recipients: &[String], own: &Identity) -> io::Result<Option<String>> {
    for scope in [Scope::All, Scope::Secrets] {
        let keys = match collect(paths, cluster, scope) {
            Ok(Some(keys)) => keys,
            Ok(None) => return Ok(None),
            Err(error) if scope == Scope::All => {
                quorate_base::warnln!("warning: only Kubernetes' essential keys can be backed up: {error}");
                continue;
            }
            Err(error) => return Err(io::Error::other(error)),
        };
        let mut writer = sealed::writer(recipients, own, Vec::new()).map_err(io::Error::other)??;
        writer.write_all(&Zeroizing::new(serde_json::to_vec(&keys)?))?;
        let text = Base64::encode_string(&writer.finish()?);
        if text.len() <= MOST_BYTES {
            return Ok(Some(text));
        }
    }
    Err(io::Error::other("they are larger than a record may be"))
}

/// Returns the newest proven backup that has the keys.
pub fn newest(records: &[super::Record]) -> Option<&super::Record> {
    records.iter().filter(|it| it.proven.is_some() && it.kubernetes_keys.is_some()).max_by_key(|it| it.taken_at)
}

/// Decrypts the result of [`seal`].
///
/// # Errors
/// It is damaged, or `key` does not open it.
pub fn open(text: &str, key: &Key) -> io::Result<Zeroizing<Vec<u8>>> {
    key.decrypt(&Base64::decode_vec(text).map_err(|error| io::Error::other(error.to_string()))?)
}

/// Returns the name of a key that Secrets in the restored `copy` need and that the `sealed` keys lack. Only kubeadm's
/// clusters count: quorate does not know where any other keeps its keys.
///
/// # Errors
/// The copy does not answer.
pub(super) async fn missing_key(
    copy: &Endpoint,
    sealed: Option<&str>,
    own: &Key,
) -> Result<Option<String>, ClientError> {
    let keys = sealed.and_then(|text| serde_json::from_slice::<Keys>(&open(text, own).ok()?).ok());
    let prefix = keys.as_ref().and_then(|keys| keys.settings.etcd_prefix()).unwrap_or("registry").trim_matches('/');
    if copy.keys(format!("/{prefix}/configmaps/kube-system/kubeadm-config").as_bytes(), 0).await?.count == 0 {
        return Ok(None);
    }
    let mut needed = BTreeSet::new();
    copy.visit_values(format!("/{prefix}/secrets/").as_bytes(), |value| needed.extend(encryption::key_of(value)))
        .await?;
    let has =
        |name: &String| keys.iter().flat_map(|keys| keys.files.values()).any(|file| encryption::has_key(file, name));
    Ok(needed.iter().find(|name| !has(name)).map(|name| quorate_base::sanitize::line(name)))
}
