//! The operator's manifest file, its comparison with the cluster, and the edits that make it the next generation.

use super::{Exit, cluster, diff, report};
use crate::clock::now;
use crate::ident::Generation;
use crate::manifest::next::successor;
use crate::manifest::parse::parse;
use crate::manifest::{Manifest, change};
use crate::remote::cluster::Cluster;
use crate::remote::plan::is_behind;
use crate::{durable, foreign};
use anyhow::{Context, Result, anyhow, ensure};
use jiff::Timestamp;
use quorate_base::sayln;
use std::path::{Path, PathBuf};

/// A manifest file with the edits that are not yet saved.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) path: PathBuf,
    pub(super) text: String,
    pub(super) manifest: Manifest,
    saved: String,
}

impl Draft {
    pub(super) fn read(path: &Path) -> Result<Self> {
        let (text, manifest) = cluster::manifest(path)?;
        Ok(Self { path: path.to_owned(), saved: text.clone(), text, manifest })
    }

    /// Replaces the text by an edited one.
    pub(super) fn set(&mut self, text: String) -> Result<()> {
        self.manifest = parse("", text.as_bytes()).map_err(|findings| anyhow!("{findings}"))?.manifest;
        self.text = text;
        Ok(())
    }

    /// Makes it the generation after the cluster's, with the id of the running etcd cluster.
    pub(super) fn raise(&mut self, cluster: &Cluster) -> Result<()> {
        let ids = cluster.etcd_ids();
        if ids.len() > 1 {
            let split = anyhow!("the masters run different etcd clusters; see 'quorate status --all'");
            return Err(split).context(Exit::Refused);
        }
        let mut in_force = cluster.newest().map_or(&self.manifest, |(_, found)| &found.manifest).clone();
        // 'supersedes' can name only one side of a fork, and masters check it only in the very next generation.
        if cluster.is_forked() && self.manifest.supersedes.is_some() {
            in_force.generation = Generation(in_force.generation.0.saturating_add(1));
        }
        // The date tells two operators' files of one generation apart, so it has milliseconds.
        let now = Timestamp::from_millisecond(now().as_millisecond())?;
        let next = successor(&self.text, &in_force, ids.first().copied(), now).with_context(|| {
            format!("'{}' would not be valid with today's date; correct its 'expiresAt'", foreign::path(&self.path))
        })?;
        self.set(next)
    }

    /// Prints the lines that the edits have changed.
    pub(super) fn print_edits(&self) {
        for line in self.text.lines().filter(|line| !self.saved.lines().any(|old| old == *line)) {
            sayln!("  {}", line.split(" #").next().unwrap_or_default().trim());
        }
    }

    /// Writes the edits, and keeps the file's permissions and any symbolic link to it.
    pub(super) fn save(&mut self) -> Result<()> {
        let (file, path) = (foreign::path(&self.path), self.path.canonicalize()?);
        ensure!(report::read(&path)? == self.saved.as_bytes(), "'{file}' was edited meanwhile; repeat this command");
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
pub(super) fn refuse_outdated(file: &Path, manifest: &Manifest, cluster: &Cluster) -> Result<()> {
    let newest = cluster.newest().map(|(_, found)| &found.manifest);
    let Some(newest) = newest.filter(|newest| is_behind(manifest, newest, now())) else { return Ok(()) };
    let (file, generation) = (foreign::path(file), newest.generation);
    sayln!("Compared with the manifest in force, '{file}' would do this:");
    diff::print_effects(&change::effects(newest, manifest));
    sayln!("");
    Err(anyhow!(
        "'{file}' was not made from generation {generation} of {:.0}, which is in force; run 'quorate fetch {file}' and \
         make your edit again. To go back on purpose, give 'apply' or 'next' --overwrite",
        newest.issued_at
    ))
    .context(Exit::Refused)
}
