use super::*;
use crate::manifest::authority::CaCertificate;
use crate::pki::issue::Authority;
use crate::pki::profile::{self, Profile, Purpose};
use crate::pki::{Dropped, DroppedKey, Pinned, enrol, plan};
use crate::yaml::read::Scalar;
use quorate_base::file::ObservedFile;
use quorate_base::plan::Hold;
use std::collections::BTreeMap;

/// Two CAs, and a bundle of each: that of the new one is a month younger.
struct Desk {
    old: Authority,
    new: Authority,
}

impl Desk {
    fn make() -> Self {
        let make = || Authority::create(&profile::authority("2026-11-01T00:00:00Z".parse().unwrap())).unwrap();
        Self { old: make(), new: make() }
    }

    fn bundle(&self, of: &Authority, not_before: &str) -> Bundle {
        let profile = Profile {
            organisation: None,
            common_name: "m1".into(),
            names: vec!["m1".into()],
            addresses: vec!["10.20.0.11".parse().unwrap()],
            purpose: Purpose::Node,
            not_before: not_before.parse().unwrap(),
            not_after: "2027-06-01T00:00:00Z".parse().unwrap(),
        };
        of.issue(&profile).unwrap()
    }

    fn olds(&self) -> Bundle {
        self.bundle(&self.old, "2026-11-02T00:00:00Z")
    }

    fn news(&self) -> Bundle {
        self.bundle(&self.new, "2026-11-20T00:00:00Z")
    }

    /// Old certificate, both CAs count.
    fn between(&self) -> Bundle {
        self.olds().trusting(vec![self.new.certificate().into()])
    }

    /// New certificate, both CAs count.
    fn changed(&self) -> Bundle {
        self.news().trusting(vec![self.old.certificate().into()])
    }

    fn desired(&self, pinned: &Authority, trust: &[&Authority]) -> Desired {
        let trust = trust.iter().map(|ca| CaCertificate::from_text(ca.certificate()).unwrap());
        Desired {
            me: "m1".parse().unwrap(),
            address: "10.20.0.11".parse().unwrap(),
            ca: Some(print(pinned.certificate())),
            trust: trust.collect(),
            revoked: Vec::new(),
            others: vec!["m2".parse().unwrap(), "m3".parse().unwrap()],
            cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
            keys: 1,
            renewal: None,
        }
    }

    /// Returns the generations of a change: before it, both, certificates of the new one, and the new one alone.
    fn generation(&self, at: usize) -> Desired {
        match at {
            0 => self.desired(&self.old, &[]),
            1 => self.desired(&self.old, &[&self.old, &self.new]),
            2 => self.desired(&self.new, &[&self.old, &self.new]),
            _ => self.desired(&self.new, &[]),
        }
    }
}

fn print(ca: &str) -> Digest {
    fingerprint(ca).unwrap()
}

fn seen(installed: &Bundle, dropped: Option<&Bundle>, others: &[(&str, Met)]) -> Observed {
    let dropped = dropped.map(|bundle| Dropped {
        origin: "/drop/node.pem".into(),
        attached: false,
        key: DroppedKey::None,
        bundle: Bundle::read(bundle.to_pem().as_bytes()),
    });
    Observed {
        at: "2026-11-22T20:00:00Z".parse().unwrap(),
        dropped: dropped.into_iter().collect(),
        installed: Installed::Present(Bundle::read_installed(installed.to_pem().as_bytes()).unwrap()),
        pinned: Pinned::To(print(installed.ca())),
        place: "/var/lib/quorate/pki".into(),
        enrolment: enrol::Seen::nothing(),
        in_clear: Vec::new(),
        others: others.iter().map(|(name, met)| (name.parse().unwrap(), met.clone())).collect::<BTreeMap<_, _>>(),
    }
}

