//! Finds the cluster's present masters, starting from a manifest file of any age.

use super::ssh::Login;
use quorate_base::ident::NodeName;
use quorate_model::manifest::{Manifest, Master};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

/// More addresses than any chain of replacements leads to.
const MOST_ASKED: usize = 64;

/// The result of the search.
#[derive(Debug)]
pub struct Listing {
    /// The newest manifest in force, with the masters that have yet to leave; the file if no master has one.
    pub manifest: Manifest,
    /// The error of each address that did not answer.
    pub silent: BTreeMap<IpAddr, super::Error>,
    /// The addresses at which another cluster's master answers.
    pub foreign: BTreeSet<IpAddr>,
}

/// Asks the masters of `file`, and those of each newer manifest that one of them has.
pub fn list(login: &Login, file: &Manifest, skip: &[NodeName]) -> Listing {
    search(file, skip, |master, _| Ok(login.to(master).in_force()?.map(|found| found.manifest)))
}

/// Does the same with `ask`, which returns a master's manifest in force. It also gets the masters that come next.
pub fn search(
    file: &Manifest,
    skip: &[NodeName],
    mut ask: impl FnMut(&Master, &VecDeque<Master>) -> super::Result<Option<Manifest>>,
) -> Listing {
    let (mut asked, mut foreign, mut silent) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    let mut newest: Option<Manifest> = None;
    let mut lists = BTreeMap::new();
    let mut queue: VecDeque<_> = file.voters.iter().cloned().collect();
    while let Some(master) = queue.pop_front().filter(|_| asked.len() < MOST_ASKED) {
        if skip.contains(&master.name) || !asked.insert(master.address) {
            continue;
        }
        let answer = ask(&master, &queue);
        if let Ok(Some(found)) = &answer
            && found.cluster_id == file.cluster_id
        {
            lists.insert(master.address, found.voters.clone());
        }
        match answer {
            Ok(Some(found)) if found.cluster_id != file.cluster_id => drop(foreign.insert(master.address)),
            Ok(Some(found)) if newest.as_ref().is_none_or(|it| it.generation < found.generation) => {
                // A later generation knows better than the file which hosts are worth waiting for.
                if found.generation > file.generation {
                    queue.clear();
                }
                queue.extend(found.voters.iter().cloned());
                newest = Some(found);
            }
            Ok(_) => {}
            Err(error) => drop(silent.insert(master.address, error)),
        }
    }
    let mut manifest = newest.unwrap_or_else(|| file.clone());
    // A master stays one until every other has the manifest that removes it.
    let listed: Vec<_> = manifest.voters.iter().filter_map(|it| lists.get(&it.address)).flatten().collect();
    for master in listed {
        if manifest.voters.iter().all(|it| it.name != master.name && it.address != master.address) {
            manifest.voters.push(master.clone());
        }
    }
    // A master may have its new address before it has the manifest that says so.
    for master in manifest.voters.iter_mut().filter(|it| silent.contains_key(&it.address)) {
        let answers = |address| asked.contains(address) && !silent.contains_key(address);
        let moved = file.voters.iter().find(|it| it.identity == master.identity && answers(&it.address));
        master.address =
            moved.filter(|_| file.generation >= manifest.generation).map_or(master.address, |it| it.address);
    }
    Listing { manifest, silent, foreign }
}
