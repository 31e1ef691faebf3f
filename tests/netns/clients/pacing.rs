//! Many clients of the API server return at a limited rate after a takeover, and none is forgotten.

use super::*;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use quorate_vrrp::pace::{Pace, WINDOW_MS};

fn scene() -> Scene {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, most, most).unwrap();
    // Three masters with the pre-vote. The third only votes, so the successor is known.
    let mut scene = Scene::new(&json!({}));
    let arbiter = &mut scene.lab.hosts[POD];
    arbiter.configure(&[router(252, &json!({ "addresses": [VIP6, VIP], "onlyVotes": true }))]);
    arbiter.start();
    scene
}

/// Returns idle connections, so many `times` those that are reset at once, after the Backup has heard of them.
fn crowd(scene: &Scene, vip: &str, times: usize) -> Vec<TcpStream> {
    let crowd =
        (0..Pace::here().at_once() * times).map(|_| connect(&scene.lab.hosts[CLIENT], vip).unwrap().0).collect();
    sleep(Duration::from_secs(2));
    crowd
}

fn await_resets(crowd: Vec<TcpStream>) {
    for mut stream in crowd {
        assert_eq!(learns(&mut stream), ErrorKind::ConnectionReset);
    }
}

fn hand_over_is_paced(mut scene: Scene, vip: &str) {
    let mut crowd = crowd(&scene, vip, 5);
    // A client that is too new for the list.
    crowd.push(connect(&scene.lab.hosts[CLIENT], vip).unwrap().0);
    let start = Instant::now();
    scene.lab.hosts[scene.active].stop();
    assert_eq!(connections(&scene.lab.hosts[scene.active]), 0);
    scene.lab.hosts[scene.active].release();
    await_resets(crowd);
    let took = start.elapsed();
    let seen = scene.lab.hosts[1 - scene.active].sh("(ip neighbour; nstat -as TcpOutRsts '*InAddrErrors') | xargs");
    assert!(took > Duration::from_secs(3), "all were reset within {took:?}; the successor has: {seen}");
}

#[test]
fn the_successor_paces_the_resets_after_the_old_daemon_has_exited() {
    on_wires(|| hand_over_is_paced(scene(), VIP));
}

#[test]
fn the_successor_paces_the_resets_over_ipv6() {
    on_wires(|| hand_over_is_paced(scene(), VIP6));
}

#[test]
fn the_successor_paces_the_resets_although_its_first_tickles_are_lost() {
    on_wires(|| {
        let scene = scene();
        // A tickle has 40 bytes.
        let rule = format!("tcp sequence 0 quota until {} bytes drop", Pace::here().at_once() * 40);
        scene.lab.hosts[CLIENT]
            .sh(&format!("nft 'table inet host {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'"));
        hand_over_is_paced(scene, VIP);
    });
}

/// Hands over while `host` drops the incoming packets that match `rule`, and awaits every client's reset.
fn all_are_reset_despite(host: fn(&Scene) -> usize, rule: &str) {
    let mut scene = scene();
    let filter =
        format!("nft 'table inet host {{ chain input {{ type filter hook input priority 0; {rule} drop; }}; }}'");
    scene.lab.hosts[host(&scene)].sh(&filter);
    let crowd = crowd(&scene, VIP, 5);
    scene.lab.hosts[scene.active].stop();
    await_resets(crowd);
}

#[test]
fn the_old_holder_resets_all_clients_if_its_successor_has_no_list() {
    on_wires(|| all_are_reset_despite(|scene| 1 - scene.active, "udp dport 2383"));
}

#[test]
fn the_old_holder_resets_all_clients_if_its_successors_firewall_drops_their_replies() {
    on_wires(|| all_are_reset_despite(|scene| 1 - scene.active, "ct state new,invalid tcp flags & syn == 0"));
}

#[test]
fn the_old_holder_resets_all_clients_if_their_firewall_drops_tickles() {
    on_wires(|| all_are_reset_despite(|_| CLIENT, "tcp sequence 0"));
}

#[test]
fn no_client_is_left_waiting_beside_a_master_that_never_reports() {
    on_wires(|| {
        let mut scene = Scene::new(&json!({}));
        let crowd = crowd(&scene, VIP, 5);
        scene.lab.hosts[scene.active].stop();
        scene.lab.hosts[1 - scene.active].stop();
        await_resets(crowd);
    });
}

