//! The files that all masters share. A master's own keys, such as its etcd client key, are never among them.

use super::{files, pods};
use crate::ident::ClusterId;
use crate::kubernetes::settings::Settings;
use crate::kubernetes::{Error, Keys, Result, encryption, pod};
use crate::paths::Paths;
use std::path::{Path, PathBuf};

const SHARED: [&str; 6] = ["ca.crt", "ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key", "sa.pub"];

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
    wanted.extend(pods::host_files(&pod).filter(|(flag, _)| is_shared(flag)).map(|(_, path)| path));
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

/// Writes the shared files that are missing, and the settings.
///
/// # Errors
/// A file exists with other content; then nothing is written.
pub fn install(paths: &Paths, keys: &Keys) -> Result {
    let mut missing = Vec::new();
    for (path, text) in &keys.files {
        match files::read(&paths.at(path))? {
            None => missing.push((paths.at(path), text)),
            Some(found) if found == *text => {}
            Some(_) => return Err(Error::Refused(format!("'{}' is not the cluster's; move it away", path.display()))),
        }
    }
    missing.iter().try_for_each(|(path, text)| files::write(path, text))?;
    files::save(&paths.kubeadm_settings(), &keys.settings)
}
