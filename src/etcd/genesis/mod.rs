//! Genesis: the one time a cluster is formed, by unanimity.
//!
//! An empty master that reaches no other one cannot tell first boot from reinstall, and neither can etcd: a master that
//! starts `new` on an empty disk loses acknowledged writes in E2, E2c and E3. So `new` is allowed only after
//! every listed master has attested, in one round, that it holds nothing, and has made a durable note of it.
//!
//! - *Attest*: every master tells what it holds ([`Attestation`]), read from disk at the moment of asking.
//! - *Prepare*: the lowest-named master draws a nonce and asks all to note it ([`Marker::Prepared`]).
//! - *Commit*: once all attest that note, it notes [`Marker::Committed`]. The others read that from its
//!   attestation, and each notes the same once it has seen every master attest that very round. There is no commit
//!   message to be lost, and no master has to be believed about another one.
//!
//! The decision is [`machine`]; [`marker`] keeps the notes, [`peer`] carries the conversation over mTLS.
//! Nothing here ever starts etcd, and nothing here treats an unanswered question as an empty master.
//!
//! [`Marker::Prepared`]: super::marker::Marker::Prepared
//! [`Marker::Committed`]: super::marker::Marker::Committed
//! [`marker`]: super::marker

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
