//! The work of the operator's commands: it reads the site's folder, signs, issues certificates, and reaches the masters
//! over SSH.
//!
//! It may use `base` and `model`, and builds on every system.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod apply;
pub mod backups;
pub mod ca;
pub mod consent;
pub mod destroy;
pub mod exit;
pub mod files;
pub mod install;
pub mod kubernetes;
pub mod masters;
pub mod poweroff;
pub mod preflight;
pub mod progress;
pub mod reboot;
pub mod recover;
pub mod recovery_keys;
pub mod remote;
pub mod runner;
pub mod seed;
pub mod sign;
pub mod signed;
pub mod workers;
