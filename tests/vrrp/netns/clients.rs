//! No client left behind: a client that is connected to the VIP when it is let go gets a reset, and meets the successor
//! when it comes back.

mod pacing;

use crate::lab::{Host, Lab, VIP, on_wires, router};
use crate::wait::{PATIENCE, until_true};
use nix::sys::signal::Signal;
use quorate_vrrp::client_list::{self, Client};
use quorate_vrrp::machine::State;
use serde_json::json;
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// The port at which the API server listens.
const PORT: u16 = 6443;
/// Beside [`VIP`]; of the link, so that clients of the lab reach it without a route.
const VIP6: &str = "fe80::70:33";

/// Greets each client with its number, and keeps the connection without another word.
struct Server {
    accepted: Arc<AtomicUsize>,
    done: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    fn start(host: &Host, number: u8) -> Self {
        // One socket for both families, as an API server has it: its IPv4 connections are those of an IPv6 socket.
        let listener = host.wire.namespace.within(|| TcpListener::bind((Ipv6Addr::UNSPECIFIED, PORT)).unwrap());
        listener.set_nonblocking(true).unwrap();
        let (accepted, done) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
        let (count, end) = (Arc::clone(&accepted), Arc::clone(&done));
        let thread = spawn(move || {
            let mut kept = Vec::new();
            while !end.load(Ordering::Relaxed) {
                match listener.accept() {
                    Ok((mut stream, _)) => {
                        count.fetch_add(1, Ordering::Relaxed);
                        let _ = stream.write_all(&[number]);
                        kept.push(stream);
                    }
                    Err(_) => sleep(Duration::from_millis(1)),
                }
            }
        });
        Self { accepted, done, thread: Some(thread) }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.done.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Returns where a client of this host finds the service.
fn service(host: &Host, vip: &str) -> SocketAddr {
    match vip.parse().unwrap() {
        IpAddr::V4(vip) => (vip, PORT).into(),
        IpAddr::V6(vip) => {
            let index = host.wire.namespace.within(|| nix::net::if_::if_nametoindex("eth0").unwrap());
            SocketAddrV6::new(vip, PORT, 0, index).into()
        }
    }
}

/// Returns a connection from this host to the VIP, and the number that it was greeted with; nothing when it was not.
fn connect(host: &Host, vip: &str) -> Option<(TcpStream, u8)> {
    let service = service(host, vip);
    let mut stream = host.wire.namespace.within(|| TcpStream::connect_timeout(&service, PATIENCE)).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut number = [0];
    stream.read_exact(&mut number).ok().map(|()| (stream, number[0]))
}

/// Waits in silence until a connection ends, and how it did.
fn learns(stream: &mut TcpStream) -> ErrorKind {
    stream.read(&mut [0]).map_or_else(|error| error.kind(), |_| ErrorKind::UnexpectedEof)
}

/// Connections of a host that are at the VIP, in either family.
fn connections(host: &Host) -> usize {
    let lines = host.sh("ss -Htan state connected exclude time-wait");
    lines.lines().filter(|line| line.contains(VIP) || line.contains(VIP6)).count()
}

/// Masters with a server each, a client, and the VIP in both families.
struct Scene {
    lab: Lab,
    servers: Vec<Server>,
    active: usize,
}

const CLIENT: usize = 2;
const POD: usize = 3;

impl Scene {
    fn new(changes: &serde_json::Value) -> Self {
        Self::with([changes, changes])
    }

    /// With changes for each master.
    fn with(changes: [&serde_json::Value; 2]) -> Self {
        let mut lab = Lab::new(4);
        for (at, priority) in [(0, 254), (1, 253)] {
            let mut changes = changes[at].clone();
            changes["addresses"] = json!([VIP6, VIP]);
            changes.as_object_mut().unwrap().entry("api").or_insert(json!({ "port": PORT, "probes": [] }));
            lab.hosts[at].configure(&[router(priority, &changes)]);
            lab.hosts[at].start();
        }
        let active = lab.settled();
        until_true("the VIP on its link", || lab.hosts[active].has(VIP) && lab.hosts[active].has(VIP6));
        let servers = [0, 1].map(|at| Server::start(&lab.hosts[at], at.try_into().unwrap())).into();
        Self { lab, servers, active }
    }

    /// Has `depart` take the VIP from the Active, and requires that silent clients are reset and meet the other master
    /// at once.
    fn clients_follow(&mut self, depart: impl FnOnce(&mut Host)) {
        let (active, successor) = (self.active, 1 - self.active);
        let mut waiting = Vec::new();
        for vip in [VIP, VIP6] {
            // One over the wire, and one on the Active itself, which no fence keeps from its own server.
            for from in [CLIENT, active] {
                let (stream, who) = connect(&self.lab.hosts[from], vip).unwrap();
                assert_eq!(usize::from(who), active);
                waiting.push((vip, from, stream));
            }
        }
        let before = self.servers[active].accepted.load(Ordering::Relaxed);
        let start = Instant::now();
        depart(&mut self.lab.hosts[active]);
        let back = waiting.into_iter().map(|(vip, from, mut stream)| {
            let how = learns(&mut stream);
            println!("{vip} from {from}: {how:?} after {:?}", start.elapsed());
            let expected = if from == active { ErrorKind::ConnectionAborted } else { ErrorKind::ConnectionReset };
            assert!(how == expected || (from == active && how == ErrorKind::ConnectionReset), "{vip} {from}: {how:?}");
            if from == CLIENT {
                let (_, who) = connect(&self.lab.hosts[from], vip).unwrap();
                assert_eq!(usize::from(who), successor, "a client that came back met the old holder");
                println!("{vip} from {from}: back after {:?}", start.elapsed());
            }
        });
        back.for_each(drop);
        self.lab.hosts[successor].comes_to(State::Active);
        assert_eq!(self.servers[active].accepted.load(Ordering::Relaxed), before, "the old holder took a client");
        until_true("the VIP to be gone", || !self.lab.hosts[active].has(VIP) && !self.lab.hosts[active].has(VIP6));
        assert_eq!(connections(&self.lab.hosts[active]), 0, "{}", self.lab.hosts[active].log());
    }
}

impl Scene {
    /// Freezes the Active and cuts its cable, and requires that silent clients are reset all the same and meet the
    /// successor.
    fn clients_of_the_vanished_follow(&mut self) {
        let (active, successor) = (self.active, 1 - self.active);
        let mut waiting = Vec::new();
        for vip in [VIP, VIP6] {
            // One of them on the master that takes over.
            for from in [CLIENT, successor] {
                let (stream, who) = connect(&self.lab.hosts[from], vip).unwrap();
                assert_eq!(usize::from(who), active);
                waiting.push((vip, from, stream));
            }
        }
        // A list has to arrive in this time; without one the clients below wait for ever.
        sleep(Duration::from_secs(2));
        let start = Instant::now();
        self.lab.hosts[active].signal(Signal::SIGSTOP);
        self.lab.port(active, "down");
        for (vip, from, mut stream) in waiting {
            let how = learns(&mut stream);
            println!("{vip} from {from}: {how:?} after {:?}", start.elapsed());
            let ended = how == ErrorKind::ConnectionReset || (from == successor && how == ErrorKind::ConnectionAborted);
            assert!(ended, "{vip} from {from}: {how:?} {}", self.lab.hosts[successor].log());
            let (_, who) = connect(&self.lab.hosts[from], vip).unwrap();
            assert_eq!(usize::from(who), successor);
        }
        until_true("it to be told", || {
            self.lab.hosts[successor].log().contains("clients of the former Active are made to reconnect")
        });
    }

    /// Sends both masters what looks like a list, from a host that is none.
    fn forge(&self, datagram: &[u8]) {
        let stranger = &self.lab.hosts[CLIENT];
        let socket = stranger.wire.namespace.within(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap());
        socket.set_ttl(255).unwrap();
        for master in &self.lab.hosts[..2] {
            socket.send_to(datagram, (master.address(), client_list::PORT)).unwrap();
        }
    }
}

#[test]
fn silent_clients_of_a_master_that_is_frozen_and_cut_off_are_reset_and_meet_its_successor() {
    on_wires(|| {
        let mut scene = Scene::new(&json!({}));
        scene.clients_of_the_vanished_follow();
        // What comes back has no client of its own and takes none.
        scene.lab.port(scene.active, "up");
        scene.lab.hosts[scene.active].signal(Signal::SIGCONT);
        // Its document is of before it was frozen until it has looked at the time.
        let state = |host: usize| scene.lab.hosts[host].router().map(|router| router.state);
        let (old, successor) = (scene.active, 1 - scene.active);
        until_true("what comes back to be a Backup", || state(old) == Some(State::Backup));
        until_true("its successor to be Active", || state(successor) == Some(State::Active));
        assert_eq!(scene.lab.settled(), successor);
        until_true("the old connections to end", || connections(&scene.lab.hosts[scene.active]) == 0);
    });
}

#[test]
fn silent_clients_of_a_vanished_unicast_peer_are_reset_and_forged_lists_change_nothing() {
    on_wires(|| {
        let unicast = |peer: &str| json!({ "transport": { "unicast": { "peers": [peer] } } });
        let mut scene = Scene::with([&unicast("10.77.0.2"), &unicast("10.77.0.1")]);
        let vrid = 51.try_into().unwrap();
        let vip: IpAddr = VIP.parse().unwrap();
        let many: Vec<_> =
            (1..=u16::MAX).map(|port| Client { vip, service: PORT, address: [198, 51, 100, 7].into(), port }).collect();
        let mut garbled = client_list::datagrams(vrid, &many[..1]).remove(0);
        for length in 0..garbled.len() {
            scene.forge(&garbled[..length]);
        }
        garbled.extend([0xff; 5000]);
        scene.forge(&garbled);
        for datagram in client_list::datagrams(vrid, &many) {
            scene.forge(&datagram);
        }
        scene.clients_of_the_vanished_follow();
        let log = scene.lab.hosts[1 - scene.active].log();
        assert!(log.contains(" 4 clients of the former Active"), "a list of a stranger was believed: {log}");
    });
}

/// Makes a network behind `node`, as a pod has it: the node translates the returned address to the VIP, and
/// masquerades.
fn attach_pod(node: &Host, pod: &Host) -> String {
    let (gateway, number) = (node.address(), node.wire.index);
    let service = format!("10.96.0.{}", number + 1);
    node.sh(&format!(
        "ip address add 10.244.{number}.1/24 dev eth0; sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 \
             net.ipv4.conf.eth0.send_redirects=0
         nft 'table ip pods {{
             chain to {{ type nat hook prerouting priority -100; ip daddr {service} dnat to {VIP}; }}
             chain from {{ type nat hook postrouting priority 100; ct status dnat snat to {gateway}; }}
             chain through {{ type filter hook forward priority 0; ct state invalid drop; }}
         }}'"
    ));
    pod.sh(&format!(
        "ip address replace 10.244.{number}.2/24 dev eth0; ip route replace {service} via 10.244.{number}.1"
    ));
    service
}

