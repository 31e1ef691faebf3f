//! Second holders, broken paths between masters, and a pre-vote that is not in force.

use super::{Finding, Verdict};
use crate::status::{BrokenPath, EtcdStatus, Status, VoteStatus};
use quorate_base::code::Code;
use quorate_base::plan::Part;
use quorate_model::manifest::host::joined;
use quorate_vrrp::machine::Fallback;

const OPEN_THE_PATH: &str =
    "check the cables, switch ports and filters between these masters; IP protocol 112 and UDP port 2383 have to pass";

pub(super) fn votes(status: &Status, found: &mut Vec<Finding>) {
    for vote in &status.votes {
        found.extend(contested(vote).into_iter().chain(broken(vote)).chain(stranded(vote)));
        // Until etcd is formed, the plan already names the masters that are missing.
        if status.etcd != EtcdStatus::Unformed {
            found.extend(incomplete(vote));
        }
    }
}

fn finding(code: Code, verdict: Verdict, what: String, why: String, remedy: &str) -> Finding {
    Finding { code, verdict, part: Some(Part::Vrrp), what, why, remedy: remedy.into() }
}

fn contested(vote: &VoteStatus) -> Option<Finding> {
    let what = format!("{} hold virtual router {} together", joined(&vote.holders, " and "), vote.router_id);
    let why = "one does not hear the other, so clients may reach either".into();
    (vote.holders.len() > 1).then(|| finding(Code::VipContested, Verdict::Degraded, what, why, OPEN_THE_PATH))
}

fn broken(vote: &VoteStatus) -> Option<Finding> {
    let describe = |BrokenPath { from, to, only_vrrp }: &BrokenPath| {
        if *only_vrrp { format!("{to} gets no VRRP from {from}") } else { format!("{to} does not hear {from}") }
    };
    let what = vote.broken.iter().map(describe).collect::<Vec<_>>().join("; ");
    let why = format!("messages of virtual router {} on '{}' do not arrive", vote.router_id, vote.link);
    let remedy = if vote.broken.iter().all(|path| path.only_vrrp) {
        "allow IP protocol 112 on the switch; if it drops multicast, add 'transport: unicast' under 'spec.vrrp'"
    } else if vote.holders.is_empty() {
        "start the masters that are down; if they run, check this master's cable and switch port"
    } else {
        OPEN_THE_PATH
    };
    (!vote.broken.is_empty()).then(|| finding(Code::VrrpPathBroken, Verdict::Degraded, what, why, remedy))
}

fn stranded(vote: &VoteStatus) -> Option<Finding> {
    let what = "this master's etcd member has no leader".into();
    let why = "its API server cannot serve, so another master is preferred for the VIP".into();
    let remedy = "'quorate status' on another master; if etcd works there, allow TCP port 2380 to and from this one";
    vote.etcd_stranded.then(|| finding(Code::EtcdStranded, Verdict::Degraded, what, why, remedy))
}

fn incomplete(vote: &VoteStatus) -> Option<Finding> {
    const REMEDY: &str = "run the VRRP daemon of this release on every master, and allow UDP port 2383 on the switch";
    let plain = format!("virtual router {} fails over by plain VRRP, without a pre-vote", vote.router_id);
    let (what, why, remedy) = match vote.fallback {
        Some(Fallback::SettingsDiffer) => (
            plain,
            "the masters run different lists of masters or advertisement intervals",
            "deliver the same manifest to every master",
        ),
        Some(Fallback::NoReports) => {
            (plain, "the holder runs keepalived or an older release, or its reports are filtered", REMEDY)
        }
        Some(Fallback::NoMajorityYet) => {
            (plain, "most masters are down, run keepalived or an older release, or their reports are filtered", REMEDY)
        }
        None if vote.silent.is_empty() || vote.holders.is_empty() => return None,
        None => (
            format!("this master does not hear {} on virtual router {}", joined(&vote.silent, ", "), vote.router_id),
            "a silent master is down, in maintenance or cut off, or follows plain VRRP without a pre-vote",
            "read 'quorate status' there; if its VRRP daemon runs and is of this release, allow UDP port 2383",
        ),
    };
    Some(finding(Code::PrevoteIncomplete, Verdict::Fine, what, why.into(), remedy))
}
