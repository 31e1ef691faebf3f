use super::*;
use crate::pki::DroppedKey;
use crate::pki::issue::Authority;
use crate::pki::profile::{self, Profile, Purpose};
use quorate_base::plan::{Hold, Step};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

fn now() -> Timestamp {
    at("2026-11-22T20:00:00Z")
}

fn authority() -> Authority {
    Authority::create(&profile::authority(now())).unwrap()
}

/// Bundles of the cluster CA, and of another that looks like it.
struct Desk {
    ours: Authority,
    foreign: Authority,
}

impl Desk {
    fn new() -> Self {
        Self { ours: authority(), foreign: authority() }
    }

    fn ours(&self, name: &str, not_before: &str) -> Bundle {
        issue(&self.ours, name, not_before)
    }

    fn foreign(&self, name: &str, not_before: &str) -> Bundle {
        issue(&self.foreign, name, not_before)
    }
}

fn bundle(name: &str, not_before: &str) -> Bundle {
    issue(&authority(), name, not_before)
}

fn issue(authority: &Authority, name: &str, not_before: &str) -> Bundle {
    let profile = Profile {
        organisation: None,
        common_name: name.into(),
        names: vec![name.into()],
        addresses: vec!["10.20.0.11".parse().unwrap()],
        purpose: Purpose::Node,
        not_before: at(not_before),
        not_after: at("2027-06-01T00:00:00Z"),
    };
    authority.issue(&profile).unwrap()
}

fn desired() -> Desired {
    Desired {
        me: "m1".parse().unwrap(),
        address: "10.20.0.11".parse().unwrap(),
        ca: None,
        trust: Vec::new(),
        revoked: Vec::new(),
        others: Vec::new(),
        cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
        keys: 1,
        renewal: None,
    }
}

fn observed(installed: Installed, dropped: Vec<Result<Bundle, Fault>>) -> Observed {
    let named = |(at, bundle)| Dropped {
        origin: PathBuf::from(format!("/drop{at}/node.pem")),
        attached: false,
        key: DroppedKey::Kept("a volume".into()),
        bundle,
    };
    Observed {
        at: now(),
        dropped: dropped.into_iter().enumerate().map(named).collect(),
        pinned: pinned_by(&installed),
        installed,
        place: "/var/lib/quorate/pki".into(),
        enrolment: enrol::Seen::nothing(),
        in_clear: Vec::new(),
        others: BTreeMap::new(),
    }
}

/// Returns the pin as `pki::host` sees it: the CA lies beside the installed key.
fn pinned_by(installed: &Installed) -> Pinned {
    match installed {
        Installed::Present(bundle) => Pinned::To(fingerprint(bundle.ca()).unwrap()),
        Installed::Absent | Installed::Broken(_) => Pinned::Nothing,
    }
}

fn origin(plan: &Plan<Action>) -> Option<&Path> {
    plan.steps.iter().find_map(|step| match &step.action {
        Action::Install { origin, .. } => Some(origin.as_path()),
        Action::Ask(_) => None,
        other => panic!("no bundle does that: {other}"),
    })
}

#[test]
fn the_newest_good_bundle_is_installed() {
    let desk = Desk::new();
    let dropped = vec![
        Ok(desk.ours("m1", "2026-01-01T00:00:00Z")),
        Ok(desk.ours("m1", "2026-11-01T00:00:00Z")),
        Ok(desk.ours("m2", "2026-11-02T00:00:00Z")),
    ];
    let plan = plan(&desired(), &observed(Installed::Absent, dropped));
    assert_eq!(origin(&plan), Some(Path::new("/drop1/node.pem")));
    let Action::Install { files, .. } = &plan.steps[0].action else { panic!() };
    let last = files.last().unwrap();
    assert_eq!((last.path.as_path(), last.mode), (Path::new("/var/lib/quorate/pki/node.key"), 0o600));
}