#[test]
fn silent_pods_on_a_worker_and_on_the_successor_are_reset_when_the_holder_vanishes() {
    on_wires(|| {
        let scene = Scene::new(&json!({}));
        let (hosts, successor) = (&scene.lab.hosts, 1 - scene.active);
        let mut waiting = Vec::new();
        for node in [CLIENT, successor] {
            let service = attach_pod(&hosts[node], &hosts[POD]);
            // Whether connection tracking passes a packet can depend on the connection's random sequence numbers.
            waiting.extend((0..16).map(|_| (node, connect(&hosts[POD], &service).unwrap().0)));
        }
        sleep(Duration::from_secs(2));
        hosts[scene.active].signal(Signal::SIGSTOP);
        scene.lab.port(scene.active, "down");
        for (node, mut stream) in waiting {
            assert_eq!(learns(&mut stream), ErrorKind::ConnectionReset, "behind host {node}");
        }
    });
}

#[test]
fn a_server_without_its_etcd_keeps_no_clients_unless_no_master_is_healthy() {
    on_wires(|| {
        let etcd = json!({ "tcp": "127.0.0.1:2381" });
        let probes = json!([{ "target": etcd, "intervalMs": 100, "fall": 3, "rise": 1 }]);
        let scene = Scene::new(&json!({ "probes": probes, "api": { "port": PORT, "probes": [etcd] } }));
        let hosts = &scene.lab.hosts;
        let clients = || [0, 1].map(|at| connect(&hosts[CLIENT], &hosts[at].address().to_string()).unwrap().0);
        let stays = |stream: &mut TcpStream| {
            stream.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
            learns(stream) == ErrorKind::WouldBlock
        };
        let [mut on_first, mut on_second] = clients();
        assert!(stays(&mut on_first) && stays(&mut on_second), "no master has its etcd");

        let mut local = connect(&hosts[1], "127.0.0.1").unwrap().0;
        on_second.set_read_timeout(Some(PATIENCE)).unwrap();
        let _etcd = hosts[0].wire.namespace.within(|| TcpListener::bind("127.0.0.1:2381").unwrap());
        assert_eq!(learns(&mut on_second), ErrorKind::ConnectionReset);
        let mut again = hosts[CLIENT].wire.namespace.within(|| TcpStream::connect((hosts[1].address(), PORT)).unwrap());
        again.set_read_timeout(Some(PATIENCE)).unwrap();
        assert_eq!(again.read_to_end(&mut Vec::new()).unwrap_err().kind(), ErrorKind::ConnectionReset);
        assert!(stays(&mut on_first) && stays(&mut local));

        let _etcd = hosts[1].wire.namespace.within(|| TcpListener::bind("127.0.0.1:2381").unwrap());
        until_true("the second master to be healthy", || hosts[1].router().is_some_and(|it| it.priority == 253));
        assert!(clients().iter_mut().all(stays));
    });
}

