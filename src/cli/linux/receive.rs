//! `quorate receive`, which `quorate apply` runs on each master.

use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::out;
use quorate_master::receive::{Purpose, receive};
use std::io::Read;

/// More than the largest manifest, signature file and bundle as JSON.
const MOST_BYTES: u64 = 4 << 20;

/// Arguments of `quorate receive`.
#[derive(Debug, clap::Args)]
pub struct ReceiveArgs {
    /// Check the delivery without storing it
    #[arg(long)]
    check: bool,
    /// Check a manifest that is not signed yet
    #[arg(long, requires = "check")]
    unsigned: bool,
    /// Fence the live cluster that the delivery discards, and store nothing
    #[arg(long, conflicts_with = "check")]
    fence: bool,
    #[command(flatten)]
    root: super::Root,
}

/// Reads a delivery from standard input, and prints the receipt.
pub fn run(args: &ReceiveArgs) -> Result<Exit> {
    let input = std::io::stdin().lock().take(MOST_BYTES);
    let delivery = serde_json::from_reader(input).context("the input is not a delivery from 'quorate apply'")?;
    let purpose = match (args.check, args.unsigned) {
        _ if args.fence => Purpose::Fence,
        (_, true) => Purpose::CheckUnsigned,
        (true, false) => Purpose::Check,
        (false, false) => Purpose::Store,
    };
    out::json(&receive(&args.root.directory, &delivery, purpose)?);
    Ok(Exit::Fine)
}
