//! The manifests that each master accepted, with their signatures, for a master that is installed anew. As little
//! trusted as any drop: whoever reads it verifies it.

use super::messages::{KeyValue, PutRequest, RangeRequest};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;

/// Below it, one key per master. They stand without a lease: they are needed for a master that is down, too.
const SIGNED_KEY: &str = "/quorate/signed/";
/// Nothing larger is written: etcd takes 1.5 MiB at most in one request.
const MOST_BYTES: usize = 1 << 20;

impl Endpoint {
    /// Puts up what the master `from` accepted, unless that is there already.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn put_signed(&self, from: &NodeName, text: Vec<u8>) -> Result<(), ClientError> {
        if text.len() > MOST_BYTES || self.signed().await?.get(from) == Some(&text) {
            return Ok(());
        }
        let documents = PutRequest { key: format!("{SIGNED_KEY}{from}").into(), value: text, lease: 0 };
        self.ask("signed documents", WRITE_DEADLINE, documents).await.map(drop)
    }

    /// Returns what every master accepted, as far as this member knows; answered without quorum.
    ///
    /// # Errors
    /// No answer.
    pub async fn signed(&self) -> Result<BTreeMap<NodeName, Vec<u8>>, ClientError> {
        let read = RangeRequest::below(SIGNED_KEY.as_bytes()).locally();
        let found = self.ask("signed documents", READ_DEADLINE, read).await?;
        let named = |pair: KeyValue| Some((pair.below(SIGNED_KEY)?.parse().ok()?, pair.value));
        Ok(found.kvs.into_iter().filter_map(named).collect())
    }
}
