use super::*;
use crate::address::{Found, Owner, Usability};
use crate::machine::Incarnation;
use crate::packet::{GROUP_V4, LONGEST, TTL};
use crate::time::Interval;
use quorate_base::ident::{Mac, Vrid};
use serde_json::json;

const PEER: &str = "10.9.0.12";
const VIP: &str = "10.9.0.100";

fn router(changes: serde_json::Value) -> Router {
    let mut document = json!({
        "vrid": 51, "link": "eth0", "priority": 200, "unhealthyPriority": 184, "healthyFrom": 252,
        "advertIntervalCs": 100, "preempt": "never", "transport": "multicast", "addresses": [VIP]
    });
    document.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    Router::new(&serde_json::from_value(document).unwrap(), 0, Fence::Lease)
}

fn started(changes: serde_json::Value) -> Router {
    let mut router = router(changes);
    let own = Found {
        index: 2,
        address: "10.9.0.11".parse().unwrap(),
        prefix: 24,
        owner: Owner::Others,
        usability: Usability::Usable,
    };
    router.handle_link(&LinkView::up(2, Mac([2, 0, 0, 0, 0, 1]), &[own]), Sockets::Open, now());
    while router.machine.poll_action().is_some() {}
    router
}

fn now() -> Time {
    Time::from_nanos(1_000_000_000_000)
}

/// Returns an advertisement from the peer, in this version, every `centiseconds`, for these addresses.
fn message(version: Version, centiseconds: u16, addresses: &[&str], checksum: ChecksumForm) -> Vec<u8> {
    let addresses: Vec<IpAddr> = addresses.iter().map(|address| address.parse().unwrap()).collect();
    let outgoing = Outgoing {
        version,
        vrid: Vrid::try_from(51).unwrap(),
        priority: 250,
        interval: Interval::try_from(centiseconds).unwrap(),
        checksum,
        addresses: &addresses,
        source: PEER.parse().unwrap(),
        destination: GROUP_V4.into(),
    };
    outgoing.encode(&mut [0; LONGEST]).to_vec()
}

fn hear(router: &mut Router, message: &[u8], ttl: u8) -> Result<Accepted, Discard> {
    let datagram = Datagram { source: PEER.parse().unwrap(), destination: GROUP_V4.into(), ttl, message };
    router.handle_datagram(&datagram, now(), now())
}

#[test]
fn r5_r11_r12_what_is_odd_is_remarked_and_heeded() {
    let form = ChecksumForm::MessageOnly;
    let table = [
        (message(Version::V3, 100, &[VIP], form), [None, None]),
        (message(Version::V3, 100, &[VIP], ChecksumForm::PseudoHeader), [Some(Remark::PseudoHeader), None]),
        (message(Version::V3, 100, &[VIP, "10.9.0.99"], form), [None, Some(Remark::Addresses)]),
        (message(Version::V3, 200, &[VIP], form), [None, None]),
    ];
    for (message, remarks) in table {
        let mut router = started(json!({}));
        assert_eq!(hear(&mut router, &message, TTL), Ok(Accepted { is_followed: true, remarks }));
        assert_eq!(router.machine.active(), Some(PEER.parse().unwrap()), "heeded all the same");
        assert_eq!(router.counters.read().received, 1);
    }
}

#[test]
fn r13_whatever_fails_a_check_leaves_the_machine_as_it_was() {
    let form = ChecksumForm::MessageOnly;
    let good = message(Version::V3, 100, &[VIP], form);
    let mut spoiled = good.clone();
    spoiled[6] ^= 0xff;
    let unlisted = json!({ "transport": { "unicast": { "peers": ["10.9.0.13"] } } });
    let v2 = json!({ "version": "v2" });
    let table = [
        (json!({}), good.clone(), 254, Discard::Ttl),
        (json!({}), spoiled, TTL, Discard::Checksum),
        (json!({}), message(Version::V2, 100, &[VIP], form), TTL, Discard::Version),
        (json!({}), message(Version::V3, 100, &["10.9.0.99"], form), TTL, Discard::Stranger),
        (unlisted, good.clone(), TTL, Discard::Source),
        (v2.clone(), good.clone(), TTL, Discard::Version),
        (v2, message(Version::V2, 200, &[VIP], form), TTL, Discard::IntervalMismatch),
    ];
    for (changes, message, ttl, reason) in table {
        let mut router = started(changes);
        let before = router.machine.clone();
        assert_eq!(hear(&mut router, &message, ttl), Err(reason));
        assert_eq!(router.machine, before, "{reason:?}");
        assert_eq!(router.counters.read().received, 0);
    }
}

