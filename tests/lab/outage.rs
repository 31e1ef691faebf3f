//! The longest time without an answer from the Kubernetes API at the VIP, for each fault of the master that holds it,
//! beside three set-ups of keepalived on the same masters.
//!
//! `cargo bench --bench outage` adds its runs to `target/bench/outage.json`, so it can run in parts. `--publish` puts
//! the table into docs/reference/benchmarks.md. `--load MINUTES` counts false failovers under load instead.

#![allow(clippy::disallowed_methods, dead_code, reason = "a bench drives real programs by the real clock")]

mod beside;
mod harness;
mod outages;

use beside::fault::Fault;
use beside::keeper::{self, ASKED, Keeper};
use beside::{haproxy, keepalived, round};
use clap::Parser;
use harness::clients::{Asked, Asking};
use harness::runner::World as _;
use harness::{Lab, Programs, figures, kube};
use outages::report::{Figures, Run};
use quorate_testkit::chance::Chance;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// In the order of the table.
const FAULTS: [Fault; 8] = [
    Fault::ApiServerKilled,
    Fault::EtcdKilled,
    Fault::LeaderKilled,
    Fault::PowerCut,
    Fault::FollowerPowerCut,
    Fault::ApiServerFrozen,
    Fault::EtcdFrozen,
    Fault::OrderedReboot,
];
/// The time for which the client goes on after a fault. A longer outage counts as this long.
const WATCHED: Duration = Duration::from_secs(3);

#[derive(Debug, Parser)]
struct Options {
    /// Runs of each fault with each set-up.
    #[arg(long, default_value_t = 10)]
    runs: usize,
    /// Only faults whose name contains one of these.
    #[arg(long)]
    only: Vec<String>,
    /// Only set-ups whose name contains one of these.
    #[arg(long)]
    with: Vec<String>,
    /// Strike nothing, and load the masters for so many minutes.
    #[arg(long, value_name = "MINUTES")]
    load: Option<u64>,
    /// Also print what the masters logged after each fault.
    #[arg(long)]
    journal: bool,
    /// Forget the figures of earlier runs.
    #[arg(long)]
    anew: bool,
    /// Also rewrite the table of docs/reference/benchmarks.md.
    #[arg(long)]
    publish: bool,
    /// Passed by cargo.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    let programs = Programs::beside_this()?;
    let place = programs.bench_directory().join("outage.json");
    let mut so_far = if options.anew { Figures::default() } else { figures::read(&place)? };
    if options.runs > 0 {
        let api_servers = match kube::kept() {
            Ok(api_servers) => api_servers,
            Err(why) => {
                println!("SKIPPED outage: {why}");
                return Ok(ExitCode::SUCCESS);
            }
        };
        let inside = match figures::enter("outage", &programs)? {
            Ok(inside) => inside,
            Err(ended) => return Ok(ended),
        };
        let mut lab = Lab::furnish(inside, &programs)?;
        keeper::prepare(&mut lab, &api_servers)?;
        println!("with Kubernetes {} and etcd's {}", kube::version(&api_servers), timing(&lab)?);
        if let Some(minutes) = options.load {
            return outages::load::run(&mut lab, Duration::from_secs(60 * minutes));
        }
        lab.masters.iter().try_for_each(|master| keepalived::carry_program(master, haproxy::PROGRAM))?;
        let mut chance = Chance::of(1, 0);
        for keeper in (0..options.runs).flat_map(|_| Keeper::ALL).filter(|it| figures::is_among(it, &options.with)) {
            for fault in FAULTS.into_iter().filter(|fault| figures::is_among(fault, &options.only)) {
                // A fault falls at any moment between two checks.
                let before = Duration::from_millis(chance.within(200, 1200));
                let asked = strike(&mut lab, keeper, fault, before, options.journal)?;
                println!("{fault}, {keeper}: {asked}");
                so_far.add(Run::of(fault, keeper, timing(&lab)?, &asked));
                figures::write(&place, &so_far)?;
            }
        }
    }
    println!("\n{}", so_far.table());
    if options.publish {
        figures::publish("outage", &so_far.table())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Strikes the holder of the VIP under a client, repairs it, and returns what the client saw.
fn strike(lab: &mut Lab, keeper: Keeper, fault: Fault, before: Duration, journal: bool) -> anyhow::Result<Asked> {
    keeper::ready(lab, keeper)?;
    let holder = fault.aim(lab)?;
    let asking = Asking::at_port(keeper.port(), ASKED);
    sleep(before);
    let start = Instant::now();
    fault.strike(lab, keeper, holder)?;
    let struck = Instant::now();
    // A reboot may wait for the reboot lock first.
    if fault == Fault::OrderedReboot {
        fault.mend(lab, keeper, holder)?;
    }
    sleep(WATCHED.saturating_sub(struck.elapsed()).max(WATCHED / 6));
    let asked = asking.end();
    if journal {
        round::tell(lab, keeper, start);
    }
    if fault != Fault::OrderedReboot {
        fault.mend(lab, keeper, holder)?;
    }
    Ok(asked)
}

/// Returns the heartbeat and election timeout of the manifest.
fn timing(lab: &Lab) -> anyhow::Result<String> {
    let parsed = quorate::manifest::parse::parse("manifest.yaml", &std::fs::read(lab.desk.manifest())?);
    let settings = parsed.map_err(|findings| anyhow::anyhow!("{findings}"))?.manifest.settings;
    Ok(format!(
        "heartbeat of {} ms and election timeout of {} ms",
        settings.heartbeat.as_millis(),
        settings.election.as_millis()
    ))
}
