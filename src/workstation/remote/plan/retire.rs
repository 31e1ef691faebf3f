//! Decides whether a former master's containers may be stopped, and whether its Node may be deleted.

use crate::remote::Result;
use crate::remote::progress::is_master_of;
use crate::remote::status::Summary;
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::{Node, Step};
use quorate_model::manifest::{Manifest, Master};

/// Returns whether the workstation logs in to the former master `host`. A present server may have its address.
pub fn may_contact(host: &Master, manifest: &Manifest, skip: &[NodeName]) -> bool {
    !skip.contains(&host.name) && manifest.servers().all(|server| server.address != host.address)
}

/// Returns whether a host with this manifest `in_force` is a former master of the cluster. It calls `status` only for a
/// host of this cluster.
///
/// # Errors
/// Those of `status`.
pub fn is_former(
    manifest: &Manifest,
    in_force: Option<&Manifest>,
    status: impl FnOnce() -> Result<Summary>,
) -> Result<bool> {
    Ok(in_force.is_some_and(|it| it.cluster_id == manifest.cluster_id) && !is_master_of(&status()?, manifest))
}

/// Returns the request that deletes `node`, after the attempt to stop its containers.
///
/// # Errors
/// The reason why the Node stays.
pub fn removal(node: &Node, has_stopped: &Result<bool>) -> std::result::Result<Step, String> {
    match has_stopped {
        Err(error) => Err(format!("cannot stop its containers: {error}")),
        Ok(false) if node.is_ready => Err("it is still Ready".into()),
        Ok(false) => Ok(Step::RemoveNodeIfOff(node.name.clone())),
        Ok(true) => Ok(Step::RemoveNode(node.name.clone())),
    }
}

/// Returns the last host that had the name of `master` at another address. `earlier` has the oldest manifest first.
pub fn predecessor<'a>(master: &Master, earlier: &'a [Manifest]) -> Option<&'a Master> {
    earlier.iter().filter_map(|it| it.master(&master.name)).rfind(|was| was.address != master.address)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{REPLACED, manifest, names, unreachable};
    use super::*;
    use crate::remote::ssh::Kind;
    use serde_json::json;

    #[test]
    fn a_node_goes_only_if_its_containers_have_stopped_or_its_host_may_be_off() {
        let failed = Err(unreachable(&manifest(&[]).voters[0], Kind::Hung));
        for (is_ready, has_stopped, expected) in [
            (true, Ok(true), "Ok(RemoveNode("),
            (false, Ok(true), "Ok(RemoveNode("),
            (false, Ok(false), "Ok(RemoveNodeIfOff("),
            (true, Ok(false), "still Ready"),
            (false, failed, "cannot stop"),
        ] {
            let node = Node { name: "m3".into(), kubelet: None, is_master: true, is_ready, addresses: Vec::new() };
            let found = format!("{:?}", removal(&node, &has_stopped));
            assert!(found.contains(expected), "{found}");
        }
    }

    #[test]
    fn containers_are_stopped_only_on_a_former_master() {
        let (old, new) = (manifest(&[]), manifest(&REPLACED));
        for (host, skip, expected) in [(2, "", true), (2, "m3", false), (0, "", false)] {
            assert_eq!(may_contact(&old.voters[host], &new, &names(skip)), expected, "{host} {skip}");
        }
        let foreign = Manifest { cluster_id: "00000000-0000-4000-8000-000000000000".parse().unwrap(), ..old.clone() };
        for (in_force, host, expected) in [
            (Some(&old), "m3", true),
            (Some(&new), "m3", true),
            (Some(&new), "m4", false),
            (Some(&foreign), "m3", false),
            (None, "m3", false),
        ] {
            let status = || json!({ "host": host, "manifest": { "digest": in_force.unwrap().digest } });
            assert_eq!(is_former(&new, in_force, || Ok(serde_json::from_value(status()).unwrap())).unwrap(), expected);
        }
    }

    #[test]
    fn the_predecessor_is_the_last_one_at_another_address() {
        let at = |address| manifest(&[("10.20.0.13", address)]);
        let now = at("10.20.0.15");
        for (earlier, expected) in [
            (vec![now.clone()], None),
            (vec![at("10.20.0.13"), at("10.20.0.14"), now.clone()], Some([10, 20, 0, 14].into())),
        ] {
            assert_eq!(predecessor(&now.voters[2], &earlier).map(|it| it.address), expected);
        }
    }
}
