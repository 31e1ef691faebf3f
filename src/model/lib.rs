//! The types and rules that the workstation and the masters share: the manifest, signatures, certificates, quorum
//! rules, and their requests to each other.
//!
//! It may use `base`, and builds on every system. It opens no connection and starts no program.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod etcd_version;
pub mod import;
pub mod kubernetes;
pub mod manifest;
pub mod pki;
pub mod preflight;
pub mod protocol;
pub mod quorum;
pub mod reboot_lock;
pub mod trust;
pub mod yaml;
