//! The decision whether a dropped bundle is put in force, and whether what is installed can be used.
//!
//! A bundle is not signed, so it may only ever add: a refused one leaves what is installed in use. The first accepted
//! bundle pins its CA on this host; from then on, or when the manifest pins one, only that CA's bundles are good.

use super::bundle::{Bundle, Fault, fingerprint};
use super::{
    Action, CA, CERTIFICATE, CLIENT_CERTIFICATE, CLIENT_KEY, Desired, Dropped, Installed, KEY, Observed, Pinned,
    SERVER_CA, SERVER_CERTIFICATE, SERVER_KEY, enrol, succession,
};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::file::{Owner, RenderedFile};
use quorate_base::ident::Digest;
use quorate_base::plan::{Blocked, Plan};
use std::collections::BTreeSet;

/// Installs the newest good bundle when nothing good is installed, or when it is newer than what is.
pub fn plan(desired: &Desired, observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    let installed = installed(desired, observed);
    let judged = judged(desired, observed);
    match (next(&installed, &judged), &installed) {
        (Some((dropped, bundle, why)), _) => match succession::held(desired, observed, bundle, &dropped.origin) {
            None => install(&mut plan, desired, observed, (dropped, bundle), why),
            Some(held) => plan.block(held),
        },
        // The enrolment names the cause and the one remedy.
        (None, Fitness::Faulty { faults, .. }) if matches!(faults[..], [Fault::Sealed(_)]) => {
            let mut plan = enrol::plan(desired, observed);
            let bundles = judged.iter().filter(|(dropped, _)| !matches!(dropped.bundle, Err(Fault::OfOthers(_))));
            plan.blocked.extend(bundles.filter_map(|(dropped, fitness)| refused(dropped, fitness)));
            return plan;
        }
        (None, Fitness::Missing | Fitness::Faulty { .. }) => {
            plan.blocked.extend(nothing_usable(&installed, &judged));
            plan.extend(enrol::plan(desired, observed));
            plan.extend(trusted(desired, observed));
            return plan;
        }
        (None, Fitness::Good { .. }) => {}
    }
    if plan.steps.is_empty() {
        plan.extend(trusted(desired, observed));
        plan.extend(enrol::cleared(observed));
        plan.extend(enrol::plan(desired, observed));
        plan.extend(sealed(observed));
    }
    // An older one is what every bundle becomes once it is renewed. One that is as old was issued together with the one
    // in force, to another master. What cannot even be dated was never good.
    let meant = judged.iter().filter(|(_, fitness)| fitness.since().is_none() || fitness.since() >= installed.since());
    plan.blocked.extend(meant.filter_map(|(dropped, fitness)| refused(dropped, fitness)));
    plan
}

/// Returns the dropped bundle that would be put in force, whatever the other masters say to it.
pub(super) fn candidate<'a>(desired: &Desired, observed: &'a Observed) -> Option<&'a Bundle> {
    next(&installed(desired, observed), &judged(desired, observed)).map(|(_, bundle, _)| bundle)
}

/// Returns whether this master's newest certificates are for a key that it does not have.
pub(super) fn is_issued_for_other_key(desired: &Desired, observed: &Observed) -> bool {
    let mut foreign = observed.dropped.iter().filter_map(|dropped| requested(desired, dropped.bundle.as_ref().err()?));
    foreign.any(|fitness| fitness.since() > installed(desired, observed).since())
}

/// Returns the newest good bundle, where nothing good is installed or something older, and why it is put in force; of
/// two equally new ones the first, whose place has precedence.
fn next<'a>(installed: &Fitness, judged: &[(&'a Dropped, Fitness)]) -> Option<(&'a Dropped, &'a Bundle, &'static str)> {
    let good = judged.iter().filter(|(_, fitness)| matches!(fitness, Fitness::Good { .. }));
    let (dropped, fitness) = good.rev().max_by_key(|(_, fitness)| fitness.since())?;
    let why = match installed {
        Fitness::Good { since } if fitness.since() > Some(*since) => "it is newer than the one in force",
        Fitness::Good { .. } => return None,
        Fitness::Missing | Fitness::Faulty { .. } => "no usable certificate is installed",
    };
    Some((dropped, dropped.bundle.as_ref().ok()?, why))
}

/// Decides which CAs count beside what is installed, if that can be used at all.
fn trusted(desired: &Desired, observed: &Observed) -> Plan<Action> {
    match &observed.installed {
        Installed::Present(bundle) if usable(desired, observed) => succession::trust(desired, observed, bundle),
        _ => Plan::default(),
    }
}

/// Seals keys that lie in clear: those of before quorate sealed any.
fn sealed(observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    if !observed.in_clear.is_empty() {
        let files = observed.in_clear.clone();
        plan.step(Action::Seal { files }, "a copy of the disk then holds no key that works elsewhere");
    }
    plan
}

