//! systemd's part in a reboot.

use super::inhibitor::let_pass;
use super::{DowntimeError, api_server};
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{SWITCHED_OFF_BY, Unit, UnitState};
use std::time::Duration;

/// The time that the VRRP daemon has to resign: it needs milliseconds.
const RESIGNED_WITHIN: Duration = Duration::from_secs(3);

/// The service manager of this host, or of a machine of the simulator.
#[expect(async_fn_in_trait, reason = "its futures stay on one thread")]
pub trait System {
    async fn unit_state(&self, unit: Unit) -> UnitState;
    /// Starts the VRRP daemon. If that fails, the next run does.
    async fn start_vrrp(&self);
    /// Ends quorate's inhibitor. If it stays, it refuses the reboot with its reason.
    async fn end_inhibitor(&self);
    async fn begin_reboot(&self) -> Result<(), DowntimeError>;
    /// Returns whether the shutdown under way is known to switch the host off.
    async fn powers_off(&self) -> bool;
    /// Ends the VRRP daemon, which hands the VIP over. Returns the outcome in words.
    async fn resign(&self) -> String;
    /// Ends a static pod's API server. Returns the outcome in words, if there is one.
    async fn end_api_server(&self) -> Option<String>;
}

impl System for Bus {
    async fn unit_state(&self, unit: Unit) -> UnitState {
        self.state(unit).await
    }

    async fn start_vrrp(&self) {
        let _queued = self.queue(Unit::Vrrpd.name()).await;
    }

    async fn end_inhibitor(&self) {
        let _passes = let_pass(self).await;
    }

    async fn begin_reboot(&self) -> Result<(), DowntimeError> {
        Ok(self.reboot().await.map_err(Box::new)?)
    }

    async fn powers_off(&self) -> bool {
        self.has_job(&SWITCHED_OFF_BY).await.unwrap_or(false)
    }

    async fn resign(&self) -> String {
        match self.end_process(Unit::Vrrpd, RESIGNED_WITHIN).await {
            Ok(true) => "the virtual router has resigned".into(),
            Ok(false) => format!("the virtual router has not resigned within {} s", RESIGNED_WITHIN.as_secs()),
            Err(_) if self.state(Unit::Vrrpd).await == UnitState::Inactive => "the VRRP daemon is stopped".into(),
            Err(error) => format!("the virtual router does not run here: {error}"),
        }
    }

    async fn end_api_server(&self) -> Option<String> {
        api_server::end().await
    }
}
