use super::*;

fn ground(addresses: &[&str], links: &[&str]) -> Ground {
    Ground {
        addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
        links: links.iter().map(ToString::to_string).collect(),
        orders: [Order::Hold(270)].into(),
        ..Ground::default()
    }
}

#[test]
fn an_ipv6_address_stands_with_its_solicited_node_group() {
    let text = |vip: &str| -> Vec<String> { keys(vip.parse().unwrap()).map(|key| key.to_string()).collect() };
    assert_eq!(text("10.9.0.100"), ["10.9.0.100"]);
    assert_eq!(text("fe80::70:33"), ["fe80::70:33", "ff02::1:ff70:33"]);
    assert_eq!(text("2001:db8::1:2:100"), ["2001:db8::1:2:100", "ff02::1:ff02:100"]);
}

#[test]
fn the_rules_replace_their_tables_and_name_every_link_once() {
    let ground = ground(&["10.9.0.100", "fe80::70:33", "10.8.0.1"], &["eth0", "eth1"]);
    let rules = text(&tables(&ground, |_| true));
    for family in ["arp", "inet", "netdev"] {
        let whole = format!("table {family} quorate_vrrp\ndelete table {family} quorate_vrrp\n");
        assert!(rules.contains(&whole), "{rules}");
    }
    assert_eq!(rules.matches("hook ingress device \"eth0\"").count(), 1);
    assert_eq!(rules.matches("hook egress device \"eth1\"").count(), 1);
    assert!(rules.contains("set fenced4 { type ipv4_addr; elements = { 10.8.0.1, 10.9.0.100 }; }"), "{rules}");
    assert!(rules.contains("elements = { fe80::70:33, ff02::1:ff70:33 }"), "{rules}");
}

#[test]
fn what_every_link_answers_is_fenced_without_naming_a_link() {
    let tables = tables(&ground(&["10.9.0.100"], &["eth0"]), |_| false);
    let [arp, inet, netdev] = &tables;
    let hooks: Vec<_> = netdev.chains.iter().map(|chain| &chain.hook).collect();
    assert_eq!(hooks, [&Hook::Ingress("lo".into())], "a link that does not exist costs no table");
    let rules = |table: &Table| -> Vec<String> {
        table.chains.iter().flat_map(|chain| &chain.rules).map(ToString::to_string).collect()
    };
    assert_eq!(
        rules(arp),
        [
            "iif 1 accept",
            "arp daddr ip @fenced4 arp daddr ip != @held4 arp saddr ip != @fenced4 counter drop",
            "arp saddr ip @fenced4 arp saddr ip != @held4 counter drop",
            "iif != 1 accept",
            "meta mark 0x7000010e arp daddr ip @fenced4 update @held4 { arp daddr ip timeout 270ms } counter drop",
            "meta mark 0x70000000 arp daddr ip @fenced4 delete @held4 { arp daddr ip } counter drop",
        ]
    );
    assert_eq!(
        rules(inet),
        [
            "iif 1 accept",
            "ip daddr @fenced4 ip daddr != @held4 counter drop",
            "ip6 daddr @fenced6 ip6 daddr != @held6 counter drop",
            "oif 1 accept",
            "tcp flags == (rst | ack) accept",
            "ip saddr @fenced4 ip saddr != @held4 counter drop",
            "ip6 saddr @fenced6 ip6 saddr != @held6 counter drop",
            "iif != 1 accept",
            "meta mark 0x7000010e ip daddr @fenced4 update @held4 { ip daddr timeout 270ms } counter drop",
            "meta mark 0x70000000 ip daddr @fenced4 delete @held4 { ip daddr } counter drop",
        ]
    );
}

#[test]
fn the_active_s_announcement_reaches_a_backup() {
    // Sender and target of a gratuitous ARP are the VIP: what asks for the VIP is dropped, what tells of it is not.
    for table in tables(&ground(&["10.9.0.100"], &["eth0"]), |_| true) {
        for rule in table.chains.iter().filter(|chain| chain.name.starts_with("in")).flat_map(|chain| &chain.rules) {
            let asks = rule.tests.contains(&Test::In(Field::ArpTo, Set::Fenced));
            assert_eq!(asks, rule.tests.contains(&Test::NotIn(Field::ArpFrom, Set::Fenced)), "{rule}");
        }
    }
}
