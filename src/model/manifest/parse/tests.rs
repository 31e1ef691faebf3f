use super::*;
use proptest::prelude::*;

/// The manifest of design, from which each test departs in one place.
pub(crate) const VALID: &str = include_str!("../../../../spec/examples/three-masters.yaml");

fn parsed(text: &str) -> Parsed {
    parse("manifest.yaml", text.as_bytes()).unwrap_or_else(|findings| panic!("{findings}"))
}

#[test]
fn the_example_says_what_it_means() {
    let manifest = parsed(VALID).manifest;
    assert_eq!(manifest.name.as_str(), "prod-east");
    assert_eq!(manifest.generation, Generation(1));
    assert_eq!(manifest.digest, Digest::of(VALID.as_bytes()));
    assert_eq!(manifest.environment, Environment::Production);
    assert_eq!(manifest.vip.addresses, ["10.20.0.100".parse::<std::net::IpAddr>().unwrap()]);
    assert_eq!(manifest.voters.len(), 3);
    assert_eq!(manifest.voters[1].identity.mac, "52:54:00:00:00:02".parse().ok());
    assert_eq!(manifest.vrrp.router_id.octet(), 51);
    assert_eq!(manifest.vrrp.advertise_interval_cs, 10);
    assert_eq!(manifest.etcd, EtcdPhase::Genesis);
    assert_eq!(manifest.health[0].target, ProbeTarget::Https("https://127.0.0.1:6443/livez".into()));
}

#[test]
fn what_is_left_out_has_its_documented_default() {
    let without = |from: &str, to: &str| {
        let start = VALID.find(from).unwrap();
        let end = VALID[start..].find(to).map_or(VALID.len(), |at| start + at);
        format!("{}{}", &VALID[..start], &VALID[end..])
    };
    let manifest = parsed(&without("  vrrp:", "  etcd:")).manifest;
    assert_eq!(manifest.vrrp.advertise_interval_cs, ADVERTISE_INTERVAL_CS);
    assert_eq!(manifest.vrrp.transport, Transport::Multicast);
    assert!(!manifest.vrrp.preempt);
    assert_eq!(manifest.vrrp.router_id, derived_router_id(&manifest.cluster_id));
    assert!(manifest.health.is_empty());
}

#[test]
fn a_fault_in_the_text_ends_reading_and_everything_else_is_reported_at_once() {
    let findings = parse("m", b"a: [1").unwrap_err();
    assert_eq!(findings.list().len(), 1);
    let text = VALID.replace("generation: 1", "generation: 0").replace("routerId: 51", "routerId: 256");
    let findings = parse("m", text.as_bytes()).unwrap_err();
    let rules: Vec<&str> = findings.list().iter().map(|finding| finding.rule).collect();
    assert_eq!(rules, ["out-of-bounds", "out-of-bounds"]);
}

proptest! {
    /// Whatever the bytes: no panic, and a refusal always says why.
    #[test]
    fn arbitrary_bytes_are_refused_with_a_reason(bytes in proptest::collection::vec(any::<u8>(), 0..512)) {
        if let Err(findings) = parse("m", &bytes) {
            prop_assert!(matches!(findings.heaviest(), Some(Weight::Invalid | Weight::Unsafe)));
            let _ = findings.render(crate::yaml::finding::Look::Plain);
        }
    }

    /// The same for manifests with damage in one place, which reach much further into the checks.
    #[test]
    fn a_damaged_manifest_is_read_or_refused_with_a_reason(
        at in 0..VALID.len(), length in 0usize..40, with in "[ -~\n]{0,20}"
    ) {
        let end = (at + length).min(VALID.len());
        prop_assume!(VALID.is_char_boundary(at) && VALID.is_char_boundary(end));
        let text = format!("{}{with}{}", &VALID[..at], &VALID[end..]);
        match parse("m", text.as_bytes()) {
            Ok(parsed) => prop_assert!(parsed.warnings.list().iter().all(|one| one.weight == Weight::Warning)),
            Err(findings) => {
                prop_assert!(matches!(findings.heaviest(), Some(Weight::Invalid | Weight::Unsafe)), "{findings}");
                let _ = findings.render(crate::yaml::finding::Look::Plain);
                let _ = findings.to_json();
            }
        }
    }
}

