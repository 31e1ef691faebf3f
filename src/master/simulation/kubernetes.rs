//! kubeadm's control plane on a simulated machine.

use super::State;
use super::laws::Law;
use super::seat::Seat;
use crate::kubernetes::Kubeadm;
use jiff::SignedDuration;
use quorate_model::kubernetes::change::Edit;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::state::{Certificate, Renewer, Urgency};
use quorate_model::kubernetes::{Error, Result, Upgrade, Work};
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::backoff::Failure;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The lifetime of a certificate that is due. Half of it is left.
pub(super) const LIFETIME: SignedDuration = SignedDuration::from_hours(8);
const SCHEDULER: &str = "kube-scheduler";

#[derive(Debug, Default)]
pub(super) struct Plane {
    /// The certificate, until it is renewed.
    pub(super) due: Option<Certificate>,
    pub(super) upgraded: bool,
    pub(super) cordoned: bool,
    /// The API server's static pod; none while the Service lists it.
    pub(super) presence: Option<Presence>,
    /// The node has pods, whose eviction takes time.
    pub(super) has_pods: bool,
    /// True while a disruption budget forbids the eviction of one.
    pub(super) is_at_budget: bool,
    /// True while this master's requests to the API fail.
    pub(super) cannot_ask: bool,
    /// The node never becomes Ready again.
    pub(super) kubelet_fails: bool,
    pub(super) restarting: bool,
    /// The API server has been put back, and is not ready yet.
    starting: bool,
    /// The former settings cannot be written back.
    pub(super) undo_fails: bool,
    pub(super) begun: Vec<Work>,
    pub(super) working: Arc<Mutex<()>>,
    /// Lets one `quorate kubernetes` process run at a time.
    pub(super) alone: Arc<Mutex<()>>,
    pub(super) failures: BTreeMap<Operation, Option<Failure>>,
    /// The renewals, upgrades and drains that have begun.
    pub(super) attempts: usize,
    pub(super) scheduler_down: bool,
    /// The scheduler runs until it is restarted.
    pub(super) scheduler_fragile: bool,
    pub(super) kubeadm_fails: bool,
    pub(super) drain_fails: bool,
    /// The new settings are installed.
    pub(super) configured: bool,
    /// The API server does not start with them.
    pub(super) bad_settings: bool,
    /// The node is not Ready on the new image.
    pub(super) bad_image: bool,
}

impl Plane {
    pub(super) fn presence(&self) -> Presence {
        self.presence.unwrap_or(Presence::Listed)
    }

    pub(super) fn is_working(&self) -> bool {
        self.working.try_lock().is_err()
    }
}

impl super::Machine {
    /// Returns whether the last manifest that named this machine, number `at`, made it the arbiter.
    pub(super) fn is_arbiter(&self, at: usize) -> bool {
        let mut entries = self.kept.accepted.iter().rev().flat_map(|it| &it.get().voters);
        entries.find(|it| it.address == super::manifests::address(at)).is_some_and(|it| it.server().is_none())
    }

    pub(super) fn api_presence(&self, at: usize) -> Presence {
        if self.is_arbiter(at) { Presence::Unlisted } else { self.plane.presence() }
    }
}

impl State {
    pub(super) fn serves_api(&self, at: usize) -> bool {
        self.has_api_server(at) && self.votes(at)
    }

    fn has_api_server(&self, at: usize) -> bool {
        let plane = &self.machines[at].plane;
        let starts = !(plane.configured && plane.bad_settings);
        !self.machines[at].is_arbiter(at)
            && self.machines[at].on
            && starts
            && !plane.restarting
            && !plane.starting
            && plane.presence() != Presence::Stopped
    }

    /// Returns whether the Service leads to the API server of `me`, although another master's could serve its pods.
    fn keeps_pods(&self, me: usize) -> bool {
        let relieves = |at: usize| at != me && self.serves_api(at);
        self.machines[me].api_presence(me) == Presence::Listed && (0..self.machines.len()).any(relieves)
    }

    /// Returns whether `me` is a server beside an arbiter, and the only one with a working API server.
    pub(super) fn is_last_server(&self, me: usize) -> bool {
        let starts = |at: &usize| !(self.machines[*at].plane.configured && self.machines[*at].plane.bad_settings);
        let (arbiters, servers): (Vec<_>, Vec<_>) =
            self.voters().into_iter().partition(|at| self.machines[*at].is_arbiter(*at));
        !arbiters.is_empty()
            && servers.into_iter().filter(|at| *at == me || self.has_api_server(*at)).filter(starts).eq([me])
    }

    /// Judges that planned work takes the member of `me` away from its API server.
    pub(super) fn cuts_api_off(&mut self, me: usize) {
        if self.keeps_pods(me) && self.laws.is_as_it_looked(me) {
            self.laws.break_it(Law::PodsLeaveFirst, format!("machine {me}"));
        }
    }
}

