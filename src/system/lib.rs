//! Clients of a Linux host's own services: systemd, the TPM, HTTPS with the host's CAs, and file locks.
//!
//! It may use `base`, and knows nothing of the manifest.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod https;
pub mod run_lock;
pub mod systemd;
pub mod tpm;
