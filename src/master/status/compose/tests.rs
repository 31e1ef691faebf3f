use super::*;
use crate::status::findings::{Verdict, findings, verdict};
use quorate_base::code::Code;
use quorate_base::ident::Generation;
use quorate_base::version::ImageVersion;
use quorate_etcd::cluster::Condition;
use quorate_etcd::survey::summary::{Leading, MemberSummary};
use quorate_model::manifest::parse::parse;
use quorate_model::reboot_lock::rollout;
use quorate_model::reboot_lock::rollout::Next;
use quorate_model::reboot_lock::rollout::delivery::Trouble;
use quorate_model::reboot_lock::rollout::slot::Slot;
use quorate_vrrp::config::{Fence, Target};
use quorate_vrrp::counters::Counted;
use quorate_vrrp::machine::Reason;
use quorate_vrrp::state::{Complaint, State};
use std::collections::{BTreeMap, BTreeSet};

const AT: i64 = 1_795_377_600;

fn at(second: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(AT + second).unwrap()
}

fn manifest() -> Manifest {
    let text = include_bytes!("../../../../spec/examples/three-masters.yaml");
    parse("three-masters.yaml", text).unwrap().manifest
}

fn member(name: &str, role: Option<Role>, leader: Leading, health: Condition) -> MemberSummary {
    MemberSummary { name: name.into(), id: None, role, health, leader, version: None }
}

fn silent() -> Condition {
    Condition::Unhealthy { why: "it does not answer".into() }
}

fn voters() -> Summary {
    let voter = |name, leader| member(name, Some(Role::Voter), leader, Condition::Healthy);
    Summary {
        cluster: Some("cdf818194e3a8c32".into()),
        quorum: Quorum::Held,
        members: vec![voter("m1", Leading::Leader), voter("m2", Leading::Follower), voter("m3", Leading::Follower)],
        advice: Vec::new(),
        turn: None,
        released: None,
        alarms: None,
        fence: None,
        measured: None,
        notices: BTreeMap::new(),
        api_servers: BTreeSet::new(),
    }
}

/// Returns what the daemon of m1 says while m1 is active.
fn active() -> State {
    let moved = |second, from, to, why| state::Transition { at: at(second), from, to, why };
    State {
        config_digest: quorate_base::ident::Digest::of(b""),
        updated: at(0),
        fence: Fence::Lease,
        fence_problem: None,
        firewall: None,
        fence_restored: None,
        foreign: Vec::new(),
        fence_refreshes: 0,
        unhealthy_routers: Vec::new(),
        conflicts: Vec::new(),
        held_back: None,
        unhealthy: Vec::new(),
        routers: vec![RouterState {
            vote: None,
            etcd_stranded: false,
            hears_successor: false,
            vrid: 51.try_into().unwrap(),
            link: "eth0".into(),
            state: RouterPhase::Active,
            since: at(-10),
            why: Some(Reason::Silence),
            obstacle: None,
            priority: 254,
            active: Some("10.20.0.11".parse().unwrap()),
            transitions: 2,
            recent: vec![
                moved(-14, RouterPhase::Initialize, RouterPhase::Backup, Reason::Started),
                moved(-10, RouterPhase::Backup, RouterPhase::Active, Reason::Silence),
            ],
            lately: None,
            addresses: Vec::new(),
            counters: Counted::default(),
        }],
        unassigned: Counted::default(),
    }
}

fn composed(phase: Phase, state: &ObservedState, etcd: &Summary) -> Status {
    composed_with(phase, state, etcd, &[])
}

fn composed_with(phase: Phase, state: &ObservedState, etcd: &Summary, awaited: &[String]) -> Status {
    let manifest = manifest();
    let links = crate::vip::link::Observed::Unknown { why: "not asked".into() };
    let seen =
        Seen { pki: &pki::Observed::without_keys(at(0)), api: None, network: &links, vrrp: state, etcd, storage: &[] };
    let me = manifest.voters.first();
    let known = Known {
        at: at(0),
        phase,
        refused_drops: &[],
        awaited,
        cluster: Some(Cluster { manifest: &manifest, me, seen: Some(seen) }),
        image: None,
        origin: Some("volume /dev/disk/by-label/QUORATE"),
        activity: None,
        pending: Vec::new(),
        blocked: Vec::new(),
        failed: Vec::new(),
        backup: None,
    };
    compose(known)
}

