//! Runs several scenarios at a time, each in a lab of its own. They mostly wait.

use std::io::{Read as _, Write as _};
use std::process::Command;
use std::sync::Mutex;

/// The variable with the number of labs that run at a time.
const LANES: &str = "LAB_LANES";

/// Returns the number of lanes, if there is more than one.
pub fn asked() -> anyhow::Result<Option<usize>> {
    Ok(std::env::var(LANES).ok().map(|count| count.parse()).transpose()?.filter(|count| *count > 1))
}

/// Starts this program once for each scenario, in order, and prints each output in one piece. Returns how many failed.
pub fn run(names: &[&str], lanes: usize) -> anyhow::Result<usize> {
    let queue = Mutex::new(names.iter());
    let next = || queue.lock().ok()?.next();
    let lane = || std::iter::from_fn(next).map(|name| Ok(usize::from(!passes(name)?))).sum::<anyhow::Result<usize>>();
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..lanes).map(|_| scope.spawn(lane)).collect();
        running.into_iter().map(|lane| lane.join().map_err(|_| anyhow::anyhow!("a lane has panicked"))?).sum()
    })
}

fn passes(name: &str) -> anyhow::Result<bool> {
    let (mut reader, writer) = std::io::pipe()?;
    let mut lab = Command::new("setpriv")
        .args(["--pdeathsig", "TERM", "--"])
        .arg(std::env::current_exe()?)
        .args(["--exact", name])
        .env_remove(LANES)
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;
    let mut printed = Vec::new();
    reader.read_to_end(&mut printed)?;
    let (status, printed) = (lab.wait()?, String::from_utf8_lossy(&printed));
    let is_frame = |line: &str| line.is_empty() || line == "running 1 tests" || line.starts_with("test result: ");
    let mut output = std::io::stdout().lock();
    printed.lines().filter(|line| !is_frame(line)).try_for_each(|line| writeln!(output, "{line}"))?;
    let has_passed = status.success() && printed.contains(&format!("test {name} ... ok"));
    if !has_passed && !printed.contains(&format!("test {name} ... FAILED")) {
        writeln!(output, "test {name} ... FAILED (0.0 s)\nits lab ended with {status}")?;
    }
    Ok(has_passed)
}
