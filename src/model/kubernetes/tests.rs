use super::settings::Site;
use super::state::{Certificate, Renewer};
use super::*;
use serde_json::json;

fn v(minor: u16) -> Version {
    Version { minor, patch: 1 }
}

/// Returns m1 to m3 with these control planes. m2 holds the VIP.
fn masters(minors: [Option<u16>; 3]) -> Vec<Survey> {
    let master = |(number, minor): (u8, Option<u16>)| Survey {
        upgrading_to: None,
        name: format!("m{number}").parse().unwrap(),
        holds_vip: number == 2,
        etcd_has_cluster: minors != [None; 3],
        ca: minor.map(|_| Digest::of(b"ca")),
        control_plane: minor.map(v),
        kubeadm: v(34),
        kubelet: v(34),
        unfinished: Vec::new(),
        unhealthy: None,
    };
    (1..).zip(minors).map(master).collect()
}

fn names(masters: &[&Survey]) -> String {
    masters.iter().map(|master| master.name.as_str()).collect()
}

fn up(masters: &[Survey], has_keys: bool) -> String {
    let shown = |up: plan::Up<'_>| format!("{} {:?} {}", up.first.name, up.start, names(&up.joiners));
    plan::up(masters, has_keys).map_or_else(|error| error.to_string(), shown)
}

#[test]
fn up_initialises_only_an_empty_etcd_or_where_it_began() {
    let mut blank = masters([None; 3]);
    assert_eq!(up(&blank, false), "m2 Some(Init) m1m3");
    assert!(up(&blank, true).contains("restore etcd first"));
    blank[0].etcd_has_cluster = true;
    assert!(up(&blank, false).contains("--keys"));
    assert_eq!(up(&blank, true), "m2 Some(Restore) m1m3");
    let mut begun = masters([None, None, Some(34)]);
    assert_eq!(up(&begun, false), "m3 None m1m2");
    begun[2].unfinished = vec![Work::Init];
    assert_eq!(up(&begun, false), "m3 Some(Init) m1m2");
    begun[2].unfinished = vec![Work::Restore];
    assert!(up(&begun, false).contains("--keys"));
}

#[test]
fn up_refuses_another_ca_or_version() {
    let mut all = masters([Some(33), Some(33), None]);
    assert!(up(&all, false).contains("m3 has kubeadm v1.34.1"));
    all[0].ca = Some(Digest::of(b"other"));
    assert!(up(&all, false).contains("m2 and m1 differ"));
}

#[test]
fn an_upgrade_keeps_the_skew_and_resumes_at_the_interrupted_master() {
    let planned = |masters: &[Survey], kubelet, to| {
        let node = Node { name: "w".into(), kubelet, is_master: false, is_ready: true, addresses: Vec::new() };
        plan::upgrade(masters, &[node], v(to)).map_or_else(|error| error.to_string(), |left| names(&left))
    };
    let mut all = masters([Some(33), Some(33), Some(34)]);
    for (kubelet, to, expected) in [
        (Some(31), 34, "m1m2"),
        (Some(30), 34, "kubelet v1.30.1 on w"),
        (None, 34, "unknown version"),
        (Some(33), 35, "v1.34 first"),
        (Some(33), 33, "downgraded"),
    ] {
        assert!(planned(&all, kubelet.map(v), to).contains(expected), "{expected}");
    }
    all[2].unhealthy = Some("down".into());
    assert!(planned(&all, Some(v(33)), 34).contains("m3 is not healthy"));
    all[2].unfinished = vec![Work::Upgrade];
    assert_eq!(planned(&all, Some(v(33)), 34), "m3m1m2");
}

#[test]
fn an_upgrade_checks_all_masters_and_takes_a_backup_unless_it_resumes() {
    let mut all = masters([Some(34); 3]);
    let steps = |left: Vec<&Survey>| {
        format!("{:?}", plan::upgrade_steps(&left, 3, v(35))).replace("NodeName", "").replace(['"', '(', ')'], "")
    };
    assert_eq!(
        steps(all.iter().collect()),
        "[Prepare[m1, m2, m3], Backupm1, Replacem1, true, Replacem2, false, Replacem3, false]"
    );
    all[1].upgrading_to = Some(v(35));
    assert_eq!(steps(all[1..].iter().collect()), "[Prepare[m2], Replacem2, false, Prepare[m3], Replacem3, false]");
}

