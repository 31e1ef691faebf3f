use super::*;

fn vrid() -> Vrid {
    51.try_into().unwrap()
}

fn client(vip: &str, address: &str, port: u16) -> Client {
    Client { vip: vip.parse().unwrap(), service: 6443, address: address.parse().unwrap(), port }
}

fn terms() -> Terms {
    let vips = ["10.7.0.100", "fd00::100"].map(|text| text.parse().unwrap());
    Terms { vips: vips.into(), ttl_min: 255, peers: None, keep: Duration::from_secs(4) }
}

fn at(ms: u64) -> Time {
    Time::from_nanos(ms * 1_000_000)
}

#[test]
fn a_list_has_the_form_that_is_documented() {
    let octets = datagrams(vrid(), &[client("10.7.0.100", "10.7.0.9", 0x8001)]).remove(0);
    assert_eq!(octets, *b"QVC1\x33\x04\x19\x2b\x0a\x07\x00\x64\x0a\x07\x00\x09\x80\x01");
}

#[test]
fn whatever_is_told_is_read_again_in_datagrams_that_fit_any_link() {
    let mut clients = vec![client("fd00::100", "fd00::9", 40_000), client("10.7.0.100", "192.0.2.1", 1)];
    for number in 0..10_000_u16 {
        let [a, b] = number.to_be_bytes();
        clients.push(Client { address: IpAddr::from([10, 8, a, b]), ..client("10.7.0.100", "10.8.0.0", 1 + number) });
    }
    let datagrams = datagrams(vrid(), &clients);
    assert_eq!(datagrams.len(), 1 + 10_001_usize.div_ceil(198));
    assert!(datagrams.iter().all(|datagram| datagram.len() <= LONGEST));
    let mut read: Vec<Client> = datagrams.iter().flat_map(|datagram| read(datagram).unwrap().1).collect();
    read.sort_unstable();
    clients.sort_unstable();
    assert_eq!(read, clients);
}

#[test]
fn a_list_beyond_the_bound_is_told_up_to_it() {
    let many: Vec<Client> = (0..20_000_u16).map(|port| client("10.7.0.100", "10.8.0.1", port)).collect();
    let told: usize = datagrams(vrid(), &many).iter().map(|datagram| read(datagram).unwrap().1.len()).sum();
    assert_eq!(told, MOST);
}

#[test]
fn a_datagram_of_another_form_is_no_list() {
    let good = datagrams(vrid(), &[client("10.7.0.100", "10.7.0.9", 40_000)]).remove(0);
    let with = |at: usize, octet: u8| {
        let mut octets = good.clone();
        octets[at] = octet;
        octets
    };
    let table = [
        (Vec::new(), Flaw::Length),
        (good[..8].to_vec(), Flaw::Length),
        (good[..12].to_vec(), Flaw::Length),
        (good[..17].to_vec(), Flaw::Length),
        ([&good[..], &[0]].concat(), Flaw::Length),
        // Read as of 16 octets it ends in the middle.
        (with(5, 6), Flaw::Length),
        (with(3, b'2'), Flaw::Magic),
        (with(4, 0), Flaw::Vrid),
        (with(5, 0), Flaw::Family),
        ([&good[..12], &[1; 6].repeat(199)[..]].concat(), Flaw::Length),
    ];
    for (octets, flaw) in table {
        assert_eq!(read(&octets), Err(flaw), "{octets:?}");
    }
}

#[test]
fn no_octets_are_read_beyond_their_end() {
    // Every length of every first octets, and each octet changed: nothing panics.
    let good = datagrams(vrid(), &[client("fd00::100", "fd00::9", 40_000)]).remove(0);
    for length in 0..good.len() {
        for value in [0, 4, 6, 255] {
            let mut octets = good[..length].to_vec();
            if let Some(octet) = octets.last_mut() {
                *octet = value;
            }
            assert!(read(&octets).is_err());
        }
    }
}

