//! The files that all masters share. A master's own keys, such as its etcd client key, are never among them.

use super::{files, pods};
use quorate_base::ident::{ClusterId, Digest};
use quorate_base::paths::Paths;
use quorate_model::kubernetes::drift::KeyDigests;
use quorate_model::kubernetes::settings::Settings;
use quorate_model::kubernetes::{Error, Keys, Result, encryption, pod};
use std::path::{Path, PathBuf};

const SHARED: [&str; 6] = ["ca.crt", "ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key", "sa.pub"];

/// The operating system's CA stores, which kubeadm mounts. Their content differs between releases.
const CA_STORES: [&str; 4] = ["/etc/ssl", "/etc/pki", "/etc/ca-certificates", "/usr/share/ca-certificates"];
const CA_BUNDLES: [&str; 5] =
    ["ca-certificates.crt", "ca-bundle.crt", "ca-bundle.pem", "tls-ca-bundle.pem", "cert.pem"];

/// The choice of files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The CAs, the service account key and the encryption configuration.
    Secrets,
    /// Also kubeadm's patches, and the API server's other files, such as an audit policy.
    All,
}

/// Reads the shared files; none on a master without kubeadm's API server.
///
/// # Errors
/// One of them cannot be read.
pub fn collect(paths: &Paths, cluster: &ClusterId, scope: Scope) -> Result<Option<Keys>> {
    let Some(pod) = pods::read(paths, pods::API_SERVER)? else { return Ok(None) };
    let mut settings = match super::stored(paths) {
        Err(_) if scope == Scope::Secrets => Settings::default(),
        loaded => loaded?,
    };
    let mut wanted: Vec<PathBuf> = SHARED.iter().map(|name| Path::new("/etc/kubernetes/pki").join(name)).collect();
    // A site may keep its CAs' keys off the masters.
    wanted.retain(|path| !path.to_string_lossy().ends_with("ca.key") || paths.at(path).try_exists().unwrap_or(true));
    if let Some(path) = pods::encryption_file(&pod) {
        settings.use_encryption(pod::flag(&pod, encryption::FLAG).unwrap_or_default(), &path);
        wanted.push(path);
    }
    let essential = wanted.len();
    let is_shared = |flag: &str| {
        let is_own = flag.starts_with("--tls-") || flag.starts_with("--proxy-client-");
        scope == Scope::All && pods::is_input(flag) && !is_own
    };
    wanted.extend(
        pods::host_files(&pod)
            .filter(|(flag, _)| is_shared(flag))
            .map(|(_, path)| path)
            .filter(|path| !is_ca_bundle(path)),
    );
    let delivered = settings.files().map(PathBuf::from);
    wanted.extend(delivered.filter(|path| scope == Scope::All && paths.at(path).exists()));
    if let Some(directory) = settings.patches().map(Path::new).filter(|_| scope == Scope::All) {
        wanted.extend(files::list(&paths.at(directory))?.iter().filter_map(|it| Some(directory.join(it.file_name()?))));
    }
    let files = wanted.into_iter().enumerate().map(|(at, path)| {
        let read = if at < essential { files::required } else { files::possibly_empty };
        read(&paths.at(&path)).map(|text| (path, text))
    });
    Ok(Some(Keys { cluster: cluster.clone(), files: files.collect::<Result<_>>()?, settings }))
}

fn is_ca_bundle(path: &Path) -> bool {
    CA_STORES.iter().any(|store| path.starts_with(store)) && CA_BUNDLES.iter().any(|name| path.ends_with(name))
}

/// Returns the digests for other masters to compare. Status reports a file that cannot be read.
pub fn digests(paths: &Paths) -> KeyDigests {
    let Ok(Some(server)) = pods::read(paths, pods::API_SERVER) else { return KeyDigests::new() };
    let public = ["ca.crt", "front-proxy-ca.crt", "sa.pub"].into_iter().filter_map(|name| {
        let text = files::read(&paths.kubernetes().join("pki").join(name)).ok()??;
        Some((name.to_owned(), Digest::of(String::from_iter(text.split_whitespace()).as_bytes())))
    });
    let config = pods::encryption_file(&server).map_or(Ok(String::new()), |path| files::required(&paths.at(&path)));
    let secret = config.and_then(|text| encryption::digest(&text)).map(|digest| ("the encryption keys".into(), digest));
    public.chain(secret).collect()
}

/// Writes the shared files that are missing, and the settings.
///
/// # Errors
/// A file exists with other content; then nothing is written.
pub fn install(paths: &Paths, keys: &Keys) -> Result {
    let mut missing = Vec::new();
    for (path, text) in &keys.files {
        match files::read(&paths.at(path))? {
            None => missing.push((paths.at(path), text)),
            Some(found) if found == *text || is_ca_bundle(path) => {}
            Some(_) => return Err(Error::Refused(format!("'{}' is not the cluster's; move it away", path.display()))),
        }
    }
    missing.iter().try_for_each(|(path, text)| files::write(path, text))?;
    files::save(&paths.kubeadm_settings(), &keys.settings)
}
