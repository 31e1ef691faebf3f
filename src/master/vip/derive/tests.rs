use super::*;
use quorate_vrrp::config::{Config, Fence};
use std::time::Duration;

#[test]
fn t8_d4_an_ipv6_vip_gets_a_link_local_address_in_front() {
    let addresses = |given: &[&str]| -> Vec<String> {
        let given: Vec<IpAddr> = given.iter().map(|address| address.parse().unwrap()).collect();
        with_link_local(&given, 51).iter().map(ToString::to_string).collect()
    };
    assert_eq!(addresses(&["10.9.0.100"]), ["10.9.0.100"]);
    assert_eq!(addresses(&["2001:db8::100"]), ["fe80::70:33", "2001:db8::100"]);
    assert_eq!(addresses(&["2001:db8::100", "10.9.0.100"]), ["10.9.0.100", "fe80::70:33", "2001:db8::100"]);
    assert_eq!(addresses(&["2001:db8::100", "fe80::1"]), ["fe80::1", "2001:db8::100"]);
}

#[test]
fn priorities_fall_with_the_order_and_unhealthy_ones_below_all_healthy_ones() {
    let manifest = sample(&["10.9.0.11", "10.9.0.12", "10.9.0.13"], manifest::Transport::Multicast);
    let routers: Vec<Router> =
        manifest.voters.iter().map(|master| config(&manifest, master, "eth0", None).routers.remove(0)).collect();
    let numbers: Vec<_> =
        routers.iter().map(|router| (router.priority, router.unhealthy_priority, router.healthy_from)).collect();
    assert_eq!(numbers, [(254, 238, 252), (253, 237, 252), (252, 236, 252)]);
}

#[test]
fn a_probe_has_one_name_in_the_manifest_and_in_the_daemon() {
    let mut manifest = sample(&["10.9.0.11"], manifest::Transport::Multicast);
    let target = [
        ProbeTarget::Tcp("127.0.0.1:6443".into()),
        ProbeTarget::Http("http://127.0.0.1:8080/healthz".into()),
        ProbeTarget::Https("https://[::1]:6443/livez".into()),
    ];
    let probe =
        |target| manifest::Probe { target, expect: Vec::new(), interval: Duration::from_secs(1), fall: 3, rise: 2 };
    manifest.health = target.into_iter().map(probe).collect();
    let probes = config(&manifest, &manifest.voters[0], "eth0", None).probes;
    let names: Vec<_> = probes.iter().map(|probe| probe.target.to_string()).collect();
    assert_eq!(names, manifest.health.iter().map(|probe| probe.target.to_string()).collect::<Vec<_>>());
    assert_eq!(names, ["tcp://127.0.0.1:6443", "http://127.0.0.1:8080/healthz", "https://[::1]:6443/livez"]);
}

#[test]
fn the_etcd_member_is_probed_at_the_pace_of_the_api_server_and_only_beside_one() {
    let example =
        include_str!("../../../../spec/examples/three-masters.yaml").replace("interval: 1s", "interval: 400ms");
    let added = |text: &str| {
        let manifest = manifest::parse::parse("manifest.yaml", text.as_bytes()).unwrap().manifest;
        etcd_probe(&manifest, "http://127.0.0.1:2381").map(|probe| (probe.target.to_string(), probe.interval_ms))
    };
    let etcd = Some(("http://127.0.0.1:2381/livez?exclude=serializable_read".to_owned(), 400));
    assert_eq!(added(&example), etcd);
    let other_port = example.replace(":6443/", ":7443/");
    assert_eq!(added(&other_port), None);
    assert_eq!(added(&other_port.replace("\nspec:\n", "\nspec:\n  api: { port: 7443 }\n")), etcd);
}

#[test]
fn without_a_probe_the_vip_still_watches_etcd_and_only_a_new_cluster_is_unsealed() {
    let mut manifest = sample(&["10.9.0.11", "10.9.0.12", "10.9.0.13"], manifest::Transport::Multicast);
    manifest.health.clear();
    for (phase, sealed) in [(EtcdPhase::Genesis, false), (EtcdPhase::Formed { cluster_id: 7 }, true)] {
        manifest.etcd = phase;
        let mut config = config(&manifest, &manifest.voters[0], "eth0", None);
        watch_etcd(&mut config, &manifest, "http://127.0.0.1:2381");
        let config = Config::parse(&config.render()).unwrap();
        assert_eq!(config.routers[0].rules(Fence::Lease).sealed, sealed);
        assert_eq!(config.etcd_probe().unwrap().target.to_string(), "http://127.0.0.1:2381");
        assert_eq!(
            (config.all_probes(), &config.routers[0].api),
            (Vec::new(), &None),
            "a restart of etcd moves nothing"
        );
    }
}

