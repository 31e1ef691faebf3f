//! The fence that is claimed is the fence that is there: on every link, whatever becomes of links and rules.

use crate::lab::{Host, Lab, VIP, on_wires, router};
use crate::wait::until_true;
use nix::sys::signal::Signal;
use quorate_vrrp::config::Fence;
use quorate_vrrp::machine::State;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, SocketAddrV6, UdpSocket};
use std::process::{Command, Stdio};
use std::time::Duration;

const VIP6: &str = "fe80::70:33";

/// Returns whom a neighbour takes for the holder of an address, by hardware address; asked anew so often.
fn who_answers(asker: &Host, address: IpAddr, times: u32) -> BTreeSet<String> {
    let mut answers = BTreeSet::new();
    for _ in 0..times {
        asker.sh(&format!("ip neigh del {address} dev eth0 2>/dev/null; true"));
        asker.wire.namespace.within(|| {
            let index = nix::net::if_::if_nametoindex("eth0").unwrap();
            let (from, to) = match address {
                IpAddr::V4(_) => ("0.0.0.0:0", SocketAddr::new(address, 9)),
                IpAddr::V6(address) => ("[::]:0", SocketAddrV6::new(address, 9, 0, index).into()),
            };
            UdpSocket::bind(from).unwrap().send_to(b"hello?", to).unwrap();
        });
        std::thread::sleep(Duration::from_millis(30));
        let neighbour = asker.sh(&format!("ip neigh show {address} dev eth0"));
        answers.extend(neighbour.split_whitespace().skip_while(|word| *word != "lladdr").nth(1).map(str::to_owned));
    }
    answers
}

/// Returns the rules as they stand, without what changes by itself.
fn rules(host: &Host) -> String {
    let text = host.sh("nft -s list ruleset");
    // nft continues a list of leases on further lines.
    let own = |line: &&str| !((line.contains("elements") || line.starts_with("\t\t\t ")) && line.contains(" timeout "));
    text.lines().filter(own).collect::<Vec<_>>().join("\n")
}

fn fence_is(host: &Host, fence: Fence) -> bool {
    host.state().is_some_and(|state| state.fence == fence)
}

fn restored(host: &Host) -> u64 {
    host.state().and_then(|state| state.fence_restored).map_or(0, |restored| restored.times)
}

#[test]
fn no_link_of_a_frozen_active_answers_beside_its_successor() {
    on_wires(|| {
        for (vip, own) in [(VIP, "10.88.0"), (VIP6, "fe80::88")] {
            let mut lab = Lab::new(3);
            let asker = lab.hosts.pop().unwrap();
            // A second link of each master on the same segment: Linux answers on it for every address of the host.
            for (at, host) in lab.hosts.iter().enumerate() {
                let place = host.wire.namespace.path();
                lab.wires.switch.run(&format!("ip link add q{at} type veth peer name eth1 netns {place}"));
                lab.wires.switch.run(&format!("ip link set q{at} master br0 up"));
                let own =
                    if vip.contains(':') { format!("{own}:{}/64", at + 1) } else { format!("{own}.{}/24", at + 1) };
                host.sh(&format!("ip link set eth1 up && ip addr add {own} dev eth1"));
            }
            lab.start(&json!({ "addresses": [vip] }));
            let active = lab.settled();
            let frozen = &lab.hosts[active];
            let links = frozen.sh("ip -br link show");
            let links = links.lines().filter(|line| line.starts_with("eth"));
            let macs: BTreeSet<String> =
                links.filter_map(|line| line.split_whitespace().nth(2)).map(str::to_owned).collect();
            assert_eq!(macs.len(), 2);
            let address = vip.parse().unwrap();
            until_true("the VIP to be answered for", || !who_answers(&asker, address, 1).is_empty());
            frozen.signal(Signal::SIGSTOP);
            lab.hosts[1 - active].comes_to(State::Active);
            let answers = who_answers(&asker, address, 20);
            assert!(frozen.has(vip), "the address is still there: it is the fence that is silent");
            assert!(answers.is_disjoint(&macs) && !answers.is_empty(), "{vip}: {answers:?} answer, frozen is {macs:?}");
        }
    });
}