#[test]
fn silent_clients_are_reset_and_meet_the_successor_when_their_master_stops() {
    on_wires(|| Scene::new(&json!({})).clients_follow(Host::stop));
}

#[test]
fn a_request_in_flight_is_answered_before_its_master_stops() {
    on_wires(|| {
        let mut scene = Scene::new(&json!({}));
        scene.servers.clear();
        let (active, client) = (&scene.lab.hosts[scene.active], &scene.lab.hosts[CLIENT]);
        let listener = active.wire.namespace.within(|| TcpListener::bind((VIP, PORT)).unwrap());
        let mut asking = client.wire.namespace.within(|| TcpStream::connect((VIP, PORT)).unwrap());
        let mut served = listener.accept().unwrap().0;
        asking.set_read_timeout(Some(PATIENCE)).unwrap();
        asking.write_all(&[b'?'; 100]).unwrap();
        served.peek(&mut [0]).unwrap();
        active.signal(Signal::SIGTERM);
        // Longer than a hand-over takes.
        sleep(Duration::from_millis(50));
        served.write_all(b"!").unwrap();
        asking.read_exact(&mut [0]).unwrap();
        assert_eq!(learns(&mut asking), ErrorKind::ConnectionReset);
        scene.lab.hosts[1 - scene.active].comes_to(State::Active);
    });
}

