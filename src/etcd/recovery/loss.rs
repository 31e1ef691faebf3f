//! The steps of a recovery that talk to other masters: fencing or affirming the loss, and recording the new cluster.

use super::begin::{is_newest, renumbered, sign_of_life};
use super::live::may_fence;
use crate::client::record::ChangeRecord;
use crate::client::{Endpoint, record};
use crate::cluster::alarm::fence_id;
use crate::cluster::{Edition, PeerSeen, Recovered};
use crate::marker::{Begun, Marker, Stage};
use crate::task::Task;
use crate::{Desired, EtcdError, Observed};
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
    /// Affirms the loss and writes the marker, with which the recovery has begun.
    pub(crate) async fn affirm(&self, lost: u64, member: u64, snapshot: Option<Digest>) -> Result<(), EtcdError> {
        let (mut since, mut said) = (Instant::now(), String::new());
        // A live cluster is fenced by now.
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
        let begun = Begun { lost, member, nonce: self.node.nonce()?, snapshot, stage: Stage::Affirmed };
        self.node.write_marker(&Marker::Recovering { cluster: self.desired.cluster.clone(), begun })
    }

    /// Commits the fence of a return unless this master has done so, and notes that the operator's command runs.
    ///
    /// # Errors
    /// What `look` or `may_fence` refuses, or etcd did not answer.
    pub async fn fence(&self, look: impl AsyncFnOnce() -> Result<Observed, EtcdError>) -> Result<(), EtcdError> {
        let Desired { digest, generation, members, .. } = self.desired;
        if !self.node.is_fenced(*digest) {
            let seen = look().await?;
            let through = &may_fence(self.desired, &seen).map_err(|why| self.refused(why))?.from;
            let found = fence_id(*generation).zip(members.get(through));
            let (id, address) =
                found.ok_or_else(|| self.refused(format!("{through} cannot fence for generation {generation}")))?;
            let raised = async { Endpoint::open(through, *address, self.network).await?.raise_fence(id).await };
            raised.await.map_err(|source| EtcdError::Client { what: self.what.to_owned(), source })?;
        }
        self.node.attend(*digest)
    }

    pub(crate) async fn lift(&self, generation: Generation) -> Result<(), EtcdError> {
        let Some(id) = fence_id(generation) else { return Ok(()) };
        self.retry(async |own| own.lift_fence(id).await).await
    }

    /// Records that the order in force is never carried out. A live cluster also gets an edition just after the order's,
    /// so that a source which has restored the backup without a fence stops when it returns.
    pub(crate) async fn refute(&self) -> Result<(), EtcdError> {
        if self.desired.recovery().is_some_and(|it| it.discards_live_cluster() && it.from != self.desired.me) {
            let order = self.desired.edition();
            let later = Edition { generation: Generation(order.generation.0.saturating_add(1)), ..order };
            // An alarm such as that of a full database refuses all writes.
            let record = async |own: &Endpoint| match own.status().await?.alarms.is_empty() {
                true => own.record_edition(later).await,
                false => Ok(()),
            };
            self.retry(record).await?;
        }
        self.node.refute(&self.desired.phase)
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
