//! The workstation's requests to the masters.

use crate::files::input;
use crate::remote::cluster::refuse_old_release;
use crate::remote::plan::listing::Listing;
use crate::remote::ssh::{Connection, Login, at_most, in_parallel};
use crate::runner::Steps;
use crate::{exit, masters};
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::kubernetes::settings::Settings;
use quorate_model::kubernetes::{Node, Request, Step, Survey, eviction, generated};
use quorate_model::manifest::Manifest;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// The masters of a manifest.
#[derive(Debug)]
pub struct Masters {
    pub(crate) skip: Vec<NodeName>,
    pub(crate) login: Login,
    pub(crate) wait: Duration,
    pub is_dry_run: bool,
    pub manifest: Manifest,
    pub settings: Settings,
}

/// Reads a file that the user has named.
pub fn read(file: &Path) -> Result<Vec<u8>> {
    let bytes = quorate_base::limited::read(file, 256 << 20);
    bytes.with_context(|| format!("cannot read '{}'", sanitize::path(file))).context(Exit::Usage)
}

impl Masters {
    /// Returns the masters with the settings that they have stored.
    pub fn of(manifest: &Manifest, login: &Login, wait: Duration, skip: &[NodeName]) -> Self {
        Self {
            skip: skip.to_vec(),
            login: login.clone(),
            wait,
            is_dry_run: false,
            manifest: manifest.clone(),
            settings: Settings::default(),
        }
    }

    /// Returns the masters that the cluster has now, whatever the age of the file.
    pub fn open(file: &Path, login: &Login, wait: Duration, is_dry_run: bool) -> Result<Self> {
        let Listing { manifest, silent, .. } = masters::listing(&input::valid_manifest(file)?.1, login, &[])?;
        for master in manifest.voters.iter().filter(|master| !silent.contains_key(&master.address)) {
            refuse_old_release(&master.name, &login.to(master).keys()?.version)?;
        }
        generated::settings(&manifest)?;
        Ok(Self { is_dry_run, ..Self::of(&manifest, login, wait, &[]) })
    }

    /// Returns the servers that are not skipped.
    pub fn servers(&self) -> impl Iterator<Item = &NodeName> {
        self.manifest.servers().map(|server| &server.entry().name).filter(|name| !self.skip.contains(name))
    }

    pub fn survey(&self) -> Result<Vec<Survey>> {
        in_parallel(&Vec::from_iter(self.servers()), |name| self.ask(name, Step::Survey)).into_iter().collect()
    }

    pub fn to(&self, name: &NodeName) -> Result<Connection> {
        Ok(self.login.to(self.manifest.master(name).context("a master gave another name")?))
    }

    /// Sends one request, and repeats it while the master says that it waits.
    pub fn ask<T: DeserializeOwned>(&self, name: &NodeName, step: Step) -> Result<T> {
        exit::retry(self.wait, || self.ask_once(name, step.clone()))
    }

    pub(crate) fn ask_once<T: DeserializeOwned>(&self, name: &NodeName, step: Step) -> Result<T> {
        let (cluster, settings) = (self.manifest.cluster_id.clone(), self.settings.clone());
        Ok(self.to(name)?.kubernetes(&Request { cluster, master: name.clone(), settings, step })?)
    }

    /// Adds the step that sends one request.
    pub(super) fn add<'a>(&'a self, steps: &mut Steps<'a>, name: &NodeName, what: impl Display, request: Step) {
        let name = name.clone();
        steps.add(name.clone(), what, move || self.ask(&name, request));
    }

    /// Saves a snapshot of etcd on a master, before an upgrade.
    pub fn save_snapshot(&self, name: &NodeName) -> Result<()> {
        let file = format!("/var/lib/quorate/before-upgrade-{}.db", now().strftime("%Y%m%dT%H%M%SZ"));
        sayln!("{name}  save a snapshot of etcd as {file}");
        Ok(self.to(name)?.snapshot(&file)?)
    }

    /// Refuses work that would stop at the drain of one of these `nodes`, or of the masters at these `addresses`.
    pub fn check_drains(&self, nodes: Vec<String>, addresses: &[IpAddr]) -> Result<()> {
        if nodes.is_empty() && addresses.is_empty() {
            return Ok(());
        }
        let listed = self.servers().find_map(|name| Some((name, self.ask_once::<Vec<Node>>(name, Step::Nodes).ok()?)));
        let Some((name, all)) = listed else {
            warnln!("not checked: what would block a drain, because the API does not answer");
            return Ok(());
        };
        let masters = all.into_iter().filter(|it| addresses.iter().any(|own| it.addresses.contains(own)));
        let (master, nodes): (_, Vec<_>) = (self.to(name)?, masters.map(|it| it.name).chain(nodes).collect());
        let budgets = master.api_object(eviction::BUDGETS)?;
        let pods = |node| master.api_object(&format!("/api/v1/pods?fieldSelector=spec.nodeName={node}"));
        let found = at_most(4, &nodes, |node| Ok(eviction::obstacle(node, &pods(node.clone())?, &budgets)));
        let obstacles = found.into_iter().filter_map(Result::transpose).collect::<Result<Vec<_>>>()?;
        obstacles.iter().for_each(|why| warnln!("{}", sanitize::line(why)));
        let why = anyhow!("no host was changed; fix the causes above, or add '--skip NAME' for a listed worker");
        if obstacles.is_empty() { Ok(()) } else { Err(why).context(Exit::Refused) }
    }
}
