//! `quorate tolerance [N]`: the table of master counts, or one row of it with its whole reason.

use super::wrap::fitted;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::{out, say};
use quorate_model::quorum::policy;
use quorate_model::quorum::policy::{Row, Ruling};
use serde_json::json;

/// Arguments of `quorate tolerance`.
#[derive(Debug, clap::Args)]
pub struct ToleranceArgs {
    /// Only this number of masters; exits with 3 when production refuses it
    #[arg(value_name = "N")]
    masters: Option<usize>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Prints the rows and tells whether the asked-for count is acceptable.
///
/// # Errors
/// None of its own.
pub fn run(args: &ToleranceArgs) -> Result<Exit> {
    let counts = args.masters.map_or(0..=policy::MOST_MASTERS + 1, |count| count..=count);
    let rows: Vec<Row> = counts.map(policy::row).collect();
    if args.json {
        out::json(&json!(rows));
    } else {
        let mut table = format!("{:>7}  {:>6}  {:>11}  verdict in production\n", "masters", "quorum", "may be lost");
        for row in &rows {
            let Row { masters, quorum, may_be_lost, production, .. } = row;
            table += &format!("{masters:>7}  {quorum:>6}  {may_be_lost:>11}  {production}\n");
            // In the whole table an accepted count needs no second line.
            if args.masters.is_some() || !matches!(production, Ruling::Accepted) {
                table += &format!("{:28}  {}\n", "", row.note());
            }
        }
        say!("{}", fitted(table));
    }
    let refused = args.masters.is_some() && rows.iter().any(|row| matches!(row.production, Ruling::Refused { .. }));
    Ok(if refused { Exit::Refused } else { Exit::Fine })
}
