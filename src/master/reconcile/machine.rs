//! The real host behind [`Host`]: kernel, systemd, files, etcd. Gathers and delegates; decides nothing.

use super::api_server::ApiStep;
use super::host::{Fault, Host, StepError};
use super::input::Drops;
use super::storage::Looks;
use super::{Action, Desired, Observed, cautions, observe, peer_sync};
use crate::downtime::host::maintenance;
use crate::downtime::inhibitor::{self, HoldBackError};
use crate::downtime::{self, DowntimeError, PlannedDowntime, TurnAtEnd, roll};
use crate::status::Status;
use crate::status::notice::Notice;
use crate::update::here;
use crate::vip::link;
use crate::{migration, vip};
use quorate_base::clock::now;
use quorate_base::ident::Generation;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::plan::Hold;
use quorate_etcd as etcd;
use quorate_etcd::cluster::ClusterHealth;
use quorate_etcd::driver::{Account, Driver};
use quorate_etcd::survey::meeting;
use quorate_etcd::task::patience::Deadline;
use quorate_etcd::{EtcdError, upkeep};
use quorate_model::pki;
use quorate_system::systemd::bus::{Bus, BusError};
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};
use quorate_vrrp::state::ObservedState;
use std::cell::RefCell;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;
use tokio::time::Instant;

/// Longest wait for one systemd job. An etcd member is ready only with a quorum, so its job may last; what is still
/// running then is seen as changing by the next look.
const JOB_DEADLINE: Duration = Duration::from_secs(10);
/// From here on whoever watches wants to know what is waited for.
const SLOW_AFTER: Duration = Duration::from_secs(2);
/// The pause between two looks of a long step for something dropped meanwhile.
const LOOK_FOR_INPUT: Duration = Duration::from_secs(1);
/// The age up to which a look at the cluster spares the end of a run another one.
const RECENT: Duration = Duration::from_secs(1);
/// The unit that a run is to systemd.
pub(super) const RUN_UNIT: &str = "quorate-reconcile.service";
/// A try does not wait for etcd: the VIP does not either.
const TRIAL_TOLD_WITHIN: Duration = Duration::from_secs(2);
/// The user that quorate-etcd.service runs as (units/sysusers.conf).
const ETCD_USER: &str = "etcd";
const VRRPD_GROUP: &str = "quorate-vrrpd";

/// The real host: its kernel, systemd, files and etcd.
#[derive(Debug)]
pub struct LinuxHost {
    paths: Paths,
    bus: Result<Bus, BusError>,
    etcd: Driver,
    drops: Drops,
    storage: Looks,
    /// The last look found an older etcd than the one that wrote the data.
    downgraded: bool,
    /// The last look found the new address that this master has waited for.
    readdressed: bool,
    /// The time when this run began to stop the member.
    member_stopped: Option<Instant>,
    /// The cluster at the last look, and when that began. Dropped before this run changes anything.
    outlook: Option<(Instant, ClusterHealth)>,
}

impl LinuxHost {
    /// Connects to systemd; without it, unit states are unknown and everything else can still be seen.
    pub async fn new(paths: Paths) -> Self {
        Self {
            bus: Bus::connect().await,
            etcd: Driver::new(paths.clone(), Account::Named(ETCD_USER.to_owned())),
            drops: Drops::seen(&paths),
            storage: Looks::default(),
            downgraded: false,
            readdressed: false,
            member_stopped: None,
            outlook: None,
            paths,
        }
    }

