//! Changing the cluster's member list, one change at a time.
//!
//! Decides nothing: what may be changed, and what comes before it, is [`change::next`], asked again here with what is
//! true now. Every change goes the same way (M2, M3, M6): take the lock on the list, which ends
//! with its lease; read the list behind a quorum read; ask the rule; record the intent; change; record the outcome. A
//! time-out is ambiguous, so nothing is ever repeated without reading the list first. A run that is killed anywhere
//! leaves a list that the next observation understands.

use crate::change::{Facts, Next, Permit};
use crate::client::record::{ChangeRecord, Stage};
use crate::client::{ClientError, Endpoint, poll};
use crate::cluster::MemberList;
use crate::cluster::list::Listed;
use crate::task::Task;
use crate::{EtcdError, change};
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Hold};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The result of one attempt.
enum Attempt {
    /// The list shows the change.
    Done,
    /// Not yet; this is awaited.
    Wait(String),
    /// Not as things stand.
    Refuse(String),
}

impl From<Blocked> for Attempt {
    fn from(blocked: Blocked) -> Self {
        match blocked.hold {
            Hold::Waiting => Attempt::Wait(format!("{} ({})", blocked.unblock, blocked.why)),
            Hold::Refused => Attempt::Refuse(blocked.why),
        }
    }
}

/// A fault of one attempt is awaited like anything else: the next one reads the list first.
impl From<ClientError> for Attempt {
    fn from(error: ClientError) -> Self {
        Attempt::Wait(error.to_string())
    }
}

impl Task<'_> {
    /// Makes the change that `intended` permits, once it is permitted on a fresh list, too.
    ///
    /// # Errors
    /// The deadline, or what stands in the way.
    pub async fn change_members(&self, intended: &Permit) -> Result<(), EtcdError> {
        let snapshot = OnceCell::new();
        self.until_done(intended.cluster(), async |endpoint, view| {
            let asked = poll::poll(view, self.network).await;
            let applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
            let facts = Facts { desired: self.desired, view, conditions: &asked.conditions, applied: &applied };
            let permit = match change::next(intended, facts, snapshot.get().is_some()) {
                Next::Done => return Ok(Attempt::Done),
                Next::Await(blocked) => return Ok(blocked.into()),
                Next::Snapshot => {
                    let said = match self.node.save_snapshot(endpoint, view.cluster).await {
                        Ok(path) => format!("snapshot in '{}'", path.display()),
                        // A dead voter in the list is the greater risk.
                        Err(EtcdError::NoRoom(why)) => format!("going on without a snapshot: {why}"),
                        Err(error) => return Err(Attempt::Wait(format!("a snapshot before the change: {error}"))),
                    };
                    (self.patience.progress)(&format!("{}: {said}", self.what));
                    snapshot.get_or_init(|| ());
                    return Ok(Attempt::Wait("a new check after the snapshot".into()));
                }
                Next::HandOn { leader, to } => {
                    self.hand_on(&leader, to).await?;
                    return Ok(Attempt::Wait("another member leading".into()));
                }
                Next::Change(permit) => permit,
            };
            self.record(endpoint, Stage::Intended).await?;
            match endpoint.change_members(&permit).await {
                Ok(()) => {}
                Err(error) if error.says("member not found") => {}
                Err(error) if error.says("in sync with leader") => {
                    return Ok(Attempt::Wait("the learner catching up with the leader".into()));
                }
                Err(error) => return Err(error.into()),
            }
            self.record(endpoint, Stage::Done).await?;
            Ok(Attempt::Done)
        })
        .await
    }

    /// Attempts a change with the list locked, until it is done, refused, or the deadline is near.
    async fn until_done(
        &self,
        cluster: u64,
        attempt: impl AsyncFn(&Endpoint, &MemberList) -> Result<Attempt, Attempt>,
    ) -> Result<(), EtcdError> {
        let mut said = String::new();
        loop {
            let came_to = match self.voter(cluster).await {
                None => Attempt::Wait("a member that reads with quorum".into()),
                Some(endpoint) => match endpoint.lock_members().await {
                    Err(error) => Attempt::Wait(format!("the lock on the member list: {error}")),
                    Ok(lock) => {
                        // The list from before the lock may be another one now.
                        let came_to = match endpoint.view().await {
                            Ok(view) => attempt(&endpoint, &view).await.unwrap_or_else(|came_to| came_to),
                            Err(error) => error.into(),
                        };
                        endpoint.unlock_members(lock).await;
                        came_to
                    }
                },
            };
            match came_to {
                Attempt::Done => return Ok(()),
                Attempt::Refuse(why) => return Err(EtcdError::Refused { what: self.what.to_owned(), why }),
                Attempt::Wait(whom) => self.pause(whom, &mut said).await?,
            }
        }
    }

    /// Returns another master's endpoint that reads with quorum, or this one's own if no other does: a master that
    /// joins has none, and one that is about to lose its membership should not be the one that answers. That is why
    /// former masters come last.
    async fn voter(&self, cluster: u64) -> Option<Endpoint> {
        match self.reader(&self.desired.members, cluster).await {
            None => self.reader(&self.desired.former, cluster).await,
            found => found,
        }
    }

    /// Returns the endpoint of one of `masters` that reads with quorum, this one's own last.
    async fn reader(&self, masters: &BTreeMap<NodeName, IpAddr>, cluster: u64) -> Option<Endpoint> {
        let asked = masters.iter().map(|(name, address)| async move {
            let endpoint = Endpoint::open(name, *address, self.network).await.ok()?;
            (endpoint.view().await.ok()?.cluster == cluster).then_some((*name == self.desired.me, endpoint))
        });
        let mut found: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        found.sort_by_key(|(own, _)| *own);
        found.into_iter().next().map(|(_, endpoint)| endpoint)
    }

    /// Hands leadership on. Only the leader itself does this.
    async fn hand_on(&self, leader: &Listed, to: u64) -> Result<(), Attempt> {
        let (name, address): (NodeName, _) =
            poll::endpoint_of(leader).ok_or_else(|| Attempt::Wait("the leader having an endpoint".into()))?;
        Ok(Endpoint::open(&name, address, self.network).await?.move_leader(to).await?)
    }

    async fn record(&self, endpoint: &Endpoint, stage: Stage) -> Result<(), ClientError> {
        let record = ChangeRecord {
            generation: self.desired.generation,
            by: self.desired.me.clone(),
            change: self.what.to_owned(),
            stage,
        };
        endpoint.record_change(&record).await
    }
}
