//! quorate keeps every master of a BareOS cluster in the state that one signed manifest describes,
//! and refuses what could cost the cluster its quorum.
//!
//! `spec/architecture.md` describes the layers and folders.
//!
//! Shared types and services are the package `quorate-base`, re-exported here; the daemon is the package `quorate-vrrp`.
//!
//! Masters run Linux, and what only they need is built there alone. The verbs of the workstation (`init`, `check`,
//! `sign`, `verify`, `diff`, `pki`) build on every system.
//!
//! Invariants that hold everywhere:
//! - Only a [`trust::Verified`] manifest can become a desired state.
//! - A decision reads no clock and does no I/O; all it needs is in its arguments.
//! - What is not done is data too: [`plan::Blocked`] says what, why, and what unblocks it.
//! - Unknown is a value of its own and is never treated as absent.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

#[cfg(target_os = "linux")]
pub mod backup;
pub mod cli;
mod clock;
#[cfg(target_os = "linux")]
pub mod delivery;
#[cfg(target_os = "linux")]
pub mod downtime;
#[cfg(target_os = "linux")]
pub mod etcd;
mod gitignore;
pub mod hashing;
#[cfg(target_os = "linux")]
pub mod host;
#[cfg(target_os = "linux")]
pub mod http;
#[cfg(target_os = "linux")]
pub mod https;
#[cfg(target_os = "linux")]
pub mod image;
pub mod import;
pub mod kubernetes;
pub mod limited;
#[cfg(target_os = "linux")]
pub mod lock;
pub mod manifest;
#[cfg(target_os = "linux")]
pub mod migration;
#[cfg(target_os = "linux")]
pub mod network;
pub mod pki;
#[cfg(target_os = "linux")]
pub mod preflight;
#[cfg(target_os = "linux")]
pub mod process;
pub mod quorum;
#[cfg(target_os = "linux")]
pub mod reconcile;
pub mod remote;
#[cfg(target_os = "linux")]
pub mod report;
#[cfg(test)]
mod simulation;
#[cfg(target_os = "linux")]
pub mod status;
#[cfg(target_os = "linux")]
pub mod systemd;
#[cfg(target_os = "linux")]
pub mod tpm;
pub mod trust;
pub mod turn;
#[cfg(target_os = "linux")]
pub mod virtual_router;
pub mod yaml;

pub use quorate_base::{code, durable, file, foreign, ident, journal, message, out, paths, plan, record, tls, version};
#[cfg(target_os = "linux")]
pub use quorate_base::{notify, untrusted};