#[test]
fn a_key_that_lies_in_clear_is_sealed_once_it_is_in_force() {
    let desk = Desk::new();
    let key = PathBuf::from("/var/lib/quorate/pki/node.key");
    let found = |installed, dropped| Observed { in_clear: vec![key.clone()], ..observed(installed, dropped) };
    let installed = Installed::Present(desk.ours("m1", "2026-11-01T00:00:00Z"));
    let steps = plan(&desired(), &found(installed, Vec::new())).steps;
    assert!(
        matches!(&steps[..], [Step { action: Action::Seal { files }, .. }] if *files == [key.clone()]),
        "{steps:?}"
    );
    // What takes its place is sealed as it is installed.
    let newer = vec![Ok(desk.ours("m1", "2026-11-02T00:00:00Z"))];
    let steps = plan(&desired(), &found(Installed::Present(desk.ours("m1", "2026-11-01T00:00:00Z")), newer)).steps;
    assert!(matches!(&steps[..], [Step { action: Action::Install { .. }, .. }]), "{steps:?}");
}

#[test]
fn a_key_that_was_sealed_elsewhere_is_asked_for_anew_and_one_that_cannot_be_opened_now_is_not() {
    let elsewhere = plan(&desired(), &observed(Installed::Broken(Fault::Sealed("another TPM".into())), Vec::new()));
    assert!(matches!(&elsewhere.steps[..], [Step { action: Action::Ask(_), .. }]), "{elsewhere:?}");
    let Action::Ask(ask) = &elsewhere.steps[0].action else { unreachable!() };
    for (is_enrolled, remedy) in [(false, "'quorate pki issue && quorate apply'"), (true, "--anew m1 --fingerprint")] {
        let mut asked = observed(Installed::Broken(Fault::Sealed("another TPM".into())), Vec::new());
        asked.enrolment = enrol::Seen { is_enrolled, ..asked.enrolment.after(ask) };
        let blocked = plan(&desired(), &asked).blocked;
        assert!(
            matches!(&blocked[..], [one] if one.why == "another TPM" && one.unblock.contains(remedy)),
            "{blocked:?}"
        );
    }
    let not_now = plan(&desired(), &observed(Installed::Broken(Fault::Unreadable("no answer".into())), Vec::new()));
    assert!(not_now.steps.is_empty() && not_now.blocked.len() == 1, "{not_now:?}");
}

#[test]
fn a_good_bundle_in_force_stays_until_a_newer_good_one_comes() {
    let desk = Desk::new();
    let installed = || Installed::Present(desk.ours("m1", "2026-06-01T00:00:00Z"));
    let table = [
        ("2026-01-01T00:00:00Z", "m1", None, 0),
        ("2026-11-01T00:00:00Z", "m1", Some(Path::new("/drop0/node.pem")), 0),
        // An older bundle of another master is a leftover; a newer one was meant for another master, and that is
        // reported.
        ("2026-01-01T00:00:00Z", "m2", None, 0),
        // One run issues to all masters: this is the file that a hand puts on the wrong one.
        ("2026-06-01T00:00:00Z", "m2", None, 1),
        ("2026-11-01T00:00:00Z", "m2", None, 1),
    ];
    for (since, name, installs, blocked) in table {
        let plan = plan(&desired(), &observed(installed(), vec![Ok(desk.ours(name, since))]));
        assert_eq!((origin(&plan), plan.blocked.len()), (installs, blocked), "{since} {name}");
    }
}

#[test]
fn a_faulty_one_in_force_is_replaced_by_a_good_drop_or_refused_with_its_fault() {
    let broken = || Installed::Broken(Fault::Form("it holds nothing".into()));
    let good = Ok(bundle("m1", "2026-01-01T00:00:00Z"));
    assert!(origin(&plan(&desired(), &observed(broken(), vec![good]))).is_some());
    let plan = plan(&desired(), &observed(broken(), vec![Ok(bundle("m2", "2026-01-01T00:00:00Z"))]));
    let why: Vec<&str> = plan.blocked.iter().map(|blocked| blocked.why.as_str()).collect();
    assert_eq!(why.len(), 2, "{why:?}");
    assert_eq!(why[0], "it was issued to 'm2', this master is 'm1'");
}

