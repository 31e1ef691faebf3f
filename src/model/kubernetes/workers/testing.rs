//! A manifest with workers, for tests.

#![allow(clippy::unwrap_used)]

use crate::manifest::Manifest;
use crate::manifest::parse::parse;

const EXAMPLE: &str = include_str!("../../../../spec/examples/workers.yaml");

/// Returns the example with workers after these replacements.
pub fn manifest(edits: &[(&str, &str)]) -> Manifest {
    let text = edits.iter().fold(EXAMPLE.to_owned(), |text, (old, new)| text.replace(old, new));
    parse("manifest.yaml", text.as_bytes()).map_err(|findings| findings.to_string()).unwrap().manifest
}
