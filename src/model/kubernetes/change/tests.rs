use super::*;
use crate::kubernetes::state::ClosedBy;
use crate::kubernetes::{drift, endpoint};
use crate::manifest::{Api, Manifest};

fn manifest() -> Manifest {
    let parsed = crate::manifest::parse::parse("", include_bytes!("../../../../spec/examples/three-masters.yaml"));
    Manifest { api: Some(Api { port: 6443, ..Api::default() }), ..parsed.unwrap().manifest }
}

fn stored(cluster: Value) -> Settings {
    Settings([(CLUSTER.into(), cluster)].into())
}

fn server(flags: &str) -> Value {
    json!({ "spec": { "containers": [{ "name": "kube-apiserver", "command": flags.split(' ').collect::<Vec<_>>() }] } })
}

#[test]
fn a_value_that_no_known_version_has_is_an_edit_by_hand() {
    let fields = |flags| pod::fields(&server(flags));
    let (mut found, stored, ahead) = (Difference::default(), fields("--a=1 --b=1"), fields("--c=1"));
    compare("api", &fields("--a=1 --b=2 --c=1 --d"), &fields("--a=2 --b=1 --e=1"), &[&stored, &ahead], &mut found)
        .unwrap();
    assert_eq!(found.lines, ["api: change --a from 1 to 2", "api: remove --c=1", "api: add --e=1"]);
    assert_eq!(found.lost, ["api: change --b from 2 to 1", "api: remove --d=true"]);
    let refusal = compare("api", &stored, &fields("--a=1 --b=1 --etcd-prefix=/x"), &[], &mut found).unwrap_err();
    assert!(refusal.to_string().contains("empty cluster"));
}

#[test]
fn a_file_replaces_the_components_sections_and_keeps_names_and_ranges() {
    let flags = |name| json!([{ "name": name, "value": "/in/pod/a.yaml" }]);
    let server = json!({ "certSANs": ["old"], "extraArgs": flags("a") });
    let old = stored(json!({ "networking": { "podSubnet": "x" }, "apiServer": server, "scheduler": server }));
    let volumes = json!([{ "hostPath": "/etc/kubernetes/own", "mountPath": "/in/pod" }]);
    let new = json!({ "certSANs": ["new"], "extraArgs": flags("b"), "extraVolumes": volumes });
    let wanted = wanted(&old, &stored(json!({ "apiServer": new })));
    assert_eq!((wanted.names(), wanted.api_flag("a")), (vec!["old".into(), "new".into()], None));
    assert_eq!(
        (&wanted.of(CLUSTER)["networking"]["podSubnet"], &wanted.of(CLUSTER)["scheduler"]),
        (&json!("x"), &json!({}))
    );
    assert_eq!(named_path(&wanted, "a.yaml".as_ref()), Some("/etc/kubernetes/own/a.yaml".into()));
}

#[test]
fn users_files_stay_in_etc_kubernetes_and_replace_none_of_kubeadms() {
    for good in ["pki/oidc-ca.crt", "scheduler.yaml", "own/ca.crt"] {
        assert_eq!(check_path(&Path::new("/etc/kubernetes").join(good)), Ok(()));
    }
    for bad in ["", "../passwd", "/etc/passwd", "manifests/a.yaml", "pki/ca.key", "pki//sa.pub", "admin.conf"] {
        assert!(check_path(&Path::new("/etc/kubernetes").join(bad)).is_err(), "{bad}");
    }
}

#[test]
fn a_new_address_replaces_only_the_old_one() {
    let (old, new) = ("10.0.0.1".parse().unwrap(), "fd00::2".parse().unwrap());
    let mut pod = json!(["--advertise-address=10.0.0.1", "10.0.0.1:6443", { "host": "10.0.0.1" }, "--other=10.0.0.11"]);
    pod::readdress(&mut pod, old, new);
    assert_eq!(
        pod,
        json!(["--advertise-address=fd00::2", "[fd00::2]:6443", { "host": "fd00::2" }, "--other=10.0.0.11"])
    );
    let flags = |address| format!("ARGS=\"--v=2 --node-ip={address}\"\n");
    assert_eq!(with_node_ip(&flags("10.0.0.1"), "10.0.0.2"), Some(flags("10.0.0.2")));
    assert_eq!(with_node_ip(&flags("10.0.0.1,fd00::1"), "10.0.0.1"), None);
    let replace = |server| endpoint::replacement(server, "vip:6443", Some((old, new)));
    assert_eq!(replace("https://10.0.0.1:6443").as_deref(), Some("https://[fd00::2]:6443"));
    assert_eq!(replace("https://10.0.0.100:6443").as_deref(), Some("https://vip:6443"));
    assert_eq!(
        ["https://[fd00::2]:6443", "https://127.0.0.1:6443", "https://VIP:6443"].map(replace),
        [None, None, None]
    );
}