/// Returns what may lie in a drop, whoever put it there, and whether it is the cluster's own renewal.
fn drops(desk: &Desk) -> Vec<(&'static str, Vec<Result<Bundle, Fault>>)> {
    let newer = "2026-11-01T00:00:00Z";
    vec![
        ("nothing", vec![]),
        ("the same age", vec![Ok(desk.ours("m1", "2026-06-01T00:00:00Z"))]),
        ("another master's, newer", vec![Ok(desk.ours("m2", newer))]),
        ("another CA's, newer", vec![Ok(desk.foreign("m1", newer))]),
        ("another CA's for another master", vec![Ok(desk.foreign("m2", newer))]),
        ("not valid yet", vec![Ok(desk.ours("m1", "2027-01-01T00:00:00Z"))]),
        ("garbage", vec![Err(Fault::Form("it holds nothing".into()))]),
        ("a device", vec![Err(Fault::Unreadable("it is not a regular file".into()))]),
        ("all at once", vec![Ok(desk.foreign("m1", newer)), Ok(desk.ours("m2", newer)), Err(Fault::Form("x".into()))]),
    ]
}

#[test]
fn nothing_that_is_dropped_takes_away_what_is_installed() {
    let desk = Desk::new();
    let installed = Installed::Present(desk.ours("m1", "2026-06-01T00:00:00Z"));
    for (what, dropped) in drops(&desk) {
        let said = match what {
            "nothing" | "the same age" => 0,
            "all at once" => 3,
            _ => 1,
        };
        let seen = observed(installed.clone(), dropped);
        let plan = plan(&desired(), &seen);
        assert!(plan.steps.is_empty(), "{what}");
        assert_eq!(plan.blocked.len(), said, "{what}: {:?}", plan.blocked);
        assert!(plan.blocked.iter().all(|blocked| blocked.hold == Hold::Refused), "{what}");
        assert!(usable(&desired(), &seen), "{what}");
    }
    // The cluster's own renewal is taken beside any of them.
    for (what, mut dropped) in drops(&desk) {
        dropped.push(Ok(desk.ours("m1", "2026-11-20T00:00:00Z")));
        let last = format!("/drop{}/node.pem", dropped.len() - 1);
        let seen = observed(installed.clone(), dropped);
        assert_eq!(origin(&plan(&desired(), &seen)), Some(Path::new(&last)), "{what}");
        assert!(usable(&desired(), &seen), "{what}: etcd does not wait for a renewal");
    }
}

#[test]
fn the_first_accepted_ca_is_kept_until_a_signed_manifest_names_another() {
    let desk = Desk::new();
    let newer = || vec![Ok(desk.foreign("m1", "2026-11-01T00:00:00Z"))];
    let ours = fingerprint(desk.ours.certificate()).unwrap();
    let foreign = fingerprint(desk.foreign.certificate()).unwrap();
    let installed = || Installed::Present(desk.ours("m1", "2026-06-01T00:00:00Z"));
    let refused = plan(&desired(), &observed(installed(), newer()));
    assert_eq!(
        refused.blocked[0].why.split(';').next().unwrap(),
        format!(
            "its CA has fingerprint sha256:{foreign}, this host belongs to the CA sha256:{ours} since its first bundle"
        )
    );
    // Also when the key was lost: the CA certificate is still there.
    let mut lost = observed(Installed::Absent, newer());
    lost.pinned = Pinned::To(ours);
    assert_eq!(origin(&plan(&desired(), &lost)), None);
    lost.pinned = Pinned::Unknown { why: "damaged".into() };
    assert_eq!(origin(&plan(&desired(), &lost)), None, "unknown is not absent");
    // A signed manifest decides, in both directions, and whatever is installed.
    let pins = |ca| Desired { ca: Some(ca), ..desired() };
    lost.pinned = Pinned::To(ours);
    for seen in [observed(installed(), newer()), lost] {
        assert!(origin(&plan(&pins(foreign), &seen)).is_some());
        assert!(origin(&plan(&pins(ours), &seen)).is_none());
    }
    let seen = observed(installed(), vec![]);
    assert!(usable(&pins(foreign), &seen), "a pin without its bundle stops nothing that runs");
    let told = plan(&pins(foreign), &seen);
    assert_eq!(told.blocked[0].what, "the installed certificate is not from the CA that the manifest pins");
    // The wrong one came first and is younger: the right one follows as soon as the manifest says which that is.
    let wrong = Installed::Present(desk.foreign("m1", "2026-11-01T00:00:00Z"));
    let right = plan(&pins(ours), &observed(wrong, vec![Ok(desk.ours("m1", "2026-06-01T00:00:00Z"))]));
    assert!(origin(&right).is_some(), "{:?}", right.blocked);
}

