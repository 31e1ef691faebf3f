//! `apply --packages`: checks all hosts, and installs quorate on the new ones. `upgrade.rs` does the running ones.

use super::Change;
use crate::exit;
use crate::files::{input, packages};
use crate::install::{self, Packages};
use crate::preflight;
use crate::progress::Wait;
use crate::remote::cluster::{Cluster, Host};
use crate::remote::facts::TrustFiles;
use crate::remote::packages::STAGED_PROGRAM;
use crate::remote::plan::hosts::{self, Job, Plan, Standing, Target};
use crate::remote::plan::packages::Kind;
use crate::remote::plan::signers::{self, LIST};
use crate::remote::ssh::{Connection, at_most, in_parallel};
use crate::remote::workers::LOGINS;
use crate::signed::Signed;
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{durable, sanitize, sayln, warnln};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::host::joined;
use quorate_model::trust::chain::{POLICY, TrustChain};
use quorate_model::trust::clock::Clock;
use quorate_model::trust::envelope::Envelope;

/// The hosts of a manifest, and the plan for their packages.
pub(super) struct Hosts<'a> {
    pub change: &'a Change,
    pub options: &'a Packages,
    pub targets: Vec<Target>,
    connections: Vec<Connection>,
    pub plan: Plan,
}

fn observe(host: &Host) -> Result<Target> {
    let name = &host.master.name;
    let down = |why| anyhow!("{why}; --packages needs every host, unless you add '--skip {name}'");
    let standing = match &host.answer.as_ref().map_err(down)?.in_force {
        None => Standing::Outside,
        Some(own) if own.manifest.master(name).is_some() => Standing::Member,
        Some(_) => Standing::Former,
    };
    let holds_vip = host.status().is_some_and(|status| status.sees_serving(name.as_str()));
    Ok(Target { master: host.master.clone(), facts: host.connection.facts()?, standing, holds_vip })
}

fn refuse(refusals: &[String]) -> Result<()> {
    if refusals.is_empty() {
        return Ok(());
    }
    refusals.iter().for_each(|why| warnln!("{why}"));
    Err(anyhow!("no host was changed; fix the causes above, and repeat this command")).context(Exit::Refused)
}

impl<'a> Hosts<'a> {
    /// Asks every host for its facts, and plans. It changes nothing. None without `--packages`.
    pub fn plan(change: &'a Change, manifest: &Manifest, cluster: &Cluster) -> Result<Option<Self>> {
        let Some(options) = &change.packages else { return Ok(None) };
        let folder = packages::list(&options.folder)?;
        let targets = in_parallel(&cluster.hosts, observe).into_iter().collect::<Result<Vec<_>>>()?;
        let plan = hosts::plan(manifest, &folder, &targets).or_else(|why| refuse(&why).map(|()| Plan::default()))?;
        let in_force = cluster.newest().map(|(_, found)| &found.manifest);
        refuse(plan.objection(in_force, manifest).as_slice())?;
        let is_used =
            |package: &&_| plan.installs.iter().chain(&plan.upgrades).any(|job| job.packages.contains(package));
        folder.iter().filter(is_used).try_for_each(|package| packages::verify(&options.folder, package))?;
        let connections = cluster.hosts.iter().map(|host| host.connection.clone()).collect();
        Ok(Some(Self { change, options, targets, connections, plan }))
    }

    /// Prints the plan. New hosts get the signers of a backup if the cluster `is_restored`.
    pub fn show(&self, is_restored: bool) {
        let Plan { installs, upgrades, notes, waiting, .. } = &self.plan;
        let firewalls = self.firewalls_to_open();
        let is_idle = installs.len() + upgrades.len() + firewalls.len() + waiting.len() == 0;
        sayln!("packages:{}", if is_idle { " nothing to do" } else { "" });
        if !installs.is_empty() && !is_restored && self.lacks_signers() {
            sayln!("  - write '{LIST}' with the signing key, which the hosts then trust");
        }
        firewalls.iter().for_each(|(target, firewall)| sayln!("  - open {firewall} on {}", target.master.name));
        installs.iter().chain(upgrades).for_each(|job| sayln!("  - {job}"));
        self.plan.risks().iter().for_each(|risk| sayln!("  risk: {risk}"));
        notes.iter().chain(&self.plan.postponed()).for_each(|note| sayln!("  note: {note}"));
        sayln!("");
    }

