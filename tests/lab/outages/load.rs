//! Loads healthy masters, and counts the VIP moves and etcd elections that the load causes.

use super::causes;
use super::client_go::ClientGo;
use crate::beside::keeper::{self, Keeper};
use crate::harness::master::Master;
use crate::harness::{Lab, kube};
use anyhow::{Context as _, ensure};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::thread::{available_parallelism, scope, sleep};
use std::time::{Duration, Instant};

/// The objects of a large list, and the bytes of each.
const OBJECTS: usize = 1000;
const OBJECT_BYTES: usize = 10_000;
const LIST: &str = "/api/v1/namespaces/default/configmaps";
/// Clients that list all of them again and again.
const LISTERS: usize = 2;
/// Each master's disk writer syncs after so many bytes, and starts over after 32 syncs.
const WRITE_BYTES: usize = 4 << 20;
/// The daemon's cost is measured for this long before the load begins.
const QUIET: Duration = Duration::from_secs(30);
/// For one request under load.
const ANSWER: Duration = Duration::from_secs(60);

/// Runs the load for `time`, and fails if the VIP moved or etcd held an election.
pub fn run(lab: &mut Lab, client: &ClientGo, time: Duration) -> anyhow::Result<ExitCode> {
    keeper::ready(lab, Keeper::Quorate)?;
    let quiet = daemon_cost(lab)?.0;
    sleep(QUIET);
    print_cost(lab, "without load", quiet, QUIET)?;
    fill()?;
    let (before, ticks) = (Counts::of(lab)?, daemon_cost(lab)?.0);
    let (start, asking) = (Instant::now(), client.start(lab, kube::PORT, lab.holder()?)?);
    let goes_on = || start.elapsed() < time;
    let lab = &*lab;
    let (lists, written, samples) = scope(|threads| {
        for _ in 0..available_parallelism().map_or(2, usize::from) {
            threads.spawn(|| while goes_on() {});
        }
        let listers: Vec<_> = (0..LISTERS).map(|_| threads.spawn(|| list(goes_on))).collect();
        let writers: Vec<_> = lab.masters.iter().map(|master| threads.spawn(move || write(master, goes_on))).collect();
        let samples = threads.spawn(|| causes::sample(goes_on));
        while goes_on() {
            sleep(time.saturating_sub(start.elapsed()).min(Duration::from_secs(60)));
            println!("{:>5} s  {:?}", start.elapsed().as_secs(), Counts::of(lab).map(|now| now.since(before)));
        }
        let sum = |threads: Vec<std::thread::ScopedJoinHandle<'_, anyhow::Result<usize>>>| {
            threads.into_iter().map(|it| it.join().ok().context("a thread panicked")?).sum::<anyhow::Result<usize>>()
        };
        anyhow::Ok((sum(listers)?, sum(writers)?, samples.join().ok().context("a thread panicked")??))
    })?;
    let (asked, caused) = (asking.end()?, Counts::of(lab)?.since(before));
    println!("{lists} lists, {} MiB written; {caused:?}", written >> 20);
    println!("requests: {}; writes alone: {}", asked.all, asked.writes);
    causes::print(lab, &asked.all.gaps, &samples)?;
    for master in &lab.masters {
        print!("{}", String::from_utf8_lossy(&master.ask("quorate", &["status"])?.stdout));
    }
    let locked = "grep VmLck /proc/$(systemctl show -P MainPID quorate-etcd-memory)/status || echo not locked";
    print!("etcd: {}", lab.masters[0].must("sh", &["-c", locked])?);
    print_cost(lab, "under load", ticks, time)?;
    Ok(if caused == Counts::default() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Counters that only a failover raises.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Counts {
    vrrp_transitions: u64,
    etcd_terms: u64,
}

impl Counts {
    fn of(lab: &Lab) -> anyhow::Result<Self> {
        let mut vrrp_transitions = 0;
        for master in &lab.masters {
            vrrp_transitions += keeper::daemon_state(master)?.routers.first().context("no router")?.transitions;
        }
        let status = lab.masters[0].etcdctl(&["endpoint", "status", "--write-out=json"])?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        Ok(Self { vrrp_transitions, etcd_terms: status[0]["Status"]["raftTerm"].as_u64().context("no term")? })
    }

    fn since(self, before: Self) -> Self {
        Self {
            vrrp_transitions: self.vrrp_transitions.abs_diff(before.vrrp_transitions),
            etcd_terms: self.etcd_terms - before.etcd_terms,
        }
    }
}

/// Prints what the daemon that holds the VIP has used in the `time` since it had `ticks`.
fn print_cost(lab: &Lab, when: &str, ticks: f64, time: Duration) -> anyhow::Result<()> {
    let (now, resident) = daemon_cost(lab)?;
    // A tick is a hundredth of a second.
    println!("the Active's daemon {when}: {:.2} % of a core, {resident}", (now - ticks) / time.as_secs_f64());
    Ok(())
}

/// Returns the processor ticks and the resident memory of the daemon that holds the VIP.
fn daemon_cost(lab: &Lab) -> anyhow::Result<(f64, String)> {
    let master = &lab.masters[lab.holder()?];
    let process = master.root()?.join("proc").join(master.unit(Keeper::Quorate.unit(), "MainPID")?);
    let stat = fs::read_to_string(process.join("stat"))?;
    let ticks = stat.split(' ').skip(13).take(2).map(str::parse::<f64>).sum::<Result<f64, _>>()?;
    let status = fs::read_to_string(process.join("status"))?;
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    Ok((ticks, resident.trim().to_owned()))
}

fn fill() -> anyhow::Result<()> {
    let text = "x".repeat(OBJECT_BYTES);
    for number in 0..OBJECTS {
        let object = format!(r#"{{"metadata":{{"name":"large-{number}"}},"data":{{"text":"{text}"}}}}"#);
        let code = kube::post(LIST, &object, ANSWER)?;
        ensure!(code == 201, "creating an object answers {code}");
    }
    Ok(())
}

/// Returns how many lists arrived whole.
fn list(goes_on: impl Fn() -> bool) -> anyhow::Result<usize> {
    let mut whole = 0;
    while goes_on() {
        let bytes = kube::stream(LIST, ANSWER).and_then(|mut list| Ok(io::copy(&mut list, &mut io::sink())?));
        match bytes {
            Ok(bytes) if bytes > (OBJECTS * OBJECT_BYTES) as u64 => whole += 1,
            _ => sleep(Duration::from_millis(100)),
        }
    }
    ensure!(whole > 0, "no list arrived");
    Ok(whole)
}

/// Writes to the file system of the master's etcd, and returns how many bytes.
fn write(master: &Master, goes_on: impl Fn() -> bool) -> anyhow::Result<usize> {
    let (block, mut written) = (vec![1; WRITE_BYTES], 0);
    while goes_on() {
        let mut file = File::create(master.var().join("load"))?;
        for _ in 0..32 {
            file.write_all(&block)?;
            file.sync_data()?;
            written += WRITE_BYTES;
        }
    }
    Ok(written)
}
