//! Real etcd processes in a network namespace of each test's own, driven by quorate's etcd part.
//!
//! What these tests leave out is systemd: [`host::Host`] starts and kills etcd the way `quorate-etcd.service` would,
//! `Type=notify` included, and runs the loop that reconcile runs: observe, plan, execute, until the plan is empty.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::disallowed_methods, reason = "tests")]

mod authorities;
mod backup;
mod bucket;
mod care;
mod entries;
mod faults;
mod fence;
mod genesis;
mod host;
mod killed;
mod leave;
mod lockout;
mod measure;
mod membership;
mod model;
mod odd;
mod page;
mod recovery;
mod revoked;
mod rollback;
mod settings;
mod signed;
mod storage;
mod stuck;
mod tpm;
mod turn;
mod upkeep;
mod vanished;
mod versions;
mod world;
mod writer;
