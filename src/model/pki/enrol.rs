//! The enrolment of a master that made its own key: the decision whether it asks for certificates, and what it waits
//! for meanwhile. Pure.
//!
//! It asks when nothing usable is in force, and ahead of the end of what is. The keys are made once and wait beside the
//! installed ones until their certificates come: whatever kills a run or the host in between, the next run shows the
//! same keys with the same fingerprint. A renewal asks for the keys in force, so no fingerprint has to be compared.

use super::bundle::{Bundle, Fault};
use super::keys::{Fingerprint, Keys};
use super::request::{Asker, Request};
use super::{Action, Desired, DroppedKey, Installed, Observed, plan, renewal};
use quorate_base::code::Code;
use quorate_base::plan::Plan;
use std::fmt;
use std::path::PathBuf;

/// The end of the name of a request's file.
pub const ENDING: &str = "csr";

/// The empty file beside an installed key whose certificates came without it: the workstation may not have that key.
pub const MARKER: &str = "enrolled";

/// The facts of an enrolment, as a look finds them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    /// The directory in which requests are shown.
    pub place: PathBuf,
    /// The file of the keys that wait for their certificates.
    pub keys_file: PathBuf,
    /// These keys; none where the file is not there.
    pub keys: Result<Option<Keys>, Fault>,
    /// The requests that are shown; one that cannot be read is none.
    pub shown: Vec<(PathBuf, Option<Request>)>,
    /// The last attempt of a service to renew, if it failed.
    pub tried: Option<renewal::Tried>,
    /// True when the installed key has the [`MARKER`].
    pub is_enrolled: bool,
}

#[cfg(any(test, feature = "testing"))]
impl Seen {
    /// Returns what a host has that never asked.
    pub fn nothing() -> Self {
        Self {
            place: "/run/quorate/enrol".into(),
            keys_file: "/var/lib/quorate/enrol.key".into(),
            keys: Ok(None),
            shown: Vec::new(),
            tried: None,
            is_enrolled: false,
        }
    }

    /// Returns the same after `ask` was carried out.
    pub fn after(mut self, ask: &Ask) -> Self {
        let keys = ask.keys.clone().completed(ask.count).unwrap_or_default();
        let text = Request::write(&ask.asker, &keys).unwrap_or_default();
        self.shown = vec![(ask.request.clone(), Request::read(text.as_bytes()).ok())];
        self.keys = Ok(Some(keys));
        self
    }
}

/// The step that asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ask {
    /// The master.
    pub asker: Asker,
    /// The keys that it has.
    pub keys: Keys,
    /// The number that it needs.
    pub count: usize,
    /// The file in which they wait, where one has to be made.
    pub keys_file: PathBuf,
    /// The file of the request.
    pub request: PathBuf,
}

impl fmt::Display for Ask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let making = if self.keys.count() < self.count { "make this master's key and " } else { "" };
        write!(f, "{making}show the request for its certificate in '{}'", self.request.display())
    }
}

/// Returns what is done about requests, and what a master without a certificate waits for.
pub(super) fn plan(desired: &Desired, observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    let seen = &observed.enrolment;
    // Its certificate is here, and may be held back for a while: until it is in force this master asks for nothing
    // else, and its key stays where it is.
    if plan::candidate(desired, observed).is_some() {
        return plan;
    }
    let Some(why) = need(desired, observed) else {
        plan.extend(served(observed));
        return plan;
    };
    if let Some(renewal) = renewal::due(desired, observed) {
        plan.step(Action::Renew(renewal), &why);
        return plan;
    }
    let waiting = match &seen.keys {
        Ok(keys) => keys.as_ref(),
        // Made in yet another board, and never put in force.
        Err(Fault::Sealed(_)) if matches!(observed.installed, Installed::Broken(Fault::Sealed(_))) => None,
        Err(fault) => {
            plan.block(Code::EnrolmentKeyUnreadable.refused(
                "the key for this master's certificate request cannot be read",
                fault.to_string(),
                format!("'mv {0} {0}.old'; the next run makes another one", seen.keys_file.display()),
            ));
            return plan;
        }
    };
    let keys = waiting.cloned().or_else(|| own(desired, observed).map(Keys::of)).unwrap_or_default();
    let asker = Asker { cluster: desired.cluster.clone(), name: desired.me.clone(), address: desired.address };
    let request = seen.place.join(format!("{}.{ENDING}", desired.me));
    let public = keys.public().unwrap_or_default();
    let is_it = |shown: &&(PathBuf, Option<Request>)| {
        shown.0 == request && shown.1.as_ref().is_some_and(|shown| shown.is(&asker, &public))
    };
    if public.len() < desired.keys || !seen.shown.iter().any(|shown| is_it(&shown)) {
        let keys_file = seen.keys_file.clone();
        plan.step(Action::Ask(Ask { asker, keys, count: desired.keys, keys_file, request }), &why);
    } else if let Installed::Broken(Fault::Sealed(cause)) = &observed.installed {
        let (me, address) = (&desired.me, desired.address);
        let commands = match seen.is_enrolled || plan::is_issued_for_other_key(desired, observed) {
            true => format!(
                "ssh root@{address} quorate enrol >{me}.csr && quorate pki sign {me}.csr --anew {me} --fingerprint {}",
                Fingerprint::of(&public)
            ),
            false => "quorate pki issue".into(),
        };
        let remedy = format!("run '{commands} && quorate apply' on the workstation; etcd keeps its data");
        plan.block(Code::KeySealedElsewhere.refused(
            "this master's private key cannot be opened",
            cause.clone(),
            remedy,
        ));
    } else if !plan::usable(desired, observed) {
        plan.block(Code::CertificateMissing.waiting(
            &format!("this master's key has no certificate yet; its fingerprint is {}", Fingerprint::of(&public)),
            format!("its request is '{}', and no certificate for it was dropped", request.display()),
            format!(
                "'quorate pki sign {}.{ENDING}' on the workstation ('quorate enrol' here prints the request), and the \
                 'node.pem' that it writes in a drop directory",
                desired.me
            ),
        ));
    }
    plan
}

