use super::*;
use serde_json::json;

const GENERATED: &str = "{ kind: ClusterConfiguration, controlPlaneEndpoint: '10.20.0.100:6443', etcd: { external: { endpoints: [ours] } } }";

fn read(text: &str) -> Input {
    let manifest = crate::manifest::parse::parse("", include_bytes!("../../../../spec/examples/three-masters.yaml"));
    let mut manifest = manifest.unwrap().manifest;
    (manifest.pod_ranges, manifest.service_ranges) = Default::default();
    Input::read(text, &manifest, &Settings::read(GENERATED).unwrap()).unwrap()
}

fn lines(input: &Input, weight: Weight) -> Vec<usize> {
    let mut all: Vec<_> = input.remarks.iter().filter(|it| it.weight == weight).map(|it| it.line.unwrap()).collect();
    all.sort_unstable();
    all
}

#[test]
fn an_older_file_that_agrees_with_the_manifest_is_taken_whole() {
    let input = read(
        "apiVersion: kubeadm.k8s.io/v1beta3\r
kind: InitConfiguration\r
bootstrapTokens: [{ ttl: 24h }]\r
localAPIEndpoint: { advertiseAddress: 10.20.0.11, bindPort: 6443 }\r
nodeRegistration:\r
  name: M1\r
  taints:\r
  kubeletExtraArgs:\r
    v: 2\r
    node-ip: 10.20.0.11\r
---
apiVersion: kubeadm.k8s.io/v1beta3
kind: ClusterConfiguration
controlPlaneEndpoint: 10.20.0.100
etcd: { local: { dataDir: /var/lib/etcd } }
networking: { podSubnet: 10.244.0.0/16 }
apiServer: { timeoutForControlPlane: 9m, extraArgs: { encryption-provider-config: /e.yaml } }
---
{ apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, maxPods: 200 }
",
    );
    assert_eq!((input.weight(), lines(&input, Weight::Note)), (Weight::Note, vec![3, 4, 6, 10, 15]), "{input:#?}");
    assert_eq!(input.settings.api_flag("encryption-provider-config"), Some("/e.yaml"));
    let init = input.settings.of(INIT);
    assert_eq!(init["nodeRegistration"], json!({ "kubeletExtraArgs": [{ "name": "v", "value": "2" }] }));
    assert_eq!(init["timeouts"]["controlPlaneComponentHealthCheck"], "9m");
    assert_eq!(input.settings.of(KUBELET)["maxPods"], 200);
}

#[test]
fn every_problem_comes_in_one_run_with_its_line() {
    let mut input = read(
        "apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: other:6443
etcd: { local: { extraArgs: [{ name: a, value: b }] } }
networking:
  podSubnet: 10.20.0.0/16
  serviceSubnet: 10.96.0.0
apiServer:
  certSANs: api.example.net
  extraArgs:
    - { name: anonymous-auth, value: 'false' }
    - { name: advertise-address, value: 10.20.0.100 }
scheduler: { extraArgs: { v: '2' } }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { bindPort: 443 }
nodeRegistration: { taint: [] }
---
kind: ClusetrConfiguration
",
    );
    assert_eq!(lines(&input, Weight::Refused), [3, 4, 6, 7, 9, 11, 12, 13, 17, 20], "{input:#?}");
    let said = r#"Kind:"JoinConfiguration"}: strict decoding error: unknown field "nodeRegistration.taint""#;
    assert_eq!((input.drop_unknown(said), input.drop_unknown(said)), (true, false));
    assert_eq!(lines(&input, Weight::Invalid), [18]);
}

#[test]
fn the_clusters_own_settings_are_accepted_bare_or_as_kubectl_prints_them() {
    for (copy, weight) in [("ours", Weight::Note), ("other", Weight::Refused)] {
        let bare = json!({
            "apiVersion": "kubeadm.k8s.io/v1beta4", "kind": CLUSTER,
            "apiServer": { "extraArgs": [{ "name": "event-ttl", "value": "2h" }] },
            "etcd": { "external": { "endpoints": ["ours"], "httpEndpoints": [copy] } },
        });
        let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "data": { CLUSTER: bare.to_string() } });
        for document in [json!({ "kind": "List", "items": [map] }), map, bare] {
            let input = read(&document.to_string());
            assert_eq!((input.weight(), input.settings.api_flag("event-ttl")), (weight, Some("2h")), "{input:#?}");
        }
    }
    assert_eq!(read("{ kind: ConfigMap, data: { Corefile: text } }").weight(), Weight::Refused);
}

#[test]
fn a_range_that_the_manifest_would_warn_of_gets_a_note() {
    let head = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nnetworking:";
    for (range, expected) in [("podSubnet: 10.96.0.0/16", "overlaps"), ("serviceSubnet: 172.16.0.0/30", "too small")] {
        let input = read(&format!("{head} {{ {range} }}"));
        assert!(
            matches!(&input.remarks[..], [it] if it.weight == Weight::Note && it.text.contains(expected)),
            "{input:?}"
        );
    }
}