/// Every shape that once cost more than its size, at the size that is just allowed. The bound is generous: it tells a
/// quadratic from a linear one, not a fast machine from a slow one.
#[test]
fn a_manifest_of_the_largest_size_is_judged_in_bounded_work() {
    let head = include_str!("../../../../spec/examples/three-masters.yaml");
    let fill = |line: &dyn Fn(usize) -> String, most: usize| -> String {
        (0..most)
            .map(line)
            .scan(0, |size, line| {
                *size += line.len();
                (*size < MOST_BYTES - head.len() - 100).then_some(line)
            })
            .collect()
    };
    let shapes = [
        ("unknown keys", format!("{head}{}", fill(&|at| format!("k{at}: 1\n"), 2_300))),
        ("long unknown keys", format!("{head}{}", fill(&|at| format!("{at}{}: 1\n", "k".repeat(1_000)), 2_000))),
        ("repeated keys", format!("{head}{}", fill(&|_| "kind: ClusterManifest\n".to_owned(), 2_300))),
        ("one long value", head.replace("prod-east", &"x".repeat(MOST_BYTES - head.len() - 100))),
        (
            "one long word",
            head.replace("phase: genesis", &format!("phase: {}", "g".repeat(MOST_BYTES - head.len() - 100))),
        ),
        (
            "masters",
            head.replace(
                "  masters:\n",
                &format!("  masters:\n{}", fill(&|_| "    - { name: X, address: 1 }\n".to_owned(), 900)),
            ),
        ),
        (
            "addresses",
            head.replace("addresses: [", &format!("addresses: [{}", fill(&|_| "10.244.0.1, ".to_owned(), 4_500))),
        ),
        ("ranges", format!("{head}  networks: {{ pods: [{}] }}\n", fill(&|_| "10.20.0.0/16, ".to_owned(), 4_500))),
        ("blank lines", format!("{}{head}", "\n".repeat(MOST_BYTES - head.len() - 100))),
        ("one long line of brackets", "[".repeat(MOST_BYTES)),
        ("one long comment", format!("{head}# {}", "x".repeat(MOST_BYTES - head.len() - 100))),
        ("quotes", format!("{head}x: \"{}\"", "\\n".repeat((MOST_BYTES - head.len() - 100) / 2))),
        ("many lines in one text", format!("{head}x: {}", "a\n  ".repeat((MOST_BYTES - head.len() - 100) / 4))),
        ("colons", format!("{head}x: {}", "a: ".repeat((MOST_BYTES - head.len() - 100) / 3))),
    ];
    for (what, text) in shapes {
        #[expect(clippy::disallowed_methods, reason = "how long it takes is the question")]
        let began = std::time::Instant::now();
        if let Err(findings) = parse("manifest.yaml", text.as_bytes()) {
            let shown = findings.to_string().len() + findings.to_json().to_string().len();
            let drawn = findings.render(crate::yaml::finding::Look::Plain).len();
            println!("{what}: {} findings, {shown} and {drawn} bytes", findings.list().len());
        }
        let took = began.elapsed();
        println!("{what}: {took:?}");
        assert!(took < std::time::Duration::from_secs(20), "{what}: {took:?}");
    }
}

#[test]
fn a_rule_that_came_later_takes_down_nothing_that_is_in_force() {
    let text = include_str!("../../../../spec/examples/three-masters.yaml").replace("interface: eth0", "interface: lo");
    assert!(parse("manifest.yaml", text.as_bytes()).is_err());
    for loopback in ["\"lo:1\"", "\"00:00:00:00:00:00\""] {
        assert!(
            parse("manifest.yaml", text.replace("interface: lo", &format!("interface: {loopback}")).as_bytes())
                .is_err()
        );
    }
    let kept = parse_in_force("manifest.yaml", text.as_bytes()).unwrap();
    assert_eq!(kept.warnings.list().iter().map(|finding| finding.rule).collect::<Vec<_>>(), ["loopback-interface"]);
}

