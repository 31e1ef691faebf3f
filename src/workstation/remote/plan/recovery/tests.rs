use super::guard::{Copies, Refusal, check, settled};
use super::*;
use crate::remote::plan::tests::{FORMED, cluster, healthy, manifest, names, text};
use jiff::Timestamp;
use quorate_model::manifest::Master;
use quorate_model::manifest::parse::parse;
use serde_json::{Value, json};

const LOST: u64 = 0xab;

fn minute(number: i64) -> Timestamp {
    "2026-12-01T00:00:00Z".parse::<Timestamp>().unwrap() + jiff::SignedDuration::from_mins(number)
}

fn age(revision: Option<i64>, at: i64) -> Age {
    Age { cluster: Some(LOST), revision, entry: None, time: Some(minute(at)) }
}

fn survivor(name: &str, revision: i64) -> Disk {
    Disk {
        name: name.parse().unwrap(),
        data: Data::Usable,
        age: age(Some(revision), revision),
        voters: None,
        is_joining: false,
        snapshot: None,
        accepted: Vec::new(),
    }
}

fn backup(age: Age) -> Source {
    Source::Backup { digest: Digest::of(b""), age, generation: Generation(1) }
}

fn down() -> Value {
    json!({ "etcd": { "state": "noQuorum" } })
}

/// Returns the masters of `in_force`, of which those with a disk answer.
fn masters(in_force: &Manifest, disks: &[Disk], status: &Value) -> Cluster {
    let answers = ["m1", "m2", "m3"].map(|name| disks.iter().any(|it| it.name.as_str() == name).then_some(in_force));
    cluster(in_force, answers, status)
}

/// Returns the refusal, or the drafted text.
fn recover(status: &Value, disks: &[Disk], stored: Option<Age>, from: &str, source: Source, discards: bool) -> String {
    let file = manifest(&[FORMED]);
    let (cluster, from) = (masters(&file, disks, status), from.parse().ok());
    let stored = stored.map(|age| Stored { age, options: "--backup STORE".into() });
    let evidence = Evidence { file: &file, cluster: &cluster, disks, backup: stored.as_ref() };
    let chosen = choose(&evidence, &Request { command: "quorate recover", from: from.as_ref(), source, discards });
    chosen.map_or_else(|why| why, |choice| draft::write(&text(&[FORMED]), &cluster, &choice, minute(99)).unwrap())
}

#[test]
fn the_newest_copy_is_chosen_and_no_advice_names_an_older_one() {
    let (m2, member) = (survivor("m2", 50), Source::Member);
    let stopped = Disk { age: age(None, 50), ..m2.clone() };
    let emptied = Disk { data: Data::Missing, snapshot: Some((Digest::of(b""), age(None, 50))), ..m2.clone() };
    let earlier_cluster = Disk { age: Age { cluster: Some(0xcd), ..age(Some(900), 10) }, ..m2.clone() };
    let (older, same, newer) = (age(Some(40), 40), age(Some(50), 50), age(Some(60), 60));
    for (disk, stored, from, source, expected) in [
        (&m2, Some(older), "", member, "from: \"m2\", expiresAt"),
        (
            &m2,
            Some(newer),
            "",
            member,
            "than m2 (revision 50, 2026-12-01T00:50:00Z); run 'quorate recover --backup STORE'",
        ),
        (&m2, Some(newer), "m2", member, "a backup has newer data"),
        (&m2, None, "", backup(newer), "from: \"m2\", backup: {"),
        (&m2, None, "", backup(same), "from: \"m2\", backup: {"),
        (&m2, None, "", backup(older), "run 'quorate recover' alone"),
        (&m2, Some(newer), "", backup(older), "run 'quorate recover --backup STORE'"),
        (&m2, None, "m1", backup(older), "m2 has newer data"),
        (&m2, None, "m2", backup(older), "discards: \"newer-data\""),
        (&stopped, None, "", backup(newer), "backup: {"),
        (&stopped, None, "", backup(older), "m2 has newer data"),
        (&stopped, None, "", backup(same), "m2 may have newer data"),
        (&emptied, Some(older), "", member, "--from m2 --snapshot e3b0"),
        (&emptied, Some(newer), "", member, "run 'quorate recover --backup STORE'"),
        (&emptied, None, "m2", member, "m2 has no usable data"),
        (&earlier_cluster, Some(older), "", member, "run 'quorate recover --backup STORE'"),
        (&earlier_cluster, None, "", member, "run 'quorate recover --from m2'"),
        (&earlier_cluster, None, "m2", member, "clusterId: \"00000000000000cd\", follows: \"00000000000000ab\""),
        (&earlier_cluster, Some(older), "m2", member, "go back to it afterwards"),
    ] {
        let said = recover(&down(), std::slice::from_ref(disk), stored, from, source, false);
        assert!(said.contains(expected), "{expected}: {said}");
    }
    assert!(recover(&down(), &[], None, "", backup(older), false).contains("from: \"m1\", backup: {"));
}

