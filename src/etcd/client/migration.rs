//! Reaches a cluster whose members are partly quorate's and partly not, and keeps each master's progress in it.

use super::messages::{KeyValue, PutRequest, RangeRequest};
use super::metrics::Metrics;
use super::network::{Network, Reply};
use super::rpc::Connection;
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use crate::cluster::PeerSeen;
use crate::service::material::TlsCredentials;
use async_trait::async_trait;
use hyper::Request;
use hyper::body::Bytes;
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

const PROGRESS_KEY: &str = "/quorate/migration/";

/// A network in which members may use another client port, and their certificates prove an address and no name.
#[derive(Debug, Clone)]
pub struct Mixed {
    /// The client's identity, and the CAs of both kinds of members.
    pub material: TlsCredentials,
    /// The TLS client port of the old members.
    pub old_port: u16,
}

#[async_trait(?Send)]
impl Network for Mixed {
    async fn connect(&self, name: &NodeName, usual: SocketAddr) -> Result<Endpoint, String> {
        let mut why = String::new();
        for at in [SocketAddr::new(usual.ip(), self.old_port), usual] {
            match Connection::to_member(at, &at.ip().to_string(), &self.material).await {
                Ok(connection) => return Ok(Endpoint::new(name, at, connection)),
                Err(error) => why = error,
            }
        }
        Err(format!("no etcd answers there: {why}"))
    }

    async fn members(&self, name: &NodeName, address: IpAddr) -> PeerSeen {
        self.material.members(name, address).await
    }

    async fn revision(&self, name: &NodeName, address: IpAddr, cluster: u64) -> Option<i64> {
        self.material.revision(name, address, cluster).await
    }

    async fn metrics(&self, name: &NodeName, address: IpAddr) -> Option<Metrics> {
        self.material.metrics(name, address).await
    }

    async fn agent(&self, from: IpAddr, name: &NodeName, to: IpAddr, request: Request<Bytes>) -> Reply {
        self.material.agent(from, name, to, request).await
    }
}

impl Endpoint {
    /// Publishes the progress of one master.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn put_migration(&self, of: &NodeName, value: Vec<u8>) -> Result<(), ClientError> {
        let put = PutRequest { key: format!("{PROGRESS_KEY}{of}").into(), value, lease: 0 };
        self.ask("migration", WRITE_DEADLINE, put).await.map(drop)
    }

    /// Reads the progress of all masters, with quorum.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn migration(&self) -> Result<BTreeMap<NodeName, Vec<u8>>, ClientError> {
        let found = self.ask("migration", READ_DEADLINE, RangeRequest::below(PROGRESS_KEY.as_bytes())).await?;
        let named = |pair: KeyValue| Some((pair.below(PROGRESS_KEY)?.parse().ok()?, pair.value));
        Ok(found.kvs.into_iter().filter_map(named).collect())
    }
}
