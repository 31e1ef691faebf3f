//! Carries out single steps on this master.

use super::plan::Step;
use super::{Error, OldEtcd, Progress, Result, admission, data, kubeadm, old_etcd, pod, process, service, store};
use crate::downtime::host::{self, Host};
use crate::durable::{self, failed};
use crate::etcd;
use crate::etcd::client::migration::Mixed;
use crate::etcd::client::{ClientError, Endpoint, poll};
use crate::etcd::cluster::fit::own;
use crate::etcd::cluster::{Condition, View};
use crate::etcd::local::{highwater, location, storage};
use crate::etcd::marker::{self, Marker};
use crate::etcd::recovery::snapshot;
use crate::etcd::task::node::Node;
use crate::journal::chain;
use crate::lock::{self, Lock};
use crate::manifest::Manifest;
use crate::manifest::migration::Service;
use crate::paths::Paths;
use crate::systemd::Unit;
use crate::turn::Maintenance;
use quorate_vrrp::config::Target;
use quorate_vrrp::health::probe;
use quorate_vrrp::{machine, state};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The reason that the reboot lock and the maintenance show.
pub(super) const REASON: &str = "migration; if it was interrupted, run 'quorate migrate' again";
/// Longer than kubelet's longest back-off.
const STEP_LIMIT: Duration = Duration::from_secs(360);
const PROBE_LIMIT: Duration = Duration::from_secs(3);
const API_BEFORE: &str = "api-server-before.yaml";

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        Self::Waiting(format!("cannot ask etcd: {error}"))
    }
}

pub(super) fn failure(error: impl std::error::Error + 'static) -> Error {
    Error::Failed(chain(&error))
}

/// This master.
pub(super) struct Master<'a> {
    pub paths: &'a Paths,
    pub manifest: &'a Manifest,
    pub desired: &'a etcd::Desired,
    pub old: OldEtcd,
    /// Clients with the old member's certificate, and with quorate's.
    pub as_old: Mixed,
    pub as_new: Mixed,
}

/// Repeats `look` until it succeeds.
async fn until(mut look: impl AsyncFnMut() -> Result) -> Result {
    let end = Instant::now() + STEP_LIMIT;
    loop {
        match look().await {
            Err(Error::Waiting(why)) if Instant::now() >= end => return Err(Error::Failed(why)),
            Err(Error::Waiting(_)) => sleep(Duration::from_millis(500)).await,
            ended => return ended,
        }
    }
}

fn gone(process: Option<process::Process>) -> Result {
    process.map_or(Ok(()), |it| Err(Error::Waiting(format!("{it} still runs; does another file or program start it?"))))
}

pub(super) fn passes(target: &Target, expect: &[u16]) -> Result {
    let complaint = probe::attempt(target, expect, PROBE_LIMIT).complaint();
    complaint.map_or(Ok(()), |why| Err(Error::Waiting(format!("the probe of {target} fails: {why}"))))
}

/// Runs reconcile once. Its result shows in what the step waits for.
fn reconcile() {
    let _ = service::run("systemctl", &["start", "quorate-reconcile.service"]);
}

