//! `quorate completions SHELL`: the completion script, from the same definitions as `--help`.

use anyhow::Result;
use clap_complete::Shell;
use quorate_base::exit::Exit;
use quorate_base::out;

/// Arguments of `quorate completions`.
#[derive(Debug, clap::Args)]
pub struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

/// Prints the script.
///
/// # Errors
/// When standard output cannot be written.
pub fn run(args: &CompletionsArgs) -> Result<Exit> {
    out::raw(&script(args.shell));
    Ok(Exit::Fine)
}

/// Returns the script for one shell.
pub fn script(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut super::groups::ordered(), "quorate", &mut script);
    script
}
