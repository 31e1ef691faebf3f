//! The command line of quorate. It reads arguments and prints; the packages below `src` do the work.
//!
//! `spec/architecture.md` describes them.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod cli;
