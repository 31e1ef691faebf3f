//! Decides whether a file with an old generation number still includes every change that the cluster has, and which
//! generation it becomes.
//!
//! A pipeline does not commit the files that it signs. The cluster records the commit of each generation instead.

use super::{is_behind, says_the_same};
use crate::remote::cluster::Cluster;
use jiff::Timestamp;
use quorate_base::ident::{Digest, Generation};
use quorate_model::manifest::next::successor;
use quorate_model::manifest::{EtcdPhase, Manifest};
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

/// The reason why a file cannot become the next generation.
#[derive(Debug, PartialEq, Eq)]
pub enum NoSuccessor {
    /// The masters run different etcd clusters.
    SplitCluster,
    RecoveryExpired,
    /// It would not be valid with today's date.
    Invalid,
}

/// Returns the `text` of `file` as the generation after the cluster's, with the id of the running etcd cluster.
pub fn next_generation(text: &str, file: &Manifest, cluster: &Cluster, now: Timestamp) -> Result<String, NoSuccessor> {
    let ids = cluster.etcd_ids();
    if ids.len() > 1 {
        return Err(NoSuccessor::SplitCluster);
    }
    let mut in_force = cluster.newest().map_or(file, |(_, found)| &found.manifest).clone();
    // 'supersedes' can name only one side of a fork, and masters check it only in the very next generation.
    if cluster.is_forked() && file.supersedes.is_some() {
        in_force.generation = Generation(in_force.generation.0.saturating_add(1));
    }
    // Only a later generation lifts a fence, and the order that raised it may have reached no master.
    if let (EtcdPhase::Formed { .. }, Some(fence)) = (&file.etcd, super::recovery::discard::fence(cluster)) {
        in_force.generation = in_force.generation.max(fence);
    }
    // The date tells two operators' files of one generation apart, so it has milliseconds.
    let now = Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now);
    let dated = |date| successor(text, &in_force, ids.first().copied(), date);
    // With the date of an interrupted run, the same change has the same bytes, and so continues that delivery.
    let claims = cluster.hosts.iter().filter_map(|host| host.answer.as_ref().ok()?.keys.claimed);
    let mut recent = claims.filter(|(_, date)| (0..3600).contains(&now.duration_since(*date).as_secs()));
    let resumed = recent.find_map(|(digest, date)| dated(date).filter(|text| Digest::of(text.as_bytes()) == digest));
    resumed.or_else(|| dated(now)).ok_or(match &file.etcd {
        EtcdPhase::Recovery(order) if order.expires_at <= now => NoSuccessor::RecoveryExpired,
        _ => NoSuccessor::Invalid,
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FORMED, NOW, SECOND, cluster, healthy, manifest, text};
    use super::*;
    use jiff::SignedDuration;
    use quorate_model::manifest::host::testing::edited;
    use quorate_model::manifest::parse::parse;
    use quorate_model::pki::history::Record;

    #[test]
    fn the_next_generation_follows_the_highest_and_skips_one_after_a_fork() {
        let supersedes = format!("generation: 2\n  supersedes: \"{}\"", Digest::of(b""));
        let (plain, chained) = ([FORMED, SECOND], [FORMED, ("generation: 1", supersedes.as_str())]);
        let (first, second) = (manifest(&[FORMED]), manifest(&plain));
        let rival = manifest(&[FORMED, SECOND, ("name: prod", "name: other")]);
        for (edits, other, expected) in
            [(plain, &first, 3), (chained, &first, 3), (plain, &rival, 3), (chained, &rival, 4)]
        {
            let cluster = cluster(&first, [Some(&second), Some(other), None], &healthy());
            let next = next_generation(&text(&edits), &manifest(&edits), &cluster, NOW.parse().unwrap()).unwrap();
            assert_eq!(parse("", next.as_bytes()).unwrap().manifest.generation, Generation(expected));
        }
    }

    #[test]
    fn an_interrupted_delivery_keeps_its_date_for_an_hour_and_a_split_cluster_gets_none() {
        let (text, file, then) = (text(&[FORMED]), manifest(&[FORMED]), NOW.parse().unwrap());
        let mut cluster = cluster(&file, [Some(&file); 3], &healthy());
        let begun = next_generation(&text, &file, &cluster, then).unwrap();
        let own = Digest::of(begun.as_bytes());
        for (claimed, minutes, resumes) in [(own, 59, true), (own, 60, false), (Digest::of(b"other"), 1, false)] {
            cluster.hosts[1].answer.as_mut().unwrap().keys.claimed = Some((claimed, then));
            let next = next_generation(&text, &file, &cluster, then + SignedDuration::from_mins(minutes));
            assert_eq!(next.unwrap() == begun, resumes, "after {minutes} minutes");
        }
        let other = serde_json::json!({ "etcd": { "clusterId": "00000000000000cd" } });
        cluster.hosts[2].answer.as_mut().unwrap().status = Some(serde_json::from_value(other).unwrap());
        assert_eq!(next_generation(&text, &file, &cluster, then), Err(NoSuccessor::SplitCluster));
    }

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
