//! A real API server behind the VIP: what its clients notice when the VIP moves.

use super::misconfigured;
use crate::harness::clients::{self, ANSWER, Asking};
use crate::harness::master::Master;
use crate::harness::network::{Loss, VIP6};
use crate::harness::{Lab, events, kube, network, wait};
use anyhow::ensure;
use quorate_model::pki::serving::Seen;
use std::sync::mpsc;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// For API servers to start side by side on two busy cores.
const STARTED_WITHIN: Duration = Duration::from_secs(90);
/// For whatever a client waits for: only a fault reaches it, and less than what a client's own health check takes.
const NOTICED_WITHIN: Duration = Duration::from_secs(25);
/// For a watch that nobody ends: longer than anything here waits for one.
const SILENT: Duration = Duration::from_secs(60);
/// The path by which an API server reads from etcd behind a quorum, each time.
pub(super) const IN_ETCD: &str = "/api/v1/namespaces/default";
/// The time that clients are watched while a master is cut off: many refreshes of announcements, and the time after
/// which neighbours doubt what they learned.
const STAYS_DOWN: Duration = Duration::from_secs(35);
/// Clients that wait in silence.
const WATCHES: usize = 20;
/// Objects that are made while the VIP moves.
const OBJECTS: usize = 500;

pub fn clients_of_the_api_server_follow_the_vip(lab: &mut Lab) -> anyhow::Result<()> {
    let Some(programs) = kube::kept_or_skip("clients_of_the_api_server_follow_the_vip") else { return Ok(()) };
    println!("with Kubernetes {}", kube::version(&programs));
    lab.wipe_all()?;
    lab.desk.prepare_edited(kube::with_api_at_both)?;
    network::speak_ipv6()?;
    lab.masters.iter().try_for_each(Master::speak_ipv6)?;
    lab.boot_all()?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    lab.start_api_servers(&programs)?;
    healthy_everywhere(lab)?;
    what_an_api_server_shows_to_etcd_opens_its_client_port(lab)?;
    clients_verify_what_it_shows_them(lab)?;
    misconfigured::those_that_are_set_wrongly_are_named_and_get_no_vip(lab)?;
    healthy_everywhere(lab)?;
    one_that_has_to_stop_is_alive_and_not_ready(lab)?;
    a_request_at_an_api_server_that_hangs_ends_when_the_vip_moves(lab)?;
    an_api_server_that_is_restarted_lets_the_vip_leave_first(lab)?;
    an_ordered_hand_over_resets_every_watch(lab)?;
    who_follows_objects_misses_none_while_the_vip_moves(lab)?;
    an_active_that_is_cut_off_from_the_others_leaves_clients_to_them(lab)?;
    healthy_everywhere(lab)?;
    a_power_cut_resets_every_watch_too(lab)
}

/// Waits until every probe succeeds, and the API server at the VIP answers.
pub(super) fn healthy_everywhere(lab: &Lab) -> anyhow::Result<()> {
    let quiet = |_: Duration, _: &str| {};
    wait::until("healthy API servers", STARTED_WITHIN, quiet, || {
        lab.holder()?;
        lab.masters.iter().try_for_each(|master| {
            let state = std::fs::read(master.root()?.join("run/quorate/vrrpd/state.json"))?;
            let state: quorate_vrrp::state::State = serde_json::from_slice(&state)?;
            ensure!(state.unhealthy.is_empty(), "{}: {:?}", master.name, state.unhealthy);
            Ok(())
        })?;
        let code = kube::get("/livez", ANSWER)?;
        ensure!(code == 200, "the API server at the VIP answers {code}");
        Ok(())
    })
    .map(drop)
}

