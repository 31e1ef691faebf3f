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

/// Ends the holder without a word to its clients, and waits for its successor.
fn cut_power(scene: &mut Scene) {
    scene.lab.port(scene.active, "down");
    scene.lab.hosts[scene.active].kill();
    scene.lab.hosts[scene.active].release();
    scene.lab.hosts[1 - scene.active].comes_to(State::Active);
}

fn power_cut_is_paced(mut scene: Scene, vip: &str) {
    let crowd = crowd(&scene, vip, 5);
    let start = Instant::now();
    cut_power(&mut scene);
    await_resets(crowd);
    let took = start.elapsed();
    assert!(took > Duration::from_secs(3), "all were reset within {took:?}");
}

#[test]
fn the_successor_paces_the_resets_after_a_power_cut() {
    on_wires(|| power_cut_is_paced(scene(), VIP));
}

#[test]
fn the_successor_paces_the_resets_over_ipv6() {
    on_wires(|| power_cut_is_paced(scene(), VIP6));
}

#[test]
fn a_hand_over_resets_firewalled_clients_beside_others() {
    on_wires(|| {
        let mut scene = scene();
        let crowd = crowd(&scene, VIP, 5);
        let ports = crowd.iter().skip(1).step_by(4).map(|it| it.local_addr().unwrap().port().to_string());
        let rule = format!("tcp dport {{ {} }} tcp sequence 0 drop", ports.collect::<Vec<_>>().join(", "));
        scene.lab.hosts[CLIENT]
            .sh(&format!("nft 'table inet host {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'"));
        scene.lab.hosts[scene.active].stop();
        await_resets(crowd);
    });
}

#[test]
fn no_client_is_left_waiting_beside_a_master_that_never_reports() {
    on_wires(|| {
        let mut scene = Scene::new(&json!({}));
        let crowd = crowd(&scene, VIP, 5);
        cut_power(&mut scene);
        until_true("the tickles", || scene.lab.hosts[1 - scene.active].log().contains("clients of the former Active"));
        sleep(Duration::from_secs(1));
        scene.lab.hosts[1 - scene.active].stop();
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
        cut_power(&mut scene);
        scene.lab.port(first, "up");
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
