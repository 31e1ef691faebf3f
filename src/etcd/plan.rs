//! The start-up decision table (spec/etcd.md), and what a running member still lacks. First match wins.
//!
//! Pure: no clock, no I/O. A row that would have to guess is `Blocked`. What a step needs to be safe at the
//! moment of execution (lock, fresh list) is the driver's; whether it is taken is decided here alone.
//!
//! It may use the folders `action`, `change`, `cluster`, `local`, `marker`, `measure`, `recovery`, `service` and
//! `upkeep`.

mod empty;
mod leave;
pub mod needs;
pub mod replaced;
pub mod reset;

use super::action::aside::{Ended, put_aside};
use super::change::watch::{EVICT_AFTER, REJOIN_AFTER};
use super::change::{self, Due, Facts, Permit, Ruling, Wanted};
use super::cluster::alarm::{self, Alarm};
use super::cluster::fit::{former_own, own};
use super::cluster::list::Listed;
use super::cluster::{MemberList, PeerSeen};
use super::local::highwater::{self, Fault};
use super::marker::formers::is_to_be_noted;
use super::marker::{Marker, MarkerState};
use super::recovery::plan::Turn;
use super::service::material::TlsCredentials;
use super::service::step::Refusal;
use super::service::version::{self, Soundness};
use super::service::{Start, environment, key_files, revoked, settings};
use super::{Action, CareStep, DataDirectory, Desired, Local, LocalStatus, Observed, RecoveryStep, Role, recovery};
use crate::upkeep;
use quorate_base::code::Code;
use quorate_base::file::RenderedFile;
use quorate_base::plan::{Blocked, Part, Plan, Step};
use quorate_model::manifest::EtcdPhase;
use quorate_system::systemd;
use quorate_system::systemd::{Unit, UnitState};

/// Returns what is done next for this host's member, and what is not done and why.
pub fn plan(desired: &Desired, seen: &Observed) -> Plan<Action> {
    let mut plan = gated(seen, decide(desired, seen));
    // Every other row would take the refused read for a lost quorum.
    if let Some(why) = &seen.denied {
        plan.blocked.retain(|blocked| blocked.code == Code::EtcdCannotOpenData);
        plan.block(Code::EtcdAuthEnabled.refused(
            "etcd's authentication is enabled and shuts quorate out",
            why,
            DISABLE_AUTH,
        ));
    }
    if let Some(advice) = seen.shut_out() {
        for blocked in plan.blocked.iter_mut().filter(|blocked| blocked.code == Code::NoQuorum) {
            *blocked = Code::EtcdUnknown.waiting(&blocked.what, &advice.what, "etcd accepting this host's certificate");
        }
    }
    // Before anything else, and also where everything else is blocked: a later generation depends on it.
    let may_form =
        seen.held == MarkerState::Nothing && matches!(seen.data, DataDirectory::Absent | DataDirectory::Empty);
    if may_form && !desired.is_leaving() && is_to_be_noted(&seen.formers, &desired.phase, desired.generation) {
        let action = Action::NoteFormers { masters: desired.members.clone() };
        plan.steps.insert(
            0,
            Step { action, why: "only the masters of the first generation may bootstrap the cluster".to_owned() },
        );
    }
    plan
}

/// No change of the member list with a version that would do harm by it; any other known fault is named beside it.
fn gated(seen: &Observed, mut plan: Plan<Action>) -> Plan<Action> {
    let Some(at) = plan.steps.iter().position(|step| step.action.changes_members()) else { return plan };
    let name = |member: &u64| {
        let listed = seen.view.as_ref().and_then(|view| view.member(*member));
        listed.map_or_else(|| format!("{member:x}"), Listed::label)
    };
    for (member, version) in &seen.versions {
        match version::judge(version) {
            Soundness::Sound => {}
            Soundness::Named { why } => plan.steps[at].why.push_str(&format!("; note that {} {why}", name(member))),
            Soundness::Refused { why } => {
                let what = plan.steps[at].action.to_string();
                plan.steps.truncate(at);
                let why = format!("member {} {why}", name(member));
                plan.block(Code::EtcdVersionFaulty.refused(
                    &what,
                    why,
                    "an image with a newer etcd, one master after the other",
                ));
                return plan;
            }
        }
    }
    plan
}