#[test]
fn a_new_generation_makes_only_the_cluster_that_it_names_later() {
    let first = sample(&["10.9.0.11"], manifest::Transport::Multicast);
    let formed = |generation, cluster_id| Manifest {
        generation: quorate_base::ident::Generation(generation),
        etcd: EtcdPhase::Formed { cluster_id },
        ..first.clone()
    };
    let (old, before) = (incarnation(7, &[], &formed(2, 7)), [formed(2, 7)]);
    assert!(!incarnation(7, &before, &formed(3, 7)).succeeds(&old), "an ordinary change");
    assert!(incarnation(8, &before, &formed(3, 8)).succeeds(&old));
    assert_eq!(incarnation(7, &before, &formed(3, 8)), old);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it runs a line of the packages' scripts")]
fn a_downgrade_of_the_packages_takes_the_keys_out_that_earlier_releases_refuse() {
    let manifest = sample(&["10.9.0.11", "10.9.0.12", "10.9.0.13"], manifest::Transport::Multicast);
    let earlier = config(&manifest, &manifest.voters[0], "eth0", None);
    let mut current = earlier.clone();
    watch_etcd(&mut current, &manifest, "http://127.0.0.1:2381");
    current.routers[0].incarnation = Some(incarnation(7, &[], &manifest));
    let file = tempfile::NamedTempFile::new().unwrap();
    for script in
        [include_str!("../../../../dist/debian/quorate-master/postrm"), include_str!("../../../../dist/quorate.spec")]
    {
        std::fs::write(&file, current.render()).unwrap();
        let line = script.lines().find(|line| line.contains("incarnation")).unwrap();
        std::process::Command::new("sh").args(["-c", line]).env("config", file.path()).status().unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), earlier.render());
    }
}

#[test]
fn what_a_migration_needs_is_taken_from_the_manifest() {
    let mut manifest = sample(&["10.9.0.11", "10.9.0.12"], manifest::Transport::Multicast);
    manifest.vrrp.checksum = VrrpChecksum::PseudoHeader;
    manifest.vrrp.version = VrrpVersion::V2;
    manifest.vrrp.preempt = true;
    manifest.vrrp.preempt_delay = std::time::Duration::from_secs(30);
    let router = config(&manifest, &manifest.voters[0], "eth0", None).routers.remove(0);
    let taken = (router.checksum, router.version, router.preempt);
    assert_eq!(taken, (ChecksumForm::PseudoHeader, Version::V2, Preempt::AfterMs(30_000)));
}

#[test]
fn unicast_is_from_the_masters_own_address_to_the_other_masters() {
    let manifest = sample(&["10.9.0.11", "10.9.0.12", "10.9.0.13"], manifest::Transport::Unicast);
    let config = config(&manifest, &manifest.voters[1], "eth0", None);
    let peers = vec!["10.9.0.11".parse().unwrap(), "10.9.0.13".parse().unwrap()];
    let source = Some("10.9.0.12".parse().unwrap());
    assert_eq!(config.routers[0].transport, Transport::Unicast { source, peers });
}

#[test]
fn every_derived_configuration_is_valid_and_reads_back() {
    for transport in [manifest::Transport::Multicast, manifest::Transport::Unicast] {
        for masters in [1, 3, 5, 7] {
            let addresses: Vec<String> = (0..masters).map(|host| format!("10.9.0.{}", 11 + host)).collect();
            let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
            let manifest = sample(&addresses, transport);
            if masters == 1 && transport == manifest::Transport::Unicast {
                continue;
            }
            for master in &manifest.voters {
                let config = config(&manifest, master, "eth0", None);
                assert_eq!(Config::parse(&config.render()).unwrap(), config);
            }
        }
    }
}

/// Returns a manifest of a dual-stack VIP for masters at these addresses.
fn sample(masters: &[&str], transport: manifest::Transport) -> Manifest {
    let masters = masters.iter().enumerate().map(|(at, address)| Master {
        role: Default::default(),
        name: format!("m{}", at + 1).parse().unwrap(),
        address: address.parse().unwrap(),
        identity: manifest::Identity::default(),
        interface: None,
    });
    Manifest {
        name: "prod-east".parse().unwrap(),
        cluster_id: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
        generation: quorate_base::ident::Generation(1),
        digest: quorate_base::ident::Digest::of(b""),
        issued_at: jiff::Timestamp::UNIX_EPOCH,
        expires_at: None,
        supersedes: None,
        stands_in_for: None,
        min_image_version: None,
        image: None,
        environment: manifest::Environment::Test,
        vip: manifest::Vip {
            addresses: vec!["10.9.0.100".parse().unwrap(), "2001:db8::100".parse().unwrap()],
            interface: "eth0".parse().unwrap(),
            detect_conflicts: true,
        },
        voters: masters.collect(),
        vrrp: manifest::Vrrp {
            router_id: quorate_base::ident::Vrid::try_from(51).unwrap(),
            advertise_interval_cs: 10,
            transport,
            preempt: false,
            preempt_delay: std::time::Duration::ZERO,
            version: VrrpVersion::V3,
            checksum: VrrpChecksum::MessageOnly,
            password: None,
        },
        api: None,
        routers: Vec::new(),
        migration: None,
        pod_ranges: Vec::new(),
        service_ranges: Vec::new(),
        health: vec![manifest::Probe {
            target: ProbeTarget::Tcp("127.0.0.1:2379".into()),
            expect: Vec::new(),
            interval: std::time::Duration::from_secs(1),
            fall: 3,
            rise: 2,
        }],
        etcd: manifest::EtcdPhase::Genesis,
        follows: None,
        settings: manifest::settings::EtcdSettings::default(),
        firewall: None,
        backup: manifest::Backup::default(),
        host: None,
        workers: Vec::new(),
        peer_sync: false,
        acknowledged: Default::default(),
        ca: None,
        renewal: None,
        trust: Vec::new(),
    }
}
