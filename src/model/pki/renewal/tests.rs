use super::answer::certificates;
use super::*;
use crate::pki::bundle::der;
use crate::pki::issue::Authority;
use crate::pki::renewal::testing::{Site, days, now};
use crate::pki::{Action, enrol, profile};
use base64ct::{Base64, Encoding as _};
use quorate_base::plan::Plan;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

fn steps(plan: &Plan<Action>) -> Vec<String> {
    plan.steps.iter().map(|step| step.action.to_string().split('\'').next().unwrap().trim_end().to_owned()).collect()
}

#[test]
fn a_service_is_asked_once_a_third_is_left_and_again_an_hour_after_it_refused() {
    let site = Site::new(None);
    let desired = site.desired();
    let tried = |minutes| {
        Some(Tried { at: now() - SignedDuration::from_mins(minutes), why: "it is away".into(), retry_after_s: None })
    };
    let deferred = |minutes, seconds| tried(minutes).map(|tried| Tried { retry_after_s: Some(seconds), ..tried });
    let renews = ["have"];
    let asks_people = ["show the request for its certificate in"];
    let table: [(&str, i64, Option<Tried>, &[&str]); 9] = [
        ("fresh", 0, None, &[]),
        ("more than a third is left", 19, None, &[]),
        ("less than a third is left", 21, None, &renews),
        ("it refused lately", 21, tried(59), &asks_people),
        ("it refused an hour ago", 21, tried(61), &renews),
        ("it asked for one minute", 21, deferred(2, 60), &renews),
        ("it asked for two hours", 21, deferred(61, 7200), &asks_people),
        ("it asked for no pause", 21, deferred(0, 0), &asks_people),
        ("it has ended, and no service believes it any more", 31, None, &asks_people),
    ];
    for (what, age, tried, expected) in table {
        let mut seen = site.seen(site.issued(now() - days(age)));
        seen.enrolment.tried = tried;
        assert_eq!(steps(&enrol::plan(&desired, &seen)), expected, "{what}");
    }
    // A key that it has no certificate for is a person's matter.
    let one = site.authority.issue(&site.profiles(now() - days(21))[0]).unwrap();
    assert_ne!(steps(&enrol::plan(&desired, &site.seen(one))), renews);
}

#[test]
fn a_request_has_the_key_the_subject_and_the_names_of_the_certificate_letter_for_letter() {
    let site = Site::new(Some("https://est/.well-known/est/api"));
    let bundle = site.issued(now());
    let renewal = due(&site.desired(), &site.seen(bundle.clone())).unwrap();
    let questions = renewal.questions().unwrap();
    let (_, client) = bundle.client().unwrap();
    let server = bundle.server().unwrap().certificate;
    let expected = [
        ("https://est/.well-known/est/simplereenroll", bundle.certificate(), bundle.certificate()),
        ("https://est/.well-known/est/simplereenroll", client, client),
        ("https://est/.well-known/est/api/simpleenroll", server, bundle.certificate()),
    ];
    assert_eq!(questions.len(), expected.len());
    for (question, (url, like, shown)) in questions.iter().zip(expected) {
        assert_eq!((question.url.as_str(), question.shown[0].as_str()), (url, shown));
        let like = der(like).unwrap();
        let like = crate::pki::bundle::parsed(&like).unwrap();
        let (_, request) = X509CertificationRequest::from_der(&question.request).unwrap();
        request.verify_signature().unwrap();
        let asked = &request.certification_request_info;
        assert_eq!(asked.subject_pki.raw, like.public_key().raw);
        assert_eq!(asked.subject.as_raw(), like.subject().as_raw());
        let names = like.subject_alternative_name().unwrap().unwrap().value;
        assert!(request.requested_extensions().unwrap().any(|found| {
            matches!(found, x509_parser::extensions::ParsedExtension::SubjectAlternativeName(found) if found == names)
        }));
    }
}

