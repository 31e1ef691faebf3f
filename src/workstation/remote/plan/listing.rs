//! Finds the cluster's present masters, starting from a manifest file of any age.

use crate::remote::{Error, Result};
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
    pub silent: BTreeMap<IpAddr, Error>,
    /// The addresses at which another cluster's master answers.
    pub foreign: BTreeSet<IpAddr>,
}

/// Asks the masters of `file`, and those of each newer manifest that one of them has. `ask` returns a master's manifest
/// in force. It also gets the masters that come next.
pub fn search(
    file: &Manifest,
    skip: &[NodeName],
    mut ask: impl FnMut(&Master, &VecDeque<Master>) -> Result<Option<Manifest>>,
) -> Listing {
    let (mut asked, mut foreign, mut silent) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    let mut newest: Option<Manifest> = None;
    let mut lists = BTreeMap::new();
    let mut queue: VecDeque<_> = file.voters.iter().cloned().collect();
    while let Some(master) = queue.pop_front().filter(|_| asked.len() < MOST_ASKED) {
        if skip.contains(&master.name) || !asked.insert(master.address) {
            continue;
        }
        match ask(&master, &queue) {
            Ok(Some(found)) if found.cluster_id != file.cluster_id => drop(foreign.insert(master.address)),
            Ok(Some(found)) => {
                lists.insert(master.address, found.voters.clone());
                if newest.as_ref().is_none_or(|it| it.generation < found.generation) {
                    // A later generation knows better than the file which hosts are worth waiting for.
                    if found.generation > file.generation {
                        queue.clear();
                    }
                    queue.extend(found.voters.iter().cloned());
                    newest = Some(found);
                }
            }
            Ok(None) => {}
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

#[cfg(test)]
mod tests {
    use super::super::tests::{REPLACED, SECOND, manifest, names, unreachable};
    use super::*;
    use crate::remote::ssh::Kind;

    #[test]
    fn the_present_masters_are_those_that_the_hosts_list() {
        let (old, new) = (manifest(&[]), manifest(&[&REPLACED[..], &[SECOND]].concat()));
        let foreign = Manifest { cluster_id: "00000000-0000-4000-8000-000000000000".parse().unwrap(), ..new.clone() };
        let (old, new, foreign) = (Some(&old), Some(&new), Some(&foreign));
        for (case, hosts, skip, masters, silent, strangers) in [
            ("the file is current", [old, old, old, None], "", "m1 m2 m3", 0, 0),
            ("m3 was replaced", [new, new, None, new], "", "m1 m2 m4", 0, 0),
            ("m2 lacks the replacement", [new, old, old, new], "", "m1 m2 m4 m3", 0, 0),
            ("only a skipped master is newer", [new, old, old, new], "m1", "m1 m2 m3", 0, 0),
            ("another cluster has an address", [foreign, old, old, None], "", "m1 m2 m3", 0, 1),
            ("none answers", [None; 4], "", "m1 m2 m3", 3, 0),
        ] {
            let found = search(old.unwrap(), &names(skip), |master, _| {
                let at = names("m1 m2 m3 m4").iter().position(|name| *name == master.name).unwrap();
                hosts[at].cloned().map(Some).ok_or_else(|| unreachable(master, Kind::Other))
            });
            let listed: Vec<_> = found.manifest.voters.iter().map(|it| it.name.clone()).collect();
            assert_eq!(
                (listed, found.silent.len(), found.foreign.len()),
                (names(masters), silent, strangers),
                "{case}"
            );
        }
    }
}
