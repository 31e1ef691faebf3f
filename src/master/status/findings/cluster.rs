//! The faults in the cluster, as seen from this host: quorum, VIP, the other masters.

use super::{Finding, Verdict, units};
use crate::status::{EtcdStatus, Health, MasterStatus, MemberRole, Status, VrrpRole, storm};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::Part;
use quorate_etcd::change::MEMBER_LIST;
use quorate_etcd::cluster::alarm::fenced;
use quorate_model::protocol::FINISH_OR_CANCEL;
use quorate_model::quorum;
use quorate_system::systemd::Unit;

/// The codes with which the plan says that another host answers for the VIP.
const FOUND_BY_ARP: [Code; 2] = [Code::AddressConflict, Code::VrrpPathBroken];

pub(super) fn etcd(status: &Status) -> Option<Finding> {
    let finding = |code, verdict, what: &str, why: &str, remedy: String| {
        Some(Finding { code, verdict, part: Some(Part::Etcd), what: what.into(), why: why.into(), remedy })
    };
    match &status.etcd {
        // This master has no data, and the manifest names a cluster that no other master runs.
        EtcdStatus::Unformed if let Some(waiting) = status.blocked.iter().find(|it| it.code == Code::NoQuorum) => {
            let remedy = "bring back masters that have etcd's data. If there are none: 'quorate help recovery'";
            finding(Code::NoQuorum, Verdict::Down, "etcd has no quorum", &waiting.why, remedy.into())
        }
        EtcdStatus::Quorate { .. } if let Some(generation) = status.fence => finding(
            Code::ClusterFenced,
            Verdict::Down,
            "etcd takes no writes",
            &fenced(generation),
            FINISH_OR_CANCEL.into(),
        ),
        EtcdStatus::Unformed | EtcdStatus::Quorate { .. } => None,
        EtcdStatus::NoQuorum { why } => {
            let all = status.masters.len();
            finding(
                Code::NoQuorum,
                Verdict::Down,
                "etcd has no quorum",
                &format!("{why}; without it the API server can neither write nor read consistently"),
                format!(
                    "bring masters back until {} of {all} run etcd; nothing is lost meanwhile. If they \
                     run, check the network, and TCP port 2380 to and from this master. Beyond repair: 'quorate help recovery'",
                    quorum::quorum(all)
                ),
            )
        }
        // Without a manifest that names this host there is nothing to look at from here.
        EtcdStatus::Unknown { .. } if status.host.is_none() => None,
        EtcdStatus::Unknown { .. } if is_told(status) && status.hindrance.is_none() => None,
        EtcdStatus::Unknown { why } => finding(
            Code::EtcdUnknown,
            Verdict::Degraded,
            "the state of etcd is not known from here",
            why,
            "'quorate status' on another master; here 'systemctl status quorate-etcd'".into(),
        ),
    }
}

/// Returns whether the run under way, or its plan, already says what etcd waits for.
fn is_told(status: &Status) -> bool {
    status.activity.is_some() || status.blocked.iter().any(|blocked| blocked.part == Part::Etcd)
}

pub(super) fn vip(status: &Status, now: Timestamp) -> Option<Finding> {
    let vip = status.vip.as_ref()?;
    // A daemon that is down has its own finding, and in a storm the moment means nothing.
    if vip.active.is_some() || units::is_down(status, Unit::Vrrpd) || storm::goes_on(status, now) {
        return None;
    }
    let host = status.host.as_ref()?;
    let here = status.masters.iter().find(|master| master.name == *host);
    let is_cut_off = status.votes.first().is_some_and(|vote| vote.holders.is_empty() && !vote.broken.is_empty());
    let planned = status.blocked.iter().any(|blocked| matches!(blocked.part, Part::Network | Part::Vrrp));
    let (code, verdict, what, why) = match here.map(|master| master.vrrp) {
        Some(VrrpRole::Initialize) => (
            Code::VrrpNotReady,
            Verdict::Degraded,
            "this master cannot take part in the virtual router",
            "its link or its address is missing; another master may well be active",
        ),
        Some(VrrpRole::Active) if planned => return None,
        Some(VrrpRole::Backup) if status.blocked.iter().any(|it| FOUND_BY_ARP.contains(&it.code)) => return None,
        // IPv6 advertisements come from a link-local address, which names no master. A Backup hears them or takes over,
        // unless the pre-vote keeps it from that.
        Some(VrrpRole::Backup) if vip.addresses.first().is_some_and(|vip| vip.is_ipv6()) && !is_cut_off => return None,
        // A master that waits for its new address advertises from its old one, which the manifest no longer has.
        Some(VrrpRole::Backup) if status.blocked.iter().any(|blocked| MEMBER_LIST.contains(&blocked.code)) => (
            Code::VipHolderUnlisted,
            Verdict::Degraded,
            "the VIP's holder is at none of the manifest's addresses",
            "a master that has not taken its new address, or has not left yet, may hold it",
        ),
        Some(VrrpRole::Backup) if is_cut_off => (
            Code::VipNoHolder,
            Verdict::Down,
            "no master is known to hold the VIP",
            "this master hears no majority; a server then takes the VIP only once it can serve clients",
        ),
        Some(VrrpRole::Active | VrrpRole::Backup) => {
            (Code::VipNoHolder, Verdict::Down, "no master is known to hold the VIP", "no advertisement was heard")
        }
        // The plan says why the daemon is not there.
        Some(VrrpRole::Unknown) | None if planned => return None,
        Some(VrrpRole::Unknown) | None => (
            Code::VrrpStateUnknown,
            Verdict::Degraded,
            "this host does not know which master holds the VIP",
            "the VRRP daemon of this host reports no state",
        ),
    };
    Some(Finding {
        code,
        verdict,
        part: Some(Part::Vrrp),
        what: what.into(),
        why: why.into(),
        remedy: "'systemctl status quorate-vrrpd' here; between masters IP protocol 112 has to pass".into(),
    })
}

