//! Decides whether a file with an old generation number still includes every change that the cluster has.
//!
//! A pipeline does not commit the files that it signs. The cluster records the commit of each generation instead.

use super::says_the_same;
use crate::manifest::Manifest;
use crate::pki::history::{Commit, History};

/// The file in the checked-out commit.
#[derive(Debug)]
pub struct Checkout<'a> {
    /// The last commit that changed it.
    pub commit: &'a Commit,
    /// Its content there.
    pub manifest: &'a Manifest,
    /// The recorded commits that the checked-out history includes.
    pub included: Vec<&'a Commit>,
}

/// Returns the commit that `in_force` was made from.
pub fn source<'a>(history: &'a History, in_force: &Manifest) -> Option<&'a Commit> {
    history.sources().rfind(|(digest, _)| *digest == in_force.digest).map(|(_, commit)| commit)
}

impl Checkout<'_> {
    /// Returns whether `file` follows `in_force`. `merged` is the file with the edits that `apply` has made since.
    pub fn follows(&self, file: &Manifest, merged: &Manifest, in_force: &Manifest, history: &History) -> bool {
        let is_from_here = (file.generation, file.issued_at) == (self.manifest.generation, self.manifest.issued_at);
        let has_source = history.sources().any(|(digest, it)| digest == in_force.digest && self.included.contains(&it));
        is_from_here && (has_source || says_the_same(merged, in_force))
    }

    /// Returns the commit to record for `file`. An old one is not recorded, because its successors would undo the return
    /// to it without notice.
    pub fn source_of(&self, file: &Manifest, history: &History) -> Option<Commit> {
        let last = history.sources().next_back().map(|(_, commit)| commit);
        let is_latest = last.is_none_or(|last| self.included.contains(&last) || last.time < self.commit.time);
        (is_latest && says_the_same(file, self.manifest)).then(|| self.commit.clone())
    }
}
