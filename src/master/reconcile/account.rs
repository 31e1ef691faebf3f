//! Keeps the status document and the metrics file up to date while a run goes on. Their only writer.

use super::apply::{Ending, Event, Failure};
use super::{Desired, Observed};
use crate::backup::take;
use crate::downtime::roll;
use crate::kubernetes::keys;
use crate::status::compose::{Cluster, Known, Seen, compose};
use crate::status::notice::Notice;
use crate::status::{Activity, EtcdStatus, FailedStep, Phase, RefusedDrop, Status, Warning, metrics};
use jiff::Timestamp;
use quorate_base::clock::now;
use quorate_base::durable::DurableError;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::plan::Blocked;
use quorate_base::{durable, sanitize};
use quorate_etcd::measure::stalls;
use quorate_model::kubernetes::drift;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::worker::Worker;
use quorate_system::systemd::UnitState;

/// Readable by all users: it names hosts and reasons, and no secret.
const MODE: u32 = 0o644;

/// Writes the status document and the metrics of a run.
#[derive(Debug)]
pub struct StatusWriter<'a> {
    /// The table of paths.
    pub paths: &'a Paths,
    /// Drops that were refused in this run.
    pub refused_drops: Vec<RefusedDrop>,
    /// Sources that did not answer, in words.
    pub awaited: Vec<String>,
    /// The place where the manifest in force was found.
    pub origin: Option<String>,
    /// The steps that failed before anything could be planned.
    pub failed: Vec<FailedStep>,
}

/// News of a run beside what was observed.
#[derive(Debug, Clone, Default)]
pub struct News {
    /// The step under way.
    pub activity: Option<Activity>,
    /// Steps still wanted.
    pub pending: Vec<String>,
    /// The items that stay undone, each with the reason.
    pub blocked: Vec<Blocked>,
    /// Steps that failed.
    pub failed: Vec<FailedStep>,
}

impl StatusWriter<'_> {
    /// Writes both files.
    ///
    /// # Errors
    /// Names the file that could not be written.
    pub fn write(&self, phase: Phase, cluster: Option<Cluster<'_>>, news: News) -> Result<Status, DurableError> {
        self.store(self.document(phase, cluster, news))
    }

    /// Writes both files on a worker, which knows nothing of the VIP and etcd.
    ///
    /// # Errors
    /// As [`StatusWriter::write`].
    pub fn write_worker(&self, manifest: &Manifest, me: &Worker) -> Result<Status, DurableError> {
        let status = self.document(Phase::Converged, Some(Cluster { manifest, me: None, seen: None }), News::default());
        let (worker, masters, probes) = (Some(super::worker::status(self.paths, &me.name)), Vec::new(), Vec::new());
        let etcd = EtcdStatus::Unknown { why: "a worker does not ask etcd".into() };
        self.store(Status { worker, masters, probes, etcd, vip: None, backup: None, ..status })
    }

    fn document(&self, phase: Phase, cluster: Option<Cluster<'_>>, news: News) -> Status {
        let News { activity, pending, blocked, mut failed } = news;
        failed.splice(0..0, self.failed.iter().cloned());
        // The drop could not be read: however well the rest goes, this host is not what the manifest asks for.
        let phase = if self.failed.is_empty() || phase == Phase::Converging { phase } else { Phase::Failed };
        let mut status = sanitize::document(compose(Known {
            at: now(),
            phase,
            refused_drops: &self.refused_drops,
            awaited: &self.awaited,
            cluster,
            image: cluster.and_then(|cluster| roll::kept(self.paths, cluster.manifest)),
            origin: self.origin.as_deref(),
            activity,
            pending,
            blocked,
            failed,
            backup: take::state(self.paths),
        }));
        status.image_built_at = crate::intake::trust_files::image_built_at(self.paths);
        status.host_settings = crate::host::store::report(self.paths);
        // The copy may be there before this master's first look at its store.
        status.backup.iter_mut().for_each(|backup| backup.copy = take::outside_copy(self.paths));
        let place = cluster.and_then(|cluster| Some((cluster.manifest, cluster.me?)));
        status.kubernetes = sanitize::document(crate::kubernetes::observe(self.paths, place));
        if let Some((plane, cluster)) = status.kubernetes.as_mut().zip(cluster) {
            plane.differing_keys = differing_keys(self.paths, cluster);
        }
        status.warnings.extend(stalls::recorded(self.paths).advice(status.at).map(Warning::from));
        status
    }

    fn store(&self, status: Status) -> Result<Status, DurableError> {
        // A status is a tree of strings and numbers: there is nothing in it that JSON could not say.
        let text = serde_json::to_string_pretty(&status).unwrap_or_default();
        durable::replace(&self.paths.status(), text.as_bytes(), MODE, None)?;
        durable::replace(&self.paths.metrics(), metrics::render(&status).as_bytes(), MODE, None)?;
        Ok(status)
    }

    /// Writes both files while another manifest is on trial: `desired` is what is in force.
    ///
    /// # Errors
    /// As [`StatusWriter::write`].
    pub fn trying(&self, desired: &Desired, observed: &Observed, activity: Activity) -> Result<Status, DurableError> {
        let news = News { activity: Some(activity), ..News::default() };
        self.write(Phase::Converging, Some(cluster(desired, observed)), news)
    }
}