#[test]
fn a_damaged_fence_is_whole_again() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.start(&json!({ "addresses": [VIP] }));
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        let whole = rules(host);
        let damages = [
            "flush ruleset",
            "delete table netdev quorate_vrrp",
            "delete table arp quorate_vrrp",
            "delete table inet quorate_vrrp",
            "delete chain netdev quorate_vrrp in0; delete chain netdev quorate_vrrp out0",
            "delete chain arp quorate_vrrp in",
            "flush chain arp quorate_vrrp in",
            "flush chain netdev quorate_vrrp out0",
            "insert rule arp quorate_vrrp in accept",
            "add rule inet quorate_vrrp in ip daddr 10.77.0.0/16 drop",
            "flush set netdev quorate_vrrp fenced4",
            "flush set arp quorate_vrrp fenced4",
            "add element inet quorate_vrrp fenced4 { 10.77.0.7 }",
            "add element arp quorate_vrrp held4 { 10.77.0.9 }",
            "add chain inet quorate_vrrp in { policy drop; }",
            "add chain inet quorate_vrrp more { type filter hook input priority 0; policy drop; }",
            "flush chain inet quorate_vrrp lease",
            "delete chain netdev quorate_vrrp lease",
            "add table arp quorate_vrrp { flags dormant; }",
        ];
        for (count, damage) in (1..).zip(damages) {
            let before = restored(host);
            host.sh(&format!("nft '{damage}'"));
            until_true(&format!("'{damage}' to be noticed"), || restored(host) > before);
            until_true(&format!("'{damage}' to be mended"), || rules(host) == whole && fence_is(host, Fence::Lease));
            assert!(restored(host) >= count);
            assert_eq!(host.router().unwrap().state, State::Active, "{damage}");
        }
        let log = host.log();
        assert!(log.contains("the fence was damaged and is restored"), "{log}");
        assert!(log.matches("the fence was damaged").count() < damages.len(), "not a line for each: {log}");
    });
}

#[test]
fn rules_of_others_are_left_alone() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.hosts[0].sh(
            "nft add table inet filter && nft 'add chain inet filter input { type filter hook input priority 0; }'",
        );
        lab.start(&json!({}));
        lab.hosts[0].comes_to(State::Active);
        lab.hosts[0].sh("nft flush ruleset && nft add table inet filter && nft add table netdev other");
        until_true("the fence again", || restored(&lab.hosts[0]) > 0);
        for table in ["inet filter", "netdev other"] {
            lab.hosts[0].sh(&format!("nft list table {table}"));
        }
        lab.hosts[0].sh("nft delete table inet filter");
        std::thread::sleep(Duration::from_millis(1500));
        assert_eq!(restored(&lab.hosts[0]), 1, "other people's tables are no damage");
    });
}

#[test]
fn links_that_come_late_or_anew_are_fenced() {
    on_wires(|| {
        let kinds = [
            ("vlan", "ip link add up0 link eth0 type vlan id 7", "up0"),
            ("macvlan", "ip link add up0 link eth0 type macvlan mode bridge", "up0"),
            ("bridge", "ip link add up0 type bridge && ip link set eth0 master up0", "up0"),
            (
                "bond",
                "ip link add up0 type bond mode active-backup && ip link add d0 type dummy && ip link set d0 master up0",
                "up0",
            ),
        ];
        for (kind, make, link) in kinds {
            let make = match kind {
                // Where the kernel has no such links there is nothing to see.
                "bond" | "macvlan" | "vlan" | "bridge" => {
                    format!("{make} && ip link set {link} up && ip addr add 10.66.0.1/24 dev {link}")
                }
                _ => unreachable!(),
            };
            let mut lab = Lab::new(1);
            let supported = lab.hosts[0].sh(&format!(
                "({make}) >/dev/null 2>&1 && echo yes; ip link del {link} 2>/dev/null; ip link del d0 2>/dev/null; true"
            ));
            if !supported.contains("yes") {
                eprintln!("this kernel makes no {kind}");
                continue;
            }
            lab.hosts[0].configure(&[router(254, &json!({ "link": link, "addresses": ["10.66.0.100"] }))]);
            lab.hosts[0].start();
            let host = &lab.hosts[0];
            assert!(
                fence_is(host, Fence::Lease),
                "{kind}: a link that is not there costs no fence: {:?}",
                host.state()
            );
            let chains =
                || host.sh("nft list table netdev quorate_vrrp").matches(&format!("device \"{link}\"")).count();
            for turn in ["late", "anew"] {
                host.sh(&make);
                until_true(&format!("the chains of the {kind} that came {turn}"), || chains() == 2);
                host.comes_to(State::Active);
                until_true(&format!("the VIP on the {kind}"), || host.has("10.66.0.100"));
                host.sh(&format!("ip link del {link}; ip link del d0 2>/dev/null; true"));
                host.comes_to(State::Initialize);
            }
            assert_eq!(restored(host), 0, "{kind}: links come and go, that is no damage: {:?}", host.state());
        }
    });
}

