//! Runs kubeadm on a worker, and reads the state of its kubelet.

use super::kubelet::Kubelet;
use super::{certificates, files, programs, upgrade};
use quorate_base::clock::now;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::settings::Settings;
use quorate_model::kubernetes::state::{KUBELET, RUNTIME};
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::{Invitation, Membership, join_configuration};
use quorate_model::kubernetes::{Error, Result, UPLOADED_KUBEADM, Upgrade, endpoint, kubeconfig};
use quorate_model::manifest::worker::Worker;
use std::path::{Path, PathBuf};

fn configured_by(paths: &Paths) -> PathBuf {
    paths.kubernetes_work().join("configured-by.json")
}

/// Returns the installed kubeadm and kubelet.
pub fn versions() -> (Option<Version>, Option<Version>) {
    (programs::kubeadm_version("kubeadm").ok(), programs::kubelet_version().ok())
}

/// Returns the cluster that kubelet has joined.
///
/// # Errors
/// One of its files cannot be read.
pub fn membership(paths: &Paths) -> Result<Option<Membership>> {
    let config = files::read(&paths.kubernetes().join(certificates::KUBELET))?;
    let Some((config, certificate)) = config.zip(certificates::of_kubelet(paths)?) else { return Ok(None) };
    Ok(Some(Membership {
        node: certificates::node_name(paths)?,
        ca: certificates::authority(paths)?,
        server: kubeconfig::server(&config).unwrap_or_default(),
        has_expired: certificate.not_after < now(),
        configured_by: files::load(&configured_by(paths)).unwrap_or_default(),
    }))
}

/// Returns those of kubelet and the runtime that are known to be down.
///
/// # Errors
/// kubelet's settings cannot be read.
pub fn down(paths: &Paths) -> Result<Vec<String>> {
    let kubelet = Kubelet::read(paths)?;
    let all = [(KUBELET, kubelet.answers()), (RUNTIME, kubelet.has_runtime(paths))];
    Ok(all.into_iter().filter(|(_, is_up)| *is_up == Some(false)).map(|(name, _)| name.into()).collect())
}

/// Joins the cluster, unless an earlier request has done so.
///
/// # Errors
/// kubeadm fails.
pub fn join(paths: &Paths, me: &Worker, invitation: &Invitation, shared: &Settings) -> Result {
    if membership(paths)?.is_some_and(|it| !it.has_expired) {
        return Ok(());
    }
    // kubeadm refuses the files of an earlier attempt, and kubelet would use an earlier Node's certificates.
    programs::run("systemctl", &["stop", "kubelet"])?;
    let archive = paths.kubernetes_work().join(now().strftime("before-join-%Y%m%dT%H%M%SZ").to_string());
    let own = [certificates::KUBELET, "pki/ca.crt"].map(|name| paths.kubernetes().join(name));
    let current = ["client", "server"].map(|kind| paths.kubelet().join(format!("pki/kubelet-{kind}-current.pem")));
    for file in own.iter().chain(&current) {
        if let Some((text, name)) = files::read(file)?.zip(file.file_name()) {
            files::write(&archive.join(name), &text)?;
        }
        files::remove(file)?;
    }
    let (discovery, token) =
        (programs::private_file(paths, &invitation.kubeconfig)?, paths.kubernetes().join("bootstrap-kubelet.conf"));
    files::remove(&token)?;
    let configuration = join_configuration(me, shared, &discovery.path().to_string_lossy());
    let joined = programs::configured(paths, "kubeadm", &["join"], &configuration);
    files::remove(&token)?;
    joined?;
    finish(paths, programs::kubeadm_version("kubeadm")?)
}

/// Records, until the next boot, that this host gets a new Node.
///
/// # Errors
/// The file cannot be written.
pub fn note_rejoin(paths: &Paths) -> Result {
    files::write(&paths.worker_rejoined(), "")
}

/// Returns whether kubelet has a Node's certificate, in use or not.
pub fn was_node(paths: &Paths) -> bool {
    paths.kubelet().join("pki/kubelet-client-current.pem").exists()
}

/// Points kubelet at `endpoint`, unless it uses a proxy on this host, and restarts it.
///
/// # Errors
/// Its kubeconfig cannot be rewritten.
pub fn reconnect(paths: &Paths, endpoint: &str) -> Result {
    let file = paths.kubernetes().join(certificates::KUBELET);
    let text = files::required(&file)?;
    let old = kubeconfig::server(&text).unwrap_or_default();
    if let Some(new) = endpoint::replacement(&old, endpoint, None).filter(|_| !old.is_empty()) {
        files::write(&paths.kubernetes_work().join("before-reconnect.conf"), &text)?;
        files::write(&file, &text.replacen(&old, &new, 1))?;
    }
    programs::run("systemctl", &["restart", "kubelet"]).map(drop)
}

/// Has kubeadm write kubelet's settings for the next release. kubelet reads them at its next start.
///
/// # Errors
/// kubeadm has another version, or fails.
pub fn upgrade(paths: &Paths, upgrade: Upgrade, shared: &Settings) -> Result {
    let (kubeadm, to) = (upgrade::kubeadm(upgrade), upgrade.to);
    let found = programs::kubeadm_version(kubeadm)?;
    if found.minor != to.minor {
        return Err(Error::Refused(format!("kubeadm is {found}; download that of {to} and add '--kubeadm FILE'")));
    }
    programs::configured(paths, kubeadm, &["upgrade", "node"], &shared.upgrade(to).to_string())?;
    finish(paths, to)?;
    files::remove(Path::new(UPLOADED_KUBEADM))
}

/// Makes kubeadm's files durable, and records its version.
fn finish(paths: &Paths, kubeadm: Version) -> Result {
    let folders = [paths.kubernetes(), paths.kubernetes().join("pki"), paths.kubelet(), paths.kubelet().join("pki")];
    for folder in folders {
        files::list(&folder)?.iter().try_for_each(|file| files::sync(file))?;
    }
    files::save(&configured_by(paths), &kubeadm)
}

/// Runs systemctl.
///
/// # Errors
/// It fails.
pub fn systemctl(words: &[&str]) -> Result {
    programs::run("systemctl", words).map(drop)
}
