//! Checks a signed manifest on every master, then delivers it and follows each until it has converged.

use super::fence::Fence;
use crate::apply::Change;
use crate::exit::retry;
use crate::progress::Wait;
use crate::remote::cluster::{Cluster, Host};
use crate::remote::plan::ca;
use crate::remote::poll::{Poll, poll};
use crate::remote::progress::{Progress, Watch, progress, runs};
use crate::remote::ssh::{Connection, in_parallel};
use crate::remote::standstill::Standstill;
use crate::signed::Signed;
use anyhow::{Context, Result, anyhow};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::manifest::Manifest;
use quorate_model::pki::history::History;
use quorate_model::protocol::Delivery;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(1);
/// A claim has to last until the masters have accepted the manifest. From then on, they refuse its rivals themselves.
const CLAIM: Duration = Duration::from_secs(120);

/// The `node.pem` of each master that gets one.
pub(super) type Bundles = BTreeMap<NodeName, String>;

/// The right to deliver a manifest that all hosts would accept. Dropped unused, it lets other operators go on.
pub(super) struct Claim {
    manifest: Manifest,
    masters: Vec<Target>,
    former: Vec<Target>,
    /// True when the operator skips a master, or replaces one that does not answer.
    lacks_master: bool,
}

/// The steps of a run that come after a delivery.
#[derive(Clone, Copy, Default)]
pub(super) struct Later {
    /// One starts an API server, for which the last server's member may be waiting.
    pub server_follows: bool,
    pub seal_follows: bool,
}

struct Target {
    connection: Connection,
    moved: Option<Connection>,
    delivery: Delivery,
}

/// Refuses a change of the CA that would stop etcd, unless the operator accepts that.
pub(super) fn guard_ca(change: &Change, manifest: &Manifest, cluster: &Cluster) -> Result<()> {
    if !ca::costs_quorum(manifest, cluster) {
        return Ok(());
    }
    if change.accepts.ca_outage {
        warnln!("warning: etcd has no quorum until you run 'systemctl restart --no-block quorate-etcd' on each master");
        return Ok(());
    }
    let used = ca::installed(cluster).next().map(|ca| ca.fingerprint().to_string()).unwrap_or_default();
    Err(anyhow!(
        "the masters would change to a CA that their running etcd does not accept, and lose the quorum; set 'spec.pki.ca' \
         back to \"sha256:{used}\" and run 'quorate pki replace' (see 'quorate help trust'), or add --accept-ca-outage"
    ))
    .context(Exit::Refused)
}

/// Returns the masters that answer.
fn targets(cluster: &Cluster, signed: &Signed) -> Vec<Target> {
    let target = |host: &Host| {
        let delivery = Delivery { master: Some(host.master.name.clone()), ..without_master(signed) };
        Target { connection: host.connection.clone(), moved: host.moved.clone(), delivery }
    };
    cluster.hosts.iter().filter(|host| host.answer.is_ok()).map(target).collect()
}

/// Has each master judge the manifest. Returns the former masters that would take it too, to leave the cluster.
pub(super) fn check(cluster: &Cluster, signed: &Signed) -> Result<Vec<Connection>> {
    in_parallel(&targets(cluster, signed), |it| it.connection.check(&it.delivery)).into_iter().try_for_each(|it| it)?;
    let accepts = |was: &&Host| {
        let check = |_| was.connection.check(&without_master(signed)).map_err(|error| error.to_string());
        let checked = was.answer.as_ref().map_err(String::clone).and_then(check);
        checked.inspect_err(|error| warnln!("quorate: going on without the former master {error}")).is_ok()
    };
    Ok(cluster.former.iter().filter(accepts).map(|was| was.connection.clone()).collect())
}

/// Gives each master the part of `history` that it lacks. One with a full disk does not stop the change.
pub(super) fn record(cluster: &Cluster, history: &History) -> Result<()> {
    let results = in_parallel(&cluster.hosts, |host| {
        let missing = history.missing_from(&host.answer.as_ref().ok()?.keys.history);
        Some(missing.map_or(Ok(()), |lines| host.connection.record(&lines)))
    });
    let results = results.into_iter().flatten().inspect(|result| {
        result.as_ref().err().iter().for_each(|error| warnln!("warning: cannot store the history on {error}"));
    });
    results.reduce(|one, other| one.or(other)).transpose().map(drop).context(Exit::Failed)
}