fn present(state: State) -> ObservedState {
    ObservedState::Present(Box::new(state))
}

#[test]
fn a_masters_own_notice_does_not_keep_the_role_of_its_stopped_daemon() {
    let notice = Notice::of(&composed(Phase::Converged, &present(active()), &voters())).unwrap();
    let notices = [("m1".parse().unwrap(), serde_json::to_vec(&notice).unwrap())].into();
    let stopped = composed(Phase::Converged, &ObservedState::Absent, &Summary { notices, ..voters() });
    assert_eq!((notice.vrrp, stopped.masters[0].vrrp), (VrrpRole::Active, VrrpRole::Unknown));
}

#[test]
fn the_origin_is_told_and_a_source_that_is_away_is_a_note() {
    let awaited = ["kernel command line, https://host/m.yaml: it is away".to_owned()];
    let status = composed_with(Phase::Converged, &present(active()), &voters(), &awaited);
    assert_eq!(status.manifest.as_ref().unwrap().origin.as_deref(), Some("volume /dev/disk/by-label/QUORATE"));
    let told: Vec<_> = findings(&status, at(1)).into_iter().map(|finding| (finding.verdict, finding.what)).collect();
    let what = "a source does not answer: kernel command line, https://host/m.yaml: it is away";
    assert_eq!(told, [(Verdict::Fine, what.to_owned())]);
    assert_eq!(verdict(&status, at(1)), Verdict::Fine);
}

#[test]
fn a_whole_cluster_is_fine_and_says_so() {
    let status = composed(Phase::Converged, &present(active()), &voters());
    assert_eq!(findings(&status, at(1)), []);
    assert_eq!(verdict(&status, at(1)), Verdict::Fine);
    let vip = status.vip.unwrap();
    assert_eq!(vip.active, Some("m1".parse().unwrap()));
    let moved: Vec<_> = vip.transitions.iter().map(|moved| (moved.to, moved.why.as_str())).collect();
    let silence = "no active master was heard";
    assert_eq!(moved, [(VrrpRole::Backup, "the link and its addresses are there"), (VrrpRole::Active, silence)]);
}

#[test]
fn a_failing_probe_is_named_with_its_complaint_and_a_silent_daemon_says_nothing_of_it() {
    let target = "https://127.0.0.1:6443/livez";
    let mut state = active();
    let healthy = composed(Phase::Converged, &present(state.clone()), &voters());
    state.unhealthy = vec![Complaint { target: Target::Https(target.into()), why: "connection refused".into() }];
    let failing = composed(Phase::Converged, &present(state), &voters());
    let unheard = composed(Phase::Converged, &ObservedState::Absent, &voters());
    let seen = |status: &Status| status.probes.iter().map(|probe| (probe.health, probe.why.clone())).next();
    assert_eq!(seen(&healthy), Some((Health::Healthy, None)));
    assert_eq!(seen(&failing), Some((Health::Unhealthy, Some("connection refused".into()))));
    assert_eq!(seen(&unheard), Some((Health::Unknown, None)));
    assert_eq!(failing.probes.first().map(|probe| probe.target.as_str()), Some(target));
}

#[test]
fn a_probe_that_the_manifest_does_not_name_is_listed_while_it_fails() {
    let (mut state, etcd) = (active(), "http://127.0.0.1:2381/livez");
    assert_eq!(composed(Phase::Converged, &present(state.clone()), &voters()).probes.len(), 1);
    state.unhealthy = vec![Complaint { target: Target::Http(etcd.into()), why: "timed out".into() }];
    let probes = composed(Phase::Converged, &present(state), &voters()).probes;
    let listed: Vec<_> = probes.iter().map(|probe| (probe.target.as_str(), probe.health)).collect();
    assert_eq!(listed, [("https://127.0.0.1:6443/livez", Health::Healthy), (etcd, Health::Unhealthy)]);
}