#[test]
fn a_link_made_anew_while_the_daemon_sleeps_has_the_vip_when_it_wakes() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        let make = "ip link add up0 link eth0 type macvlan mode bridge && ip link set up0 up && ip addr add 10.66.0.1/24 dev up0";
        lab.hosts[0].sh(make);
        lab.hosts[0].configure(&[router(
            254,
            &json!({ "link": "up0", "addresses": ["10.66.0.100"], "advertIntervalCs": 100 }),
        )]);
        lab.hosts[0].start();
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        until_true("the VIP", || host.has("10.66.0.100"));
        for _ in 0..5 {
            host.signal(Signal::SIGSTOP);
            host.sh(&format!("ip link del up0 && {make}"));
            host.signal(Signal::SIGCONT);
            // Either it saw the link go and listens first, or it is Active, and then the VIP is there: never Active
            // without it.
            std::thread::sleep(Duration::from_millis(300));
            let active = host.router().is_some_and(|router| router.state == State::Active);
            assert!(!active || host.has("10.66.0.100"), "Active without the VIP: {}", host.log());
            host.comes_to(State::Active);
            until_true("the VIP again", || host.has("10.66.0.100"));
        }
    });
}

#[test]
fn masters_follow_the_vip_as_fast_as_clients_do() {
    on_wires(|| {
        for vip in [VIP, VIP6] {
            let mut lab = Lab::new(3);
            lab.start(&json!({ "addresses": [vip] }));
            let active = lab.settled();
            let others: Vec<usize> = (0..3).filter(|at| *at != active).collect();
            let known = |at: usize| lab.hosts[at].sh(&format!("ip neigh show {vip} dev eth0"));
            let learn = |at: usize, mac: &str| {
                lab.hosts[at].sh(&format!("ip neigh replace {vip} lladdr {mac} dev eth0 nud reachable"));
            };
            let old = lab.hosts[active].mac();
            others.iter().for_each(|at| learn(*at, &old));
            lab.hosts[active].signal(Signal::SIGSTOP);
            let successor = crate::wait::until("a successor", || {
                others
                    .iter()
                    .copied()
                    .find(|at| lab.hosts[*at].router().is_some_and(|router| router.state == State::Active))
            });
            let third = others.iter().copied().find(|at| *at != successor).unwrap();
            let new = lab.hosts[successor].mac();
            until_true(&format!("the third master to learn where {vip} is"), || known(third).contains(&new));
        }
    });
}

#[test]
fn another_hardware_address_is_announced_at_once() {
    on_wires(|| {
        for vip in [VIP, VIP6] {
            let mut lab = Lab::new(2);
            let neighbour = lab.hosts.pop().unwrap();
            lab.start(&json!({ "addresses": [vip] }));
            let host = &lab.hosts[0];
            host.comes_to(State::Active);
            until_true("the VIP to be known", || {
                neighbour.sh(&format!("ip neigh replace {vip} lladdr {} dev eth0 nud reachable", host.mac()));
                host.has(vip)
            });
            // Past the announcements that follow a promotion; the next would come five seconds after the last of them.
            std::thread::sleep(Duration::from_millis(3300));
            let mac = "02:aa:bb:cc:dd:01";
            host.sh(&format!("ip link set eth0 address {mac}"));
            let since = std::time::Instant::now();
            until_true(&format!("the neighbour to know where {vip} is"), || {
                neighbour.sh(&format!("ip neigh show {vip} dev eth0")).contains(mac)
            });
            assert!(since.elapsed() < Duration::from_secs(4), "by the refresh and not by the change");
            assert_eq!(host.router().unwrap().state, State::Active);
        }
    });
}

#[test]
fn a_table_that_somebody_else_owns_leaves_the_lifetime_as_fence_and_is_told() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        // While this runs the kernel lets no other process change the table.
        let mut owner = lab.hosts[0].wire.namespace.within(|| {
            let mut command = Command::new("sh");
            let line = "(echo 'add table netdev quorate_vrrp { flags owner; }'; sleep 60) | nft -i";
            command.args(["-c", line]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
        });
        until_true("the owner's table", || lab.hosts[0].sh("nft list tables netdev").contains("quorate_vrrp"));
        lab.hosts[0].configure(&[router(254, &json!({}))]);
        lab.hosts[0].start();
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        let state = host.state().unwrap();
        assert_eq!(state.fence, Fence::LifetimeOnly);
        assert!(state.fence_problem.unwrap().contains("load the rules"));
        until_true("the VIP on its link", || host.has(VIP));
        host.signal(Signal::SIGSTOP);
        until_true("the kernel to take the VIP off", || !host.has(VIP));
        host.signal(Signal::SIGCONT);
        owner.kill().unwrap();
        owner.wait().unwrap();
    });
}

#[test]
fn the_text_for_people_is_what_the_daemon_loads() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        let api = router(254, &json!({ "vrid": 52, "addresses": [VIP6], "api": { "port": 6443, "probes": [] } }));
        lab.hosts[0].configure(&[router(254, &json!({})), api]);
        let host = &mut lab.hosts[0];
        host.load_fence();
        let text = rules(host);
        host.sh("nft flush ruleset");
        host.start();
        assert_eq!(rules(host), text);
    });
}

