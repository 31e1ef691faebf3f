//! Asks git which commit a manifest file comes from. Without git or a repository, there is none.

use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::parse;
use quorate_model::pki::history::Commit;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A manifest file that git tracks.
#[derive(Debug)]
pub(super) struct Tracked {
    folder: PathBuf,
    name: String,
    /// The last commit that changed it.
    pub commit: Commit,
    /// Its content in that commit.
    pub manifest: Manifest,
}

impl Tracked {
    pub(super) fn find(file: &Path) -> Option<Self> {
        let file = file.canonicalize().ok()?;
        let (folder, name) = (file.parent()?, file.file_name()?.to_str()?);
        let manifest =
            parse("", git(folder, &["cat-file", "blob", &format!("HEAD:./{name}")])?.as_bytes()).ok()?.manifest;
        let last = git(folder, &["rev-list", "--timestamp", "--max-count=1", "HEAD", "--", name])?;
        let (time, id) = last.trim().split_once(' ')?;
        let commit = Commit { time: time.parse().ok()?, id: id.into(), blob: blob(folder, id, name)? };
        Some(Self { folder: folder.into(), name: name.into(), commit, manifest })
    }

    /// Returns whether the checked-out history includes `commit`, which a master has named, and it was of this file.
    pub(super) fn includes(&self, commit: &Commit) -> bool {
        commit.id.bytes().all(|digit| digit.is_ascii_hexdigit())
            && git(&self.folder, &["merge-base", "--is-ancestor", &commit.id, "HEAD"]).is_some()
            && blob(&self.folder, &commit.id, &self.name).as_ref() == Some(&commit.blob)
    }
}

fn blob(folder: &Path, commit: &str, name: &str) -> Option<String> {
    Some(git(folder, &["rev-parse", "--verify", &format!("{commit}:./{name}")])?.trim().into())
}

#[expect(clippy::disallowed_methods, reason = "the user's git reads their repository")]
fn git(folder: &Path, words: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.arg("--literal-pathspecs").args(words).current_dir(folder).stdin(Stdio::null()).output().ok()?;
    String::from_utf8(output.stdout).ok().filter(|_| output.status.success())
}
