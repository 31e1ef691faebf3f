//! The real host behind [`Node`].

use super::notes;
use crate::client::Endpoint;
use crate::cluster::Edition;
use crate::marker::formers::InitialMembers;
use crate::marker::round::Nonce;
use crate::marker::{Marker, MarkerState, refuted, store};
use crate::recovery::snapshot;
use crate::task::node::Node;
use crate::{DataDirectory, EtcdError, observe};
use async_trait::async_trait;
use quorate_base::ident::{ClusterId, Digest};
use quorate_base::paths::Paths;
use quorate_model::manifest::EtcdPhase;
use std::path::PathBuf;
use std::time::Duration;

#[async_trait(?Send)]
impl Node for Paths {
    fn now(&self) -> jiff::Timestamp {
        quorate_base::clock::now()
    }

    fn nonce(&self) -> Result<Nonce, EtcdError> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|error| EtcdError::Random(error.to_string()))?;
        Ok(Nonce::of(bytes))
    }

    fn marker(&self) -> MarkerState {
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

    fn replaced(&self, cluster: u64) -> Option<Edition> {
        notes::replaced(self, cluster)
    }

    fn set_replaced(&self, cluster: u64, by: Option<Edition>) -> Result<(), EtcdError> {
        Ok(notes::set_replaced(self, cluster, by)?)
    }

    fn is_fenced(&self, order: Digest) -> bool {
        notes::is_fenced(self, order)
    }

    fn attend(&self, order: Digest) -> Result<(), EtcdError> {
        Ok(notes::attend(self, order)?)
    }

    fn is_attended(&self, order: Digest) -> bool {
        notes::is_attended(self, order)
    }

    fn holdings(&self, cluster: &ClusterId) -> (DataDirectory, InitialMembers) {
        (observe::data_directory(self), store::read_formers(self, cluster))
    }

    async fn save_snapshot(&self, endpoint: &Endpoint, cluster: u64) -> Result<PathBuf, EtcdError> {
        snapshot::take(endpoint, &self.markers(), cluster).await
    }

    async fn idle(&self, pause: Duration) {
        tokio::time::sleep(pause).await;
    }
}
