//! The operator's manifest file, its comparison with the cluster, and the edits that make it the next generation.

use super::git::Tracked;
use super::input;
use crate::files::effects;
use crate::remote::cluster::Cluster;
use crate::remote::plan::origin::{self, Checkout, NoSuccessor, Origin};
use crate::remote::plan::{is_behind, says_the_same};
use anyhow::{Context, Result, anyhow, bail, ensure};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{durable, sanitize, sayln};
use quorate_model::manifest::next::inheriting;
use quorate_model::manifest::parse::parse;
use quorate_model::manifest::{Manifest, change};
use quorate_model::pki::history::{Commit, History};
use std::path::{Path, PathBuf};

/// A manifest file with the edits that are not yet saved.
#[derive(Debug)]
pub struct Draft {
    pub path: PathBuf,
    pub text: String,
    pub manifest: Manifest,
    /// The commit that it comes from, once [`Draft::follow`] has looked.
    pub source: Option<Commit>,
    saved: String,
}

impl Draft {
    pub fn read(path: &Path) -> Result<Self> {
        if path == Path::new("-") || path.metadata().is_ok_and(|found| !found.is_file()) {
            crate::bail_as!(Usage, "'{}' is not a regular file; save the manifest in one", sanitize::path(path));
        }
        let (text, manifest) = input::valid_manifest(path)?;
        Ok(Self { path: path.to_owned(), saved: text.clone(), text, manifest, source: None })
    }

    /// Takes over the edits that earlier runs did not commit, if git or the `base` file shows that it lacks no others.
    /// Otherwise it refuses an outdated file, unless that `overwrites`.
    pub fn follow(&mut self, cluster: &Cluster, base: Option<&Path>, overwrites: bool) -> Result<()> {
        let (history, tracked) = (cluster.history(now()), Tracked::find(&self.path));
        let in_force = cluster.newest().map(|(_, found)| &found.manifest);
        let checkout = tracked.as_ref().map(|tracked| {
            let mut included = origin::decisive(&history, in_force);
            included.retain(|commit| tracked.includes(commit));
            Checkout { commit: &tracked.commit, manifest: &tracked.manifest, included }
        });
        self.source = checkout.as_ref().and_then(|it| it.source_of(&self.manifest, &history));
        let Some(in_force) = in_force else { return Ok(()) };
        let merge =
            |text: &str| inheriting(text, in_force).and_then(|it| Some((parse("", it.as_bytes()).ok()?.manifest, it)));
        let base =
            base.map(input::valid_manifest).transpose()?.map(|(text, file)| merge(&text).map_or(file, |it| it.0));
        let (merged, text) = merge(&self.text).unwrap_or_else(|| (self.manifest.clone(), self.text.clone()));
        let file = origin::File { written: &self.manifest, merged: &merged, base: base.as_ref(), checkout };
        let origin = file.origin(in_force, &history, now());
        if origin == Origin::Inherits {
            if merged.settings.revoked != self.manifest.settings.revoked {
                sayln!(
                    "the cluster's revocations stay; to take one back, run 'quorate fetch' and remove it from that file"
                );
            }
            (self.manifest, self.text) = (merged, text);
        }
        if self.source.is_none() && says_the_same(&self.manifest, in_force) {
            self.source = origin::source(&history, in_force).cloned();
        }
        if origin == Origin::Outdated && !overwrites {
            refuse(&self.path, &self.manifest, in_force, &history)?;
        }
        Ok(())
    }

    /// Replaces the text by an edited one.
    pub fn set(&mut self, text: String) -> Result<()> {
        self.manifest = parse("", text.as_bytes()).map_err(|findings| anyhow!("{findings}"))?.manifest;
        self.text = text;
        Ok(())
    }

    /// Makes it the generation after the cluster's, with the id of the running etcd cluster.
    pub fn raise(&mut self, cluster: &Cluster) -> Result<()> {
        let file = sanitize::path(&self.path);
        match origin::next_generation(&self.text, &self.manifest, cluster, now()) {
            Ok(next) => self.set(next),
            Err(NoSuccessor::SplitCluster) => {
                crate::bail_as!(Refused, "the masters run different etcd clusters; see 'quorate status --all'")
            }
            Err(NoSuccessor::RecoveryExpired) => bail!(
                "the recovery drafted in '{file}' has expired; discard it with 'quorate fetch {}', or if you still need it, \
                 repeat 'quorate recover'",
                quorate_base::shell::word(&file)
            ),
            Err(NoSuccessor::Invalid) => {
                bail!("'{file}' would not be valid with today's date; correct its 'expiresAt'")
            }
        }
    }

    /// Prints the lines that the edits have changed.
    pub fn print_edits(&self) {
        for line in self.text.lines().filter(|line| !self.saved.lines().any(|old| old == *line)) {
            sayln!("  {}", line.split(" #").next().unwrap_or_default().trim());
        }
    }

    /// Fails if the file has changed since it was read.
    pub fn is_unedited(&self) -> Result<()> {
        let file = sanitize::path(&self.path);
        ensure!(
            input::read(&self.path)? == self.saved.as_bytes(),
            "'{file}' was edited meanwhile; repeat this command"
        );
        Ok(())
    }

    /// Writes the edits, and keeps the file's permissions and any symbolic link to it.
    pub fn save(&mut self) -> Result<()> {
        self.is_unedited()?;
        let path = self.path.canonicalize()?;
        if self.text != self.saved {
            let permissions = path.metadata()?.permissions();
            durable::replace(&path, self.text.as_bytes(), 0o600, None)?;
            std::fs::set_permissions(&path, permissions)?;
            self.saved.clone_from(&self.text);
        }
        Ok(())
    }
}

/// Refuses a `file` that lacks a change which the cluster has, and shows what it would do.
pub fn refuse_outdated(file: &Path, manifest: &Manifest, cluster: &Cluster) -> Result<()> {
    let newest = cluster.newest().map(|(_, found)| &found.manifest);
    let Some(newest) = newest.filter(|newest| is_behind(manifest, newest, now())) else { return Ok(()) };
    refuse(file, manifest, newest, &cluster.history(now()))
}

fn refuse(file: &Path, manifest: &Manifest, newest: &Manifest, history: &History) -> Result<()> {
    let (file, generation) = (sanitize::path(file), newest.generation);
    sayln!("Compared with the manifest in force, '{file}' would do this:");
    effects::print_effects(&change::effects(newest, manifest));
    sayln!("");
    if let Some(Commit { id, .. }) = origin::source(history, newest) {
        let id = sanitize::line(id);
        sayln!(
            "Generation {generation} comes from commit {id}. Merge that, or in a shallow clone, run 'git fetch --unshallow'."
        );
    }
    Err(anyhow!(
        "'{file}' was not made from generation {generation} of {:.0}, which is in force; run 'quorate fetch {file}' and \
         make your edit again. To go back on purpose, give 'apply' or 'next' --overwrite",
        newest.issued_at
    ))
    .context(Exit::Refused)
}
