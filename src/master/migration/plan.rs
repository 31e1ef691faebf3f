//! The steps of each stage in both directions, and the order in which masters take the stages.
//!
//! Every step is idempotent, so an interrupted stage is run again from its first step, in either direction.

use quorate_base::ident::NodeName;
use quorate_model::manifest::migration::{Migration, Service};
use quorate_model::protocol::{Progress, Stage};
use std::collections::BTreeMap;
use std::fmt;

/// The direction of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Onto quorate.
    Forward,
    /// Back to the former software.
    Back,
}

/// One step on one master; `Display` says what it does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step<'a> {
    Snapshot,
    SaveKubeadm,
    StopOldVip(&'a Service),
    StartOldVip(&'a Service),
    StartVrrp,
    StopVrrp,
    Drain,
    StopApi(&'a Service),
    StartApi(&'a Service),
    RepointApi(&'a Service),
    RestoreApi(&'a Service),
    StopOldEtcd(&'a Service),
    StartOldEtcd(&'a Service),
    AddCa,
    RemoveCa,
    Adopt,
    Disown,
    UpdateKubeadm,
    RestoreKubeadm,
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Snapshot => f.write_str("take a snapshot of etcd and verify its hash"),
            Self::SaveKubeadm => f.write_str("archive kubeadm's stored configuration"),
            Self::StopOldVip(it) | Self::StopApi(it) | Self::StopOldEtcd(it) => write!(f, "stop {it}"),
            Self::StartOldVip(it) | Self::StartApi(it) | Self::StartOldEtcd(it) => write!(f, "start {it}"),
            Self::StartVrrp => f.write_str("start quorate-vrrpd and wait for its probes"),
            Self::StopVrrp => f.write_str("stop quorate-vrrpd"),
            Self::Drain => f.write_str("move etcd's leadership away, and stop quorate-vrrpd to move the VIP"),
            Self::RepointApi(_) => f.write_str("point the API server at quorate's etcd"),
            Self::RestoreApi(_) => f.write_str("point the API server at the old etcd"),
            Self::AddCa => f.write_str("add quorate's CA to the old etcd's CA files"),
            Self::RemoveCa => f.write_str("remove quorate's CA from the old etcd's CA files"),
            Self::Adopt => f.write_str("move the data and start quorate-etcd as the same member"),
            Self::Disown => f.write_str("stop quorate-etcd and move the data back"),
            Self::UpdateKubeadm => f.write_str("declare etcd external in kubeadm's stored configuration"),
            Self::RestoreKubeadm => f.write_str("restore etcd in kubeadm's stored configuration"),
        }
    }
}

/// Returns the steps that do a stage, or undo it.
pub(super) fn steps<'a>(from: &'a Migration, stage: Stage, direction: Direction) -> Vec<Step<'a>> {
    use Direction::{Back, Forward};
    use Step::*;
    let (vip, api, etcd) = (from.vip.as_ref(), from.api_server.as_ref(), &from.etcd);
    // The API server stops first: a balancer retries a refused connection, but not a request that waits for etcd.
    let drained = |work: [Option<Step<'a>>; 3]| {
        [&[Some(Drain), api.map(StopApi)][..], &work, &[api.map(StartApi), Some(StartVrrp)]].concat()
    };
    let steps = match (stage, direction) {
        (Stage::Snapshot, Forward) => vec![Some(Snapshot), from.kubeadm.then_some(SaveKubeadm)],
        // Software that cannot hear quorate starts only when quorate has stopped on all masters.
        (Stage::Snapshot, Back) => vec![vip.filter(|_| !from.shared_vip).map(StartOldVip)],
        (Stage::Vip, Forward) => vec![vip.map(StopOldVip), Some(StartVrrp)],
        (Stage::Vip, Back) => vec![Some(StopVrrp), vip.filter(|_| from.shared_vip).map(StartOldVip)],
        (Stage::Trust, Forward) => drained([Some(AddCa), Some(StopOldEtcd(etcd)), Some(StartOldEtcd(etcd))]),
        // The starts matter only if the stage was interrupted.
        (Stage::Trust, Back) => vec![Some(RemoveCa), Some(StartOldEtcd(etcd)), api.map(StartApi), Some(StartVrrp)],
        (Stage::Etcd, Forward) => drained([Some(StopOldEtcd(etcd)), Some(Adopt), api.map(RepointApi)]),
        (Stage::Etcd, Back) => drained([Some(Disown), Some(StartOldEtcd(etcd)), api.map(RestoreApi)]),
        (Stage::Kubeadm, Forward) => vec![from.kubeadm.then_some(UpdateKubeadm)],
        (Stage::Kubeadm, Back) => vec![from.kubeadm.then_some(RestoreKubeadm)],
    };
    steps.into_iter().flatten().collect()
}

/// Returns the stages that a master has left, in order.
pub fn remaining(progress: Progress, direction: Direction) -> Vec<Stage> {
    let all = Stage::ALL.into_iter();
    match direction {
        Direction::Forward => all.filter(|stage| Some(*stage) > progress.done).collect(),
        Direction::Back => all.rev().filter(|stage| Some(*stage) <= progress.touched()).collect(),
    }
}

/// Returns whether a remaining step stops this master's member.
pub(super) fn stops_member(from: &Migration, progress: Progress, direction: Direction) -> bool {
    remaining(progress, direction).into_iter().any(|stage| steps(from, stage, direction).contains(&Step::Drain))
}

/// Returns a line for each remaining step.
pub fn outline(from: &Migration, progress: Progress, direction: Direction) -> Vec<String> {
    let lines = |stage| steps(from, stage, direction).into_iter().map(move |step| format!("{stage:<8}  {step}"));
    remaining(progress, direction).into_iter().flat_map(lines).collect()
}

/// Returns the progress while `stage` is being changed.
pub(super) fn begun(progress: Progress, stage: Stage) -> Progress {
    Progress { done: stage.previous(), partial: Some(stage), ..progress }
}

/// Returns the progress after that.
pub(super) fn ended(progress: Progress, direction: Direction) -> Progress {
    let done = if direction == Direction::Forward { progress.touched() } else { progress.done };
    Progress { done, partial: None, ..progress }
}

/// Returns the master that has to go before this one may begin `stage`.
///
/// The holder of the VIP changes its software last, so that its successor runs the same.
pub(super) fn awaited(
    stage: Stage,
    direction: Direction,
    holds_vip: bool,
    others: &BTreeMap<NodeName, Progress>,
) -> Option<&NodeName> {
    let goes_last = stage == Stage::Vip && holds_vip;
    let lags = |other: &Progress| match direction {
        Direction::Forward => other.done < if goes_last { Some(stage) } else { stage.previous() },
        Direction::Back => other.touched() > if goes_last { stage.previous() } else { Some(stage) },
    };
    others.iter().find(|(_, other)| lags(other)).map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Returns the states that one move of any master leads to. Master 0 holds the VIP.
    fn moves(state: [Progress; 3], direction: Direction) -> Vec<[Progress; 3]> {
        let after = |me: usize| {
            let stage = *remaining(state[me], direction).first()?;
            let others = (0..3).filter(|at| *at != me).map(|at| (format!("m{at}").parse().unwrap(), state[at]));
            let mut next = state;
            if state[me].partial.is_some() {
                next[me] = ended(state[me], direction);
            } else if state.iter().all(|it| it.partial.is_none())
                && awaited(stage, direction, me == 0, &others.collect()).is_none()
            {
                next[me] = begun(state[me], stage);
            }
            (next != state).then_some(next)
        };
        (0..3).filter_map(after).collect()
    }

    #[test]
    fn in_any_mix_of_directions_masters_stay_within_one_stage_and_can_reach_both_ends() {
        let (mut seen, mut open) = (BTreeSet::new(), vec![[Progress::default(); 3]]);
        while let Some(state) = open.pop() {
            if !seen.insert(state) {
                continue;
            }
            let first = state.iter().map(Progress::touched).max().unwrap();
            assert!(state.iter().all(|it| it.done >= first.and_then(Stage::previous)), "{state:?}");
            for direction in [Direction::Forward, Direction::Back] {
                let at_the_end = state.iter().all(|it| remaining(*it, direction).is_empty());
                assert_eq!(moves(state, direction).is_empty(), at_the_end, "{state:?} {direction:?}");
                open.extend(moves(state, direction));
            }
        }
        assert!(seen.iter().any(|state| state.iter().all(|it| it.done == Some(Stage::LAST))));
    }
}
