//! The workstation's part of changes, renewals and upgrades, and the keys in a backup.

mod master;

use super::site::Site;
use quorate_base::paths::Paths;
use quorate_master::backup::kubernetes::{open, seal};
use quorate_model::kubernetes::Keys;
use serde_json::{Value, json};

fn survey(site: &Site, name: &str, unfinished: &[&str], upgrading_to: &Value) {
    let version = json!({ "minor": 33, "patch": 1 });
    let survey = json!({
        "name": name, "holds_vip": false, "etcd_has_cluster": true, "unfinished": unfinished,
        "control_plane": version, "kubeadm": version, "kubelet": version, "upgrading_to": upgrading_to,
    });
    site.write(&format!("{name}/survey.json"), survey);
}

#[test]
fn renew_includes_an_unfinished_join_and_names_a_dead_master() {
    let site = Site::new();
    survey(&site, "m2", &["Join"], &Value::Null);
    survey(&site, "m3", &[], &Value::Null);
    let said = site.run("rmdir m1; ! quorate kubernetes renew");
    assert!(["m2  done", "m3  done", "not renewed: m1"].iter().all(|text| said.contains(text)), "{said}");
    site.run("quorate kubernetes renew --skip m1");
}

#[test]
fn only_an_upgrade_that_kept_its_lock_and_its_target_goes_without_a_new_backup() {
    let site = Site::new();
    ["m2", "m3"].iter().for_each(|name| survey(&site, name, &[], &Value::Null));
    // Masters that take no backups save a snapshot.
    site.run("for m in m1 m2 m3; do echo {} >$m/status.json; done");
    for (patch, expected) in [(None, (true, true)), (Some(2), (true, true)), (Some(3), (false, false))] {
        survey(&site, "m1", &["Upgrade"], &json!(patch.map(|patch| json!({ "minor": 34, "patch": patch }))));
        let said = site.run("quorate kubernetes upgrade v1.34.3");
        let (before, _) = said.split_once("m1  upgrade the control plane").unwrap();
        assert_eq!(
            (before.contains("m1, m2, m3  check the upgrade"), before.contains("save a snapshot")),
            expected,
            "{said}"
        );
    }
}

#[test]
fn configure_changes_no_master_before_all_agree_and_none_after_one_fails() {
    let site = Site::new();
    for name in ["m1", "m2", "m3"] {
        survey(&site, name, &[], &Value::Null);
        site.write(&format!("{name}/difference.json"), json!({ "names": [], "lines": ["add --v=2"], "lost": [] }));
    }
    site.write("m3/difference.json", json!({ "names": ["k8s"], "lines": [], "lost": ["remove --own=1"] }));
    let said = site.run("quorate kubernetes configure && exit 1; quorate kubernetes configure --overwrite --dry-run");
    assert!(said.contains("remove --own=1 (an edit by hand is lost)") && said.contains("'--overwrite'"), "{said}");
    site.run("mv m3 off; quorate kubernetes configure --overwrite && exit 1; mv off m3; [ ! -e configured ]");
    survey(&site, "m3", &["Join"], &Value::Null);
    assert!(site.run("! quorate kubernetes configure --overwrite").contains("m3 has not finished joining"));
    survey(&site, "m3", &[], &Value::Null);
    site.run("touch m2/fails; ! quorate kubernetes configure --overwrite");
    assert_eq!(site.run("xargs <configured"), "m3 m1 m2\n", "certificates come first");
}

#[test]
fn a_backup_has_the_keys_whatever_the_state_of_another_file() {
    #[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
    let (site, own) = (Site::new(), age::x25519::Identity::generate());
    site.run("mkdir -p etc/kubernetes; cd etc/kubernetes; mkdir pki manifests; cd pki; echo x | tee ca.crt ca.key front-proxy-ca.crt sa.key sa.pub");
    let container = json!({ "command": ["--token-auth-file=/etc/tokens"], "volumeMounts": [{ "name": "etc", "mountPath": "/etc" }] });
    let pod = json!({ "spec": { "containers": [container], "volumes": [{ "name": "etc", "hostPath": { "path": "/etc" } }] } });
    site.write("etc/kubernetes/manifests/kube-apiserver.yaml", pod);
    let cluster = "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap();
    for (change, files) in [
        (": >etc/tokens", Some(6)),
        (r"printf '\377' >etc/tokens", Some(5)),
        ("rm etc/tokens", Some(5)),
        (": >etc/kubernetes/pki/ca.key", None),
    ] {
        site.run(change);
        let sealed = seal(&Paths::below(site.0.path()), &cluster, &[], &own).ok().flatten();
        let keys =
            sealed.map(|text| serde_json::from_slice::<Keys>(&open(&text, &own.clone().into()).unwrap()).unwrap());
        assert_eq!(keys.map(|keys| keys.files.len()), files, "{change}");
    }
}
