//! The VRRP daemon on real wires: masters in network namespaces on one switch (`tests/kit/wire`), watched by a witness
//! on the same switch.
//!
//! The tests assert order and outcome, never speed: bounds on time only catch what does not happen at all. They need
//! root, `ip` and `nft`; without, they say SKIPPED and why.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, missing_docs)]

use quorate_testkit::wire;

mod addresses;
mod clients;
mod clusters;
mod conflicts;
mod contention;
mod fence;
mod fence_kept;
mod firewall;
mod health;
mod hearing;
mod host_limits;
mod hostile;
mod keeping;
mod lab;
mod neighbours;
mod protocol;
mod refused;
mod slow;
mod sources;
mod takeover;
mod votes;
mod wait;
mod wall_clock;
mod witness;