/// Returns whether [`masters`] has made this finding about this host's member.
pub(super) fn is_own_member(status: &Status, finding: &Finding) -> bool {
    let mut own = Vec::new();
    members(status, |master| Some(&master.name) == status.host.as_ref(), &mut own);
    own.contains(finding)
}

pub(super) fn masters(status: &Status, found: &mut Vec<Finding>) {
    members(status, |_| true, found);
}

fn members(status: &Status, is_meant: impl Fn(&MasterStatus) -> bool, found: &mut Vec<Finding>) {
    let answering_is_due = match &status.etcd {
        // There is no member yet that could answer; the plan names the masters it waits for.
        EtcdStatus::Unformed => false,
        EtcdStatus::Unknown { .. } => !is_told(status),
        EtcdStatus::Quorate { .. } | EtcdStatus::NoQuorum { .. } => true,
    };
    if !answering_is_due {
        return;
    }
    for master in status.masters.iter().filter(|master| is_meant(master)) {
        let name = &master.name;
        let here = Some(name) == status.host.as_ref();
        let (code, verdict, what, why, remedy) = match (master.member, master.health) {
            (MemberRole::Learner, Health::Healthy) => (
                Code::LearnerCatchingUp,
                Verdict::Converging,
                format!("{name} is catching up"),
                "it receives the log as a learner and has no vote yet".to_owned(),
                "it has caught up; then it is made a voter by itself".to_owned(),
            ),
            (MemberRole::Absent, _) => (
                Code::MemberAbsent,
                Verdict::Degraded,
                format!("{name} is not a member of etcd"),
                "the member list, read with quorum, does not have it".to_owned(),
                format!(
                    "{name} joins by itself once it runs with this manifest: 'quorate status' there says what it waits for"
                ),
            ),
            // Its unit has a finding of its own.
            (_, Health::Unhealthy) if here && units::is_down(status, Unit::Etcd) => continue,
            (_, Health::Unhealthy) if master.why.is_some() => (
                Code::MemberUnhealthy,
                Verdict::Degraded,
                format!("the etcd member of {} is unhealthy", if here { "this host" } else { name.as_str() }),
                master.why.clone().unwrap_or_default(),
                format!("'journalctl -u quorate-etcd -n 50' on {name}; 'quorate help recovery' when it stays so"),
            ),
            (_, Health::Unhealthy) if here => (
                Code::MemberUnhealthy,
                Verdict::Degraded,
                "the etcd member of this host does not answer".to_owned(),
                "it was asked at its own endpoint".to_owned(),
                "'systemctl status quorate-etcd', then 'journalctl -u quorate-etcd -n 50'".to_owned(),
            ),
            (_, Health::Unhealthy) => (
                Code::MemberUnhealthy,
                Verdict::Degraded,
                format!("{name} does not answer"),
                format!("its etcd member was asked at {}", master.address),
                format!(
                    "check {name} (power, network, 'quorate status' there); it rejoins by itself. If it is gone for \
                     good, replace it in 'spec.masters'"
                ),
            ),
            _ => continue,
        };
        found.push(Finding { code, verdict, part: Some(Part::Etcd), what, why, remedy });
    }
}

/// Masters that last told of another generation than the one in force here.
pub(super) fn generations(status: &Status, found: &mut Vec<Finding>) {
    let Some(here) = status.manifest.as_ref().map(|manifest| manifest.generation) else { return };
    // What this master told before its last drop is no news to itself.
    for master in status.masters.iter().filter(|master| Some(&master.name) != status.host.as_ref()) {
        let Some(theirs) = master.generation.filter(|theirs| *theirs != here) else { continue };
        let remedy = if theirs < here {
            format!("the manifest of generation {here} is dropped on {} as well", master.name)
        } else {
            format!("the manifest of generation {theirs} is dropped here as well")
        };
        found.push(Finding {
            code: Code::GenerationsDiffer,
            verdict: Verdict::Waiting,
            part: Some(Part::Manifest),
            what: format!("{} runs generation {theirs}, this master {here}", master.name),
            why: "each master reports its generation at the end of a run; a change takes a while to reach all".into(),
            remedy,
        });
    }
}

