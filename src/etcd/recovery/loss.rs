//! The steps of a recovery that talk to other masters: affirming the loss, and recording the new cluster.

use super::begin::{is_newest, renumbered, sign_of_life};
use crate::EtcdError;
use crate::client::record::ChangeRecord;
use crate::client::{ClientError, Endpoint, record};
use crate::cluster::{Edition, PeerSeen, Recovered};
use crate::marker::{Begun, Marker, Stage};
use crate::task::Task;
use futures_util::future::join_all;
use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_base::plan::Hold;
use quorate_model::manifest::Recovery;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time that the loss has to be seen without a break: ten elections, each of which would bring a quorum that exists
/// back.
const AFFIRMED_AFTER: Duration = Duration::from_secs(10);
/// Between two looks at all masters.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

impl Task<'_> {
    /// Affirms the loss and writes the marker, after which there is no way back.
    pub(crate) async fn affirm(&self, lost: u64, member: u64, snapshot: Option<Digest>) -> Result<(), EtcdError> {
        let (mut since, mut said) = (Instant::now(), String::new());
        // The other members of a live cluster stop after this one, and the restore waits for that.
        let is_live = self.desired.recovery().is_some_and(Recovery::discards_live_cluster);
        while !is_live && since.elapsed() < AFFIRMED_AFTER {
            let ports = self.look(lost).await?;
            let shows_it =
                matches!(ports.get(&self.desired.me), Some(PeerSeen::Members { cluster, .. }) if *cluster == lost);
            if snapshot.is_none() && !shows_it {
                since = Instant::now();
                self.pause(format!("etcd here as a member of cluster {lost:x}"), &mut said).await?;
                continue;
            }
            if Instant::now() + LOOK_AGAIN >= self.patience.until {
                let whom = format!("{} s in which no member reads with quorum", AFFIRMED_AFTER.as_secs());
                return Err(EtcdError::Waiting { what: self.what.to_owned(), whom });
            }
            sleep(LOOK_AGAIN).await;
        }
        if snapshot.is_none() {
            self.compare(lost, &mut said).await?;
        }
        if is_live {
            self.announce(lost).await?;
        }
        let begun = Begun { lost, member, nonce: self.node.nonce()?, snapshot, stage: Stage::Affirmed };
        self.node.write_marker(&Marker::Recovering { cluster: self.desired.cluster.clone(), begun })
    }

    /// Records in a live cluster that its discarding begins. Without this, its members take the stop of this one for a
    /// fault. If no member has a quorum, there is nothing to record, and the stop ends no service.
    async fn announce(&self, lost: u64) -> Result<(), EtcdError> {
        let reads = self
            .desired
            .members
            .iter()
            .map(|(name, address)| async move { Endpoint::open(name, *address, self.network).await?.view().await });
        if !join_all(reads).await.iter().flatten().any(|view| view.cluster == lost) {
            return Ok(());
        }
        let record = ChangeRecord {
            generation: self.desired.generation,
            by: self.desired.me.clone(),
            change: format!("discard etcd cluster {lost:x}"),
            stage: record::Stage::Done,
        };
        self.unless_alarm(async |own| own.record_change(&record).await).await
    }

    /// Records that the order in force is never carried out. A live cluster also gets an edition just after the order's,
    /// so that a source which restored the backup and was then away stops when it returns.
    pub(crate) async fn refute(&self) -> Result<(), EtcdError> {
        if self.desired.recovery().is_some_and(|it| it.discards_live_cluster() && it.from != self.desired.me) {
            let order = self.desired.edition();
            let later = Edition { generation: Generation(order.generation.0.saturating_add(1)), ..order };
            self.unless_alarm(async |own| own.record_edition(later).await).await?;
        }
        self.node.refute(&self.desired.phase)
    }

    /// Writes through the own member, unless an alarm such as that of a full database refuses all writes.
    async fn unless_alarm(&self, write: impl AsyncFn(&Endpoint) -> Result<(), ClientError>) -> Result<(), EtcdError> {
        self.retry(async |own: &Endpoint| if own.status().await?.alarms.is_empty() { write(own).await } else { Ok(()) })
            .await
    }

    /// Makes sure that a renumbered site continues from its newest data.
    async fn compare(&self, lost: u64, said: &mut String) -> Result<(), EtcdError> {
        let desired = self.desired;
        let own_port = self.network.members(&desired.me, desired.address).await;
        if !matches!(own_port, PeerSeen::Members { .. }) {
            return Err(EtcdError::Waiting { what: self.what.to_owned(), whom: "etcd here answering".into() });
        }
        let Some(members) = renumbered(desired, &own_port) else { return Ok(()) };
        loop {
            let asked = desired.members.iter().map(|(name, address)| async move {
                Some((name.clone(), self.network.revision(name, *address, lost).await?))
            });
            match is_newest(desired, members, &join_all(asked).await.into_iter().flatten().collect()) {
                // A quorum may have returned during the wait.
                Ok(()) => return self.look(lost).await.map(drop),
                Err((Hold::Refused, why)) => return Err(self.refused(why)),
                Err((Hold::Waiting, whom)) => self.pause(whom, said).await?,
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Takes one look at all masters: no member reads with quorum, no majority runs.
    async fn look(&self, lost: u64) -> Result<BTreeMap<NodeName, PeerSeen>, EtcdError> {
        let asked = self.desired.members.iter().map(|(name, address)| async move {
            let read = async { Endpoint::open(name, *address, self.network).await?.view().await };
            let (read, port) = tokio::join!(read, self.network.members(name, *address));
            (name, read.ok(), port)
        });
        let (mut reads, mut ports) = (Vec::new(), BTreeMap::new());
        for (name, read, port) in join_all(asked).await {
            reads.extend(read.map(|view| (name, view.cluster)));
            ports.insert(name.clone(), port);
        }
        let Some(alive) = sign_of_life(self.desired, lost, &reads, &ports) else { return Ok(ports) };
        if alive.refutes_order {
            self.node.refute(&self.desired.phase)?;
        }
        Err(self.refused(alive.why))
    }

    /// Records the recovery, in the cluster first: a run that is killed in between records the same once more.
    pub(crate) async fn record_recovery(&self, etcd: u64, member: u64, begun: &Begun) -> Result<(), EtcdError> {
        let record = async |own: &Endpoint| {
            let view = own.view().await?;
            // A returning master compares this generation with its own to tell that it has missed the recovery.
            own.record_change(&ChangeRecord {
                generation: self.desired.generation.max(view.generation.unwrap_or(self.desired.generation)),
                by: self.desired.me.clone(),
                change: format!("recover etcd cluster {:x}", begun.lost),
                stage: record::Stage::Done,
            })
            .await?;
            own.record_edition(self.desired.edition()).await?;
            let mut given_up = view.recovered.map(|recovered| recovered.given_up).unwrap_or_default();
            if !given_up.contains(&begun.lost) {
                given_up.push(begun.lost);
            }
            own.record_recovery(&Recovered { nonce: begun.nonce, by: Some(self.desired.me.clone()), given_up }).await
        };
        self.retry(record).await?;
        self.node.write_marker(&Marker::Formed { cluster: self.desired.cluster.clone(), etcd, member })
    }
}
