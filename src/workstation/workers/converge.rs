//! The work of `apply` and `kubernetes up` on the workers: install, deliver, join, label, remove, and then roll.

use super::roll::Rolled;
use super::{Seen, Workers};
use crate::exit::retry;
use crate::install::{self, Packages};
use crate::recovery_keys;
use crate::remote::plan::workers::entries::{self, Entry};
use crate::remote::plan::workers::roll::{self as plan, Goal};
use crate::remote::plan::workers::{Site, Step, needs_no_node};
use crate::remote::ssh::at_most;
use crate::remote::workers::LOGINS;
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::endpoint;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::node::{Listing, WorkerNode};
use quorate_model::kubernetes::workers::{Call, Invitation, State, Task};
use quorate_model::manifest::host::some_of;
use quorate_model::manifest::worker::Worker;
use std::path::Path;
use std::time::Duration;

/// The time for new Nodes to pull their images and become Ready.
const READY_WITHIN: Duration = Duration::from_secs(5 * 60);

/// The extent of the work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Only deliver, as `apply` without a key does.
    Deliver,
    /// Also join and label.
    Join,
    /// Also remove and roll.
    All,
}

/// The operator's files and consent.
#[derive(Debug, Clone, Copy, Default)]
pub struct Folder<'a> {
    /// The manifest, beside which recovery keys are stored.
    pub manifest: Option<&'a Path>,
    pub packages: Option<&'a Packages>,
    /// The workers of the manifest before. The plan has shown the removal of these, and any other needs `--yes`.
    pub listed_before: &'a [Worker],
    pub accepts_risks: bool,
}

/// The plan for the workers.
#[derive(Debug, Default)]
pub struct Planned {
    pub entries: Vec<Entry>,
    /// True if a worker could not be planned for, or in a dry run, is unfit.
    pub has_failures: bool,
    /// True if each worker is a fit Node, and nothing is left to do.
    pub is_settled: bool,
}

impl<'a> Workers<'a> {
    /// Brings the workers up to date.
    ///
    /// # Errors
    /// One is not; each has been named.
    pub fn converge(&self, scope: Scope, folder: Folder<'_>) -> Result<()> {
        let site = self.site().inspect_err(|_| self.deliver_without_api());
        let site = site
            .context("the masters are done, and the workers need the API; repeat this command")
            .context(Exit::Waiting)?;
        let (mut site, mut seen) = self.admit_all(site, scope, folder)?;
        if scope == Scope::All && site.departed().next().is_some() {
            self.remove_departed(&site, folder);
            // A new worker may have waited for a name or an address.
            (site, seen) = self.admit_all(self.site()?, scope, folder)?;
        }
        if scope == Scope::All
            && site.fleet.is_some()
            && self.roll_for_manifest(&site, &seen, folder.packages)? != Rolled::Nothing
        {
            let left: Vec<_> = self.listed().into_iter().filter(|it| !self.has_failed(it)).collect();
            (site, seen) = (self.site()?, self.observe(&left));
        }
        if scope == Scope::Deliver {
            let mut left = self.entries(&site, &seen, None, &Goal::of(site.manifest))?;
            left.extend(site.removals(&[], true));
            if let Some(left) = Some(entries::lines(&left)).filter(|lines| !lines.is_empty()) {
                quorate_base::not_done!("{}; run 'quorate apply --key KEY'", left.join("; "));
                return self.finish("got what needs no key");
            }
            return self.finish("are up to date");
        }
        self.check_results(&site, &seen);
        self.finish(if site.fleet.is_some() { "are up to date" } else { "are ready for 'quorate kubernetes up'" })
    }

