mod agreement;
mod leave;
mod needs;
mod remedies;
mod running;
mod trouble;

use super::*;
use crate::action::CareStep;
use crate::change::watch::Watched;
use crate::cluster::list::Listed;
use crate::cluster::{Condition, PeerSeen};
use crate::marker::Stamp;
use crate::marker::formers::InitialMembers;
use crate::marker::round::{Nonce, Round};
use crate::measure::{Measured, SyncTime};
use crate::{Places, Recent, client_url, peer_url};
use quorate_base::file::ObservedFile;
use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_base::plan::Hold;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

pub(crate) const ETCD: u64 = 0xc1;

pub(crate) fn address(number: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, number))
}

pub(crate) fn name(number: u8) -> NodeName {
    format!("m{number}").parse().unwrap()
}

/// Returns what a manifest of m1, m2 and m3 asks of m3.
pub(crate) fn desired() -> Desired {
    Desired {
        arbiter: None,
        me: name(3),
        address: address(3),
        members: [1, 2, 3].map(|number| (name(number), address(number))).into(),
        former: BTreeMap::new(),
        phase: EtcdPhase::Genesis,
        follows: None,
        earlier: quorate_model::manifest::earlier::Earlier::Clear,
        issued_at: Default::default(),
        acknowledged: Default::default(),
        settings: Default::default(),
        cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
        generation: Generation(1),
        digest: Digest::of(b"manifest"),
    }
}

pub(crate) fn sealed(cluster_id: u64) -> Desired {
    Desired { phase: EtcdPhase::Formed { cluster_id }, ..desired() }
}

fn round() -> Round {
    Round { cluster: desired().cluster, members: desired().members, nonce: Nonce::of([7; 16]) }
}

pub(crate) fn prepared() -> MarkerState {
    MarkerState::Marker(Marker::Prepared { round: round() })
}

pub(crate) fn committed() -> MarkerState {
    MarkerState::Marker(Marker::Committed { round: round() })
}

pub(crate) fn executed() -> MarkerState {
    MarkerState::Marker(Marker::Executed { round: round(), untouched: Some(stamp(1)) })
}

fn stamp(modified_ns: i64) -> Stamp {
    Stamp { device: 1, inode: 2, modified_s: 3, modified_ns }
}

pub(crate) fn joining() -> MarkerState {
    MarkerState::Marker(Marker::Joining { cluster: desired().cluster, etcd: ETCD, member: 3 })
}

pub(crate) fn formed() -> MarkerState {
    MarkerState::Marker(Marker::Formed { cluster: desired().cluster, etcd: ETCD, member: 3 })
}

pub(crate) fn removed() -> MarkerState {
    MarkerState::Marker(Marker::Removed { cluster: desired().cluster, etcd: ETCD, member: 3 })
}

pub(crate) fn voter(number: u8) -> Listed {
    Listed {
        id: number.into(),
        name: name(number).to_string(),
        peer_urls: vec![peer_url(address(number))],
        client_urls: vec![client_url(address(number))],
        role: Role::Voter,
    }
}

/// Returns a member that was added and never ran.
pub(crate) fn unstarted(number: u8) -> Listed {
    Listed { name: String::new(), client_urls: Vec::new(), role: Role::Learner, ..voter(number) }
}

pub(crate) fn view(members: impl IntoIterator<Item = Listed>) -> Option<MemberList> {
    let members = members.into_iter().collect();
    Some(MemberList {
        unreadable: None,
        unreadable_marks: BTreeMap::new(),
        edition: None,
        fence: None,
        cluster: ETCD,
        members,
        leader: 1,
        genesis: None,
        generation: None,
        recovered: None,
        marks: BTreeMap::new(),
        turn: quorate_model::reboot_lock::LockState::Free,
        claimed: Default::default(),
        from: name(1),
    })
}

pub(crate) fn answers(role: Role) -> Local {
    Local::Answers(LocalStatus {
        cluster: ETCD,
        member: 3,
        version: "3.5.30".into(),
        role,
        leader: Some(1),
        term: 2,
        applied: 10,
        database_bytes: 0,
        in_use_bytes: 0,
        alarms: Vec::new(),
    })
}

fn material() -> TlsCredentials {
    TlsCredentials::new(b"key".to_vec(), b"certificate".to_vec(), b"ca".to_vec())
}

/// Returns figures of a disk and of paths that carry a member.
pub(crate) fn good() -> Measured {
    let sync = Some(SyncTime { p99_us: 900, median_us: 400 });
    Measured { at: jiff::Timestamp::UNIX_EPOCH, sync, free_mib: Some(5000), round_trip_us: BTreeMap::new() }
}

