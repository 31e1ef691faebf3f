//! The `quorate` program: parse, run, print what went wrong once, exit.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

use quorate::cli;
use quorate_base::exit::Exit;
use quorate_base::{out, sanitize, warnln};
use quorate_workstation::exit;
use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(unix)]
    if let Some(relayed) = quorate_workstation::remote::ssh::questions::relay_question() {
        return if relayed.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let version = quorate_base::release::with_commit(option_env!("QUORATE_COMMIT"));
    let exit = cli::run(version).unwrap_or_else(|error| {
        // Display of an error does not repeat its source, so the chain reads as one sentence.
        warnln!("quorate: {}", sanitize::sentence(&format!("{error:#}")));
        exit::of(&error)
    });
    let trouble = out::trouble().map(|error| warnln!("quorate: cannot write to standard output: {error}"));
    match (trouble, exit) {
        // What was asked for is not there: a verb that went well otherwise did not.
        (Some(()), Exit::Fine) => Exit::Unexpected.into(),
        (None, Exit::Fine) if out::has_left_work() => Exit::Waiting.into(),
        _ => exit.into(),
    }
}
