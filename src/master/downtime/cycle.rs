//! The life cycle of planned downtime. Its state is in etcd and on disk, because it spans processes and boots.
//!
//! | state | transition | next state |
//! |---|---|---|
//! | in service | [`PlannedDowntime::ask`] | locked |
//! | locked | [`drain`]; [`PlannedDowntime::leave`] also sends pods away | drained |
//! | | [`PlannedDowntime::call_off`] | in service |
//! | drained | [`PlannedDowntime::confirm`], before each step that stops the member | at work |
//! | at work | the reboot, or the removal of the maintenance note | returning |
//! | returning | [`PlannedDowntime::after_run`] or [`PlannedDowntime::finish`], once the master is healthy | in service |
//! | interrupted | [`PlannedDowntime::holds`], or else [`PlannedDowntime::ask`] | locked |
//! | any | [`PlannedDowntime::release`] by an operator | unlocked: `confirm` fails |
//!
//! A caller supplies an [`Operation`], which names its waivers, and does its work after `confirm`.

use super::cluster::{Grant, Request};
use super::host::Host;
use super::{DowntimeError, LockOutcome, PlannedDowntime};
use quorate_etcd::client::ClientError;
use quorate_etcd::cluster::claim::Work;
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::owner::Waiver;
use quorate_model::reboot_lock::permission::{Facts, hands_on, last_server, may_ask, may_stop, unattended};
use quorate_model::reboot_lock::{LockState, Maintenance, Operation, RebootLock};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The pause between two requests for the lock.
pub(super) const ASK_AGAIN: Duration = Duration::from_secs(2);
/// The time for all members to follow a leader that has just changed.
const SETTLES_WITHIN: Duration = Duration::from_secs(3);

/// The time for one look at all members.
pub(super) const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

pub(super) type Result<T = ()> = std::result::Result<T, DowntimeError>;

/// Moves the VIP away. Unless the work is a reboot, a note keeps it away until the work removes that.
///
/// # Errors
/// The note cannot be written, or the VRRP daemon does not stop.
pub async fn drain(host: &impl Host, owner: Operation, reason: &str) -> Result {
    if !owner.reboots() && host.in_maintenance().is_none_or(|note| note.owner() != owner || note.since.is_none()) {
        host.note_maintenance(&Maintenance { since: Some(host.now()), owner: Some(owner), reason: reason.into() })?;
    }
    host.stop_vrrp().await.map_err(|why| DowntimeError::VipStays { why })
}

fn beside(owner: Operation) -> Option<Work> {
    (owner == Operation::KubernetesRenewal).then_some(Work::Renewal)
}

impl<H: Host> PlannedDowntime<H> {
    /// Asks for the reboot lock and the run lock until `patience` ends. `tell` hears each new obstacle.
    ///
    /// # Errors
    /// A run of reconcile does not end.
    pub async fn ask(
        &self,
        owner: Operation,
        reason: &str,
        patience: Duration,
        tell: &mut dyn FnMut(&str),
    ) -> Result<LockOutcome<H::Lock>> {
        let (until, mut said) = (Instant::now() + patience, String::new());
        loop {
            let note = self.host.in_maintenance().filter(|_| beside(owner).is_none());
            let rule = &|facts: &Facts| may_ask(facts, owner);
            let mut ruling = match note.as_ref().filter(|note| owner.waits_for(note.owner())) {
                Some(note) => Safety::NotNow { why: note.to_string(), until: "the end of that maintenance".into() },
                None => self.precheck(&Request { turn: self.turn(owner, reason), rule, beside: beside(owner) }).await,
            };
            if ruling == Safety::Safe {
                let runs = self.host.lock_runs(until.saturating_duration_since(Instant::now())).await?;
                // A reboot is part of the maintenance, and the others go on showing that.
                let note = self.host.in_maintenance().filter(|note| note.since.is_some() && owner.reboots());
                let turn = note.map_or_else(|| self.turn(owner, reason), |note| self.turn(note.owner(), &note.reason));
                ruling = match self.take(turn).await {
                    Ok(Ok(turn)) => return Ok(LockOutcome::Taken(turn, runs)),
                    Ok(Err(ruled)) => ruled,
                    // The lock may have been written; the next round reads it.
                    Err(error) => Safety::NotNow { why: error.to_string(), until: "etcd answering".into() },
                };
            }
            let waits = match &ruling {
                Safety::NotNow { why, until: event } if Instant::now() < until => {
                    format!("waiting for {event} ({why})")
                }
                _ => return Ok(LockOutcome::Ruled(ruling)),
            };
            if said != waits {
                tell(&waits);
                said = waits;
            }
            self.host.idle(ASK_AGAIN.min(until.saturating_duration_since(Instant::now()))).await;
        }
    }