#[test]
fn a_backup_from_before_the_seal_of_a_recovery_names_the_recovered_cluster() {
    let drafted = recover(&down(), &[survivor("m2", 50)], None, "", Source::Member, false);
    let file = parse("", drafted.as_bytes()).unwrap().manifest;
    let age = Age { cluster: Some(0xcd), ..age(Some(60), 100) };
    let source = Source::Backup { digest: Digest::of(b""), age, generation: file.generation };
    let evidence = Evidence { file: &file, cluster: &masters(&file, &[], &down()), disks: &[], backup: None };
    assert_eq!(choose(&evidence, &Request { command: "", from: None, source, discards: false }).unwrap().lost, 0xcd);
}

#[test]
fn a_survivor_is_awaited_only_if_its_revision_decides() {
    let file = manifest(&[FORMED]);
    for (revision, source, is_awaited) in [
        (None, backup(age(Some(60), 50)), true),
        (None, backup(age(Some(60), 60)), false),
        (None, Source::Member, false),
        (Some(50), backup(age(Some(60), 50)), false),
    ] {
        let disks = &[Disk { age: age(revision, 50), ..survivor("m2", 50) }];
        let evidence = Evidence { file: &file, cluster: &masters(&file, disks, &down()), disks, backup: None };
        assert_eq!(evidence.awaited(source).is_some(), is_awaited, "{revision:?} {source:?}");
    }
}

#[test]
fn a_majority_is_counted_among_the_voters_of_etcd() {
    let addresses = |hosts: &[u8]| Some(hosts.iter().map(|host| [10, 20, 0, *host].into()).collect());
    for (voters, is_joining, expected) in [
        (None, false, "m2, m3 are a majority"),
        (addresses(&[11, 12, 13]), true, "m2, m3 are a majority"),
        (addresses(&[11, 12]), false, "from: \"m2\""),
        (None, true, "from: \"m2\""),
        (addresses(&[11, 12, 13, 14]), false, "from: \"m2\""),
    ] {
        let disks = [Disk { voters, ..survivor("m2", 50) }, Disk { is_joining, ..survivor("m3", 40) }];
        let said = recover(&down(), &disks, None, "", Source::Member, false);
        assert!(said.contains(expected), "{expected}: {said}");
    }
}

#[test]
fn a_working_cluster_is_discarded_only_on_purpose() {
    let (disks, older) = (["m1", "m2", "m3"].map(|name| survivor(name, 50)), backup(age(Some(40), 40)));
    for (status, what) in [(healthy(), "live-cluster"), (down(), "newer-data")] {
        assert!(recover(&status, &disks, None, "m2", older, false).ends_with("add --discard-newer-data"));
        assert!(!recover(&status, &disks, None, "", Source::Member, true).contains("recovery:"));
        let drafted = recover(&status, &disks, None, "", older, true);
        assert!(drafted.contains(&format!("discards: \"{what}\"")), "{drafted}");
    }
}

