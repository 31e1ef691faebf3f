//! Decides which hosts `quorate poweroff` stops, and in what order.

use crate::remote::Result;
use crate::remote::ssh::Kind;
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::Node;
use quorate_model::manifest::{Manifest, Master};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;

/// The manifest in force at each address that was asked.
pub type Answers = BTreeMap<IpAddr, Result<Option<Manifest>>>;

/// The treatment of one listed master.
#[derive(Debug, PartialEq, Eq)]
pub enum Treatment {
    /// It goes through the stages.
    Stages,
    /// It may be on but has not answered, for this reason. It gets only the timer.
    TimerOnly(String),
    /// It is left alone, for this reason.
    LeftOut(String),
}

/// Decides from the `answer` at a master's address. The file may be outdated, and an address reused.
pub fn treatment(file: &Manifest, master: &Master, answer: &Result<Option<Manifest>>) -> Treatment {
    let Master { name, address, .. } = master;
    let stays = |why| Treatment::LeftOut(format!("the host at {address} stays on: {why}, so it may not be {name}"));
    match answer {
        Ok(None) => stays("it has no manifest"),
        Ok(Some(own)) if own.cluster_id != file.cluster_id => stays("it is of another cluster"),
        Ok(Some(_)) => Treatment::Stages,
        Err(error) => match error.unreachable() {
            None => Treatment::Stages,
            Some(Kind::Other) => Treatment::LeftOut(error.to_string()),
            Some(Kind::Hung | Kind::Throttled) => Treatment::TimerOnly(error.to_string()),
        },
    }
}

/// Returns whether the host at `address` has a manifest, and all manifests found are of this cluster and list it.
pub fn is_master(address: IpAddr, file: &Manifest, answers: &Answers) -> bool {
    let lists_it = |it: &Manifest| it.cluster_id == file.cluster_id && it.voters.iter().any(|it| it.address == address);
    matches!(answers.get(&address), Some(Ok(Some(_)))) && answers.values().flatten().flatten().all(lists_it)
}

/// Returns whether a master of this cluster has answered, so that the list of masters does not rest on the file alone.
pub fn is_list_confirmed(file: &Manifest, answers: &Answers) -> bool {
    answers.values().flatten().flatten().any(|it| it.cluster_id == file.cluster_id)
}

/// Returns the name and address of each worker among `nodes`, or the reason why it is left out.
pub fn workers(manifest: &Manifest, nodes: &[Node]) -> Vec<std::result::Result<(NodeName, IpAddr), String>> {
    let is_worker =
        |node: &&Node| manifest.voters.iter().all(|it| !node.addresses.contains(&it.address)) && !node.is_master;
    let host = |node: &Node| {
        let name = node.name.split('.').next()?.parse().or_else(|_| "worker".parse()).ok()?;
        // The address of a silent kubelet may belong to another host by now.
        node.is_ready.then_some((name, *node.addresses.first()?))
    };
    let left_out = |node: &Node| format!("the node {} is left out: it is not Ready, or has no address", node.name);
    nodes.iter().filter(is_worker).map(|node| host(node).ok_or_else(|| left_out(node))).collect()
}

/// The hosts of a stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Workers,
    Masters,
    FirstMaster,
    OtherMasters,
}

impl Group {
    /// Returns its positions among the `count` workers or masters that still answer.
    pub fn among(self, count: usize) -> Range<usize> {
        match self {
            Self::Workers | Self::Masters => 0..count,
            Self::FirstMaster => 0..count.min(1),
            Self::OtherMasters => count.min(1)..count,
        }
    }
}

/// The work of a stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    StopReconciling,
    StopPods,
    StopEtcd,
    PowerOff,
}

/// The stages, in order. Pods stop while the API still works. The first master's etcd stops last, so that it has the
/// newest data.
pub const STAGES: [(Group, Action); 7] = [
    (Group::Masters, Action::StopReconciling),
    (Group::Workers, Action::StopPods),
    (Group::Workers, Action::PowerOff),
    (Group::Masters, Action::StopPods),
    (Group::OtherMasters, Action::StopEtcd),
    (Group::FirstMaster, Action::StopEtcd),
    (Group::Masters, Action::PowerOff),
];

