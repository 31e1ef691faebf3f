use super::roll::{Goal, Move, Reason, check_master, next, upgrade_before};
use super::*;
use quorate_base::ident::Digest;
use quorate_model::kubernetes::settings::merge;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::claims::Claim;
use quorate_model::kubernetes::workers::node::ANNOTATION;
use quorate_model::kubernetes::workers::testing::manifest;
use serde_json::{Value, json};

fn version(minor: u16) -> Version {
    Version { minor, patch: 0 }
}

/// Returns a Ready Node, which was `listed` under that name.
fn node(name: &str, host: u8, listed: Option<&str>) -> WorkerNode {
    let address = format!("10.20.0.{host}");
    let listing =
        listed.map(|name| json!({ "name": name, "address": address, "verified": true, "labels": {}, "taints": [] }));
    WorkerNode::read(&json!({
        "metadata": { "name": name, "annotations": { ANNOTATION: listing.map(|it| it.to_string()) } },
        "status": {
            "addresses": [{ "address": address }], "conditions": [{ "type": "Ready", "status": "True" }],
            "nodeInfo": { "bootID": "new", "kubeletVersion": "v1.34.0" },
        },
    }))
}

fn site<'a>(manifest: &'a Manifest, nodes: &[WorkerNode]) -> Site<'a> {
    let fleet = Fleet {
        nodes: nodes.iter().map(|node| (node.name.clone(), node.clone())).collect(),
        claims: Default::default(),
        ca: Digest::of(b"ours"),
        endpoint: "10.20.0.100:6443".into(),
        servers: vec![version(34)],
        settings: Default::default(),
    };
    Site::new(manifest, Some(fleet))
}

/// Returns the state of an up-to-date w1 after `change`.
fn state(manifest: &Manifest, change: &Value) -> State {
    let mut state = json!(State { boot: "new".into(), ..State::default() });
    let own =
        json!({ "node": "w1", "ca": Digest::of(b"ours"), "server": "https://10.20.0.100:6443", "has_expired": false });
    merge(&mut state, &json!({ "manifest": [manifest.cluster_id, manifest.digest], "name": "w1", "membership": own }));
    merge(&mut state, &json!({ "kubeadm": version(34), "kubelet": version(34) }));
    merge(&mut state, change);
    serde_json::from_value(state).unwrap()
}

#[test]
fn a_worker_gets_only_the_steps_that_it_lacks() {
    let (file, own) = (manifest(&[]), [node("w1", 21, Some("w1"))]);
    let network = json!({ "ports": [], "mtu": 1500, "dhcp": true, "addresses": [], "gateways": [] });
    for (nodes, change, expected) in [
        (&own[..], json!({}), "Ok([])"),
        (&[], json!({ "manifest": null, "name": null, "membership": null }), "Ok([Deliver, Join])"),
        (&own, json!({ "membership": { "has_expired": true } }), "Ok([Join])"),
        (&[], json!({}), "Ok([Reconnect])"),
        (&own, json!({ "membership": { "server": "https://10.20.0.99:6443" } }), "Ok([Reconnect])"),
        (&own, json!({ "membership": { "server": "https://127.0.0.1:8443" } }), "Ok([])"),
        (&own, json!({ "lacks_recovery_key": true }), "Ok([RecoveryKey])"),
        (&[node("w1.example.net", 21, None)], json!({ "membership": { "node": "w1.example.net" } }), "Ok([])"),
        // A new network waits for the drain, and a renamed worker for the removal of its Node.
        (&own, json!({ "manifest": null, "network": network }), "Ok([])"),
        (&[node("old", 21, Some("old"))], json!({ "membership": null }), "Ok([])"),
        (&own, json!({ "is_master": true }), "quorate wipe 10.20.0.21"),
        (&own, json!({ "membership": { "ca": Digest::of(b"theirs") } }), "a node of another cluster"),
    ] {
        let found = format!("{:?}", site(&file, nodes).steps(&file.workers[0], &state(&file, &change), 0));
        assert!(found.contains(expected), "{change}: {found}");
    }
}

#[test]
fn an_adopted_node_keeps_its_host_name() {
    let nodes = [node("node-1", 21, None)];
    for (name, is_admitted) in [("w1", false), ("node-1", true)] {
        let own = format!("name: w1, host: {{ name: {name} }},");
        let file = manifest(&[("name: w1,", &own), ("  api:", "  host: {}\n  api:")]);
        let state = state(&file, &json!({ "manifest": null, "name": null, "membership": { "node": "node-1" } }));
        let found = site(&file, &nodes).admit(&file.workers[0], &state);
        assert_eq!(found.is_ok(), is_admitted, "{found:?}");
        assert!(found.err().is_none_or(|it| it.to_string().contains("'host: { name: node-1 }'")));
    }
}

#[test]
fn a_worker_does_not_become_a_master_in_one_change() {
    let before = manifest(&[]);
    assert_eq!(check_roles(&before, &before), Ok(()));
    for edits in [[("name: w1", "name: w9"), ("name: m3", "name: w1")], [(".21,", ".29,"), (".13,", ".21,")]] {
        assert!(check_roles(&before, &manifest(&edits)).is_err(), "{edits:?}");
    }
}

