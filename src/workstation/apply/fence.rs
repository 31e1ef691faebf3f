//! The operator's part in a return to a backup: it has the source fence the cluster, and stays until that has restored.

use crate::remote::cluster::{Cluster, Host};
use crate::remote::poll::{Poll, poll};
use crate::remote::progress::{Progress, Watch, progress};
use crate::remote::ssh::{Connection, in_parallel};
use crate::signed::Signed;
use anyhow::{Context, Result, anyhow};
use jiff::Timestamp;
use quorate_base::exit::Exit;
use quorate_base::sayln;
use quorate_model::manifest::{EtcdPhase, Manifest};
use quorate_model::protocol::{Delivery, FINISH_OR_CANCEL};
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(1);

/// A committed fence, and the master that restores the data.
pub(super) struct Fence {
    source: Connection,
    delivery: Delivery,
}

impl Fence {
    /// Has `source` check that it can carry `signed` out, and commit the fence. No master has stored the order yet.
    pub(super) fn raise(source: &Host, cluster: &Cluster, signed: &Signed) -> Result<Self> {
        // Whichever master survives has to be able to lift the fence.
        let known = in_parallel(&cluster.hosts, |host| host.connection.knows_fence());
        known.into_iter().collect::<crate::remote::Result>().context(Exit::Refused)?;
        let delivery = Delivery { master: Some(source.master.name.clone()), ..super::delivery::without_master(signed) };
        source.connection.fence(&delivery).map_err(|error| {
            let _or_the_next_run = source.connection.remove_backup();
            let advice = "No data is discarded; 'quorate status --all' shows whether etcd takes writes";
            anyhow!("{error}. {advice}").context(crate::exit::of(&error.into()))
        })?;
        sayln!(
            "{}  etcd no longer takes writes. If this command ends before the data is restored, {FINISH_OR_CANCEL}",
            source.master.name
        );
        Ok(Self { source: source.connection.clone(), delivery })
    }

    /// Tells the source again and again that this command still runs, until it serves the restored data.
    pub(super) fn attend(&self, manifest: &Manifest, delivered: Timestamp, wait: Duration) -> Result<()> {
        let EtcdPhase::Recovery(order) = &manifest.etcd else { return Ok(()) };
        let mut watch = Watch::default();
        let ask = |elapsed| {
            let (state, line) = match self.source.fence(&self.delivery).and_then(|()| self.source.status()) {
                Ok(report) if report.summary.etcd_id().is_some_and(|id| id != order.lost) => {
                    sayln!("{}  serves the restored data; the return can no longer be cancelled", self.source.name);
                    return Poll::Ready(Ok(()));
                }
                Ok(report) => progress(&report.summary, manifest, delivered),
                Err(error) => (Progress::Stuck, error.to_string()),
            };
            let line = if state == Progress::Pending { "restoring the data".into() } else { line };
            match watch.verdict(state, false, elapsed).filter(|exit| *exit != Exit::Fine) {
                Some(exit) => Poll::Ready(Err(exit)),
                None => Poll::Pending(line, Err(Exit::Waiting)),
            }
        };
        let name = &self.source.name;
        poll(wait, PAUSE, |line| sayln!("{name}  {line}"), ask).or_else(|exit| {
            Err(anyhow!("{name} has not restored the data, and etcd takes no writes; {FINISH_OR_CANCEL}")).context(exit)
        })
    }
}
