//! The runs of the outage benchmark, and their table.

use crate::beside::fault::Fault;
use crate::beside::keeper::Keeper;
use crate::harness::clients::{ASK_EVERY, Asked};
use crate::harness::figures::{count, median};
use crate::{Series, WATCHED};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Stands for a figure whose runs `--only` or `--with` left out.
const NOT_RUN: &str = "–";

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Figures(Vec<Run>);

/// One fault with one set-up.
#[derive(Debug, Serialize, Deserialize)]
pub struct Run {
    fault: String,
    keeper: Keeper,
    /// etcd's timing.
    timing: String,
    gap_ms: f64,
    failed: usize,
}

impl Run {
    pub fn of(fault: Fault, keeper: Keeper, timing: String, asked: &Asked) -> Self {
        // The client's last request leaves a little before the end.
        let gap = if asked.longest + ASK_EVERY * 3 > WATCHED { WATCHED } else { asked.longest };
        let gap_ms = gap.as_secs_f64() * 1e3;
        Self { fault: fault.to_string(), keeper, timing, gap_ms, failed: asked.failed }
    }
}

impl Figures {
    pub fn add(&mut self, run: Run) {
        self.0.push(run);
    }

    /// Returns the table of a series in Markdown, with a line for each fault; none without any run of it.
    pub fn table(&self, series: &Series) -> Option<String> {
        let keepers: Vec<_> = series.keepers.iter().map(Keeper::to_string).collect();
        let rule = "|---".repeat(keepers.len() + 3);
        let mut text = format!("| fault of the Active | {} | ratio | runs |\n{rule}|\n", keepers.join(" | "));
        self.0.iter().find(|run| series.faults.iter().any(|fault| run.fault == fault.to_string()))?;
        for fault in series.faults {
            let of = |keeper: &Keeper| {
                self.0.iter().filter(|run| run.fault == fault.to_string() && run.keeper == *keeper).collect()
            };
            let runs: Vec<Vec<&Run>> = series.keepers.iter().map(of).collect();
            let best = runs[1..].iter().map(|runs| gap(runs)).fold(f64::NAN, f64::min);
            let (ratio, fewest) = (gap(&runs[0]) / best, runs.iter().map(Vec::len).min().unwrap_or(0));
            let ratio = if ratio.is_nan() { NOT_RUN.to_owned() } else { format!("{ratio:.2}") };
            let cells: Vec<_> = runs.iter().map(|runs| cell(runs)).collect();
            text += &format!("| {fault} | {} | {ratio} | {fewest} |\n", cells.join(" | "));
        }
        let timings: Vec<_> =
            self.0.iter().map(|run| run.timing.as_str()).collect::<BTreeSet<_>>().into_iter().collect();
        Some(text + &format!("\nIn every set-up, etcd has a {}.\n", timings.join(", or a ")))
    }
}

fn gap(runs: &[&Run]) -> f64 {
    median(runs.iter().map(|run| run.gap_ms).collect())
}

/// Returns the median and the longest gap, and the median and the most of the failed requests.
fn cell(runs: &[&Run]) -> String {
    if runs.is_empty() {
        return NOT_RUN.to_owned();
    }
    let shown = |ms: f64| format!("{}{ms:.0}", if ms >= WATCHED.as_secs_f64() * 1e3 { "≥ " } else { "" });
    let longest = runs.iter().map(|run| run.gap_ms).fold(f64::NAN, f64::max);
    let failed = median(runs.iter().map(|run| count(run.failed)).collect());
    let most = runs.iter().map(|run| run.failed).max().unwrap_or(0);
    format!("{} / {} ({failed:.0} / {most})", shown(gap(runs)), shown(longest))
}
