//! Takes workers out of service and back: claim, drain, change, reboot, wait for Ready, uncordon.
//!
//! Each move follows from the claim and from observation, so any later command carries an interrupted one on.

use super::{Seen, Workers, locked};
use crate::bail_as;
use crate::exit::{self, retry};
use crate::install::Packages;
use crate::kubernetes::with_exit_code;
use crate::remote::plan::workers::Site;
use crate::remote::plan::workers::roll::{self as plan, Goal, Move, Reason};
use crate::remote::ssh::at_most;
use crate::remote::workers::LOGINS;
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::Step;
use quorate_model::kubernetes::workers::claims::Claim;
use quorate_model::kubernetes::workers::node::WorkerNode;
use quorate_model::kubernetes::workers::{Call, HostSettings, State, Task};
use quorate_model::manifest::host::some_of;
use quorate_model::manifest::image::Image;
use quorate_model::manifest::worker::Worker;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// The end of a roll.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Rolled {
    Nothing,
    All,
    Stopped,
}

/// One worker's turn.
struct Turn<'a> {
    site: &'a Site<'a>,
    worker: &'a Worker,
    node: &'a str,
    packages: Option<&'a Packages>,
}

impl Workers<'_> {
    /// Finishes each claimed worker, and reboots those that `goal` or the `packages` need.
    pub(super) fn roll(
        &self,
        site: &Site<'_>,
        seen: &[Seen<'_>],
        goal: &Goal,
        packages: Option<&Packages>,
    ) -> Result<Rolled> {
        let Some(fleet) = &site.fleet else { return Ok(Rolled::Nothing) };
        for node in site.orphans() {
            self.take(site, node, None)?.map_or(Ok(()), |_| self.release(node, true))?;
        }
        let due = at_most(LOGINS, seen, |it| {
            let (worker, node) = (it.worker, site.node_of(it.worker, it.state())?);
            let turn = Turn { site, worker, node: &node.name, packages };
            let reason =
                |state| self.reason(&turn, goal, node, state).map_err(|error| self.fail(worker.name.as_str(), error));
            let claim = fleet.claims.out.get(&node.name);
            let is_due = claim.is_some() || (!self.has_failed(worker) && reason(it.state()?).ok()?.is_some());
            is_due.then_some((turn, claim))
        });
        let mut due: Vec<_> = due.into_iter().flatten().collect();
        due.sort_by_key(|(_, claim)| claim.is_none());
        let (has_stopped, done) = (AtomicBool::new(false), AtomicUsize::new(0));
        let left = at_most(self.limit(), &due, |(turn, claim)| {
            let (name, start) = (&turn.worker.name, now());
            if has_stopped.load(Ordering::Relaxed) {
                return Some(name.to_string());
            }
            match self.update(turn, goal, *claim) {
                Ok(true) => {
                    let (count, took) =
                        (done.fetch_add(1, Ordering::Relaxed) + 1, now().duration_since(start).as_secs());
                    sayln!("{name}  is back after {took} s ({count} of {})", due.len());
                }
                Ok(false) => {}
                Err(error) => {
                    has_stopped.store(true, Ordering::Relaxed);
                    locked(&self.failures).remove(name.as_str());
                    self.fail(name.as_str(), error);
                }
            }
            None
        });
        let left: Vec<_> = left.into_iter().flatten().collect();
        if !left.is_empty() {
            warnln!("the roll has stopped before {}", some_of(&left));
            locked(&self.failures).extend(left.into_iter().map(|name| (name, Exit::Waiting)));
        }
        Ok(match has_stopped.into_inner() {
            true => Rolled::Stopped,
            false if due.is_empty() => Rolled::Nothing,
            false => Rolled::All,
        })
    }

    /// Waits until the masters have proved `image`.
    pub(super) fn await_masters(&self, image: &Image) -> Result<()> {
        check_window(image)?;
        let masters = self.manifest().voters.iter().filter(|it| !self.masters.skip.contains(&it.name));
        // Beside a skipped master, the others do not reboot.
        let wait = if self.masters.skip.is_empty() { self.masters.wait } else { Duration::ZERO };
        retry(wait, || {
            masters.clone().try_for_each(|master| {
                let status = self.masters.to(&master.name)?.status();
                let status = status.context("the workers wait for the masters").context(Exit::Waiting)?;
                plan::check_master(master.name.as_str(), &status.summary, &image.version)
                    .map_err(|it| with_exit_code(it.into()))
            })
        })
    }

    fn reason(&self, turn: &Turn<'_>, goal: &Goal, node: &WorkerNode, state: &State) -> Result<Option<Reason>> {
        let jobs = self.plan_packages(turn.packages, turn.site, turn.worker, Some(state))?;
        Ok(goal.reason(turn.site, turn.worker, node, state, jobs.when_drained.is_some()))
    }

    /// Finishes the worker's `claim`, and reboots it if that is still due. Returns false if it has not rebooted.
    fn update(&self, turn: &Turn<'_>, goal: &Goal, claim: Option<&Claim>) -> Result<bool> {
        let Turn { site, worker, .. } = *turn;
        let name = &worker.name;
        let mut is_back = true;
        if let Some(claim) = claim {
            sayln!("{name}  has been out of service since {:.0}", claim.since);
            if plan::is_given_up(claim, now()) {
                self.task(worker, Task::Survey).with_context(|| format!("to go on without it, add '--skip {name}'"))?;
            }
            let held = self.take(site, turn.node, None)?;
            if goal.abandons(turn.node, claim, held.as_ref(), self.task(worker, Task::Survey).ok().as_ref()) {
                is_back = false;
                self.release(turn.node, true)?;
                sayln!("{name}  takes pods again, and has not rebooted; for that, run 'quorate reboot --on {name}'");
            } else {
                self.cycle(turn, None)?;
            }
            locked(&self.failures).remove(name.as_str());
        }
        // Hours may have passed since the plan.
        let look = || -> Result<_> {
            let mut state = self.task(worker, Task::Survey)?;
            if goal.networks && !site.is_current(&state) && !site.moves_network(worker, &state) {
                state = self.deliver(worker, &state)?;
            }
            let node: Option<WorkerNode> = self.call(Call::Node(turn.node.into()))?;
            Ok((self.reason(turn, goal, &node.context("its node was deleted")?, &state)?, state))
        };
        let Ok((reason, state)) = look().map_err(|error| self.fail(name.as_str(), error)) else { return Ok(false) };
        let Some(reason) = reason else { return Ok(is_back) };
        if self.options.approved.as_ref().is_some_and(|all| all.iter().all(|it| it != name.as_str())) {
            bail_as!(Refused, "has to reboot {reason}, which the plan did not show; repeat this command");
        }
        plan::check_trials(site, worker, &state)
            .or_else(|error| if reason == Reason::Request { Ok(()) } else { Err(error) })?;
        let image = if let Reason::Image(version) = &reason { Some(version.clone()) } else { None };
        site.manifest.image.iter().filter(|_| image.is_some()).try_for_each(check_window)?;
        sayln!("{name}  reboots {reason}");
        let claim =
            Claim { boot: state.boot.clone(), image, is_requested: reason == Reason::Request, ..Claim::default() };
        if site.is_current(&state) {
            self.prepare(turn, &claim, state)?;
        }
        self.cycle(turn, Some(claim))?;
        match look()?.0 {
            None => Ok(true),
            Some(reason) => Err(anyhow!("it still has to reboot {reason}").context(Exit::Waiting)),
        }
    }

    /// Does all that can be done while pods run. It can be repeated.
    fn prepare(&self, turn: &Turn<'_>, claim: &Claim, mut state: State) -> Result<()> {
        let Turn { site, worker, .. } = *turn;
        if claim.image.is_some() && plan::newer_image(site, &state) == claim.image.as_ref() {
            state = self.task(worker, Task::Stage)?;
        }
        if let Some((options, job)) =
            turn.packages.zip(self.plan_packages(turn.packages, site, worker, Some(&state))?.when_drained)
        {
            self.upload(options, worker, &job)?;
        }
        let staged =
            state.image.as_ref().filter(|_| plan::newer_image(site, &state).is_some()).and_then(|it| it.kubelet);
        let Some((next, fleet)) = staged.or(state.kubelet).zip(site.fleet.as_ref()) else { return Ok(()) };
        let running = fleet.nodes.get(turn.node).and_then(|node| node.kubelet);
        plan::upgrade_before(next, running, &state, &fleet.servers)?
            .map_or(Ok(()), |to| self.upgrade_node(worker, &state, to, fleet))
    }

    /// Takes a `new` claim or carries the present one on, until the worker is back in service.
    fn cycle(&self, turn: &Turn<'_>, new: Option<Claim>) -> Result<()> {
        let Turn { site, worker, node, .. } = *turn;
        let name = &worker.name;
        if self.take(site, node, new.as_ref())?.is_none() {
            return Ok(());
        }
        let mut has_left = false;
        let mut step = || -> Result<Option<Move>> {
            let Some(claim) = self.take(site, node, None)? else { return Ok(Some(Move::Return)) };
            let state = self.task(worker, Task::Survey).ok();
            let seen = state
                .as_ref()
                .filter(|it| it.boot != claim.boot)
                .and_then(|_| self.call(Call::Node(node.into())).ok()?);
            match (plan::next(&claim, state.as_ref(), seen.as_ref()), state) {
                (Move::Leave, Some(state)) if !has_left => {
                    self.renewing(site, node, || self.leave(turn, &claim, state))?;
                    has_left = true;
                    Ok(None)
                }
                (Move::Leave, _) => Ok(Some(Move::Wait("has not gone down yet"))),
                (next, _) => Ok(Some(next)),
            }
        };
        // The time for the return begins with the reboot.
        let end = loop {
            let waits = |why| anyhow!("{name}  {why}").context(Exit::Waiting);
            let end = retry(self.back_within, || match step() {
                Ok(Some(Move::Wait(why))) => Err(waits(why)),
                ended => Ok(ended),
            });
            let stays = || format!("{name} stays cordoned; repair it and repeat this command, or add '--skip {name}'");
            if let Some(end) = end.inspect_err(|_| warnln!("{}", stays()))?? {
                break end;
            }
        };
        self.release(node, true)?;
        let Move::FellBack(version) = end else { return Ok(()) };
        let why = anyhow!("image {version} failed there, and it fell back; 'journalctl -b -1' there says why");
        Err(why.context(Exit::Failed))
    }

    /// Drains, changes and reboots the worker. After a failed drain, a refusal or a reverted network, it takes pods again.
    fn leave(&self, turn: &Turn<'_>, claim: &Claim, mut state: State) -> Result<()> {
        let Turn { site, worker, node, .. } = *turn;
        let name = &worker.name;
        if !self.drain(site, node)? {
            return Ok(());
        }
        let mut change = || -> Result<()> {
            if !site.is_current(&state) && !claim.is_requested {
                state = self.deliver(worker, &state)?;
                if let HostSettings::Reverted(why) = &state.settings {
                    bail_as!(Reverted, "it reverted its new network: {why}");
                }
            }
            if let Some((options, job)) =
                turn.packages.zip(self.plan_packages(turn.packages, site, worker, Some(&state))?.when_drained)
            {
                sayln!("{name}  install packages");
                self.install(options, worker, &job)?;
                state = self.task(worker, Task::Survey)?;
            }
            self.prepare(&Turn { packages: None, ..*turn }, claim, state.clone())
        };
        match change().map_err(with_exit_code) {
            Err(error) if matches!(exit::of(&error), Exit::Reverted | Exit::Refused) => {
                return self.release(node, true).and(Err(error));
            }
            changed => changed.inspect_err(|_| warnln!("{name} stays cordoned until you repeat this command"))?,
        }
        // Another run may have ended the claim meanwhile, and let pods return.
        if self.take(site, node, None)?.is_some_and(|now| now.since == claim.since) {
            sayln!("{name}  reboot");
            match self.ask(&self.to(worker), Task::Reboot(claim.boot.clone())) {
                // The shutdown may end the connection first.
                Err(error) if error.unreachable().is_none() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(())
    }

    /// Evicts the pods of a claimed Node, within their disruption budgets. Returns false if another run has ended the claim.
    pub(super) fn drain(&self, site: &Site<'_>, node: &str) -> Result<bool> {
        match self.call::<Option<WorkerNode>>(Call::Node(node.into())) {
            Ok(Some(now)) if !now.is_ready => sayln!("{node}  cordon; it is not Ready, so its pods are not evicted"),
            _ => sayln!("{node}  drain"),
        }
        let drained = retry(self.masters.wait, || match self.take(site, node, None)? {
            Some(_) => self.step::<()>(&Step::Drain(node.into())).map(|()| true),
            None => Ok(false),
        });
        drained.or_else(|error| {
            self.release(node, true)?;
            let exit = if exit::of(&error) == Exit::Refused { Exit::Refused } else { Exit::Failed };
            Err(anyhow!("it was not drained, and takes pods again: {}", exit::without_class(&error)).context(exit))
        })
    }
}

fn check_window(image: &Image) -> Result<()> {
    let closed =
        |until| Err(anyhow!("the window for image {} opens at {until:.0}", image.version).context(Exit::Waiting));
    image.closed_until(now()).map_or(Ok(()), closed)
}