#[test]
fn a_vip_that_something_else_configured_is_taken_off_and_told() {
    on_wires(|| {
        let places = [
            ("10.77.0.100/16 dev eth0", VIP),
            ("10.77.0.100/32 dev eth0", VIP),
            ("10.77.0.100/24 dev lo", VIP),
            ("fe80::70:33/64 dev eth0 nodad", VIP6),
            ("fe80::70:33/128 dev lo", VIP6),
        ];
        for (place, vip) in places {
            // Before the daemon comes, while it is Backup, and while it is Active.
            for moment in ["before", "backup", "active"] {
                let mut lab = Lab::new(2);
                let add = format!("ip addr add {place}");
                if moment == "before" {
                    lab.hosts[1].sh(&add);
                }
                lab.start(&json!({ "addresses": [vip] }));
                let active = lab.settled();
                let host = &lab.hosts[if moment == "active" { active } else { 1 }];
                until_true("the VIP on its link", || lab.hosts[active].has(vip));
                if moment != "before" && !host.sh(&format!("{add} 2>&1 || echo refused")).is_empty() {
                    // The Active has this very address: the kernel takes no second one.
                    continue;
                }
                until_true(&format!("{place} to be told, {moment}"), || {
                    host.state().is_some_and(|state| state.foreign.iter().any(|foreign| foreign.removed))
                });
                let prefix = place.split(' ').next().unwrap();
                let scope = place.split_whitespace().nth(2).unwrap();
                let stands =
                    |host: &Host| host.sh(&format!("ip -o addr show dev {scope}")).contains(&format!("{prefix} "));
                let is_active = host.router().unwrap().state == State::Active;
                let own = is_active && scope == "eth0" && (prefix.ends_with("/32") || prefix.ends_with("/128"));
                assert!(own || !stands(host), "{place} {moment}: {}", host.sh("ip -o addr show"));
                assert!(host.log().contains("something else configured"), "{}", host.log());
                until_true("the VIP where it belongs", || lab.hosts[lab.settled()].has(vip));
            }
        }
    });
}

#[test]
fn a_vip_on_which_other_addresses_hang_stays_silent() {
    on_wires(|| {
        let mut lab = Lab::new(3);
        let asker = lab.hosts.pop().unwrap();
        // The VIP is the first address of its subnet: with it the kernel would take the host's own away.
        lab.hosts[1].sh(&format!(
            "sysctl -qw net.ipv4.conf.all.promote_secondaries=0 net.ipv4.conf.eth0.promote_secondaries=0; \
             ip addr del {0}/16 dev eth0; ip addr add {VIP}/16 dev eth0; ip addr add 10.88.0.2/16 dev eth0; \
             ip addr add {0}/16 dev eth0",
            lab.hosts[1].wire.v4
        ));
        // The other host answers until its daemon runs, which would delay the first claim.
        lab.hosts[0].configure(&[router(254, &json!({ "ignoreConflicts": true }))]);
        lab.hosts[0].start();
        lab.hosts[0].comes_to(State::Active);
        lab.hosts[1].configure(&[router(253, &json!({}))]);
        lab.hosts[1].start();
        let host = &mut lab.hosts[1];
        until_true("it to be told", || host.state().is_some_and(|state| !state.foreign.is_empty()));
        assert!(host.has(&host.wire.v4.to_string()) && host.has(VIP));
        let asked = |lab: &Lab| who_answers(&asker, VIP.parse().unwrap(), 10) == BTreeSet::from([lab.hosts[0].mac()]);
        assert!(asked(&lab));
        lab.hosts[1].stop();
        lab.hosts[1].release();
        assert!(asked(&lab), "the fence has to stay where a stranger's VIP stays");
    });
}

#[test]
fn a_reload_takes_the_fence_to_another_link_and_address() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.start(&json!({}));
        lab.hosts[0].comes_to(State::Active);
        lab.hosts[0].sh(
            "ip link add link eth0 name mv0 type macvlan && ip link set mv0 up && ip addr add 10.8.0.11/24 dev mv0",
        );
        lab.hosts[0].configure(&[router(254, &json!({ "link": "mv0", "addresses": ["10.8.0.100"] }))]);
        lab.hosts[0].signal(Signal::SIGHUP);
        until_true("the rules of the other link", || {
            let rules = rules(&lab.hosts[0]);
            rules.contains("ingress device \"mv0\"") && rules.contains("10.8.0.100") && !rules.contains(VIP)
        });
        lab.hosts[0].comes_to(State::Active);
        assert!(fence_is(&lab.hosts[0], Fence::Lease));
    });
}