    /// Tells the other masters, through etcd, how this one is, and notes how far its member has come.
    ///
    /// # Errors
    /// When its member does not take it; nothing depends on that.
    pub async fn publish(&self, desired: &Desired, status: &Status) -> Result<(), Box<dyn std::error::Error>> {
        let Some(notice) = Notice::of(status) else { return Ok(()) };
        let certificates = super::history::installed(&self.paths, &desired.me().name);
        let notices = self.outlook.as_ref().map(|(_, outlook)| &outlook.notices);
        let recorded = super::history::record(&self.paths, &certificates, notices);
        let material = etcd::observe::read_material(&self.paths)?;
        let secret = etcd::local::highwater::mark::secret(&self.paths)?;
        let asked = desired.manifest().image.as_ref();
        let image = asked.map(|asked| here::told(&self.paths, &asked.version));
        let kubernetes_keys = crate::kubernetes::keys::digests(&self.paths);
        let paths = etcd::observe::paths::probe(&desired.etcd(), &material).await;
        let is_cramped = etcd::upkeep::cramped::is_here(&desired.etcd(), &self.paths, &material).await;
        let notice = serde_json::to_vec(&Notice { image, certificates, kubernetes_keys, paths, is_cramped, ..notice })?;
        let member = etcd::survey::publish(&desired.etcd(), &material, &secret, notice).await?;
        if let Some(papers) = peer_sync::papers(&self.paths) {
            etcd::survey::publish_signed(&desired.etcd(), &material, papers).await?;
        }
        etcd::local::programs::note(&self.paths, &member.version)?;
        etcd::local::highwater::mark::note(&self.paths, &member)?;
        if let Some((_, etcd::cluster::ClusterHealth { view, .. })) = &self.outlook
            && let Some(voters) = etcd::cluster::list::voters(&view.members)
        {
            etcd::local::voters::note(&self.paths, view.cluster, &voters)?;
        }
        Ok(recorded?)
    }

    /// Does what a run does about the turn at its end. What came of it, when that is worth a line.
    ///
    /// # Errors
    /// etcd does not answer; nothing depends on it.
    pub async fn end_turn(&mut self, desired: &Desired, status: &Status) -> Result<Option<TurnAtEnd>, DowntimeError> {
        let claimed = self.outlook.as_ref().map(|(_, outlook)| &outlook.view.claimed);
        if !downtime::is_under_way(&desired.me().name, status, claimed, &self.paths) {
            return Ok(None);
        }
        self.outlook = None;
        PlannedDowntime::of(desired.etcd(), &self.paths)?.after_run(status, self.is_stopping().await).await
    }

