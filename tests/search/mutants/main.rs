//! Does the suite find bugs? Each mutant is one small fault planted in a decision; some test has to fail on it.
//!
//! `cargo test --test mutants` holds the table to the code: each text stands exactly once in its file, so that every
//! mutant can be planted. `make prove-mutants` plants them, one after the other, in a copy of the tree, runs the unit
//! tests of its subject, and fails for each one that survives. `make prove-mutants FILTER=vrrp` plants some.

#![expect(clippy::disallowed_methods, reason = "it runs cargo, by a clock")]

mod planting;
mod table;

use std::process::ExitCode;

fn main() -> anyhow::Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|argument| argument == "--list") {
        return Ok(ExitCode::SUCCESS);
    }
    if arguments.first().is_some_and(|first| first == "--prove") {
        return planting::prove(arguments.get(1).map_or("", String::as_str));
    }
    let faults = table::MUTANTS.iter().filter_map(|mutant| planting::misplaced(mutant).err());
    let faults: Vec<String> = faults.map(|fault| format!("{fault:#}")).collect();
    for fault in &faults {
        println!("{fault}");
    }
    let (passed, word) = if faults.is_empty() { (1, "ok") } else { (0, "FAILED") };
    println!("test each_of_{}_mutants_can_be_planted ... {word}", table::MUTANTS.len());
    println!("\ntest result: {word}. {passed} passed; {} failed; 0 ignored; 0 measured; 0 filtered out", 1 - passed);
    Ok(if faults.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
