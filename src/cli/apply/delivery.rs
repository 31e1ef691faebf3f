//! Checks a signed manifest on every master, then delivers it and follows each until it has converged.

use super::Change;
use crate::cli::Exit;
use crate::cli::signed::{Signed, Stale};
use crate::ident::Digest;
use crate::manifest::Manifest;
use crate::pki::ledger::issuer;
use crate::remote::Delivery;
use crate::remote::cluster::Cluster;
use crate::remote::plan::{ca, removed};
use crate::remote::poll::{Poll, poll};
use crate::remote::progress::{Progress, progress};
use crate::remote::ssh::{Connection, together};
use anyhow::{Context, Result, anyhow};
use quorate_base::{sayln, warnln};
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(2);
/// A master that is stuck for longer than a period of its timer has tried again in vain.
const STUCK_FOR: Duration = Duration::from_secs(45);
/// A claim has to last until the masters have accepted the manifest. From then on, they refuse its rivals themselves.
const CLAIM: Duration = Duration::from_secs(120);

/// The hosts that get a manifest.
pub(super) struct Targets<'a> {
    change: &'a Change,
    cluster: &'a Cluster,
    signed: &'a Signed,
    masters: Vec<Target>,
}

struct Target {
    connection: Connection,
    moved: Option<Connection>,
    delivery: Delivery,
}