#[test]
fn the_endpoint_follows_the_manifest_but_keeps_its_port_and_a_name_from_elsewhere() {
    let (mut manifest, at) = (manifest(), |endpoint| stored(json!({ "controlPlaneEndpoint": endpoint })));
    assert_eq!(endpoint::wanted(&manifest, &at("10.20.0.99:8443")), "10.20.0.100:8443");
    let mut named = at("api.example.net");
    assert_eq!(endpoint::wanted(&manifest, &named), "api.example.net:6443");
    let plain = manifest.clone();
    manifest.api.as_mut().unwrap().endpoint = Some("api.example.net".into());
    assert_eq!(endpoint::wanted(&manifest, &at("10.20.0.100:6443")), "api.example.net:6443");
    named.set_endpoint_name(&manifest);
    assert_eq!(endpoint::wanted(&plain, &named), "10.20.0.100:6443");
}

#[test]
fn drift_names_each_difference_and_the_command_that_closes_it() {
    let flags = json!([{ "name": "v", "value": "2" }]);
    let server_section = json!({ "certSANs": ["M2", "k8s"], "extraArgs": flags });
    let found = || drift::Found {
        pods: [(pod::API_SERVER, server("--advertise-address=10.20.0.11 --v=2"))].into(),
        names: Some(["10.20.0.100", "10.20.0.11", "m1", "k8s"].map(Into::into).into()),
        addresses: Vec::new(),
        can_sign: true,
        server: Some("https://10.20.0.100:6443".into()),
        stored: stored(json!({ "controlPlaneEndpoint": "10.20.0.100:6443", "apiServer": server_section })),
        is_ahead: false,
    };
    type Case = (fn(&mut Manifest, &mut drift::Found), &'static [(ClosedBy, bool)]);
    let cases: [Case; 9] = [
        (
            |it, found| (it.voters[0].address, found.addresses) = ([10, 9, 0, 1].into(), vec![[10, 20, 0, 11].into()]),
            &[(ClosedBy::Apply, false)],
        ),
        (|_, _| {}, &[]),
        (|it, _| it.voters[0].address = [10, 20, 0, 21].into(), &[(ClosedBy::Apply, true), (ClosedBy::Apply, false)]),
        (
            |it, _| it.vip.addresses = vec![[10, 20, 0, 200].into()],
            &[(ClosedBy::Apply, false), (ClosedBy::Apply, true)],
        ),
        (|it, _| it.vip.addresses.insert(0, [10, 20, 0, 200].into()), &[(ClosedBy::Apply, false); 2]),
        (|_, it| (it.names, it.can_sign) = (Some(Vec::new()), false), &[(ClosedBy::Hand, false)]),
        (|_, it| it.is_ahead = true, &[(ClosedBy::Configure, false)]),
        (
            |_, it| drop(it.pods.insert(pod::API_SERVER, server("--encryption-provider-config=/e"))),
            &[(ClosedBy::Configure, false), (ClosedBy::Configure, true)],
        ),
        (|it, _| it.api.as_mut().unwrap().hardened = true, &[(ClosedBy::Hand, false)]),
    ];
    for (change, expected) in cases {
        let (mut manifest, mut found) = (manifest(), found());
        change(&mut manifest, &mut found);
        let drift = drift::find(&manifest, &manifest.voters[0], &found);
        assert_eq!(drift.iter().map(|it| (it.closed_by, it.is_harmful)).collect::<Vec<_>>(), expected, "{drift:?}");
    }
}

#[test]
fn tokens_keep_an_audience_and_a_key() {
    let server = |flags: &str| {
        let flags = flags.replace("aud", "--api-audiences").replace("key", "--service-account-key-file");
        let command: Vec<_> = flags.split(' ').chain(["--service-account-issuer=own"]).collect();
        json!({ "spec": { "containers": [{ "command": command }] } })
    };
    for (old, new, is_safe) in [
        ("", "aud=vault", false),
        ("", "aud=vault aud=own", true),
        ("aud=own,vault", "aud=vault", false),
        ("aud=own,vault", "", true),
        ("aud=vault", "", false),
        ("key=a", "key=b", false),
        ("key=a", "key=b key=a", true),
    ] {
        assert_eq!(check_tokens(&server(old), &server(new)).is_ok(), is_safe, "{old} to {new}");
    }
}

#[test]
fn a_file_goes_to_the_innermost_mount() {
    let volumes = [("/etc/kubernetes", "/outer"), ("/etc/kubernetes/audit", "/inner")];
    let volumes = volumes.map(|(mount, host)| json!({ "mountPath": mount, "hostPath": host }));
    for (folder, expected) in [("pki", "/etc/kubernetes/pki/f"), ("audit", "/inner/f"), ("else", "/outer/else/f")] {
        let server =
            json!({ "extraArgs": [{ "value": format!("/etc/kubernetes/{folder}/f") }], "extraVolumes": volumes });
        let settings = Settings([(CLUSTER.into(), json!({ "apiServer": server }))].into());
        assert_eq!(named_path(&settings, "f".as_ref()), Some(expected.into()));
    }
}
