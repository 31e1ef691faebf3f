//! Recovery of a cluster that lost its quorum for good, by a signed directive and only once (spec/etcd.md).
//!
//! One master carries the data of the lost cluster over into a new one with another etcd id; the others put theirs
//! aside and join. [`plan`] decides from the directive, the marker and what is seen; [`restore`] carries it out.
//! Nothing here begins without a directive that names the lost cluster, and nothing is deleted.

pub mod begin;
pub mod current;
pub mod dropped;
mod live;
pub mod loss;
pub mod plan;
pub mod restore;
pub mod snapshot;

/// The name of the blocked step, in the words of the plan.
const RECOVER: &str = "the etcd cluster is not recovered";