#[test]
fn a_roll_drains_for_another_or_unknown_minor_and_checks_every_api_server() {
    let drains = |next: Option<u16>| plan::drains(v(33), next.map(v), &[v(35), v(34)]).ok();
    assert_eq!(
        [Some(33), Some(34), None, Some(35), Some(31)].map(drains),
        [Some(false), Some(true), Some(true), None, None]
    );
    assert_eq!(Version::within("mirror:5000/kube-apiserver:v1.34.1-site.2@sha256:00"), Some(v(34)));
    assert_eq!(Version::within("kube-apiserver:latest"), None);
}

#[test]
fn a_master_renews_before_status_warns_and_kubelet_gets_time_to_rotate() {
    let day = |day: i64| jiff::Timestamp::from_second(day * 86_400).unwrap();
    let lasting =
        |days, renewed_by| Certificate { name: String::new(), renewed_by, issued_at: day(0), not_after: day(days) };
    for (days, due, warned) in [(365, 305, 335), (8, 4, 6)] {
        let it = lasting(days, Renewer::Kubeadm);
        assert_eq!((it.is_due(day(due - 1)), it.is_due(day(due)), it.warned_from()), (false, true, day(warned)));
    }
    assert!(lasting(10, Renewer::Kubelet).warned_from() > day(9));
    assert!(!lasting(10, Renewer::Administrator).is_due(day(11)));
}

fn settings(kind: &str, fields: &str) -> Result<Settings> {
    Settings::read(&format!(
        "\u{feff}---\r\napiVersion: kubeadm.k8s.io/v1beta4\r\nkind: {kind}Configuration\r\n{fields}\n---\n"
    ))
}

