//! Decides which findings only follow from another one.

use super::{Finding, Verdict, cluster, kubernetes, units};
use crate::status::{Health, Status};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::Part;
use quorate_model::kubernetes::state::{KUBELET, RUNTIME};

/// A finding with those that follow from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// The finding whose remedy ends them all.
    pub finding: Finding,
    /// Its effects.
    pub effects: Vec<Finding>,
}

/// The subject of a finding. A cause always comes earlier in this list than its effects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Disk,
    /// This host's link, certificate or clock keeps it from asking the others.
    Isolation,
    OwnLock,
    EtcdUnit,
    VrrpUnit,
    Timer,
    FailedStart,
    Quorum,
    PeerLock,
    Path,
    OwnMember,
    Peer,
    Runtime,
    Kubelet,
    /// kubelet may still run with its earlier settings.
    KubeletFile,
    Probe,
    /// A static pod other than the API server.
    Component,
    Symptom,
    Other,
}

/// Groups `found` by cause. Each group takes the place of its first member.
pub(super) fn fold(status: &Status, found: &[Finding]) -> Vec<Cause> {
    let subjects: Vec<_> = found.iter().map(|finding| subject(status, finding)).collect();
    let cause_of = |effect: &usize| {
        let causes = (0..found.len()).filter(|cause| subjects[*cause] < subjects[*effect]);
        let explaining = causes.filter(|cause| explains(status, subjects[*cause], subjects[*effect], &found[*effect]));
        explaining.min_by_key(|cause| subjects[*cause])
    };
    let roots: Vec<_> = (0..found.len()).filter_map(|at| std::iter::successors(Some(at), cause_of).last()).collect();
    let firsts = roots.iter().enumerate().filter(|(at, root)| !roots[..*at].contains(root));
    let group = |(_, root): (usize, &usize)| {
        let effects = (0..found.len()).filter(|at| at != root && roots[*at] == *root);
        Cause { finding: found[*root].clone(), effects: effects.map(|at| found[at].clone()).collect() }
    };
    firsts.map(group).collect()
}

fn subject(status: &Status, finding: &Finding) -> Subject {
    let holds_lock = status.turn.as_ref().is_some_and(|turn| Some(&turn.holder) == status.host.as_ref());
    match finding.code {
        Code::DiskFull | Code::DiskReadOnly | Code::DataLinked => Subject::Disk,
        Code::HostIsolated | Code::CertificateUnusable => Subject::Isolation,
        _ if super::is_cause(status, finding) => Subject::Isolation,
        Code::InMaintenance => Subject::OwnLock,
        // An overdue holder waits for the repair of its fault, so that must keep its remedy.
        Code::RebootLockHeld if holds_lock => Subject::Symptom,
        Code::RebootLockHeld | Code::RebootLockOverdue if !holds_lock => Subject::PeerLock,
        Code::UnitDown if finding.part == Some(Part::Etcd) => Subject::EtcdUnit,
        Code::UnitDown if finding.part == Some(Part::Vrrp) => Subject::VrrpUnit,
        Code::UnitDown => Subject::Timer,
        Code::StepFailed => Subject::FailedStart,
        // The plan's wait for the quorum has the same code.
        Code::NoQuorum if finding.verdict == Verdict::Down => Subject::Quorum,
        Code::VrrpPathBroken => Subject::Path,
        Code::EtcdStranded => Subject::OwnMember,
        Code::MemberUnhealthy if finding.verdict == Verdict::Waiting => Subject::Symptom,
        Code::MemberUnhealthy if cluster::is_own_member(status, finding) => Subject::OwnMember,
        Code::MemberUnhealthy => Subject::Peer,
        Code::KubernetesComponentDown if kubernetes::is_about(finding, RUNTIME) => Subject::Runtime,
        Code::KubernetesComponentDown if kubernetes::is_about(finding, KUBELET) => Subject::Kubelet,
        Code::KubernetesComponentDown => Subject::Component,
        Code::KubernetesFileUnreadable if finding.what == kubernetes::KUBELET_FILE => Subject::KubeletFile,
        Code::ProbeFailing => Subject::Probe,
        Code::NoSpare
        | Code::NoSpareServer
        | Code::NoQuorum
        | Code::EtcdUnknown
        | Code::VrrpNotReady
        | Code::VrrpStateUnknown
        | Code::VrrpChanged
        | Code::VipNoHolder
        | Code::VipContested
        | Code::PrevoteIncomplete
        | Code::KubernetesNodeNotReady
        | Code::StatusStale => Subject::Symptom,
        _ => Subject::Other,
    }
}

