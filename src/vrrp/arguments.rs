//! The arguments of `quorate-vrrpd`: here, beside the verbs, so that `quorate man` makes its manual page of them.

use clap::{ArgGroup, Parser};
use std::path::PathBuf;

/// The text below the options, in `--help` and in the manual.
pub const MORE: &str = include_str!("help.txt");

/// Elects which master holds the virtual addresses (VRRP, RFC 9568) and keeps them there
#[derive(Debug, Parser)]
#[command(
    name = "quorate-vrrpd",
    version,
    max_term_width = 110,
    after_long_help = MORE,
    group = ArgGroup::new("what").required(true),
    // Made by hand, since the group would show what is hidden.
    override_usage = "quorate-vrrpd --config <FILE> --state <FILE>\n       \
                      quorate-vrrpd --check <FILE> | --fence <FILE> | --release <FILE> | --unfence <FILE> | \
                      --replay <FILE>",
)]
pub struct Arguments {
    /// Run the daemon with this configuration
    #[arg(long, value_name = "FILE", group = "what", requires = "state")]
    pub config: Option<PathBuf>,
    /// File to which the daemon writes its state
    #[arg(long, value_name = "FILE", requires = "config")]
    pub state: Option<PathBuf>,
    /// Append each virtual router's events and actions to this file, about 100 KB a minute
    #[arg(long, value_name = "FILE", requires = "config")]
    pub record: Option<PathBuf>,
    /// Internal: make the daemon with this process id reload --config, and wait until --state shows that
    #[arg(long, value_name = "PID", requires = "config", hide = true, value_parser = clap::value_parser!(i32).range(2..))]
    pub reload: Option<i32>,
    /// Validate a configuration and explain what it means
    #[arg(long, value_name = "FILE", group = "what")]
    pub check: Option<PathBuf>,
    /// Print the nftables rules that fence the addresses, for `nft -f -`
    #[arg(long, value_name = "FILE", group = "what")]
    pub fence: Option<PathBuf>,
    /// Remove the nftables tables of a stopped daemon
    #[arg(long, value_name = "FILE", group = "what")]
    pub unfence: Option<PathBuf>,
    /// Remove a dead daemon's addresses and send its resignation
    #[arg(long, value_name = "FILE", group = "what")]
    pub release: Option<PathBuf>,
    /// Replay a file from --record and compare the decisions
    #[arg(long, value_name = "FILE", group = "what")]
    pub replay: Option<PathBuf>,
    /// Internal: wait for the daemon to exit, then act as --release
    #[arg(long, value_name = "FILE", group = "what", hide = true)]
    pub guard: Option<PathBuf>,
}