fn fails_if(fails: bool, why: &str) -> Result {
    if fails { Err(Error::Failed(why.into())) } else { Ok(()) }
}

impl Seat {
    pub(super) fn age_certificate(&self) {
        let (issued_at, name) = (self.world.now() - LIFETIME / 2, "apiserver".into());
        let due = Certificate { name, renewed_by: Renewer::Kubeadm, issued_at, not_after: issued_at + LIFETIME };
        self.with(|machine| machine.plane.due = Some(due));
    }

    pub(super) fn judge_expiry(&self) {
        if self.urgency() == Urgency::Expired && self.world.with(|state| state.votes(self.me)) {
            self.world.with(|state| state.laws.break_it(Law::NothingExpires, format!("{self:?}")));
        }
    }

    pub(super) async fn drain_node(&self) -> Result {
        self.with(|it| (it.plane.cordoned, it.plane.attempts) = (true, it.plane.attempts + 1));
        self.world.pause(self.me, 1_000, 90_000).await;
        fails_if(self.with(|machine| machine.plane.drain_fails), "a pod cannot be evicted")
    }

    /// Puts the static pod back. kubelet takes a while to start it.
    pub(super) fn restore_api_server(&self) {
        self.change(|machine| (machine.plane.presence, machine.plane.starting) = (None, true));
        let seat = self.clone();
        tokio::task::spawn_local(async move {
            seat.world.delay(seat.me, 5_000, 20_000).await;
            seat.change(|machine| machine.plane.starting = false);
        });
    }

    /// Runs kubeadm, and has kubelet replace the pods.
    async fn run_kubeadm(&self, effect: fn(&mut Plane)) -> Result {
        self.with(|machine| machine.plane.attempts += 1);
        self.world.pause(self.me, 2_000, 10_000).await;
        fails_if(self.with(|machine| machine.plane.kubeadm_fails), "kubeadm failed")?;
        self.change(|super::Machine { plane, .. }| {
            effect(plane);
            (plane.restarting, plane.scheduler_down) = (true, plane.scheduler_down || plane.scheduler_fragile);
        });
        self.world.pause(self.me, 10_000, 60_000).await;
        self.change(|machine| machine.plane.restarting = false);
        Ok(())
    }
}

impl Kubeadm for Seat {
    fn urgency(&self) -> Urgency {
        self.with(|machine| machine.plane.due.clone()).map_or(Urgency::None, |it| it.urgency(self.world.now()))
    }

    fn check_ca(&self) -> Result {
        Ok(())
    }

    fn running(&self) -> Vec<&'static str> {
        if self.with(|machine| machine.plane.scheduler_down) { Vec::new() } else { vec![SCHEDULER] }
    }

    fn has_begun(&self, work: Work) -> Result<bool> {
        Ok(self.with(|machine| machine.plane.begun.contains(&work)))
    }

    fn begin(&self, work: Work) -> Result {
        self.with(|machine| machine.plane.begun.push(work));
        Ok(())
    }

    fn end(&self, work: Work) -> Result {
        self.with(|machine| machine.plane.begun.retain(|begun| *begun != work));
        Ok(())
    }

    async fn renew(&self) -> Result {
        self.run_kubeadm(|plane| plane.due = None).await
    }

    async fn await_components(&self, names: &[&str]) -> Result {
        let fails = names.contains(&SCHEDULER) && self.running().is_empty();
        if fails {
            self.world.pause(self.me, 240_000, 243_000).await;
        }
        fails_if(fails, "kube-scheduler is not running")
    }

    async fn switch_service(&self) -> Result {
        self.run_kubeadm(|plane| plane.presence = Some(Presence::Unlisted)).await
    }

    async fn upgrade(&self, _: Upgrade) -> Result {
        self.run_kubeadm(|plane| plane.upgraded = true).await?;
        self.await_components(&[SCHEDULER]).await
    }

    fn begin_change(&self, _: &Edit) -> Result {
        self.begin(Work::Configure)
    }

    async fn install(&self, _: &Edit) -> Result {
        self.run_kubeadm(|plane| plane.configured = true).await?;
        fails_if(self.with(|machine| machine.plane.bad_settings), "kube-apiserver keeps exiting")
    }

    fn restore(&self) -> Result {
        fails_if(self.with(|machine| machine.plane.undo_fails), "no space left on device")?;
        self.change(|it| (it.plane.restarting, it.plane.configured) = (it.plane.configured, false));
        Ok(())
    }

    async fn await_restored(&self) -> Result {
        self.world.pause(self.me, 10_000, 60_000).await;
        self.change(|machine| machine.plane.restarting = false);
        Ok(())
    }
}
