//! The succession of one cluster CA to another, while every master goes on being believed: first all of them accept
//! certificates of both (`spec.pki.trust`), then each shows one of the new CA (`spec.pki.ca`), then the old CA goes.
//!
//! Two moments could cost the quorum, so both rest on what the other masters' etcd does at that time, and not on what a
//! manifest says that they should do: a certificate of another CA is put in force once all of them accept it, and a CA
//! goes once none of them shows a certificate of it. A master that does not answer is waited for. Pure.

use super::bundle::{Bundle, fingerprint};
use super::{Action, CA, Desired, Installed, Met, Observed};
use quorate_base::code::Code;
use quorate_base::file::{Owner, RenderedFile};
use quorate_base::ident::Digest;
use quorate_base::plan::{Blocked, Plan};
use std::path::Path;

/// Returns what this master shows to the others when a step depends on their answer, with every CA that it could meet.
pub fn question(desired: &Desired, observed: &Observed) -> Option<Bundle> {
    let installed = present(observed)?;
    if let Some(candidate) = super::plan::candidate(desired, observed).filter(|next| changes(desired, installed, next))
    {
        let also = beside(desired, candidate, Some(installed));
        return Some(candidate.clone().trusting(also));
    }
    let leaving = !leaving(desired, installed).is_empty() && !is_overdue(desired, installed);
    leaving.then(|| installed.clone())
}

/// Returns whether the other masters' word is needed before `next` takes the place of what is installed: it is of
/// another CA, and the manifest wants both for a while. Without `spec.pki.trust` the manifest wants the new one at
/// once.
fn changes(desired: &Desired, installed: &Bundle, next: &Bundle) -> bool {
    let (was, is) = (fingerprint(installed.ca()).ok(), fingerprint(next.ca()).ok());
    was != is && desired.trust.iter().any(|ca| Some(ca.fingerprint()) == was)
}

/// Says why `next`, dropped as `origin`, is not put in force yet.
pub(super) fn held(desired: &Desired, observed: &Observed, next: &Bundle, origin: &Path) -> Option<Blocked> {
    let installed = present(observed).filter(|installed| changes(desired, installed, next))?;
    let refusals = desired.others.iter().filter_map(|name| match observed.others.get(name) {
        Some(Met::Accepts { .. }) => None,
        Some(Met::Not { why }) => Some(format!("{name} does not accept it: {why}")),
        None => Some(format!("{name} was not asked")),
    });
    let refusals: Vec<String> = refusals.collect();
    let [issuer, old] = [next.ca(), installed.ca()].map(short);
    (!refusals.is_empty()).then(|| Code::NewCaNotAccepted.waiting(&format!("the certificate of the CA {issuer} in '{}' is not in use yet", origin.display()), refusals.join("; "), format!(
            "every other master running etcd with both CAs; or a manifest without the CA {old} in 'spec.pki.trust', \
             which puts it in force at once and stops etcd until all have it"
        )))
}

/// Brings the CAs that count here to what the manifest names.
pub(super) fn trust(desired: &Desired, observed: &Observed, installed: &Bundle) -> Plan<Action> {
    let mut plan = Plan::default();
    let mut kept = Vec::new();
    for (ca, pem) in leaving(desired, installed) {
        if let Some((why, until)) = needed(desired, observed, installed, ca) {
            let what = format!("the CA {} is still trusted here", ca.short());
            plan.block(Code::OldCaStillNeeded.waiting(&what, why, until));
            kept.push(pem.to_owned());
        }
    }
    let wanted: Vec<String> = beside(desired, installed, None).into_iter().chain(kept).collect();
    let next = installed.clone().trusting(wanted);
    let (authorities, before) = (fingerprints(&next), fingerprints(installed));
    if sorted(&authorities) != sorted(&before) {
        let content = next.authorities().collect::<String>().into_bytes();
        let file = RenderedFile { path: observed.place.join(CA), mode: 0o644, owner: Owner::Root, content };
        let why = if authorities.len() > before.len() {
            "the manifest names it (spec.pki.trust)"
        } else {
            "the manifest lists no other CA, and no master uses one"
        };
        plan.step(Action::Trust { file, authorities }, why);
    }
    plan
}

