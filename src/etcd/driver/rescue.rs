//! Saves the data of a running member whose files were deleted, and tells the other masters.

use crate::EtcdError;
use crate::client::Endpoint;
use crate::recovery::snapshot;
use crate::task::Task;
use quorate_base::durable;
use std::os::unix::ffi::OsStrExt;

impl Task<'_> {
    /// Does both at once: the report needs a quorum, and the snapshot cannot wait for one.
    pub(super) async fn rescue(&self, cluster: u64, member: u64) -> Result<(), EtcdError> {
        let failed = |source| EtcdError::Client { what: self.what.to_owned(), source };
        let own = Endpoint::open(&self.desired.me, self.desired.address, self.network).await.map_err(failed)?;
        let (saved, reported) = tokio::join!(self.save(&own, cluster), own.report_vanished(member));
        saved.and(reported.map_err(failed))
    }

    async fn save(&self, own: &Endpoint, cluster: u64) -> Result<(), EtcdError> {
        if self.paths.rescued().exists() {
            return Ok(());
        }
        let markers = self.paths.markers();
        let mut taken = snapshot::take(own, &markers, cluster).await;
        // Older versions of etcd open the database by its name for a snapshot, which fails now.
        for (name, address) in self.desired.peers() {
            if taken.is_err()
                && let Ok(peer) = Endpoint::open(name, *address, self.network).await
                && peer.status().await.is_ok_and(|status| status.cluster == cluster)
            {
                taken = snapshot::take(&peer, &markers, cluster).await;
            }
        }
        Ok(durable::replace(&self.paths.rescued(), taken?.as_os_str().as_bytes(), 0o644, None)?)
    }
}