/// Returns what the plan does, in a word, with the CAs that count afterwards; and why it waits.
fn ends(desired: &Desired, observed: &Observed) -> (Option<(&'static str, Vec<Digest>)>, Vec<String>) {
    let plan = plan::plan(desired, observed);
    // That a master asks for a certificate as well is of no interest here.
    let mut steps = plan.steps.into_iter().filter(|step| !matches!(step.action, Action::Ask(_)));
    let step = steps.next().map(|step| match step.action {
        Action::Install { files, .. } => {
            let ca = files.iter().find(|file| file.path.ends_with(CA)).unwrap();
            ("install", prints(&ca.content))
        }
        Action::Trust { file, authorities } => {
            assert_eq!(prints(&file.content), authorities);
            assert!(!ObservedFile::Absent.is(&file) && file.mode == 0o644);
            ("trust", authorities)
        }
        other => unreachable!("{other}"),
    });
    let waits = plan.blocked.into_iter().filter(|blocked| blocked.hold == Hold::Waiting);
    (step, waits.map(|blocked| blocked.why).collect())
}

fn prints(content: &[u8]) -> Vec<Digest> {
    pem::parse_many(content).unwrap().iter().map(|block| Digest::of(block.contents())).collect()
}

#[test]
fn each_generation_moves_one_master_on_when_all_others_are_as_far() {
    let desk = Desk::make();
    let (old, new) = (print(desk.old.certificate()), print(desk.new.certificate()));
    let accepts = |ca: Digest| Met::Accepts { shows: ca };
    let silent = || Met::Not { why: "10.20.0.13:2380 does not answer".into() };
    let all = |ca: Digest| [("m2", accepts(ca)), ("m3", accepts(ca))];
    let (olds, news, between, changed) = (desk.olds(), desk.news(), desk.between(), desk.changed());
    // Generation, installed, dropped, the others, what is done with which CAs.
    type Row<'a> = (usize, &'a Bundle, Option<&'a Bundle>, Vec<(&'a str, Met)>, Option<(&'static str, Vec<Digest>)>);
    let table: Vec<Row<'_>> = vec![
        (0, &olds, None, vec![], None),
        (1, &olds, None, vec![], Some(("trust", vec![old, new]))),
        (1, &between, None, vec![], None),
        // One of the new CA that comes too early is not of the pinned one.
        (1, &between, Some(&news), all(old).into(), None),
        (2, &between, None, vec![], None),
        (2, &between, Some(&news), all(old).into(), Some(("install", vec![new, old]))),
        (2, &between, Some(&news), vec![("m2", accepts(new)), ("m3", accepts(old))], Some(("install", vec![new, old]))),
        (2, &between, Some(&news), vec![("m2", accepts(old)), ("m3", silent())], None),
        (2, &between, Some(&news), vec![("m2", accepts(old))], None),
        // It missed the generation before: the others know both, and it learns of the new CA first.
        (2, &olds, None, vec![], Some(("trust", vec![old, new]))),
        (2, &changed, Some(&news), vec![], None),
        (3, &changed, None, all(new).into(), Some(("trust", vec![new]))),
        (3, &changed, None, vec![("m2", accepts(new)), ("m3", accepts(old))], None),
        (3, &changed, None, vec![("m2", accepts(new)), ("m3", silent())], None),
        (3, &changed, None, vec![], None),
        // It comes back with a certificate of the old CA, or has it still.
        (3, &between, None, all(new).into(), None),
        (3, &between, Some(&news), all(new).into(), Some(("install", vec![new]))),
        (3, &news, None, vec![], None),
        // Both at once, without a generation in between: the old way, at once and with an outage.
        (3, &olds, Some(&news), vec![], Some(("install", vec![new]))),
    ];
    for (at, (generation, installed, dropped, others, expected)) in table.into_iter().enumerate() {
        let (desired, observed) = (desk.generation(generation), seen(installed, dropped, &others));
        let (done, waits) = ends(&desired, &observed);
        assert_eq!(done, expected, "row {at}: {waits:?}");
    }
}

#[test]
fn who_is_waited_for_is_named() {
    let desk = Desk::make();
    let refusing = Met::Not { why: "no TLS with 10.20.0.12:2380: received fatal alert: UnknownCA".into() };
    let others = [("m2", refusing), ("m3", Met::Accepts { shows: print(desk.old.certificate()) })];
    let (_, waits) = ends(&desk.generation(2), &seen(&desk.between(), Some(&desk.news()), &others));
    assert_eq!(waits, ["m2 does not accept it: no TLS with 10.20.0.12:2380: received fatal alert: UnknownCA"]);
    let (_, waits) = ends(&desk.generation(3), &seen(&desk.changed(), None, &others));
    let told = "the certificate of m2 is unknown: no TLS with 10.20.0.12:2380: received fatal alert: UnknownCA; m3 still uses a \
                certificate from it";
    assert_eq!(waits, [told]);
}

#[test]
fn the_others_are_asked_only_while_a_step_depends_on_it() {
    let desk = Desk::make();
    let shown = |generation, installed: &Bundle, dropped: Option<&Bundle>| {
        let shown = question(&desk.generation(generation), &seen(installed, dropped, &[]))?;
        let issuer = if print(shown.ca()) == print(desk.old.certificate()) { "old" } else { "new" };
        Some((issuer, shown.authorities().count()))
    };
    let (olds, news, between, changed) = (desk.olds(), desk.news(), desk.between(), desk.changed());
    assert_eq!(shown(0, &olds, None), None);
    assert_eq!(shown(1, &olds, None), None);
    assert_eq!(shown(2, &between, None), None, "nothing was dropped yet");
    assert_eq!(shown(2, &between, Some(&news)), Some(("new", 2)), "it meets certificates of both");
    assert_eq!(shown(2, &changed, Some(&news)), None);
    assert_eq!(shown(3, &changed, None), Some(("new", 2)));
    assert_eq!(shown(3, &between, None), None, "its own certificate comes first");
    assert_eq!(shown(3, &news, None), None);
}

#[test]
fn a_renewal_takes_no_ca_away() {
    let desk = Desk::make();
    let renewed = desk.bundle(&desk.new, "2026-11-21T00:00:00Z");
    let both = vec![print(desk.new.certificate()), print(desk.old.certificate())];
    // Also where the manifest names the old one no longer and another master still shows it.
    for generation in [2, 3] {
        let (done, _) = ends(&desk.generation(generation), &seen(&desk.changed(), Some(&renewed), &[]));
        assert_eq!(done, Some(("install", both.clone())));
    }
}

#[test]
fn no_bundle_brings_a_second_ca() {
    let desk = Desk::make();
    let read = Bundle::read(desk.between().to_pem().as_bytes()).unwrap_err().to_string();
    assert!(read.contains("it holds 2 CA certificates; list additional CAs in"), "{read}");
}