#[test]
fn a_master_that_waits_for_the_first_formation_is_not_degraded() {
    let silent = |name| member(name, None, Leading::Follower, silent());
    let etcd = Summary {
        cluster: None,
        quorum: Quorum::Unformed,
        members: vec![silent("m1"), silent("m2"), silent("m3")],
        ..voters()
    };
    let status = composed(Phase::Waiting, &present(active()), &etcd);
    assert_eq!(status.etcd, EtcdStatus::Unformed);
    assert_eq!(verdict(&status, at(1)), Verdict::Waiting);
}

#[test]
fn only_a_list_read_with_quorum_makes_a_master_absent() {
    let mut etcd = voters();
    etcd.members.truncate(2);
    etcd.members.push(member("m3", None, Leading::Follower, silent()));
    let role = |etcd: &Summary| composed(Phase::Converged, &present(active()), etcd).masters[2].member;
    assert_eq!(role(&etcd), MemberRole::Absent);
    etcd.quorum = Quorum::Lost;
    assert_eq!(role(&etcd), MemberRole::Unknown);
}

#[test]
fn what_may_be_lost_counts_from_the_voters_that_answer() {
    let mut etcd = voters();
    etcd.members[2].health = silent();
    let status = composed(Phase::Converged, &present(active()), &etcd);
    assert!(matches!(status.etcd, EtcdStatus::Quorate { voters: 3, healthy: 2, may_lose: 0, .. }), "{:?}", status.etcd);
}

#[test]
fn a_weak_fence_is_a_note_that_changes_no_verdict() {
    let state = State { fence: Fence::LifetimeOnly, fence_problem: Some("no nftables".into()), ..active() };
    let status = composed(Phase::Converged, &present(state), &voters());
    assert_eq!(verdict(&status, at(1)), Verdict::Fine);
    assert!(findings(&status, at(1)).iter().any(|finding| finding.what.contains("no nftables")));
}

#[test]
fn a_master_that_runs_another_generation_is_named() {
    let mut status = composed(Phase::Converged, &present(active()), &voters());
    status.masters[1].generation = Some(quorate_base::ident::Generation(2));
    let found = findings(&status, at(1));
    assert_eq!(
        found.iter().map(|finding| finding.what.as_str()).collect::<Vec<_>>(),
        ["m2 runs generation 2, this master 1"]
    );
    assert_eq!(
        found.iter().map(|finding| finding.remedy.as_str()).collect::<Vec<_>>(),
        ["the manifest of generation 2 is dropped here as well"]
    );
    assert_eq!(verdict(&status, at(1)), Verdict::Waiting);
}

#[test]
fn what_was_not_asked_is_unknown_everywhere_and_its_cause_comes_first() {
    let why = "cannot read '/var/lib/quorate/pki/node.key'";
    let not_asked = |name| member(name, None, Leading::Follower, Condition::NotAsked { why: why.into() });
    let silenced = |name| member(name, None, Leading::Follower, silent());
    for (members, quorum) in [
        (["m1", "m2", "m3"].map(not_asked), Quorum::Unknown),
        // Asked with what the others refuse: their silence says nothing.
        (["m1", "m2", "m3"].map(silenced), Quorum::Lost),
    ] {
        let etcd = Summary { quorum, members: members.into(), ..voters() };
        let status = composed(Phase::Waiting, &present(active()), &etcd);
        assert!(matches!(status.etcd, EtcdStatus::Unknown { .. }), "{:?}", status.etcd);
        assert!(status.masters.iter().all(|master| master.health == Health::Unknown), "{:?}", status.masters);
        let found = findings(&status, at(1));
        assert_eq!(found[0].part, Some(Part::Pki), "{found:?}");
        assert!(!found.iter().any(|finding| finding.what.contains("does not answer")), "{found:?}");
        assert!(verdict(&status, at(1)) < Verdict::Down);
        let metrics = crate::status::metrics::render(&status);
        assert!(metrics.contains("etcd_state{state=\"unknown\"} 1"), "{metrics}");
        assert!(!metrics.contains("quorate_etcd_member_healthy"), "what is not known has no sample: {metrics}");
    }
}

