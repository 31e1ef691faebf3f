//! Everything that runs on a master or worker, except the VRRP daemon. [`reconcile`] is the loop; most other folders each plan
//! and apply one subject of it.
//!
//! It may use `base`, `model`, `system`, `etcd` and `vrrp`, and builds only on Linux.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

mod api_client;
pub mod backup;
pub mod downtime;
pub mod host;
pub mod install;
pub mod intake;
pub mod kubernetes;
pub mod kubernetes_service;
pub mod lock_service;
pub mod migration;
mod netlink;
pub mod pki;
pub mod preflight;
pub mod process;
pub mod receive;
pub mod reconcile;
pub mod rollback;
pub mod runtime;
#[cfg(test)]
mod simulation;
pub mod status;
pub mod support_bundle;
pub mod update;
pub mod vip;
pub mod withdrawal;
pub mod worker_service;
