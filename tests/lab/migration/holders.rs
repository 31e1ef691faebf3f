//! The real keepalived with generated configurations, beside masters whose manifest is wrong on purpose.
//!
//! `WIRE_SEEDS=FIRST..END` chooses other seeds.

use nix::sys::signal::Signal;
use quorate_master::migration::{listen, wire};
use quorate_master::vip::derive;
use quorate_model::manifest::migration::{Migration, Service};
use quorate_testkit::chance::Chance;
use quorate_testkit::wire::process::Process;
use quorate_testkit::wire::{Frame, Heard, Host, Lab, Moment, Observer, Prober, keepalived, quorate as daemon, world};
use quorate_vrrp::config::Config;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;
use std::thread::sleep;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);
/// The field in which the manifest differs, or the line of keepalived.conf that no manifest can match.
const FAULTS: [&str; 12] = [
    "vrrp.version",
    "vrrp.routerId",
    "vrrp.advertiseInterval",
    "vip.addresses",
    "vrrp.password",
    "vrrp.checksum",
    "vrrp.transport",
    "authentication {\nauth_type AH\n}",
    "old_unicast_checksum",
    "unicast_ttl 64",
    "IPv6",
    "",
];

#[derive(Debug, Clone, Copy)]
struct Settings {
    v2: bool,
    id: u64,
    interval_ms: u64,
    addresses: &'static str,
    password: &'static str,
    checksum: &'static str,
    unicast: bool,
}

/// Returns keepalived's settings, its file and the manifest.
fn generate(seed: u64, fault: &str) -> (Settings, String, String) {
    let mut chance = Chance::of(seed, 0);
    let is_v6 = fault == "IPv6";
    let v2 = fault.contains("password")
        || fault.contains("AH")
        || (chance.once_in(3) && !fault.contains("checksum") && !is_v6);
    let real = Settings {
        v2,
        id: chance.within(1, 255),
        interval_ms: if v2 { 1000 } else { chance.one_of(&[200, 500, 1000]).unwrap() },
        addresses: if is_v6 { "fd77::100" } else { "10.77.1.0" },
        password: "heron7",
        checksum: "pseudo-header",
        unicast: fault.contains("unicast") || (chance.once_in(3) && !is_v6),
    };
    let wrong = match fault {
        "vrrp.version" => Settings { v2: !v2, interval_ms: 1000, ..real },
        "vrrp.routerId" => Settings { id: real.id + 1, ..real },
        "vrrp.advertiseInterval" => Settings { interval_ms: if v2 { 2000 } else { 100 }, ..real },
        "vip.addresses" => Settings { addresses: "10.77.1.0, 10.77.1.1", ..real },
        "vrrp.password" => Settings { password: "other", ..real },
        "vrrp.checksum" => Settings { checksum: "message-only", ..real },
        "vrrp.transport" => Settings { unicast: !real.unicast, ..real },
        _ => real,
    };
    let only = |holds: bool, text: &str| if holds { text.to_owned() } else { String::new() };
    let lines = [
        format!("vrrp_instance a {{\ninterface eth0\nvirtual_router_id {}\nversion {}", real.id, 3 - u8::from(v2)),
        format!("advert_int {}", Duration::from_millis(real.interval_ms).as_secs_f32()),
        format!("priority {}", chance.one_of(&[100, 150, 230, 250, 254]).unwrap()),
        only(v2, "authentication {\nauth_type PASS\nauth_pass heron7\n}"),
        only(real.unicast, "unicast_src_ip 10.77.0.1\nunicast_peer {\n10.77.0.2\n10.77.0.3\n}"),
        only(!real.unicast && !is_v6 && chance.once_in(3), "use_vmac"),
        only(chance.once_in(2), "nopreempt"),
        only(!fault.contains('.') && !is_v6, fault),
        format!("virtual_ipaddress {{\n{}\n}}\n}}\n", real.addresses),
    ];
    let Settings { id, interval_ms, addresses, password, checksum, .. } = wrong;
    let vrrp = [
        format!("routerId: {id}, advertiseInterval: {interval_ms}ms, preempt: {}", chance.once_in(4)),
        only(wrong.v2, &format!(", version: v2, password: {password}")),
        only(!wrong.v2 && !is_v6, &format!(", checksum: {checksum}")),
        only(wrong.unicast, ", transport: unicast"),
    ];
    // AH needs the switch-over, which 'quorate migrate' refuses without conflict detection.
    let vip = format!("addresses: [{addresses}], detectConflicts: {}", fault.contains("AH") || !chance.once_in(4));
    (real, lines.join("\n"), crate::manifest(&vip, &vrrp.concat()))
}

/// Returns the longest time, in milliseconds, in which two hosts kept answering the same questions.
fn longest_overlap(frames: &[Frame]) -> f64 {
    let answers: Vec<_> = frames.iter().filter(|frame| matches!(frame.heard, Heard::Answer { .. })).collect();
    let is_double = |pair: &&[&Frame]| pair[0].heard == pair[1].heard && pair[0].host != pair[1].host;
    let doubles: Vec<_> = answers.windows(2).filter(is_double).map(|pair| pair[1].at).collect();
    let runs = doubles.chunk_by(|one, next| next.ms_since(*one) < 200.0);
    runs.map(|run| run[run.len() - 1].ms_since(run[0])).fold(0.0, f64::max)
}

