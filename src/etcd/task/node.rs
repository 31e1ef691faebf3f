//! The part of this host that drivers use between two calls to etcd: marker, clock and random numbers.

use crate::client::Endpoint;
use crate::marker::formers::InitialMembers;
use crate::marker::round::Nonce;
use crate::marker::{Marker, MarkerState};
use crate::{DataDirectory, EtcdError};
use async_trait::async_trait;
use quorate_base::ident::ClusterId;
use quorate_model::manifest::EtcdPhase;
use std::path::PathBuf;
use std::time::Duration;

/// This host: the files below its `Paths`, or a machine of the simulator.
#[async_trait(?Send)]
pub trait Node: std::fmt::Debug {
    /// Reads the wall clock.
    fn now(&self) -> jiff::Timestamp;
    /// Draws a nonce.
    fn nonce(&self) -> Result<Nonce, EtcdError>;
    /// Reads the membership marker.
    fn marker(&self) -> MarkerState;
    /// Makes `marker` durable.
    fn write_marker(&self, marker: &Marker) -> Result<(), EtcdError>;
    /// Returns whether this master has refuted `order`.
    fn is_refuted(&self, order: &EtcdPhase) -> bool;
    /// Makes it durable that `order` is refuted.
    fn refute(&self, order: &EtcdPhase) -> Result<(), EtcdError>;
    /// Returns the state of the data directory, and the masters that may form `cluster`.
    fn holdings(&self, cluster: &ClusterId) -> (DataDirectory, InitialMembers);
    /// Saves a snapshot from `endpoint`, and returns its path.
    async fn save_snapshot(&self, endpoint: &Endpoint, cluster: u64) -> Result<PathBuf, EtcdError>;
    /// Waits at least `pause` before another attempt.
    async fn idle(&self, pause: Duration);
}
