//! The effects of a change of the CAs: of which one new certificates have to be, and whose count as well.

use super::Effects;
use crate::manifest::Manifest;
use crate::manifest::authority::CaCertificate;
use quorate_base::ident::Digest;
use quorate_base::plan::Part;

/// Adds what follows from other CAs.
pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    trust(before, after, effects);
    if before.renewal != after.renewal {
        match &after.renewal {
            Some(service) => effects.add(
                Part::Pki,
                format!("the masters' certificates are renewed by '{}'", service.url),
                "each master asks it when a third of the validity is left, and keeps its key",
                Some("its CA has to be the one that 'spec.pki.ca' names, or what it signs is refused"),
            ),
            None => effects.add(
                Part::Pki,
                "no service renews the masters' certificates any more".into(),
                "issue them with 'quorate pki issue' before they expire, and drop them on every master",
                Some("certificates from a service are short-lived; 'quorate status' shows the days left"),
            ),
        }
    }
    let both = |ca| before.trust.iter().chain(&after.trust).any(|known| Some(known.fingerprint()) == ca);
    if before.ca != after.ca && before.ca.is_some() && both(before.ca) && both(after.ca) {
        effects.add(
            Part::Pki,
            format!("new certificates have to come from the CA {}", after.ca.map(|ca| ca.short()).unwrap_or_default()),
            "'quorate apply --key' or 'quorate pki issue' issues them; each master uses its own once all others accept it",
            None,
        );
    } else if before.ca != after.ca {
        let what = match after.ca {
            Some(ca) => format!("certificates have to come from the CA {}", ca.short()),
            None => "the cluster CA is no longer pinned".to_owned(),
        };
        effects.add(
            Part::Pki,
            what,
            "issue new bundles with 'quorate pki issue' and drop them on every master",
            Some("masters with certificates of different CAs do not talk to each other, so etcd loses its quorum; 'quorate pki replace' keeps it"),
        );
    }
}

/// Adds the CAs that begin or cease to count beside the one of the bundles.
fn trust(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let missing = |from: &Manifest, in_: &Manifest| -> Vec<String> {
        let known = |ca: Digest| in_.ca == Some(ca) || in_.trust.iter().any(|other| other.fingerprint() == ca);
        let absent = from.trust.iter().map(CaCertificate::fingerprint).filter(|ca| !known(*ca));
        absent.map(|ca| ca.short()).collect()
    };
    for ca in missing(after, before) {
        effects.add(
            Part::Pki,
            format!("certificates of the CA {ca} are trusted as well"),
            "the etcd members restart one at a time to load it",
            None,
        );
    }
    for ca in missing(before, after) {
        effects.add(
            Part::Pki,
            format!("certificates of the CA {ca} are no longer trusted"),
            "each master removes it once no other uses a certificate from it; the members restart one at a time",
            Some("whoever else speaks to etcd with such a certificate is refused from then on"),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::change;
    use crate::manifest::parse::parse;
    use crate::pki::issue::Authority;
    use crate::pki::profile;
    use crate::yaml::read::Scalar;

    #[test]
    fn three_generations_tell_what_each_of_them_does() {
        let at = "2026-11-22T20:00:00Z".parse().unwrap();
        let make = || {
            let authority = Authority::create(&profile::authority(at)).unwrap();
            CaCertificate::from_text(authority.certificate()).unwrap()
        };
        let (old, new) = (make(), make());
        let example = include_bytes!("../../../../spec/examples/three-masters.yaml");
        let manifest = |ca: &CaCertificate, trust: &[&CaCertificate]| Manifest {
            ca: Some(ca.fingerprint()),
            trust: trust.iter().map(|ca| (*ca).clone()).collect(),
            ..parse("manifest.yaml", example).unwrap().manifest
        };
        let told = |before: &Manifest, after: &Manifest| -> Vec<(String, bool)> {
            let effects = change::effects(before, after);
            effects.into_iter().map(|effect| (effect.what, effect.risk.is_some())).collect()
        };
        let generations =
            [manifest(&old, &[]), manifest(&old, &[&old, &new]), manifest(&new, &[&old, &new]), manifest(&new, &[])];
        let [old, new] = [&old, &new].map(|ca| ca.fingerprint().short());
        let expected = [
            (format!("certificates of the CA {new} are trusted as well"), false),
            (format!("new certificates have to come from the CA {new}"), false),
            (format!("certificates of the CA {old} are no longer trusted"), true),
        ];
        for (pair, expected) in generations.windows(2).zip(expected) {
            assert_eq!(told(&pair[0], &pair[1]), [expected]);
        }
        let at_once = (format!("certificates have to come from the CA {new}"), true);
        assert_eq!(told(&generations[0], &generations[3]), [at_once]);
    }
}