#[test]
fn a_member_that_answers_with_an_alarm_is_unhealthy_and_not_silent() {
    let mut etcd = voters();
    let alarm = "memberID:2 alarm:CORRUPT";
    etcd.members[1].health = Condition::Unhealthy { why: alarm.into() };
    etcd.members[1].version = Some("3.5.35".into());
    let status = composed(Phase::Converged, &present(active()), &etcd);
    assert_eq!((status.masters[1].health, status.masters[1].why.as_deref()), (Health::Unhealthy, Some(alarm)));
    assert!(matches!(status.etcd, EtcdStatus::Quorate { healthy: 2, may_lose: 0, .. }), "{:?}", status.etcd);
    let found = findings(&status, at(1));
    assert!(found.iter().any(|finding| finding.what == "the etcd member of m2 is unhealthy"), "{found:?}");
}

#[test]
fn what_was_never_formed_is_not_painted_as_broken_and_a_master_does_not_tell_itself_its_old_generation() {
    let silenced = |name| member(name, None, Leading::Follower, silent());
    let members = ["m1", "m2", "m3"].map(silenced).into();
    let etcd = Summary { cluster: None, quorum: Quorum::Unformed, members, ..voters() };
    let status = composed(Phase::Converging, &present(active()), &etcd);
    assert!(status.masters.iter().all(|master| master.health == Health::Unknown), "{:?}", status.masters);

    let mut status = composed(Phase::Converged, &present(active()), &voters());
    status.masters[0].generation = Some(quorate_base::ident::Generation(0));
    assert_eq!(findings(&status, at(1)), []);
    assert_eq!(verdict(&status, at(1)), Verdict::Fine);
}

#[test]
fn what_an_advice_says_may_have_colons_in_it_and_its_remedy_stays_whole() {
    let what = "NOSPACE: the database of member m2 has reached its quota, and etcd refuses writes";
    let remedy = "from where the cluster CA is kept: etcdctl compact";
    let etcd = Summary {
        advice: vec![Advice { code: Code::ClockSkew, what: what.into(), remedy: remedy.into() }],
        ..voters()
    };
    let status = composed(Phase::Converged, &present(active()), &etcd);
    assert_eq!(status.warnings.iter().map(|it| (it.what.as_str(), it.remedy.as_str())).next(), Some((what, remedy)));
}

#[test]
fn a_roll_that_has_stopped_is_an_alert_and_one_that_waits_is_none() {
    let words = || String::from("x");
    let trouble = || Some(Trouble { what: words(), remedy: words() });
    let table = [
        (Next::Done, None),
        (Next::Go, Some(Verdict::Fine)),
        (Next::Waits { why: words(), until: words() }, Some(Verdict::Fine)),
        (Next::Brings { source: words(), trouble: None, again: None }, Some(Verdict::Fine)),
        (Next::Brings { source: words(), trouble: trouble(), again: None }, Some(Verdict::Degraded)),
        (Next::Failed { why: words() }, Some(Verdict::Degraded)),
        (Next::Stopped { why: words(), instead: words() }, Some(Verdict::Degraded)),
    ];
    for (next, expected) in table {
        let here = rollout::Told { runs: None, slot: Slot::Absent };
        let (generation, wanted) = (Generation(4), ImageVersion::parse("2").unwrap());
        let image = ImageStatus {
            generation,
            wanted,
            here,
            next: next.clone(),
            masters: Vec::new(),
            delivery: None,
            last: None,
        };
        let status = Status { image: Some(image), ..composed(Phase::Converged, &present(active()), &voters()) };
        let found: Vec<_> = findings(&status, at(1)).into_iter().map(|finding| finding.verdict).collect();
        assert_eq!(found, expected.into_iter().collect::<Vec<_>>(), "{next:?}");
        assert_eq!(verdict(&status, at(1)), expected.unwrap_or(Verdict::Fine), "{next:?}");
    }
}
