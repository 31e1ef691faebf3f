//! Decides whether a file with an old generation number still includes every change that the cluster has.
//!
//! A pipeline does not commit the files that it signs. The cluster records the commit of each generation instead.

use super::{is_behind, says_the_same};
use jiff::Timestamp;
use quorate_model::manifest::Manifest;
use quorate_model::pki::history::{Commit, History};

/// The file in the checked-out commit.
#[derive(Debug)]
pub struct Checkout<'a> {
    /// The last commit that changed it.
    pub commit: &'a Commit,
    /// Its content there.
    pub manifest: &'a Manifest,
    /// Those of the [`decisive`] commits that the checked-out history includes.
    pub included: Vec<&'a Commit>,
}

/// Returns the commit that `in_force` was made from.
pub fn source<'a>(history: &'a History, in_force: &Manifest) -> Option<&'a Commit> {
    history.sources().rfind(|(digest, _)| *digest == in_force.digest).map(|(_, commit)| commit)
}

/// Returns the recorded commits that decisions depend on: those of `in_force`, and the last one.
pub fn decisive<'a>(history: &'a History, in_force: Option<&Manifest>) -> Vec<&'a Commit> {
    let own = history.sources().filter(|(digest, _)| in_force.is_some_and(|it| it.digest == *digest));
    own.chain(history.sources().next_back()).map(|(_, commit)| commit).collect()
}

/// The operator's file, and the evidence of what it was made from.
#[derive(Debug)]
pub struct File<'a> {
    /// Its content.
    pub written: &'a Manifest,
    /// The same with the edits that `apply` has made to the manifest in force.
    pub merged: &'a Manifest,
    /// The operator's `--base`, with those edits.
    pub base: Option<&'a Manifest>,
    /// Its place in git.
    pub checkout: Option<Checkout<'a>>,
}

/// The relation of a file to the manifest in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// It lacks nothing.
    Current,
    /// It lacks only the edits of `apply`.
    Inherits,
    /// It would undo a change.
    Outdated,
}

impl File<'_> {
    /// Judges by the base if there is one, then by git, then by the generation and date.
    pub fn origin(&self, in_force: &Manifest, history: &History, now: Timestamp) -> Origin {
        let stamp = |it: &Manifest| (it.generation, it.issued_at);
        let is_behind = is_behind(self.written, in_force, now);
        let checkout = self.checkout.as_ref().filter(|it| stamp(it.manifest) == stamp(self.written));
        let is_raised = self.written.generation > in_force.generation && source(history, in_force).is_some();
        let follows = match (self.base, checkout) {
            (Some(base), _) => says_the_same(base, in_force),
            (None, Some(checkout)) if is_behind || is_raised => {
                history.sources().any(|(digest, it)| digest == in_force.digest && checkout.included.contains(&it))
            }
            _ => return if is_behind { Origin::Outdated } else { Origin::Current },
        };
        if !follows && !says_the_same(self.merged, in_force) {
            Origin::Outdated
        } else if is_behind || !says_the_same(self.written, self.merged) {
            Origin::Inherits
        } else {
            Origin::Current
        }
    }
}

impl Checkout<'_> {
    /// Returns the commit to record for `file`. An old one is not recorded, because its successors would undo the return
    /// to it without notice.
    pub fn source_of(&self, file: &Manifest, history: &History) -> Option<Commit> {
        let last = history.sources().next_back().map(|(_, commit)| commit);
        let is_latest = last.is_none_or(|last| self.included.contains(&last) || last.time < self.commit.time);
        (is_latest && says_the_same(file, self.manifest)).then(|| self.commit.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_base::ident::{Digest, Generation};
    use quorate_model::manifest::host::testing::edited;
    use quorate_model::pki::history::Record;

    #[test]
    fn the_commit_in_force_is_found_behind_any_number_of_undelivered_ones() {
        let in_force = edited(&[]).unwrap();
        let commit = |time| Commit { time, id: time.to_string(), blob: String::new() };
        let seed = |time: i64| Record::Source(Generation(2), Digest::of(&time.to_be_bytes()), commit(time));
        let applied = Record::Source(in_force.generation, in_force.digest, commit(0));
        let history = History((1..100).map(seed).chain([applied]).collect());
        assert_eq!(decisive(&history, Some(&in_force)), [&commit(0), history.sources().next_back().unwrap().1]);
    }
}
