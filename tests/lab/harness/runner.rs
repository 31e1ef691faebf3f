//! Runs scenarios in order in one world, and reports in the form of cargo's own test runner.

use super::isolation::{self, Inside, Side};
use super::{Programs, lanes};
use std::process::ExitCode;
use std::time::Instant;

/// A scenario with its name.
pub type Named<World> = (&'static str, fn(&mut World) -> anyhow::Result<()>);

/// The world that the scenarios run in.
pub trait World: Sized {
    /// Prepares what needs the network or takes long, on the host.
    fn prepare(programs: &Programs) -> anyhow::Result<()>;
    /// Returns the world itself, inside the walls.
    fn furnish(inside: Inside, programs: &Programs) -> anyhow::Result<Self>;
    /// Judges what is left of a scenario.
    fn audit(&mut self) -> anyhow::Result<Audited> {
        Ok(Audited::default())
    }
    /// Returns what there is to look at when a scenario failed.
    fn evidence(&mut self) -> String;
}

/// The extent of what was judged after a scenario and found right.
#[derive(Debug, Clone, Copy, Default)]
pub struct Audited {
    /// Values that the masters wrote into etcd.
    pub deeds: usize,
    /// Decisions that the hosts noted.
    pub decisions: usize,
}

/// Returns the whole test program: runs the scenarios whose name contains one of the arguments, or all, but for those
/// with the text of a `--skip=`, and those that `PASSED_SCENARIOS` names (tests/suites/release-check). With `--exact`,
/// an argument is a whole name.
pub fn main<W: World>(scenarios: &[Named<W>]) -> anyhow::Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|argument| argument == "--list") {
        scenarios.iter().for_each(|(name, _)| println!("{name}: test"));
        return Ok(ExitCode::SUCCESS);
    }
    // What takes long and needs no world of its own is made ahead of time, beside other tests.
    if arguments.iter().any(|argument| argument == "--prepare") {
        return W::prepare(&Programs::beside_this()?).map(|()| ExitCode::SUCCESS);
    }
    let wanted: Vec<&String> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let skipped: Vec<&str> = arguments.iter().filter_map(|argument| argument.strip_prefix("--skip=")).collect();
    let is_exact = arguments.iter().any(|argument| argument == "--exact");
    let fits = |name: &str, part: &str| if is_exact { name == part } else { name.contains(part) };
    let passed = std::env::var("PASSED_SCENARIOS").unwrap_or_default();
    let (earlier, chosen): (Vec<Named<W>>, Vec<Named<W>>) = scenarios
        .iter()
        .filter(|(name, _)| wanted.is_empty() || wanted.iter().any(|part| fits(name, part)))
        .filter(|(name, _)| !skipped.iter().any(|part| name.contains(part)))
        .partition(|(name, _)| passed.split(' ').any(|it| it == *name));
    if !isolation::is_inside() {
        earlier.iter().for_each(|(name, _)| println!("test {name} ... passed before"));
    }
    let filtered = scenarios.len() - chosen.len();
    if chosen.is_empty() {
        println!("\ntest result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; {filtered} filtered out");
        return Ok(ExitCode::SUCCESS);
    }
    let programs = Programs::beside_this()?;
    match isolation::side()? {
        Side::Impossible { why } => {
            chosen.iter().for_each(|(name, _)| println!("test {name} ... ignored, SKIPPED: {why}"));
            let ignored = chosen.len();
            println!("\ntest result: ok. 0 passed; 0 failed; {ignored} ignored; 0 measured; {filtered} filtered out");
            Ok(ExitCode::SUCCESS)
        }
        Side::Outside(outside) => {
            W::prepare(&programs)?;
            let Some(lanes) = lanes::asked()? else { return outside.run_inside() };
            let names: Vec<_> = chosen.iter().map(|(name, _)| *name).collect();
            println!("\nrunning {} tests, {lanes} at a time", names.len());
            Ok(report(names.len(), lanes::run(&names, lanes)?, filtered))
        }
        Side::Inside(inside) => run(&chosen, filtered, W::furnish(inside, &programs)?),
    }
}

fn run<W: World>(chosen: &[Named<W>], filtered: usize, mut world: W) -> anyhow::Result<ExitCode> {
    println!("\nrunning {} tests", chosen.len());
    let (mut failed, mut audited) = (0, Audited::default());
    for (name, scenario) in chosen {
        let start = Instant::now();
        let outcome = scenario(&mut world).and_then(|()| {
            let Audited { deeds, decisions } = world.audit()?;
            audited = Audited { deeds: audited.deeds + deeds, decisions: audited.decisions + decisions };
            Ok(())
        });
        let seconds = start.elapsed().as_secs_f64();
        match outcome {
            Ok(()) => println!("test {name} ... ok ({seconds:.1} s)"),
            Err(error) => {
                failed += 1;
                println!("test {name} ... FAILED ({seconds:.1} s)\n{error:#}\n{}", world.evidence());
            }
        }
    }
    if audited.deeds > 0 {
        let Audited { deeds, decisions } = audited;
        println!("{deeds} deeds of the masters broke no law; {decisions} decisions came out the same again");
    }
    Ok(report(chosen.len(), failed, filtered))
}

fn report(ran: usize, failed: usize, filtered: usize) -> ExitCode {
    let passed = ran - failed;
    let word = if failed == 0 { "ok" } else { "FAILED" };
    println!("\ntest result: {word}. {passed} passed; {failed} failed; 0 ignored; 0 measured; {filtered} filtered out");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Lists scenarios under their own names.
macro_rules! scenarios {
    ($($file:ident::$name:ident,)*) => { &[$((stringify!($name), $file::$name)),*] };
}
pub(crate) use scenarios;
