use super::*;
use crate::status::findings::{Verdict, findings, verdict};
use crate::status::live::{self, Live};
use crate::status::{Health, MemberRole, VrrpRole};
use crate::vip::link::Observed;
use quorate_etcd::cluster::MemberList;
use quorate_etcd::cluster::condition::Read;
use quorate_etcd::cluster::list::Listed;
use quorate_etcd::{LocalStatus, client_url};
use quorate_vrrp::state::ObservedState;
use serde_json::json;

fn now() -> Timestamp {
    "2026-11-22T20:00:04Z".parse().unwrap()
}

fn case(name: &str) -> Status {
    let path = format!("{}/../../tests/cli/status/cases/{name}/status.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn name(id: u64) -> NodeName {
    format!("m{id}").parse().unwrap()
}

fn voter(id: u64) -> Listed {
    let address = format!("10.20.0.1{id}").parse().unwrap();
    let (peer_urls, client_urls) = (vec![peer_url(address)], vec![client_url(address)]);
    Listed { id, name: name(id).to_string(), peer_urls, client_urls, role: Role::Voter }
}

/// Returns a sample of three voters of which `answering` follow `leader`. Each has left a notice; m3's says active.
fn sample(answering: &[u64], leader: u64, read: &Read) -> Sample {
    let answer = |member: u64| {
        let status = LocalStatus {
            cluster: 7,
            member,
            version: "3.5.30".into(),
            role: Role::Voter,
            leader: Some(leader),
            term: 2,
            applied: 9,
            database_bytes: 0,
            in_use_bytes: 0,
            alarms: Vec::new(),
        };
        let answer = MemberReport { status, members: None, read: read.clone() };
        (name(member), if answering.contains(&member) { Ok(answer) } else { Err("no answer".to_owned()) })
    };
    let notice = |id: u64| {
        let (vrrp, digest) = (if id == 3 { "active" } else { "backup" }, quorate_base::ident::Digest::of(b""));
        let notice = json!({ "at": now(), "phase": "converged", "generation": 4, "digest": digest, "vrrp": vrrp });
        (name(id), notice.to_string().into_bytes())
    };
    let view = MemberList {
        cluster: 7,
        members: (1..=3).map(voter).collect(),
        leader,
        genesis: None,
        generation: None,
        recovered: None,
        unreadable: None,
        marks: Default::default(),
        unreadable_marks: Default::default(),
        edition: None,
        fence: None,
        turn: quorate_model::reboot_lock::LockState::Free,
        claimed: Default::default(),
        from: name(leader),
    };
    let view = (*read == Read::Current).then_some(view);
    Sample { answers: (1..=3).map(answer).collect(), view, notices: (1..=3).map(notice).collect() }
}

fn shown_with(document: &str, sample: Result<Sample, String>) -> Status {
    let mut status = case(document);
    overlay(&mut status, &sample, now());
    status
}

#[test]
fn a_dead_backup_is_shown_at_once_whatever_its_notice_says() {
    let status = shown_with("converged", Ok(sample(&[1, 3], 3, &Read::Current)));
    let MasterStatus { vrrp, member, health, .. } = status.masters[1];
    assert_eq!((vrrp, member, health), (VrrpRole::Unknown, MemberRole::Voter, Health::Unhealthy));
    assert_eq!([status.masters[0].member, status.masters[2].member], [MemberRole::Voter, MemberRole::Leader]);
    assert!(matches!(status.etcd, EtcdStatus::Quorate { healthy: 2, may_lose: 0, .. }), "{:?}", status.etcd);
    assert_eq!(findings(&status, now())[0].what, "m2 does not answer");
    assert_eq!(status.asked, Some(Asked::Yes { at: now() }));
}

#[test]
fn reported_faults_follow_the_current_notices() {
    let mut sample = sample(&[1, 2, 3], 3, &Read::Current);
    assert_eq!(case("arbiter-one-server").faults.len(), 1);
    let mut status = Status { faults: case("arbiter-one-server").faults, ..case("converged") };
    overlay(&mut status, &Ok(sample.clone()), now());
    assert!(status.faults.is_empty());

    let mut notice: serde_json::Value = serde_json::from_slice(&sample.notices[&name(2)]).unwrap();
    notice["ails"] = json!("a probe fails");
    sample.notices.insert(name(2), notice.to_string().into_bytes());
    overlay(&mut status, &Ok(sample), now());
    assert_eq!(json!(status.faults), json!({ "m2": "a probe fails" }));
}

#[test]
fn masters_that_returned_are_shown_at_once() {
    for document in ["active-master-dead", "quorum-lost"] {
        let status = shown_with(document, Ok(sample(&[1, 2, 3], 2, &Read::Current)));
        assert!(matches!(status.etcd, EtcdStatus::Quorate { healthy: 3, may_lose: 1, .. }), "{document}");
    }
}

#[test]
fn without_a_quorum_read_only_a_missing_majority_or_the_last_run_proves_the_quorum_lost() {
    let etcd = |document, answering: &[u64]| shown_with(document, Ok(sample(answering, 1, &Read::Behind))).etcd;
    assert!(matches!(etcd("converged", &[1]), EtcdStatus::NoQuorum { .. }));
    assert!(matches!(etcd("converged", &[2, 3]), EtcdStatus::Unknown { .. }));
    assert!(matches!(etcd("quorum-lost", &[2, 3]), EtcdStatus::NoQuorum { .. }));
}

#[test]
fn a_reader_who_cannot_ask_every_member_is_told_the_age_of_what_is_shown() {
    let mut shrinking = sample(&[1, 2, 3], 2, &Read::Current);
    shrinking.view.as_mut().unwrap().members.push(voter(4));
    for (sample, why) in [(Err("only root".into()), "only root"), (Ok(shrinking), "not in the manifest")] {
        let status = shown_with("converged", sample);
        assert_eq!((&status.masters, verdict(&status, now())), (&case("converged").masters, Verdict::Fine));
        let note = findings(&status, now()).pop().unwrap();
        assert_eq!(note.what, "etcd and the other masters are shown as they were 4 s ago");
        assert!(note.why.contains(why), "{}", note.why);
    }
}

#[test]
fn a_host_without_a_cluster_or_with_an_expired_certificate_asks_no_member() {
    assert!(can_be_asked(&case("converged"), now()));
    assert!(!can_be_asked(&case("converged"), "2030-01-01T00:00:00Z".parse().unwrap()));
    assert!(!can_be_asked(&case("unformed-waiting"), now()));
}

#[test]
fn a_master_in_maintenance_names_the_active_that_answers() {
    let active = |members| {
        let (vrrp, network) = (ObservedState::Absent, Observed::Unknown { why: "not asked".into() });
        let (units, storage, protection) = Default::default();
        let live = Live { vrrp, network, units, storage, protection, members: Some(members) };
        live::overlay(case("maintenance"), &live, now()).vip.unwrap().active
    };
    assert_eq!(active(Ok(sample(&[1, 2, 3], 1, &Read::Current))), Some(name(3)));
    assert_eq!(active(Ok(sample(&[1, 2], 1, &Read::Current))), None, "the notice of a dead master says nothing");
    assert_eq!(active(Err("only root".into())), Some(name(1)), "as the last run saw it");
}
