//! The figures of a bench in the lab: kept between its runs, and put as a table into a page.

use super::isolation::{self, Inside, Side};
use super::runner::World as _;
use super::{Lab, Programs};
use anyhow::Context as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

/// Returns the inside of the walls; outside of them it starts this program once more and returns how that ended.
pub fn enter(bench: &str, programs: &Programs) -> anyhow::Result<Result<Inside, ExitCode>> {
    match isolation::side()? {
        Side::Impossible { why } => {
            println!("SKIPPED {bench}: {why}");
            Ok(Err(ExitCode::SUCCESS))
        }
        Side::Outside(outside) => {
            Lab::prepare(programs)?;
            outside.run_inside().map(Err)
        }
        Side::Inside(inside) => Ok(Ok(inside)),
    }
}

/// Reads the figures of earlier runs, if there are any.
pub fn read<Figures: Default + DeserializeOwned>(place: &Path) -> anyhow::Result<Figures> {
    if !place.exists() {
        return Ok(Figures::default());
    }
    serde_json::from_slice(&fs::read(place)?).with_context(|| format!("'{}': --anew", place.display()))
}

/// Keeps them.
pub fn write(place: &Path, figures: &impl Serialize) -> anyhow::Result<()> {
    fs::create_dir_all(place.parent().context("a file lies in a directory")?)?;
    Ok(fs::write(place, serde_json::to_vec_pretty(figures)?)?)
}

/// Puts the table of `bench` between its two lines of tests/benches/results.md.
pub fn publish(bench: &str, table: &str) -> anyhow::Result<()> {
    publish_in("tests/benches/results.md", bench, bench, table)
}

/// Does the same in another `file`, for one of several tables, by its `name`.
pub fn publish_in(file: &str, name: &str, bench: &str, table: &str) -> anyhow::Result<()> {
    let path = super::checkout().join(file);
    let page = fs::read_to_string(&path)?;
    let begin = format!("<!-- {name}: written by cargo bench --bench {bench} -- --publish -->\n");
    let end = format!("<!-- {name}: end -->\n");
    let missing = |line: &str| format!("'{file}' has no line '{}'", line.trim());
    let (before, rest) = page.split_once(&begin).with_context(|| missing(&begin))?;
    let (_, after) = rest.split_once(&end).with_context(|| missing(&end))?;
    Ok(fs::write(path, format!("{before}{begin}\n{table}\n{end}{after}"))?)
}

/// Returns whether the name of `one` contains one of `names`, or there are none.
pub fn is_among(one: impl Display, names: &[String]) -> bool {
    names.is_empty() || names.iter().any(|name| one.to_string().contains(name.as_str()))
}

/// Returns the middle one; no number where there is none.
pub fn median(mut figures: Vec<f64>) -> f64 {
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Returns a count as a figure.
pub fn count(number: usize) -> f64 {
    u32::try_from(number).map_or(f64::INFINITY, f64::from)
}