fn decide(desired: &Desired, seen: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    let mut refuse = |code: Code, why: String, unblock: &str| {
        plan.block(code.refused(START, why, unblock));
        std::mem::take(&mut plan)
    };
    let material = match &seen.material {
        Ok(material) => material,
        Err(why) => {
            return refuse(
                Code::EtcdNeedsCertificate,
                why.clone(),
                "drop this master's 'node.pem' ('quorate pki issue')",
            );
        }
    };
    let marker = match &seen.held {
        MarkerState::Unknown { why } => {
            return refuse(
                Code::MarkerUnreadable,
                why.clone(),
                &or_archive("repair its storage or boot the version that wrote it"),
            );
        }
        MarkerState::Nothing => None,
        MarkerState::Marker(marker) => Some(marker),
    };
    if let Some(marker) = marker
        && *marker.cluster() != desired.cluster
    {
        let why = format!("this master belongs to cluster {}, the manifest to {}", marker.cluster(), desired.cluster);
        return refuse(Code::DataOfOtherCluster, why, &or_archive("drop the manifest of its own cluster"));
    }
    let turn = recovery::plan::turn(desired, seen, marker);
    if let Turn::Instead(plan) = turn {
        return plan;
    }
    if let Some(plan) = replaced::vanished(desired, seen, marker) {
        return plan;
    }
    let mut plan = match &seen.data {
        DataDirectory::Unknown { why } => {
            refuse(Code::DataUnavailable, why.clone(), "mount the data partition and make it writable")
        }
        DataDirectory::Foreign { found } => refuse(
            Code::DataNotOwn,
            format!("the data directory holds '{found}' without a write-ahead log"),
            &or_archive(OWN_DISK),
        ),
        DataDirectory::HasWal | DataDirectory::Absent | DataDirectory::Empty if desired.is_leaving() => {
            leave::leave(desired, seen, material, marker)
        }
        DataDirectory::HasWal => existing(desired, seen, material, marker),
        DataDirectory::Absent | DataDirectory::Empty => empty::empty(desired, seen, material, marker),
    };
    if let Turn::Beside(blocked) = turn {
        // The manifest lists the masters of another cluster, and no rule has checked that this one can reach that list.
        let kept = plan.steps.iter().take_while(|step| !step.action.changes_members()).count();
        plan.steps.truncate(kept);
        plan.block(blocked);
    }
    plan
}