/// Follows one convergence and accounts for each of its rounds.
#[derive(Debug)]
pub struct Follower<'a> {
    account: &'a StatusWriter<'a>,
    desired: &'a Desired,
    deadline: Timestamp,
    observed: Option<Observed>,
    news: News,
    /// The first failure to write; told at the end, for the work goes on without it.
    trouble: Option<DurableError>,
}

impl<'a> Follower<'a> {
    /// Returns a follower of a run that gives up at `deadline`.
    pub fn new(account: &'a StatusWriter<'a>, desired: &'a Desired, deadline: Timestamp) -> Self {
        Self { account, desired, deadline, observed: None, news: News::default(), trouble: None }
    }

    /// Hears one event; rewrites the document when it changes what on-call should see.
    pub fn hear(&mut self, event: &Event<'_>) {
        match event {
            Event::Planned(observed, plan) => {
                self.observed = Some((*observed).clone());
                self.news = News {
                    pending: plan.steps.iter().map(|step| step.action.to_string()).collect(),
                    blocked: plan.blocked.clone(),
                    ..News::default()
                };
                // An empty plan ends the pass, and its end writes the same observation.
                if !plan.is_empty() {
                    self.write();
                }
            }
            Event::Begun(step) => {
                let (step, since) = (step.action.to_string(), now());
                let deadline = Some(self.deadline);
                self.news.activity = Some(Activity { step, progress: String::new(), since, deadline });
            }
            Event::Progress(text) => {
                let Some(activity) = self.news.activity.as_mut().filter(|activity| activity.progress != *text) else {
                    return;
                };
                (*text).clone_into(&mut activity.progress);
                self.write();
            }
            Event::Done(_) | Event::Failed(_) => self.news.activity = None,
        }
    }

    /// Returns whether systemd knew every unit when it was last asked.
    pub fn knows_its_units(&self) -> bool {
        let missing = |observed: &Observed| {
            [&observed.vrrp.unit, &observed.etcd.unit].into_iter().any(|unit| *unit == UnitState::Missing)
        };
        !self.observed.as_ref().is_some_and(missing)
    }

    fn write(&mut self) {
        let cluster = self.observed.as_ref().map(|observed| cluster(self.desired, observed));
        if let Err(error) = self.account.write(Phase::Converging, cluster, self.news.clone()) {
            self.trouble.get_or_insert(error);
        }
    }

    /// Accounts for the end; nothing when the run begins again.
    ///
    /// # Errors
    /// When any of the documents could not be written.
    pub fn end(self, ending: &Ending) -> Result<Option<Status>, DurableError> {
        if let Some(trouble) = self.trouble {
            return Err(trouble);
        }
        let pending = self.news.pending;
        let (phase, news) = match ending {
            Ending::NewInput => return Ok(None),
            Ending::Converged => (Phase::Converged, News::default()),
            Ending::Waiting(blocked) => (Phase::Waiting, News { pending, blocked: blocked.clone(), ..News::default() }),
            Ending::Refused(blocked) => (Phase::Refused, News { pending, blocked: blocked.clone(), ..News::default() }),
            Ending::Failed(failures) => {
                let failed = failures.iter().map(failed_step).collect();
                (Phase::Failed, News { pending, blocked: self.news.blocked, failed, activity: None })
            }
        };
        let cluster = self.observed.as_ref().map(|observed| cluster(self.desired, observed));
        self.account.write(phase, cluster, news).map(Some)
    }
}

/// Compares this master's keys of Kubernetes with those in its peers' notices.
fn differing_keys(paths: &Paths, cluster: Cluster<'_>) -> Vec<String> {
    let peers = cluster.manifest.voters.iter().filter(|master| cluster.me.is_some_and(|me| me.name != master.name));
    let told = peers.filter_map(|peer| {
        let notice: Notice = serde_json::from_slice(cluster.seen?.etcd.notices.get(&peer.name)?).ok()?;
        Some((&peer.name, notice.kubernetes_keys))
    });
    drift::differing_keys(&keys::digests(paths), told)
}

fn failed_step(failure: &Failure) -> FailedStep {
    FailedStep { step: failure.step.action.to_string(), error: chain(&failure.error) }
}

/// Returns the parts of an observation that status shows.
fn cluster<'a>(desired: &'a Desired, observed: &'a Observed) -> Cluster<'a> {
    let seen = Seen {
        pki: &observed.pki,
        api: observed.api_shown.as_ref(),
        network: &observed.network,
        vrrp: &observed.vrrp.state,
        etcd: &observed.cluster,
        storage: &observed.storage,
    };
    let me = (!desired.is_leaving()).then(|| desired.me());
    Cluster { manifest: desired.manifest(), me, seen: Some(seen) }
}