#[test]
fn a_list_passes_what_an_advertisement_has_to_pass() {
    let (peer, other) = (IpAddr::from([10, 7, 0, 2]), IpAddr::from([10, 7, 0, 66]));
    let good = vec![client("10.7.0.100", "10.7.0.9", 40_000)];
    let unicast = Terms { peers: Some([peer].into()), ..terms() };
    let routed = Terms { ttl_min: 250, ..terms() };
    let table = [
        (terms(), other, 255, good.clone(), Ok(1)),
        (terms(), peer, 254, good.clone(), Err(Flaw::Ttl)),
        (routed.clone(), peer, 250, good.clone(), Ok(1)),
        (routed, peer, 249, good.clone(), Err(Flaw::Ttl)),
        (unicast.clone(), peer, 255, good.clone(), Ok(1)),
        (unicast, other, 255, good.clone(), Err(Flaw::Source)),
        (terms(), peer, 255, vec![client("10.7.0.101", "10.7.0.9", 40_000)], Err(Flaw::Vip)),
        (terms(), peer, 255, [&good[..], &[client("10.7.0.101", "10.7.0.9", 1)]].concat(), Err(Flaw::Vip)),
    ];
    for (terms, source, ttl, clients, expected) in table {
        let accepted = terms.accept(source, ttl, clients.clone());
        assert_eq!(accepted.map(|clients| clients.len()), expected, "{source} {ttl} {clients:?}");
    }
}

#[test]
fn what_can_be_no_client_of_another_host_is_left_out_and_the_others_count() {
    let table = [
        ("10.7.0.100", "10.7.0.9", 40_000, true),
        ("10.7.0.100", "192.0.2.1", 1, true),
        ("fd00::100", "2001:db8::1", 1, true),
        // A port that cannot be, and every kind of address that is not that of one other host.
        ("10.7.0.100", "10.7.0.9", 0, false),
        ("10.7.0.100", "10.7.0.100", 40_000, false),
        ("10.7.0.100", "0.0.0.0", 1, false),
        ("10.7.0.100", "127.0.0.1", 1, false),
        ("10.7.0.100", "224.0.0.18", 1, false),
        ("10.7.0.100", "255.255.255.255", 1, false),
        ("10.7.0.100", "fd00::9", 1, false),
        ("fd00::100", "fd00::100", 1, false),
        ("fd00::100", "::", 1, false),
        ("fd00::100", "::1", 1, false),
        ("fd00::100", "ff02::1", 1, false),
        ("fd00::100", "::ffff:10.7.0.9", 1, false),
        ("fd00::100", "10.7.0.9", 1, false),
    ];
    for (vip, address, port, expected) in table {
        assert_eq!(terms().is_client(&client(vip, address, port)), expected, "{address}");
    }
    let mixed = vec![client("10.7.0.100", "224.0.0.18", 1), client("10.7.0.100", "10.7.0.9", 40_000)];
    assert_eq!(terms().accept([10, 7, 0, 2].into(), 255, mixed.clone()).unwrap(), mixed[1..]);
}

#[test]
fn a_client_counts_until_it_was_not_heard_of_for_long_and_is_told_once() {
    let keep = Duration::from_secs(4);
    let (old, fresh) = (client("10.7.0.100", "10.7.0.9", 1), client("10.7.0.100", "10.7.0.9", 2));
    let mut table = ClientTable::default();
    table.hear(vec![old, fresh], keep, at(0));
    table.hear(vec![fresh], keep, at(3_000));
    assert_eq!(table.clone().take(keep, at(4_000)), [fresh, old]);
    assert_eq!(table.take(keep, at(4_001)), [fresh], "a stale one is not told");
    assert_eq!(table.take(keep, at(4_001)), []);
    assert_eq!(ClientTable::default().take(keep, at(0)), [], "no list was heard");
}

#[test]
fn a_flood_of_clients_fills_no_memory_and_costs_no_client_that_is_known() {
    let keep = Duration::from_secs(4);
    let real = client("10.7.0.100", "10.7.0.9", 1);
    let mut table = ClientTable::default();
    table.hear(vec![real], keep, at(0));
    for round in 0..u16::MAX {
        let forged =
            (0..16).map(|number| Client { port: round, ..client("10.7.0.100", &format!("10.9.0.{number}"), 1) });
        table.hear(forged.collect(), keep, at(10));
    }
    assert_eq!(table.len(), MOST);
    table.hear(vec![real], keep, at(3_000));
    assert!(table.take(keep, at(4_000)).contains(&real));
    assert!(table.is_empty());
}