/// Decides the rows with a write-ahead log: it is started without waiting for peers, if it is this master's own.
fn existing(desired: &Desired, seen: &Observed, material: &TlsCredentials, marker: Option<&Marker>) -> Plan<Action> {
    let mut plan = Plan::default();
    if let Some(ended) = ended(desired, seen, marker) {
        return put_aside(seen, &ended, marker, GONE);
    }
    if let Some(ended) = left_behind(desired, seen).filter(|_| marker.is_none()) {
        return put_aside(seen, &ended, marker, GONE);
    }
    if listens_elsewhere(desired, seen) {
        return systemd::plan::stopped(
            Unit::Etcd,
            &seen.unit,
            Part::Etcd,
            "it listens at this master's former address",
        )
        .map(Action::Unit);
    }
    if let Some(damage) = &seen.damage {
        return replaced::damaged(desired, seen, damage, marker);
    }
    if let Some(plan) = stuck(desired, seen, marker) {
        return plan;
    }
    let cluster = match marker {
        Some(Marker::Executed { .. } | Marker::Recovering { .. }) => None,
        Some(Marker::Joining { etcd, .. } | Marker::Formed { etcd, .. }) => Some(*etcd),
        None | Some(Marker::Prepared { .. } | Marker::Committed { .. } | Marker::Removed { .. }) => {
            let holds = marker.map_or("there is no marker for it".into(), |marker| format!("this master is {marker}"));
            let why = format!("the data directory holds data that quorate did not put there: {holds}");
            // Followed on all masters, archiving would leave an empty cluster.
            plan.block(match (marker, &seen.view) {
                (None, None) => Code::DataUnmanaged.refused(START, why, MIGRATE),
                _ => Code::DataNotOwn.refused(START, why, or_archive(OWN_DISK)),
            });
            return plan;
        }
    };
    if let (Some(own), EtcdPhase::Formed { cluster_id }) = (cluster, &desired.phase)
        && own != *cluster_id
        && !seen.is_refuted()
    {
        let why = format!("this master's data is of etcd cluster {own:x}, the manifest names {cluster_id:x}");
        plan.block(other_cluster(desired, seen, *cluster_id, why));
        return plan;
    }
    match (unfit(desired, seen), &seen.view) {
        (None, _) => {}
        // Without this member the cluster has its quorum: it is a disk that was lost, and rejoins as such.
        (Some((Fault::WentBack { why }, ended)), Some(view)) if view.cluster == ended.etcd => {
            return put_aside(seen, &ended, marker, &why);
        }
        (Some((Fault::WentBack { why }, _)), _) => {
            plan.block(Code::DataRolledBack.waiting(START, why, WENT_BACK));
            return plan;
        }
        (Some((Fault::Unproven { why }, ended)), Some(view)) if view.cluster == ended.etcd => {
            plan.block(Code::HighWaterUnreadable.refused(
                START,
                why,
                or_archive("boot the version of quorate that wrote it"),
            ));
            return plan;
        }
        (Some((Fault::Unproven { why }, _)), _) => {
            plan.block(Code::HighWaterNeedsQuorum.waiting(START, why, UNPROVEN));
            return plan;
        }
        (Some((Fault::NotItsOwn { why }, _)), _) => {
            plan.block(Code::DataNotOwn.refused(START, why, or_archive(OWN_DISK)));
            return plan;
        }
    }
    if let Some(view) = seen.view.as_ref().filter(|view| Some(view.cluster) == cluster)
        && let Some(plan) = moving(desired, seen, view)
    {
        return plan;
    }
    if let Some(why) = &seen.programs.unread {
        plan.block(Code::DataUnavailable.waiting(
            "cannot check that this etcd can open the data",
            why,
            "a repair of that file",
        ));
        return plan;
    }
    // What a recovery restored was written by the tool of this very version.
    if let Err(refusal) = seen.programs.may_start().and_then(|()| survives_downgrade(seen))
        && !matches!(marker, Some(Marker::Recovering { .. }))
    {
        plan.block(Code::EtcdCannotOpenData.refused(
            "this image's etcd cannot open the data",
            refusal.why,
            refusal.remedy,
        ));
        return plan;
    }
    if let Some(log) = replaced::panics(seen, marker) {
        if let Some(plan) = replaced::panicked(desired, seen, marker, log) {
            return plan;
        }
        render(&mut plan, seen, [replaced::once_more(seen, log)], "etcd panicked at each start; trying once more");
    }
    render(&mut plan, seen, key_files(&seen.places, material), "etcd reads its own copy of the key and certificates");
    render(&mut plan, seen, [revoked::file(&desired.settings.revoked, &seen.places, material)], revoked::WHY);
    render_start(&mut plan, desired, seen, &Start::Existing, "an existing data directory needs no peers to start");

    // The start job ends only when the member has a leader. While the first formation is under way this run stays,
    // so that masters that have not heard of the commitment find a master to ask.
    if let (Some(Marker::Executed { .. }), UnitState::Changing | UnitState::Active) = (marker, &seen.unit)
        && seen.view.is_none()
    {
        plan.step(Action::AwaitFormation, "the new cluster has no quorum yet");
        return plan;
    }
    plan.extend(
        systemd::plan::running(Unit::Etcd, &seen.unit, Part::Etcd, "an existing data directory is started at once")
            .map(Action::Unit),
    );
    if seen.unit == UnitState::Active {
        plan.extend(member(desired, seen, marker, cluster));
    }
    plan
}

