//! The hashes of all members, compared once a day by each master, and remembered under /run. Status shows what came
//! out; a master whose own data differs compares once more before it replaces itself ([`super::super::plan`]). etcd's
//! own check would raise an alarm at which all of etcd refuses everything.

use crate::client::network::Network;
use crate::client::{Endpoint, poll};
use crate::cluster::MemberList;
use crate::cluster::compare::{Comparison, Hash, MOST_HASHED_BYTES, compare, is_due};
use crate::local::boot::boot_s;
use crate::{Desired, Observed, Places};
use futures_util::future::join_all;
use quorate_base::durable;
use quorate_base::ident::NodeName;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The result of the last comparison, as the host remembers it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Note {
    /// Seconds on the clock of this boot.
    at_s: u64,
    verdict: Comparison,
}

/// Returns what the newest comparison said, made anew when a day has passed; none when there was none in this boot.
/// `answered` are those masters' members that can be asked.
pub(crate) async fn comparison(
    desired: &Desired,
    seen: &Observed,
    answered: &[(NodeName, Endpoint)],
) -> Option<Comparison> {
    let place = place(&seen.places);
    let note = read(&place);
    let seat = desired.members.keys().position(|name| *name == desired.me).unwrap_or_default();
    let now_s = boot_s();
    if seen.view.is_none() || !is_due(now_s, note.as_ref().map(|note| note.at_s), seat) {
        return note.map(|note| note.verdict);
    }
    // Noted before: what takes too long is not tried at every look.
    let comparison = Comparison::Unknown { why: "the comparison did not come to an end".into() };
    remember(&place, Note { at_s: now_s, verdict: comparison });
    let comparison = ask(answered, desired.members.len()).await;
    remember(&place, Note { at_s: now_s, verdict: comparison.clone() });
    Some(comparison)
}

/// Returns what the newest comparison of this boot said, if there was one.
pub(crate) fn noted(places: &Places) -> Option<Comparison> {
    read(&place(places)).map(|note| note.verdict)
}

/// Returns the members of the list, compared now, which counts as the comparison of the day. Those that cannot be asked
/// count as members without a hash.
pub(crate) async fn again(places: &Places, view: &MemberList, network: &dyn Network) -> Comparison {
    let opened = join_all(view.members.iter().filter_map(poll::endpoint_of).map(|(name, address)| async move {
        let endpoint = Endpoint::open(&name, address, network).await.ok()?;
        Some((name, endpoint))
    }));
    let opened: Vec<_> = opened.await.into_iter().flatten().collect();
    let verdict = ask(&opened, view.members.len()).await;
    // One that came to nothing leaves the question open.
    if !matches!(verdict, Comparison::Unknown { .. }) {
        remember(&place(places), Note { at_s: boot_s(), verdict: verdict.clone() });
    }
    verdict
}

fn place(places: &Places) -> PathBuf {
    places.run.with_file_name("etcd-hashes.json")
}

fn read(place: &Path) -> Option<Note> {
    serde_json::from_slice(&std::fs::read(place).ok()?).ok()
}

fn remember(place: &Path, note: Note) {
    let text = serde_json::to_vec(&note).unwrap_or_default();
    let _ignored = durable::replace(place, &text, 0o644, None);
}

/// Compares the members' hashes. Those that were not reached count as members without a hash.
///
/// etcd keeps the hash that it computed during its last compaction, and answers for that revision without a pause. For
/// large members this tries that revision first, and falls back to the newest one that all members have.
async fn ask(answered: &[(NodeName, Endpoint)], masters: usize) -> Comparison {
    let statuses = join_all(answered.iter().map(|(_, endpoint)| endpoint.status())).await;
    if statuses.iter().flatten().any(|status| status.database_bytes > MOST_HASHED_BYTES) {
        let compactions = join_all(answered.iter().map(|(_, endpoint)| endpoint.compacted())).await;
        if let Some(revision) = compactions.into_iter().flatten().flatten().min() {
            let verdict = ask_at(answered, masters, revision).await;
            if !matches!(verdict, Comparison::Unknown { .. }) {
                return verdict;
            }
        }
    }
    let revisions = join_all(answered.iter().map(|(_, endpoint)| endpoint.revision())).await;
    ask_at(answered, masters, revisions.into_iter().flatten().min().unwrap_or_default()).await
}

/// Asks one member after the other, so that at most one of them pauses.
async fn ask_at(answered: &[(NodeName, Endpoint)], masters: usize, revision: i64) -> Comparison {
    let mut told: Vec<(String, Result<Hash, String>)> = Vec::new();
    for (name, endpoint) in answered {
        told.push((name.to_string(), endpoint.hash_at(revision).await.map_err(|error| error.to_string())));
    }
    told.resize_with(masters.max(told.len()), || (String::new(), Err("no answer".into())));
    compare(&told)
}
