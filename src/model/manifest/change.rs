//! The effects of a new manifest on the cluster, in words: for the person who is about to sign it.
//!
//! Each [`Effect`] is one thing that changes, with what follows from it and what it risks, in the order in which the
//! masters carry it out. It describes; whether the change is allowed is [`super::succession`]'s verdict.

mod authorities;
mod backup;
mod host;
mod image;
mod kubernetes;
mod members;
mod router;
mod settings;
mod workers;

use super::{Identity, Manifest, Master};
use crate::quorum::membership::Transition;
use quorate_base::plan::Part;
use serde::Serialize;

/// One thing that changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Effect {
    /// The part of the hosts that it concerns.
    pub part: Part,
    /// The difference.
    pub what: String,
    /// The steps that follow: of the masters, or of the administrator.
    pub then: String,
    /// The risk in the meantime.
    pub risk: Option<String>,
}

/// Returns everything that changes from `before` to `after`, in the order in which it is carried out.
pub fn effects(before: &Manifest, after: &Manifest) -> Vec<Effect> {
    let mut effects = Effects(Vec::new());
    paperwork(before, after, &mut effects);
    certificates(before, after, &mut effects);
    api(before, after, &mut effects);
    kubernetes::effects(before, after, &mut effects);
    migration(before, after, &mut effects);
    host::effects(before, after, &mut effects);
    router::effects(before, after, &mut effects);
    members::effects(before, after, &mut effects);
    workers::effects(before, after, &mut effects);
    settings::effects(before, after, &mut effects);
    image::effects(before, after, &mut effects);
    backup::effects(before, after, &mut effects);
    effects.0.sort_by_key(|effect| effect.part);
    effects.0
}

fn migration(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    match &after.migration {
        same if *same == before.migration => {}
        Some(from) => {
            let what = format!("the cluster may be taken over from {}", from.etcd);
            effects.add(Part::Etcd, what, "run 'quorate migrate --all'", None);
        }
        None => effects.add(
            Part::Etcd,
            "the migration ends".into(),
            "quorate manages etcd's members from now on",
            Some("'quorate migrate --back' no longer works"),
        ),
    }
}

fn api(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let user = |manifest: &Manifest| manifest.api.as_ref().map(|api| api.user.clone());
    match (user(before), user(after)) {
        (was, is) if was == is => {}
        (was, Some(user)) => {
            let again = if was.is_none() { "issue and drop new bundles ('quorate pki issue'); " } else { "" };
            let then = format!("{again}each master puts it into /run/quorate/apiserver");
            effects.add(
                Part::Pki,
                format!("an API server of user '{user}' gets an etcd client certificate"),
                &then,
                None,
            );
        }
        (_, None) => effects.add(
            Part::Pki,
            "API servers no longer get an etcd client certificate".into(),
            "the files in /run/quorate/apiserver stay until the next boot, and are not renewed",
            Some("an API server that uses it cannot start after the next boot"),
        ),
    }
    match [before, after].map(|manifest| manifest.api.as_ref().is_some_and(|api| api.renew)) {
        [false, true] => {
            let then = "when they are due, each master restarts its control plane under the reboot lock";
            effects.add(Part::Pki, "masters renew kubeadm's certificates".into(), then, None);
        }
        [true, false] => {
            let then = "run 'quorate kubernetes renew' before they expire";
            effects.add(Part::Pki, "masters no longer renew kubeadm's certificates".into(), then, None);
        }
        _ => {}
    }
    const RESTARTS: &str = "within minutes, each master restarts its API server under the reboot lock";
    match [before, after].map(super::api::service_vip) {
        [was, Some(vip)] if was != Some(vip) => effects.add(
            Part::Vrrp,
            format!("pods reach the API at the VIP {vip} alone"),
            if was.is_none() { RESTARTS } else { "the masters update the Service within two minutes" },
            Some("a NetworkPolicy or firewall that admits only other addresses cuts pods off from the API"),
        ),
        [Some(_), None] if after.api.is_none() => effects.add(
            Part::Vrrp,
            "the 'kubernetes' Service stays at the VIP".into(),
            "to go back to the masters' addresses, deliver 'service: masters' before you remove 'spec.api'",
            Some("nothing updates the Service when the VIP changes"),
        ),
        [Some(_), None] => {
            effects.add(Part::Vrrp, "pods reach the API at each master's address".into(), RESTARTS, None)
        }
        _ => {}
    }
    let serving = |manifest: &Manifest| manifest.api.as_ref().and_then(|api| api.serving.clone());
    match (serving(before), serving(after)) {
        (was, is) if was == is => {}
        (_, Some(_)) => effects.add(
            Part::Pki,
            "API servers get a serving certificate".into(),
            "issue and drop new bundles ('quorate pki issue'); each master puts it into /run/quorate/apiserver",
            Some("clients have to trust pki/apiserver-ca.crt before API servers are started with it"),
        ),
        (_, None) => effects.add(
            Part::Pki,
            "API servers no longer get a serving certificate".into(),
            "apiserver.crt in /run/quorate/apiserver stays until the next boot, and is not renewed",
            Some("an API server that uses it cannot start after the next boot"),
        ),
    }
}

