//! Carries out single steps on this master.

use super::plan::{Direction, Step};
use super::stages::Software;
use super::{Error, OldEtcd, Result, admission, data, identify, kubeadm, old_etcd, pod, service, store};
use crate::downtime::host;
use crate::process;
use crate::vip::link;
use quorate_base::durable;
use quorate_base::durable::failed;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_etcd as etcd;
use quorate_etcd::client::migration::Mixed;
use quorate_etcd::client::{ClientError, Endpoint, poll};
use quorate_etcd::cluster::MemberList;
use quorate_etcd::local::{highwater, location, storage};
use quorate_etcd::marker;
use quorate_etcd::marker::Marker;
use quorate_etcd::recovery::snapshot;
use quorate_etcd::task::node::Node;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::migration::Service;
use quorate_model::protocol::{Consent, Progress, Stage};
use quorate_system::systemd::Unit;
use quorate_vrrp::config::Target;
use quorate_vrrp::health::probe;
use quorate_vrrp::{machine, state};
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(super) const OLD_ETCD: &str = "old-etcd.json";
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
#[derive(Debug)]
pub struct Master<'a> {
    pub paths: &'a Paths,
    pub manifest: &'a Manifest,
    pub desired: &'a etcd::Desired,
    pub consent: &'a Consent,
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

fn stop(unit: Unit) -> Result {
    service::run("systemctl", &["stop", unit.name()]).map(drop)
}

impl Software for Master<'_> {
    fn progress(&self) -> Result<Progress> {
        store::progress(self.paths)
    }

    fn save(&self, progress: Progress) -> Result {
        store::save(self.paths, OLD_ETCD, &self.old)?;
        store::save(self.paths, store::PROGRESS, &progress)
    }

    async fn admits(&self, stage: Stage, direction: Direction) -> Result {
        if let (Stage::Vip, Direction::Forward, Some(from)) = (stage, direction, &self.manifest.migration) {
            self.check_vips(from).await?;
        }
        // Asking with quorate's certificate proves that every member will accept the new one.
        let client = if (stage, direction) == (Stage::Etcd, Direction::Forward) { &self.as_new } else { &self.as_old };
        let view = self.view().await?;
        admission::healthy(&view, &self.consent.without, &poll::poll(&view, client).await.conditions)
            .map_err(Error::Waiting)
    }

    /// Counts a further VIP only where two kinds of software that do not hear each other could both take it over.
    async fn holds_vip(&self, direction: Direction) -> Result<bool> {
        let is_shared = self.manifest.migration.as_ref().is_some_and(|from| from.shared_vip);
        let further = self.manifest.routers.iter().filter(|_| !is_shared && direction == Direction::Forward);
        let mut vips = self.manifest.vip.addresses.iter().chain(further.flat_map(|router| &router.vip.addresses));
        match link::kernel::observe().await {
            link::Observed::Links(links) => Ok(vips.any(|vip| links.iter().any(|link| link.holds(*vip)))),
            link::Observed::Unknown { why } => Err(Error::Waiting(why)),
        }
    }

    fn member_may_run(&self) -> bool {
        let own = service::run("systemctl", &["show", "--property=MainPID", "--value", Unit::Etcd.name()]);
        !own.is_ok_and(|pid| pid.trim() == "0") || !process::is_readable() || old_etcd::running().is_some()
    }

    async fn execute<L>(&self, step: Step<'_>, runs: &mut Option<L>) -> Result {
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
                until(async || gone(identify::vip_process(&service::parked(paths, vip)))).await
            }
            Step::StartOldVip(vip) => {
                service::start(paths, vip)?;
                until(async || service::is_started(vip).then_some(()).ok_or(Error::Waiting("it does not start".into())))
                    .await
            }
            Step::StartVrrp => self.start_vrrp(runs.take()).await,
            Step::StopVrrp => {
                self.own_vip(false)?;
                stop(Unit::Vrrpd)
            }
            // The life cycle does this one.
            Step::Drain => Ok(()),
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
            Step::Adopt => self.adopt(runs.take()).await,
            Step::Disown => self.disown(),
        }
    }
}

impl Master<'_> {
    /// Opens this host's member, whichever software runs it.
    pub async fn member(&self) -> Result<Endpoint> {
        Ok(Endpoint::open(&self.desired.me, self.desired.address, &self.as_old).await?)
    }

    /// Reads the member list at this host's member, which succeeds only once that has caught up.
    pub async fn view(&self) -> Result<MemberList> {
        admission::matched(self.desired, &self.consent.without, self.member().await?.view().await?)
    }

    fn api_port(&self) -> u16 {
        self.manifest.api.as_ref().map_or(quorate_model::manifest::parse::API_PORT, |api| api.port)
    }

    pub fn api_is_ready(&self) -> Result {
        passes(&Target::Https(format!("https://127.0.0.1:{}/readyz", self.api_port())), &[200, 401])
    }

    fn own_vip(&self, owns_vip: bool) -> Result {
        store::save(self.paths, store::PROGRESS, &Progress { owns_vip, ..store::progress(self.paths)? })
    }

    async fn start_vrrp(&self, run_lock: impl Sized) -> Result {
        self.own_vip(true)?;
        host::end_maintenance(self.paths).map_err(failure)?;
        drop(run_lock);
        until(async || {
            let text = quorate_base::untrusted::read_file(&self.paths.vrrpd_state(), 1 << 20).unwrap_or_default();
            let state = serde_json::from_slice::<state::State>(&text).inspect_err(|_| reconcile());
            let is_ready = state.is_ok_and(|state| {
                state.unhealthy.is_empty() && state.routers.iter().all(|it| it.state != machine::State::Initialize)
            });
            is_ready.then_some(()).ok_or(Error::Waiting("it is not ready; see 'quorate status'".into()))
        })
        .await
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

    async fn adopt(&self, run_lock: impl Sized) -> Result {
        let paths = self.paths;
        if marker::store::read(paths) == marker::MarkerState::Nothing {
            stop(Unit::Etcd)?;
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
        drop(run_lock);
        until(async || {
            reconcile();
            self.view().await.map(drop).map_err(|error| Error::Waiting(format!("{error}; see 'quorate status'")))
        })
        .await
    }

    fn disown(&self) -> Result {
        stop(Unit::Etcd)?;
        store::remove(&self.paths.etcd_run().join("environment"))?;
        let markers = self.paths.markers();
        if markers.try_exists().map_err(failed("examine", &markers))? {
            let aside = markers.with_extension(format!("undone-{}", self.paths.now().as_millisecond()));
            std::fs::rename(&markers, aside).map_err(failed("archive", &markers))?;
            durable::sync_directory(&self.paths.state())?;
        }
        data::give_back(self.paths, &self.old)
    }
}