    /// Returns them also without a new host: a master that was skipped when one joined has yet to admit it.
    pub fn firewalls_to_open(&self) -> Vec<(&Target, &str)> {
        let targets = self.targets.iter().filter(|_| self.options.opens_firewall);
        targets.filter_map(|it| Some((it, it.facts.firewall.as_deref()?))).collect()
    }

    pub fn to(&self, target: &Target) -> &Connection {
        let at = self.targets.iter().position(|it| it.master.name == target.master.name);
        &self.connections[at.unwrap_or_default()]
    }

    /// Runs `act` on all `jobs` at once, and names each failure.
    fn on_all(&self, jobs: &[Job], what: &str, act: impl Fn(&Job, &Connection) -> Result<()> + Sync) -> Result<()> {
        let mut wait = Wait::default();
        wait.say(&format!("{}  {what}", joined(jobs.iter().map(|job| &job.target.master.name), ", ")));
        let results = in_parallel(jobs, |job| act(job, self.to(&job.target)));
        exit::all(results, &format!("could not {what}; fix the cause above, and repeat this command"))
    }

    /// Uploads the packages, and has each host fetch their dependencies. Nothing is installed.
    pub fn stage(&self, jobs: &[Job]) -> Result<()> {
        self.on_all(jobs, "upload the packages and download their dependencies", |job, host| {
            self.options.stage(job, host)
        })
    }

    /// Opens the firewalls if asked to, and installs the new hosts once all of them have passed every check. New
    /// `workers` are installed meanwhile.
    pub fn install(&self, signed: &Signed, restored: Option<&TrustChain>, workers: &[&Job]) -> Result<()> {
        let jobs = &self.plan.installs;
        if jobs.is_empty() {
            return self.open_firewalls(&signed.manifest);
        }
        let trust = restored.map_or_else(|| self.trust(signed), |chain| self.restored_trust(chain, signed))?;
        self.stage(jobs)?;
        self.open_firewalls(&signed.manifest)?;
        self.check_traffic(signed)?;
        let on_worker = |job: &&Job| {
            let host = self.change.login.to(&job.target.master);
            sayln!("{}  install packages", host.name);
            let installed = self.options.stage(job, &host).and_then(|()| install::set_up(job, &host, &trust));
            installed.unwrap_or_else(|error| warnln!("warning: {error:#}; this is tried again after the masters"));
        };
        std::thread::scope(|scope| {
            scope.spawn(|| at_most(LOGINS, workers, on_worker));
            self.on_all(jobs, "install the packages", |job, host| install::set_up(job, host, &trust))
        })
    }

    /// Returns the first list of a lost cluster. Its trust files follow with the plan's steps.
    fn restored_trust(&self, chain: &TrustChain, signed: &Signed) -> Result<TrustFiles> {
        let keys: Vec<_> = Envelope::read_all(&signed.signature)?.iter().map(Envelope::fingerprint).collect();
        let objection = chain.current().and_then(|root| root.keyring.objection(&keys, &super::trust::clock()));
        let remedy = "If their keys are lost, add --forget-signers";
        refuse(objection.map(|why| format!("the backup's signers are restored, and {why}. {remedy}")).as_slice())?;
        let mut files: TrustFiles = chain.first().0.into_iter().map(|(name, text)| (name, text.into_bytes())).collect();
        let ca = self.change.file.with_file_name("https-ca.pem");
        files.extend(ca.exists().then(|| input::read(&ca)).transpose()?.map(|pem| ("https-ca.pem".into(), pem)));
        Ok(files)
    }