#[test]
fn init_and_join_get_both_addresses_and_keep_the_users_settings() {
    let mut manifest =
        crate::manifest::parse::parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
    let network = manifest.host.as_mut().unwrap().networks.get_mut(&manifest.voters[0].name).unwrap();
    network.addresses.push("fd00:20::11/64".parse().unwrap());
    let site = Site { manifest: &manifest, me: manifest.servers().next().unwrap(), generated: Settings::default() };
    let own = "patches: { directory: /p }\nnodeRegistration: { kubeletExtraArgs: [{ name: v, value: '2' }] }";
    let given = settings("Init", own).unwrap();
    let flags = json!([{ "name": "v", "value": "2" }, { "name": "node-ip", "value": "10.20.0.11,fd00:20::11" }]);
    for text in [site.init(&given, v(34), &[]), site.join(&given, "admin.conf", &[])] {
        assert_eq!(documents(&text).unwrap()[0]["nodeRegistration"]["kubeletExtraArgs"], flags);
        assert!(text.contains(r#""advertiseAddress":"10.20.0.11""#), "{text}");
    }
    for (address, port, is_own) in [("10.20.0.11", 6443, true), ("10.30.0.11", 6443, false), ("10.20.0.11", 443, false)]
    {
        let command = [format!("--advertise-address={address}"), format!("--secure-port={port}")];
        assert_eq!(site.is_endpoint_of(&json!({ "spec": { "containers": [{ "command": command }] } })), is_own);
    }
    assert_eq!(given.upgrade(v(35))["node"]["patches"]["directory"], "/p");
}

#[test]
fn pods_start_ahead_of_an_upgrade_with_its_patches_unless_it_leaves_work_out() {
    let stored = settings("Init", "patches: { directory: /p }").unwrap();
    for (own, is_first, patches) in [
        ("", true, Some("/p")),
        ("apply: { patches: { directory: /q } }", true, Some("/q")),
        ("apply: { patches: { directory: /q } }", false, Some("/p")),
        ("apply: { certificateRenewal: false }", true, None),
        ("node: { skipPhases: [control-plane] }", false, None),
        ("node: { dryRun: true }", false, None),
    ] {
        let given = stored.clone().with(&settings("Upgrade", own).unwrap());
        let after = stored.clone().after_upgrade(&given, Upgrade { to: v(35), is_first, is_uploaded: false });
        assert_eq!(after.as_ref().and_then(Settings::patches), patches, "{own}");
        assert!(after.is_none_or(|it| it.of(settings::CLUSTER)["kubernetesVersion"] == "v1.35.1"));
    }
}

#[test]
fn the_users_api_flags_replace_the_generated_ones() {
    let manifest =
        crate::manifest::parse::parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
    let flags = |list| settings("Cluster", &format!("apiServer: {{ extraArgs: [{list}] }}")).unwrap();
    let generated = flags("{ name: a, value: ours }, { name: b, value: ours }");
    let given = flags("{ name: a, value: theirs }, { name: bind-address, value: '::' }");
    let text = Site { manifest: &manifest, me: manifest.servers().next().unwrap(), generated }.init(&given, v(34), &[]);
    let all = documents(&text).unwrap();
    let values: Vec<_> = items(&all[1]["apiServer"]["extraArgs"]).map(|flag| flag["value"].as_str().unwrap()).collect();
    assert_eq!(values, ["theirs", "::", "ours"]);
}

#[test]
fn a_kubeconfig_keeps_other_clusters_and_replaces_only_its_own() {
    let add = |existing: &str, ca: &str, key: &str, name| {
        let issued = json!({ "clusters": [{ "cluster": { "certificate-authority-data": ca } }], "users": [{ "user": { "client-key-data": key } }] });
        kubeconfig::has(existing, &issued.to_string(), name, false)?;
        kubeconfig::merged(existing, &issued.to_string(), name, || true).map(|(text, _)| text)
    };
    let both = add(&add("", "A", "first", "no").unwrap(), "B", "second", "prod").unwrap();
    assert_eq!(document(&both).unwrap()["clusters"][0]["name"], "no");
    assert_eq!(add(&both, "B", "renewed", "prod").unwrap(), both.replace("second", "renewed"));
    let context = "kind: Config\ncontexts: [{ name: prod, context: { cluster: other } }]";
    for existing in [both.as_str(), context, "kind: Config\nusers: [{ name: prod-admin }]", "kind: Pod", "- 1"] {
        assert!(add(existing, "C", "third", "prod").is_err(), "{existing}");
    }
}

#[test]
fn a_kubeconfig_gets_a_new_server_only_if_quorate_wrote_the_old_one_and_the_new_one_works() {
    use kubeconfig::Kept;
    let add = |existing: &str, server: &str, works: bool| {
        let issued = json!({ "clusters": [{ "cluster": { "server": server } }], "users": [{ "user": {} }] });
        let (text, kept) = kubeconfig::merged(existing, &issued.to_string(), "prod", || works).unwrap();
        (kubeconfig::server(&text).unwrap(), kept, text)
    };
    let (_, _, first) = add("", "old", false);
    let (server, kept, still) = add(&first, "new", false);
    assert_eq!((server.as_str(), kept), ("old", Some(Kept::Working("old".into()))));
    assert_eq!(add(&still, "new", true).0, "new");
    let mut tunnel = document(&first).unwrap();
    tunnel["clusters"][0]["cluster"]["server"] = "tunnel".into();
    assert_eq!(add(&tunnel.to_string(), "new", true).1, Some(Kept::Own("tunnel".into())));
}

#[test]
fn only_a_hardened_cluster_gets_the_defaults_and_the_users_flags_win() {
    let manifest =
        crate::manifest::parse::parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
    let site = Site { manifest: &manifest, me: manifest.servers().next().unwrap(), generated: Settings::default() };
    let mut given = settings("Cluster", "apiServer: { extraArgs: [{ name: audit-log-maxage, value: '7' }] }").unwrap();
    assert_eq!(items(&site.cluster(&given, v(34))["apiServer"]["extraArgs"]).count(), 1);
    given.harden();
    let once = site.cluster(&given, v(34));
    let fields = pod::fields(&once);
    assert_eq!(fields["apiServer.extraArgs[audit-log-maxage].value"], "7");
    assert_eq!(fields["apiServer.extraArgs[encryption-provider-config].value"], hardening::ENCRYPTION);
    assert_eq!(fields["scheduler.extraArgs[profiling].value"], "false");
    // The cluster stores the result, and a later file that lacks these flags keeps them.
    given.0.insert(settings::CLUSTER.into(), once.clone());
    assert_eq!(site.cluster(&given, v(34)), once);
    let later = site.cluster(&change::wanted(&given, &settings("Cluster", "").unwrap()), v(34));
    assert_eq!(
        pod::differing(&fields, &pod::fields(&later)).collect::<Vec<_>>(),
        ["apiServer.extraArgs[audit-log-maxage].value"]
    );
}

#[test]
fn only_a_minor_version_beyond_the_labs_gets_a_warning() {
    let releases = include_str!("../../../tests/kube/cluster/version").split(['(', ' ', ')']);
    let newest = releases.filter_map(|word| word.parse::<Version>().ok()).max().unwrap();
    assert_eq!(Version { patch: 99, ..newest }.untested(), None);
    let next = Version { minor: newest.minor + 1, patch: 0 };
    assert!(next.untested().unwrap().contains(&next.to_string()));
}