#[test]
fn silent_clients_are_reset_and_meet_the_successor_when_their_master_is_preempted() {
    on_wires(|| {
        Scene::new(&json!({ "preempt": "atOnce" })).clients_follow(|host| {
            let changes = json!({ "preempt": "atOnce", "addresses": [VIP6, VIP] });
            host.configure(&[router(240, &changes)]);
            host.signal(Signal::SIGHUP);
        });
    });
}

#[test]
fn silent_clients_are_reset_and_meet_the_successor_when_the_daemon_of_their_master_is_killed() {
    // At one second the silence alone would take three.
    on_wires(|| Scene::new(&json!({ "advertIntervalCs": 100 })).clients_follow(Host::kill));
}

#[test]
fn a_thawed_master_resets_the_clients_that_it_has_no_longer() {
    on_wires(|| {
        let mut scene = Scene::new(&json!({}));
        let successor = 1 - scene.active;
        scene.clients_follow(|host| {
            host.signal(Signal::SIGSTOP);
            sleep(Duration::from_secs(1));
            assert!(host.has(VIP), "it was the lease that ended");
            host.signal(Signal::SIGCONT);
        });
        assert_eq!(scene.lab.settled(), successor);
    });
}

#[test]
fn clients_of_an_address_whose_lifetime_ended_are_reset_all_the_same() {
    on_wires(|| {
        // What the lifetime does after ten seconds is done by hand.
        let freeze = |host: &mut Host| {
            host.signal(Signal::SIGSTOP);
            sleep(Duration::from_secs(1));
            host.sh(&format!("ip addr del {VIP}/32 dev eth0; ip addr del {VIP6}/128 dev eth0"));
        };
        Scene::new(&json!({})).clients_follow(|host| {
            freeze(host);
            host.signal(Signal::SIGCONT);
        });
        // The watchdog's way.
        Scene::new(&json!({})).clients_follow(|host| {
            freeze(host);
            host.kill();
        });
    });
}

