//! The part of this host that drivers use between two calls to etcd: marker, clock and random numbers.

use crate::client::Endpoint;
use crate::cluster::Edition;
use crate::marker::formers::InitialMembers;
use crate::marker::round::Nonce;
use crate::marker::{Marker, MarkerState};
use crate::{DataDirectory, EtcdError};
use async_trait::async_trait;
use quorate_base::ident::{ClusterId, Digest};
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
    /// Returns the manifest of the successor, if this master has learned that `cluster` was replaced.
    fn replaced(&self, cluster: u64) -> Option<Edition>;
    /// Makes that knowledge durable, or with none, ends it.
    fn set_replaced(&self, cluster: u64, by: Option<Edition>) -> Result<(), EtcdError>;
    /// Returns whether this master has committed the fence for the manifest `order`.
    fn is_fenced(&self, order: Digest) -> bool;
    /// Makes that durable, and notes that the operator's command runs now.
    fn attend(&self, order: Digest) -> Result<(), EtcdError>;
    /// Returns whether that command has done so within [`quorate_model::protocol::ATTENDED_FOR`].
    fn is_attended(&self, order: Digest) -> bool;
    /// Returns the state of the data directory, and the masters that may form `cluster`.
    fn holdings(&self, cluster: &ClusterId) -> (DataDirectory, InitialMembers);
    /// Saves a snapshot from `endpoint`, and returns its path.
    async fn save_snapshot(&self, endpoint: &Endpoint, cluster: u64) -> Result<PathBuf, EtcdError>;
    /// Waits at least `pause` before another attempt.
    async fn idle(&self, pause: Duration);
}