impl Drop for Claim {
    fn drop(&mut self) {
        if !self.masters.is_empty() {
            let _or_they_expire = in_parallel(&self.masters, |it| it.connection.claim(&self.manifest, Duration::ZERO));
            warnln!("quorate: nothing was delivered");
        }
    }
}

impl Claim {
    /// Checks and claims all masters.
    pub(super) fn take(cluster: &Cluster, signed: &Signed) -> Result<Self> {
        // The check comes first, so that an interruption of it leaves no claim. A rival explains a refusal better.
        let checked = check(cluster, signed);
        let answering = cluster.in_force().count() + cluster.former.iter().filter(|was| was.answer.is_ok()).count();
        let lacks_master =
            answering < signed.manifest.voters.len() || cluster.former.iter().any(|was| was.answer.is_err());
        let mut claim = Self {
            manifest: signed.manifest.clone(),
            masters: targets(cluster, signed),
            former: Vec::new(),
            lacks_master,
        };
        claim.exclude_rivals(cluster)?;
        let leaves = |connection| Target { connection, moved: None, delivery: without_master(signed) };
        claim.former = checked?.into_iter().map(leaves).collect();
        Ok(claim)
    }

    /// Delivers, and waits until the masters have converged. Returns true if their members cannot restart yet.
    pub(super) fn deliver(
        mut self,
        change: &Change,
        bundles: &Bundles,
        Later { server_follows, seal_follows }: Later,
        fence: Option<&Fence>,
    ) -> Result<bool> {
        let (manifest, mut masters) = (&self.manifest, std::mem::take(&mut self.masters));
        for Target { delivery, .. } in &mut masters {
            delivery.bundle = delivery.master.as_ref().and_then(|name| bundles.get(name)).cloned();
        }
        // All at once: the first master to get a network change may leave the network.
        let all: Vec<_> = masters.iter().chain(&self.former).collect();
        let delivered: Vec<_> = all.iter().zip(in_parallel(&all, |target| target.deliver())).collect();
        if let Some(fence) = fence {
            let at = delivered.iter().filter_map(|(_, at)| *at).min().unwrap_or(Timestamp::MIN);
            fence.attend(manifest, at, change.wait)?;
        }
        let follow = |is_full: Option<&AtomicBool>| {
            let refusing = masters.iter().map(|it| (it.connection.name.clone(), AtomicBool::new(false))).collect();
            in_parallel(&delivered, |(target, at)| {
                at.map_or(Exit::Failed, |at| target.follow(manifest, change, at, server_follows, is_full, &refusing))
            })
        };
        let is_full = AtomicBool::new(false);
        let mut exits = follow(Some(&is_full));
        if is_full.into_inner() {
            raise_quota(&all, change, self.lacks_master)?;
            exits = follow(None);
        }
        let generation = manifest.generation;
        if let Some(exit) = [Exit::Reverted, Exit::Failed, Exit::Waiting].into_iter().find(|exit| exits.contains(exit))
        {
            let why = anyhow!("not every master has converged on generation {generation}; see 'quorate status --all'");
            return Err(why).context(exit);
        }
        // A master publishes its generation at the end of a run and reads the others' in the next. Without these two
        // rounds, status would lag until the timers have fired.
        let awaits_restart = exits.contains(&Exit::Pending);
        for _ in (0..2).filter(|_| !awaits_restart && !seal_follows) {
            let _or_by_timer = in_parallel(&masters, |it| it.moved.as_ref().unwrap_or(&it.connection).reconcile());
        }
        report(manifest, masters.len());
        Ok(awaits_restart)
    }

    /// Returns the former masters that take the manifest, to leave the cluster.
    pub(super) fn former(&self) -> impl Iterator<Item = Connection> {
        self.former.iter().map(|target| target.connection.clone())
    }

    /// Lets only one of two operators go on. Both claim in the order of the addresses, so the first claim decides.
    fn exclude_rivals(&self, cluster: &Cluster) -> Result<()> {
        let mut masters: Vec<_> = self.masters.iter().map(|target| &target.connection).collect();
        masters.sort_by_key(|master| master.address);
        for master in masters {
            let (name, manifest) = (&master.name, &self.manifest);
            let claimed = master.claim(manifest, CLAIM)?;
            let found = master.in_force()?.map(|found| found.manifest);
            let found =
                found.filter(|found| found.cluster_id == manifest.cluster_id && found.digest != manifest.digest);
            let lost = match (found.filter(|found| cluster.holders(found) == 0), claimed) {
                (Some(found), _) => anyhow!(
                    "another administrator has just applied generation {}; repeat this command to see the difference",
                    found.generation
                ),
                (None, Some(seconds)) => anyhow!(
                    "another administrator is delivering a manifest to {name}, or a run with another manifest was \
                     interrupted; repeat this command in {seconds} s"
                ),
                (None, None) => continue,
            };
            return Err(lost).context(Exit::Refused);
        }
        Ok(())
    }
}