#[test]
fn a_router_that_gets_another_address_resets_the_clients_of_the_old_one() {
    on_wires(|| {
        let scene = Scene::new(&json!({}));
        let active = scene.active;
        let (mut stream, _) = connect(&scene.lab.hosts[CLIENT], VIP).unwrap();
        let (mut other, _) = connect(&scene.lab.hosts[CLIENT], VIP6).unwrap();
        scene.lab.hosts[active].configure(&[router(254, &json!({ "addresses": [VIP6, "10.77.0.101"] }))]);
        scene.lab.hosts[active].signal(Signal::SIGHUP);
        assert_eq!(learns(&mut stream), ErrorKind::ConnectionReset);
        until_true("the other address", || scene.lab.hosts[active].has("10.77.0.101"));
        other.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        assert_eq!(learns(&mut other), ErrorKind::WouldBlock, "a client of the address that stays");
        assert_eq!(connections(&scene.lab.hosts[active]), 1);
    });
}

#[test]
fn no_client_is_reset_by_a_master_that_overslept_and_that_nobody_replaced() {
    on_wires(|| {
        let mut scene = Scene::new(&json!({}));
        let (active, other) = (scene.active, 1 - scene.active);
        scene.lab.hosts[other].stop();
        let (mut stream, _) = connect(&scene.lab.hosts[CLIENT], VIP).unwrap();
        let before = scene.lab.hosts[active].router().unwrap().transitions;
        scene.lab.hosts[active].signal(Signal::SIGSTOP);
        sleep(Duration::from_millis(500));
        scene.lab.hosts[active].signal(Signal::SIGCONT);
        until_true("two more transitions", || {
            scene.lab.hosts[active].router().is_some_and(|router| router.transitions >= before + 2)
        });
        scene.lab.hosts[active].comes_to(State::Active);
        stream.set_read_timeout(Some(Duration::from_millis(500))).unwrap();
        assert_eq!(learns(&mut stream), ErrorKind::WouldBlock, "it stays connected");
    });
}

#[test]
fn a_vip_that_something_else_adds_beside_the_held_one_costs_no_client() {
    on_wires(|| {
        let scene = Scene::new(&json!({}));
        let active = &scene.lab.hosts[scene.active];
        let (mut stream, _) = connect(&scene.lab.hosts[CLIENT], VIP).unwrap();
        // A network manager, and a service proxy that has it on a link of its own.
        active.sh(&format!("ip addr add {VIP}/16 dev eth0; ip addr add {VIP}/32 dev lo"));
        until_true("both to be taken off", || {
            active.state().is_some_and(|state| state.foreign.iter().filter(|foreign| foreign.removed).count() == 2)
        });
        stream.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
        assert_eq!(learns(&mut stream), ErrorKind::WouldBlock, "the client is connected still");
        assert!(active.has(VIP));
    });
}
