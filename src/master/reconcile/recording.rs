//! The recording of this host's decisions about its etcd member: the last ones, in a room that does not grow.
//!
//! It lies under /run: a reboot forgets it, and no disk is written to for it. A decision is noted when it is another
//! one than the last, so a host that is as it should be notes nothing, and one that waits all night a few lines.

use super::Desired;
use super::apply::Event;
use super::decided::{Decided, ReplayMismatch};
use quorate_base::clock::now;
use quorate_base::durable::{DurableError, failed};
use quorate_base::paths::Paths;
use quorate_base::plan::Plan;
use quorate_base::sanitize;
use serde::Deserialize;
use serde_json::Value as Json;
use std::fs::{self, OpenOptions};
use std::io::{self, BufRead, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;

/// The room of one of the two files, in bytes: some hundred decisions.
const MOST_BYTES: u64 = 512 << 10;

/// Writes the recording; one at a time, since a run has the lock.
#[derive(Debug)]
pub struct Recorder<'a> {
    paths: &'a Paths,
    last: Option<Plan<Json>>,
    /// The first failure. Nothing depends on the recording.
    trouble: Option<DurableError>,
}

impl<'a> Recorder<'a> {
    /// Returns one that goes on where the last run ended.
    pub fn new(paths: &'a Paths) -> Self {
        #[derive(Deserialize)]
        struct Last {
            plan: Plan<Json>,
        }
        let written = fs::read_to_string(paths.decisions()).unwrap_or_default();
        let last = written.lines().last().and_then(|line| serde_json::from_str::<Last>(line).ok());
        Self { paths, last: last.map(|last| last.plan), trouble: None }
    }

    /// Notes the decision of a round.
    pub fn hear(&mut self, desired: &Desired, event: &Event<'_>) {
        let Event::Planned(observed, plan) = event else { return };
        let Some(decided) = Decided::of(now(), desired, observed, plan) else { return };
        let is_news = match &self.last {
            Some(last) => last != decided.plan(),
            None => !decided.plan().is_empty(),
        };
        if is_news {
            if let Err(error) = self.write(&decided) {
                self.trouble.get_or_insert(error);
            }
            self.last = Some(decided.plan().clone());
        }
    }

    /// Returns why something is missing in it.
    pub fn trouble(self) -> Option<DurableError> {
        self.trouble
    }

    fn write(&self, decided: &Decided) -> Result<(), DurableError> {
        let path = self.paths.decisions();
        let fault = |error: serde_json::Error| failed("write", &path)(error.into());
        let mut line = serde_json::to_vec(decided).map_err(fault)?;
        line.push(b'\n');
        let used = fs::metadata(&path).map_or(0, |found| found.len());
        if used > 0 && used + line.len() as u64 > MOST_BYTES {
            fs::rename(&path, self.paths.former_decisions()).map_err(failed("rename", &path))?;
        }
        let mut open = OpenOptions::new();
        let mut file = open.append(true).create(true).mode(0o600).open(&path).map_err(failed("open", &path))?;
        file.write_all(&line).map_err(failed("write", &path))
    }
}

/// The result of deciding a recording again.
#[derive(Debug, Default)]
pub struct Replayed {
    /// The decisions in it.
    pub decisions: usize,
    /// Those that come out otherwise.
    pub otherwise: Vec<ReplayMismatch>,
}

/// The reason why a recording cannot be decided again.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// It cannot be read.
    #[error("line {line} cannot be read")]
    Read {
        /// From 1 on.
        line: usize,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// It is something else, or from a version that wrote it differently.
    #[error("line {line} is not a decision that this version can read: {why}")]
    Foreign {
        /// From 1 on.
        line: usize,
        /// The mistake.
        why: String,
    },
}

/// Makes every decision of a recording again. A last line without an end is that of a killed run.
///
/// # Errors
/// A line cannot be read.
pub fn replay(recording: impl BufRead) -> Result<Replayed, ReplayError> {
    /// Many times what a host keeps (16 MiB).
    const MOST_REPLAYED: u64 = 16 << 20;
    let mut recording = recording.take(MOST_REPLAYED + 1);
    let (mut replayed, mut text) = (Replayed::default(), Vec::new());
    for line in 1.. {
        text.clear();
        recording.read_until(b'\n', &mut text).map_err(|source| ReplayError::Read { line, source })?;
        if recording.limit() == 0 {
            let why =
                format!("the file is larger than the limit of {MOST_REPLAYED} bytes; check that it is a recording");
            return Err(ReplayError::Read { line, source: io::Error::other(why) });
        }
        if text.last() != Some(&b'\n') {
            break;
        }
        let decided: Decided = serde_json::from_slice(&text)
            .map_err(|error| ReplayError::Foreign { line, why: sanitize::line(&error.to_string()) })?;
        replayed.decisions += 1;
        replayed.otherwise.extend(decided.again().err().map(|otherwise| *otherwise));
    }
    Ok(replayed)
}

#[cfg(test)]
mod tests;
