use super::claims::{Claim, Claims, Edit, Facts};
use super::node::{ANNOTATION, Listing, WorkerNode};
use super::testing::manifest;
use super::*;
use crate::kubernetes::Error;
use jiff::Timestamp;

fn take(node: &str, owner: &str, limit: usize) -> Edit {
    let claim = Claim { owner: owner.into(), limit, boot: format!("seen by {owner}"), ..Claim::default() };
    Edit::Take { node: node.into(), claim, begins: true, generation: Generation(5), ignored: vec!["dead".into()] }
}

fn release(node: &str, owner: &str) -> Edit {
    Edit::Release { node: node.into(), owner: owner.into(), uncordons: true }
}

fn edit(claims: &mut Claims, second: i64, edit: &Edit, is_cordoned: bool) -> Result<bool, Error> {
    let node = WorkerNode::read(&json!({ "spec": { "unschedulable": is_cordoned } }));
    let now = Timestamp::from_second(1000 + second).unwrap();
    claims.edit(edit, Facts { now, generation: Generation(5), node: Some(&node) })
}

#[test]
fn two_administrators_keep_the_lower_of_their_limits() {
    let mut claims = Claims::default();
    for (second, change, is_granted) in [
        (0, take("dead", "x", 9), true),
        (0, take("w1", "a", 1), true),
        (1, take("w2", "b", 3), false),
        (1, take("w1", "b", 3), false),
        (20, take("w1", "a", 1), true),
        (40, take("w1", "b", 3), false),
        // An interrupted run's worker still counts, but its limit does not.
        (60, take("w2", "c", 1), false),
        (60, take("w2", "b", 2), true),
        (60, take("w3", "b", 2), false),
        (60, take("w1", "b", 2), true),
        (61, release("w1", "a"), false),
        (61, release("w1", "b"), true),
        (61, take("w3", "b", 2), true),
    ] {
        assert_eq!(edit(&mut claims, second, &change, false).is_ok(), is_granted, "at {second}: {change:?}");
    }
}

#[test]
fn a_takeover_keeps_the_boot_and_only_our_own_cordon_is_undone() {
    for was_cordoned in [false, true] {
        let mut claims = Claims::default();
        edit(&mut claims, 0, &take("w1", "a", 1), was_cordoned).unwrap();
        edit(&mut claims, 31, &take("w1", "b", 1), true).unwrap();
        assert_eq!(claims.out["w1"].boot, "seen by a");
        assert_eq!(edit(&mut claims, 32, &release("w1", "b"), true), Ok(!was_cordoned));
        assert_eq!(claims, Claims::default());
    }
}

#[test]
fn a_new_generation_ends_new_claims_but_not_a_running_one() {
    let mut claims = Claims::default();
    edit(&mut claims, 0, &take("w1", "a", 2), false).unwrap();
    let later = Facts { now: Timestamp::from_second(1001).unwrap(), generation: Generation(6), node: None };
    assert!(claims.edit(&take("w1", "a", 2), later).is_ok());
    assert!(matches!(claims.edit(&take("w2", "a", 2), later), Err(Error::Refused(_))));
}

#[test]
fn an_abandoned_reboot_of_all_is_forgotten_after_a_day() {
    let mut claims = Claims::default();
    edit(&mut claims, 0, &Edit::Reboots([("w1".into(), "boot".into())].into()), false).unwrap();
    for (second, left) in [(80_000, 1), (90_000, 0)] {
        claims.expire(Timestamp::from_second(second).unwrap());
        assert_eq!(claims.reboots.len(), left);
    }
}

#[test]
fn only_its_own_reboots_keep_a_reboot_of_all_alive() {
    for (owner, left) in [("own", 1), ("other", 0)] {
        let mut claims = Claims::default();
        edit(&mut claims, 0, &Edit::Reboots([("w1".into(), "seen by own".into())].into()), false).unwrap();
        edit(&mut claims, 80_000, &take("w1", owner, 1), false).unwrap();
        edit(&mut claims, 80_010, &release("w1", owner), false).unwrap();
        claims.expire(Timestamp::from_second(90_000).unwrap());
        assert_eq!(claims.reboots.len(), left, "{owner}");
    }
}

#[test]
fn a_patch_changes_only_the_labels_and_taints_that_were_listed() {
    let old = Listing::of(&manifest(&[]).workers[1]);
    let new = Listing::of(&manifest(&[("gpu: \"true\"", "disk: ssd"), ("gpu=true:NoS", "big:NoS")]).workers[1]);
    let foreign = json!({ "key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "timeAdded": "then" });
    let mut object = json!({
        "metadata": { "labels": old.marks.labels, "annotations": { ANNOTATION: json!(old).to_string() } },
        "spec": { "taints": [old.marks.taints[0], foreign] },
    });
    assert_eq!(WorkerNode::read(&object).patch(&old), None);
    let patch = WorkerNode::read(&object).patch(&new).unwrap();
    assert_eq!(
        patch["metadata"]["labels"],
        json!({ "gpu": null, "disk": "ssd", "topology.kubernetes.io/zone": "east" })
    );
    assert_eq!(patch["spec"]["taints"], json!([foreign, { "key": "big", "effect": "NoSchedule" }]));
    object["spec"]["taints"] = json!([]);
    assert!(WorkerNode::read(&object).patch(&old).is_some(), "a taint that was removed by hand returns");
}

#[test]
fn a_worker_gets_none_of_the_masters_secrets_files_or_taints() {
    let text = "kind: InitConfiguration\nnodeRegistration: { ignorePreflightErrors: [Swap], taints: [] }\n\
                patches: { directory: /secret }\n---\nkind: ClusterConfiguration\nclusterName: secret\n";
    let shared = shared(&Settings::read(text).unwrap());
    assert!(!json!(shared).to_string().contains("secret"));
    let join: Value = serde_json::from_str(&join_configuration(&manifest(&[]).workers[1], &shared, "/k")).unwrap();
    let expected = json!({
        "name": "w2", "ignorePreflightErrors": ["Swap"], "kubeletExtraArgs": [{ "name": "node-ip", "value": "10.20.0.22" }],
        "taints": [{ "key": "gpu", "value": "true", "effect": "NoSchedule" }],
    });
    assert_eq!(join["nodeRegistration"], expected);
}

#[test]
fn kubelets_request_the_certificates_that_the_api_verifies_also_with_the_users_own_settings() {
    let manifest = manifest(&[]);
    let generated = crate::kubernetes::generated::settings(&manifest).unwrap();
    let site =
        crate::kubernetes::settings::Site { manifest: &manifest, me: manifest.servers().next().unwrap(), generated };
    for (own, expected) in [("maxPods: 50", true), ("serverTLSBootstrap: false", false)] {
        let given = Settings::read(&format!("kind: KubeletConfiguration\n{own}\n")).unwrap();
        let mut stored = given.clone();
        stored.verify_kubelets();
        let file = site.init(&stored.with(&given), Version { minor: 34, patch: 0 }, &[]);
        assert_eq!(
            [r#""serverTLSBootstrap":true"#, "kubelet-certificate-authority"].map(|it| file.contains(it)),
            [expected; 2]
        );
    }
}
