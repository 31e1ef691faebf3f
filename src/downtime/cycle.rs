//! The life cycle of planned downtime. Its state is in etcd and on disk, because it spans processes and boots.
//!
//! | state | transition | next state |
//! |---|---|---|
//! | in service | [`Absence::ask`] | locked |
//! | locked | [`drain`] | drained |
//! | | [`Absence::call_off`] | in service |
//! | drained | [`Absence::confirm`], before each step that stops the member | at work |
//! | at work | the reboot, or the removal of the maintenance note | returning |
//! | returning | [`Absence::after_run`] or [`Absence::finish`], once the master is healthy | in service |
//! | interrupted | [`Absence::holds`], or else [`Absence::ask`] | locked |
//! | any | [`Absence::release`] by an operator | unlocked: `confirm` fails |
//!
//! A caller supplies an [`Owner`], which names its waivers, and does its work after `confirm`.

use super::host::Host;
use super::{Absence, AbsenceError, Asked, TurnAtEnd, facts, roll};
use crate::ident::NodeName;
use crate::quorum::membership::Safety;
use crate::status::Status;
use crate::turn::owner::Waiver;
use crate::turn::permission::{Facts, may_ask, may_lock, may_release, may_stop};
use crate::turn::proof::Over;
use crate::turn::{Held, Maintenance, Owner, Released, Turn};
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two requests for the lock.
pub(super) const ASK_AGAIN: Duration = Duration::from_secs(2);
/// The time for all members to follow a leader that has just changed.
const SETTLES_WITHIN: Duration = Duration::from_secs(3);

type Result<T = ()> = std::result::Result<T, AbsenceError>;

/// Moves the VIP away. Unless the work is a reboot, a note keeps it away until the work removes that.
///
/// # Errors
/// The note cannot be written, or the VRRP daemon does not stop.
pub async fn drain(host: &impl Host, owner: Owner, reason: &str) -> Result {
    if !owner.reboots() && host.in_maintenance().is_none_or(|note| note.owner() != owner || note.since.is_none()) {
        host.note_maintenance(&Maintenance { since: Some(host.now()), owner: Some(owner), reason: reason.into() })?;
    }
    host.stop_vrrp().await.map_err(|why| AbsenceError::VipStays { why })
}

impl<H: Host> Absence<H> {
    /// Asks for the reboot lock and the run lock until `patience` ends. `tell` hears each new obstacle.
    ///
    /// # Errors
    /// A run of reconcile does not end.
    pub async fn ask(
        &self,
        owner: Owner,
        reason: &str,
        patience: Duration,
        tell: &mut dyn FnMut(&str),
    ) -> Result<Asked<H::Lock>> {
        let (until, mut said) = (Instant::now() + patience, String::new());
        loop {
            let note = self.host.in_maintenance();
            let mut ruling = match note.as_ref().filter(|note| owner.waits_for(note.owner())) {
                Some(note) => Safety::NotNow { why: note.to_string(), until: "the end of that maintenance".into() },
                None => may_ask(&self.facts().await, owner),
            };
            if ruling == Safety::Safe {
                let runs = self.host.lock_runs(until.saturating_duration_since(Instant::now())).await?;
                // A reboot is part of the maintenance, and the others go on showing that.
                let note = self.host.in_maintenance().filter(|note| note.since.is_some() && owner.reboots());
                let turn = note.map_or_else(|| self.turn(owner, reason), |note| self.turn(note.owner(), &note.reason));
                ruling = match self.take(turn).await {
                    Ok(Ok(turn)) => return Ok(Asked::Taken(turn, runs)),
                    Ok(Err(ruled)) => ruled,
                    // The lock may have been written; the next round reads it.
                    Err(error) => Safety::NotNow { why: error.to_string(), until: "etcd answering".into() },
                };
            }
            let waits = match &ruling {
                Safety::NotNow { why, until: event } if Instant::now() < until => {
                    format!("waiting for {event} ({why})")
                }
                _ => return Ok(Asked::Ruled(ruling)),
            };
            if said != waits {
                tell(&waits);
                said = waits;
            }
            self.host.idle(ASK_AGAIN.min(until.saturating_duration_since(Instant::now()))).await;
        }
    }

    /// Asks once, for a caller that has the run lock.
    pub(crate) async fn take(&self, turn: Turn) -> Result<std::result::Result<Turn, Safety>> {
        let owner = turn.owner();
        if !owner.waivers().contains(&Waiver::LateHandover) {
            let _judged_below = self.hand_on().await;
        }
        Ok(self.take_turn(turn, |facts| may_lock(facts, owner)).await?)
    }

