//! Recovers a cluster that has lost its quorum for good, on a signed order and only once (spec/etcd.md).
//!
//! One master turns the lost cluster's data into a new cluster with another id. The others archive their data and join.
//! [`plan`] decides from the order, the marker and the observations, and [`restore`] does the work.
//!
//! It may use the folders `action`, `client`, `cluster`, `local`, `marker` and `task`.

pub mod begin;
pub mod current;
pub mod dropped;
pub(crate) mod live;
pub mod loss;
pub mod plan;
pub mod restore;
pub mod snapshot;

/// The name of the blocked step, in the words of the plan.
const RECOVER: &str = "the etcd cluster is not recovered";
