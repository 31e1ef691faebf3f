//! The judgement on the dates of a manifest: to a host, and to `quorate verify` in its place.

use crate::manifest::{EtcdPhase, Manifest};
use crate::trust::clock::Clock;

/// Returns why a manifest is not accepted any more, if it is not.
pub fn expired(offer: &Manifest, clock: &Clock) -> Option<String> {
    let at = offer.expires_at.filter(|expires| *expires <= clock.now)?;
    Some(format!(
        "generation {} expired at {at}, before it was accepted here; issue a new generation",
        offer.generation
    ))
}

/// Returns why a manifest of the future is not accepted: a clock that nothing vouches for proves nothing about what is
/// too early.
pub fn too_early(offer: &Manifest, clock: &Clock) -> Option<String> {
    (clock.trusted && offer.issued_at > clock.latest()).then(|| {
        format!(
            "generation {} says that it was issued at {}, and the synchronised clock here says {}; correct \
             'metadata.issuedAt', then sign again",
            offer.generation,
            offer.issued_at,
            clock.now.strftime("%FT%TZ")
        )
    })
}

/// Returns everything that a host with this clock would object to: an end that has passed, an order to recover that is
/// not begun any more, and a date of issue in the future, which means a wrong clock at the desk or here.
pub fn objections_of_time(offer: &Manifest, clock: &Clock) -> Vec<String> {
    let mut objections: Vec<String> = expired(offer, clock).into_iter().collect();
    if let EtcdPhase::Recovery(order) = &offer.etcd
        && order.expires_at <= clock.now
    {
        objections.push(format!(
            "the recovery expired at {}; sign it again with a later 'recovery.expiresAt'",
            order.expires_at
        ));
    }
    objections.extend(too_early(offer, clock));
    objections
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::parse::parse;

    fn objections(change: impl Fn(&str) -> String, now: &str) -> Vec<String> {
        let text = change(include_str!("../../../spec/examples/three-masters.yaml"));
        let manifest = parse("manifest.yaml", text.as_bytes()).unwrap_or_else(|findings| panic!("{findings}")).manifest;
        objections_of_time(&manifest, &Clock { now: now.parse().unwrap(), trusted: true })
    }

    fn issued(text: &str, at: &str, more: &str) -> String {
        let line = text.lines().find(|line| line.trim_start().starts_with("issuedAt:")).unwrap();
        text.replace(line, &format!("  issuedAt: {at}{more}"))
    }

    #[test]
    fn a_desk_says_of_dates_what_a_host_says() {
        let none = |text: &str| issued(text, "2026-11-22T20:00:00Z", "");
        assert_eq!(objections(none, "2026-11-23T00:00:00Z"), Vec::<String>::new());
        let ends = |text: &str| issued(text, "2026-11-22T20:00:00Z", "\n  expiresAt: 2026-11-23T00:00:00Z");
        assert_eq!(objections(ends, "2026-11-22T23:59:59Z"), Vec::<String>::new());
        assert!(objections(ends, "2026-11-23T00:00:00Z").concat().contains("expired at 2026-11-23T00:00:00Z"));
        let never = |text: &str| issued(text, "2026-11-22T20:00:00Z", "\n  expiresAt: 9999-12-31T23:59:59Z");
        assert_eq!(objections(never, "2090-01-01T00:00:00Z"), Vec::<String>::new());
        let future = |text: &str| issued(text, "2062-11-22T20:00:00Z", "");
        assert!(objections(future, "2026-11-23T00:00:00Z").concat().contains("says that it was issued at 2062-11-22"));
    }

    #[test]
    fn an_order_to_recover_that_has_ended_is_told_before_it_is_carried_to_a_host() {
        let text = include_str!("../../../spec/examples/recovery.yaml");
        let manifest = parse("manifest.yaml", text.as_bytes()).unwrap_or_else(|findings| panic!("{findings}")).manifest;
        let EtcdPhase::Recovery(order) = &manifest.etcd else { panic!("no recovery") };
        let at = |now| Clock { now, trusted: true };
        assert_eq!(objections_of_time(&manifest, &at(manifest.issued_at)), Vec::<String>::new());
        let after = objections_of_time(&manifest, &at(order.expires_at));
        assert!(after.concat().contains("the recovery expired at"), "{after:?}");
    }
}
