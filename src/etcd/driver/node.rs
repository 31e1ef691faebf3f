//! The real host behind [`Node`].

use crate::etcd::client::Endpoint;
use crate::etcd::marker::formers::Formers;
use crate::etcd::marker::round::Nonce;
use crate::etcd::marker::{Held, Marker, store};
use crate::etcd::recovery::snapshot;
use crate::etcd::task::node::Node;
use crate::etcd::{DataDirectory, EtcdError, observe};
use crate::ident::ClusterId;
use crate::manifest::{EtcdPhase, refuted};
use crate::paths::Paths;
use async_trait::async_trait;
use std::path::PathBuf;
use std::time::Duration;

#[async_trait(?Send)]
impl Node for Paths {
    #[expect(clippy::disallowed_methods, reason = "the drivers' clock")]
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }

    fn nonce(&self) -> Result<Nonce, EtcdError> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|error| EtcdError::Random(error.to_string()))?;
        Ok(Nonce::of(bytes))
    }

    fn marker(&self) -> Held {
        store::read(self)
    }

    fn write_marker(&self, marker: &Marker) -> Result<(), EtcdError> {
        Ok(store::write(self, marker)?)
    }

    fn is_refuted(&self, order: &EtcdPhase) -> bool {
        refuted::has(self, order)
    }

    fn refute(&self, order: &EtcdPhase) -> Result<(), EtcdError> {
        Ok(refuted::add(self, order)?)
    }

    fn holdings(&self, cluster: &ClusterId) -> (DataDirectory, Formers) {
        (observe::data_directory(self), store::read_formers(self, cluster))
    }

    async fn save_snapshot(&self, endpoint: &Endpoint, cluster: u64) -> Result<PathBuf, EtcdError> {
        snapshot::take(endpoint, &self.markers(), cluster).await
    }

    async fn idle(&self, pause: Duration) {
        tokio::time::sleep(pause).await;
    }
}
