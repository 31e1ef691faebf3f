//! Reads the certificates that kubeadm and kubelet keep on this master.

use super::files;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::settings::PKI;
use quorate_model::kubernetes::state::{Certificate, Renewer};
use quorate_model::kubernetes::{Error, Result, document, kubeconfig, pod};
use quorate_model::pki::bundle;
use serde_json::Value;
use std::path::{Path, PathBuf};

pub(super) const KUBELET: &str = "kubelet.conf";
/// Each certificate by kubeadm's name, with that of its CA.
const ALL: [(&str, &str); 10] = [
    ("ca", "ca"),
    ("front-proxy-ca", "front-proxy-ca"),
    ("apiserver", "ca"),
    ("apiserver-kubelet-client", "ca"),
    ("front-proxy-client", "front-proxy-ca"),
    ("admin.conf", "ca"),
    ("super-admin.conf", "ca"),
    ("controller-manager.conf", "ca"),
    ("scheduler.conf", "ca"),
    (KUBELET, "ca"),
];

/// Returns every certificate that exists, or the reason why it cannot be read.
pub fn all(paths: &Paths) -> impl Iterator<Item = Result<Certificate>> {
    ALL.into_iter().filter_map(|(name, ca)| read(paths, name, ca).transpose())
}

/// Returns the files that a renewal rewrites.
pub(super) fn renewable_files(paths: &Paths) -> impl Iterator<Item = PathBuf> {
    let files = ALL.into_iter().filter(|(name, ca)| name != ca).map(|(name, _)| file(paths, name));
    files.flat_map(|file| [file.with_extension("key"), file])
}

pub(super) fn of_kubelet(paths: &Paths) -> Result<Option<Certificate>> {
    read(paths, KUBELET, "ca")
}

/// Returns the fingerprint of Kubernetes' CA.
pub(super) fn authority(paths: &Paths) -> Result<quorate_base::ident::Digest> {
    let missing = || files::unreadable(&file(paths, "ca"), "it is missing or empty");
    Ok(quorate_base::ident::Digest::of(&der(paths, "ca")?.ok_or_else(missing)?.1))
}

/// Returns the name of this master's Node, which need not be its name in the manifest.
pub(super) fn node_name(paths: &Paths) -> Result<String> {
    let name = |(_, der): (PathBuf, Vec<u8>)| {
        Some(bundle::common_name(&bundle::parsed(&der).ok()?).strip_prefix("system:node:")?.to_owned())
    };
    der(paths, KUBELET)?.and_then(name).ok_or_else(|| Error::Failed("kubelet has no client certificate".into()))
}

/// Returns the names in the API server's certificate; none if the `server` uses another one than kubeadm's.
pub(super) fn served_names(paths: &Paths, server: Option<&Value>) -> Result<Option<Vec<String>>> {
    if server.and_then(|it| pod::flag(it, "tls-cert-file")).is_some_and(|it| it != format!("{PKI}/apiserver.crt")) {
        return Ok(None);
    }
    let Some((path, der)) = der(paths, "apiserver")? else { return Ok(None) };
    Ok(Some(bundle::alternative_names(&bundle::parsed(&der).map_err(|fault| files::unreadable(&path, fault))?)))
}

fn file(paths: &Paths, name: &str) -> PathBuf {
    paths.kubernetes().join(if name.ends_with(".conf") { name.into() } else { format!("pki/{name}.crt") })
}

fn read(paths: &Paths, name: &str, ca: &str) -> Result<Option<Certificate>> {
    let Some((path, der)) = der(paths, name)? else { return Ok(None) };
    let valid = bundle::Validity::of(&bundle::parsed(&der).map_err(|fault| files::unreadable(&path, fault))?);
    let renewed_by = match name {
        KUBELET => Renewer::Kubelet,
        _ if name != ca && file(paths, ca).with_extension("key").exists() => Renewer::Kubeadm,
        _ => Renewer::Administrator,
    };
    // Some releases of kubeadm date a certificate back to the start of its CA.
    let written = files::modified(&path).filter(|at| (valid.not_before..valid.not_after).contains(at));
    let issued_at = written.unwrap_or(valid.not_before);
    Ok(Some(Certificate { name: name.into(), renewed_by, issued_at, not_after: valid.not_after }))
}

/// Returns a certificate and the file that holds it.
fn der(paths: &Paths, name: &str) -> Result<Option<(PathBuf, Vec<u8>)>> {
    let mut path = file(paths, name);
    let Some(mut text) = files::read(&path)? else { return Ok(None) };
    if name.ends_with(".conf") {
        if let Some(contained) = kubeconfig::certificate(&text) {
            text = contained;
        } else if let Some(named) =
            document(&text).unwrap_or_default()["users"][0]["user"]["client-certificate"].as_str()
        {
            path = paths.at(Path::new(named));
            text = files::required(&path)?;
        }
    }
    let block = pem::parse_many(text).unwrap_or_default().into_iter().find(|block| block.tag() == "CERTIFICATE");
    let block = block.ok_or_else(|| files::unreadable(&path, "it holds no certificate"))?;
    Ok(Some((path, block.into_contents())))
}