    /// Asks once, for a caller that has the run lock. Only the holder moves etcd's leadership: each new leader restarts
    /// all leases, so waiters that did would keep an orphaned lock on the member list alive.
    pub(crate) async fn take(&self, turn: RebootLock) -> Result<std::result::Result<RebootLock, Safety>> {
        let owner = turn.owner();
        if let Some(ruling) = unattended(owner, self.host.boot_needs_key()) {
            return Ok(Err(ruling));
        }
        if let Err(ruling) = self.spare_api(owner).await {
            return Ok(Err(ruling));
        }
        let request = Request { turn, rule: &|facts| may_ask(facts, owner), beside: beside(owner) };
        let Grant { turn, facts, .. } = match self.take_turn(&request).await? {
            Ok(grant) => grant,
            Err(ruling) => return Ok(Err(ruling)),
        };
        if let Some(list) = facts.list().filter(|list| list.leads && !owner.waivers().contains(&Waiver::LateHandover))
            && let Err(ruling) = self.settle(owner).await
        {
            if list.held == LockState::Free {
                self.call_off().await?;
            }
            return Ok(Err(ruling));
        }
        Ok(Ok(turn))
    }

    /// Asks once, by the weaker `rule`, for a shutdown that can no longer be refused. The holder asks too: a master may
    /// have failed since it got the lock.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn take_in_passing(
        &self,
        reason: &str,
        rule: fn(&Facts) -> Safety,
    ) -> Result<std::result::Result<Grant, Safety>> {
        let request = Request { turn: self.turn(Operation::Reboot, reason), rule: &rule, beside: Some(Work::Shutdown) };
        let late = |_| DowntimeError::NotAsked { why: "the members do not answer in time".into() };
        let (_, outlook, _) = timeout(ANSWERED_WITHIN, self.look()).await.map_err(late)??;
        if let refused @ Err(_) = self.judge(&request, Ok(&outlook)) {
            return Ok(refused);
        }
        if let Err(ruling) = self.spare_api(Operation::Reboot).await {
            return Ok(Err(ruling));
        }
        match self.take_turn(&request).await {
            // etcd had a quorum a moment ago, so another master probably has the member list locked.
            Err(error @ ClientError::TimedOut { .. }) => {
                Ok(Err(Safety::NotNow { why: error.to_string(), until: "another attempt".into() }))
            }
            taken => Ok(taken?),
        }
    }

    /// Holds `owner` back on the last server. Work on Kubernetes decides that by its own urgency.
    async fn spare_api(&self, owner: Operation) -> std::result::Result<(), Safety> {
        let look = async || Some(self.look().await.ok()?.1);
        let is_needed = !owner.is_kubernetes() && super::relief::is_last_server(&self.host, &self.desired, look).await;
        is_needed.then(last_server).map_or(Ok(()), |(why, until)| Err(Safety::NotNow { why, until }))
    }

    /// Reads whether this master still holds the lock for `owner`.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn holds(&self, owner: Operation) -> Result<bool> {
        Ok(self.own(&self.endpoint().await?.turn().await?.held).is_some_and(|turn| turn.owner() == owner))
    }

    /// Drains, takes the API server away from pods and confirms, for work that is one step.
    ///
    /// # Errors
    /// As [`drain`] and [`Self::confirm`]. The lock and the note stay.
    pub async fn leave(&self, turn: &RebootLock) -> Result {
        self.leave_for(turn, turn.owner().reboots()).await
    }

    /// Does the same under any owner's lock. Work that `reboots` evicts pods first, and ends the API server during the
    /// shutdown.
    pub(super) async fn leave_for(&self, turn: &RebootLock, reboots: bool) -> Result {
        let owner = turn.owner();
        if reboots || owner == Operation::Maintenance {
            match self.host.leave_node(reboots).await {
                // Without any API server, the reboot may be the repair.
                Err(DowntimeError::EvictionFailed { why })
                    if !reboots || !super::relief::has_api(&self.host, &self.desired).await =>
                {
                    quorate_base::warnln!("going on although pods may still run on this master: {why}");
                }
                left => left?,
            }
            // The evicted pods may have overloaded the other server.
            self.spare_api(owner).await?;
        }
        drain(&self.host, owner, &turn.reason).await?;
        if !reboots {
            super::relief::withdraw_api(&self.host, &self.desired).await;
        }
        self.confirm(owner).await
    }

    /// Hands etcd's leadership over, and checks that `owner` still holds the lock and all other members are healthy.
    ///
    /// # Errors
    /// One of these is false or unknown, so the member must keep running.
    pub async fn confirm(&self, owner: Operation) -> Result {
        Ok(self.settle(owner).await?)
    }

    async fn settle(&self, owner: Operation) -> std::result::Result<(), Safety> {
        let until = Instant::now() + SETTLES_WITHIN;
        loop {
            let mut facts = self.facts().await;
            if hands_on(&facts, owner) {
                let _judged_below = self.hand_on().await;
                facts = self.facts().await;
            }
            match may_stop(&facts, owner) {
                Safety::Safe => return Ok(()),
                ruling if Instant::now() >= until => return Err(ruling),
                _ => self.host.idle(SETTLES_WITHIN / 6).await,
            }
        }
    }
}
