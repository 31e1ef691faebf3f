//! A rolling reboot of three masters under a writer to etcd and a client of the VIP: as quorate does it, beside the
//! same without its hand-over, and with keepalived in place of its VRRP daemon.
//!
//! `cargo bench --bench rolling` prints a table and adds the figures to `target/bench/rolling.json`; `--publish` puts
//! all that are there into tests/benches/results.md. `--only quorate` and `--runs 1` give a quick look.

#![allow(clippy::disallowed_methods, dead_code, reason = "a bench drives real programs by the real clock")]

mod beside;
mod harness;
mod rolls;

use clap::Parser;
use harness::runner::World as _;
use harness::{Lab, Programs, figures};
use rolls::report::Figures;
use rolls::way::Way;
use std::process::ExitCode;

#[derive(Debug, Parser)]
struct Options {
    /// Rolls in each way.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Only ways whose name contains one of these.
    #[arg(long)]
    only: Vec<String>,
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
    let place = programs.bench_directory().join("rolling.json");
    let mut seen_so_far = if options.anew { Figures::default() } else { figures::read(&place)? };
    if options.runs > 0 {
        let inside = match figures::enter("rolling", &programs)? {
            Ok(inside) => inside,
            Err(ended) => return Ok(ended),
        };
        let mut lab = Lab::furnish(inside, &programs)?;
        lab.converge()?;
        for _ in 0..options.runs {
            for way in Way::ALL.into_iter().filter(|way| figures::is_among(way, &options.only)) {
                let seen = way.roll(&mut lab)?;
                println!("{way}: {seen}");
                seen_so_far.add(way, seen);
                figures::write(&place, &seen_so_far)?;
            }
        }
    }
    println!("\n{}", seen_so_far.table());
    if options.publish {
        figures::publish("rolling", &seen_so_far.table())?;
    }
    Ok(ExitCode::SUCCESS)
}