pub(super) fn reserve(status: &Status) -> Option<Finding> {
    let EtcdStatus::Quorate { voters, healthy, may_lose: 0, .. } = &status.etcd else { return None };
    let learner = status.masters.iter().any(|master| master.member == MemberRole::Learner);
    let (verdict, remedy) = match status.masters.len() {
        // A cluster that was made with one or two masters never had a reserve (environment: test).
        0..=2 => (Verdict::Fine, "use three masters where it matters: 'quorate help tolerance'"),
        // Growing passes through even counts; the next vote ends it.
        _ if learner => (Verdict::Converging, "the learner has its vote"),
        _ => (Verdict::Degraded, "bring the missing masters back before any maintenance on the others"),
    };
    Some(Finding {
        code: Code::NoSpare,
        verdict,
        part: Some(Part::Etcd),
        what: "no spare left: losing one more master stops etcd".into(),
        why: format!("{healthy} of {voters} voters answer, and that many have to agree"),
        remedy: remedy.into(),
    })
}

pub(super) fn spare_server(status: &Status) -> Option<Finding> {
    let servers = super::Servers::of(status).filter(|servers| servers.fit < 2)?;
    // An unfit server may be cut off from a healthy one.
    let name = servers.unfit.iter().find(|it| Some(*it) == status.host.as_ref()).or(servers.unfit.first())?;
    let what = if servers.fit == 0 {
        "no server is known to be without a fault"
    } else {
        "no spare left: only one server is known to be without a fault"
    };
    Some(Finding {
        code: Code::NoSpareServer,
        verdict: Verdict::Degraded,
        part: None,
        what: what.into(),
        why: format!("{name} is not known to be fit, and the arbiter serves no API"),
        remedy: format!("repair {name} before any work on another server; see 'quorate status --on {name}'"),
    })
}

pub(super) fn probes(status: &Status, found: &mut Vec<Finding>) {
    found.extend(status.probes.iter().filter(|probe| probe.health == Health::Unhealthy).map(|probe| Finding {
        code: Code::ProbeFailing,
        verdict: Verdict::Degraded,
        part: Some(Part::Vrrp),
        what: format!("the probe of {} fails", probe.target),
        why: probe.why.clone().unwrap_or_else(|| "no reason was recorded".into()),
        remedy: probe_remedy(status, &probe.target).into(),
    }));
}

fn probe_remedy(status: &Status, target: &str) -> &'static str {
    let is_api = status.api.as_ref().is_some_and(|api| target.contains(&format!(":{}/", api.port)));
    if is_api && status.kubernetes.is_none() {
        "if Kubernetes is not set up on this master, run 'quorate kubernetes up' on the workstation; otherwise fix its \
         API server"
    } else {
        "fix the service behind this probe; until then another master is preferred for the VIP"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::ApiServerStatus;
    use quorate_model::pki::serving::Seen;

    #[test]
    fn a_sealed_cluster_that_no_master_runs_is_down() {
        let document = include_str!("../../../../tests/cli/status/cases/probe-failing/status.json");
        let mut status = Status { etcd: EtcdStatus::Unformed, ..serde_json::from_str(document).unwrap() };
        assert!(etcd(&status).is_none());
        let blocked = serde_json::json!([
            { "part": "etcd", "hold": "waiting", "code": "no-quorum", "what": "", "why": "", "unblock": "" }
        ]);
        status.blocked = serde_json::from_value(blocked).unwrap();
        assert_eq!(etcd(&status).unwrap().verdict, Verdict::Down);
    }

    #[test]
    fn an_unfit_server_names_itself_before_one_that_it_cannot_reach() {
        let document = include_str!("../../../../tests/cli/status/cases/arbiter-one-server/status.json");
        let mut status: Status = serde_json::from_str(document).unwrap();
        status.masters.iter_mut().for_each(|master| master.health = Health::Unhealthy);
        for server in status.masters.clone().into_iter().filter(|master| master.role.is_server()) {
            status.host = Some(server.name.clone());
            assert!(spare_server(&status).unwrap().remedy.starts_with(&format!("repair {} ", server.name)));
        }
    }

    #[test]
    fn only_the_api_probe_of_a_master_without_a_control_plane_suggests_kubernetes_up() {
        let document = include_str!("../../../../tests/cli/status/cases/probe-failing/status.json");
        let mut status: Status = serde_json::from_str(document).unwrap();
        for (port, has_control_plane, suggests) in [(6443, false, true), (6443, true, false), (443, false, false)] {
            let shown = Seen::Unknown { why: "connection refused".into() };
            status.api = Some(ApiServerStatus { port, signed_here: false, shown, advertised: Vec::new() });
            status.kubernetes = has_control_plane.then(Default::default);
            let mut found = Vec::new();
            probes(&status, &mut found);
            assert_eq!(found[0].remedy.contains("'quorate kubernetes up'"), suggests, "{port} {has_control_plane}");
        }
    }
}