/// Returns whether etcd can be run with what is installed. Dropped files have no say in it, nor do dates: peers judge
/// those.
pub fn usable(desired: &Desired, observed: &Observed) -> bool {
    match installed(desired, observed) {
        Fitness::Missing => false,
        Fitness::Good { .. } => true,
        Fitness::Faulty { faults, .. } => !faults.iter().any(Fault::disables),
    }
}

/// The fitness of a bundle.
enum Fitness {
    Missing,
    Good { since: Timestamp },
    Faulty { faults: Vec<Fault>, since: Option<Timestamp> },
}

impl Fitness {
    fn of(desired: &Desired, bundle: &Bundle, now: Timestamp) -> Self {
        let faults = bundle.faults(&desired.expected(), now);
        match bundle.validity() {
            Ok(validity) if faults.is_empty() => Fitness::Good { since: validity.not_before },
            Ok(validity) => Fitness::Faulty { faults, since: Some(validity.not_before) },
            Err(_) => Fitness::Faulty { faults, since: None },
        }
    }

    fn broken(fault: &Fault) -> Self {
        Fitness::Faulty { faults: vec![fault.clone()], since: None }
    }

    fn since(&self) -> Option<Timestamp> {
        match self {
            Fitness::Missing => None,
            Fitness::Good { since } => Some(*since),
            Fitness::Faulty { since, .. } => *since,
        }
    }

    /// Returns the same, with one fault more.
    fn with(self, fault: Fault) -> Self {
        let since = self.since();
        let mut faults = match self {
            Fitness::Faulty { faults, .. } => faults,
            Fitness::Missing | Fitness::Good { .. } => Vec::new(),
        };
        faults.push(fault);
        Fitness::Faulty { faults, since }
    }
}

fn installed(desired: &Desired, observed: &Observed) -> Fitness {
    match &observed.installed {
        Installed::Present(bundle) => Fitness::of(desired, bundle, observed.at),
        Installed::Absent => Fitness::Missing,
        Installed::Broken(fault) => Fitness::broken(fault),
    }
}

/// Returns every dropped bundle by itself, and then by its CA.
fn judged<'a>(desired: &Desired, observed: &'a Observed) -> Vec<(&'a Dropped, Fitness)> {
    let by_itself = observed.dropped.iter().map(|dropped| {
        let fitness = match &dropped.bundle {
            Ok(bundle) => {
                let fitness = Fitness::of(desired, bundle, observed.at);
                bundle.client_fault().into_iter().chain(bundle.server_fault()).fold(fitness, Fitness::with)
            }
            Err(fault) => requested(desired, fault).unwrap_or_else(|| Fitness::broken(fault)),
        };
        (dropped, fitness)
    });
    let judged: Vec<_> = by_itself.collect();
    let of_cluster = of_cluster(desired, &observed.pinned, &judged);
    let by_authority = judged.into_iter().map(|(dropped, fitness)| match authority(dropped).map(&of_cluster) {
        Some(Err(fault)) => (dropped, fitness.with(fault)),
        Some(Ok(())) | None => (dropped, fitness),
    });
    by_authority.collect()
}

/// Returns the verdict on certificates that belong to no key of this host, where one is for this master by name.
fn requested(desired: &Desired, fault: &Fault) -> Option<Fitness> {
    let Fault::OfOthers(issued) = fault else { return None };
    let (name, since) = issued.iter().filter(|(name, _)| name == desired.me.as_str()).max_by_key(|(_, since)| since)?;
    Some(Fitness::Faulty { faults: vec![Fault::OtherKey(name.clone())], since: Some(*since) })
}

fn authority(dropped: &Dropped) -> Option<Digest> {
    dropped.bundle.as_ref().ok().and_then(|bundle| fingerprint(bundle.ca()).ok())
}

/// Decides which CAs may be the cluster's. The signed manifest says it; without it the host's own past; at the very
/// first the bundles of its provisioning, before those of volumes, if they agree.
fn of_cluster(
    desired: &Desired,
    pinned: &Pinned,
    judged: &[(&Dropped, Fitness)],
) -> impl Fn(Digest) -> Result<(), Fault> + use<> {
    let good =
        judged.iter().filter(|(_, fitness)| matches!(fitness, Fitness::Good { .. })).map(|(dropped, _)| *dropped);
    let (attached, own): (Vec<&Dropped>, Vec<&Dropped>) = good.partition(|dropped| dropped.attached);
    let by_manifest = desired.ca.is_some();
    let pinned = pinned.clone();
    let first = own.first().map(|dropped| dropped.origin.clone());
    let eligible: BTreeSet<Digest> =
        if own.is_empty() { &attached } else { &own }.iter().filter_map(|one| authority(one)).collect();
    move |found| match &pinned {
        // Compared already, with every bundle.
        _ if by_manifest => Ok(()),
        Pinned::To(pinned) if *pinned == found => Ok(()),
        Pinned::To(pinned) => Err(Fault::Foreign { found, pinned: *pinned }),
        Pinned::Unknown { why } => Err(Fault::PinUnknown(why.clone())),
        Pinned::Nothing if eligible.len() > 1 => Err(Fault::Ambiguous(eligible.len())),
        Pinned::Nothing => match &first {
            Some(first) if !eligible.contains(&found) => Err(Fault::Outranked(first.clone())),
            _ => Ok(()),
        },
    }
}

