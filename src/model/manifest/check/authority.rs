//! The rules for the CAs of a manifest: while one takes the place of another, it names both. And for who renews what
//! they sign.

use super::Found;
use crate::manifest::document::Spec;

/// A service may only be named for certificates that quorate has.
pub(super) fn renewal(spec: &Spec, found: &mut Found<'_>) {
    let pki = spec.pki.as_ref().map(|written| &written.value);
    let Some(renewal) = pki.and_then(|pki| pki.renewal.as_ref()).map(|written| &written.value) else { return };
    let api = spec.api.as_ref().map(|written| &written.value);
    let serves = api.and_then(|api| api.serving.as_ref()).is_some_and(|serving| serving.value);
    if let Some(url) = renewal.serving_url.as_ref().filter(|_| !serves && found.all_read("spec.api")) {
        found.invalid(
            "pki-renewal",
            "spec.pki.renewal.servingUrl",
            &url.place,
            "it renews the API servers' serving certificates".to_owned(),
            "'spec.api.serving' is not set, so the masters have no such certificate, and whoever signs it renews it",
            "add 'serving: true' to 'spec.api', or leave 'servingUrl' out",
        );
    }
}

pub(super) fn trust(spec: &Spec, found: &mut Found<'_>) {
    let Some(pki) = spec.pki.as_ref().map(|written| &written.value) else { return };
    let Some(trust) = pki.trust.as_ref().filter(|_| found.all_read("spec.pki")) else { return };
    let pinned = pki.ca.as_ref().map(|ca| ca.value.0);
    for (at, ca) in trust.value.iter().enumerate() {
        if let Some(first) = trust.value.iter().take(at).find(|other| other.value == ca.value) {
            found.invalid(
                "pki-trust",
                &format!("spec.pki.trust[{at}]"),
                &ca.place,
                format!("the certificate sha256:{} is listed twice", ca.value.fingerprint()),
                "'spec.pki.trust' needs the old CA and the new CA, but both entries are the same certificate",
                "write the text of the other CA's 'ca.crt'",
            );
            found.see(&first.place, "it is also listed here");
        }
    }
    if !trust.value.is_empty() && !trust.value.iter().any(|ca| Some(ca.value.fingerprint()) == pinned) {
        let what = match pinned {
            Some(pinned) => format!("the CA sha256:{} (spec.pki.ca) is not among them", pinned.short()),
            None => "'spec.pki.ca' does not say which of them issues the bundles".to_owned(),
        };
        found.invalid(
            "pki-trust",
            "spec.pki.trust",
            &trust.place,
            what,
            "masters that are installed anew, or come back after a generation, would not know the CA of the others",
            "list the old CA and the new one, and name in 'spec.pki.ca' the one that new bundles come from",
        );
    }
}
