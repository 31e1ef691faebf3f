//! The pre-vote on real links, with faults at the switch. The second host holds the VIP, so a Backup outranks it.

use crate::lab::{Host, Lab, on_wires, router};
use crate::wait::{until, until_true};
use quorate_vrrp::machine::{Fallback, Reason, State, VoteView};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{sleep, spawn};
use std::time::Duration;

const HOLDER: usize = 1;
/// Longer than a master without a majority waits.
const LONG: Duration = Duration::from_secs(4);

/// Masters with stand-ins for etcd's metrics port.
struct Site {
    lab: Lab,
    quorum: Vec<Arc<AtomicBool>>,
}

/// Starts a stand-in for etcd's metrics port, and returns the switch of its quorum.
pub fn serve_etcd(host: &Host) -> Arc<AtomicBool> {
    let listener = host.wire.namespace.within(|| TcpListener::bind("127.0.0.1:2381").unwrap());
    let quorum = Arc::new(AtomicBool::new(true));
    let shared = Arc::clone(&quorum);
    spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let (mut request, has_leader) = ([0; 512], shared.load(Ordering::SeqCst));
            let _ = stream.read(&mut request);
            let is_local = request.starts_with(b"GET /livez") || request.starts_with(b"GET /metrics");
            let code = if is_local || has_leader { 200 } else { 503 };
            let _ = write!(stream, "HTTP/1.0 {code} X\r\n\r\netcd_server_has_leader {}\n", u8::from(has_leader));
        }
    });
    quorum
}

impl Site {
    fn new(masters: u8, changes: impl Fn(&Lab, usize) -> Value) -> Self {
        let mut lab = Lab::new(masters);
        let quorum = lab.hosts.iter().map(serve_etcd).collect();
        for rank in [1, 0].into_iter().chain(2..masters) {
            let (at, target) = (usize::from(rank), json!({ "http": "http://127.0.0.1:2381/livez" }));
            let mut router = router(254 - rank, &changes(&lab, at));
            router["healthyFrom"] = json!(255 - masters);
            router.as_object_mut().unwrap().entry("api").or_insert(json!({ "port": 6443, "probes": [target] }));
            let probe = json!({ "target": target, "intervalMs": 300, "fall": 20, "rise": 1 });
            lab.hosts[at].configure_whole(&json!({ "routers": [router], "probes": [probe] }));
            lab.hosts[at].start();
            lab.hosts[HOLDER].comes_to(State::Active);
        }
        let site = Self { lab, quorum };
        site.await_whole();
        site
    }

    fn shows(&self, at: usize, what: &str, is_so: impl Fn(VoteView) -> bool) {
        until_true(what, || self.lab.hosts[at].router().and_then(|router| router.vote).is_some_and(&is_so));
    }

    fn await_whole(&self) {
        // A view shows faults only from its second sample on.
        sleep(Duration::from_millis(2200));
        for at in 0..self.lab.hosts.len() {
            self.shows(at, "all voters to hear each other", |view| {
                view.holders.len() == 1
                    && view == VoteView { rank: view.rank, holders: view.holders.clone(), ..VoteView::default() }
            });
        }
    }

    /// Replaces the switch's faults, and the set of members without a leader.
    fn fault(&self, drops: &[&str], leaderless: &[usize]) {
        for (at, quorum) in self.quorum.iter().enumerate() {
            quorum.store(!leaderless.contains(&at), Ordering::SeqCst);
        }
        self.lab.drop_at_switch(drops);
    }

    /// Runs `faults`, repairs them, and requires that no master changed its state.
    fn survives(&self, faults: impl FnOnce()) {
        let moves = || self.lab.hosts.iter().map(|host| host.router().unwrap().transitions).collect::<Vec<_>>();
        let before = moves();
        faults();
        self.fault(&[], &[]);
        self.await_whole();
        assert_eq!(moves(), before);
    }

    fn successor(&self) -> usize {
        let holds = |at: &usize| self.lab.hosts[*at].router().is_some_and(|router| router.state == State::Active);
        until("a successor", || (0..self.lab.hosts.len()).filter(|at| *at != HOLDER).find(holds))
    }
}

fn partial_faults_move_nothing_and_a_power_cut_does(mut site: Site) {
    site.survives(|| {
        site.fault(&["iifname p0 oifname p1", "iifname p1 oifname p0"], &[]);
        site.shows(2, "the cut to be named", |view| view.unheard == [(0, 1), (1, 0)].into());
        site.fault(&["oifname p0"], &[0]);
        sleep(LONG);
        site.fault(&["meta l4proto 112"], &[]);
        site.shows(HOLDER, "lost advertisements to be named", |view| view.miss_adverts.contains(&0));
        site.fault(&[""], &[0, 1, 2, 3, 4]);
        sleep(Duration::from_secs(1));
    });
    site.lab.hosts[HOLDER].kill_with_guardian();
    site.successor();
    site.lab.settled();
}

#[test]
fn three_masters_behind_closed_firewalls_survive_partial_faults() {
    on_wires(|| {
        partial_faults_move_nothing_and_a_power_cut_does(Site::new(3, |lab, at| {
            let chain =
                |hook| format!("chain c_{hook} {{ type filter hook {hook} priority 0; meta l4proto udp drop; }};");
            lab.hosts[at].sh(&format!("nft 'table inet site {{ {} {} }}'", chain("input"), chain("output")));
            json!({})
        }));
    });
}