/// Returns the membership whose data outlived a reinstall of this host, if its cluster has a quorum without it.
fn left_behind(desired: &Desired, seen: &Observed) -> Option<Ended> {
    let log = seen.past.log.as_ref()?;
    let view = seen.view.as_ref().filter(|view| view.cluster == log.cluster && desired.may_be(view.cluster))?;
    let mine = own(desired, view).or_else(|| former_own(desired, view));
    let is_mine = view.member(log.member).is_none_or(|entry| Some(entry) == mine);
    is_mine.then_some(Ended { etcd: log.cluster, member: log.member })
}

/// Returns whether the member of a lost cluster still runs with the address that this master had before.
fn listens_elsewhere(desired: &Desired, seen: &Observed) -> bool {
    let is_closed = seen.recovery.as_ref().is_some_and(|recovery| recovery.own_port == PeerSeen::NotListening);
    let is_outdated = || {
        let mut plan = Plan::default();
        render_start(&mut plan, desired, seen, &Start::Existing, "");
        !plan.is_empty()
    };
    is_closed
        && matches!((&desired.phase, &seen.held), (EtcdPhase::Recovery(order), MarkerState::Marker(Marker::Formed { etcd, .. })) if order.lost == *etcd)
        && seen.view.is_none()
        && matches!(seen.local, Local::Silent { .. })
        && (seen.unit == UnitState::Active || (seen.unit == UnitState::Changing && is_outdated()))
}

/// Lets an older etcd start, since it runs as long as the cluster's version has not been raised. If it exits at
/// every start, the image is at fault.
fn survives_downgrade(seen: &Observed) -> Result<(), Refusal> {
    let exited =
        matches!(seen.unit, UnitState::Failed { status: Some(1 | replaced::PANICKED), .. }) && seen.room.is_ok();
    seen.programs.downgrade().filter(|_| exited).map_or(Ok(()), Err)
}

/// Returns what is wrong with the data of a member that is stopped, if anything, and its membership.
pub(crate) fn unfit(desired: &Desired, seen: &Observed) -> Option<(Fault, Ended)> {
    let remembers = seen.view.as_ref().and_then(|view| view.marks.get(&desired.me));
    match &seen.held {
        MarkerState::Marker(Marker::Formed { etcd, member, .. } | Marker::Joining { etcd, member, .. }) => {
            let unreadable = seen.view.as_ref().and_then(|view| view.unreadable_marks.get(&desired.me));
            let fault = highwater::judge(&seen.past, remembers, *etcd, *member)
                .or_else(|| highwater::unproven(&seen.past, remembers, unreadable));
            Some((fault?, Ended { etcd: *etcd, member: *member }))
        }
        _ => None,
    }
}

