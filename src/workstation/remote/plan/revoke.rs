//! Decides when retired certificates may be revoked. A leaving member needs its certificate until it is out of etcd.

use crate::remote::cluster::Cluster;
use crate::remote::progress::has_only_listed_members;
use quorate_model::manifest::Manifest;
use quorate_model::pki::ledger::Issued;
use quorate_model::pki::retired::Fate;
use quorate_model::quorum::quorum;

/// Returns those of the `retired` certificates that the generation after `in_force` can revoke.
///
/// # Errors
/// The reason to wait.
pub fn revocable(retired: Vec<(Issued, Fate)>, in_force: &Manifest, cluster: &Cluster) -> Result<Vec<Issued>, String> {
    let retired: Vec<_> = retired.into_iter().filter(|it| it.1 == Fate::Revoke).map(|it| it.0).collect();
    let members =
        cluster.hosts.iter().filter(|host| host.answer.is_ok() && in_force.master(&host.master.name).is_some());
    let (ready, others): (Vec<_>, Vec<_>) = members.partition(|host| {
        host.installed().is_some() && host.status().is_some_and(|status| has_only_listed_members(status, in_force))
    });
    match others.first().map(|host| &host.master.name) {
        _ if retired.is_empty() => Ok(retired),
        Some(name) => {
            Err(format!("{name} does not show the masters of generation {} as etcd's only voters", in_force.generation))
        }
        None if ready.len() < quorum(in_force.voters.len()) => Err("too few masters answer".into()),
        None => Ok(retired),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{cluster, manifest};
    use super::*;
    use serde_json::json;

    #[test]
    fn a_revocation_waits_until_a_quorum_sees_only_the_listed_members() {
        let file = manifest(&[]);
        let masters = ["m1", "m2", "m3"].map(|name| json!({ "name": name, "member": "voter" }));
        for (answering, voters, retired, expected) in [
            (3, 3, 1, Ok(1)),
            (2, 3, 1, Ok(1)),
            (1, 3, 1, Err("too few")),
            (3, 4, 1, Err("m1 does not show")),
            (1, 4, 0, Ok(0)),
        ] {
            let status =
                json!({ "manifest": { "digest": file.digest }, "masters": masters, "etcd": { "voters": voters } });
            let cluster = cluster(&file, [0, 1, 2].map(|at| (at < answering).then_some(&file)), &status);
            let fates = [vec![Fate::InUse, Fate::ByHand], vec![Fate::Revoke; retired]].concat();
            let all = fates.into_iter().map(|fate| (cluster.hosts[0].installed().unwrap().node.clone(), fate));
            match (revocable(all.collect(), &file, &cluster), expected) {
                (Ok(found), Ok(count)) => assert_eq!(found.len(), count),
                (Err(why), Err(words)) => assert!(why.starts_with(words), "{why}"),
                (found, _) => panic!("{found:?} instead of {expected:?}"),
            }
        }
    }
}
