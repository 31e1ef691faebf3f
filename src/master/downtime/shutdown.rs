//! Reboots this master, and hands over during any shutdown. `model/reboot_lock/shutdown` decides.

use super::cycle::{ASK_AGAIN, Result};
use super::host::Host;
use super::system::System;
use super::{DowntimeError, Grant, PlannedDowntime};
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::shutdown::{Leaving, is_forced};
use quorate_model::reboot_lock::{Operation, RebootLock};
use quorate_system::systemd::{Unit, UnitState};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time that etcd has to get another leader.
const HANDED_ON_WITHIN: Duration = Duration::from_secs(5);

impl<H: Host> PlannedDowntime<H> {
    /// Reboots under `turn`. The VIP leaves first, because kubelet ends the API server once logind announces a reboot.
    ///
    /// After an error the master stays: the VRRP daemon starts again, and the lock is released.
    pub async fn reboot(&self, turn: &RebootLock, system: &impl System) -> Result {
        system.end_inhibitor().await;
        let ran = system.unit_state(Unit::Vrrpd).await == UnitState::Active;
        let asked = async {
            self.leave_for(turn, true).await?;
            system.begin_reboot().await
        }
        .await;
        if asked.is_err() {
            if ran {
                system.start_vrrp().await;
            }
            // Any other owner's record of the node ends with that work.
            if turn.owner() == Operation::Reboot {
                let _or_once_it_is_ready = self.host.resume_node(None);
            }
            let _or_by_the_next_runs = self.call_off().await;
        }
        asked
    }

    /// Takes the lock while everything here still serves; then evicts pods, and hands over the VIP, the leadership and the API's clients.
    pub async fn hand_over(&self, system: &impl System, tell: &mut dyn FnMut(&str)) {
        let mut granted = self.take_leave(system, tell).await;
        if granted.is_ok() && !system.powers_off().await {
            let began = Instant::now();
            if let Err(DowntimeError::PodStays { why } | DowntimeError::EvictionFailed { why }) =
                self.host.leave_node(true).await
            {
                tell(&format!("the shutdown cannot be called off, although pods still run here: {why}"));
            }
            // Another master may have failed meanwhile.
            if began.elapsed() > ASK_AGAIN {
                granted = self.take_leave(system, tell).await;
            }
        }
        match granted {
            Ok(Grant { claim: Some(claim), .. }) => tell(&format!("{claim}; the other masters wait for it")),
            Ok(Grant { turn, .. }) => tell(&turn.to_string()),
            Err(why) => tell(&format!("shutting down without the reboot lock: {why}")),
        }
        tell(&system.resign().await);
        tell(&match timeout(HANDED_ON_WITHIN, self.hand_on()).await {
            Ok(Ok(Some(to))) => format!("{to} leads etcd now"),
            Ok(Ok(None)) => "another master leads etcd".into(),
            Ok(Err(why)) => format!("the leadership stays here until etcd stops: {why}"),
            Err(_) => format!("handing the leadership on took longer than {} s", HANDED_ON_WITHIN.as_secs()),
        });
        if let Some(ended) = system.end_api_server().await {
            tell(&ended);
        }
    }

    /// Waits for the lock as long as a shutdown may. The error says why the host goes without.
    async fn take_leave(&self, system: &impl System, tell: &mut dyn FnMut(&str)) -> std::result::Result<Grant, String> {
        let mut leaving = Leaving { powers_off: system.powers_off().await, is_forced: false, is_needed: false };
        let (began, mut said) = (Instant::now(), String::new());
        loop {
            // systemd restarts no unit during a shutdown, so only the reboot brings a dead member back.
            leaving.is_needed &=
                !matches!(system.unit_state(Unit::Etcd).await, UnitState::Inactive | UnitState::Failed { .. });
            // An operator may force a reboot that already waits.
            leaving.is_forced |= is_forced(self.host.forced_ago());
            let why = match self.take_in_passing("an ordered shutdown", leaving.rule()).await {
                Ok(Ok(grant)) => return Ok(grant),
                Ok(Err(Safety::NotNow { why, until })) => {
                    leaving.is_needed = true;
                    format!("{why}; this waits for {until}")
                }
                Ok(Err(Safety::Never { why, .. })) => return Err(why),
                Ok(Err(Safety::Safe)) => "the answer was lost".into(),
                Err(error) => error.to_string(),
            };
            if began.elapsed() >= Duration::from_secs(leaving.limit_s()) {
                return Err(why);
            }
            if said != why {
                tell(&format!("the shutdown waits: {why}"));
                said = why;
            }
            sleep(ASK_AGAIN).await;
        }
    }
}
