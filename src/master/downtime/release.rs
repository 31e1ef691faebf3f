//! The end of planned downtime: the proof of health, and each way in which the lock or the claim is released.

use super::cycle::Result;
use super::host::Host;
use super::{DowntimeError, PlannedDowntime, TurnAtEnd, facts, roll};
use crate::status::Status;
use quorate_base::ident::NodeName;
use quorate_etcd::cluster::claim::Work;
use quorate_model::reboot_lock::permission::may_release;
use quorate_model::reboot_lock::proof::{ReleaseVerdict, is_back};
use quorate_model::reboot_lock::{LockState, Operation, RebootLock, Released};

impl<H: Host> PlannedDowntime<H> {
    /// Releases a lock of this boot whose work has not begun.
    ///
    /// # Errors
    /// etcd does not answer; a later run releases it.
    pub async fn call_off(&self) -> Result {
        let endpoint = self.endpoint().await?;
        let read = endpoint.turn().await?;
        let is_unused = |turn: &RebootLock| turn.boot == self.boot && roll::awaited(self, turn).is_none();
        if self.own(&read.held).is_some_and(is_unused) && self.host.in_maintenance().is_none() {
            endpoint.give_turn(&read, None).await?;
        }
        Ok(())
    }

    /// Ends a run: the holder proves that it is back, and a master in maintenance stops leading. Returns any news.
    ///
    /// # Errors
    /// etcd does not answer; the next run looks again.
    pub async fn after_run(&self, status: &Status, stopping: bool) -> Result<Option<TurnAtEnd>> {
        let (me, note) = (&self.desired.me, self.host.in_maintenance());
        let maintained = note.is_some() || self.host.is_working();
        if note.is_some_and(|note| !note.owner().is_kubernetes())
            && let Ok(Some(to)) = self.hand_on().await
        {
            return Ok(Some(TurnAtEnd::Settled(format!("{to} leads etcd now: this master is in maintenance"))));
        }
        let keeps = |until| format!("{me} keeps the reboot lock; it waits for {until}");
        Ok(match self.prove(Some(status), stopping).await? {
            ReleaseVerdict::GiveBack { why } => {
                Some(TurnAtEnd::Settled(format!("{me} releases the reboot lock: {why}")))
            }
            // An image is blessed only after the run at boot.
            ReleaseVerdict::Kept { until } if self.host.image().1 => Some(TurnAtEnd::Settled(keeps(until))),
            // In maintenance, the plan says so in every run.
            ReleaseVerdict::Kept { until } => (!maintained).then(|| TurnAtEnd::Unproven(keeps(until))),
            ReleaseVerdict::NotMine => None,
        })
    }

    /// Releases the lock of `owner`, whose work has checked everything but the member.
    ///
    /// # Errors
    /// The member is not known to be healthy.
    pub async fn finish(&self, owner: Operation) -> Result {
        if self.holds(owner).await?
            && let ReleaseVerdict::Kept { until } = self.prove(None, false).await?
        {
            return Err(DowntimeError::NotNow { why: "this master keeps the reboot lock".into(), until });
        }
        Ok(())
    }

    /// Releases the lock or the claim if this master is healthy again. Returns the proof, or what is missing.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn prove(&self, status: Option<&Status>, stopping: bool) -> Result<ReleaseVerdict> {
        let (endpoint, outlook, read) = self.look().await?;
        if let Some(claim) = outlook.view.claimed.of(&self.desired.me) {
            let has_ended = match claim.work {
                Work::Shutdown => is_back(&self.here(&outlook, status, stopping)),
                Work::Renewal => !self.host.is_working(),
                Work::Restart | Work::Defragment => false,
            };
            if has_ended {
                endpoint.give_claim(claim).await?;
            }
        }
        if let Some(until) = roll::keeps_the_turn(self, self.own(&read.held)).await? {
            return Ok(ReleaseVerdict::Kept { until });
        }
        let over = self.over(&outlook, status, stopping);
        // The node's own record decides, so that it also takes pods again after an operator has released the lock.
        if !stopping
            && !matches!(over, ReleaseVerdict::Kept { .. })
            && let Err(why) = self.host.resume_node(Some(&self.boot))
            && over != ReleaseVerdict::NotMine
        {
            return Ok(ReleaseVerdict::Kept { until: format!("its node ({why})") });
        }
        if matches!(over, ReleaseVerdict::GiveBack { .. }) {
            let rolled = roll::rolled(self, &endpoint, &read.held).await?;
            if !endpoint.give_turn(&read, rolled.as_ref()).await? {
                return Ok(ReleaseVerdict::Kept { until: "the next run: the lock has changed meanwhile".into() });
            }
        }
        Ok(over)
    }

    /// Releases the lock of `holder` for an operator, and returns it. On the holder, the VIP may then come back.
    ///
    /// # Errors
    /// That master does not hold it, or is not lost.
    pub async fn release(&self, holder: &NodeName, stopping: bool) -> Result<RebootLock> {
        let refused = |why: String, instead: &str| Err(DowntimeError::Refused { why, instead: instead.to_owned() });
        let (endpoint, outlook, read) = self.look().await?;
        let turn = match &read.held {
            LockState::By(turn) if turn.holder == *holder => turn.clone(),
            LockState::By(turn) => return refused(turn.to_string(), "name that master"),
            LockState::Free => return refused("no master holds the reboot lock".into(), "there is nothing to do"),
            // Otherwise a damaged key would block reboots and membership changes for good.
            LockState::Unreadable { why } => RebootLock { holder: holder.clone(), ..self.turn(Operation::Other, why) },
        };
        may_release(&turn, &self.desired.me, stopping, facts::answers(&self.desired, &outlook, holder))
            .map_err(|(why, instead)| DowntimeError::Refused { why, instead })?;
        if *holder == self.desired.me {
            match self.host.in_maintenance().map(|note| note.owner()) {
                _ if self.host.is_working() => return refused(super::WORKING.into(), "repeat this when it has ended"),
                Some(Operation::Network) => {
                    return refused("a network trial runs".into(), "repeat this when it has ended");
                }
                Some(owner) if owner == turn.owner() => {
                    self.host.end_maintenance()?;
                    self.host.queue_run().await;
                }
                _ => {}
            }
        }
        let record = Released { turn, by: self.desired.me.clone(), at: self.host.now() };
        match endpoint.release_turn(&read, &record).await? {
            true => Ok(record.turn),
            false => refused("the reboot lock has changed meanwhile".into(), "'quorate turn' shows who holds it"),
        }
    }
}