    /// Asks once, by the weaker rule `judge`, for a shutdown that can no longer be refused.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn take_in_passing(
        &self,
        reason: &str,
        judge: fn(&Facts) -> Safety,
    ) -> Result<std::result::Result<Turn, Safety>> {
        match self.own(&self.endpoint().await?.turn().await?.held) {
            Some(own) => Ok(Ok(own.clone())),
            None => Ok(self.take_turn(self.turn(Owner::Reboot, reason), judge).await?),
        }
    }

    /// Reads whether this master still holds the lock for `owner`.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn holds(&self, owner: Owner) -> Result<bool> {
        Ok(self.own(&self.endpoint().await?.turn().await?.held).is_some_and(|turn| turn.owner() == owner))
    }

    /// Drains and confirms, for work that is one step.
    ///
    /// # Errors
    /// As [`drain`] and [`Self::confirm`]. The lock and the note stay.
    pub async fn leave(&self, turn: &Turn) -> Result {
        drain(&self.host, turn.owner(), &turn.reason).await?;
        self.confirm(turn.owner()).await
    }

    /// Hands etcd's leadership over, and checks that `owner` still holds the lock and all other members are healthy.
    ///
    /// # Errors
    /// One of these is false or unknown, so the member must keep running.
    pub async fn confirm(&self, owner: Owner) -> Result {
        let until = Instant::now() + SETTLES_WITHIN;
        loop {
            let _judged_below = self.hand_on().await;
            match may_stop(&self.facts().await, owner) {
                Safety::Safe => return Ok(()),
                ruling if Instant::now() >= until => return Err(ruling.into()),
                _ => self.host.idle(SETTLES_WITHIN / 6).await,
            }
        }
    }

    /// Releases a lock of this boot whose work has not begun.
    ///
    /// # Errors
    /// etcd does not answer; a later run releases it.
    pub async fn call_off(&self) -> Result {
        let endpoint = self.endpoint().await?;
        let read = endpoint.turn().await?;
        if self.own(&read.held).is_some_and(|turn| turn.boot == self.boot) && self.host.in_maintenance().is_none() {
            endpoint.give_turn(&read, None).await?;
        }
        Ok(())
    }

    /// Ends a run: the holder proves that it is back, and a master in maintenance stops leading. Returns any news.
    ///
    /// # Errors
    /// etcd does not answer; the next run looks again.
    pub async fn after_run(&self, status: &Status, stopping: bool) -> Result<Option<TurnAtEnd>> {
        let (me, maintained) = (&self.desired.me, self.host.in_maintenance().is_some());
        if maintained && let Ok(Some(to)) = self.hand_on().await {
            return Ok(Some(TurnAtEnd::Settled(format!("{to} leads etcd now: this master is in maintenance"))));
        }
        let keeps = |until| format!("{me} keeps the reboot lock; it waits for {until}");
        // An image is blessed only after the run at boot.
        if let Some(until) = roll::keeps_the_turn(self).await? {
            return Ok(Some(TurnAtEnd::Settled(keeps(until))));
        }
        Ok(match self.prove(Some(status), stopping).await? {
            Over::GiveBack { why } => Some(TurnAtEnd::Settled(format!("{me} releases the reboot lock: {why}"))),
            // In maintenance, the plan says so in every run.
            Over::Kept { until } => (!maintained).then(|| TurnAtEnd::Unproven(keeps(until))),
            Over::NotMine => None,
        })
    }

    /// Releases the lock of `owner`, whose work has checked everything but the member.
    ///
    /// # Errors
    /// The member is not known to be healthy.
    pub async fn finish(&self, owner: Owner) -> Result {
        if self.holds(owner).await?
            && let Over::Kept { until } = self.prove(None, false).await?
        {
            return Err(AbsenceError::NotNow { why: "this master keeps the reboot lock".into(), until });
        }
        Ok(())
    }

    /// Releases the lock if this master is healthy again. Returns the proof, or what is missing.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn prove(&self, status: Option<&Status>, stopping: bool) -> Result<Over> {
        let (endpoint, outlook, read) = self.look().await?;
        let over = self.over(&outlook, status, stopping);
        if matches!(over, Over::GiveBack { .. }) {
            let rolled = roll::rolled(self, &endpoint, &read.held).await?;
            if !endpoint.give_turn(&read, rolled.as_ref()).await? {
                return Ok(Over::Kept { until: "the next run: the lock has changed meanwhile".into() });
            }
        }
        Ok(over)
    }

    /// Releases the lock of `holder` for an operator, and returns it.
    ///
    /// # Errors
    /// That master does not hold it, or is not lost.
    pub async fn release(&self, holder: &NodeName, stopping: bool) -> Result<Turn> {
        let refused = |why: String, instead: &str| Err(AbsenceError::Refused { why, instead: instead.to_owned() });
        let (endpoint, outlook, read) = self.look().await?;
        let turn = match &read.held {
            Held::By(turn) if turn.holder == *holder => turn.clone(),
            Held::By(turn) => return refused(turn.to_string(), "name that master"),
            Held::Free => return refused("no master holds the reboot lock".into(), "there is nothing to do"),
            // Otherwise a damaged key would block reboots and membership changes for good.
            Held::Unreadable { why } => Turn { holder: holder.clone(), ..self.turn(Owner::Other, why) },
        };
        may_release(&turn, &self.desired.me, stopping, facts::answers(&self.desired, &outlook, holder))
            .map_err(|(why, instead)| AbsenceError::Refused { why, instead })?;
        let record = Released { turn, by: self.desired.me.clone(), at: self.host.now() };
        match endpoint.release_turn(&read, &record).await? {
            true => Ok(record.turn),
            false => refused("the reboot lock has changed meanwhile".into(), "'quorate turn' shows who holds it"),
        }
    }
}