#[test]
fn a_reboot_of_all_is_resumed_only_while_a_worker_is_due() {
    let file = manifest(&[]);
    for (boot, is_claimed, is_resumed) in [("new", false, true), ("old", true, true), ("old", false, false)] {
        let mut site = site(&file, &[node("w1", 21, Some("w1"))]);
        let claims = &mut site.fleet.as_mut().unwrap().claims;
        claims.reboots.insert("w1".into(), boot.into());
        claims.out.extend(is_claimed.then(|| ("w1".into(), Claim::default())));
        assert_eq!(site.unfinished_reboots().is_some(), is_resumed, "{boot} {is_claimed}");
    }
}

#[test]
fn a_dry_run_foresees_the_reboot_of_a_former_node() {
    let (file, own) = (manifest(&[]), [node("w1", 21, Some("w1"))]);
    for (nodes, change, expected) in [
        (&own[..], json!({ "was_node": true }), false),
        (&[], json!({ "membership": null }), false),
        (&[], json!({ "membership": null, "was_node": true }), true),
        (&[], json!({ "was_node": true }), true),
    ] {
        let (site, state, worker) = (site(&file, nodes), state(&file, &change), &file.workers[0]);
        assert_eq!(site.rejoins(worker, &state, &site.steps(worker, &state, 0).unwrap()), expected, "{change}");
    }
}

#[test]
fn only_a_node_that_was_listed_has_left() {
    let file = manifest(&[]);
    let mut master = node("m1", 11, Some("m1"));
    master.node.is_master = true;
    let nodes = [
        node("w1", 21, Some("w1")),
        node("w2", 99, Some("w2")),
        node("w3", 23, Some("w3")),
        node("w4", 24, None),
        master,
    ];
    assert_eq!(site(&file, &nodes).departed().map(|it| &it.name).collect::<Vec<_>>(), ["w2", "w3"]);
}

#[test]
fn a_join_needs_a_free_name_and_the_clusters_kubeadm() {
    let file = manifest(&[]);
    for (nodes, change, expected) in [
        (&[node("w1", 21, None)][..], json!({}), "Ok"),
        (&[node("w1", 99, None)], json!({}), "has another address"),
        (&[], json!({ "kubeadm": { "minor": 33 } }), "it has kubeadm v1.33.0"),
        (&[], json!({ "kubelet": null }), "it lacks kubeadm or kubelet"),
    ] {
        let found = format!("{:?}", site(&file, nodes).check_join(&file.workers[0], &state(&file, &change)));
        assert!(found.contains(expected), "{change}: {found}");
    }
}

#[test]
fn a_worker_reboots_only_for_what_the_command_allows() {
    let file = manifest(&[("  api:", "  image: { version: \"2\" }\n  api:")]);
    let (node, two) = (node("w1", 21, Some("w1")), file.image.clone().map(|it| it.version));
    let image = |runs| json!({ "image": { "runs": runs, "is_on_trial": false, "slot": "absent" } });
    let all = Goal { image: two.clone(), networks: true, kubelets: true, ..Goal::default() };
    let after = |boot: &str| Goal { reboots: [("w1".into(), boot.into())].into(), ..Goal::default() };
    for (goal, change, expected) in [
        (&all, json!({}), None),
        (&all, image("1"), two.map(Reason::Image)),
        (&all, image("3"), None),
        (&Goal::default(), image("1"), None),
        (&all, json!({ "kubelet": { "minor": 35 } }), Some(Reason::Kubelet(version(35)))),
        (&all, json!({ "has_rejoined": true }), Some(Reason::NewNode)),
        (&after("new"), json!({}), Some(Reason::Request)),
        (&after("old"), json!({}), None),
    ] {
        let site = site(&file, std::slice::from_ref(&node));
        assert_eq!(goal.reason(&site, &file.workers[0], &node, &state(&file, &change), false), expected, "{change}");
    }
}

#[test]
fn a_worker_returns_once_kubelet_is_ready_in_its_new_boot_and_the_image_is_blessed() {
    let (file, two) = (manifest(&[]), quorate_base::version::ImageVersion::parse("2"));
    let claim = Claim { boot: "old".into(), image: two.clone(), awaits_ready: true, ..Claim::default() };
    let image = |runs, is_on_trial| json!({ "image": { "runs": runs, "is_on_trial": is_on_trial, "slot": "ready" } });
    let (ready, mut unready) = (node("w1", 21, None), node("w1", 21, None));
    unready.node.is_ready = false;
    let mut tainted = ready.clone();
    let taint = json!({ "key": "node.kubernetes.io/not-ready", "effect": "NoSchedule" });
    tainted.marks.taints.push(serde_json::from_value(taint).unwrap());
    for (change, node, expected) in [
        (json!({ "boot": "old" }), &ready, Some(Move::Leave)),
        (image("2", true), &ready, None),
        (image("2", false), &unready, None),
        (image("2", false), &tainted, None),
        (image("2", false), &WorkerNode { boot: "old".into(), ..ready.clone() }, None),
        (image("2", false), &ready, Some(Move::Return)),
        (image("1", false), &ready, two.map(Move::FellBack)),
    ] {
        let found = next(&claim, Some(&state(&file, &change)), Some(node));
        assert_eq!(Some(found).filter(|it| !matches!(it, Move::Wait(_))), expected, "{change}");
    }
    assert!(matches!(next(&claim, None, Some(&ready)), Move::Wait(_)));
}