fn install(
    plan: &mut Plan<Action>,
    desired: &Desired,
    observed: &Observed,
    (dropped, bundle): (&Dropped, &Bundle),
    why: &str,
) {
    let bundle = bundle.clone().trusting(succession::beside_next(desired, observed, bundle));
    let authorities: String = bundle.authorities().collect();
    let file = |name: &str, mode, content: &str| RenderedFile {
        path: observed.place.join(name),
        mode,
        owner: Owner::Root,
        content: content.as_bytes().to_vec(),
    };
    let mut files = vec![
        file(CA, 0o644, &authorities),
        file(CERTIFICATE, 0o644, bundle.certificate()),
        file(KEY, 0o600, bundle.key()),
    ];
    // A workstation that lacks the installed key also sends certificates alone.
    let is_same_key = matches!(&observed.installed, Installed::Present(own) if own.key() == bundle.key());
    if dropped.key == super::DroppedKey::None && (observed.enrolment.is_enrolled || !is_same_key) {
        files.push(file(enrol::MARKER, 0o644, ""));
    }
    if let Some((key, certificate)) = bundle.client() {
        files.extend([file(CLIENT_CERTIFICATE, 0o644, certificate), file(CLIENT_KEY, 0o600, key)]);
    }
    if let Some(served) = bundle.server() {
        files.extend([
            file(SERVER_CA, 0o644, served.ca),
            file(SERVER_CERTIFICATE, 0o644, served.certificate),
            file(SERVER_KEY, 0o600, served.key),
        ]);
    }
    plan.step(Action::Install { origin: dropped.origin.clone(), files }, why);
}

fn nothing_usable(installed: &Fitness, judged: &[(&Dropped, Fitness)]) -> Vec<Blocked> {
    let mut blocked: Vec<Blocked> = judged.iter().filter_map(|(dropped, fitness)| refused(dropped, fitness)).collect();
    if let Fitness::Faulty { faults, .. } = installed {
        let remedy = if is_early(faults) { SET_THE_CLOCK } else { DROP_A_GOOD_ONE };
        blocked.push(Code::CertificateUnusable.refused(headline(faults), words(faults), remedy));
    }
    blocked
}

/// Returns the fact about what is installed.
fn headline(faults: &[Fault]) -> &'static str {
    match faults.iter().find(|fault| fault.disables()).or(faults.first()) {
        Some(Fault::Expired(_)) => "the installed certificate has expired",
        Some(Fault::NotYet(_)) => "the installed certificate is not valid yet",
        Some(Fault::Revoked(_)) => "the installed key is revoked, and the other masters refuse it",
        Some(Fault::Authority { .. }) => "the installed certificate is not from the CA that the manifest pins",
        _ => "the installed key and certificate cannot be used",
    }
}

/// Returns whether a wrong clock explains all `faults`.
fn is_early(faults: &[Fault]) -> bool {
    faults.iter().all(|fault| matches!(fault, Fault::NotYet(_)))
}

const SET_THE_CLOCK: &str = "correct the clock here ('timedatectl' shows it), or on the workstation if that one is ahead; \
                             quorate then resumes by itself";
const DROP_A_GOOD_ONE: &str =
    "copy this master's new 'node.pem' to /run/quorate/drop; 'quorate pki issue' makes it on the workstation";
/// In place of the file, for it would be refused at every run.
const PUT_THE_OWN_ONE: &str =
    "put this master's own 'node.pem' in its place ('quorate pki issue' makes it on the workstation), or remove it";

fn refused(dropped: &Dropped, fitness: &Fitness) -> Option<Blocked> {
    let Fitness::Faulty { faults, .. } = fitness else { return None };
    // One file serves all masters, and this one may be signed later than the others.
    if matches!(faults.as_slice(), [Fault::OfOthers(_)]) {
        return None;
    }
    let unblock = match faults.as_slice() {
        [Fault::OtherKey(_), ..] => "'quorate enrol' on this host prints the request that has to be signed",
        faults if is_early(faults) => SET_THE_CLOCK,
        _ => PUT_THE_OWN_ONE,
    };
    Some(Code::BundleRefused.refused(&format!("'{}' is not used", dropped.origin.display()), words(faults), unblock))
}

fn words(faults: &[Fault]) -> String {
    faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests;