fn what_an_api_server_shows_to_etcd_opens_its_client_port(lab: &Lab) -> anyhow::Result<()> {
    for master in &lab.masters {
        let place = kube::HANDED_OVER;
        let seen = master.must("stat", &["--format=%U %a", &format!("{place}/apiserver-etcd-client.key")])?;
        ensure!(seen.trim() == format!("{} 600", kube::USER), "{}: {seen}", master.name);
        let client = format!("{place}/apiserver-etcd-client");
        let (ca, certificate, key) =
            (format!("--cacert={place}/ca.crt"), format!("--cert={client}.crt"), format!("--key={client}.key"));
        let shown = [ca.as_str(), &certificate, &key, "--endpoints=https://127.0.0.1:2379", "endpoint", "health"];
        let health = master.ask("etcdctl", &shown)?;
        ensure!(health.status.success(), "etcd refuses it: {}", String::from_utf8_lossy(&health.stderr));
    }
    Ok(())
}

/// By the names of the VIP, of the service and of its address; and status says until when.
fn clients_verify_what_it_shows_them(lab: &Lab) -> anyhow::Result<()> {
    let ca = lab.desk.api_server_ca()?;
    for name in ["10.20.0.100", "fd00:20::100", "kubernetes.default.svc", "10.96.0.1"] {
        kube::verified(&ca, name)?;
    }
    ensure!(kube::verified(&ca, "another.name").is_err(), "a client that verifies nothing");
    for master in &lab.masters {
        // Written by a run that began when it was up.
        master.must("systemctl", &["start", "quorate-reconcile.service"])?;
        let status: quorate_master::status::Status =
            serde_json::from_str(&master.must("quorate", &["status", "--json"])?)?;
        let api = status.api.ok_or_else(|| anyhow::anyhow!("{}: status names no API server", master.name))?;
        let good = matches!(&api.shown, Seen::Certificate { lacks, foreign: false, .. } if lacks.is_empty());
        ensure!(good && api.signed_here, "{}: {api:?}", master.name);
    }
    Ok(())
}

/// Shows why the probe asks '/livez' (docs/kubernetes.md, Which probe): '/readyz' fails while clients are still served.
fn one_that_has_to_stop_is_alive_and_not_ready(lab: &Lab) -> anyhow::Result<()> {
    let master = &lab.masters[(lab.holder()? + 1) % lab.masters.len()];
    let (usual, delay) = ("--authorization-mode=RBAC", Duration::from_secs(5));
    master.restart_api_server(&[(usual, &format!("{usual} --shutdown-delay-duration={}s", delay.as_secs()))])?;
    let answers = |path| kube::get_at(master.address, path, ANSWER).is_ok_and(|code| code == 200);
    let quiet = |_: Duration, _: &str| {};
    wait::until("an API server that is ready", STARTED_WITHIN, quiet, || {
        ensure!(answers("/readyz"), "it is not");
        Ok(())
    })?;
    // Until its probe has passed often enough, the VRRP daemon resets this server's clients.
    healthy_everywhere(lab)?;
    let start = Instant::now();
    master.must("systemctl", &["kill", "--kill-whom=main", "--signal=TERM", "kube-apiserver.service"])?;
    let ends = |path| {
        while answers(path) && start.elapsed() < NOTICED_WITHIN {
            sleep(Duration::from_millis(20));
        }
        start.elapsed()
    };
    let (ready, alive) = (ends("/readyz"), ends("/livez"));
    println!("API server that has {delay:?} to stop: /readyz fails after {ready:?}, /livez after {alive:?}");
    ensure!(ready < delay / 2 && alive > delay / 2, "they fail together");
    master.restart_api_server(&[])?;
    healthy_everywhere(lab)
}