/// Returns whether `router` counts a report of `rank` from 10.9.0.`host`, which has these addresses or names none.
fn counts(router: &Router, host: u8, rank: u8, addresses: Option<&[&str]>, cluster: Option<u64>) -> bool {
    let mut sender = voter();
    sender.handle(Event::ReportDue, now());
    let Some(Action::SendReport(mut report)) = sender.poll_action() else { panic!("no report") };
    report.seat.rank = rank;
    report.incarnation = cluster.map(|cluster| Incarnation { cluster, ..Incarnation::default() });
    let tags: Option<Vec<_>> = addresses.map(|all| all.iter().map(|it| report::tag(it.parse().unwrap())).collect());
    !router.is_strangers([10, 9, 0, host].into(), &report, tags.as_deref(), now())
}

fn voter() -> Router {
    let incarnation = Incarnation { cluster: 1, ..Incarnation::default() };
    started(json!({ "priority": 254, "incarnation": incarnation, "addresses": [VIP, "fe80::70:33", "fd00::100"] }))
}

#[test]
fn r12_a_report_counts_if_it_shares_an_address_or_the_cluster() {
    for (addresses, cluster, expected) in [
        (&[VIP][..], None, true),
        (&["10.9.0.99", "fd00::100"], Some(2), true),
        (&["10.9.0.99"], Some(1), true),
        (&["10.9.0.99"], Some(2), false),
        (&["fe80::70:33", "fd00::99"], None, false),
    ] {
        assert_eq!(counts(&voter(), 12, 1, Some(addresses), cluster), expected, "{addresses:?} {cluster:?}");
    }
}

#[test]
fn r12_a_report_without_addresses_counts_unless_its_sender_advertises_others_or_its_rank_is_taken() {
    let mut router = voter();
    assert!(counts(&router, 12, 1, None, None) && !counts(&router, 12, 0, None, None));
    let foreign = message(Version::V3, 100, &["10.9.0.99"], ChecksumForm::MessageOnly);
    assert_eq!(hear(&mut router, &foreign, TTL), Err(Discard::Stranger));
    assert!(!counts(&router, 12, 1, None, None) && counts(&router, 13, 1, None, None));
}

#[test]
fn r12_a_listed_peer_is_no_stranger() {
    let mut router = started(json!({ "transport": { "unicast": { "peers": [PEER] } } }));
    assert!(hear(&mut router, &message(Version::V3, 100, &["10.9.0.99"], ChecksumForm::MessageOnly), TTL).is_ok());
}

#[test]
fn r17_a_listed_peer_is_heard() {
    let mut router = started(json!({ "transport": { "unicast": { "peers": [PEER] } } }));
    assert!(hear(&mut router, &message(Version::V3, 100, &[VIP], ChecksumForm::MessageOnly), TTL).is_ok());
}

#[test]
fn r18_a_version_2_interval_that_matches_is_heard() {
    let mut router = started(json!({ "version": "v2" }));
    assert!(hear(&mut router, &message(Version::V2, 100, &[VIP], ChecksumForm::MessageOnly), TTL).is_ok());
}

#[test]
fn r20_a_router_in_initialize_discards_without_effect() {
    let mut router = router(json!({}));
    let good = message(Version::V3, 100, &[VIP], ChecksumForm::MessageOnly);
    assert_eq!(hear(&mut router, &good, TTL), Err(Discard::Initialize));
}

#[test]
fn a_reload_names_the_addresses_that_an_active_no_longer_has() {
    let mut router = started(json!({}));
    let claimed = router.machine.next_timeout().unwrap();
    router.handle_timeout(claimed);
    let deadline = router.machine.next_timeout().unwrap();
    router.handle_timeout(deadline);
    assert_eq!(router.machine.state(), State::Active);
    let mut config = router.config.clone();
    config.addresses = vec!["10.9.0.101".parse().unwrap()];
    let stale = router.reconfigure(&config, Fence::Lease, deadline);
    assert_eq!(stale.as_deref(), Some(&[VIP.parse().unwrap()][..]));
    assert_eq!(router.reconfigure(&config, Fence::Lease, deadline), None);
}