#[test]
fn kubeadm_runs_once_before_a_new_minor_kubelet_that_the_api_supports() {
    let file = manifest(&[]);
    let due =
        |next, change: Value| upgrade_before(version(next), Some(version(33)), &state(&file, &change), &[version(34)]);
    assert_eq!(due(33, json!({})), Ok(None));
    assert_eq!(due(34, json!({})), Ok(Some(version(34))));
    assert_eq!(due(34, json!({ "membership": { "configured_by": version(34) } })), Ok(None));
    assert!(due(35, json!({})).is_err());
}

#[test]
fn workers_get_an_image_only_after_a_master_is_back_with_it() {
    let two = quorate_base::version::ImageVersion::parse("2").unwrap();
    for (change, expected) in [
        (json!({}), "Ok"),
        (json!({ "image": { "here": { "runs": null } } }), "Ok"),
        (json!({ "image": null }), "Waiting"),
        (json!({ "turn": { "holder": "m1" } }), "Waiting"),
        (json!({ "image": { "here": { "runs": "1" } } }), "Waiting"),
        (json!({ "image": { "here": { "runs": "1" } }, "findings": [{ "code": "image-update-stopped" }] }), "Failed"),
    ] {
        let mut status = json!({ "etcd": { "state": "quorate" }, "image": { "here": { "runs": "2" } } });
        merge(&mut status, &change);
        let found = format!("{:?}", check_master("m1", &serde_json::from_value(status).unwrap(), &two));
        assert!(found.contains(expected), "{change}: {found}");
    }
}

#[test]
fn a_worker_is_wiped_only_once_it_is_neither_listed_nor_a_node() {
    use crate::remote::plan::wipe::{Target, permit_worker};
    let (listed, removed) = (manifest(&[]), manifest(&[("    - { name: w1", "    # ")]));
    let moved = manifest(&[("10.20.0.21", "10.20.0.31")]);
    let target =
        Target { in_force: Some(listed.clone()), addresses: vec![[10, 20, 0, 21].into()], ..Target::default() };
    let (own, other) = (listed.cluster_id.to_string(), "another".to_owned());
    for (cluster, file, nodes, expected) in [
        (&own, &removed, vec![], "Ok"),
        (&own, &removed, vec![node("w1", 21, None).node], "Err(Node"),
        (&own, &listed, vec![], "Err(ListedWorker"),
        (&own, &moved, vec![], "Err(ListedWorker"),
        (&other, &removed, vec![], "Err(Stranger"),
    ] {
        let found = format!("{:?}", permit_worker(&target, &(cluster.clone(), "w1".into()), file, &nodes));
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn only_a_requested_reboot_that_has_not_happened_is_abandoned() {
    let (before, after) = (State { boot: "old".into(), ..State::default() }, State::default());
    let claim = Claim { boot: "old".into(), is_requested: true, ..Claim::default() };
    let (later, needed) =
        (Claim { since: jiff::Timestamp::MAX, ..claim.clone() }, Claim { is_requested: false, ..claim.clone() });
    let (apply, reboot) = (Goal::default(), Goal { reboots: [("w1".into(), "old".into())].into(), ..Goal::default() });
    for (case, goal, claim, held, state, expected) in [
        ("abandoned", &apply, &claim, Some(&claim), Some(&before), true),
        ("resumed", &reboot, &claim, Some(&claim), Some(&before), false),
        ("for an image", &apply, &needed, Some(&needed), Some(&before), false),
        ("ended", &apply, &claim, None, Some(&before), false),
        ("claimed again", &apply, &claim, Some(&later), Some(&before), false),
        ("rebooting", &apply, &claim, Some(&claim), None, false),
        ("rebooted", &apply, &claim, Some(&claim), Some(&after), false),
    ] {
        assert_eq!(goal.abandons("w1", claim, held, state), expected, "{case}");
    }
}

#[test]
fn a_removal_stops_containers_only_on_the_nodes_own_host() {
    use super::removal::{Host, host_of};
    let (file, node) = (manifest(&[]), node("w1", 21, Some("w1")));
    for (change, expected) in [
        (json!({}), Host::Running),
        (json!({ "membership": null }), Host::Stopped),
        (json!({ "membership": null, "boot": "another" }), Host::Other),
        (json!({ "membership": { "node": "w2" } }), Host::Other),
        (json!({ "membership": { "ca": Digest::of(b"theirs") } }), Host::Other),
        (json!({ "is_master": true }), Host::Other),
    ] {
        assert_eq!(host_of(&site(&file, &[]), &node, &state(&file, &change)), expected, "{change}");
    }
}
