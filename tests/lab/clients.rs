//! The time until open connections of a real Kubernetes API server at the VIP learn of each fault, beside keepalived on
//! the same masters in the same run.
//!
//! `cargo bench --bench clients` boots three masters, starts an API server on each (`tests/kube/install`) and strikes
//! them. It prints a table and adds the figures to `target/bench/clients.json`; `--publish` puts all that are there
//! into tests/benches/results.md. `--only 'power cut'` and `--runs 1` give a quick look.

#![allow(clippy::disallowed_methods, dead_code, reason = "a bench drives real programs by the real clock")]

mod beside;
mod harness;

use beside::fault::Fault;
use beside::keeper::{self, Keeper};
use beside::report::Figures;
use beside::round;
use clap::Parser;
use harness::runner::World as _;
use harness::{Lab, Programs, figures, kube};
use std::process::ExitCode;

#[derive(Debug, Parser)]
struct Options {
    /// Runs of each fault with each daemon.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Only faults whose name contains one of these.
    #[arg(long)]
    only: Vec<String>,
    /// So many objects are made while the VIP moves five times, and followed by a client.
    #[arg(long, default_value_t = 0)]
    objects: usize,
    /// Leave keepalived out.
    #[arg(long)]
    alone: bool,
    /// Also print what the masters logged after each fault.
    #[arg(long)]
    journal: bool,
    /// Forget the figures of earlier runs.
    #[arg(long)]
    anew: bool,
    /// Also rewrite the table of tests/benches/results.md.
    #[arg(long)]
    publish: bool,
    /// Passed by cargo.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    let programs = Programs::beside_this()?;
    let place = programs.bench_directory().join("clients.json");
    let mut seen_so_far = if options.anew { Figures::default() } else { figures::read(&place)? };
    if options.runs > 0 || options.objects > 0 {
        let api_servers = match kube::kept() {
            Ok(api_servers) => api_servers,
            Err(why) => {
                println!("SKIPPED clients: {why}");
                return Ok(ExitCode::SUCCESS);
            }
        };
        let inside = match figures::enter("clients", &programs)? {
            Ok(inside) => inside,
            Err(ended) => return Ok(ended),
        };
        println!("with Kubernetes {}", kube::version(&api_servers));
        let mut lab = Lab::furnish(inside, &programs)?;
        keeper::prepare(&mut lab, &api_servers)?;
        if options.objects > 0 {
            round::follow(&mut lab, options.objects)?;
        }
        for run in 0..options.runs {
            for (number, fault) in
                Fault::OF_CLIENTS.into_iter().filter(|fault| figures::is_among(fault, &options.only)).enumerate()
            {
                // In turns, and the one that had the last fault has the next one first: it stands already.
                let first = [Keeper::Quorate, Keeper::Fastest];
                let keepers = if (run + number) % 2 == 0 { first } else { [first[1], first[0]] };
                for keeper in keepers.into_iter().filter(|keeper| !options.alone || *keeper == Keeper::Quorate) {
                    let seen = round::strike(&mut lab, keeper, fault, options.journal)?;
                    println!("{fault}, {keeper}: {seen}");
                    seen_so_far.add(fault, keeper, seen);
                    figures::write(&place, &seen_so_far)?;
                }
            }
        }
    }
    println!("\n{}", seen_so_far.table());
    if options.publish {
        figures::publish("clients", &seen_so_far.table())?;
    }
    Ok(ExitCode::SUCCESS)
}