struct Effects(Vec<Effect>);

impl Effects {
    fn add(&mut self, part: Part, what: String, then: &str, risk: Option<&str>) {
        self.0.push(Effect { part, what, then: then.to_owned(), risk: risk.map(str::to_owned) });
    }
}

fn paperwork(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    if before.cluster_id != after.cluster_id {
        effects.add(
            Part::Manifest,
            format!("it is another cluster, {} instead of {}", after.cluster_id, before.cluster_id),
            "a host changes its cluster only by being reinstalled",
            None,
        );
    }
    if before.name != after.name {
        let what = format!("the cluster is called '{}' instead of '{}'", after.name, before.name);
        effects.add(Part::Manifest, what, "status and metrics show the new name", None);
    }
    if before.environment != after.environment {
        effects.add(
            Part::Manifest,
            format!("the environment is {:?} instead of {:?}", after.environment, before.environment).to_lowercase(),
            "its rules for the number of masters apply",
            None,
        );
    }
    if before.expires_at != after.expires_at {
        let what = match after.expires_at {
            Some(at) => format!("the manifest expires at {at}"),
            None => "the manifest no longer expires".to_owned(),
        };
        let then = "hosts that see it later do not accept it; where it is in force it stays in force";
        effects.add(Part::Manifest, what, then, None);
    }
    match (&before.min_image_version, &after.min_image_version) {
        (was, is) if was == is => {}
        (_, Some(least)) => effects.add(
            Part::Manifest,
            format!("the image has to be of version {least} or newer"),
            "hosts with an older image do not accept it until they are updated",
            Some("until then they keep the previous manifest, while other masters use this one"),
        ),
        (_, None) => effects.add(
            Part::Manifest,
            "any version of the image will do".into(),
            "hosts with an older image accept it as well",
            None,
        ),
    }
    if before.acknowledged != after.acknowledged {
        effects.add(
            Part::Manifest,
            "other risks are acknowledged".into(),
            "the matching safety checks are switched off or on",
            None,
        );
    }
    for (was, is) in both(before, after) {
        if was.identity != is.identity {
            effects.add(
                Part::Manifest,
                format!(
                    "'{}' is recognised by {} instead of {}",
                    is.name,
                    known_by(&is.identity),
                    known_by(&was.identity)
                ),
                "the host that matches becomes this master at its next run",
                Some("a host that no longer matches any entry keeps running as it is and changes nothing"),
            );
        }
    }
}

fn certificates(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    authorities::effects(before, after, effects);
    let Transition { added, moved, .. } = Transition::between(&before.seats(), &after.seats());
    for name in added.iter().chain(&moved) {
        effects.add(
            Part::Pki,
            format!("'{name}' needs a certificate for its address"),
            "'quorate apply --key' or 'quorate pki issue' issues it",
            None,
        );
    }
    if after.vip.addresses.iter().any(|vip| !before.vip.addresses.contains(vip)) {
        effects.add(
            Part::Pki,
            "the certificates name the old virtual IP".into(),
            "'quorate apply --key' or 'quorate pki issue' issues new ones",
            (!keeps_vips(before, after))
                .then_some("clients that check names refuse the masters at the new virtual IP until then"),
        );
    }
}

/// Returns whether every old virtual IP stays.
fn keeps_vips(before: &Manifest, after: &Manifest) -> bool {
    before.vip.addresses.iter().all(|vip| after.vip.addresses.contains(vip))
}

/// Returns masters that both manifests list, as each has them.
fn both<'a>(before: &'a Manifest, after: &'a Manifest) -> Vec<(&'a Master, &'a Master)> {
    before.voters.iter().filter_map(|was| after.master(&was.name).map(|is| (was, is))).collect()
}

fn known_by(identity: &Identity) -> String {
    let Identity { machine_id, mac, hostname, serial, uuid } = identity;
    let words = [
        machine_id.as_ref().map(|id| format!("machine id {}", id.as_str())),
        mac.map(|mac| format!("MAC address {mac}")),
        hostname.as_ref().map(|hostname| format!("host name '{hostname}'")),
        serial.as_ref().map(|serial| format!("serial '{serial}'")),
        uuid.as_ref().map(|uuid| format!("UUID {uuid}")),
    ];
    words.into_iter().flatten().collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests;