/// Likely mistakes: warned of at the desk and not repeated by hosts.
#[test]
fn what_is_most_likely_a_mistake_is_said_at_the_desk() {
    let example = include_str!("../../../../spec/examples/three-masters.yaml");
    let advised = |from: &str, to: &str| -> Vec<&'static str> {
        assert!(example.contains(from), "{from}");
        let parsed =
            parse("manifest.yaml", example.replace(from, to).as_bytes()).unwrap_or_else(|error| panic!("{error}"));
        parsed
            .advice
            .list()
            .iter()
            .map(|finding| finding.rule)
            .filter(|rule| !["example-cluster-id", "no-ca"].contains(rule))
            .collect()
    };
    assert_eq!(advised("m1", "m1"), Vec::<&str>::new());
    for vip in ["10.30.0.100", "192.168.1.100", "10.20.1.100"] {
        assert_eq!(advised("10.20.0.100", vip), ["vip-outside"], "{vip}");
    }
    for (vip, count) in [("fd00::1:0:12", 1), ("fd00::1:12", 0)] {
        let ipv6 = example.replace("10.20.0.100", vip).replace("10.20.0.", "fd00::");
        assert_eq!(advised(example, &ipv6), ["vip-shares-group"][..count], "{vip}");
    }
    assert_eq!(advised("10.20.0.100", "10.20.0.0"), ["edge-address"]);
    assert_eq!(advised("10.20.0.100", "10.20.0.255"), ["edge-address"]);
    assert_eq!(advised("10.20.0.12", "10.21.0.12"), ["other-network"]);
    assert_eq!(
        advised("[10.20.0.100]", "[10.20.0.100, \"fd00:20::\"]"),
        ["edge-address"],
        "the routers' anycast address"
    );
    for link in ["eth0:1", "52-54-00-12-34-56", "5254.0012.3456", "\"01:00:5e:00:00:12\""] {
        assert_eq!(advised("interface: eth0", &format!("interface: {link}")), ["unlikely-interface"], "{link}");
    }
    for link in ["\"52:54:00:12:34:56\"", "eth0.100", "enx525400123456", "525400123456", "br-lan"] {
        assert_eq!(advised("interface: eth0", &format!("interface: {link}")), Vec::<&str>::new(), "{link}");
    }
    let probe = "https: \"https://127.0.0.1:6443/livez\"";
    assert_eq!(advised(probe, "tcp: \"10.20.0.1:53\""), ["probe-elsewhere"]);
    for own in ["[::1]", "0.0.0.0", "127.0.0.2"] {
        assert_eq!(advised(probe, &format!("tcp: \"{own}:2379\"")), Vec::<&str>::new(), "{own}");
        // The port of the API server, of which the kernel answers for one that is stopped.
        assert_eq!(advised(probe, &format!("tcp: \"{own}:6443\"")), ["probe-by-connection"], "{own}");
    }
    let before = format!("health:\n    - {{ {probe}");
    let elsewhere = |asked: u16| format!("api: {{ port: 7443 }}\n  health:\n    - {{ tcp: \"127.0.0.1:{asked}\"");
    assert_eq!(advised(&before, &elsewhere(7443)), ["probe-by-connection"]);
    assert_eq!(advised(&before, &elsewhere(6443)), ["api-without-probe"]);
    assert_eq!(advised("health:", "api: { port: 7443 }\n  health:"), ["probe-other-port"]);
    assert_eq!(advised("health:", "api: { port: 6443 }\n  health:"), Vec::<&str>::new());
    let parsed = parse("manifest.yaml", example.as_bytes()).unwrap();
    assert!(parsed.advice.list().iter().any(|finding| finding.rule == "example-cluster-id"));
    for copied in [
        "00000000-0000-0000-0000-000000000000",
        "12345678-1234-1234-1234-123456789012",
        "550e8400-e29b-41d4-a716-446655440000",
        "6ba7b810-9dad-11d1-80b4-00c04fd430c8",
        "91a4f3d6-5d0e-4b8e-9a3f-6f2f7a1d9c10",
    ] {
        let text = example.replace("3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10", copied);
        let parsed = parse("manifest.yaml", text.as_bytes()).unwrap();
        assert!(parsed.advice.list().iter().any(|finding| finding.rule == "example-cluster-id"), "{copied}");
    }
    let own = example.replace("3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10", "a3f0c6a5-11d5-4c0b-8d52-0a4e7b6c9f31");
    let pinned = format!("{own}  pki: {{ ca: \"sha256:{}\" }}\n", "a".repeat(64));
    let parsed = parse("manifest.yaml", pinned.as_bytes()).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(parsed.advice.list(), []);
}

