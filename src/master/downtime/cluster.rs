//! The calls to etcd that planned downtime needs: a look at the cluster, taking the reboot lock, moving the leader.

use super::PlannedDowntime;
use super::host::Host;
use quorate_base::ident::NodeName;
use quorate_etcd::change;
use quorate_etcd::client::away::TurnRead;
use quorate_etcd::client::{ClientError, Endpoint, poll};
use quorate_etcd::cluster::claim::{Claim, Work};
use quorate_etcd::cluster::fit::own;
use quorate_etcd::cluster::{ClusterHealth, MemberList};
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::permission::{Cluster, Facts, Taking, may_take, passes};
use quorate_model::reboot_lock::{LockState, Purpose, RebootLock};

/// A request for the reboot lock.
pub(super) struct Request<'a> {
    pub(super) turn: RebootLock,
    pub(super) rule: &'a dyn Fn(&Facts) -> Safety,
    /// The claim that stands in for a lock which may be held for long; none for work that waits.
    pub(super) beside: Option<Work>,
}

/// A granted request.
#[derive(Debug)]
pub struct Grant {
    /// The lock; or the request, if a claim stands in.
    pub turn: RebootLock,
    /// That claim.
    pub claim: Option<Claim>,
    /// The facts by which it was granted.
    pub(super) facts: Facts,
}

impl<H: Host> PlannedDowntime<H> {
    /// Finds a member that reads with quorum: this master's own, or another's if that one is broken.
    pub(crate) async fn endpoint(&self) -> Result<Endpoint, ClientError> {
        let open = async |name, address| {
            let endpoint = Endpoint::open(name, address, &*self.network).await?;
            if *name != self.desired.me {
                // A lock in a given-up cluster would exclude no other master.
                let cluster = endpoint.status().await?.cluster;
                if !self.desired.may_be(cluster) {
                    return Err(ClientError::OtherCluster { address: endpoint.address(), cluster });
                }
            }
            endpoint.turn().await.map(|_| endpoint)
        };
        let mut found = open(&self.desired.me, self.desired.address).await;
        for (name, address) in self.desired.peers() {
            if found.is_err() {
                found = open(name, *address).await;
            }
        }
        found
    }

    /// Looks at the whole cluster, and returns the member that answered too.
    ///
    /// # Errors
    /// There is no quorum.
    pub async fn look(&self) -> Result<(Endpoint, ClusterHealth, TurnRead), ClientError> {
        let endpoint = self.endpoint().await?;
        let (outlook, read) = self.look_at(&endpoint).await?;
        Ok((endpoint, outlook, read))
    }

    async fn view(&self, endpoint: &Endpoint) -> Result<MemberList, ClientError> {
        let view = endpoint.view().await?;
        Ok(if self.migrates { super::facts::renamed(&self.desired, view) } else { view })
    }

    async fn look_at(&self, endpoint: &Endpoint) -> Result<(ClusterHealth, TurnRead), ClientError> {
        let turn = endpoint.turn().await?;
        // One word on who has it: what a transaction will compare.
        let view = MemberList { turn: turn.held.clone(), ..self.view(endpoint).await? };
        let asked = poll::poll(&view, &*self.network).await;
        Ok((asked.outlook(view, endpoint.notices().await?), turn))
    }

    /// Judges `request` on one look.
    pub(super) fn judge(
        &self,
        request: &Request<'_>,
        outlook: Result<&ClusterHealth, String>,
    ) -> Result<Grant, Safety> {
        let (mut facts, mut claim, turn) = (self.made_of(outlook), None, request.turn.clone());
        if let (Cluster::Read(list), Some(work)) = (&mut facts.cluster, request.beside)
            && list.held.turn().is_some_and(|held| passes(held, &turn.holder, turn.owner(), self.host.now()))
        {
            (list.held, claim) = (LockState::Free, Some(Claim { holder: turn.holder.clone(), work }));
        }
        match (request.rule)(&facts) {
            Safety::Safe => Ok(Grant { turn, claim, facts }),
            ruling => Err(ruling),
        }
    }

    /// Judges `request` without locking or writing anything.
    pub(super) async fn precheck(&self, request: &Request<'_>) -> Safety {
        let look = self.look().await;
        let outlook = look.as_ref().map(|(_, outlook, _)| outlook).map_err(ToString::to_string);
        self.judge(request, outlook).err().unwrap_or(Safety::Safe)
    }

    /// Judges `request` with the member list locked, and writes the lock or the claim. A time-out is ambiguous.
    pub(super) async fn take_turn(&self, request: &Request<'_>) -> Result<Result<Grant, Safety>, ClientError> {
        let endpoint = self.endpoint().await?;
        let lock = endpoint.lock_members().await?;
        let taken = async {
            let (outlook, read) = self.look_at(&endpoint).await?;
            let mut grant = match self.judge(request, Ok(&outlook)) {
                Ok(grant) => grant,
                refused => return Ok(refused),
            };
            let (held, turn) = (outlook.view.turn.among(self.desired.members.keys()), &mut grant.turn);
            let is_taken = match (&grant.claim, may_take(&held, &turn.holder, &turn.boot, turn.owner()), held.turn()) {
                (Some(claim), ..) => endpoint.take_claim(claim, &outlook.view.claimed, &lock).await?,
                (None, Taking::Write, before) => {
                    // A second reboot must not forget what the first one has yet to prove.
                    let has_fault = super::facts::told(&outlook, &turn.holder).is_some_and(|told| told.has_fault());
                    turn.had_fault = turn.purpose == Purpose::Reboot && before.map_or(has_fault, |it| it.had_fault);
                    turn.image = turn.image.take().or_else(|| before?.image.clone());
                    endpoint.take_turn(turn, &read, &lock).await?
                }
                (None, Taking::Has, Some(own)) => {
                    turn.clone_from(own);
                    true
                }
                (None, ..) => false,
            };
            let why = "another master was first, or the lock was lost".into();
            Ok(is_taken.then_some(grant).ok_or(Safety::NotNow { why, until: "another attempt".into() }))
        };
        let taken = taken.await;
        endpoint.unlock_members(lock).await;
        taken
    }

    /// Hands the leadership on, when this host's member has it, to a healthy voter that has the log. Returns to whom; none
    /// when it does not lead.
    ///
    /// # Errors
    /// The member does not answer, or no other member could lead in its place.
    pub async fn hand_on(&self) -> Result<Option<NodeName>, String> {
        let (desired, network) = (&self.desired, &*self.network);
        let endpoint =
            Endpoint::open(&desired.me, desired.address, network).await.map_err(|error| error.to_string())?;
        let view = self.view(&endpoint).await.map_err(|error| error.to_string())?;
        let Some(own) = own(desired, &view).filter(|own| own.id == view.leader) else { return Ok(None) };
        let asked = poll::poll(&view, network).await;
        let applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
        let facts = change::Facts { desired, view: &view, conditions: &asked.conditions, applied: &applied };
        let Some(next) = change::successor(facts, own) else {
            return Err("no other voter is healthy and up to date".into());
        };
        endpoint.move_leader(next.id).await.map_err(|error| error.to_string())?;
        Ok(next.name.parse().ok())
    }
}
