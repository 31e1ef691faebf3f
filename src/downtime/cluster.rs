//! The calls to etcd that planned downtime needs: a look at the cluster, taking the reboot lock, moving the leader.

use super::Absence;
use super::host::Host;
use crate::etcd::change;
use crate::etcd::client::away::TurnRead;
use crate::etcd::client::{ClientError, Endpoint, poll};
use crate::etcd::cluster::fit::own;
use crate::etcd::cluster::{Outlook, View};
use crate::ident::NodeName;
use crate::quorum::membership::Safety;
use crate::turn::Turn;
use crate::turn::permission::{Facts, Taking, may_take};

impl<H: Host> Absence<H> {
    /// Finds a member that reads with quorum: this master's own, or another's if that one is broken.
    pub(crate) async fn endpoint(&self) -> Result<Endpoint, ClientError> {
        let open = async |name, address| {
            let endpoint = Endpoint::open(name, address, &*self.network).await?;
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
    pub async fn look(&self) -> Result<(Endpoint, Outlook, TurnRead), ClientError> {
        let endpoint = self.endpoint().await?;
        let (outlook, read) = self.look_at(&endpoint).await?;
        Ok((endpoint, outlook, read))
    }

    async fn view(&self, endpoint: &Endpoint) -> Result<View, ClientError> {
        let view = endpoint.view().await?;
        Ok(if self.migrates { super::facts::renamed(&self.desired, view) } else { view })
    }

    async fn look_at(&self, endpoint: &Endpoint) -> Result<(Outlook, TurnRead), ClientError> {
        let turn = endpoint.turn().await?;
        // One word on who has it: what a transaction will compare.
        let view = View { turn: turn.held.clone(), ..self.view(endpoint).await? };
        let asked = poll::poll(&view, &*self.network).await;
        Ok((asked.outlook(view, endpoint.notices().await?), turn))
    }

    /// Asks `judge` with the member list locked, and writes `turn` if it agrees. A time-out is ambiguous.
    pub(super) async fn take_turn(
        &self,
        turn: Turn,
        judge: impl Fn(&Facts) -> Safety,
    ) -> Result<Result<Turn, Safety>, ClientError> {
        let endpoint = self.endpoint().await?;
        let lock = endpoint.lock_members().await?;
        let taken = async {
            let (outlook, read) = self.look_at(&endpoint).await?;
            let ruling = judge(&self.made_of(Ok(&outlook)));
            let held = outlook.view.turn.among(self.desired.members.keys());
            let taken = match may_take(&held, &turn.holder, &turn.boot, turn.owner()) {
                _ if ruling != Safety::Safe => return Ok(Err(ruling)),
                Taking::Write => endpoint.take_turn(&turn, &read, &lock).await?.then_some(turn),
                Taking::Has => held.turn().cloned(),
                Taking::Not => None,
            };
            let why = "another master was first, or the lock was lost".into();
            Ok(taken.ok_or(Safety::NotNow { why, until: "another attempt".into() }))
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