    /// Returns whether neither the cluster nor the folder has a signer list.
    fn lacks_signers(&self) -> bool {
        let is_here = self.change.file.with_file_name(LIST).try_exists().unwrap_or(true);
        signers::of_cluster(&self.targets).is_none() && !is_here
    }

    /// Returns the files that new hosts get: the cluster's, the folder's, or a new list with the signing key.
    fn trust(&self, signed: &Signed) -> Result<TrustFiles> {
        let envelopes = Envelope::read_all(&signed.signature)?;
        let place = |name: &str| self.change.file.with_file_name(name);
        let is_new = self.lacks_signers();
        let files = match signers::of_cluster(&self.targets) {
            Some(files) => files.clone(),
            None if is_new => {
                let own = envelopes.last().context("the manifest has no signature")?;
                signers::of_key(&ssh_key::PublicKey::from(own.key().clone()).to_openssh()?)
            }
            None => {
                let present = [LIST, POLICY, "https-ca.pem"].into_iter().filter(|name| place(name).exists());
                present.map(|name| Ok((name.into(), input::read(&place(name))?))).collect::<Result<_>>()?
            }
        };
        let (keys, clock) =
            (envelopes.iter().map(Envelope::fingerprint).collect::<Vec<_>>(), Clock { now: now(), trusted: true });
        let objection = |Job { target, .. }: &Job| {
            Some(format!(
                "{}: {}",
                target.master.name,
                signers::objection(target, &self.targets, &files, &keys, &clock)?
            ))
        };
        refuse(&self.plan.installs.iter().filter_map(objection).collect::<Vec<_>>())?;
        if is_new {
            durable::replace(&place(LIST), &files[LIST], 0o644, None)?;
            sayln!("wrote '{}' with your key", sanitize::path(&place(LIST)));
        }
        for Job { target, .. } in &self.plan.installs {
            let own = Some(&target.facts.trust).filter(|own| own.contains_key(LIST));
            let keyring = signers::keyring(own.unwrap_or(&files)).map_err(|why| anyhow!(why))?;
            let keys = joined(keyring.signers().iter().map(|it| it.fingerprint()), ", ");
            sayln!(
                "{}  {} {keys}",
                target.master.name,
                if own.is_some() { "keeps its trust in" } else { "will trust" }
            );
        }
        Ok(files)
    }

    fn open_firewalls(&self, manifest: &Manifest) -> Result<()> {
        for (target, firewall) in self.firewalls_to_open() {
            install::open_firewall(manifest, self.to(target), firewall)?;
        }
        Ok(())
    }

    fn check_traffic(&self, Signed { manifest, text, .. }: &Signed) -> Result<()> {
        let program = |target: &Target| {
            let job = self.plan.installs.iter().find(|job| job.target.master.name == target.master.name);
            (self.to(target).clone(), job.and_then(|job| job.gets(Kind::Program)).map_or("quorate", |_| STAGED_PROGRAM))
        };
        let (masters, skip): (Vec<_>, _) = (self.targets.iter().map(program).collect(), &self.change.skip);
        let skip: Vec<_> = skip.iter().filter(|name| manifest.master(name).is_some()).cloned().collect();
        let problems =
            [preflight::between(&masters, text, &skip)?, preflight::from_workstation(manifest, &skip)].concat();
        let is_closed = self.targets.iter().any(|it| it.facts.firewall.is_some()) && !self.options.opens_firewall;
        preflight::verdict(manifest, &hosts::blocking(manifest, &self.targets, problems)).inspect_err(|_| {
            if is_closed {
                sayln!("Or add --open-firewall, which admits the other masters, pods and the API's clients.");
            }
            warnln!("quorate: nothing was installed");
        })?;
        if is_closed && manifest.api.is_some() {
            warnln!("note: pods also need your CNI plugin's ports between the hosts, which this does not test");
        }
        Ok(())
    }
}