#[test]
fn at_the_very_first_provisioning_comes_before_what_can_be_attached() {
    let desk = Desk::new();
    let own = || desk.ours("m1", "2026-01-01T00:00:00Z");
    let other = || desk.foreign("m1", "2026-11-01T00:00:00Z");
    let chosen = |drops: Vec<(Bundle, bool)>| {
        let mut seen = observed(Installed::Absent, drops.iter().map(|(bundle, _)| Ok(bundle.clone())).collect());
        for (dropped, (_, attached)) in seen.dropped.iter_mut().zip(&drops) {
            dropped.attached = *attached;
        }
        let plan = plan(&desired(), &seen);
        (origin(&plan).map(|path| path.display().to_string()), plan.blocked.len())
    };
    let first = |at: usize| Some(format!("/drop{at}/node.pem"));
    assert_eq!(
        chosen(vec![(own(), false), (other(), true)]),
        (first(0), 1),
        "the attached one is younger, and refused"
    );
    assert_eq!(chosen(vec![(own(), false), (other(), false)]), (None, 2), "neither is believed");
    assert_eq!(chosen(vec![(own(), true), (other(), true)]), (None, 2), "neither is believed");
    assert_eq!(chosen(vec![(other(), true)]), (first(0), 0), "alone it is what this host was given");
    let unusable = desk.ours("m2", "2026-01-01T00:00:00Z");
    assert_eq!(chosen(vec![(unusable, false), (other(), true)]), (first(1), 1), "what is refused decides nothing");
}

#[test]
fn a_date_takes_no_member_down_and_a_key_that_fits_nothing_is_not_started_with() {
    let desk = Desk::new();
    let dated = |now: &str| Observed {
        at: at(now),
        ..observed(Installed::Present(desk.ours("m1", "2026-06-01T00:00:00Z")), vec![])
    };
    for (now, headline) in [
        ("1970-01-01T00:00:17Z", "the installed certificate is not valid yet"),
        ("2028-01-01T00:00:00Z", "the installed certificate has expired"),
    ] {
        assert!(usable(&desired(), &dated(now)), "{now}");
        assert_eq!(plan(&desired(), &dated(now)).blocked[0].what, headline);
    }
    let (one, other) = (desk.ours("m1", "2026-06-01T00:00:00Z"), desk.ours("m1", "2026-06-02T00:00:00Z"));
    let torn = format!("{}{}{}", one.key(), other.certificate(), other.ca());
    let torn = Installed::Present(Bundle::read(torn.as_bytes()).unwrap());
    let another = Installed::Present(desk.ours("m2", "2026-06-01T00:00:00Z"));
    for bad in [Installed::Absent, Installed::Broken(Fault::Form("x".into())), torn, another] {
        assert!(!usable(&desired(), &observed(bad.clone(), vec![])), "{bad:?}");
    }
}