#[test]
fn what_a_service_answers_is_put_together_with_what_it_does_not_renew() {
    for url in [None, Some("https://est/.well-known/est/api")] {
        let site = Site::new(url);
        let old = site.issued(now() - days(21));
        let renewal = due(&site.desired(), &site.seen(old.clone())).unwrap();
        let authorities = [&site.authority, &site.authority, &site.serving];
        let signed = |at: Timestamp| -> Vec<Vec<u8>> {
            let public = Keys::of(&old).public().unwrap();
            let profiles = site.profiles(at).into_iter().zip(&public).zip(authorities);
            let made = profiles.map(|((profile, key), ca)| der(&ca.certify(&profile, key).unwrap()).unwrap());
            made.take(renewal.questions().unwrap().len()).collect()
        };
        let text = renewal.renewed(&signed(now()), &site.desired(), now()).unwrap();
        assert!(Certificates::are_in(text.as_bytes()) && !text.contains("PRIVATE"));
        let next = Certificates::read(text.as_bytes()).unwrap().for_keys(&Keys::of(&old)).unwrap();
        assert!(next.validity().unwrap().not_before > old.validity().unwrap().not_before);
        assert!(next.client().is_some() && next.server().is_some());
        let same = der(next.server().unwrap().certificate) == der(old.server().unwrap().certificate);
        assert_eq!(same, url.is_none(), "who renews it is the manifest's to say");
        // One that is too short would be renewed for ever.
        let short = renewal.renewed(&signed(now() - days(21)), &site.desired(), now());
        assert!(matches!(short, Err(Fault::Short(_))), "{short:?}");
        let foreign = Authority::create(&profile::authority(now())).unwrap();
        let [node, ..] = site.profiles(now());
        let mut answers = signed(now());
        let key = &Keys::of(&old).public().unwrap()[0];
        answers[0] = der(&foreign.certify(&node, key).unwrap()).unwrap();
        assert_eq!(renewal.renewed(&answers, &site.desired(), now()), Err(Fault::Issuer));
    }
}

/// Writes an ASN.1 object, with its length or with one that is left open.
fn object(tag: u8, content: &[u8], is_open: bool) -> Vec<u8> {
    if is_open {
        return [&[tag, 0x80], content, &[0, 0]].concat();
    }
    let length = u16::try_from(content.len()).unwrap().to_be_bytes();
    [&[tag, 0x82], length.as_slice(), content].concat()
}

#[test]
fn certificates_are_read_from_messages_in_der_and_in_ber() {
    let site = Site::new(None);
    let made: Vec<Vec<u8>> =
        [site.authority.certificate(), site.serving.certificate()].map(|pem| der(pem).unwrap()).into();
    let message = |certificates: &[u8], is_open| {
        // id-signedData and id-data.
        let [signed, data] = [2_u8, 1].map(|last| [0x06, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, last]);
        let content = object(0x30, &data, is_open);
        let inner =
            [&[2, 1, 1, 0x31, 0], content.as_slice(), &object(0xa0, certificates, is_open), &[0x31, 0]].concat();
        let inner = object(0xa0, &object(0x30, &inner, is_open), is_open);
        Base64::encode_string(&object(0x30, &[signed.as_slice(), &inner].concat(), is_open))
    };
    for is_open in [false, true] {
        let text = message(&made.concat(), is_open);
        assert_eq!(certificates(text.as_bytes()).unwrap(), made, "{is_open}");
        let lines: Vec<&str> = text.as_bytes().chunks(64).map(|line| std::str::from_utf8(line).unwrap()).collect();
        assert_eq!(certificates(lines.join("\r\n").as_bytes()).unwrap(), made);
        assert!(certificates(message(&[], is_open).as_bytes()).is_err());
        assert!(certificates(&text.as_bytes()[..text.len() / 8 * 4]).is_err(), "cut off");
    }
    for nothing in ["", "<html>", "AAAA", "MAA="] {
        assert!(matches!(certificates(nothing.as_bytes()), Err(Fault::Answer(_))), "{nothing}");
    }
}
