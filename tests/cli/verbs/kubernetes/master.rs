//! The steps of one master, below a folder and with stand-ins for the API server and kubeadm.

use crate::site::Site;
use quorate_model::manifest::parse::parse;
use serde_json::{Value, json};
use std::fs;

/// Runs its arguments beside the stand-in API server, in a network namespace of their own.
const BESIDE_API: &str = concat!(
    "unshare --map-root-user --net python3 -B '",
    env!("CARGO_MANIFEST_DIR"),
    "/tests/cli/verbs/kubernetes/api_server.py'"
);
const KUBEADM: &str = r#"#!/bin/sh
case $1 in version) echo v1.34.3 ;; kubeconfig) cat "$SITE/admin.conf" ;; esac
"#;
const API_SERVER: &str = "host/etc/kubernetes/manifests/kube-apiserver.yaml";

/// m1, with a control plane.
struct Master {
    site: Site,
    cluster: Value,
}

impl Master {
    fn new() -> Self {
        let site = Site::new();
        site.write("script", KUBEADM);
        site.run(
            r#"install script kubeadm; ln -s /bin/true systemctl; ssh-keygen -q -t ed25519 -N '' -f key; quorate sign --key key
            mkdir -p host/etc/kubernetes/manifests host/run/quorate host/var/lib/quorate/kubernetes host/usr/lib/quorate/trust
            echo "ops $(cat key.pub)" >host/usr/lib/quorate/trust/allowed_signers; echo m1 >host/etc/hostname
            install -Dt host/var/lib/quorate/manifests/1 manifest.yaml*; ln -s 1 host/var/lib/quorate/manifests/current
            openssl req -x509 -newkey ed25519 -nodes -keyout /dev/null -subj /CN=system:node:m1 -out host/kubelet.crt
            echo 'users: [{ user: { client-certificate: /kubelet.crt } }]' >host/etc/kubernetes/kubelet.conf
            openssl req -x509 -newkey ed25519 -nodes -keyout ca.key -subj /CN=kubernetes -out ca.crt
            openssl req -x509 -newkey ed25519 -nodes -keyout api.key -subj /CN=api -out api.crt -CA ca.crt -CAkey ca.key \
                -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:10.20.0.11,IP:10.20.0.12,IP:10.20.0.13,IP:10.20.0.100
            tee admin.conf >host/etc/kubernetes/admin.conf <<END
clusters: [{ cluster: { server: "https://10.20.0.100:6443", certificate-authority-data: $(base64 -w0 ca.crt) } }]
users: [{ user: { client-certificate-data: $(base64 -w0 api.crt), client-key-data: $(base64 -w0 api.key) } }]
END"#,
        );
        let pods = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"].map(|name| {
            let spec = json!({ "containers": [{ "name": name, "image": "image:v1.34.3" }] });
            site.write(&API_SERVER.replace("kube-apiserver", name), json!({ "spec": spec }));
            json!({ "spec": spec, "status": { "containerStatuses": [{ "ready": true }] } })
        });
        site.write("mirrors.json", json!({ "items": pods }));
        let manifest = parse("", &fs::read(site.0.path().join("manifest.yaml")).unwrap()).unwrap().manifest;
        Self { site, cluster: json!(manifest.cluster_id) }
    }

    fn has(&self, file: &str) -> bool {
        self.site.0.path().join(file).exists()
    }

    fn add_node(&self, address: &str) {
        let status =
            json!({ "addresses": [{ "address": address }], "conditions": [{ "type": "Ready", "status": "True" }] });
        self.site.write("node.json", json!({ "metadata": { "uid": "1" }, "status": status }));
    }

    /// Runs a step under the command `prefix`, and returns its output, which ends with the exit code.
    fn step(&self, prefix: &str, step: &Value) -> String {
        self.site.write("request", json!({ "cluster": self.cluster, "master": "m1", "settings": {}, "step": step }));
        self.site.run(&format!(
            "set +e; {BESIDE_API} {prefix} quorate kubernetes step --root host <request; printf 'exit %s' $?"
        ))
    }
}

