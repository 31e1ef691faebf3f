use super::*;
use rcgen::{BasicConstraints, Certificate, CertificateParams, GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints};

fn root(names: Option<&str>) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.name_constraints = names.map(|name| NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName(name.to_owned())],
        excluded_subtrees: Vec::new(),
    });
    params
}

/// Judges by the rule a server that sends these certificates, the root's key being pinned.
fn judged(key: &KeyPair, server: &Certificate, sent: &Certificate, name: &'static str) -> Result<(), String> {
    let pin = Digest::of(&rcgen::PublicKeyData::subject_public_key_info(key));
    let presented = Presented {
        server: server.der(),
        others: &[sent.der().clone()],
        name: &name.try_into().unwrap(),
        ocsp: &[],
        now: UnixTime::since_unix_epoch(Duration::from_secs(1_795_377_600)),
        provider: &quorate_base::tls::provider(),
    };
    PinnedKey(pin).judge(&presented).map_err(|error| error.to_string())
}

#[test]
fn a_pinned_root_keeps_its_name_constraints_whoever_writes_a_certificate_around_its_key() {
    let [owner, thief, server] = [(); 3].map(|()| KeyPair::generate().unwrap());
    let constrained = root(Some("example.org"));
    let real = constrained.self_signed(&owner).unwrap();
    let issuer = Issuer::from_params(&constrained, &owner);
    let leaf = |name: &str| CertificateParams::new([name.to_owned()]).unwrap().signed_by(&server, &issuer).unwrap();
    assert_eq!(judged(&owner, &leaf("m.example.org"), &real, "m.example.org"), Ok(()));
    assert!(judged(&owner, &leaf("m.example.net"), &real, "m.example.net").is_err());
    // The same public key without the constraints, signed by another key.
    let free = root(None);
    let forged = free.signed_by(&owner, &Issuer::from_params(&free, &thief)).unwrap();
    let refused = judged(&owner, &leaf("m.example.net"), &forged, "m.example.net").unwrap_err();
    assert!(refused.contains("is not signed by that key"), "{refused}");
    assert!(judged(&thief, &leaf("m.example.org"), &real, "m.example.org").unwrap_err().contains("no certificate"));
}
