//! Work that a release left unfinished is still understood.

use quorate_base::paths::Paths;
use quorate_master::downtime::host::maintenance;
use quorate_master::kubernetes::work;
use quorate_master::migration::plan::{Direction, remaining};
use quorate_master::migration::{OldEtcd, store};
use quorate_model::kubernetes::Work;
use quorate_model::protocol::Stage;
use quorate_model::reboot_lock::{Operation, RebootLock};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// Unpacks a release's master, whose lock must belong to `owner`.
fn master(commit: &str, owner: Operation) -> (TempDir, Paths) {
    let place = super::extract(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/releases/{commit}/unfinished.tar.gz")),
    );
    let paths = Paths::below(place.path().join("host"));
    let lock: RebootLock = quorate_base::record::read(&fs::read(place.path().join("lock.json")).unwrap()).unwrap();
    assert_eq!(lock.owner(), owner);
    (place, paths)
}

#[test]
fn a_migration_of_the_third_release_goes_on_or_back_from_its_stage() {
    let (_place, paths) = master("5cdbffd5", Operation::Migration);
    assert_eq!(maintenance(&paths).unwrap().owner(), Operation::Migration);
    let progress = store::progress(&paths).unwrap();
    assert!(progress.owns_vip);
    assert_eq!(remaining(progress, Direction::Forward), [Stage::Etcd, Stage::Kubeadm]);
    assert_eq!(remaining(progress, Direction::Back)[..3], [Stage::Etcd, Stage::Trust, Stage::Vip]);
    let old: OldEtcd = serde_json::from_slice(&fs::read(paths.migration().join("old-etcd.json")).unwrap()).unwrap();
    assert_eq!((old.port, old.data.as_path()), (4001, Path::new("/var/opt/pf9/kube/etcd/data")));
}

#[test]
fn a_stuck_renewal_of_the_fourth_release_frees_the_vip_and_keeps_its_saved_files() {
    let (_place, paths) = master("5205c58d", Operation::KubernetesRenewal);
    assert!(paths.maintenance().exists() && maintenance(&paths).is_none());
    let saved = || -> serde_json::Value {
        serde_json::from_slice(&fs::read(paths.kubernetes_work().join("renew.json")).unwrap()).unwrap()
    };
    let before = saved();
    assert!(before["/etc/kubernetes/pki/apiserver.crt"].is_string() && work::has_begun(&paths, Work::Renew).unwrap());
    work::begin(&paths, Work::Renew).unwrap();
    assert_eq!(saved(), before);
}