#[cfg(test)]
mod tests {
    use super::super::tests::{REPLACED, manifest, unreachable};
    use super::*;
    use crate::remote::Error;

    #[test]
    fn only_a_host_that_may_be_this_clusters_master_is_stopped() {
        let file = manifest(&[]);
        let m1 = &file.voters[0];
        let foreign = Manifest { cluster_id: "00000000-0000-4000-8000-000000000000".parse().unwrap(), ..file.clone() };
        for (answer, expected) in [
            (Ok(Some(file.clone())), "Stages"),
            (Err(Error::TooOld(m1.name.clone())), "Stages"),
            (Ok(None), "LeftOut"),
            (Ok(Some(foreign)), "LeftOut"),
            (Err(unreachable(m1, Kind::Other)), "LeftOut"),
            (Err(unreachable(m1, Kind::Hung)), "TimerOnly"),
            (Err(unreachable(m1, Kind::Throttled)), "TimerOnly"),
        ] {
            let found = format!("{:?}", treatment(&file, m1, &answer));
            assert!(found.starts_with(expected), "{found} instead of {expected}");
        }
    }

    #[test]
    fn a_master_gets_its_timer_only_if_every_manifest_lists_it() {
        let (file, replaced) = (manifest(&[]), manifest(&REPLACED));
        let [m1, m3] = [0, 2].map(|at| file.voters[at].address);
        let foreign = Manifest { cluster_id: "00000000-0000-4000-8000-000000000000".parse().unwrap(), ..file.clone() };
        for (at_m1, at_m3, expected) in [
            (Some(&foreign), Some(&file), false),
            (Some(&file), Some(&file), true),
            (None, Some(&file), true),
            (Some(&file), None, false),
            (Some(&replaced), Some(&file), false),
        ] {
            let answers = Answers::from([(m1, Ok(at_m1.cloned())), (m3, Ok(at_m3.cloned()))]);
            assert_eq!(is_master(m3, &file, &answers), expected);
            assert!(is_list_confirmed(&file, &answers));
        }
        assert!(!is_list_confirmed(&file, &Answers::from([(m1, Ok(None)), (m3, Ok(Some(foreign)))])));
    }

    #[test]
    fn a_worker_is_a_ready_node_that_is_no_master() {
        for (name, is_master, is_ready, host, expected) in [
            ("w1.example.org", false, true, Some(21), Some(Ok("w1"))),
            ("w1", false, false, Some(21), Some(Err(()))),
            ("w1", false, true, None, Some(Err(()))),
            ("former", true, true, Some(21), None),
            ("unlabelled", false, true, Some(11), None),
        ] {
            let addresses = host.map(|host| [10, 20, 0, host].into()).into_iter().collect();
            let node = Node { name: name.into(), kubelet: None, is_master, is_ready, addresses };
            let found = workers(&manifest(&[]), &[node]).pop();
            assert_eq!(found.as_ref().map(|it| it.as_ref().map(|it| it.0.as_str()).map_err(drop)), expected, "{name}");
        }
    }

    #[test]
    fn pods_stop_before_their_host_and_workers_before_the_api() {
        use {Action::*, Group::*};
        let at = |stage| STAGES.iter().position(|it| *it == stage).unwrap();
        for (earlier, later) in [
            ((Masters, StopReconciling), (Workers, StopPods)),
            ((Workers, StopPods), (Workers, PowerOff)),
            ((Workers, StopPods), (Masters, StopPods)),
            ((Masters, StopPods), (OtherMasters, StopEtcd)),
            ((FirstMaster, StopEtcd), (Masters, PowerOff)),
        ] {
            assert!(at(earlier) < at(later), "{earlier:?} comes before {later:?}");
        }
    }

    #[test]
    fn each_member_stops_once_and_the_first_one_last() {
        for (masters, expected) in [(0, vec![]), (1, vec![0]), (3, vec![1, 2, 0])] {
            let stages = STAGES.iter().filter(|(_, action)| *action == Action::StopEtcd);
            assert_eq!(stages.flat_map(|(group, _)| group.among(masters)).collect::<Vec<_>>(), expected);
        }
    }
}
