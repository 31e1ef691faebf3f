//! The longest time without an answer from the Kubernetes API at the VIP, for each fault of the master that holds it,
//! beside set-ups of keepalived on the same masters.
//!
//! `cargo bench --bench outage` adds its runs to `target/bench/outage.json`, so it can run in parts. `--publish` puts
//! the tables into docs/reference/benchmarks.md. `--load MINUTES` counts false failovers under load instead, and
//! `--pods` times the endpoints of the `kubernetes` service.

#![allow(clippy::disallowed_methods, dead_code, reason = "a bench drives real programs by the real clock")]

mod beside;
mod harness;
mod outages;

use beside::fault::Fault;
use beside::keeper::{self, ASKED, Keeper};
use beside::round;
use clap::Parser;
use harness::clients::{Asked, Asking};
use harness::runner::World as _;
use harness::{Lab, Programs, carried, figures, haproxy, isolation, kube};
use outages::client_go::ClientGo;
use outages::report::{Figures, Run};
use quorate_testkit::chance::Chance;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// One table.
#[derive(Debug)]
pub struct Series {
    /// Its name in the page.
    name: &'static str,
    faults: &'static [Fault],
    /// quorate, then its peers.
    keepers: &'static [Keeper],
    /// True for client-go, false for a client that opens a connection for each request.
    keeps_connection: bool,
}

const SERIES: [Series; 2] = [
    Series {
        name: "outage",
        faults: &[
            Fault::ApiServerKilled,
            Fault::EtcdKilled,
            Fault::LeaderKilled,
            Fault::PowerCut,
            Fault::FollowerPowerCut,
            Fault::EtcdFrozen,
        ],
        keepers: &[Keeper::Quorate, Keeper::Kubeadm, Keeper::Fastest, Keeper::Haproxy],
        keeps_connection: false,
    },
    Series {
        name: "client-go",
        faults: &[Fault::ApiServerFrozen, Fault::OrderedReboot],
        keepers: &[Keeper::Quorate, Keeper::TunedHaproxy],
        keeps_connection: true,
    },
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
    /// Time the removal of a master from the 'kubernetes' service instead.
    #[arg(long)]
    pods: bool,
    /// Let client-go send its requests at random moments.
    #[arg(long)]
    irregular: bool,
    /// Also print what the masters logged after each fault.
    #[arg(long)]
    journal: bool,
    /// Forget the figures of earlier runs.
    #[arg(long)]
    anew: bool,
    /// Also rewrite the tables of docs/reference/benchmarks.md.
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
        let client_go = ClientGo::new(&programs, options.irregular);
        if !isolation::is_inside() {
            client_go.build()?;
        }
        let inside = match figures::enter("outage", &programs)? {
            Ok(inside) => inside,
            Err(ended) => return Ok(ended),
        };
        let mut lab = Lab::furnish(inside, &programs)?;
        keeper::prepare(&mut lab, &api_servers)?;
        println!("with Kubernetes {} and etcd's {}", kube::version(&api_servers), timing(&lab)?);
        if let Some(minutes) = options.load {
            return outages::load::run(&mut lab, &client_go, Duration::from_secs(60 * minutes));
        }
        if options.pods {
            return outages::pods::run(&mut lab, options.runs).map(|()| ExitCode::SUCCESS);
        }
        lab.masters.iter().try_for_each(|master| carried::carry(master, haproxy::PROGRAM))?;
        let mut chance = Chance::of(1, 0);
        for series in &SERIES {
            let client = series.keeps_connection.then_some(&client_go);
            let keepers = (0..options.runs).flat_map(|_| series.keepers);
            for &keeper in keepers.filter(|keeper| figures::is_among(keeper, &options.with)) {
                for &fault in series.faults.iter().filter(|fault| figures::is_among(fault, &options.only)) {
                    // A fault falls at any moment between two checks, and after the peers have heard of the client.
                    let before = Duration::from_millis(chance.within(1200, 2400));
                    let asked = strike(&mut lab, (keeper, fault), client, before, options.journal)?;
                    println!("{fault}, {keeper}: {asked}");
                    so_far.add(Run::of(fault, keeper, timing(&lab)?, &asked));
                    figures::write(&place, &so_far)?;
                }
            }
        }
    }
    for series in &SERIES {
        let Some(table) = so_far.table(series) else { continue };
        println!("\n{table}");
        if options.publish {
            figures::publish_in("docs/reference/benchmarks.md", series.name, "outage", &table)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Strikes the holder of the VIP under a client, repairs it, and returns what the client saw.
fn strike(
    lab: &mut Lab,
    (keeper, fault): (Keeper, Fault),
    client_go: Option<&ClientGo>,
    before: Duration,
    journal: bool,
) -> anyhow::Result<Asked> {
    keeper::ready(lab, keeper)?;
    let holder = fault.aim(lab)?;
    let end: Box<dyn FnOnce() -> anyhow::Result<Asked>> = if let Some(client) = client_go {
        let running = client.start(lab, keeper.port(), holder)?;
        Box::new(|| {
            let seen = running.end()?;
            seen.errors.iter().take(2).for_each(|error| println!("    {error}"));
            Ok(seen.all)
        })
    } else {
        let asking = Asking::at_port(keeper.port(), ASKED);
        Box::new(|| Ok(asking.end()))
    };
    sleep(before);
    let start = Instant::now();
    fault.strike(lab, keeper, holder)?;
    let struck = Instant::now();
    // A reboot may wait for the reboot lock first.
    if fault == Fault::OrderedReboot {
        fault.mend(lab, keeper, holder)?;
    }
    sleep(WATCHED.saturating_sub(struck.elapsed()).max(WATCHED / 6));
    let asked = end()?;
    if journal {
        asked.gaps.iter().take(1).for_each(|(from, _)| println!("    the gap began after {:.3?}", *from - start));
        round::tell(lab, keeper, start);
    }
    if fault != Fault::OrderedReboot {
        fault.mend(lab, keeper, holder)?;
    }
    Ok(asked)
}

/// Returns the heartbeat and election timeout of the manifest.
fn timing(lab: &Lab) -> anyhow::Result<String> {
    let parsed = quorate_model::manifest::parse::parse("manifest.yaml", &std::fs::read(lab.desk.manifest())?);
    let settings = parsed.map_err(|findings| anyhow::anyhow!("{findings}"))?.manifest.settings;
    Ok(format!(
        "heartbeat of {} ms and election timeout of {} ms",
        settings.heartbeat.as_millis(),
        settings.election.as_millis()
    ))
}