#[test]
fn a_return_to_a_backup_needs_a_running_source_and_a_majority_that_gets_the_order() {
    let (mut disks, older) = (["m1", "m2", "m3"].map(|name| survivor(name, 50)), backup(age(Some(40), 40)));
    assert!(recover(&healthy(), &disks[..1], None, "", older, true).starts_with("m2, m3 are a majority"));
    disks[0].age.revision = None;
    assert!(recover(&healthy(), &disks, None, "m1", older, true).starts_with("m1 is no working member"));
    let order = parse("", recover(&healthy(), &disks, None, "", older, true).as_bytes()).unwrap().manifest;
    assert!(matches!(&order.etcd, EtcdPhase::Recovery(it) if it.from.as_str() == "m2"));

    let verdict = |disks| check("", &order, &masters(&manifest(&[FORMED]), disks, &healthy()), &Copies::default());
    assert_eq!(verdict(&disks[1..]), Ok(()));
    assert_eq!(verdict(&disks[1..2]), Err(Refusal::Unreached("m1, m3".into())));
    assert_eq!(settled(&order, &masters(&order, &disks, &healthy())), None);
    for code in ["recovery-expired", "recovery-not-needed"] {
        let mut status = healthy();
        status["blocked"] = json!([{ "hold": "refused", "code": code, "what": "", "why": "", "unblock": "" }]);
        let without_source = [disks[0].clone(), disks[2].clone()];
        assert_eq!(settled(&order, &masters(&order, &without_source, &status)).unwrap().0, FORMED.1);
    }
}

#[test]
fn a_return_needs_the_consent_of_each_command_and_its_fence_ends_only_on_purpose() {
    use super::discard::{self, Intent};
    let (disks, before) = (["m1", "m2", "m3"].map(|name| survivor(name, 50)), manifest(&[FORMED]));
    let drafted = recover(&healthy(), &disks, None, "", backup(age(Some(40), 40)), true);
    let (order, mut fenced) = (parse("", drafted.as_bytes()).unwrap().manifest, healthy());
    fenced["fence"] = json!(order.generation);
    let at_work = discard::replacement(&order, &masters(&order, &disks, &fenced), &disks, Intent::Cancel);
    assert_eq!(at_work, Err(Refusal::Restoring("m1".parse().unwrap())));
    fenced["blocked"] = json!([{ "hold": "waiting", "code": "recovery-pending" }]);
    for in_force in [&before, &order] {
        let cluster = masters(in_force, &disks, &fenced);
        assert_eq!(discard::loss(&order, &cluster).unwrap(), "every write since 2026-12-01T00:40:00Z");
        assert_eq!(discard::replacement(&order, &cluster, &disks, Intent::Unstated), Ok(None));
        assert_eq!(discard::replacement(&order, &cluster, &disks, Intent::Cancel).unwrap().unwrap().0, FORMED.1);
        assert_eq!(
            discard::replacement(&order, &cluster, &disks[1..2], Intent::Cancel),
            Err(Refusal::TooFewKeep(LOST))
        );
    }
    let EtcdPhase::Recovery(first) = order.etcd.clone() else { panic!("no order") };
    let second = quorate_model::manifest::Recovery { from: "m2".parse().unwrap(), discards: None, ..first };
    let redrafted = Manifest { etcd: EtcdPhase::Recovery(second), ..order.clone() };
    let archived = [1, 2].map(|at| Disk { data: Data::Missing, ..disks[at].clone() });
    let cancelled = discard::replacement(&redrafted, &masters(&order, &archived, &down()), &archived, Intent::Cancel);
    assert_eq!(cancelled, Err(Refusal::TooFewKeep(LOST)));
    let risk = |disks| discard::risk_of_keeping(&before, &masters(&order, disks, &fenced));
    assert!(risk(&disks[1..]).unwrap().starts_with("m1 may have restored") && risk(&disks[..2]).is_none());
    let undelivered = masters(&before, &disks, &fenced);
    assert_eq!(discard::check(&before, &undelivered, Intent::Unstated), Err(Refusal::Fenced(order.generation)));
    let cancel = super::super::origin::next_generation(&text(&[FORMED]), &before, &undelivered, minute(100)).unwrap();
    assert!(parse("", cancel.as_bytes()).unwrap().manifest.generation > order.generation);
    let finished = masters(&order, &disks, &json!({ "etcd": { "clusterId": "00000000000000cd" } }));
    assert_eq!(discard::loss(&order, &finished), None);
    assert_eq!(discard::replacement(&order, &finished, &disks, Intent::Cancel), Err(Refusal::Finished));
}

