use super::Step::*;
use super::ca::{Stage, costs_quorum, stage};
use super::*;
use crate::remote::Error;
use crate::remote::cluster::MasterState;
use crate::remote::requests::{self, InForce};
use crate::remote::ssh::{Kind, Login};
use quorate_model::manifest::authority::CaCertificate;
use quorate_model::manifest::parse::parse;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::profile;
use quorate_model::pki::set::CertificateSet;
use quorate_model::yaml::read::Scalar;
use serde_json::{Value, json};
use std::sync::LazyLock;

pub(super) const NOW: &str = "2026-12-01T00:00:00Z";
pub(super) const FORMED: (&str, &str) = ("phase: genesis", "formed: { clusterId: \"00000000000000ab\" }");
pub(super) const SECOND: (&str, &str) = ("generation: 1", "generation: 2");
const LATER: (&str, &str) = ("2026-11-22T20", "2026-11-23T20");
const RENAMED: (&str, &str) = ("name: prod", "name: other");
pub(super) const REPLACED: [(&str, &str); 4] = [FORMED, ("m3", "m4"), ("10.20.0.13", "10.20.0.14"), ("00:03", "00:04")];

pub(super) fn text(edits: &[(&str, &str)]) -> String {
    let text =
        include_str!("../../../../spec/examples/servers.yaml").replace("\nspec:", "\nspec:\n  api: { renew: true }");
    edits.iter().fold(text, |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

pub(super) fn manifest(edits: &[(&str, &str)]) -> Manifest {
    parse("", text(edits).as_bytes()).unwrap_or_else(|findings| panic!("{findings}")).manifest
}

pub(super) fn names(list: &str) -> Vec<NodeName> {
    list.split_whitespace().map(|name| name.parse().unwrap()).collect()
}

pub(super) fn healthy() -> Value {
    json!({ "phase": "converged", "etcd": { "clusterId": "00000000000000ab" } })
}

/// Returns the masters of `file`, each with its manifest in force, or without an answer.
pub(super) fn cluster(file: &Manifest, in_force: [Option<&Manifest>; 3], status: &Value) -> Cluster {
    let login = Login { user: "root".into(), config: None, ..Login::default() };
    let host = |(master, found): (&Master, Option<&Manifest>)| {
        let answer = found.map(|manifest| MasterState {
            in_force: Some(InForce { manifest: manifest.clone(), text: String::new() }),
            status: Some(serde_json::from_value(status.clone()).unwrap()),
            keys: requests::Keys { installed: Some(issued(&CA, manifest, master)), ..Default::default() },
        });
        Host { master: master.clone(), connection: login.to(master), moved: None, answer: answer.ok_or("off".into()) }
    };
    Cluster { hosts: file.voters.iter().zip(in_force).map(host).collect(), former: Vec::new() }
}

fn folder(manifest: &Manifest) -> Folder<'_> {
    let pki = Pki { ca: Some(CaCertificate::from_text(CA.certificate()).unwrap().fingerprint()), ..Pki::default() };
    Folder {
        manifest,
        signature: Signature::Outdated,
        pki,
        has_key: true,
        days: None,
        has_new_trust: false,
        backup: None,
    }
}

static CA: LazyLock<Authority> =
    LazyLock::new(|| Authority::create(&profile::authority(NOW.parse().unwrap())).unwrap());

fn issued(ca: &Authority, manifest: &Manifest, master: &Master) -> CertificateSet {
    let then = "2026-11-30T23:59:00Z".parse().unwrap();
    let [node, client] =
        [profile::node(manifest, master, then), profile::etcd_client(then)].map(|it| ca.issue(&it).unwrap());
    CertificateSet::read(&node.with_client(&client).to_pem(), &master.name).unwrap()
}

fn plan(folder: &Folder<'_>, cluster: &Cluster) -> Result<Vec<Step>, Obstacle> {
    super::plan(folder, cluster, NOW.parse().unwrap()).map(|plan| plan.steps)
}

fn undone(folder: &Folder<'_>, cluster: &Cluster) -> Vec<PendingWork> {
    super::plan(folder, cluster, NOW.parse().unwrap()).unwrap().undone
}

#[test]
fn a_new_cluster_gets_seeds_and_then_its_seal() {
    let (file, all) = (manifest(&[]), names("m1 m2 m3"));
    let empty = Folder { signature: Signature::Missing, pki: Pki::default(), ..folder(&file) };
    let off = cluster(&file, [None; 3], &healthy());
    assert_eq!(plan(&empty, &off), Ok(vec![CreateCa, Sign, Seed(all.clone())]));
    assert_eq!(plan(&folder(&file), &off), Ok(vec![Sign, Seed(all)]), "a correction keeps generation 1");
    let booted = cluster(&file, [Some(&file); 3], &healthy());
    assert_eq!(plan(&folder(&file), &booted), Ok(vec![Keep, Deliver, Seal]));
    assert_eq!(plan(&empty, &booted), Ok(vec![Keep, Deliver, Seal]), "a running cluster gets no second CA");
}

#[test]
fn a_delivery_is_left_out_only_if_all_masters_have_converged_on_it() {
    let (file, edited) = (manifest(&[FORMED]), manifest(&[FORMED, RENAMED]));
    let mut status = converged_on(&file);
    for (wanted, phase, masters, expected) in [
        (&file, "converged", 3, true),
        (&file, "failed", 3, false),
        (&file, "converged", 2, false),
        (&edited, "converged", 3, false),
    ] {
        status["phase"] = phase.into();
        let mut cluster = cluster(wanted, [Some(&file); 3], &status);
        cluster.hosts.truncate(masters);
        let plan = super::plan(&folder(wanted), &cluster, NOW.parse().unwrap()).unwrap();
        assert_eq!(plan.is_delivered(&file, &cluster), expected, "{phase}, {masters}");
    }
}

#[test]
fn only_a_change_is_signed_and_an_interrupted_one_goes_on() {
    let (before, edited) = (manifest(&[FORMED]), manifest(&[FORMED, RENAMED]));
    let (commented, next) = (manifest(&[FORMED, ("\nspec:", "\n# note\nspec:")]), manifest(&[FORMED, RENAMED, SECOND]));
    let rival = manifest(&[FORMED, SECOND, LATER]);
    for (file, signature, in_force, expected) in [
        (&before, Signature::Current, [&before; 3], vec![Keep, Deliver]),
        (&commented, Signature::Outdated, [&before; 3], vec![Keep, Deliver]),
        (&edited, Signature::Outdated, [&before; 3], vec![Raise, Sign, Deliver]),
        (&next, Signature::Current, [&before; 3], vec![Sign, Deliver]),
        (&next, Signature::Current, [&next, &before, &before], vec![Keep, Deliver]),
        (&next, Signature::Current, [&next, &next, &rival], vec![Raise, Sign, Deliver]),
    ] {
        let cluster = cluster(file, in_force.map(Some), &healthy());
        assert_eq!(plan(&Folder { signature, ..folder(file) }, &cluster), Ok(expected));
    }
    let one_down = cluster(&edited, [Some(&before), None, Some(&before)], &healthy());
    assert!(plan(&folder(&edited), &one_down).unwrap_err().to_string().contains("--skip m2"));
}

#[test]
fn a_replacement_gets_a_seed_and_then_joins() {
    let (before, file, m4) = (manifest(&[FORMED]), manifest(&REPLACED), names("m4"));
    let mut status = healthy();
    status["kubernetes"] = json!({});
    let absent = cluster(&file, [Some(&before), Some(&before), None], &status);
    assert_eq!(plan(&folder(&file), &absent), Ok(vec![Raise, Sign, Seed(m4.clone())]));
    let lost = Folder { pki: Pki::default(), ..folder(&file) };
    assert_eq!(plan(&lost, &absent), Err(Obstacle::NoCa(m4.clone())));

    let file = manifest(&[&REPLACED[..], &[SECOND]].concat());
    let mut booted = cluster(&file, [Some(&before), Some(&before), Some(&file)], &status);
    booted.hosts[2].answer.as_mut().unwrap().status.as_mut().unwrap().kubernetes = None;
    let m3 = before.voters[2].name.clone();
    assert_eq!(undone(&folder(&file), &booted), [PendingWork::Unrecorded(m3)]);
    booted.hosts[1]
        .answer
        .as_mut()
        .unwrap()
        .keys
        .history
        .add_installed(issued(&CA, &before, &before.voters[2]).issued());
    let all = vec![Keep, Deliver, Join(m4.clone()), RemoveNodes(names("m3")), Revoke(names("m3"))];
    assert_eq!((plan(&folder(&file), &booted), undone(&folder(&file), &booted)), (Ok(all.clone()), vec![]));
    let skipped = booted.hosts.remove(0).master.name;
    assert_eq!(plan(&folder(&file), &booted), Ok(all));
    assert_eq!(undone(&folder(&file), &booted), [PendingWork::Skipped(skipped)]);
}

#[test]
fn a_renumbered_master_is_not_removed_and_a_replaced_one_is() {
    assert_eq!(removed(&manifest(&[]), &manifest(&[("10.20.0.13", "10.20.0.23")])).count(), 0);
    assert_eq!(removed(&manifest(&[]), &manifest(&REPLACED)).count(), 1);
}

#[test]
fn a_file_of_another_origin_is_behind_unless_it_says_the_same() {
    let in_force = manifest(&[SECOND, LATER]);
    let (third, latest) = (("generation: 1", "generation: 3"), ("2026-11-22T20", "2026-11-24T20"));
    for (edits, expected) in [
        (&[RENAMED][..], true),
        (&[], false),
        (&[RENAMED, SECOND, LATER], false),
        (&[RENAMED, SECOND, latest], true),
        (&[RENAMED, third], true),
        (&[RENAMED, third, LATER], false),
        (&[RENAMED, third, latest], false),
    ] {
        assert_eq!(is_behind(&manifest(edits), &in_force, NOW.parse().unwrap()), expected, "{edits:?}");
    }
}

#[test]
fn the_ca_changes_only_beside_the_one_in_use() {
    let (now, plain) = (NOW.parse().unwrap(), manifest(&[FORMED]));
    let authorities = [(); 2].map(|()| Authority::create(&profile::authority(now)).unwrap());
    let [old, new] = authorities.each_ref().map(|it| CaCertificate::from_text(it.certificate()).unwrap());
    let with = |ca: &CaCertificate, is_rotating: bool| {
        let trust = if is_rotating { vec![old.clone(), new.clone()] } else { Vec::new() };
        Manifest { ca: Some(ca.fingerprint()), trust, ..plain.clone() }
    };
    let using = |in_force: &Manifest, issuers: [usize; 3]| {
        let mut cluster = cluster(&plain, [Some(in_force); 3], &healthy());
        for (host, at) in cluster.hosts.iter_mut().zip(issuers) {
            host.answer.as_mut().unwrap().keys.installed = Some(issued(&authorities[at], &plain, &host.master));
        }
        cluster
    };
    let own = Some(new.fingerprint());
    for (file, issuers, expected) in [
        (with(&new, false), [0; 3], true),
        (plain.clone(), [0; 3], false),
        (with(&new, true), [0; 3], false),
        (with(&new, false), [1, 1, 0], false),
        (with(&new, false), [1, 0, 0], true),
    ] {
        assert_eq!(costs_quorum(&file, &using(&plain, issuers)), expected, "{issuers:?}");
    }
    for (file, issuers, expected) in [
        (with(&old, false), [0; 3], Some(Stage::TrustBoth(old.clone()))),
        (with(&old, true), [0; 3], Some(Stage::Pin(new.fingerprint()))),
        (with(&new, true), [0; 3], None),
        (with(&new, true), [1, 1, 0], None),
        (with(&new, true), [1; 3], Some(Stage::DropOld)),
    ] {
        assert_eq!(stage(&file, &[], own, &using(&file, issuers)).ok(), expected, "{issuers:?}");
    }
    let reversed = Manifest {
        trust: vec![new.clone(), old.clone()],
        generation: quorate_base::ident::Generation(2),
        ..with(&old, true)
    };
    let in_folder = |ca| stage(&reversed, &[with(&old, false)], ca, &using(&reversed, [0; 3])).ok();
    assert_eq!([own, Some(old.fingerprint())].map(in_folder), [Some(Stage::Pin(new.fingerprint())), None]);
    assert!(stage(&with(&old, true), &[], own, &using(&with(&old, false), [0; 3])).is_err(), "it is not applied yet");
    let mut uncertified = cluster(&plain, [Some(&plain); 3], &json!({ "phase": "waiting" }));
    uncertified.hosts[2].answer.as_mut().unwrap().keys.installed = None;
    assert!(stage(&plain, &[], None, &uncertified).unwrap_err().contains("change the CA at once"));
}

#[test]
fn a_restore_on_blank_masters_replaces_a_lost_ca_and_revokes_the_lost_keys() {
    let ca = folder(&manifest(&[])).pki.ca.unwrap();
    let order = format!(
        "recovery: {{ lostClusterId: \"ab\", from: m1, backup: {{ sha256: \"{ca}\" }}, expiresAt: 2026-11-23T00:00:00Z }}"
    );
    let (file, all) = (Manifest { ca: Some(ca), ..manifest(&[("phase: genesis", &order)]) }, names("m1 m2 m3"));
    let mut backup = Backup { has_keys: true, ..Backup::default() };
    file.voters.iter().for_each(|master| backup.history.add_installed(issued(&CA, &file, master).issued()));
    let mut blank = cluster(&file, [None; 3], &healthy());
    blank.hosts.iter_mut().for_each(|host| host.answer = Ok(MasterState::default()));
    let with_ca = Folder { backup: Some(backup), signature: Signature::Missing, ..folder(&file) };
    let steps = [Sign, NewKeys(all.clone()), CopyBackup(names("m1")), Deliver, Seal, RestoreKubernetes];
    assert_eq!(plan(&with_ca, &blank), Ok([&steps[..], &[Revoke(all)]].concat()));
    let without_ca = Folder { pki: Pki::default(), ..with_ca };
    assert_eq!(plan(&without_ca, &blank), Ok([&[CreateCa], &steps[..]].concat()));
    blank.hosts[1] = cluster(&file, [Some(&manifest(&[FORMED])); 3], &json!({})).hosts.remove(1);
    assert!(matches!(plan(&without_ca, &blank), Err(Obstacle::NoCa(_))), "m2 could not see its old peers");
}

#[test]
fn kubernetes_is_configured_for_a_new_name_and_until_no_master_reports_drift() {
    let (before, named) = (manifest(&[FORMED]), manifest(&[FORMED, ("renew: true", "names: [k8s.example.net]")]));
    let drift = |closed_by| json!({ "drift": [{ "what": "", "closedBy": closed_by, "isHarmful": false }] });
    for (file, plane, expected) in [
        (&named, json!({ "drift": [] }), true),
        (&before, json!({ "drift": [] }), false),
        (&before, drift("apply"), true),
        (&before, drift("configure"), false),
    ] {
        let mut status = healthy();
        status["kubernetes"] = plane;
        let steps = plan(&folder(file), &cluster(file, [Some(&before); 3], &status)).unwrap();
        assert_eq!(steps.contains(&Configure), expected, "{status}");
    }
}

#[test]
fn a_repeated_apply_makes_up_for_the_restart_after_a_recovery() {
    let (file, mut status) = (manifest(&[FORMED]), healthy());
    status["kubernetes"] = json!({ "unfinished": ["restart"] });
    status["masters"] = json!([{ "name": "m1", "vrrp": "active", "health": "healthy" }]);
    let sealed = cluster(&file, [Some(&file); 3], &status);
    assert_eq!(plan(&folder(&file), &sealed), Ok(vec![Keep, Deliver, Step::Restart(names("m2 m3 m1"))]));
}

fn converged_on(file: &Manifest) -> Value {
    let mut status = healthy();
    status["at"] = NOW.into();
    status["manifest"] = json!({ "digest": file.digest });
    status["hostSettings"] = json!({ "digest": file.digest, "state": "applied" });
    status
}

#[test]
fn one_master_that_is_not_known_to_have_converged_is_drift() {
    let file = manifest(&[FORMED]);
    let with = |field: &str, value: Value| {
        let mut status = converged_on(&file);
        status[field] = value;
        serde_json::from_value(status).ok()
    };
    for (status, expected) in [
        (with("phase", "converged".into()), false),
        (with("phase", "refused".into()), true),
        (with("phase", "failed".into()), true),
        (with("phase", "waiting".into()), true),
        (with("hostSettings", json!({ "digest": file.digest, "state": "reverted" })), true),
        (with("findings", json!([{ "code": "status-stale" }])), true),
        (None, true),
    ] {
        let mut cluster = cluster(&file, [Some(&file); 3], &converged_on(&file));
        cluster.hosts[1].answer.as_mut().unwrap().status.clone_from(&status);
        let planned = super::plan(&folder(&file), &cluster, NOW.parse().unwrap()).unwrap();
        assert_eq!(planned.has_drift(&file, &cluster), expected, "{status:?}");
    }
}

#[test]
fn each_folder_gets_the_recovery_keys_but_only_a_missing_one_is_drift() {
    let file = manifest(&[FORMED]);
    for is_saved in [false, true] {
        let mut cluster = cluster(&file, [Some(&file); 3], &converged_on(&file));
        cluster.hosts[1].answer.as_mut().unwrap().keys.recovery_key = Some(is_saved.then_some(file.digest));
        let planned = super::plan(&folder(&file), &cluster, NOW.parse().unwrap()).unwrap();
        assert_eq!(planned.steps, [Keep, RecoveryKeys(names("m2")), Deliver]);
        assert_eq!(planned.has_drift(&file, &cluster), !is_saved);
        assert_eq!(plan(&Folder { has_key: false, ..folder(&file) }, &cluster), Ok(vec![Deliver]));
    }
}

#[test]
fn only_a_host_that_both_the_manifest_and_etcd_lack_may_be_wiped() {
    use super::wipe::Refusal::*;
    use super::wipe::{Target, permit};
    let (before, after) = (manifest(&[FORMED]), manifest(&[&REPLACED[..], &[SECOND]].concat()));
    let renumbered = manifest(&[FORMED, SECOND, REPLACED[2]]);
    let target = |in_force: &Manifest, address: &str| Target {
        in_force: Some(in_force.clone()),
        earlier: vec![before.clone()],
        addresses: vec!["10.20.0.100".parse().unwrap(), address.parse().unwrap()],
        ..Target::default()
    };
    let name = |text: &str| text.parse().unwrap();
    let m3 = || target(&before, "10.20.0.13");
    for (target, cluster, quorum, member, expected) in [
        (m3(), &after, true, "10.20.0.14", Ok(name("m3"))),
        (target(&after, "10.20.0.13"), &after, true, "[fd00::1]", Ok(name("m3"))),
        (m3(), &before, true, "10.20.0.11", Err(Listed(name("m3")))),
        (m3(), &renumbered, true, "10.20.0.11", Err(Listed(name("m3")))),
        (target(&after, "10.20.0.12"), &after, true, "10.20.0.11", Err(Listed(name("m2")))),
        (m3(), &after, true, "10.20.0.13", Err(Unfinished)),
        (m3(), &after, true, "a.name", Err(Unfinished)),
        (m3(), &after, false, "10.20.0.14", Err(NoQuorum)),
        (Target { has_seed: true, ..m3() }, &after, true, "10.20.0.14", Err(Seeded)),
        (Target { in_force: None, ..m3() }, &after, true, "10.20.0.14", Err(Stranger)),
        (target(&after, "10.20.0.77"), &after, true, "10.20.0.14", Err(Stranger)),
    ] {
        let list = json!({ "quorum": quorum, "members": [{ "peerUrls": [format!("https://{member}:2380")] }] });
        assert_eq!(permit(&target, cluster, &[serde_json::from_value(list).unwrap()]), expected, "{member}");
    }
}

const ARBITER: (&str, &str) = ("address: 10.20.0.13", "address: 10.20.0.13, role: arbiter");

#[test]
fn an_arbiter_is_never_joined_and_the_last_working_server_is_not_removed() {
    let before = manifest(&[FORMED, ARBITER]);
    let status = |host: &str, health: &str| {
        let (masters, probes) = (json!([{ "name": host, "vrrp": "backup" }]), json!([{ "health": health }]));
        serde_json::from_value(json!({ "host": host, "kubernetes": {}, "masters": masters, "probes": probes })).ok()
    };
    let mut running = cluster(&before, [Some(&before); 3], &healthy());
    running.hosts[1].answer.as_mut().unwrap().status = status("m2", "healthy");
    assert_eq!(plan(&folder(&before), &running), Ok(vec![Keep, Deliver, Join(names("m1"))]));

    let file = manifest(&[FORMED, ARBITER, ("m2", "m4"), ("10.20.0.12", "10.20.0.14"), ("00:02", "00:04")]);
    let mut changing = cluster(&file, [Some(&before), None, Some(&before)], &healthy());
    changing.former.push(running.hosts.remove(1));
    changing.hosts[2].answer.as_mut().unwrap().status = status("m3", "healthy");
    for health in ["healthy", "unhealthy", "unknown"] {
        changing.hosts[0].answer.as_mut().unwrap().status = status("m1", health);
        let obstacle = (health != "healthy").then(|| Obstacle::LastServer("m2".parse().unwrap()));
        assert_eq!(plan(&folder(&file), &changing).err(), obstacle);
    }

    // With '--skip m2', and then '--skip m1' as well, the arbiter's view counts.
    changing.former.clear();
    for (skips_m1, unfit, is_refused) in
        [(false, &["m1"][..], true), (false, &["m1", "m2"], false), (true, &["m1"], true), (true, &[], false)]
    {
        changing.hosts.retain(|host| !skips_m1 || host.master.name.as_str() != "m1");
        let view = json!({ "masters": [{ "name": "m1" }, { "name": "m2" }], "servers": { "unfit": unfit } });
        changing.hosts.last_mut().unwrap().answer.as_mut().unwrap().status = serde_json::from_value(view).ok();
        let obstacle = is_refused.then(|| Obstacle::LastServer("m2".parse().unwrap()));
        assert_eq!(plan(&folder(&file), &changing).err(), obstacle, "{skips_m1} {unfit:?}");
    }
    let holder = json!({ "masters": [{ "name": "m2", "vrrp": "active", "health": "healthy" }] });
    changing.hosts.last_mut().unwrap().answer.as_mut().unwrap().status = serde_json::from_value(holder).ok();
    assert_eq!(plan(&folder(&file), &changing), Err(Obstacle::LastServer("m2".parse().unwrap())));

    let file = manifest(&[FORMED, ARBITER, ("10.20.0.12", "10.20.0.14")]);
    let mut moving = cluster(&file, [Some(&before); 3], &healthy());
    moving.hosts[1].answer.as_mut().unwrap().status = status("m2", "healthy");
    for health in ["healthy", "unhealthy"] {
        moving.hosts[0].answer.as_mut().unwrap().status = status("m1", health);
        assert_eq!(plan(&folder(&file), &moving).is_ok(), health == "healthy");
    }
}

pub(super) fn unreachable(master: &Master, kind: Kind) -> Error {
    let login = Login { user: "root".into(), config: None, ..Login::default() };
    login.to(master).unreachable(kind, "no answer".into()).into()
}