/// Returns why this master needs certificates that are not here; nothing while it does not. What cannot be read is not
/// taken for absent.
fn need(desired: &Desired, observed: &Observed) -> Option<String> {
    let bundle = match &observed.installed {
        Installed::Broken(Fault::Unreadable(_)) => return None,
        Installed::Absent | Installed::Broken(_) => return Some("this host has no key with a certificate".into()),
        Installed::Present(bundle) => bundle,
    };
    // A certificate of tomorrow is a matter of this host's clock.
    let is_reason = |fault: &Fault| !matches!(fault, Fault::NotYet(_) | Fault::Expired(_));
    let fault = bundle.faults(&desired.expected(), observed.at).into_iter().find(is_reason);
    let ends = bundle.validity().ok().filter(|validity| validity.is_due(observed.at));
    match (fault, ends) {
        (Some(fault), _) => Some(fault.to_string()),
        (None, Some(validity)) => Some(format!("its certificate expires at {}", validity.not_after)),
        (None, None) if Keys::of(bundle).count() < desired.keys => Some("its API server has no certificate yet".into()),
        (None, None) => {
            plan::is_issued_for_other_key(desired, observed).then(|| "the workstation has certified another key".into())
        }
    }
}

/// Returns the installed bundle whose keys are this master's alone.
fn own<'a>(desired: &Desired, observed: &'a Observed) -> Option<&'a Bundle> {
    let Installed::Present(bundle) = &observed.installed else { return None };
    let faults = bundle.faults(&desired.expected(), observed.at);
    let is_not = |fault: &Fault| matches!(fault, Fault::Name { .. } | Fault::Form(_) | Fault::Revoked(_));
    (!faults.iter().any(is_not)).then_some(bundle)
}

/// Removes what an enrolment leaves once its certificates are in force.
fn served(observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    let Installed::Present(_) = &observed.installed else { return plan };
    let seen = &observed.enrolment;
    let mut files: Vec<PathBuf> = seen.shown.iter().map(|(file, _)| file.clone()).collect();
    if !matches!(seen.keys, Ok(None)) {
        files.push(seen.keys_file.clone());
    }
    if !files.is_empty() {
        plan.step(Action::Remove { files }, "this master has the certificates that it asked for");
    }
    plan
}

/// Removes the bundles whose key is in force from where they were dropped: each copy is one more that can be read.
pub(super) fn cleared(observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    for dropped in in_force(observed).filter(|dropped| dropped.key == DroppedKey::Removable) {
        let files = vec![dropped.origin.clone()];
        plan.step(Action::Remove { files }, "its private key is installed, and a spare copy could be stolen");
    }
    plan
}

/// Returns the places that hold the private key in force and that this host may not write to.
pub fn still_holding(observed: &Observed) -> Vec<String> {
    let kept = in_force(observed).filter_map(|dropped| match &dropped.key {
        DroppedKey::Kept(place) => Some(place.clone()),
        DroppedKey::None | DroppedKey::Removable => None,
    });
    kept.collect()
}

fn in_force(observed: &Observed) -> impl Iterator<Item = &super::Dropped> {
    let installed = match &observed.installed {
        Installed::Present(bundle) => Some((bundle.key(), bundle.certificate())),
        Installed::Absent | Installed::Broken(_) => None,
    };
    let same = move |bundle: &Bundle| installed == Some((bundle.key(), bundle.certificate()));
    observed.dropped.iter().filter(move |dropped| dropped.bundle.as_ref().is_ok_and(same))
}

#[cfg(test)]
mod tests;