/// Refuses a change of the CA that would stop etcd, unless the operator accepts that.
pub(super) fn guard_ca(change: &Change, manifest: &Manifest, offered: Option<Digest>, cluster: &Cluster) -> Result<()> {
    if !ca::costs_quorum(manifest, offered, cluster) {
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

impl<'a> Targets<'a> {
    /// Returns the masters that answer, each with its bundle.
    pub(super) fn new(change: &'a Change, cluster: &'a Cluster, signed: &'a Signed) -> Result<Self> {
        guard_ca(change, &signed.manifest, None, cluster)?;
        let mut masters = Vec::new();
        for host in cluster.hosts.iter().filter(|host| host.answer.is_ok()) {
            let bundle = signed.bundle(&change.pki, &host.master, Stale::Warn)?;
            let delivery = Delivery { master: Some(host.master.name.clone()), bundle, ..without_master(signed) };
            masters.push(Target { connection: host.connection.clone(), moved: host.moved.clone(), delivery });
        }
        if signed.manifest.ca.is_none() {
            let offered = masters.iter().find_map(|target| issuer(target.delivery.bundle.as_ref()?));
            guard_ca(change, &signed.manifest, offered.map(|ca| ca.fingerprint()), cluster)?;
        }
        Ok(Self { change, cluster, signed, masters })
    }

    /// Has each master judge the manifest. Returns the former masters that would take it too, to leave the cluster.
    pub(super) fn check(&self) -> Result<Vec<Connection>> {
        self.masters.iter().try_for_each(|target| target.connection.check(&target.delivery))?;
        let former = self.cluster.oldest().into_iter().flat_map(|before| removed(before, &self.signed.manifest));
        let former = former.filter(|was| !self.change.skip.contains(&was.name));
        let former = former.filter(|was| self.cluster.hosts.iter().all(|host| host.connection.address != was.address));
        let answers = |was: &Connection| {
            let checked = was.check(&without_master(self.signed));
            checked.inspect_err(|error| warnln!("quorate: going on without the former master {error}")).is_ok()
        };
        Ok(former.map(|was| self.change.login.to(was)).filter(answers).collect())
    }

    /// Claims and checks all masters, runs `commit`, delivers, and waits until they have converged.
    pub(super) fn deliver(&self, commit: impl FnOnce() -> Result<()>) -> Result<()> {
        let manifest = &self.signed.manifest;
        let prepared = self.claim().and_then(|()| self.check()).and_then(|former| commit().map(|()| former));
        let former = prepared.inspect_err(|_| {
            let _or_they_expire = together(&self.masters, |target| target.connection.claim(manifest, Duration::ZERO));
            warnln!("quorate: nothing was delivered");
        })?;
        let leaves = |connection| Target { connection, moved: None, delivery: without_master(self.signed) };
        let former: Vec<_> = former.into_iter().map(leaves).collect();
        // All at once: the first master to get a network change may leave the network.
        let all: Vec<_> = self.masters.iter().chain(&former).collect();
        let exits = together(&all, |target| target.follow(manifest, self.change.wait));
        let (generation, digest) = (manifest.generation, manifest.digest.short());
        if let Some(exit) = [Exit::Reverted, Exit::Failed, Exit::Waiting].into_iter().find(|exit| exits.contains(exit))
        {
            let unfinished =
                anyhow!("not every master has converged on generation {generation}; see 'quorate status --all'");
            return Err(unfinished).context(exit);
        }
        // A master publishes its generation at the end of a run and reads the others' in the next. Without these two
        // rounds, status would lag until the timers have fired.
        for target in self.masters.iter().chain(&self.masters) {
            let _or_by_its_timer = target.moved.as_ref().unwrap_or(&target.connection).reconcile();
        }
        let (count, all) = (self.masters.len(), manifest.masters.len());
        sayln!("generation {generation} ({digest}) is in force on {count} of {all} masters");
        Ok(())
    }

    /// Lets only one of two operators go on. Both claim in the order of the addresses, so the first claim decides.
    fn claim(&self) -> Result<()> {
        let mut masters: Vec<_> = self.masters.iter().map(|target| &target.connection).collect();
        masters.sort_by_key(|master| master.address);
        for master in masters {
            let (name, manifest) = (&master.name, &self.signed.manifest);
            let claimed = master.claim(manifest, CLAIM)?;
            let found = master.in_force()?.map(|found| found.manifest);
            let found =
                found.filter(|found| found.cluster_id == manifest.cluster_id && found.digest != manifest.digest);
            let lost = match (found.filter(|found| self.cluster.holders(found) == 0), claimed) {
                (Some(found), _) => anyhow!(
                    "another administrator has just applied generation {}; repeat this command to see the difference",
                    found.generation
                ),
                (None, Some(seconds)) => anyhow!(
                    "another administrator is delivering a manifest to {name}; repeat this command in {seconds} s, or as \
                     soon as theirs has ended"
                ),
                (None, None) => continue,
            };
            return Err(lost).context(Exit::Refused);
        }
        Ok(())
    }
}

fn without_master(signed: &Signed) -> Delivery {
    Delivery { master: None, manifest: signed.text.clone(), signature: signed.signature.clone(), bundle: None }
}

impl Target {
    fn follow(&self, manifest: &Manifest, wait: Duration) -> Exit {
        let name = &self.connection.name;
        let delivered = match self.connection.deliver(&self.delivery) {
            Ok(at) => at,
            Err(error) => {
                warnln!("quorate: {error}; repeat this command");
                return Exit::Failed;
            }
        };
        if self.delivery.master.is_none() {
            sayln!("{name}  delivered; this master leaves the cluster");
            return Exit::Fine;
        }
        let mut last_moved = Duration::ZERO;
        let ask = |elapsed: Duration| {
            let moved = self.moved.as_ref().and_then(|moved| moved.status().ok());
            let (state, line) = match moved.map_or_else(|| self.connection.status(), Ok) {
                Ok(report) => progress(&report.summary, manifest, delivered),
                Err(error) => (Progress::Pending, format!("no answer from {error}")),
            };
            if state == Progress::Pending {
                last_moved = elapsed;
            }
            let exit = match state {
                Progress::Converged => Exit::Fine,
                Progress::Reverted => Exit::Reverted,
                Progress::Stuck if elapsed.saturating_sub(last_moved) >= STUCK_FOR => Exit::Failed,
                Progress::Stuck | Progress::Pending => return Poll::Pending(line, Exit::Waiting),
            };
            sayln!("{name}  {line}");
            Poll::Ready(exit)
        };
        poll(wait, PAUSE, |line| sayln!("{name}  {line}"), ask)
    }
}