/// Returns whether this master's membership has ended: its marker says so, or its cluster no longer lists it, by a
/// quorum read (M9). A removed id is banned for ever, so its data serves no member again.
fn ended(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> Option<Ended> {
    let runs_another = |member: u64| matches!(&seen.local, Local::Answers(status) if status.member != member);
    let listed_no_more = |etcd: u64, member: u64| {
        !runs_another(member)
            && seen.view.as_ref().is_some_and(|view| view.cluster == etcd && view.member(member).is_none())
    };
    match marker? {
        Marker::Removed { etcd, member, .. } => Some(Ended { etcd: *etcd, member: *member }),
        Marker::Joining { etcd, member, .. } | Marker::Formed { etcd, member, .. }
            if listed_no_more(*etcd, *member) =>
        {
            Some(Ended { etcd: *etcd, member: *member })
        }
        // It was removed before it could note its id; the cluster knows the genesis that it came from.
        Marker::Executed { round, .. } => seen
            .view
            .as_ref()
            .filter(|view| view.genesis == Some(round.nonce) && own(desired, view).is_none())
            .map(|view| Ended { etcd: view.cluster, member: 0 }),
        _ => None,
    }
}

/// Decides for a learner of this master that makes no headway (M11): its entry goes, then its data is put aside and it
/// joins anew.
fn stuck(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> Option<Plan<Action>> {
    let Some(Marker::Joining { etcd, member, .. }) = marker else { return None };
    let view = seen.view.as_ref().filter(|view| view.cluster == *etcd)?;
    let entry = view.member(*member).filter(|entry| entry.role == Role::Learner)?;
    let why = format!("this master's learner has made no progress for {} minutes", REJOIN_AFTER.as_secs() / 60);
    let wanted = Wanted::RemoveMember { cluster: view.cluster, entry: entry.clone() };
    seen.watched.stuck_for(view, *member, REJOIN_AFTER).then(|| changing(desired, seen, view, wanted, &why))
}

/// Removes the voter that this master had under its former name or address; it then joins as a new member.
fn moving(desired: &Desired, seen: &Observed, view: &MemberList) -> Option<Plan<Action>> {
    let wanted = Wanted::RemoveMember { cluster: view.cluster, entry: former_own(desired, view)?.clone() };
    Some(changing(desired, seen, view, wanted, "this master has a new name or address"))
}

/// Returns the facts of this look that a change of the member list is judged by.
fn facts<'a>(desired: &'a Desired, seen: &'a Observed, view: &'a MemberList) -> Facts<'a> {
    Facts { desired, view, conditions: &seen.conditions, applied: &seen.watched.applied }
}

/// Returns one change of the member list, if the rule permits it; otherwise what it says.
fn changing(desired: &Desired, seen: &Observed, view: &MemberList, wanted: Wanted, why: &str) -> Plan<Action> {
    let mut plan = Plan::default();
    match change::rule(wanted, facts(desired, seen, view)) {
        Ruling::Permitted(permit) => plan.step(Action::Members(permit), why),
        Ruling::Held(blocked) => plan.block(blocked),
        // The list is ahead of what was seen of the member. An empty plan would say that all is done.
        Ruling::Done => plan.block(Code::MemberChangeOutdated.waiting(
            "the membership change is not finished",
            format!("{why}, and the member list shows that change already"),
            "this master's etcd having applied it",
        )),
    }
    plan
}

