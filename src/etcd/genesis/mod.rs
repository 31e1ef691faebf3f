//! Forms a new cluster, once, with the agreement of all masters.
//!
//! An empty master cannot tell a first boot from a reinstallation, and starting etcd as `new` after the latter loses
//! acknowledged writes (E2, E2c, E3). So every listed master has to confirm in one round that it holds no data:
//!
//! - *Attest*: each master reports what is on its disk ([`Attestation`]).
//! - *Prepare*: the lowest-named master draws a nonce, and all store it ([`Marker::Prepared`]).
//! - *Commit*: each master stores [`Marker::Committed`] once it has seen all attest that round, the lowest-named first.
//!   There is no commit message that could be lost, and no master relies on another's report about a third.
//!
//! [`machine`] decides, and [`peer`] talks over mTLS. Nothing here starts etcd, and a silent master never counts as empty.
//!
//! It may use the folders `client`, `cluster`, `marker`, `service` and `task`.
//!
//! [`Marker::Prepared`]: super::marker::Marker::Prepared
//! [`Marker::Committed`]: super::marker::Marker::Committed

pub mod admission;
pub mod machine;
pub mod peer;
pub mod protocol;

use super::DataDirectory;
use super::marker::MarkerState;
use super::marker::formers::InitialMembers;
use quorate_base::ident::{ClusterId, Digest, Generation, NodeName};
use serde::{Deserialize, Serialize};

/// The account that a master gives of itself when another one asks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Attestation {
    /// Its name.
    pub node: NodeName,
    /// The manifest's cluster id.
    pub cluster: ClusterId,
    /// The generation it runs.
    pub generation: Generation,
    /// The manifest it runs.
    pub digest: Digest,
    /// The content of its etcd data directory.
    pub data: DataDirectory,
    /// Its marker.
    pub held: MarkerState,
    /// Its knowledge of the masters of the first generation.
    #[serde(default, skip_serializing_if = "InitialMembers::is_not_seen")]
    pub formers: InitialMembers,
    /// Its clock, in seconds since 1970.
    pub clock_s: i64,
}
