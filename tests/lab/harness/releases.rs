//! Masters that run an earlier release. `tests/releases/build` builds its programs.

use super::desk::Desk;
use super::{Lab, tree};
use anyhow::Context as _;
use std::path::PathBuf;

/// One version of quorate, installed in a tree by its own `quorate install`.
#[derive(Debug, Clone)]
pub struct Version {
    /// Its commit, or `current`.
    pub name: String,
    /// Its `quorate`.
    pub program: PathBuf,
    tree: PathBuf,
}

/// Returns where the releases are built, if the upgrade suite is asked for.
pub fn built() -> Option<PathBuf> {
    std::env::var_os("QUORATE_RELEASES").map(PathBuf::from)
}

impl Lab {
    /// Returns the version under test.
    pub fn current(&self) -> Version {
        Version { name: "current".into(), program: self.programs.quorate(), tree: self.image.clone() }
    }

    /// Installs a release, and gives the desk its program.
    pub fn release(&mut self, commit: &str) -> anyhow::Result<Version> {
        let program = built().context("run 'make test-upgrade'")?.join(commit).join("quorate");
        let (bare, work) = (tree::ensure()?, tempfile::tempdir_in(&self.work)?.keep());
        let (tree, _) = tree::install(&bare, &work, &program, &self.desk.trust())?;
        self.desk = Desk::kept(&self.work.join("desk"), &program)?;
        Ok(Version { name: commit.into(), program, tree })
    }

    /// Boots a master that is off with that version and its own `/var`.
    pub fn boot_with(&mut self, master: usize, version: &Version) -> anyhow::Result<()> {
        self.masters[master].boot(&self.inside, &version.tree)
    }
}
