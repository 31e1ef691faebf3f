//! The cost of verifying and reading a large signed manifest, which every master pays in every run.
//!
//! `ssh-keygen -Y verify` does the first half of the same work and stands beside it as the peer.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::{TimeVal, TimeValLike};
use nix::time::{ClockId, clock_gettime};
use quorate_model::manifest::parse::{MOST_BYTES, parse};
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy::Policy;
use quorate_model::trust::{MANIFEST_NAMESPACE, Purpose, verify};
use quorate_model::yaml;
use quorate_workstation::sign::key::Key;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

const RUNS: u32 = 50;
const MEMORY_LIMIT_KB: u64 = 16 * 1024;

fn main() {
    let before = peak_kb();
    let json = [
        measure("256 KiB, no workers", &filled(probes(), 256 * 1024), Duration::from_millis(20), before),
        measure("512 KiB, 1,000 workers", &filled(workers(), MOST_BYTES), Duration::from_millis(60), before),
    ];
    let directory = format!("{}/target/bench", env!("CARGO_MANIFEST_DIR"));
    fs::create_dir_all(&directory).unwrap();
    fs::write(format!("{directory}/intake.json"), format!("{:#}\n", serde_json::json!(json.concat()))).unwrap();
}

/// Prints the figures for `manifest`, checks their bounds, and returns them. `before` is the peak memory at the start.
fn measure(title: &str, manifest: &str, limit: Duration, before: u64) -> Vec<serde_json::Value> {
    let place = tempfile::tempdir().unwrap();
    let key = place.path().join("key");
    let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let signature = Key::open(&key, &fs::read_to_string(&key).unwrap())
        .unwrap()
        .sign(MANIFEST_NAMESPACE, manifest.as_bytes())
        .unwrap()
        .to_text()
        .unwrap();
    let allowed = format!("ops {}", fs::read_to_string(key.with_extension("pub")).unwrap());
    let clock = Clock { now: jiff::Timestamp::now(), trusted: true };

    let seal = || {
        let keyring = Keyring::parse(&allowed, Policy::default());
        verify(manifest.as_bytes().to_vec(), &signature, &keyring, Purpose::NewInput(&clock)).unwrap()
    };
    let whole = median(thread_time, || {
        seal().bytes.try_map(|bytes| parse("manifest.yaml", &bytes)).unwrap();
    });
    let grown = peak_kb().saturating_sub(before);
    let signed = median(thread_time, || drop(seal()));
    let read = median(thread_time, || drop(yaml::document(manifest).unwrap()));

    let path = |name: &str| place.path().join(name);
    fs::write(path("manifest.yaml"), manifest).unwrap();
    fs::write(path("manifest.yaml.sig"), &signature).unwrap();
    fs::write(path("allowed"), &allowed).unwrap();
    let peer = median(children_time, || {
        let output = Command::new("ssh-keygen")
            .args(["-Y", "verify", "-I", "ops", "-n", MANIFEST_NAMESPACE, "-f"])
            .arg(path("allowed"))
            .arg("-s")
            .arg(path("manifest.yaml.sig"))
            .stdin(File::open(path("manifest.yaml")).unwrap())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    });

    let ms = |time: Duration| time.as_secs_f64() * 1000.0;
    let rows = [
        ("verify and read", ms(whole), None, Some(ms(limit)), "ms"),
        ("of that: the signature", ms(signed), Some(ms(peer)), None, "ms"),
        ("of that: YAML with places", ms(read), None, None, "ms"),
        (
            "peak memory beyond the start",
            f64::from(u32::try_from(grown).unwrap()) / 1024.0,
            None,
            Some(f64::from(u32::try_from(MEMORY_LIMIT_KB / 1024).unwrap())),
            "MB",
        ),
    ];
    println!("{:32} {:>4} {:>9} {:>9} {:>20}", title, "", "at most", "quorate", "ssh-keygen -Y verify");
    let shown = |value: Option<f64>| value.map_or("–".to_owned(), |value| format!("{value:.1}"));
    for (name, ours, peer, limit, unit) in &rows {
        println!("{name:32} {unit:>4} {:>9} {ours:>9.1} {:>20}", shown(*limit), shown(*peer));
    }
    assert!(whole < limit, "{whole:?} is above {limit:?}");
    assert!(grown < MEMORY_LIMIT_KB, "{grown} kB is above {MEMORY_LIMIT_KB} kB");
    rows
        .iter()
        .map(|(name, ours, peer, limit, unit)| {
            serde_json::json!({ "name": format!("intake, {title}: {name}"), "ours": ours, "peer": peer, "limit": limit, "unit": unit,
                                "ratio": limit.or(*peer).map(|other| ours / other), "runs": RUNS })
        })
        .collect()
}

/// Returns a valid manifest with five masters and many probes.
fn probes() -> String {
    let (head, tail) = include_str!("../../spec/examples/five-masters.yaml").split_once("  health:\n").unwrap();
    let mut text = format!("{head}  health:\n");
    for port in 1..=530 {
        writeln!(text, "    - {{ https: \"https://127.0.0.1:{port}/livez\", interval: 1s, fall: 3, rise: 2 }}")
            .unwrap();
    }
    text + tail.split_once('\n').unwrap().1
}

/// Returns a valid manifest with the most workers, each with two labels.
fn workers() -> String {
    let (head, tail) = include_str!("../../spec/examples/workers.yaml").split_once("  workers:\n").unwrap();
    let mut text = format!("{head}  workers:\n");
    for number in 3..=quorate_model::manifest::worker::MOST_WORKERS {
        let (address, labels) = (format!("10.30.{}.{}", number / 200, number % 200 + 1), "{ rack: r1, disk: ssd }");
        writeln!(
            text,
            "    - {{ name: w{number}, address: {address}, identity: {{ serial: s{number} }}, labels: {labels} }}"
        )
        .unwrap();
    }
    text + tail
}

/// Adds comments up to `size`.
fn filled(mut text: String, size: usize) -> String {
    while text.len() + 80 < size {
        text.push_str("# what is written here is signed, and is read by people only: it fills the file\n");
    }
    text
}

/// Returns processor time, so that what else runs on the machine counts little.
fn median(clock: fn() -> Duration, mut work: impl FnMut()) -> Duration {
    let mut times: Vec<Duration> = (0..RUNS)
        .map(|_| {
            let start = clock();
            work();
            clock() - start
        })
        .collect();
    times.sort();
    times[times.len() / 2]
}

fn thread_time() -> Duration {
    Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).unwrap())
}

/// Returns the time of the processes that were started and have ended.
fn children_time() -> Duration {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).unwrap();
    let spent = |time: TimeVal| Duration::from_micros(u64::try_from(time.num_microseconds()).unwrap());
    spent(usage.user_time()) + spent(usage.system_time())
}

/// Returns the most memory this process ever had resident, proc_pid_status(5).
fn peak_kb() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}
