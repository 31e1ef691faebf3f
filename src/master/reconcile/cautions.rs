//! Looks for risks to this host's key, data and clock that no plan can remove. Status shows them as notes.

use quorate_base::code::Code;
use quorate_base::paths::Paths;
use quorate_etcd::cluster::advice::Advice;
use quorate_etcd::local::storage;
use quorate_model::manifest::Master;
use quorate_model::pki::KEY;
use quorate_system::systemd::credentials::Binding;
use quorate_system::systemd::secrets;
use rustls::client::verify_server_name;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::ParsedCertificate;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;
use zeroize::Zeroizing;

/// Enough for the network and DNS to come up after a boot.
const FIRST_SYNCHRONISATION: Duration = Duration::from_secs(10 * 60);
/// Ten of timesyncd's longest poll intervals.
const SYNCHRONISED_EVERY: Duration = Duration::from_secs(6 * 3600);

const FREE_THE_TPM: &str = "an owner password is the usual cause: remove it with 'tpm2_changeauth -c owner -p PASSWORD' \
                            (from a rescue system if need be), then 'quorate reboot'";

/// Returns the risks that this host has.
pub(super) fn look(paths: &Paths) -> impl Iterator<Item = Advice> {
    // Without a marker, the data is another etcd's.
    let own_data = shared_directory(paths).filter(|_| quorate_etcd::marker::store::path(paths).exists());
    [key(paths), counter(paths), own_data, rescued(paths), clock(paths)].into_iter().flatten()
}

/// Finds the keys that a former server has brought along.
pub(super) fn keys_on_arbiter(paths: &Paths, me: &Master) -> Option<Advice> {
    (me.server().is_none() && paths.kubernetes().join("pki/ca.key").exists()).then(|| Advice {
        code: Code::ArbiterHasKeys,
        what: "this arbiter has a CA key of Kubernetes in /etc/kubernetes".into(),
        remedy: "erase its disk, and reinstall it".into(),
    })
}

fn key(paths: &Paths) -> Option<Advice> {
    let content = Zeroizing::new(fs::read(paths.node_pki().join(KEY)).ok()?);
    let failed = paths.tpm().exists() && paths.unsealable().exists() && !secrets::is_sealed(&content);
    let (what, remedy) = match secrets::unwanted_binding(paths, &content) {
        Some(Binding::Firmware) if paths.sealed_otherwise().exists() || paths.unsealable().exists() => (
            "this master's key could not be resealed, and a firmware or db/dbx update would make it unusable",
            "'journalctl -u \"quorate-seal*\"' shows the cause; remove it and run 'quorate reboot' before such an update",
        ),
        Some(Binding::Disk) => ("a TPM is present, but systemd did not seal this master's key with it", FREE_THE_TPM),
        None if failed => {
            ("a TPM is present, but sealing failed and this master's key is stored in clear", FREE_THE_TPM)
        }
        _ => return None,
    };
    Some(Advice { code: Code::KeyNotSealed, what: what.into(), remedy: remedy.into() })
}

fn counter(paths: &Paths) -> Option<Advice> {
    let why = fs::read_to_string(paths.uncounted()).ok()?;
    let what = format!("a TPM is present but unusable, so an earlier copy of this disk would not be noticed ({why})");
    Some(Advice { code: Code::TpmUnusable, what, remedy: FREE_THE_TPM.into() })
}

/// timesyncd creates its directory when it starts, and touches a file in it at each synchronisation.
fn clock(paths: &Paths) -> Option<Advice> {
    let age = |path: &Path| fs::metadata(path).ok()?.modified().ok()?.elapsed().ok();
    let (file, command) = match crate::host::chrony::keeps_time(paths) {
        true => (paths.chrony_synchronized(), "chronyc sources"),
        false => (paths.timesync_synchronized(), "timedatectl timesync-status"),
    };
    let what = match age(&file) {
        Some(age) if age > SYNCHRONISED_EVERY => "this master's clock has not been synchronised for over six hours",
        None if !file.exists() && age(file.parent()?)? > FIRST_SYNCHRONISATION => {
            "this master's clock is not synchronised"
        }
        _ => return None,
    };
    let remedy = format!("read '{command}'; correct 'spec.host.ntp', DNS, or the firewall for UDP port 123");
    Some(Advice { code: Code::ClockUnsynchronised, what: what.into(), remedy })
}

fn shared_directory(paths: &Paths) -> Option<Advice> {
    paths.etcd_data().join("member").exists().then(|| Advice {
        code: Code::DataInSharedDirectory,
        what: "etcd's data is in /var/lib/etcd, which 'kubeadm reset' empties".into(),
        remedy: "run 'quorate etcd move-data' on this master".into(),
    })
}

fn rescued(paths: &Paths) -> Option<Advice> {
    let snapshot = fs::read_to_string(paths.rescued()).ok()?;
    storage::database_bytes(paths).is_none().then(|| Advice {
        code: Code::DataDeleted,
        what: format!("etcd's files were deleted while it ran; a snapshot from that moment is in '{snapshot}'"),
        remedy: "this master rejoins by itself if the others have a quorum; otherwise see 'quorate help recovery'"
            .into(),
    })
}

/// Returns a note if this master's certificate was issued for other VIPs.
pub(super) fn lacks_vip(pem: &[u8], vips: &[IpAddr]) -> Option<Advice> {
    let der = CertificateDer::from_pem_slice(pem).ok()?;
    let certificate = ParsedCertificate::try_from(&der).ok()?;
    let vip = vips.iter().find(|vip| verify_server_name(&certificate, &(**vip).into()).is_err())?;
    Some(Advice {
        code: Code::CertificateLacksVip,
        what: format!("this master's certificate lacks the VIP {vip}, so etcd's clients refuse it under that address"),
        remedy: "run 'quorate apply --key KEY' on the workstation; check the API server's certificate too".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_stays_unsynchronised_gets_a_note() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let (file, is_noted) =
            (paths.timesync_synchronized(), || look(&paths).any(|note| note.code == Code::ClockUnsynchronised));
        let backdate = |path: &Path| fs::File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        assert!(!is_noted(), "another service may keep the time");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        assert!(!is_noted(), "timesyncd has just started");
        backdate(file.parent().unwrap());
        assert!(is_noted());
        fs::write(&file, "").unwrap();
        assert!(!is_noted());
        backdate(&file);
        assert!(is_noted());
    }
}
