//! The reasons why a step on the member did not succeed.

use super::client::ClientError;
use super::service::material::MaterialError;
use quorate_base::durable::DurableError;
use quorate_base::untrusted::ReadError;
use quorate_base::untrusted::change::ChangeError;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The reason why a step on the etcd member did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum EtcdError {
    /// The deadline passed while something named was awaited.
    #[error("{what} was not finished in time: waiting for {whom}")]
    Waiting {
        /// The step.
        what: String,
        /// The master or event that is awaited, and why.
        whom: String,
    },
    /// It would be unsafe to go on; nothing was changed.
    #[error("{what} was not done: {why}")]
    Refused {
        /// The step.
        what: String,
        /// The fact that stands in the way.
        why: String,
    },
    /// The agent's port could not be opened.
    #[error("cannot listen on {address} for the other masters")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The node's key and certificate are not usable.
    #[error("the key material in '{}' is not usable; issue and drop this master's bundle again", place.display())]
    Material {
        /// The place where it lies.
        place: PathBuf,
        /// The reason.
        #[source]
        source: MaterialError,
    },
    /// A file could not be read, written or moved.
    #[error("cannot {attempt} '{}'", path.display())]
    File {
        /// The call that failed.
        attempt: &'static str,
        /// On which file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// A copy of the database would fill the disk.
    #[error(transparent)]
    NoRoom(#[from] crate::local::free_space::NoRoom),
    /// A file could not be written.
    #[error(transparent)]
    Durable(#[from] DurableError),
    /// A change in etcd's directory failed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// Reading in etcd's directory failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The user that runs etcd does not exist.
    #[error("there is no user '{0}'; build the image with 'quorate install --root', which creates it")]
    NoUser(String),
    /// The kernel gave no random bytes.
    #[error("cannot generate a random bootstrap id: {0}")]
    Random(String),
    /// etcd refused or did not answer.
    #[error("{what} failed")]
    Client {
        /// The step.
        what: String,
        /// The reason.
        #[source]
        source: ClientError,
    },
}

impl EtcdError {
    /// Returns whether this host alone brought it about, so that no other master can have: neither by what it answers,
    /// nor by the bundle that was brought here, nor by an address that the network has not given out yet.
    pub fn is_of_this_host(&self) -> bool {
        match self {
            EtcdError::Waiting { .. }
            | EtcdError::Refused { .. }
            | EtcdError::Material { .. }
            | EtcdError::NoRoom(_)
            | EtcdError::Client { .. } => false,
            EtcdError::Listen { source, .. } => source.kind() != io::ErrorKind::AddrNotAvailable,
            EtcdError::File { .. }
            | EtcdError::Durable(_)
            | EtcdError::Change(_)
            | EtcdError::Read(_)
            | EtcdError::NoUser(_)
            | EtcdError::Random(_) => true,
        }
    }
}