/// Returns what a running member still lacks.
fn member(desired: &Desired, seen: &Observed, marker: Option<&Marker>, cluster: Option<u64>) -> Plan<Action> {
    let mut plan = Plan::default();
    let status = match &seen.local {
        Local::Answers(status) => status,
        Local::Silent { why } => {
            plan.block(Code::MemberUnhealthy.waiting(
                HEALTHY,
                format!("etcd runs and does not answer: {why}"),
                "etcd answering",
            ));
            return plan;
        }
    };
    if let Some(cluster) = cluster
        && status.cluster != cluster
    {
        let why = format!("etcd runs cluster {:x}, this master's marker says {cluster:x}", status.cluster);
        plan.block(Code::DataNotOwn.refused(HEALTHY, why, or_archive(OWN_DISK)));
        return plan;
    }
    if let Some(plan) = recovery::live::fenced(desired, seen, status, marker) {
        return plan;
    }
    // It answers nothing then, and would look like a cluster without a quorum.
    if let Some(corrupt) = alarms(status).find(|alarm| alarm.kind == alarm::Kind::Corrupt) {
        if matches!(marker, Some(Marker::Recovering { .. })) && corrupt.member != status.member {
            let clear = Action::Care(CareStep::ClearCorrupt { member: corrupt.member });
            plan.step(clear, "the restored database has kept an alarm of the lost cluster");
        } else {
            plan.block(alarmed(&corrupt, seen.view.as_ref()));
        }
        return plan;
    }
    let Some(view) = &seen.view else {
        let why = format!("this master reaches no quorum of etcd cluster {:x}", status.cluster);
        let until = "a majority of the members being up and connected; if they run, allow TCP port 2380 between them";
        plan.block(Code::NoQuorum.waiting(HEALTHY, why, until));
        return plan;
    };
    if view.cluster != status.cluster {
        let why = format!("etcd runs cluster {:x} here and {:x} on {}", status.cluster, view.cluster, view.from);
        plan.block(Code::TwoClusters.refused(
            HEALTHY,
            why,
            "find out which cluster has the current data; see 'quorate help recovery'",
        ));
        return plan;
    }
    if let Some(Marker::Joining { member, .. } | Marker::Formed { member, .. }) = marker
        && status.member != *member
    {
        let why = format!("etcd runs as member {:x}, this master's marker says {member:x}", status.member);
        plan.block(Code::DataNotOwn.refused(HEALTHY, why, or_archive(OWN_DISK)));
        return plan;
    }
    if status.role == Role::Learner {
        let wanted = Wanted::Promote { cluster: status.cluster, member: status.member };
        return changing(desired, seen, view, wanted, "it joined as a learner");
    }
    let formed = Marker::Formed { cluster: desired.cluster.clone(), etcd: status.cluster, member: status.member };
    // The record of a recovery is a write, and a restored database keeps its alarms.
    if marker != Some(&formed) && upkeep::space::full(status).is_empty() {
        plan.step(record(status, marker), "it was seen as a voter of a working cluster");
        return plan;
    }
    if let Some(plan) = replaced::odd(desired, seen, view, marker) {
        return plan;
    }
    // A full database mends itself; what this program does not know is shown first.
    if let Some(alarm) = alarms(status).find(|alarm| alarm.kind != alarm::Kind::NoSpace) {
        plan.block(alarmed(&alarm, Some(view)));
        return plan;
    }
    if let Some(plan) = upkeep::quota::plan(desired, seen, status, view) {
        return plan;
    }
    if let Some(full) = upkeep::space::full(status).first() {
        return upkeep::space::plan(desired, seen, full, view);
    }
    match change::due(facts(desired, seen, view), &seen.watched) {
        // One after the other: a member that restarts anyway reads its database anew, and is judged then.
        Due::Nothing => {
            plan = upkeep::restart::plan(desired, seen, view);
            if plan.is_empty() {
                plan = upkeep::defragment::plan(desired, seen, status, view);
            }
        }
        Due::Change(permit) => {
            let why = due_because(&permit);
            plan.step(Action::Members(permit), why);
        }
        Due::Blocked(blocked) => plan.block(blocked),
    }
    if plan.steps.is_empty() {
        plan.steps.extend(super::arbiter::hand_back(facts(desired, seen, view), &seen.parted));
    }
    plan
}

fn due_because(permit: &Permit) -> String {
    match permit.wanted() {
        Wanted::EvictLearner { .. } => {
            let minutes = EVICT_AFTER.as_secs() / 60;
            format!("it has made no progress for {minutes} minutes and its host does not answer")
        }
        _ => "the manifest does not list this member".into(),
    }
}

fn alarms(status: &LocalStatus) -> impl Iterator<Item = Alarm> {
    status.alarms.iter().map(|text| Alarm::read(text))
}

fn alarmed(alarm: &Alarm, view: Option<&MemberList>) -> Blocked {
    let (why, unblock) = alarm.in_words(view);
    alarm.code().refused(HEALTHY, why, unblock)
}

fn render(plan: &mut Plan<Action>, seen: &Observed, files: impl IntoIterator<Item = RenderedFile>, why: &str) {
    for file in files {
        if !seen.files.get(&file.path).is_some_and(|observed| observed.is(&file)) {
            plan.step(Action::Render { file }, why);
        }
    }
}