/// Returns a host with an empty data directory, nothing running and silent peers.
pub(crate) fn fresh() -> Observed {
    let silent = || PeerSeen::Silent { why: "timed out".into() };
    Observed {
        data: DataDirectory::Empty,
        stamp: Some(stamp(9)),
        room: Ok(()),
        measured: Some((good(), Recent::Yes)),
        programs: Default::default(),
        fragmented: Default::default(),
        serving: Default::default(),
        roomy: Default::default(),
        largest_database: None,
        free_mib: None,
        is_last_server: false,
        parted: Default::default(),
        room_for_copy: None,
        defragmented_ago: None,
        running_quota: None,
        vanished: None,
        denied: None,
        disk_bytes: Some(1 << 40),
        database_bytes: None,
        damage: None,
        held: MarkerState::Nothing,
        formers: InitialMembers::Of { masters: desired().members },
        unit: UnitState::Inactive,
        material: Ok(material()),
        files: BTreeMap::new(),
        local: Local::Silent { why: "nothing listens".into() },
        peers: [1, 2].map(|number| (name(number), silent())).into(),
        view: None,
        conditions: [1, 2].map(|id| (id, Condition::Healthy)).into(),
        past: highwater::Seen::default(),
        versions: BTreeMap::new(),
        hashes: None,
        watched: Watched::default(),
        recovery: None,
        replaced: None,
        places: Places { run: "/run/quorate/etcd".into(), data: "/var/lib/etcd".into() },
    }
}

/// Returns a member as it should be: running, voting, recorded, its files in place.
pub(crate) fn healthy() -> Observed {
    let seen = fresh();
    let mut wanted = key_files(&seen.places, &material()).to_vec();
    wanted.push(revoked::file(&[], &seen.places, &material()));
    let variables = settings::variables(&desired().settings, seen.disk_bytes);
    wanted.push(environment(&name(3), address(3), &seen.places, &Start::Existing, variables));
    wanted.push(settings::record(&desired().settings, &seen.places, None));
    let present = |file: &RenderedFile| ObservedFile::Present { digest: file.digest(), mode: file.mode };
    Observed {
        data: DataDirectory::HasWal,
        held: formed(),
        unit: UnitState::Active,
        files: wanted.iter().map(|file| (file.path.clone(), present(file))).collect(),
        local: answers(Role::Voter),
        view: view([voter(1), voter(2), voter(3)]),
        ..seen
    }
}

/// Returns what is read back of something that was written down.
fn written_down<T: Serialize + DeserializeOwned>(value: &T) -> T {
    serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
}

/// Returns the plan in one line: steps by their kind, blocked items by their hold.
pub(crate) fn outline(desired: &Desired, seen: &Observed) -> String {
    let plan = plan(desired, seen);
    let again = super::plan(&written_down(desired), &written_down(&seen.without_secrets()));
    assert_eq!(serde_json::to_value(&again).unwrap(), serde_json::to_value(&plan).unwrap(), "from {seen:?}");
    let mut words = Vec::new();
    for step in &plan.steps {
        let word = match &step.action {
            Action::Render { file } if file.path.ends_with("environment") => {
                let text = String::from_utf8_lossy(&file.content);
                if text.contains("=new\n") {
                    "env:new"
                } else if text.contains("ETCD_INITIAL_CLUSTER=") {
                    "env:join"
                } else {
                    "env"
                }
            }
            Action::Render { file } if file.path.ends_with("settings") && seen.unit == UnitState::Active => "settings",
            Action::Render { file } if file.path.ends_with(replaced::NOTE) => "note",
            Action::Render { .. } => continue,
            Action::NoteFormers { .. } => "formers",
            Action::Measure => "measure",
            Action::FormCluster { .. } => "form",
            Action::AwaitFormation => "await",
            Action::WriteMarker { marker: Marker::Committed { .. } } => "committed",
            Action::WriteMarker { marker: Marker::Executed { .. } } => "executed",
            Action::WriteMarker { marker: Marker::Joining { .. } } => "joining",
            Action::Members(permit) => match permit.wanted() {
                Wanted::AddLearner { .. } => "add",
                Wanted::Promote { .. } => "promote",
                Wanted::RemoveMember { .. } => "remove",
                Wanted::EvictLearner { .. } => "evict",
            },
            Action::RecordFormed { .. } => "record",
            Action::ArchiveData { .. } => "archive",
            Action::Rescue { .. } => "rescue",
            Action::WriteMarker { marker: Marker::Removed { .. } } => "removed",
            Action::WriteMarker { marker: Marker::Recovering { .. } } => "aside",
            Action::WriteMarker { .. } => "marker",
            Action::Recovery(RecoveryStep::Affirm { .. }) => "affirm",
            Action::Recovery(RecoveryStep::Refute { .. }) => "refute",
            Action::Recovery(RecoveryStep::Replaced { by: Some(_), .. }) => "remember",
            Action::Recovery(RecoveryStep::Replaced { by: None, .. }) => "forget",
            Action::Recovery(RecoveryStep::Lift { .. }) => "lift",
            Action::Recovery(RecoveryStep::PutBack { .. }) => "put-back",
            Action::Recovery(RecoveryStep::Restore { .. }) => "restore",
            Action::Recovery(RecoveryStep::Record { .. }) => "record-recovery",
            Action::Care(CareStep::Take { .. }) => "take",
            Action::Care(CareStep::Give { .. }) => "give",
            Action::Care(CareStep::Defragment) => "defragment",
            Action::Care(CareStep::ClearCorrupt { .. } | CareStep::ClearNoSpace { .. }) => "disarm",
            Action::Care(CareStep::MoveLeader { .. } | CareStep::HandBack { .. }) => "lead",
            Action::Care(CareStep::MakeRoom { .. }) => "room",
            Action::Unit(action) if action.verb == systemd::Verb::Stop => "stop",
            Action::Unit(_) => "start",
        };
        words.push(word);
    }
    for blocked in &plan.blocked {
        words.push(match blocked.hold {
            Hold::Waiting => "WAIT",
            Hold::Refused => "REFUSE",
        });
    }
    words.join(" ")
}

