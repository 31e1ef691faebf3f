//! Asks the operator at the terminal to accept a risk.

use super::Exit;
use anyhow::{Context, Result};
use quorate_base::out;
use std::io::{self, IsTerminal};

/// Returns whether a person can answer.
pub(super) fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Fails unless the answer to `question` is yes.
pub(super) fn ask(question: &str) -> Result<()> {
    let is_yes = matches!(answer(&format!("{question} [y/N]"))?.to_ascii_lowercase().as_str(), "y" | "yes");
    is_yes.then_some(()).context("nothing was changed").context(Exit::Refused)
}

/// Returns the line that the operator types after `prompt`.
pub(super) fn answer(prompt: &str) -> Result<String> {
    out::warn(format_args!("{prompt} "));
    Ok(io::stdin().lines().next().transpose()?.unwrap_or_default().trim().into())
}