/// Asserts that no request waits for its own time-out. The kernel of a server that hangs goes on accepting connections.
fn a_request_at_an_api_server_that_hangs_ends_when_the_vip_moves(lab: &Lab) -> anyhow::Result<()> {
    let holder = lab.holder()?;
    let watches = clients::watches(WATCHES, SILENT)?;
    let master = &lab.masters[holder];
    let signal = |name: &str| master.must("systemctl", &["kill", "--signal", name, "kube-apiserver.service"]);
    let start = Instant::now();
    signal("STOP")?;
    let (ended, end) = mpsc::channel();
    spawn(move || {
        let answer = kube::get(IN_ETCD, NOTICED_WITHIN);
        let _ = ended.send((answer.is_ok(), Instant::now()));
    });
    let learned = clients::learned(&watches, WATCHES, start, NOTICED_WITHIN);
    let in_flight = end.recv_timeout(NOTICED_WITHIN);
    signal("CONT")?;
    let (is_answered, at) = in_flight?;
    ensure!(!is_answered, "a server that is stopped answered");
    ensure!(learned.len() == WATCHES, "{} of {WATCHES} watches learned", learned.len());
    println!(
        "API server hangs: a request in flight ended after {:?}, {WATCHES} idle watches after {:?} (last)",
        at.duration_since(start),
        learned.last()
    );
    // Well before its own time-out: what ended it was the move.
    ensure!(
        at.duration_since(start) < NOTICED_WITHIN - Duration::from_secs(5),
        "nothing ended it but its own time-out"
    );
    ensure!(lab.holder()? != holder, "the VIP did not move");
    healthy_everywhere(lab)
}

/// As its unit has it: the daemon resigns before this server ends, and connections at the VIP do not hold up its end.
fn an_api_server_that_is_restarted_lets_the_vip_leave_first(lab: &Lab) -> anyhow::Result<()> {
    let holder = lab.holder()?;
    let watches = clients::watches(WATCHES, SILENT)?;
    let asking = Asking::start("/livez");
    sleep(Duration::from_millis(500));
    let start = Instant::now();
    lab.masters[holder].must("systemctl", &["restart", "kube-apiserver.service"])?;
    let restarted = start.elapsed();
    let learned = clients::learned(&watches, WATCHES, start, NOTICED_WITHIN);
    sleep(Duration::from_secs(1));
    let asked = asking.end();
    println!(
        "API server restarted in {restarted:?}: {WATCHES} idle watches learned after {:?} (last); new connections: {asked}",
        learned.last()
    );
    ensure!(lab.holder()? != holder, "the VIP did not move");
    // Its own graceful stop waits a minute for connections that nobody ends.
    ensure!(restarted < Duration::from_secs(30), "connections that were left behind held up its end");
    healthy_everywhere(lab)
}

fn an_ordered_hand_over_resets_every_watch(lab: &Lab) -> anyhow::Result<()> {
    let holder = lab.holder()?;
    let (watches, over_ipv6) = (clients::watches(WATCHES, SILENT)?, clients::watches_at(VIP6.into(), WATCHES, SILENT)?);
    let asking = Asking::start("/livez");
    sleep(Duration::from_millis(500));
    let start = Instant::now();
    lab.masters[holder].must("systemctl", &["restart", "quorate-vrrpd.service"])?;
    let (median, last) = all_learned(&watches, start)?;
    println!("ordered hand-over: over IPv6 they learned after {:?} (median, last)", all_learned(&over_ipv6, start)?);
    sleep(Duration::from_millis(500));
    let asked = asking.end();
    println!(
        "ordered hand-over: {WATCHES} idle watches learned after {median:?} (median), {last:?} (last); \
         new connections: {asked}"
    );
    ensure!(lab.holder()? != holder, "the VIP did not move");
    let old = &lab.masters[holder];
    let left = old.must("ss", &["-Htan", "state", "connected", "exclude", "time-wait", "src", "10.20.0.100"])?;
    ensure!(left.trim().is_empty(), "connections outlived the VIP on {}:\n{left}", old.name);
    Ok(())
}