fn explains(status: &Status, cause: Subject, subject: Subject, effect: &Finding) -> bool {
    use Subject::{
        Component, Disk, EtcdUnit, FailedStart, Isolation, Kubelet, OwnLock, OwnMember, Path, Peer, PeerLock, Probe,
        Quorum, Runtime, Symptom, Timer, VrrpUnit,
    };
    let is = |codes: &[Code]| subject == Symptom && codes.contains(&effect.code);
    let is_spare = is(&[Code::NoSpare, Code::NoSpareServer]);
    // Whatever takes this master's member away also stops its API server, and then its controllers.
    let follows_member = matches!(subject, OwnMember | Probe | Component)
        || is(&[Code::MemberUnhealthy, Code::EtcdUnknown, Code::NoQuorum, Code::VrrpChanged])
        || (is_spare && unhealthy_peers(status).next().is_none());
    let is_own_node = is(&[Code::KubernetesNodeNotReady]) && not_ready(status).all(|it| is_host(status, it));
    let is_of_peers = |is_meant: &dyn Fn(&str) -> bool| match effect.code {
        Code::KubernetesNodeNotReady => not_ready(status).all(is_meant),
        Code::PrevoteIncomplete => status
            .votes
            .iter()
            .all(|vote| vote.fallback.is_none() && vote.silent.iter().all(|name| is_meant(name.as_str()))),
        _ => subject == Peer && unhealthy_peers(status).all(|name| is_meant(name.as_str())),
    };
    let holds_lock = |name: &str| status.turn.as_ref().is_some_and(|turn| turn.holder.as_str() == name);
    let vrrp = [Code::VrrpNotReady, Code::VrrpStateUnknown, Code::VrrpChanged, Code::NoSpareServer];
    match cause {
        Disk => follows_member || matches!(subject, EtcdUnit | FailedStart),
        Isolation => follows_member || matches!(subject, Quorum | Path | Peer) || is(&vrrp) || is(&[Code::VipNoHolder]),
        OwnLock => is(&[Code::RebootLockHeld, Code::NoSpareServer]),
        EtcdUnit => follows_member || (subject == FailedStart && units::is_start_of(effect, Part::Etcd)),
        VrrpUnit => is(&vrrp) || (subject == FailedStart && units::is_start_of(effect, Part::Vrrp)),
        Timer => is(&[Code::StatusStale]),
        Quorum => follows_member || matches!(subject, Path | Peer) || is(&[Code::VipNoHolder, Code::PrevoteIncomplete]),
        PeerLock => is_of_peers(&holds_lock),
        Path => is(&[Code::VipContested, Code::VipNoHolder]) || is_of_peers(&|name| is_behind_cut(status, name)),
        OwnMember => follows_member || is_own_node,
        Peer => {
            is_spare
                || is(&[Code::VrrpChanged])
                || is_of_peers(&|name| holds_lock(name) || unhealthy_peers(status).any(|peer| peer.as_str() == name))
        }
        Runtime | Kubelet | Probe => {
            matches!(subject, Kubelet | Probe | Component)
                || is(&[Code::NoSpareServer, Code::VrrpChanged])
                || is_own_node
        }
        Subject::KubeletFile => is_own_node,
        FailedStart | Component | Symptom | Subject::Other => false,
    }
}

fn is_host(status: &Status, name: &str) -> bool {
    status.host.as_ref().is_some_and(|host| host.as_str() == name)
}

fn unhealthy_peers(status: &Status) -> impl Iterator<Item = &NodeName> {
    let unhealthy = status.masters.iter().filter(|master| master.health == Health::Unhealthy);
    unhealthy.map(|master| &master.name).filter(|name| !is_host(status, name.as_str()))
}

fn not_ready(status: &Status) -> impl Iterator<Item = &str> {
    status.kubernetes.iter().flat_map(|seen| &seen.not_ready).map(String::as_str)
}

/// Returns whether a broken path lies between this master and `peer`.
fn is_behind_cut(status: &Status, peer: &str) -> bool {
    let mut paths = status.votes.iter().flat_map(|vote| &vote.broken).filter(|path| !path.only_vrrp);
    paths.any(|path| {
        let ends = [path.from.as_str(), path.to.as_str()];
        ends.contains(&peer) && ends.iter().any(|end| is_host(status, end))
    })
}