#[test]
fn the_old_holder_resets_its_own_pods_which_the_successor_cannot_reach() {
    on_wires(|| {
        let mut scene = scene();
        let pod = crate::wire::namespace::Namespace::new();
        scene.lab.hosts[scene.active].sh(&format!(
            "ip link add cni0 type veth peer name eth0 netns {} && ip address add 10.244.0.1/24 dev cni0 && \
             ip link set cni0 up",
            pod.path()
        ));
        for line in ["address add 10.244.0.2/24 dev eth0", "link set eth0 up", "route add default via 10.244.0.1"] {
            pod.run(&format!("ip {line}"));
        }
        let dial = |_| {
            let mut stream = TcpStream::connect((VIP, PORT)).unwrap();
            stream.set_read_timeout(Some(PATIENCE)).unwrap();
            assert!(stream.read(&mut [0; 64]).unwrap() > 0);
            stream
        };
        let crowd = pod.within(|| (0..Pace::here().at_once() * 3).map(dial).collect());
        sleep(Duration::from_secs(2));
        scene.lab.hosts[scene.active].stop();
        await_resets(crowd);
    });
}

#[test]
fn a_second_move_reaches_the_clients_that_still_wait() {
    on_wires(|| {
        let mut scene = scene();
        let (first, second) = (scene.active, 1 - scene.active);
        // Enough to fill the whole window.
        let clients = crowd(&scene, VIP, 10);
        scene.lab.hosts[first].stop();
        // The new daemon can know them only from its successor's lists.
        scene.lab.hosts[first].start();
        sleep(Duration::from_secs(2));
        scene.lab.hosts[second].stop();
        await_resets(clients);
    });
}

/// Stops the holder, waits until its successor has reset these clients, and returns the successor.
fn hand_over(scene: &mut Scene, clients: Vec<TcpStream>) -> usize {
    scene.lab.hosts[scene.active].stop();
    await_resets(clients);
    scene.servers.clear();
    1 - scene.active
}

/// Returns whether `server` refuses one of so many connections from `client`.
fn refuses(server: &Host, client: &Host, address: &str, dials: usize) -> bool {
    let listener = server.wire.namespace.within(|| TcpListener::bind(("::", PORT)).unwrap());
    let to = service(client, address);
    let dial = |_| TcpStream::connect_timeout(&to, PATIENCE).and_then(|_| listener.accept()).err();
    let error = client.wire.namespace.within(|| (0..dials).find_map(dial));
    error.inspect(|error| assert_eq!(error.kind(), ErrorKind::ConnectionRefused)).is_some()
}

#[test]
fn a_takeover_with_few_clients_refuses_nothing() {
    on_wires(|| {
        let mut scene = scene();
        let few = crowd(&scene, VIP, 1);
        let holder = hand_over(&mut scene, few);
        assert!(!refuses(&scene.lab.hosts[holder], &scene.lab.hosts[CLIENT], VIP, Pace::here().at_once() * 10));
    });
}

#[test]
fn a_takeover_with_many_clients_refuses_only_floods_at_the_vip_and_only_for_a_while() {
    on_wires(|| {
        let mut scene = scene();
        let many = crowd(&scene, VIP, 2);
        let holder = hand_over(&mut scene, many);
        let [holder, client, other] = [holder, CLIENT, POD].map(|at| &scene.lab.hosts[at]);
        let flood = Pace::here().at_once() * 10;
        for vip in [VIP, VIP6] {
            assert!(!refuses(holder, client, vip, 10), "within the budget at {vip}");
            assert!(refuses(holder, client, vip, flood), "a flood at {vip}");
            assert!(!refuses(holder, other, vip, 1), "another host at {vip}");
        }
        assert!(!refuses(holder, holder, VIP, flood) && !refuses(holder, holder, "127.0.0.1", flood));
        assert!(!refuses(holder, client, &holder.address().to_string(), flood));
        sleep(Duration::from_millis(WINDOW_MS.into()));
        assert!(!refuses(holder, client, VIP, flood), "the limit has not ended");
    });
}
