//! The words that quorate and its daemon share, and the services under every driver.
//!
//! | module | what |
//! |---|---|
//! | [`ident`], [`plan`], [`mod@file`], [`paths`], [`message`], [`version`], [`foreign`] | words: they name things |
//! | [`code`] | word: the stable codes of blocked items, findings and warnings |
//! | [`record`] | word: how versions read each other's JSON |
//! | [`durable`], [`untrusted`] | services: replacing a file whole; reading files that others may change |
//! | [`journal`], [`notify`], [`out`] | services: log events, states for systemd, standard output |
//! | [`tls`] | service: servers judged by a rule of ours |
//!
//! What a workstation needs of it builds on every system; the rest is for masters, which run Linux.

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
pub mod tls;
#[cfg(target_os = "linux")]
pub mod untrusted;
pub mod version;