#[test]
fn an_api_server_that_is_named_is_probed_unless_probes_are_written() {
    let example = include_str!("../../../../spec/examples/three-masters.yaml");
    let probes = "  health:\n    - { https: \"https://127.0.0.1:6443/livez\", interval: 1s, fall: 3, rise: 2 }\n";
    assert!(example.contains(probes));
    let of = |health: &str, api: &str| {
        let text = example.replace(probes, &format!("{health}{api}"));
        parse("manifest.yaml", text.as_bytes()).unwrap_or_else(|error| panic!("{error}")).manifest
    };
    let targets =
        |manifest: &Manifest| manifest.health.iter().map(|probe| probe.target.to_string()).collect::<Vec<_>>();
    let named = of("", "  api: { port: 7443, user: kube-apiserver }\n");
    assert_eq!(named.api, Some(Api { port: 7443, user: "kube-apiserver".into(), ..Api::default() }));
    assert_eq!(targets(&named), ["https://127.0.0.1:7443/livez"]);
    assert_eq!(named.health[0], Probe { target: named.health[0].target.clone(), ..of(probes, "").health[0].clone() });
    assert_eq!(of("", "  api: {}\n").api, Some(Api { port: 6443, user: "root".into(), ..Api::default() }));
    // The second address of each range of services, wherever in it the range is written.
    let ranges = "  networks: { services: [10.96.0.0/12, \"fd00:96::5/112\"] }\n";
    let served = of("", &format!("  api: {{ serving: true }}\n{ranges}")).api.unwrap().serving.unwrap();
    assert_eq!(served, ["10.96.0.1".parse::<std::net::IpAddr>().unwrap(), "fd00:96::1".parse().unwrap()]);
    assert_eq!(of("", &format!("  api: {{ serving: false }}\n{ranges}")).api.unwrap().serving, None);
    // What is written counts, also that there is none; without 'api' nothing is as it was not before.
    assert_eq!(targets(&of(probes, "  api: { port: 7443 }\n")), ["https://127.0.0.1:6443/livez"]);
    assert_eq!(targets(&of("  health: []\n", "  api: {}\n")), [""; 0]);
    assert_eq!((of("", "").api, targets(&of("", ""))), (None, Vec::new()));
    for bad in [
        "{ port: 0 }",
        "{ port: 65536 }",
        "{ user: \"0\" }",
        "{ user: \"a b\" }",
        "{ user: \"../x\" }",
        "{ name: x }",
        "{ serving: true }",
        "{ serving: 1 }",
    ] {
        let text = example.replace(probes, &format!("  api: {bad}\n"));
        assert!(parse("manifest.yaml", text.as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn a_manifest_takes_a_thousand_workers_and_no_more() {
    let entry = |number: usize| {
        let (address, labels) = (format!("10.30.{}.{}", number / 200, number % 200 + 1), "{ a: b, c: d, e: f, g: h }");
        format!(
            "    - {{ name: n{number}, address: {address}, identity: {{ hostname: n{number} }}, labels: {labels} }}\n"
        )
    };
    let with = |count: usize| {
        let entries = format!("  workers:\n{}", (2..count).map(entry).collect::<String>());
        parse("", include_str!("../../../../spec/examples/workers.yaml").replace("  workers:\n", &entries).as_bytes())
    };
    assert_eq!(with(1000).unwrap().manifest.workers.len(), 1000);
    assert!(with(1001).unwrap_err().to_string().contains("at most 1000"));
}

#[test]
fn the_workers_share_at_most_a_hundred_labels() {
    let with = |count: usize| {
        let labels: Vec<_> = (0..count).map(|number| format!("key{number}: a")).collect();
        let example = include_str!("../../../../spec/examples/workers.yaml");
        parse("", example.replace("topology.kubernetes.io/zone: east", &labels.join(", ")).as_bytes())
    };
    assert!(with(100).is_ok() && with(101).unwrap_err().to_string().contains("at most 100"));
}

#[test]
fn no_masters_seed_replaces_that_of_the_workers() {
    let text = include_str!("../../../../spec/examples/workers.yaml").replace("name: m1", "name: workers");
    assert!(parse("", text.as_bytes()).unwrap_err().to_string().contains("the workers' seed"));
}

#[test]
fn a_workers_own_settings_come_before_the_shared_ones() {
    let host = "  host: { dns: [10.20.0.1], network: { prefixLength: 24 } }\n  workerDefaults:\n    network: { prefixLength: 16 }\n    taints: [gpu=no:NoSchedule]";
    let own = "labels: { topology.kubernetes.io/zone: west }\n      configureNetwork: false";
    let manifest = crate::kubernetes::workers::testing::manifest(&[
        ("  workerDefaults:", host),
        ("labels: { gpu: \"true\" }", own),
    ]);
    let workers = &manifest.workers;
    assert_eq!([0, 1].map(|at| manifest.as_seen_by(&workers[at]).host.unwrap().dns.len()), [1, 0]);
    let shown = |it: &Worker| {
        let network = it.network.as_ref().map(|network| network.addresses[0].to_string());
        format!("{network:?} {:?} {}", it.marks.labels.values(), crate::manifest::host::joined(&it.marks.taints, ","))
    };
    assert_eq!(shown(&workers[0]), r#"Some("10.20.0.21/16") ["east"] gpu=no:NoSchedule"#);
    assert_eq!(shown(&workers[1]), r#"None ["west"] gpu=true:NoSchedule"#);
}