fn config(text: &str, host: usize, migrates: bool) -> Config {
    let mut manifest = quorate_model::manifest::parse::parse("", text.as_bytes()).unwrap().manifest;
    let etcd = Service::Unit("etcd.service".into());
    manifest.migration =
        migrates.then_some(Migration { etcd, vip: None, shared_vip: true, api_server: None, kubeadm: false });
    derive::config(&manifest, &manifest.voters[host], "eth0", None)
}

fn start(host: &Host, config: &Config, folder: &Path) -> Process {
    let [file, state, log] = ["config", "state", "log"].map(|name| folder.join(format!("{name}{}", host.index)));
    std::fs::write(&file, config.render()).unwrap();
    Process::start(&host.namespace, daemon::command(&file, &state), None, &log)
}

/// Migrates one host's VIP to two masters and back, and ignores the refusal. Returns the longest overlap and its limit.
fn migrate(seed: u64, yields: bool) -> (f64, f64) {
    let fault = FAULTS[usize::try_from(seed).unwrap() % FAULTS.len()];
    let (real, conf, text) = generate(seed, fault);
    let case = format!("seed {seed}\n{conf}{text}");
    let config = |host| config(&text, host, yields);
    let (lab, folder) = (Lab::new(3), tempfile::tempdir().unwrap());
    let (observer, _prober) = (Observer::start(&lab), Prober::start(&lab, real.addresses.parse().unwrap()));
    let answers = |hosts: &[usize]| {
        let wanted = |frame: &Frame| hosts.contains(&frame.host) && matches!(frame.heard, Heard::Answer { .. });
        assert!(observer.wait(Moment::now(), PATIENCE, wanted).is_some(), "none of {hosts:?} holds the VIP: {case}");
    };
    let stop = |process: Process| {
        process.signal(Signal::SIGTERM);
        assert!(process.ended(PATIENCE));
    };
    let interval = Duration::from_millis(real.interval_ms);

    let old = keepalived::start_with(&lab.hosts[0], &conf, folder.path());
    answers(&[0]);
    let new = [1, 2].map(|host| start(&lab.hosts[host], &config(host), folder.path()));
    let masters: Vec<_> = lab.hosts.iter().map(|host| host.v4.into()).collect();
    for host in [0, 1] {
        let heard = lab.hosts[host].namespace.within(|| listen::adverts(interval).unwrap());
        let verdict = wire::judge("spec", &config(host).routers[0], true, &masters, &heard);
        let named = if fault.contains('.') { &format!("{fault}' differs") } else { " with " };
        assert!(
            verdict.as_ref().map_or_else(|why| !fault.is_empty() && why.contains(named), |()| fault.is_empty()),
            "{verdict:?}: {case}"
        );
    }
    let first = longest_overlap(&observer.frames());
    stop(old);
    answers(&[1, 2]);
    let _old = keepalived::start_with(&lab.hosts[0], &conf, folder.path());
    sleep(interval * 8 + Duration::from_secs(1));
    answers(&[0, 1, 2]);
    new.into_iter().for_each(stop);
    answers(&[0]);
    let longest = longest_overlap(&observer.frames());
    println!("seed {seed}, {fault:?}, {interval:?}: two holders for {first:.0} ms forwards, {longest:.0} ms in all");
    (longest, interval.as_secs_f64() * 3000.0)
}

#[test]
fn masters_that_do_not_hear_each_other_settle_on_one_holder() {
    world::test("holders::masters_that_do_not_hear_each_other_settle_on_one_holder", &[], || {
        let (lab, folder) = (Lab::new(2), tempfile::tempdir().unwrap());
        let (observer, _prober) = (Observer::start(&lab), Prober::start(&lab, [10, 77, 1, 0].into()));
        let _daemons = [0, 1].map(|host| {
            let text =
                crate::manifest("addresses: [10.77.1.0]", &format!("routerId: 1{host}, advertiseInterval: 200ms"));
            start(&lab.hosts[host], &config(&text, host, true), folder.path())
        });
        let is_settled = |_| {
            observer.clear();
            sleep(Duration::from_secs(3));
            let answers = observer.frames().into_iter().filter(|frame| matches!(frame.heard, Heard::Answer { .. }));
            answers.map(|frame| frame.host).collect::<BTreeSet<_>>().len() == 1
        };
        assert_eq!([0, 1, 2].map(is_settled)[1..], [true; 2]);
    });
}

#[test]
fn a_wrong_manifest_is_refused_and_gives_no_second_holder() {
    world::test("holders::a_wrong_manifest_is_refused_and_gives_no_second_holder", &["keepalived"], || {
        let range = std::env::var("WIRE_SEEDS").unwrap_or("0..12".into());
        let (first, end) = range.split_once("..").unwrap();
        let seeds = Mutex::new(first.parse().unwrap()..end.parse().unwrap());
        let work = || {
            for seed in std::iter::from_fn(|| seeds.lock().unwrap().next()) {
                let (longest, limit) = migrate(seed, true);
                assert!(longest <= limit, "seed {seed}: two holders for {longest} ms");
            }
        };
        std::thread::scope(|scope| {
            (0..4).for_each(|_| drop(scope.spawn(work)));
            let (longest, limit) = migrate(7, false);
            assert!(longest > limit, "the observer misses two holders outside a migration");
        });
    });
}
