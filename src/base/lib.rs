//! The types and small services that every package shares: names, [`code`]s, [`paths`], [`exit`] codes, [`durable`]
//! writes, reading [`untrusted`] files, output, logging and the [`clock`].
//!
//! It uses no other package of quorate. [`notify`] and [`untrusted`] build only on Linux.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod clock;
pub mod code;
pub mod colour;
pub mod durable;
pub mod exit;
pub mod file;
pub mod handshake;
pub mod hashing;
pub mod ident;
pub mod journal;
pub mod limited;
pub mod message;
#[cfg(target_os = "linux")]
pub mod notify;
pub mod out;
pub mod paths;
pub mod plan;
pub mod record;
pub mod release;
pub mod sanitize;
pub mod shell;
pub mod text;
pub mod tls;
#[cfg(target_os = "linux")]
pub mod untrusted;
pub mod version;