#[test]
fn a_healthy_member_has_nothing_to_do() {
    assert_eq!(outline(&desired(), &healthy()), "");
    assert_eq!(outline(&sealed(ETCD), &healthy()), "");
}

#[test]
fn an_existing_data_directory_is_started_without_asking_anybody() {
    for held in [formed(), joining(), executed()] {
        for unit in [UnitState::Inactive, UnitState::Failed { result: "exit-code".into(), status: None }] {
            let seen = Observed { data: DataDirectory::HasWal, held: held.clone(), unit, ..fresh() };
            assert_eq!(outline(&desired(), &seen), "env start", "{held:?}");
        }
    }
}

#[test]
fn data_that_quorate_did_not_put_there_is_refused() {
    for held in [MarkerState::Nothing, prepared(), committed(), MarkerState::Unknown { why: "torn".into() }] {
        let seen = Observed { data: DataDirectory::HasWal, held: held.clone(), ..fresh() };
        assert_eq!(outline(&desired(), &seen), "REFUSE", "{held:?}");
    }
    let seen = Observed { data: DataDirectory::HasWal, held: formed(), ..fresh() };
    assert_eq!(outline(&sealed(0xbad), &seen), "REFUSE", "another cluster than the sealed one");
    let moved = Desired { cluster: "00000000-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(), ..desired() };
    assert_eq!(outline(&moved, &seen), "REFUSE", "another manifest cluster");
}

#[test]
fn unknown_storage_keys_or_leftovers_change_nothing() {
    let unknown = DataDirectory::Unknown { why: "read-only".into() };
    for held in [MarkerState::Nothing, prepared(), committed(), formed()] {
        let seen = Observed { data: unknown.clone(), held, view: view([voter(1), voter(2)]), ..fresh() };
        assert_eq!(outline(&desired(), &seen), "REFUSE");
    }
    let foreign = DataDirectory::Foreign { found: "member/snap".into() };
    assert_eq!(outline(&desired(), &Observed { data: foreign, ..fresh() }), "REFUSE");
    assert_eq!(outline(&desired(), &Observed { material: Err("none".into()), ..healthy() }), "REFUSE");
}

#[test]
fn an_empty_directory_without_any_cluster_forms_only_in_genesis() {
    let not_listening = || [1, 2].map(|number| (name(number), PeerSeen::NotListening)).into();
    let forming = PeerSeen::Members { cluster: ETCD, members: vec![Listed { client_urls: vec![], ..voter(1) }] };
    for peers in [fresh().peers, not_listening(), BTreeMap::from([(name(1), forming)])] {
        let seen = |held| Observed { held, peers: peers.clone(), ..fresh() };
        assert_eq!(outline(&desired(), &seen(MarkerState::Nothing)), "form");
        assert_eq!(outline(&desired(), &seen(prepared())), "form");
        assert_eq!(outline(&desired(), &seen(committed())), "env:new executed start");
        for held in [executed(), joining(), formed(), removed()] {
            assert_eq!(outline(&desired(), &seen(held)), "WAIT", "data was lost: never new");
        }
        for held in [MarkerState::Nothing, prepared(), committed(), executed(), joining(), formed(), removed()] {
            assert_eq!(outline(&sealed(ETCD), &seen(held)), "WAIT", "a sealed manifest never forms");
        }
    }
}

#[test]
fn an_etcd_that_never_touched_its_directory_is_started_again() {
    let seen = |stamp| Observed { held: executed(), stamp, ..fresh() };
    assert_eq!(outline(&desired(), &seen(Some(stamp(1)))), "env:new executed start");
    assert_eq!(outline(&desired(), &seen(Some(stamp(2)))), "WAIT", "something was there and is gone");
    assert_eq!(outline(&desired(), &seen(None)), "WAIT");
    let unknown = MarkerState::Marker(Marker::Executed { round: round(), untouched: None });
    assert_eq!(outline(&desired(), &Observed { held: unknown, stamp: None, ..fresh() }), "WAIT");
}

#[test]
fn a_commitment_for_other_masters_is_refused() {
    let former = Round { members: [(name(3), address(3))].into(), ..round() };
    let seen = Observed { held: MarkerState::Marker(Marker::Committed { round: former }), ..fresh() };
    assert_eq!(outline(&desired(), &seen), "REFUSE");
}

#[test]
fn a_cluster_without_quorum_is_waited_for() {
    let shows = PeerSeen::Members { cluster: ETCD, members: vec![voter(1), voter(2), voter(3)] };
    let peers: BTreeMap<_, _> = [(name(1), shows), (name(2), PeerSeen::NotListening)].into();
    for held in [MarkerState::Nothing, prepared(), executed(), joining(), formed(), removed()] {
        let seen = Observed { held: held.clone(), peers: peers.clone(), ..fresh() };
        assert_eq!(outline(&desired(), &seen), "WAIT", "{held:?}");
    }
    let seen = Observed { held: committed(), peers, ..fresh() };
    assert_eq!(outline(&desired(), &seen), "env:new executed start", "its start may give the others their quorum");
}

#[test]
fn a_late_master_of_the_recorded_genesis_starts_new_unless_its_entry_has_run() {
    let late = Listed { client_urls: Vec::new(), ..voter(3) };
    let recorded = |third, nonce| {
        let view = view([voter(1), voter(2), third]).map(|view| MemberList { genesis: Some(nonce), ..view });
        Observed { held: prepared(), view, ..fresh() }
    };
    assert_eq!(outline(&desired(), &recorded(late.clone(), round().nonce)), "committed env:new executed start");
    assert_eq!(outline(&sealed(ETCD), &recorded(late.clone(), round().nonce)), "committed env:new executed start");
    for seen in [recorded(voter(3), round().nonce), recorded(late.clone(), Nonce::of([8; 16]))] {
        let outline = outline(&desired(), &seen);
        assert!(!outline.contains("new"), "{outline}");
    }
    let unrecorded = Observed { held: prepared(), view: view([voter(1), voter(2), late]), ..fresh() };
    assert_eq!(outline(&desired(), &unrecorded), "WAIT", "the others are about to record it");
    let added = recorded(unstarted(3), round().nonce);
    assert_eq!(outline(&desired(), &added), "env:join joining start", "it was removed meanwhile, and added anew");
}

#[test]
fn an_empty_directory_beside_a_cluster_with_quorum_joins_as_a_learner() {
    for held in [MarkerState::Nothing, prepared(), executed(), formed(), removed()] {
        let seen = |view| Observed { held: held.clone(), view, ..fresh() };
        assert_eq!(outline(&desired(), &seen(view([voter(1), voter(2)]))), "add");
        assert_eq!(
            outline(&desired(), &seen(view([voter(1), voter(2), unstarted(3)]))),
            "env:join joining start",
            "an entry of its own that never started is adopted"
        );
        assert_eq!(outline(&desired(), &seen(view([voter(1), voter(2), unstarted(4)]))), "WAIT", "one at a time");
    }
    // All masters were replaced, and a former one is dead: only a newcomer is left to remove it.
    let replaced = |dead: Condition| {
        let conditions = [(7, Condition::Healthy), (8, Condition::Healthy), (9, dead)].into();
        Observed { view: view([voter(7), voter(8), voter(9)]), conditions, ..fresh() }
    };
    let dead = Condition::Unhealthy { why: "no answer".into() };
    assert_eq!(outline(&desired(), &replaced(dead)), "remove");
    assert_eq!(outline(&desired(), &replaced(Condition::Healthy)), "add");
    let other = Observed { view: view([voter(1), voter(2)]), ..fresh() };
    assert_eq!(outline(&sealed(0xbad), &other), "REFUSE", "another cluster than the sealed one");
}

#[test]
fn a_reinstalled_master_removes_its_own_stale_entry_first() {
    for held in [MarkerState::Nothing, prepared(), executed(), joining(), formed(), removed()] {
        let stale = |third| Observed { held: held.clone(), view: view([voter(1), voter(2), third]), ..fresh() };
        assert_eq!(outline(&desired(), &stale(voter(3))), "remove", "{held:?}");
        let started_learner = Listed { role: Role::Learner, ..voter(3) };
        assert_eq!(outline(&desired(), &stale(started_learner)), "remove", "{held:?}");
    }
}

#[test]
fn a_stale_entry_is_kept_while_its_removal_could_cost_the_quorum_or_its_owner_is_not_certain() {
    let stale = Observed { view: view([voter(1), voter(2), voter(3)]), ..fresh() };
    let condition = |id, condition| {
        let mut seen = stale.clone();
        seen.conditions.insert(id, condition);
        seen
    };
    let down = Condition::Unhealthy { why: "does not answer".into() };
    assert_eq!(outline(&desired(), &condition(2, down)), "WAIT", "another master is down (M4)");
    assert_eq!(outline(&desired(), &condition(3, Condition::Healthy)), "REFUSE", "another process runs as this member");
    let renamed = Observed { view: view([voter(1), voter(2), Listed { name: "x".into(), ..voter(3) }]), ..fresh() };
    assert_eq!(outline(&desired(), &renamed), "remove", "a dead predecessor at this address");
}

#[test]
fn a_master_with_an_older_manifest_changes_nothing() {
    let newer = |members: &[u8]| {
        let view = view(members.iter().map(|number| voter(*number)));
        view.map(|view| MemberList { generation: Some(Generation(2)), ..view })
    };
    assert_eq!(outline(&desired(), &Observed { view: newer(&[1, 2]), ..fresh() }), "WAIT");
    assert_eq!(outline(&desired(), &Observed { view: newer(&[1, 2, 3]), ..fresh() }), "WAIT");
}

#[test]
fn fault_06_a_learner_is_not_started_before_every_reachable_master_lists_it() {
    let shows = |numbers: &[u8]| PeerSeen::Members {
        cluster: ETCD,
        members: numbers.iter().map(|number| voter(*number)).collect(),
    };
    let seen = |second| Observed {
        view: view([voter(1), voter(2), unstarted(3)]),
        peers: [(name(1), shows(&[1, 2, 3])), (name(2), second)].into(),
        ..fresh()
    };
    assert_eq!(outline(&desired(), &seen(shows(&[1, 2]))), "WAIT");
    assert_eq!(outline(&desired(), &seen(shows(&[1, 2, 3]))), "env:join joining start");
    let silent = PeerSeen::Silent { why: "timed out".into() };
    assert_eq!(outline(&desired(), &seen(silent)), "env:join joining start");
}

#[test]
fn the_data_of_a_membership_that_ended_is_put_aside() {
    let gone = view([voter(1), voter(2)]);
    for held in [formed(), joining()] {
        let seen =
            |unit| Observed { data: DataDirectory::HasWal, held: held.clone(), unit, view: gone.clone(), ..fresh() };
        assert_eq!(
            outline(&desired(), &seen(UnitState::Failed { result: "protocol".into(), status: None })),
            "removed archive"
        );
        assert_eq!(outline(&desired(), &seen(UnitState::Active)), "stop removed archive", "it may hang (E16)");
    }
    let seen = Observed { data: DataDirectory::HasWal, held: removed(), ..fresh() };
    assert_eq!(outline(&desired(), &seen), "archive", "killed between the marker and the rename");
    let of_genesis = gone.clone().map(|view| MemberList { genesis: Some(round().nonce), ..view });
    let failed = UnitState::Failed { result: "protocol".into(), status: None };
    let seen =
        Observed { data: DataDirectory::HasWal, held: executed(), unit: failed.clone(), view: of_genesis, ..fresh() };
    assert_eq!(outline(&desired(), &seen), "removed archive", "removed before it had noted its id");
    let other = gone.map(|view| MemberList { cluster: 0xbad, ..view });
    let seen = Observed { data: DataDirectory::HasWal, held: formed(), unit: failed, view: other, ..fresh() };
    assert!(!outline(&desired(), &seen).contains("archive"), "another cluster says nothing about this data");
}