#[test]
fn a_link_without_its_sockets_is_named_as_that_and_no_other_obstacle() {
    let mut router = started(json!({}));
    let own = Found {
        index: 2,
        address: "10.9.0.11".parse().unwrap(),
        prefix: 24,
        owner: Owner::Others,
        usability: Usability::Usable,
    };
    let up = LinkView::up(2, Mac([2, 0, 0, 0, 0, 1]), &[own]);
    for (view, sockets, obstacle) in [
        (&up, Sockets::Refused, Some(Obstacle::NoSocket)),
        (&LinkView::Missing, Sockets::Refused, Some(Obstacle::LinkMissing)),
        (&LinkView::Down, Sockets::Open, Some(Obstacle::LinkDown)),
        (&up, Sockets::Open, None),
    ] {
        router.handle_link(view, sockets, now());
        assert_eq!(router.news().and_then(|report| report.obstacle), obstacle);
    }
}

#[test]
fn a_checksum_form_that_is_configured_is_not_odd() {
    let mut router = started(json!({ "checksum": "pseudoHeader" }));
    let accepted = hear(&mut router, &message(Version::V3, 100, &[VIP], ChecksumForm::PseudoHeader), TTL);
    assert_eq!(accepted, Ok(Accepted { is_followed: true, ..Accepted::default() }));
}

#[test]
fn a_link_with_another_address_is_announced_and_one_made_anew_gets_the_vip() {
    use crate::machine::Action;
    let view = |index, last| {
        let (owner, usability) = (Owner::Others, Usability::Usable);
        let own = Found { index, address: "10.9.0.11".parse().unwrap(), prefix: 24, owner, usability };
        LinkView::up(index, Mac([2, 0, 0, 0, 0, last]), &[own])
    };
    let table = [
        ("the same link again", view(2, 1), vec![]),
        ("another hardware address", view(2, 9), vec![Action::Announce]),
        ("another link of the name", view(3, 1), vec![Action::InstallVip, Action::Announce]),
        ("both", view(3, 9), vec![Action::InstallVip, Action::Announce]),
    ];
    for (what, seen, expected) in table {
        let mut router = started(json!({ "priority": 255 }));
        router.handle_link(&seen, Sockets::Open, now());
        let done: Vec<Action> = std::iter::from_fn(|| router.machine.poll_action()).collect();
        assert_eq!(done, expected, "{what}");
        let mut backup = started(json!({}));
        backup.handle_link(&seen, Sockets::Open, now());
        assert_eq!(backup.machine.poll_action(), None, "{what}: a Backup has nothing to tell");
    }
}

#[test]
fn how_a_router_stands_is_told_once_and_again_after_every_change() {
    let mut router = started(json!({ "transport": { "unicast": { "peers": [PEER] } }, "healthyFrom": 252 }));
    let position = router.position().unwrap();
    assert_eq!((position.state, position.index), (State::Backup, 2));
    assert_eq!(position.source, Some("10.9.0.11".parse().unwrap()));
    assert_eq!(position.destinations[..], [PEER.parse::<IpAddr>().unwrap()]);
    assert_eq!(position.terms.peers.unwrap()[..], [PEER.parse::<IpAddr>().unwrap()]);
    assert_eq!(position.terms.keep, Duration::from_secs(7), "four intervals and three lists");
    assert!(router.position().is_none());
    router.untold();
    assert!(router.position().is_some());
    let silence = now().after(Duration::from_secs(4));
    router.handle_timeout(silence);
    assert!(router.position().is_none(), "a claim is not held yet");
    let silence = router.machine.next_timeout().unwrap();
    router.handle_timeout(silence);
    assert_eq!(router.position().unwrap().state, State::Active);
    let config = router.config.clone();
    router.reconfigure(&config, Fence::Lease, silence);
    assert!(router.position().is_some(), "other peers or addresses would be known by nothing else");
    router.handle_link(&LinkView::Down, Sockets::Open, silence);
    assert_eq!(router.position().unwrap().state, State::Initialize);
}

#[test]
fn lists_of_clients_are_sent_to_nobody_by_the_only_master() {
    let position = started(json!({ "priority": 254, "healthyFrom": 254 })).position().unwrap();
    assert!(position.destinations.is_empty());
    assert_eq!(position.terms.peers, None);
}