#[test]
fn masters_that_left_the_manifest_without_a_quorum_still_count_as_voters() {
    let three = Manifest { issued_at: minute(60), ..manifest(&[FORMED]) };
    let mut five = Manifest { issued_at: minute(10), ..three.clone() };
    let more = [14, 15].map(|host| Master { address: [10, 20, 0, host].into(), ..three.voters[2].clone() });
    five.voters.extend(more);
    let addresses = |it: &Manifest| Some(it.voters.iter().map(|it| it.address).collect::<Vec<_>>());
    for (last_quorum, voters, is_majority) in [(50, None, false), (70, None, true), (70, addresses(&five), false)] {
        let stopped = |name| Disk {
            age: age(None, last_quorum),
            voters: voters.clone(),
            accepted: vec![five.clone(), three.clone()],
            ..survivor(name, 0)
        };
        assert_eq!(majority(Some(&three), &three, &[&stopped("m1"), &stopped("m2")]).is_some(), is_majority);
    }
}

#[test]
fn a_survivor_that_has_missed_generations_accepts_the_draft() {
    let (before, latest) = (manifest(&[FORMED]), [FORMED, ("generation: 1", "generation: 4")]);
    let (disks, file) = ([survivor("m2", 50)], manifest(&latest));
    let cluster = masters(&before, &disks, &down());
    let request = Request { command: "", from: None, source: Source::Member, discards: false };
    let choice = choose(&Evidence { file: &file, cluster: &cluster, disks: &disks, backup: None }, &request).unwrap();
    let mut drafted = text(&latest);
    for _ in 0..2 {
        drafted = draft::write(&drafted, &cluster, &choice, minute(99)).unwrap();
        let order = parse("", drafted.as_bytes()).unwrap().manifest;
        assert_eq!(
            (order.generation, quorate_model::manifest::succession::follows(&before, &order)),
            (Generation(5), Ok(()))
        );
    }
}