/// Says that `count` masters have converged on `manifest`.
pub(super) fn report(Manifest { generation, digest, voters, .. }: &Manifest, count: usize) {
    sayln!("generation {generation} ({}) is in force on {count} of {} masters", digest.short(), voters.len());
}

/// Restarts the members of a full database one at a time, and stops at the first that does not come back.
fn raise_quota(all: &[&Target], change: &Change, lacks_master: bool) -> Result<()> {
    for Target { connection, .. } in all.iter().copied().filter(|target| target.delivery.master.is_some()) {
        let is_member = connection.status()?.summary.is_member();
        if is_member && retry(change.wait, || Ok(connection.raise_quota(lacks_master)?))? {
            sayln!("{}  restarted etcd with the raised quota", connection.name);
        }
    }
    Ok(())
}

pub(super) fn without_master(signed: &Signed) -> Delivery {
    let (manifest, signature) = (signed.text.clone(), signed.signature.clone());
    Delivery { master: None, manifest, signature, bundle: None, signers: None }
}

impl Target {
    /// Returns the master's time of the delivery.
    fn deliver(&self) -> Option<Timestamp> {
        let delivered = self.connection.deliver(&self.delivery);
        let at = delivered.inspect_err(|error| warnln!("quorate: {error}; repeat this command")).ok()?;
        if self.delivery.master.is_none() {
            sayln!("{}  delivered; this master leaves the cluster", self.connection.name);
        }
        Some(at)
    }

    /// Returns `Pending` if only a restart is left, which waits for a skipped master or a later step. It ends early once
    /// any master has set `is_full`, which means that it needs [`raise_quota`], and once all masters are `refusing`.
    fn follow(
        &self,
        manifest: &Manifest,
        change: &Change,
        delivered: Timestamp,
        server_follows: bool,
        is_full: Option<&AtomicBool>,
        refusing: &BTreeMap<NodeName, AtomicBool>,
    ) -> Exit {
        let name = &self.connection.name;
        if self.delivery.master.is_none() {
            return Exit::Fine;
        }
        let mut watch = Watch::default();
        let mut standstill = Standstill::default();
        let ask = |elapsed: Duration| {
            let moved = self.moved.as_ref().and_then(|moved| moved.status().ok());
            let report = moved.map_or_else(|| self.connection.status(), Ok);
            let current = report.as_ref().ok().filter(|it| runs(&it.summary, manifest));
            if let Some((is_full, report)) = is_full.zip(current) {
                is_full.fetch_or(report.summary.is_blocked_by(Code::QuotaNeedsRestart), Ordering::Relaxed);
                if is_full.load(Ordering::Relaxed) {
                    return Poll::Ready(Exit::Waiting);
                }
            }
            let is_held_up = current.is_some_and(|it| it.summary.restarts_after(&change.skip, server_follows));
            let refusal = standstill.observe(report.as_ref().ok(), manifest, delivered, elapsed);
            refusing[name].store(refusal.is_some(), Ordering::Relaxed);
            let all_refuse = refusing.values().all(|it| it.load(Ordering::Relaxed));
            let (state, mut line) = match report {
                Ok(report) => progress(&report.summary, manifest, delivered),
                Err(error) => (Progress::Pending, format!("no answer from {error}")),
            };
            let exit = match (watch.verdict(state, is_held_up, elapsed), refusal.filter(|_| all_refuse)) {
                (Some(exit), _) => exit,
                (None, Some(refusal)) => {
                    line = refusal;
                    Exit::Failed
                }
                (None, None) => return Poll::Pending(line, Exit::Waiting),
            };
            refusing[name].store(exit == Exit::Failed, Ordering::Relaxed);
            sayln!("{name}  {line}");
            Poll::Ready(exit)
        };
        let mut wait = Wait::default();
        poll(change.wait, PAUSE, |line| wait.say(&format!("{name}  {line}")), ask)
    }
}
