use super::*;
use quorate_base::plan::Hold;
use quorate_model::manifest::scalar::Cidr;
use quorate_vrrp::state::FirewallState;

fn at(last: &[u8]) -> BTreeSet<IpAddr> {
    last.iter().map(|last| IpAddr::from([10, 0, 0, *last])).collect()
}

fn network(text: &str) -> Cidr {
    let (address, prefix) = text.split_once('/').unwrap();
    Cidr { address: address.parse().unwrap(), prefix: prefix.parse().unwrap() }
}

fn from_own() -> BTreeMap<IpAddr, IpAddr> {
    [([10, 0, 0, 2].into(), [10, 0, 0, 1].into())].into()
}

/// Returns whom the firewall lets to all ports, by their last octet; none without one.
fn masters(members: &Members, in_force: Option<&Firewall>) -> Option<Vec<u8>> {
    let (firewall, _) = decide(&Default::default(), &at(&[1, 2, 4]), members, in_force, &from_own());
    firewall.map(|firewall| (1..=9).filter(|last| firewall.admits([10, 0, 0, *last].into())).collect())
}

fn rules(admitted: &[u8]) -> Firewall {
    decide(&Default::default(), &at(admitted), &Members::NotYet, None, &BTreeMap::new()).0.unwrap()
}

/// Masters 1, 2 and 4 by the manifest; 3 is the one that 4 replaces.
#[test]
fn whoever_is_a_member_or_is_to_become_one_stays_admitted() {
    let table = [
        // 4 is admitted before it is added, 3 until the list is without it.
        (Members::At(at(&[1, 2, 3])), None, Some(vec![1, 2, 3, 4])),
        (Members::At(at(&[1, 2, 4])), Some(rules(&[1, 2, 3, 4])), Some(vec![1, 2, 4])),
        // A list that was not read takes no master away, and shuts none out.
        (Members::Unknown, Some(rules(&[1, 2, 3])), Some(vec![1, 2, 3, 4])),
        (Members::Unknown, None, None),
        // Before the first formation there is no other member.
        (Members::NotYet, None, Some(vec![1, 2, 4])),
    ];
    for (members, in_force, expected) in table {
        assert_eq!(masters(&members, in_force.as_ref()), expected, "{members:?}");
    }
    let (_, blocked) = decide(&Default::default(), &at(&[1]), &Members::Unknown, None, &from_own());
    assert_eq!(blocked.unwrap().hold, Hold::Waiting);
}

#[test]
fn clients_reach_the_client_port_alone_and_the_manifests_networks_of_masters_every_port() {
    let wanted = manifest::Firewall {
        masters: vec![network("fd00:1::/64")],
        clients: vec![network("10.9.0.0/16"), network("2001:db8::/32")],
    };
    let (firewall, blocked) = decide(&wanted, &at(&[1]), &Members::NotYet, None, &BTreeMap::new());
    let rules: Vec<String> = firewall.unwrap().table().chains[0].rules.iter().map(ToString::to_string).collect();
    assert_eq!(
        rules[4..8],
        [
            "ip saddr 10.0.0.1 accept",
            "ip6 saddr fd00:1::/64 accept",
            "ip saddr 10.9.0.0/16 tcp dport 2379 accept",
            "ip6 saddr 2001:db8::/32 tcp dport 2379 accept",
        ]
    );
    assert_eq!(blocked, None);
}

/// Their connections would be dropped by the others, and all masters may be like that: IPv6 with temporary addresses.
#[test]
fn a_host_that_speaks_from_an_address_that_is_not_admitted_has_no_firewall_and_says_so() {
    let peer: IpAddr = [10, 0, 0, 2].into();
    let wanted = manifest::Firewall { masters: vec![network("10.7.0.0/24")], clients: vec![network("10.8.0.0/24")] };
    let table = [
        ([10, 0, 0, 1], true),
        ([10, 7, 0, 9], true),
        ([10, 0, 0, 99], false),
        // A client's network is none of a master's.
        ([10, 8, 0, 1], false),
    ];
    for (source, expected) in table {
        let sources = [(peer, source.into())].into();
        let in_force = rules(&[1, 2]);
        let (firewall, blocked) = decide(&wanted, &at(&[1, 2]), &Members::At(at(&[1, 2])), Some(&in_force), &sources);
        assert_eq!(firewall.is_some(), expected, "{source:?}");
        assert_eq!(blocked.map(|blocked| blocked.hold), (!expected).then_some(Hold::Refused), "{source:?}");
    }
}

#[test]
fn rules_that_are_not_in_force_or_not_known_to_be_are_named() {
    let (config, wanted) = (Digest::of(b"it"), rules(&[1, 2]));
    let state = |firewall: Option<FirewallState>| {
        let json = serde_json::json!({
            "configDigest": config, "updated": "2026-11-22T20:00:00Z", "fence": "lease", "fenceRefreshes": 0,
            "unhealthy": [], "routers": [], "unassigned": quorate_vrrp::counters::Counted::default(),
        });
        let mut state: State = serde_json::from_value(json).unwrap();
        state.firewall = firewall;
        ObservedState::Present(Box::new(state))
    };
    let rules_of = |rules: Firewall, problem: Option<&str>| {
        Some(FirewallState { rules, problem: problem.map(str::to_owned), restored: None })
    };
    let table = [
        (state(rules_of(wanted.clone(), None)), false),
        (state(rules_of(wanted.clone(), Some("cannot read the rules back"))), true),
        (state(rules_of(rules(&[1]), None)), true),
        (state(None), true),
        (ObservedState::Absent, false),
        (ObservedState::Unknown { why: "denied".into() }, false),
    ];
    for (state, expected) in table {
        assert_eq!(not_in_force(Some(&wanted), &config, &state).is_some(), expected, "{state:?}");
        assert_eq!(not_in_force(None, &config, &state), None);
    }
    // It is reloaded first.
    assert_eq!(not_in_force(Some(&wanted), &Digest::of(b"other"), &state(None)), None);
}