    /// Goes on with the roll of an image, as far as this host is concerned. What came of it, when that is new.
    ///
    /// # Errors
    /// etcd does not answer; nothing depends on it.
    pub async fn roll(&mut self, desired: &Desired, status: &Status) -> Result<Option<String>, DowntimeError> {
        let runs_here = self.paths.os_release() == Path::new("/etc/os-release");
        let is_asked = desired.manifest().image.is_some() && !desired.is_leaving();
        match &self.bus {
            Ok(bus) if runs_here && is_asked && !bus.is_stopping().await.unwrap_or(true) => {
                self.outlook = None;
                roll::go_on(&PlannedDowntime::of(desired.etcd(), &self.paths)?, desired.manifest(), status, bus).await
            }
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// Sets or removes the shutdown inhibitor, according to whether this master may reboot.
    ///
    /// # Errors
    /// The inhibitor is unchanged. The run goes on.
    pub async fn inhibit_shutdown(&self, desired: Option<&Desired>) -> Result<(), HoldBackError> {
        match &self.bus {
            Ok(bus) if !bus.is_stopping().await.unwrap_or(true) => {
                let recent = self.outlook.as_ref().filter(|(at, _)| at.elapsed() < RECENT).map(|(_, outlook)| outlook);
                inhibitor::keep_in_step(desired.map(Desired::etcd), recent, &self.paths, bus).await
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Returns whether systemd takes this host down; one that cannot be asked may be doing so.
    async fn is_stopping(&self) -> bool {
        match &self.bus {
            Ok(bus) => bus.is_stopping().await.unwrap_or(true),
            Err(_) => true,
        }
    }

    /// Tells the other masters that this one tries another manifest, as far as its member takes it.
    pub async fn publish_trial(&self, desired: &Desired, status: &Status, trying: Generation) {
        let Some(notice) = Notice::of(status) else { return };
        let text = serde_json::to_vec(&Notice { trying: Some(trying), ..notice }).unwrap_or_default();
        let Ok(material) = etcd::observe::read_material(&self.paths) else { return };
        let subject = desired.etcd();
        let put = etcd::survey::tell(&subject, &material, text);
        let _told = tokio::time::timeout(TRIAL_TOLD_WITHIN, put).await;
    }

    /// Has systemd start the next run, which waits for this one's lock and then converges to what is in force by then.
    ///
    /// # Errors
    /// When systemd cannot be asked or does not want to.
    pub async fn queue_a_run(&self) -> Result<(), String> {
        let bus = self.bus.as_ref().map_err(|error| chain(error))?;
        bus.queue(RUN_UNIT).await.map_err(|error| chain(&error))
    }

    async fn unit(&self, unit: Unit) -> UnitState {
        match &self.bus {
            Ok(bus) => bus.state(unit).await,
            Err(error) => UnitState::Unknown { why: chain(error) },
        }
    }

    async fn unit_action(&self, action: UnitAction, progress: &mut dyn FnMut(&str)) -> Result<(), StepError> {
        let failed = |fault, source| StepError::Failed { attempt: format!("could not {action}"), fault, source };
        match &self.bus {
            // The VIP has been handed over, and must not come back while kubelet ends its pods.
            Ok(bus)
                if action == (UnitAction { unit: Unit::Vrrpd, verb: Verb::Start })
                    && bus.is_stopping().await.unwrap_or(false) =>
            {
                Err(StepError::Held { hold: Hold::Waiting, why: "this host is shutting down".into() })
            }
            Ok(bus) => {
                let job = std::pin::pin!(bus.execute(action, JOB_DEADLINE));
                told_when_slow(job, || progress(&format!("waiting for systemd to {action}"))).await.map_err(|error| {
                    match error {
                        error @ BusError::Deadline { .. } => {
                            StepError::Held { hold: Hold::Waiting, why: error.to_string() }
                        }
                        // systemd tries again. Once it gives up, the plan names the image as the cause.
                        error @ BusError::Job { executed: true, .. }
                            if action.unit == Unit::Etcd && self.downgraded =>
                        {
                            StepError::Held { hold: Hold::Waiting, why: error.to_string() }
                        }
                        error => failed(fault_of_unit(&error), error.into()),
                    }
                })
            }
            Err(error) => Err(failed(Fault::Here, chain(error).into())),
        }
    }

    async fn etcd_action(
        &mut self,
        desired: &Desired,
        action: &etcd::Action,
        until: Instant,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), StepError> {
        let progress = RefCell::new(progress);
        let progress = |text: &str| (progress.borrow_mut())(text);
        let subject = desired.etcd();
        let step = self.etcd.execute(action, &subject, Deadline { until, progress: &progress });
        let drops = &self.drops;
        let dropped = async {
            while !drops.changed() {
                tokio::time::sleep(LOOK_FOR_INPUT).await;
            }
        };
        tokio::select! {
            ended = step => ended.map_err(|error| step_error(action, error)),
            () = dropped => {
                Err(StepError::Held { hold: Hold::Waiting, why: "a new file was delivered; the run restarts with it".into() })
            }
        }
    }
}

impl Host for LinuxHost {
    async fn observe(&mut self, desired: &Desired) -> Observed {
        let (network, vrrpd, member, api_shown) = tokio::join!(
            link::kernel::observe(),
            self.unit(Unit::Vrrpd),
            self.unit(Unit::Etcd),
            observe::api_shown(desired)
        );
        let began = Instant::now();
        let mut etcd = self.etcd.observe(&desired.etcd(), member).await;
        let daemon = observe::state(&self.paths.vrrpd_state());
        etcd.note_successor(
            matches!(daemon, ObservedState::Present(it) if it.routers.iter().any(|it| it.hears_successor)),
        );
        self.downgraded = etcd.programs.downgrade().is_some();
        self.readdressed = desired.kept.is_some() && observe::has_address(desired, &network);
        let stranger = migration::ports::stranger(&self.paths, desired.me().address, &etcd.unit);
        let is_foreign = stranger.is_some() || (desired.manifest().migration.is_some() && etcd.view.is_none());
        let (mut cluster, outlook) = match is_foreign {
            true => (etcd::survey::unasked(&desired.etcd(), &etcd, "quorate does not manage etcd here yet"), None),
            false => etcd::survey::survey(&desired.etcd(), &etcd).await,
        };
        downtime::relief::observe_for_care(&self.paths, &desired.etcd(), &mut etcd, async || outlook.clone()).await;
        self.outlook = outlook.map(|outlook| (began, outlook));
        cluster.advice.extend(cautions::look(&self.paths).chain(cautions::keys_on_arbiter(&self.paths, desired.me())));
        cluster.advice.extend(super::history::advice(&self.paths, desired.manifest(), &desired.me().name, now()));
        cluster.advice.extend(etcd::arbiter::outgrown(&desired.etcd(), &etcd));
        let certificate = etcd.material.as_ref().map(|material| material.certificate());
        cluster
            .advice
            .extend(certificate.ok().and_then(|pem| cautions::lacks_vip(pem, &desired.manifest().vip.addresses)));
        let mut pki = crate::pki::observe(&self.paths, now());
        if let Some(shown) = pki::succession::question(&desired.pki(), &pki) {
            pki.others = meeting::meet(&desired.etcd(), &shown).await;
        }
        Observed {
            pki,
            api: desired.api().map(|desired| crate::pki::observe_handed_over(&desired)),
            api_shown,
            api_server: crate::kubernetes::api_server::presence(&self.paths),
            network,
            vrrp: observe::vrrp(&self.paths, vrrpd),
            sources: observe::sources(desired.manifest(), desired.me()),
            cluster,
            storage: self.storage.look(&self.paths),
            maintenance: maintenance(&self.paths),
            stranger,
            migration: migration::store::progress(&self.paths).map_err(|error| error.to_string()),
            etcd,
        }
    }

    async fn execute(
        &mut self,
        desired: &Desired,
        action: &Action,
        deadline: Instant,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), StepError> {
        self.outlook = None;
        match action {
            Action::Vrrp(vip::Action::Unit(unit)) | Action::Etcd(etcd::Action::Unit(unit)) => {
                if (unit.unit, unit.verb) == (Unit::Etcd, Verb::Stop)
                    && desired.api().is_some()
                    && upkeep::restart::needs_reconnection(&desired.etcd(), self.paths.kubernetes_stale().exists())
                {
                    self.member_stopped = Some(Instant::now());
                }
                self.unit_action(*unit, progress).await?;
                if let Some(since) =
                    self.member_stopped.take_if(|_| (unit.unit, unit.verb) == (Unit::Etcd, Verb::Start))
                {
                    progress("waiting for the API server to reconnect to etcd");
                    tokio::time::sleep(upkeep::restart::reconnected_after(since.elapsed())).await;
                }
                Ok(())
            }
            Action::Vrrp(vip::Action::WriteConfig(file)) => {
                let owner = match file.owner {
                    quorate_base::file::Owner::Vrrpd => {
                        let group =
                            nix::unistd::Group::from_name(VRRPD_GROUP).and_then(|it| it.ok_or(nix::Error::ENOENT));
                        Some((
                            0,
                            group
                                .map_err(|error| {
                                    StepError::here(format!("cannot find the group {VRRPD_GROUP}"), error)
                                })?
                                .gid
                                .as_raw(),
                        ))
                    }
                    _ => None,
                };
                quorate_base::durable::replace(&file.path, &file.content, file.mode, owner)
                    .map_err(|error| StepError::here(format!("could not {action}"), error))
            }
            Action::ApiServer(ApiStep::Withdraw) => {
                downtime::relief::withdraw_api(&self.paths, &desired.etcd()).await;
                Ok(())
            }
            Action::ApiServer(ApiStep::Restore) => {
                let restored = std::pin::pin!(downtime::api_server::restore(&self.paths, desired.me().address));
                told_when_slow(restored, || progress("waiting for the API server to answer"))
                    .await
                    .map_err(|error| StepError::here(format!("could not {action}"), error))
            }
            Action::Etcd(step) => self.etcd_action(desired, step, deadline, progress).await,
            Action::Pki(pki::Action::Renew(renewal)) => {
                progress(&action.to_string());
                crate::pki::est::renew(&self.paths, renewal, &desired.pki(), now())
                    .await
                    .map_err(|error| StepError::here(format!("could not {action}"), error))
            }
            Action::Pki(step) => {
                crate::pki::execute(&self.paths, step)
                    .map_err(|error| StepError::here(format!("could not {action}"), error))?;
                if let pki::Action::Remove { files } = step {
                    self.drops.without(files);
                }
                Ok(())
            }
        }
    }

    fn new_input(&mut self) -> bool {
        self.readdressed || self.drops.changed()
    }
}

/// Returns what the failure of `action` means for a run.
pub(crate) fn step_error(action: &etcd::Action, error: EtcdError) -> StepError {
    match error {
        EtcdError::Waiting { whom, .. } => StepError::Held { hold: Hold::Waiting, why: whom },
        EtcdError::Refused { why, .. } => StepError::Held { hold: Hold::Refused, why },
        error => {
            let fault = if error.is_of_this_host() { Fault::here(&error) } else { Fault::Elsewhere };
            StepError::Failed { attempt: format!("could not {action}"), fault, source: error.into() }
        }
    }
}

/// Returns where it lies that a unit did not do as it was asked. etcd ends by itself for what its peers say (it was
/// removed, their version is another one), and with the same exit code as for a fault of its own. So of its failures
/// only one is this host's without a doubt: that its program could not even be executed. What it depends on is local:
/// its mounts.
fn fault_of_unit(error: &BusError) -> Fault {
    match error {
        BusError::Job { action: UnitAction { unit: Unit::Etcd, .. }, result, executed: true }
            if result != "dependency" =>
        {
            Fault::Elsewhere
        }
        _ => Fault::Here,
    }
}

/// Waits for `work`, and tells so when it takes long.
async fn told_when_slow<T>(mut work: Pin<&mut impl Future<Output = T>>, tell: impl FnOnce()) -> T {
    match tokio::time::timeout(SLOW_AFTER, work.as_mut()).await {
        Ok(done) => done,
        Err(_) => {
            tell();
            work.await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_what_ends_a_member_only_what_no_peer_can_bring_about_is_this_hosts_fault() {
        let job = |unit, result: &str, executed| BusError::Job {
            action: UnitAction { unit, verb: Verb::Start },
            result: result.into(),
            executed,
        };
        let table = [
            (job(Unit::Etcd, "failed", true), Fault::Elsewhere),
            // The start limit: its program ended often.
            (job(Unit::Etcd, "canceled", true), Fault::Elsewhere),
            (job(Unit::Etcd, "timeout", true), Fault::Elsewhere),
            (job(Unit::Etcd, "failed", false), Fault::Here),
            (job(Unit::Etcd, "dependency", true), Fault::Here),
            (job(Unit::Vrrpd, "failed", true), Fault::Here),
            (BusError::Connect(zbus::Error::InvalidReply), Fault::Here),
        ];
        for (error, expected) in table {
            assert_eq!(fault_of_unit(&error), expected, "{error:?}");
        }
    }
}
