//! Runs several scenarios at a time, in separate labs. They mostly wait.

use std::io::{Read as _, Write as _};
use std::num::NonZeroUsize;
use std::process::Command;
use std::sync::Mutex;

/// The variable with the number of labs that run at a time.
const LANES: &str = "LAB_LANES";
/// The variable with the number of scenarios that share a lab, and so a cluster that the one before has formed.
const BATCH: &str = "LAB_BATCH";

/// Returns the number of lanes, if there is more than one.
pub fn asked() -> anyhow::Result<Option<usize>> {
    Ok(std::env::var(LANES).ok().map(|count| count.parse()).transpose()?.filter(|count| *count > 1))
}

/// Starts this program once for each batch of scenarios, in order, and prints each output in one piece. Returns how many
/// failed.
pub fn run(names: &[&str], lanes: usize) -> anyhow::Result<usize> {
    let batch: NonZeroUsize = std::env::var(BATCH).map_or(Ok(NonZeroUsize::MIN), |size| size.parse())?;
    let queue = Mutex::new(names.chunks(batch.get()));
    let next = || queue.lock().ok()?.next();
    let lane = || std::iter::from_fn(next).map(failures).sum::<anyhow::Result<usize>>();
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..lanes).map(|_| scope.spawn(lane)).collect();
        running.into_iter().map(|lane| lane.join().map_err(|_| anyhow::anyhow!("a lane has panicked"))?).sum()
    })
}

fn failures(names: &[&str]) -> anyhow::Result<usize> {
    let (mut reader, writer) = std::io::pipe()?;
    let mut lab = Command::new("setpriv")
        .args(["--pdeathsig", "TERM", "--"])
        .arg(std::env::current_exe()?)
        .arg("--exact")
        .args(names)
        .env_remove(LANES)
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;
    let mut printed = Vec::new();
    reader.read_to_end(&mut printed)?;
    let (status, printed) = (lab.wait()?, String::from_utf8_lossy(&printed));
    let is_frame = |line: &str| line.is_empty() || line.starts_with("running ") || line.starts_with("test result: ");
    let mut output = std::io::stdout().lock();
    printed.lines().filter(|line| !is_frame(line)).try_for_each(|line| writeln!(output, "{line}"))?;
    let ended = |name: &str, word: &str| printed.contains(&format!("test {name} ... {word}"));
    let failed: Vec<_> = names.iter().filter(|name| !ended(name, "ok")).collect();
    anyhow::ensure!(status.success() || !failed.is_empty(), "the lab of {names:?} ended with {status}");
    for name in failed.iter().filter(|name| !ended(name, "FAILED")) {
        writeln!(output, "test {name} ... FAILED (0.0 s)\nits lab ended with {status}")?;
    }
    Ok(failed.len())
}
