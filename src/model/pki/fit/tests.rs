use super::*;
use crate::manifest::host::testing::edited;
use jiff::SignedDuration;

/// Each row has the verdicts of a delivery, of `apply --key` and of `pki issue` on one bundle.
#[test]
fn the_three_rules_side_by_side() {
    let then: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let [ours, other] = [(); 2].map(|()| Authority::create(&profile::authority(then)).unwrap());
    let with = |edits: &[(&str, &str)]| Manifest { ca: fingerprint(ours.certificate()).ok(), ..edited(edits).unwrap() };
    let plain = with(&[]);
    let profile = profile::node(&plain, &plain.voters[0], then);
    // Unlike a certificate of exactly one year, which `pki issue` always replaces.
    let longer = Profile { not_after: then + SignedDuration::from_hours(400 * 24), ..profile.clone() };
    let [good, foreign, yearly] =
        [(&ours, &longer), (&other, &longer), (&ours, &profile)].map(|(ca, profile)| ca.issue(profile).unwrap());
    let set = |bundle: &Bundle| CertificateSet::read(&bundle.to_pem(), &plain.voters[0].name).unwrap();
    let mut revoking = plain.clone();
    revoking.settings.revoked.extend([set(&good).node.serial]);
    let mut new_vip = plain.clone();
    new_vip.vip.addresses[0] = [10, 20, 0, 99].into();
    let (moved, api) = (with(&[("10.20.0.11", "10.20.0.21")]), with(&[("\nspec:", "\nspec:\n  api: { renew: true }")]));
    for (case, bundle, manifest, days, expected) in [
        ("good", &good, &plain, 0, ("fits", None, "nothing")),
        ("of one year", &yearly, &plain, 0, ("fits", None, "certificates")),
        ("due", &good, &plain, 380, ("fits", Some(Defect::Outdated), "certificates")),
        ("expired", &good, &plain, 401, ("refused", Some(Defect::Outdated), "certificates")),
        ("another VIP", &good, &new_vip, 0, ("stale", Some(Defect::Outdated), "certificates")),
        ("no client for the API", &good, &api, 0, ("stale", Some(Defect::Incomplete), "certificates")),
        ("another address", &good, &moved, 0, ("refused", Some(Defect::Moved), "keys")),
        ("another CA", &foreign, &plain, 0, ("refused", Some(Defect::Moved), "keys")),
        ("revoked", &good, &revoking, 0, ("refused", Some(Defect::Unusable), "keys")),
    ] {
        let (master, now) = (&manifest.voters[0], then + SignedDuration::from_hours(days * 24));
        let delivery = match judge(bundle.to_pem().as_bytes(), manifest, master, now) {
            Ok(()) => "fits",
            Err(Unfit::Stale(_)) => "stale",
            Err(Unfit::Refused(_)) => "refused",
        };
        let issuing = Issuing {
            manifest,
            master,
            authority: &ours,
            serving_ca: None,
            node: &profile::node(manifest, master, now),
            lifetime: Lifetime { ca_ends: ours.validity().unwrap().not_after, days: None, is_renewed: false },
            has_revoked_client: false,
            is_of_other_machine: false,
            now,
        };
        let issued = match issuing.judge(bundle).unwrap() {
            Reissue { keeps_keys: false, .. } => "keys",
            Reissue { why, .. } if why.is_empty() => "nothing",
            Reissue { .. } => "certificates",
        };
        assert_eq!((delivery, set(bundle).defect(manifest, master, manifest.ca, now), issued), expected, "{case}");
        for issuing in
            [Issuing { has_revoked_client: true, ..issuing }, Issuing { is_of_other_machine: true, ..issuing }]
        {
            assert!(!issuing.judge(bundle).unwrap().keeps_keys, "{case}");
        }
    }
}