fn who_follows_objects_misses_none_while_the_vip_moves(lab: &Lab) -> anyhow::Result<()> {
    let followed = events::across(OBJECTS, Duration::ZERO, STARTED_WITHIN, || {
        for _ in 0..2 {
            lab.masters[lab.holder()?].must("systemctl", &["restart", "quorate-vrrpd.service"])?;
            healthy_everywhere(lab)?;
        }
        Ok(())
    })?;
    println!("{OBJECTS} objects in {:?}; who follows them connected anew {} times", followed.took, followed.again);
    followed.is_whole(OBJECTS)?;
    healthy_everywhere(lab)
}

/// Cuts off the Active. Its own API server has no quorum of etcd, so its probe fails, and it hears no other master: it
/// stands down (`alone`).
fn an_active_that_is_cut_off_from_the_others_leaves_clients_to_them(lab: &Lab) -> anyhow::Result<()> {
    let old = lab.holder()?;
    let asking = Asking::start(IN_ETCD);
    sleep(Duration::from_millis(500));
    lab.masters[old].part(Loss::All)?;
    let start = Instant::now();
    let quiet = |_: Duration, _: &str| {};
    let alone = wait::until("the cut-off Active to stand down", NOTICED_WITHIN, quiet, || {
        ensure!(lab.holder()? != old, "the VIP is where it was");
        Ok(())
    });
    let stood_down = start.elapsed();
    // Longer than it would take a refresh of announcements to win clients back.
    sleep(STAYS_DOWN.saturating_sub(stood_down));
    let (asked, healed) = (asking.end(), network::unite());
    alone?;
    healed?;
    println!(
        "cut off from the others: it stood down after {stood_down:?}; requests that need etcd, in {STAYS_DOWN:?}: {asked}; the last \
         failed after {:?}",
        asked.last_failure.map(|at| at.duration_since(start))
    );
    let clean = asked.last_failure.is_none_or(|at| at.duration_since(start) < NOTICED_WITHIN);
    ensure!(clean, "requests go on failing: the cut-off master wins clients back");
    Ok(())
}

fn a_power_cut_resets_every_watch_too(lab: &mut Lab) -> anyhow::Result<()> {
    let holder = lab.holder()?;
    lab.have_lead(holder)?;
    let (watches, over_ipv6) = (clients::watches(WATCHES, SILENT)?, clients::watches_at(VIP6.into(), WATCHES, SILENT)?);
    let asking = Asking::start("/livez");
    // What is left of '/livez' when etcd elects a leader.
    let apart = Asking::start("/livez?exclude=etcd");
    // For the masters to hear of the watches, of which they tell each other once a second.
    sleep(Duration::from_millis(2500));
    let start = Instant::now();
    lab.masters[holder].cut_power()?;
    let (median, last) = all_learned(&watches, start)?;
    println!("power cut: over IPv6 they learned after {:?} (median, last)", all_learned(&over_ipv6, start)?);
    println!("power cut: {WATCHES} idle watches learned after {median:?} (median), {last:?} (last)");
    let quiet = |_: Duration, _: &str| {};
    wait::until("an answer from the successor", NOTICED_WITHIN, quiet, || {
        ensure!(lab.holder()? != holder, "the VIP is where it was");
        let code = kube::get("/livez", ANSWER)?;
        ensure!(code == 200, "the API server at the VIP answers {code}");
        Ok(())
    })?;
    // The gap ends with the next answer, and the request before it may have to run into its limit first.
    sleep(ANSWER * 2);
    println!("power cut, of etcd's leader as well: /livez: {}; apart from etcd: {}", asking.end(), apart.end());
    Ok(())
}

/// Returns when half of the watches and when all of them had learned of a move, after `start`.
fn all_learned(watches: &mpsc::Receiver<Instant>, start: Instant) -> anyhow::Result<(Duration, Duration)> {
    let learned = clients::learned(watches, WATCHES, start, NOTICED_WITHIN);
    ensure!(learned.len() == WATCHES, "{} of {WATCHES} watches learned of the move", learned.len());
    Ok((learned[WATCHES / 2], learned[WATCHES - 1]))
}
