//! Asks the operator at the terminal to accept a risk.

use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::out;
use std::io::{self, IsTerminal};

/// Returns whether a person can answer.
pub fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Fails unless the answer to `question` is yes.
pub fn ask(question: &str) -> Result<()> {
    let is_yes = matches!(answer(&format!("{question} [y/N]"))?.to_ascii_lowercase().as_str(), "y" | "yes");
    is_yes.then_some(()).context("nothing was changed").context(Exit::Refused)
}

/// Returns the line that the operator types after `prompt`.
pub fn answer(prompt: &str) -> Result<String> {
    out::warn(format_args!("{prompt} "));
    Ok(io::stdin().lines().next().transpose()?.unwrap_or_default().trim().into())
}