    /// Delivers to each worker that needs no Node for it, so that a removed SSH key stops working there.
    fn deliver_without_api(&self) {
        let site = Site::new(self.manifest(), None);
        at_most(LOGINS, &self.observe(&self.listed()), |Seen { worker, answer }| {
            let deliver = || -> Result<()> {
                let state = answer.clone()?.filter(|state| needs_no_node(worker, state));
                let state = state.context("waits for the API").context(Exit::Waiting)?;
                if site.steps(worker, &state, self.trust_version()?)?.contains(&Step::Deliver) {
                    self.deliver(worker, &state)?;
                    sayln!("{}  has generation {}", worker.name, site.manifest.generation);
                }
                Ok(())
            };
            deliver().unwrap_or_else(|error| self.fail(worker.name.as_str(), error));
        });
    }

    /// Observes the workers, and plans for the manifest as if the masters had it and ran `kubernetes`. It changes nothing.
    /// Each worker that cannot be planned for, or that is unfit although nothing is due, is named.
    pub fn plan(&self, folder: Folder<'_>, is_new: bool, kubernetes: Option<Version>) -> Result<Planned> {
        let (site, seen) = std::thread::scope(|scope| {
            let site = scope.spawn(|| if is_new { Ok(Site::new(self.manifest(), None)) } else { self.site() });
            let seen = self.observe(&self.listed());
            (site.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), seen)
        });
        let mut site = site?;
        if let Some(fleet) = &mut site.fleet {
            fleet.endpoint = endpoint::wanted(site.manifest, &fleet.settings);
            kubernetes.into_iter().for_each(|to| fleet.servers = vec![to]);
        }
        let mut entries = self.entries(&site, &seen, folder.packages, &Goal::of(site.manifest))?;
        entries.extend(site.removals(folder.listed_before, folder.accepts_risks));
        let is_idle = entries::lines(&entries).is_empty();
        if self.masters.is_dry_run && is_idle {
            self.check_results(&site, &seen);
        }
        let is_fit = |it: &Seen<'_>| it.state().is_some_and(|state| site.check_result(it.worker, state).is_ok());
        let has_all =
            site.fleet.is_some() && site.orphans().is_empty() && !seen.is_empty() && self.options.skip.is_empty();
        let has_failures = !super::locked(&self.failures).is_empty();
        Ok(Planned { entries, has_failures, is_settled: is_idle && has_all && seen.iter().all(is_fit) })
    }

    fn check_results(&self, site: &Site<'_>, seen: &[Seen<'_>]) {
        for Seen { worker, answer } in seen {
            match answer {
                Ok(Some(state)) => {
                    site.check_result(worker, state).unwrap_or_else(|error| self.fail(worker.name.as_str(), error))
                }
                Ok(None) => self.fail(worker.name.as_str(), anyhow!("it lacks quorate").context(Exit::Waiting)),
                Err(error) => self.fail(worker.name.as_str(), error.clone()),
            }
        }
    }

    pub(super) fn entries(
        &self,
        site: &Site<'_>,
        seen: &[Seen<'_>],
        packages: Option<&Packages>,
        goal: &Goal,
    ) -> Result<Vec<Entry>> {
        let trust = self.trust_version()?;
        let entry = |Seen { worker, answer }: &Seen<'_>| -> Result<Entry> {
            let state = answer.as_ref().map_err(Clone::clone)?.as_ref();
            Ok(site.entry(worker, state, self.plan_packages(packages, site, worker, state)?, trust, goal)?)
        };
        let entries = at_most(LOGINS, seen, |it| entry(it).map_err(|error| self.fail(it.worker.name.as_str(), error)));
        Ok(entries.into_iter().flatten().collect())
    }

    /// Takes the steps that need no drain, and returns the state after them.
    fn admit_all(&self, mut site: Site<'a>, scope: Scope, folder: Folder<'_>) -> Result<(Site<'a>, Vec<Seen<'a>>)> {
        let (trust, before) = (self.trust_version()?, self.observe(&self.listed()));
        let results = at_most(LOGINS, &before, |seen| match self.has_failed(seen.worker) {
            true => None,
            false => self
                .admit(&site, seen, trust, scope, folder)
                .map_err(|error| self.fail(seen.worker.name.as_str(), error))
                .ok(),
        });
        let has_joined = results.iter().flatten().any(|(_, has_joined)| *has_joined);
        let after = |(seen, result): (Seen<'a>, Option<(State, bool)>)| match result {
            Some((state, _)) => Seen { answer: Ok(Some(state)), ..seen },
            None => seen,
        };
        let seen: Vec<_> = before.into_iter().zip(results).map(after).collect();
        if folder.manifest.is_some() {
            self.write_seed(&site, &seen);
        }
        if has_joined {
            site = self.site()?;
        }
        if scope > Scope::Deliver && self.mark(&site, &seen)? {
            site = self.site()?;
        }
        Ok((site, seen))
    }

    /// Returns the worker's new state, and whether it has got a Node.
    fn admit(
        &self,
        site: &Site<'_>,
        seen: &Seen<'_>,
        trust: u64,
        scope: Scope,
        folder: Folder<'_>,
    ) -> Result<(State, bool)> {
        let (worker, name) = (seen.worker, &seen.worker.name);
        let mut known = seen.answer.clone()?;
        known.iter().try_for_each(|state| site.admit(worker, state))?;
        let jobs = self.plan_packages(folder.packages, site, worker, known.as_ref())?;
        if let Some(firewall) = &jobs.firewall {
            install::open_firewall(site.manifest, &self.to(worker), firewall)?;
        }
        if let Some((options, job)) = folder.packages.zip(jobs.at_once) {
            sayln!("{name}  {}", if job.packages.is_empty() { "start quorate" } else { "install packages" });
            self.install(options, worker, &job)?;
            known = None;
        }
        let (mut state, mut has_joined) = (known.map_or_else(|| self.task(worker, Task::Survey), Ok)?, false);
        let steps = site.steps(worker, &state, trust)?;
        let rejoins = site.rejoins(worker, &state, &steps);
        let note_rejoin = || if rejoins { self.task(worker, Task::NoteRejoin).map(drop) } else { Ok(()) };
        for step in steps {
            match (step, folder.manifest, &site.fleet) {
                (Step::Deliver, ..) => {
                    state = self.deliver(worker, &state)?;
                    sayln!("{name}  has generation {}", site.manifest.generation);
                }
                _ if scope == Scope::Deliver => {}
                (Step::RecoveryKey, Some(manifest), _) => recovery_keys::save(manifest, &self.to(worker))?,
                (Step::Join, _, Some(fleet)) => {
                    site.check_join(worker, &state)?;
                    sayln!("{name}  {step}");
                    note_rejoin()?;
                    let invitation: Invitation = self.call(Call::Invite)?;
                    let joined = self.task(worker, Task::Join(invitation.clone(), fleet.settings.clone()));
                    if let Err(error) = self.call::<()>(Call::Withdraw(invitation.id)) {
                        warnln!("warning: the token for {name} stays valid for ten minutes: {error:#}");
                    }
                    (state, has_joined) = (joined?, true);
                }
                (Step::Reconnect, _, Some(fleet)) => {
                    sayln!("{name}  {step}");
                    note_rejoin()?;
                    state = self.task(worker, Task::Reconnect { endpoint: fleet.endpoint.clone() })?;
                    has_joined = true;
                }
                _ => {}
            }
        }
        if let Some(own) = state.membership.as_ref().filter(|_| has_joined) {
            self.await_node(worker, &own.node, site.has_network(), self.masters.wait.min(READY_WITHIN))
                .unwrap_or_else(|error| self.fail(name.as_str(), error));
        }
        Ok((state, has_joined))
    }

    /// Waits until the Node exists, and with `is_ready` until it takes pods.
    fn await_node(&self, worker: &Worker, node: &str, is_ready: bool, limit: Duration) -> Result<()> {
        let name = &worker.name;
        retry(limit, || {
            let found =
                self.call::<Option<WorkerNode>>(Call::Node(node.into()))?.filter(|it| it.takes_pods() || !is_ready);
            found.map(drop).with_context(|| format!("{name}  is not Ready yet")).context(Exit::Waiting)
        })
    }

    /// Checks new Nodes, and gives all their labels and taints. Returns whether any needed that.
    fn mark(&self, site: &Site<'_>, seen: &[Seen<'_>]) -> Result<bool> {
        let unmarked: Vec<_> =
            seen.iter().filter_map(|it| Some((it.worker, site.unmarked(it.worker, it.state())?))).collect();
        let start = now();
        let left = || self.masters.wait.min(READY_WITHIN).saturating_sub(now().duration_since(start).unsigned_abs());
        let verify = |worker: &Worker, node: &str| {
            self.await_node(worker, node, site.has_network(), left())?;
            retry(left(), || self.call::<()>(Call::Reach(node.into()))).context(
                "'kubectl logs' would fail; admit the masters at its port 10250, or if they use a proxy, run 'quorate kubernetes configure'",
            )
        };
        let listings = at_most(LOGINS, &unmarked, |(worker, (node, wanted))| {
            let verified = node.listing.as_ref().is_some_and(|it| it.verified)
                || (!self.has_failed(worker)
                    && verify(worker, &node.name).map_err(|error| self.fail(worker.name.as_str(), error)).is_ok()
                    && site.has_network());
            let listing = Listing { verified, ..wanted.clone() };
            node.patch(&listing).map(|_| (node.name.clone(), listing))
        });
        let listings: Vec<_> = listings.into_iter().flatten().collect();
        if !listings.is_empty() {
            sayln!("{}  set the labels and taints", some_of(listings.iter().map(|(_, it)| &it.name)));
            retry(self.masters.wait, || self.call::<()>(Call::Mark(site.manifest.generation, listings.clone())))?;
        }
        Ok(!unmarked.is_empty())
    }

    /// Writes the workers' seed, if a new one with the image may be waiting for it.
    fn write_seed(&self, site: &Site<'_>, seen: &[Seen<'_>]) {
        let is_new = |it: &&Seen<'_>| {
            it.answer.is_err() && it.worker.network.is_some() && site.node_of(it.worker, None).is_none()
        };
        let names: Vec<_> = seen.iter().filter(is_new).map(|it| &it.worker.name).collect();
        if !names.is_empty() {
            match self.seed() {
                Ok(()) => sayln!("boot {} with that seed", some_of(names)),
                Err(error) => quorate_base::not_done!("cannot write the workers' seed: {error:#}"),
            }
        }
    }

    /// Rolls the workers for all that the manifest and the packages ask for.
    fn roll_for_manifest(&self, site: &Site<'_>, seen: &[Seen<'_>], packages: Option<&Packages>) -> Result<Rolled> {
        let mut goal = Goal { networks: true, kubelets: true, ..Goal::default() };
        let states = || seen.iter().filter_map(|it| Some((it.worker, it.state()?)));
        let mut has_failed = false;
        for (worker, state) in states() {
            has_failed |= plan::check_trials(site, worker, state)
                .map_err(|error| self.fail(worker.name.as_str(), error))
                .is_err();
        }
        if has_failed {
            sayln!("no other worker is rebooted meanwhile");
            return self.roll(site, seen, &Goal::default(), None);
        }
        let behind: Vec<_> =
            states().filter(|(it, state)| plan::newer_image(site, state).is_some() && !self.has_failed(it)).collect();
        if let Some(image) = site.manifest.image.as_ref().filter(|_| !behind.is_empty()) {
            match self.await_masters(image) {
                Ok(()) => goal.image = Some(image.version.clone()),
                Err(error) => {
                    warnln!("{}", crate::exit::without_class(&error));
                    let exit = crate::exit::of(&error);
                    super::locked(&self.failures).extend(behind.iter().map(|(it, _)| (it.name.to_string(), exit)));
                }
            }
        }
        self.roll(site, seen, &goal, packages)
    }
}