impl Master<'_> {
    pub async fn execute(&self, step: Step<'_>) -> Result {
        let paths = self.paths;
        // Lets the runtime close our dropped connections. A stopping etcd would wait for them.
        sleep(Duration::from_millis(50)).await;
        match step {
            Step::Snapshot => {
                let file = paths.migration().join(format!("snapshot-{}.db", paths.now().as_millisecond()));
                snapshot::to_file(&self.member().await?, &file).await.map(drop).map_err(failure)
            }
            Step::SaveKubeadm => kubeadm::save(paths),
            Step::UpdateKubeadm => kubeadm::update(),
            Step::RestoreKubeadm => kubeadm::restore(paths),
            Step::StopOldVip(vip) => {
                service::stop(paths, vip)?;
                until(async || gone(process::named("keepalived").chain(process::named("kube-vip")).next())).await
            }
            Step::StartOldVip(vip) => {
                service::start(paths, vip)?;
                until(async || service::is_started(vip).then_some(()).ok_or(Error::Waiting("it does not start".into())))
                    .await
            }
            Step::StartVrrp => self.start_vrrp().await,
            Step::StopVrrp => {
                self.own_vip(false)?;
                self.stop(Unit::Vrrpd).await.map(drop)
            }
            Step::Drain => self.drain().await,
            Step::StopApi(api) => {
                service::stop(paths, api)?;
                let port = Target::Tcp(format!("127.0.0.1:{}", self.api_port()));
                until(async || gone(passes(&port, &[]).ok().and(process::named("kube-apiserver").next()))).await
            }
            Step::StartApi(api) => {
                if !service::is_started(api) {
                    until(async || gone(process::named("kube-apiserver").next())).await?;
                }
                service::start(paths, api)?;
                until(async || self.api_is_ready()).await
            }
            Step::RepointApi(api) => self.point_api(api, true),
            Step::RestoreApi(api) => self.point_api(api, false),
            Step::StopOldEtcd(etcd) => {
                service::stop(paths, etcd)?;
                until(async || gone(old_etcd::running())).await
            }
            Step::StartOldEtcd(etcd) => {
                service::start(paths, etcd)?;
                until(async || self.view().await.map(drop)).await
            }
            Step::AddCa => self.trust(true),
            Step::RemoveCa => self.trust(false),
            Step::Adopt => self.adopt().await,
            Step::Disown => self.disown().await,
        }
    }

    /// Opens this host's member, whichever software runs it.
    pub async fn member(&self) -> Result<Endpoint> {
        Ok(Endpoint::open(&self.desired.me, self.desired.address, &self.as_old).await?)
    }

    /// Reads the member list at this host's member, which succeeds only once that has caught up.
    pub async fn view(&self) -> Result<View> {
        admission::matched(self.desired, self.member().await?.view().await?)
    }

    fn api_port(&self) -> u16 {
        self.manifest.api.as_ref().map_or(crate::manifest::parse::API_PORT, |api| api.port)
    }

    pub fn api_is_ready(&self) -> Result {
        passes(&Target::Https(format!("https://127.0.0.1:{}/readyz", self.api_port())), &[200, 401])
    }

    fn own_vip(&self, owns_vip: bool) -> Result {
        store::save(self.paths, store::PROGRESS, &Progress { owns_vip, ..store::progress(self.paths)? })
    }

    /// Stops one of quorate's units. No run of reconcile starts it before the lock is dropped.
    async fn stop(&self, unit: Unit) -> Result<Lock> {
        let lock = lock::take_over(self.paths, STEP_LIMIT).await.map_err(failure)?;
        service::run("systemctl", &["stop", unit.name()]).map(|_| lock)
    }

    async fn start_vrrp(&self) -> Result {
        self.own_vip(true)?;
        host::end_maintenance(self.paths).map_err(failure)?;
        until(async || {
            let text = crate::untrusted::read_file(&self.paths.vrrpd_state(), 1 << 20).unwrap_or_default();
            let state = serde_json::from_slice::<state::State>(&text).inspect_err(|_| reconcile());
            let is_ready = state.is_ok_and(|state| {
                state.unhealthy.is_empty() && state.routers.iter().all(|it| it.state != machine::State::Initialize)
            });
            is_ready.then_some(()).ok_or(Error::Waiting("it is not ready; see 'quorate status'".into()))
        })
        .await
    }

    async fn drain(&self) -> Result {
        let note = Maintenance { since: Some(self.paths.now()), reason: REASON.into() };
        self.paths.note_maintenance(&note).map_err(failure)?;
        let _runs_wait = self.stop(Unit::Vrrpd).await?;
        // A member that cannot read with quorum does not lead.
        let Ok(view) = self.view().await else { return Ok(()) };
        if own(self.desired, &view).is_some_and(|own| own.id == view.leader) {
            let conditions = poll::poll(&view, &self.as_old).await.conditions;
            let next =
                conditions.iter().find(|(id, condition)| **id != view.leader && **condition == Condition::Healthy);
            let (next, _) = next.ok_or_else(|| Error::Waiting("no other member is healthy".into()))?;
            self.member().await?.move_leader(*next).await?;
        }
        Ok(())
    }

    fn point_api(&self, api: &Service, at_quorate: bool) -> Result {
        let (file, before) = (service::parked(self.paths, api), self.paths.migration().join(API_BEFORE));
        let read = |path| std::fs::read_to_string(path).map_err(failed("read", path));
        let text = read(&file)?;
        match (pod::is_repointed(&text), at_quorate) {
            (false, true) => store::write(&before, &text).and_then(|()| store::write(&file, &pod::repointed(&text)?)),
            (true, false) => store::write(&file, &pod::restored(&text, &read(&before)?)?),
            _ => Ok(()),
        }
    }

    fn trust(&self, wanted: bool) -> Result {
        let own = pem::parse(self.as_new.material.ca()).map_err(failure)?;
        let added = format!("\n# Added by 'quorate migrate'\n{}", pem::encode(&own).replace('\r', ""));
        for file in &self.old.ca_files {
            let text = std::fs::read_to_string(file).map_err(failed("read", file))?;
            store::archive(self.paths, file, &text)?;
            store::write(file, &(text.replace(&added, "") + if wanted { &added } else { "" }))?;
        }
        Ok(())
    }

    async fn adopt(&self) -> Result {
        let paths = self.paths;
        if marker::store::read(paths) == marker::Held::Nothing {
            let _runs_wait = self.stop(Unit::Etcd).await?;
            data::take(paths, &self.old)?;
            let log = highwater::mark::look(paths).log.filter(|log| self.desired.may_be(log.cluster));
            let log =
                log.ok_or_else(|| Error::Failed("the write-ahead log is unreadable, or of another cluster".into()))?;
            location::choose(paths, true)?;
            storage::note(paths)?;
            store::remove(&paths.other_etcd())?;
            let cluster = self.desired.cluster.clone();
            marker::store::write(paths, &Marker::Formed { cluster, etcd: log.cluster, member: log.member })?;
        }
        until(async || {
            reconcile();
            self.view().await.map(drop).map_err(|error| Error::Waiting(format!("{error}; see 'quorate status'")))
        })
        .await
    }

    async fn disown(&self) -> Result {
        let _runs_wait = self.stop(Unit::Etcd).await?;
        store::remove(&self.paths.etcd_run().join("environment"))?;
        let markers = self.paths.markers();
        if markers.exists() {
            let aside = markers.with_extension(format!("undone-{}", self.paths.now().as_millisecond()));
            std::fs::rename(&markers, aside).map_err(failed("archive", &markers))?;
            durable::sync_directory(&self.paths.state())?;
        }
        data::give_back(self.paths, &self.old)
    }
}
