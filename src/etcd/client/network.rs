//! The one interface through which drivers reach other masters. A master's key material implements it with TLS, and the
//! simulator with a model of etcd.

use super::metrics::Metrics;
use super::rpc::Connection;
use super::{ClientError, Endpoint, kept, probe};
use crate::cluster::PeerSeen;
use crate::service::material::TlsCredentials;
use crate::{AGENT_PORT, CLIENT_PORT};
use async_trait::async_trait;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::{Request, Response};
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use std::net::{IpAddr, SocketAddr};

/// The ports of all masters, as one of them reaches them.
#[async_trait(?Send)]
pub trait Network: std::fmt::Debug {
    /// Connects to etcd's client port, or says why it cannot.
    async fn connect(&self, name: &NodeName, address: SocketAddr) -> Result<Endpoint, String>;
    /// Reads the member list at etcd's peer port, which answers without a quorum.
    async fn members(&self, name: &NodeName, address: IpAddr) -> PeerSeen;
    /// Reads the revision of the member's data of `cluster` at the same port.
    async fn revision(&self, name: &NodeName, address: IpAddr, cluster: u64) -> Option<i64>;
    /// Reads the member's metrics.
    async fn metrics(&self, name: &NodeName, address: IpAddr) -> Option<Metrics>;
    /// Sends a request to the bootstrap agent.
    async fn agent(&self, from: IpAddr, name: &NodeName, to: IpAddr, request: Request<Bytes>) -> Reply;
}

/// An agent's response, or the reason why there is none.
pub type Reply = Result<Response<Bytes>, String>;

impl Endpoint {
    /// Opens the endpoint of the master `name`.
    ///
    /// # Errors
    /// Nothing answers there.
    pub async fn open(name: &NodeName, address: IpAddr, network: &dyn Network) -> Result<Self, ClientError> {
        let address = SocketAddr::new(address, CLIENT_PORT);
        let connected = network.connect(name, address).await;
        connected.map_err(|why| ClientError::Unreachable { address, why: sanitize::line(&why) })
    }
}

#[async_trait(?Send)]
impl Network for TlsCredentials {
    async fn connect(&self, name: &NodeName, address: SocketAddr) -> Result<Endpoint, String> {
        let open = Connection::to_member(address, name.as_str(), self);
        let connection = kept::or_open(name, address, self, open).await?;
        Ok(Endpoint::new(name, address, connection))
    }

    async fn members(&self, name: &NodeName, address: IpAddr) -> PeerSeen {
        match self.client() {
            Ok(tls) => probe::members(&tls, name, address).await,
            Err(error) => PeerSeen::Silent { why: error.to_string() },
        }
    }

    async fn revision(&self, name: &NodeName, address: IpAddr, cluster: u64) -> Option<i64> {
        probe::revision(&self.client().ok()?, name, address, cluster).await
    }

    async fn metrics(&self, name: &NodeName, address: IpAddr) -> Option<Metrics> {
        probe::metrics(&self.client().ok()?, name, address).await
    }

    async fn agent(&self, from: IpAddr, name: &NodeName, to: IpAddr, request: Request<Bytes>) -> Reply {
        let tls = self.client().map_err(|error| error.to_string())?;
        let reply = probe::exchange_from(from, &tls, name, SocketAddr::new(to, AGENT_PORT), request.map(Full::new));
        reply.await.map_err(|error| sanitize::line(&error.to_string()))
    }
}