#[test]
fn five_masters_with_unicast_survive_partial_faults() {
    on_wires(|| {
        partial_faults_move_nothing_and_a_power_cut_does(Site::new(5, |lab, at| {
            let source = lab.hosts[at].address();
            let peers: Vec<_> = lab.hosts.iter().map(Host::address).filter(|peer| *peer != source).collect();
            json!({ "transport": { "unicast": { "source": source, "peers": peers } } })
        }));
    });
}

#[test]
fn three_masters_with_ipv6_survive_partial_faults() {
    on_wires(|| {
        let site = Site::new(3, |_, _| json!({ "addresses": ["fe80::70:33", "fd77::100"] }));
        partial_faults_move_nothing_and_a_power_cut_does(site);
    });
}

#[test]
fn a_holder_whose_etcd_alone_has_no_leader_hands_over() {
    on_wires(|| {
        let site = Site::new(3, |_, _| json!({}));
        site.survives(|| {
            site.fault(&[], &[0, 1, 2]);
            sleep(LONG);
        });
        site.fault(&[], &[HOLDER]);
        assert_eq!(site.lab.hosts[site.successor()].router().unwrap().why, Some(Reason::ActiveUnhealthy));
        until_true("the cause to show", || site.lab.hosts[HOLDER].router().unwrap().etcd_stranded);
    });
}

#[test]
fn the_vip_moves_while_etcd_is_down_and_the_last_master_takes_it_after_a_recovery() {
    on_wires(|| {
        let mut site = Site::new(3, |_, _| json!({}));
        site.fault(&[], &[0, 1, 2]);
        site.lab.hosts[HOLDER].kill_with_guardian();
        let next = site.lab.settled();
        site.lab.hosts[HOLDER].start();
        site.await_whole();
        site.lab.hosts[HOLDER].kill_with_guardian();
        site.lab.hosts[next].kill_with_guardian();
        sleep(LONG);
        assert_eq!(site.lab.hosts[2 - next].router().unwrap().state, State::Backup);
        site.fault(&[], &[]);
        site.lab.hosts[2 - next].comes_to(State::Active);
    });
}

#[test]
fn a_further_router_claims_alone_and_yields_to_the_majority_despite_its_rank() {
    on_wires(|| {
        let site = Site::new(3, |_, _| json!({ "api": null }));
        let before = site.lab.hosts[HOLDER].router().unwrap().transitions;
        site.fault(&["oifname p0"], &[]);
        site.shows(HOLDER, "the second holder to be named", |view| view.holders == [0, 1].into());
        site.fault(&[], &[]);
        site.lab.hosts[0].comes_to(State::Backup);
        assert_eq!(site.lab.hosts[0].router().unwrap().why, Some(Reason::Outvoted));
        assert_eq!(site.lab.hosts[HOLDER].router().unwrap().transitions, before);
    });
}

#[test]
fn a_deaf_backup_whose_etcd_works_finds_the_holder_by_arp() {
    on_wires(|| {
        let site = Site::new(3, |_, _| json!({}));
        site.survives(|| {
            site.fault(&["oifname p0 meta l4proto { 112, udp }"], &[]);
            until_true("the search", || site.lab.hosts[0].state().unwrap().conflicts.iter().any(|it| it.is_master));
        });
    });
}

#[test]
fn beside_a_stopped_daemon_a_cut_off_backup_does_not_claim_and_a_holders_death_moves_the_vip() {
    on_wires(|| {
        let mut site = Site::new(3, |_, _| json!({}));
        site.lab.hosts[2].stop();
        sleep(LONG);
        let before = site.lab.hosts[0].router().unwrap().transitions;
        site.fault(&["iifname p0", "oifname p0"], &[0]);
        sleep(LONG);
        site.fault(&[], &[]);
        sleep(LONG);
        assert_eq!(site.lab.hosts[0].router().unwrap().transitions, before);
        site.lab.hosts[HOLDER].kill_with_guardian();
        site.lab.hosts[0].comes_to(State::Active);
    });
}

#[test]
fn a_switch_that_drops_reports_leaves_plain_vrrp() {
    on_wires(|| {
        let mut site = Site::new(3, |_, _| json!({}));
        site.fault(&["udp dport 2383"], &[]);
        for at in [0, 2] {
            site.shows(at, "the fallback", |view| view.fallback == Some(Fallback::NoReports));
        }
        site.fault(&["udp dport 2383"], &[0, 1, 2]);
        site.lab.hosts[HOLDER].kill_with_guardian();
        site.lab.settled();
    });
}

#[test]
fn a_cut_off_holder_stops_answering_and_does_not_take_the_vip_back() {
    on_wires(|| {
        let site = Site::new(3, |_, _| json!({}));
        site.fault(&["iifname p1", "oifname p1"], &[HOLDER]);
        let (next, old) = (site.successor(), &site.lab.hosts[HOLDER]);
        old.comes_to(State::Backup);
        assert_eq!(old.router().unwrap().why, Some(Reason::Alone));
        until_true("the address to go", || !old.has(crate::lab::VIP));
        site.survives(|| sleep(LONG));
        assert_eq!(site.lab.settled(), next);
    });
}