#[test]
fn only_a_rejected_token_stops_an_api_server_and_a_blocked_request_for_one_does_not() {
    let cases = [
        ("blocks-kube-public blocks-kube-system", true),
        ("blocks-kube-public", true),
        ("blocks-kube-public rejects-tokens", false),
    ];
    let check = |work: &str, traits: &str, stays: bool| {
        let master = Master::new();
        master
            .site
            .run(&format!("touch {traits}; echo {{}} >host/var/lib/quorate/kubernetes/{}.json", work.to_lowercase()));
        let said = master.step("", &json!({ work: { "cluster": master.cluster, "files": {}, "settings": {} } }));
        let found = (said.ends_with("exit 0"), master.has(API_SERVER), !said.contains("rejects pods' tokens"));
        assert_eq!(found, (stays, stays, stays), "{work}, {traits}: {said}");
    };
    std::thread::scope(|scope| {
        for work in ["Restore", "Join"] {
            for (traits, stays) in cases {
                scope.spawn(move || check(work, traits, stays));
            }
        }
    });
}

#[test]
fn a_join_goes_on_if_another_master_has_just_created_the_kubelet_binding() {
    for (status, ending) in [("409", "exit 0"), ("403", "exit 8")] {
        let master = Master::new();
        master.site.write("binding-status", status);
        master.site.write("host/var/lib/quorate/kubernetes/join.json", "{}");
        let said = master.step("", &json!({ "Join": { "cluster": master.cluster, "files": {}, "settings": {} } }));
        assert!(said.ends_with(ending), "{status}: {said}");
    }
}

#[test]
fn a_drain_waits_for_the_pods_that_it_found_and_not_for_their_replacements() {
    let master = Master::new();
    master.add_node("127.0.0.13");
    let owners = json!([{ "controller": true, "kind": "ReplicaSet" }]);
    let pod =
        |name| json!({ "metadata": { "name": name, "namespace": "cni", "uid": name, "ownerReferences": owners } });
    // The first one's budget refuses until another pod has gone.
    master.site.write("pods.json", json!({ "items": [pod("stuck"), pod("worker")] }));
    let said = master.step("", &json!({ "Drain": "m3" }));
    assert!(said.ends_with("exit 0"), "{said}");
    assert_eq!(master.site.run("grep -o '[a-z]*/eviction' calls | xargs"), "stuck/eviction worker/eviction\n");
}

#[test]
fn a_deletion_counts_only_once_the_node_is_gone() {
    let (master, step) = (Master::new(), json!({ "RemoveNode": "m3" }));
    master.add_node("127.0.0.13");
    master.site.write("finalizer", "");
    let said = master.step("", &step);
    assert!(said.contains("check its finalizers") && said.ends_with("exit 8"), "{said}");
    master.site.run("rm finalizer");
    let said = master.step("", &step);
    assert!(said.ends_with("exit 0") && !master.has("node.json"), "{said}");
}

#[test]
fn a_node_goes_without_stopped_containers_only_if_nothing_on_the_link_has_its_address() {
    let master = Master::new();
    // A known neighbour that stays silent is what a firewall's drop looks like.
    let network = r#"PATH=$PATH:/usr/sbin; ip link add near type veth peer name far
        ip link set near up; ip link set far up; ip address add 192.0.2.1/24 dev near
        ip address add 2001:db8::1/64 dev near nodad; ip neighbour add 192.0.2.2 lladdr 02:00:00:00:00:02 dev near
        exec "$@""#;
    master.site.write("network", network);
    for (address, expected) in [
        ("192.0.2.1", "still answers"),
        ("192.0.2.2", "still answers"),
        ("198.51.100.1", "cannot tell"),
        ("192.0.2.3", "exit 0"),
        ("2001:db8::3", "exit 0"),
    ] {
        master.add_node(address);
        let said = master.step("sh -e network", &json!({ "RemoveNodeIfOff": "m3" }));
        assert!(said.contains(expected) && master.has("node.json") != (expected == "exit 0"), "{address}: {said}");
    }
}

#[test]
fn the_timer_marks_a_node_that_kubelet_has_registered_again() {
    let master = Master::new();
    master.add_node("127.0.0.11");
    master.site.write("starting", "");
    master.site.run(&format!("{BESIDE_API} quorate kubernetes tend --root host"));
    master.site.run("grep '^PATCH /api/v1/nodes/m1 .*control-plane.*NoSchedule' calls; test ! -e starting");
}
