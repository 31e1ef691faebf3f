use super::*;
use crate::manifest::serial::CertificateSerial;
use crate::pki::issue::Authority;
use crate::pki::{Dropped, profile};
use jiff::Timestamp;
use quorate_base::plan::Hold;

fn now() -> Timestamp {
    "2026-11-22T20:00:00Z".parse().unwrap()
}

fn desired(keys: usize) -> Desired {
    let text = include_bytes!("../../../../spec/examples/three-masters.yaml");
    let manifest = crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
    Desired { keys, ..Desired::new(&manifest, &manifest.voters[0]) }
}

/// Returns a bundle of m1 that was issued at `at`.
fn bundle(at: &str) -> Bundle {
    let text = include_bytes!("../../../../spec/examples/three-masters.yaml");
    let manifest = crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
    let authority = Authority::create(&profile::authority(now())).unwrap();
    authority.issue(&profile::node(&manifest, &manifest.voters[0], at.parse().unwrap())).unwrap()
}

fn with(installed: Installed) -> Observed {
    Observed { installed, ..Observed::without_keys(now()) }
}

/// Carries out what is planned, until there is nothing left to do; what it did, and the last plan.
fn settled(desired: &Desired, mut observed: Observed) -> (Vec<String>, Plan<Action>, Observed) {
    let mut did = Vec::new();
    loop {
        let plan = crate::pki::plan::plan(desired, &observed);
        let Some(step) = plan.steps.first() else { return (did, plan, observed) };
        did.push(step.action.to_string());
        assert!(did.len() < 5, "{did:?}");
        match &step.action {
            Action::Ask(ask) => observed.enrolment = observed.enrolment.after(ask),
            Action::Remove { .. } => observed.enrolment = Seen::nothing(),
            other => panic!("{other}"),
        }
    }
}

#[test]
fn a_master_without_a_key_makes_one_shows_its_request_and_waits() {
    let (did, plan, seen) = settled(&desired(1), with(Installed::Absent));
    assert_eq!(did, ["make this master's key and show the request for its certificate in '/run/quorate/enrol/m1.csr'"]);
    let [waits] = plan.blocked.as_slice() else { panic!("{:?}", plan.blocked) };
    let fingerprint = seen.enrolment.shown[0].1.as_ref().unwrap().fingerprint().to_string();
    assert_eq!(waits.hold, Hold::Waiting);
    assert!(waits.what.ends_with(&fingerprint), "{}", waits.what);
    // A reboot takes the request and leaves the key.
    let again = Observed { enrolment: Seen { shown: Vec::new(), ..seen.enrolment.clone() }, ..seen.clone() };
    let (did, plan, _) = settled(&desired(1), again);
    assert_eq!(did, ["show the request for its certificate in '/run/quorate/enrol/m1.csr'"]);
    assert!(plan.blocked[0].what.ends_with(&fingerprint));
    // A manifest that has an API server asks for a key more.
    let (did, plan, _) = settled(&desired(2), seen);
    assert_eq!(did.len(), 1);
    assert!(!plan.blocked[0].what.ends_with(&fingerprint), "another key is another fingerprint");
}

#[test]
fn a_certificate_that_ends_soon_is_asked_for_with_the_same_key_and_nothing_waits() {
    let table = [("2026-11-01T00:00:00Z", 0), ("2025-12-24T00:00:00Z", 0), ("2025-12-20T00:00:00Z", 1)];
    for (issued, asks) in table {
        let installed = bundle(issued);
        let (did, plan, seen) = settled(&desired(1), with(Installed::Present(installed.clone())));
        assert_eq!((did.len(), plan.blocked.len()), (asks, 0), "{issued}: {did:?}");
        if let Some((_, request)) = seen.enrolment.shown.first() {
            assert_eq!(request.as_ref().unwrap().keys, Keys::of(&installed).public().unwrap());
        }
    }
}

#[test]
fn a_master_whose_key_is_revoked_asks_with_another_one_and_keeps_its_member_meanwhile() {
    let installed = bundle("2026-11-01T00:00:00Z");
    let certificate = pem::parse(installed.certificate()).unwrap();
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate.contents()).unwrap();
    let desired = Desired { revoked: vec![CertificateSerial::of(&certificate)], ..desired(1) };
    let (did, plan, seen) = settled(&desired, with(Installed::Present(installed.clone())));
    assert_eq!(did, ["make this master's key and show the request for its certificate in '/run/quorate/enrol/m1.csr'"]);
    assert_ne!(seen.enrolment.shown[0].1.as_ref().unwrap().keys, Keys::of(&installed).public().unwrap());
    assert!(plan.blocked.iter().any(|blocked| blocked.what.contains("is revoked")), "{:?}", plan.blocked);
    assert!(crate::pki::plan::usable(&desired, &seen));
}

#[test]
fn what_an_enrolment_leaves_goes_once_its_certificate_is_in_force_and_not_before() {
    let (_, _, asked) = settled(&desired(1), with(Installed::Absent));
    let good = bundle("2026-11-01T00:00:00Z");
    let (did, _, _) = settled(&desired(1), Observed { installed: Installed::Present(good), ..asked.clone() });
    assert_eq!(did, ["remove '/run/quorate/enrol/m1.csr' and '/var/lib/quorate/enrol.key'"]);
    // While the others do not accept its CA yet, its key is all there is.
    let old = bundle("2025-12-20T00:00:00Z");
    let next = bundle("2026-11-01T00:00:00Z");
    let dropped = Dropped { origin: "/drop".into(), attached: false, key: DroppedKey::None, bundle: Ok(next.clone()) };
    let held = Observed { installed: Installed::Present(old), dropped: vec![dropped], ..asked };
    assert!(plan(&Desired { ca: crate::pki::bundle::fingerprint(next.ca()).ok(), ..desired(1) }, &held).is_empty());
}

#[test]
fn what_cannot_be_read_is_not_taken_for_absent() {
    let unreadable = || Fault::Unreadable("Input/output error".into());
    let plan = plan(&desired(1), &with(Installed::Broken(unreadable())));
    assert!(plan.is_empty(), "{plan:?}");
    let mut seen = with(Installed::Absent);
    seen.enrolment.keys = Err(unreadable());
    let plan = super::plan(&desired(1), &seen);
    assert!(plan.steps.is_empty());
    assert_eq!(plan.blocked[0].hold, Hold::Refused);
}

#[test]
fn a_bundle_in_force_is_removed_from_the_drop_or_the_place_that_still_has_it_is_named() {
    let (installed, other) = (bundle("2026-11-01T00:00:00Z"), bundle("2026-10-01T00:00:00Z"));
    let lying = |place: &str, key: DroppedKey, bundle: &Bundle| Dropped {
        origin: place.into(),
        attached: false,
        key,
        bundle: Ok(bundle.clone()),
    };
    let mut seen = with(Installed::Present(installed.clone()));
    seen.dropped = vec![
        lying("/run/drop", DroppedKey::Removable, &installed),
        lying("/certificates", DroppedKey::None, &installed),
        lying("/older", DroppedKey::Removable, &other),
        lying("/credential", DroppedKey::Kept("system credential quorate.node".into()), &installed),
        lying("/volume", DroppedKey::Kept("an older one".into()), &other),
    ];
    let steps: Vec<String> = cleared(&seen).steps.iter().map(|step| step.action.to_string()).collect();
    assert_eq!(steps, ["remove '/run/drop'"]);
    assert_eq!(still_holding(&seen), ["system credential quorate.node"]);
    seen.installed = Installed::Absent;
    assert!(cleared(&seen).is_empty(), "nothing goes before its key is in force");
}