/// The environment for a start, and, before there is a process, a note of the settings that are in it.
fn render_start(plan: &mut Plan<Action>, desired: &Desired, seen: &Observed, start: &Start, why: &str) {
    let mut variables = settings::variables(&desired.settings, seen.disk_bytes);
    variables.extend(settings::metrics(&desired.settings, desired.address));
    variables.extend(seen.programs.variables());
    render(plan, seen, [environment(&desired.me, desired.address, &seen.places, start, variables)], why);
    if matches!(seen.unit, UnitState::Inactive | UnitState::Failed { .. }) {
        let quota = crate::capacity::quota_bytes(desired.settings.quota, seen.disk_bytes);
        let versioned = super::service::memory::file(desired.settings.pageable, quota, &seen.programs, &seen.places);
        let exists = matches!(seen.files.get(&versioned.path), Some(quorate_base::file::ObservedFile::Present { .. }));
        if exists || !versioned.content.is_empty() {
            render(plan, seen, [versioned], "it has the settings whose names depend on etcd's version");
        }
        let file = settings::record(&desired.settings, &seen.places, seen.material.as_ref().ok());
        render(plan, seen, [file], "it records the settings that the member runs with");
    }
}

fn record(status: &LocalStatus, marker: Option<&Marker>) -> Action {
    let round = match marker {
        Some(Marker::Recovering { begun, .. }) => {
            let (etcd, member, begun) = (status.cluster, status.member, begun.clone());
            return Action::Recovery(RecoveryStep::Record { etcd, member, begun });
        }
        Some(Marker::Executed { round, .. }) => Some(round.clone()),
        _ => None,
    };
    Action::RecordFormed { etcd: status.cluster, member: status.member, round }
}

/// Returns a remedy that ends with archiving the data.
fn or_archive(first: &str) -> String {
    format!("{first}, or run 'quorate etcd archive --yes' here; this master then joins as a new member")
}

/// Returns the refusal for a manifest whose cluster `named` does not answer, while another cluster exists.
fn other_cluster(desired: &Desired, seen: &Observed, named: u64, why: String) -> Blocked {
    if let Some(view) = seen.view.as_ref().filter(|view| recovery::current::is_successor(desired, view, named)) {
        return recovery::current::outdated_manifest(view, named);
    }
    let remedy = match desired.follows {
        Some(_) => format!(
            "connect this master to a quorum of the recovered etcd cluster {named:016x}; if no master has ever had that \
             id, correct 'spec.etcd.formed.clusterId'"
        ),
        None => format!(
            "sign a generation with the right id in 'spec.etcd.formed.clusterId' and 'follows: \"{named:016x}\"'"
        ),
    };
    Code::ClusterIdMismatch.refused(START, why, remedy)
}

/// The remedy for an etcd that quorate did not start.
pub const MIGRATE: &str =
    "leave it as it is; 'quorate import' and 'quorate migrate' move an existing cluster onto quorate";
const OWN_DISK: &str = "put this master's own disk back";
const GONE: &str = "the cluster no longer lists this member";
const START: &str = "etcd is not started";
const WENT_BACK: &str = "a majority of the others running, so that this master can rejoin; or its newer disk. If all masters were \
     restored to the same moment, remove 'reached.json' from /var/lib/quorate/etcd on each";
const UNPROVEN: &str = "a majority of the others, who keep a copy. If this disk was never restored from an image: \
                        'mv /var/lib/quorate/etcd/reached.json /var/lib/quorate/etcd/reached.unreadable'";
const DISABLE_AUTH: &str =
    "run 'quorate etcd disable-auth' on a master and enter the password of etcd's user root; no data is lost";
const HEALTHY: &str = "the etcd member is not healthy";

#[cfg(test)]
pub(crate) mod tests;
