//! `quorate schema`: the JSON Schema of a manifest, for editors, and of what the program prints, for programs.

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::say;
use quorate_workstation::files::input;

/// Arguments of `quorate schema`.
#[derive(Debug, clap::Args)]
pub struct SchemaArgs {
    /// The document to describe
    #[arg(value_enum, default_value_t = Of::Manifest)]
    of: Of,
}

/// The documents that have a schema.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Of {
    /// A manifest, for editors
    Manifest,
    /// 'quorate plan --json'
    Plan,
    /// 'quorate status --json'
    Status,
}

/// Prints the schema.
///
/// # Errors
/// None of its own.
pub fn run(args: &SchemaArgs) -> Result<Exit> {
    match args.of {
        Of::Manifest => input::print_json(&quorate_model::manifest::schema::schema()),
        Of::Plan => say!("{}", include_str!("../../spec/plan.schema.json")),
        Of::Status => say!("{}", include_str!("../../spec/status.schema.json")),
    }
    Ok(Exit::Fine)
}