#[test]
fn a_draft_is_checked_again_before_its_delivery() {
    let (before, m2) = (manifest(&[FORMED]), survivor("m2", 50));
    let drafted = |source, discards| {
        let text = recover(&down(), std::slice::from_ref(&m2), None, "", source, discards);
        parse("", text.as_bytes()).unwrap().manifest
    };
    let verdict = |file: &Manifest, disks: &[Disk], status: &Value, backup| {
        let copies = Copies { disks: disks.to_vec(), stored: Vec::new(), named: backup };
        check("m.yaml", file, &masters(&before, disks, status), &copies).map_err(|why| why.to_string())
    };
    let (order, alone, older) = (drafted(Source::Member, false), [m2.clone()], age(Some(40), 40));
    assert_eq!(verdict(&order, &alone, &down(), None), Ok(()));
    assert!(verdict(&order, &alone, &healthy(), None).unwrap_err().ends_with("'quorate fetch m.yaml'"));
    assert!(verdict(&order, &[m2.clone(), survivor("m3", 40)], &down(), None).unwrap_err().contains("are a majority"));
    let learner = Disk { is_joining: true, ..survivor("m3", 60) };
    assert!(verdict(&order, &[m2.clone(), learner], &down(), None).unwrap_err().starts_with("m3 has newer data"));
    assert!(verdict(&drafted(backup(age(Some(60), 60)), false), &alone, &down(), Some(older)).is_err());
    let on_purpose = drafted(backup(older), true);
    assert_eq!(verdict(&on_purpose, &alone, &down(), Some(older)), Ok(()));
    assert!(verdict(&on_purpose, &alone, &healthy(), Some(older)).is_err(), "it discards a survivor, not a cluster");

    let newer = age(Some(60), 60);
    let beside = |file: &Manifest, stored| {
        let copies = Copies { disks: alone.to_vec(), stored: vec![stored], named: None };
        check("m.yaml", file, &masters(&before, &alone, &down()), &copies)
    };
    assert_eq!(beside(&order, older), Ok(()));
    assert_eq!(beside(&order, newer), Err(Refusal::Newer("a backup".into(), newer, "m.yaml".into())));
    let in_spite = recover(&down(), &alone, Some(newer), "", Source::Member, true);
    assert_eq!(beside(&parse("", in_spite.as_bytes()).unwrap().manifest, newer), Ok(()));

    // Only the master that would carry the order out knows that it has not.
    assert_eq!(settled(&order, &masters(&order, &alone, &healthy())).unwrap().0, FORMED.1);
    let others = masters(&order, &[survivor("m1", 50)], &healthy());
    assert_eq!(settled(&order, &others), None);
    assert_eq!(check("", &order, &others, &Copies::default()), Err(Refusal::Split(LOST, names("m2").remove(0))));
}

#[test]
fn no_cluster_id_gives_up_a_cluster_that_has_a_quorum() {
    let before = manifest(&[FORMED]);
    let running = cluster(&before, [Some(&before); 3], &healthy());
    for (generation, follows) in [(2, None), (2, Some(LOST)), (9, Some(LOST)), (9, Some(0xef))] {
        let etcd = EtcdPhase::Formed { cluster_id: 0xcd };
        let file = Manifest { generation: Generation(generation), etcd, follows, ..before.clone() };
        let refusal = check("m.yaml", &file, &running, &Copies::default()).unwrap_err().to_string();
        assert!(refusal.contains("run 'quorate fetch m.yaml'") && !refusal.contains("follows"), "{refusal}");
    }
    assert_eq!(check("", &before, &running, &Copies::default()), Ok(()));
}

#[test]
fn the_cluster_in_force_is_given_up_only_if_every_master_shows_that_it_lacks_it() {
    let file = manifest(&[FORMED]);
    let refusing = json!({ "blocked": [{ "hold": "refused", "code": "cluster-id-mismatch" }] });
    for (third, follows) in [(Some(&file), true), (None, false)] {
        let mut masters = cluster(&file, [Some(&file), Some(&file), third], &refusing);
        masters.hosts[0].answer.as_mut().unwrap().status =
            serde_json::from_value(json!({ "etcd": { "clusterId": "00000000000000cd" } })).unwrap();
        let refusal = check("", &file, &masters, &Copies::default()).unwrap_err().to_string();
        assert!(refusal.contains("clusterId: \"00000000000000cd\""), "{refusal}");
        assert_eq!(refusal.contains("follows"), follows, "{refusal}");
    }
}

#[test]
fn an_old_file_takes_the_revocations_and_the_ca_of_the_backup() {
    let pki = format!("\nspec:\n  pki: {{ ca: \"sha256:{}\", revoked: [AB] }}", Digest::of(b"new"));
    let kept = manifest(&[("generation: 1", "generation: 4"), ("\nspec:", &pki)]);
    let pki = format!("\nspec:\n  pki: {{ ca: \"sha256:{}\", revoked: [CD] }}", Digest::of(b"stolen"));
    let merged = draft::inheriting_keys(&text(&[("\nspec:", &pki)]), &kept).unwrap();
    let merged = parse("", merged.as_bytes()).unwrap().manifest;
    assert_eq!((merged.ca, merged.settings.revoked.len()), (kept.ca, 2));
}
