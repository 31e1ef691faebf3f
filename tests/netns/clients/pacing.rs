//! Many clients of the API server return at a limited rate after a takeover, and none is forgotten.

use super::*;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use quorate_vrrp::pace::{Pace, WINDOW_MS};

fn scene() -> Scene {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, most, most).unwrap();
    Scene::new(&json!({}))
}

fn outlast_window() {
    sleep(Duration::from_millis(WINDOW_MS.into()));
}

/// Returns idle connections whose resets are spread over more than three seconds, once the Backup has heard of them.
fn crowd(scene: &Scene, vip: &str) -> Vec<TcpStream> {
    outlast_window();
    let crowd = (0..Pace::here().at_once() * 5).map(|_| connect(&scene.lab.hosts[CLIENT], vip).unwrap().0).collect();
    sleep(Duration::from_secs(2));
    crowd
}

fn await_resets(crowd: Vec<TcpStream>) {
    for mut stream in crowd {
        assert_eq!(learns(&mut stream), ErrorKind::ConnectionReset);
    }
}

fn hand_over_is_paced(vip: &str) {
    let mut scene = scene();
    let mut crowd = crowd(&scene, vip);
    // A client that is too new for the list.
    crowd.push(connect(&scene.lab.hosts[CLIENT], vip).unwrap().0);
    let start = Instant::now();
    scene.lab.hosts[scene.active].stop();
    assert_eq!(connections(&scene.lab.hosts[scene.active]), 0);
    scene.lab.hosts[scene.active].release();
    await_resets(crowd);
    assert!(start.elapsed() > Duration::from_secs(3), "all were reset at once");
}

#[test]
fn the_successor_paces_the_resets_after_the_old_daemon_has_exited() {
    on_wires(|| hand_over_is_paced(VIP));
}

#[test]
fn the_successor_paces_the_resets_over_ipv6() {
    on_wires(|| hand_over_is_paced(VIP6));
}

#[test]
fn the_old_holder_resets_all_clients_if_its_successor_has_no_list() {
    on_wires(|| {
        let mut scene = scene();
        scene.lab.hosts[1 - scene.active]
            .sh("nft 'table inet host { chain input { type filter hook input priority 0; udp dport 2383 drop; }; }'");
        let crowd = crowd(&scene, VIP);
        scene.lab.hosts[scene.active].stop();
        await_resets(crowd);
    });
}

#[test]
fn a_second_move_reaches_the_clients_that_still_wait() {
    on_wires(|| {
        let mut scene = scene();
        let (first, second) = (scene.active, 1 - scene.active);
        let mut clients = crowd(&scene, VIP);
        // Enough to fill the whole window.
        clients.extend((0..clients.len()).map(|_| connect(&scene.lab.hosts[CLIENT], VIP).unwrap().0));
        sleep(Duration::from_secs(2));
        scene.lab.hosts[first].stop();
        // The new daemon can know them only from its successor's lists.
        scene.lab.hosts[first].start();
        sleep(Duration::from_secs(2));
        scene.lab.hosts[second].stop();
        await_resets(clients);
    });
}

#[test]
fn only_a_host_that_floods_the_vip_just_after_a_takeover_is_refused() {
    on_wires(|| {
        let mut scene = scene();
        scene.servers.clear();
        outlast_window();
        scene.lab.hosts[scene.active].stop();
        let (hosts, holder) = (&scene.lab.hosts, 1 - scene.active);
        let listener = hosts[holder].wire.namespace.within(|| TcpListener::bind(("::", PORT)).unwrap());
        until_true("the VIP to move", || hosts[holder].has(VIP) && hosts[holder].has(VIP6));
        let is_refused = |from: usize, address: &str, dials: usize| {
            let to = service(&hosts[from], address);
            let dial = |_| TcpStream::connect_timeout(&to, PATIENCE).and_then(|_| listener.accept()).err();
            let error = hosts[from].wire.namespace.within(|| (0..dials).find_map(dial));
            error.inspect(|error| assert_eq!(error.kind(), ErrorKind::ConnectionRefused)).is_some()
        };
        let flood = Pace::here().at_once() * 10;
        for vip in [VIP, VIP6] {
            assert!(!is_refused(CLIENT, vip, 20), "a small cluster at {vip}");
            assert!(is_refused(CLIENT, vip, flood), "a flood at {vip}");
            assert!(!is_refused(POD, vip, 1), "another host at {vip}");
        }
        assert!(!is_refused(holder, VIP, flood) && !is_refused(holder, "127.0.0.1", flood));
        assert!(!is_refused(CLIENT, &hosts[holder].address().to_string(), flood));
        outlast_window();
        assert!(!is_refused(CLIENT, VIP, flood), "the limit has not ended");
    });
}