/// Returns the CAs beside the one of `bundle`: those of the manifest, and those that count here so far.
pub(super) fn beside(desired: &Desired, bundle: &Bundle, so_far: Option<&Bundle>) -> Vec<String> {
    let mut known: Vec<Digest> = fingerprint(bundle.ca()).into_iter().collect();
    let named = desired.trust.iter().map(|ca| ca.pem());
    let mut also = Vec::new();
    for pem in named.chain(so_far.into_iter().flat_map(Bundle::authorities)) {
        let Ok(ca) = fingerprint(pem) else { continue };
        if !known.contains(&ca) {
            known.push(ca);
            also.push(pem.to_owned());
        }
    }
    also
}

/// Returns what counts beside `next` once it is in force. A bundle that is renewed takes no CA away, nor does one of
/// another CA while the manifest wants both.
pub(super) fn beside_next(desired: &Desired, observed: &Observed, next: &Bundle) -> Vec<String> {
    let same = |installed: &&Bundle| fingerprint(installed.ca()) == fingerprint(next.ca());
    let so_far = present(observed).filter(|installed| same(installed) || changes(desired, installed, next));
    beside(desired, next, so_far)
}

/// Returns the CAs that count here and that neither the manifest names nor the installed certificate is of.
fn leaving<'a>(desired: &Desired, installed: &'a Bundle) -> Vec<(Digest, &'a str)> {
    let named = |ca: &Digest| desired.trust.iter().any(|named| named.fingerprint() == *ca);
    let also = installed.authorities().skip(1).filter_map(|pem| Some((fingerprint(pem).ok()?, pem)));
    also.filter(|(ca, _)| !named(ca)).collect()
}

/// Returns whether this master itself still has to get a certificate of the CA that the manifest pins.
fn is_overdue(desired: &Desired, installed: &Bundle) -> bool {
    desired.ca.is_some_and(|pinned| fingerprint(installed.ca()).is_ok_and(|issuer| issuer != pinned))
}

/// Says who needs `ca` to count here, and until when.
fn needed(desired: &Desired, observed: &Observed, installed: &Bundle, ca: Digest) -> Option<(String, String)> {
    if is_overdue(desired, installed) {
        let why = format!("this master's own certificate is from the CA {}", short(installed.ca()));
        return Some((why, "'node.pem' of the CA that 'spec.pki.ca' names, in a drop directory".into()));
    }
    let words = desired.others.iter().filter_map(|name| match observed.others.get(name) {
        Some(Met::Accepts { shows }) if *shows != ca => None,
        Some(Met::Accepts { .. }) => Some(format!("{name} still uses a certificate from it")),
        Some(Met::Not { why }) => Some(format!("the certificate of {name} is unknown: {why}")),
        None => Some(format!("{name} was not asked")),
    });
    let words: Vec<String> = words.collect();
    let until = "every other master running etcd with a certificate of the CA that 'spec.pki.ca' names";
    (!words.is_empty()).then(|| (words.join("; "), until.into()))
}

fn present(observed: &Observed) -> Option<&Bundle> {
    match &observed.installed {
        Installed::Present(bundle) => Some(bundle),
        Installed::Absent | Installed::Broken(_) => None,
    }
}

fn fingerprints(bundle: &Bundle) -> Vec<Digest> {
    bundle.authorities().filter_map(|pem| fingerprint(pem).ok()).collect()
}

fn sorted(of: &[Digest]) -> Vec<Digest> {
    let mut of = of.to_vec();
    of.sort_unstable();
    of
}

fn short(ca: &str) -> String {
    fingerprint(ca).map_or_else(|_| "that cannot be read".to_owned(), |ca| ca.short())
}

#[cfg(test)]
mod tests;
