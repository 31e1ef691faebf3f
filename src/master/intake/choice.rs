//! The choice among the offers, and the reasons against the others.

use quorate_base::ident::ClusterId;
use quorate_base::version::ImageVersion;
use quorate_model::manifest::refusal::Class;
use quorate_model::manifest::{Manifest, dates, succession};
use quorate_model::trust::clock::Clock;
use quorate_model::trust::rollback;
use quorate_model::trust::rollback::{Admission, HighWater, Least, RollbackError};
use std::collections::BTreeSet;

/// The criteria that this host holds every offer against.
#[derive(Debug)]
pub(super) struct Criteria<'a> {
    /// The manifest in force.
    pub in_force: Option<&'a Manifest>,
    /// The highest generation that counts.
    pub highest: Option<HighWater>,
    /// Below what nothing is accepted.
    pub least: Least,
    /// The number of keys that have to sign here.
    pub threshold: usize,
    /// The version of the image that runs here; none when it does not say.
    pub image: Option<&'a ImageVersion>,
    /// The time as this host knows it.
    pub clock: &'a Clock,
    /// True when something that provisions this host is still on its way.
    pub provisioning_awaited: bool,
    /// True when this host has agreed to a bootstrap or been an etcd member, or may have.
    pub has_marker: bool,
    /// True on a worker, which may have missed any number of generations and images.
    pub is_worker: bool,
    /// The etcd cluster that runs here, if this host has refuted the id in force.
    pub kept_cluster: Option<u64>,
}

/// A manifest that is signed and valid by itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct Offered<'a> {
    /// The manifest.
    pub manifest: &'a Manifest,
    /// True when it came from something that whoever stands at the machine can attach.
    pub attached: bool,
}

/// The decision of [`choose`].
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Choice {
    /// Index of the offer that is put in force.
    pub accepted: Option<usize>,
    /// Index and reason of each offer that is not.
    pub refused: Vec<(usize, Class, String)>,
}

/// Returns which of the offers, in the order of precedence, is put in force.
pub(super) fn choose(here: &Criteria<'_>, offered: &[Offered<'_>]) -> Choice {
    let mut choice = Choice { accepted: None, refused: Vec::new() };
    let mut acceptable: Vec<usize> = Vec::new();
    let offers: Vec<&Manifest> = offered.iter().map(|offer| offer.manifest).collect();
    for (at, offer) in offered.iter().enumerate() {
        match belongs(here, offered, offer).and_then(|()| judge(here, offer.manifest)) {
            Ok(()) => acceptable.push(at),
            Err((class, why)) => choice.refused.push((at, class, why)),
        }
    }
    let Some(top) = acceptable.iter().map(|at| offers[*at].generation).max() else { return choice };
    let digests: BTreeSet<_> =
        acceptable.iter().filter(|at| offers[**at].generation == top).map(|at| offers[*at].digest).collect();
    let forked = digests.len() > 1;
    for at in acceptable {
        let offer = offers[at];
        if offer.generation < top {
            choice.refused.push((at, Class::Stale, format!("generation {top} was dropped as well and is newer")));
        } else if forked {
            let why = format!(
                "there are {} different manifests of generation {top}, and other masters may see only one of them; \
                 give one of them a higher 'metadata.generation'",
                digests.len()
            );
            choice.refused.push((at, Class::Unsafe, why));
        } else if choice.accepted.is_none() && here.in_force.is_none_or(|in_force| in_force.digest != offer.digest) {
            choice.accepted = Some(at);
        }
        // What is left is a copy of what is accepted or in force: nothing to say of it.
    }
    choice.refused.sort_by_key(|(at, _, _)| *at);
    choice
}

/// Judges whether `offer` may say to which cluster this host belongs. Once a manifest was accepted the ratchet holds
/// the cluster; before that, what provisions the host comes first, and sources of one rank have to agree.
fn belongs(here: &Criteria<'_>, all: &[Offered<'_>], offer: &Offered<'_>) -> Result<(), (Class, String)> {
    if here.in_force.is_some() || here.highest.is_some() {
        return Ok(());
    }
    let clusters = |attached: bool| -> BTreeSet<&ClusterId> {
        all.iter().filter(|one| one.attached == attached).map(|one| &one.manifest.cluster_id).collect()
    };
    let (own, attached) = (clusters(false), clusters(true));
    let mine = &offer.manifest.cluster_id;
    if offer.attached && here.provisioning_awaited {
        let why = "this host's provisioning names a manifest that has not arrived and takes precedence over a volume; \
             quorate keeps trying";
        return Err((Class::Awaited, why.into()));
    }
    let among = if own.is_empty() { &attached } else { &own };
    if among.len() > 1 {
        let why = format!(
            "manifests of {} clusters are on this host, which belongs to none yet; leave only those of its own cluster",
            among.len()
        );
        return Err((Class::Unsafe, why));
    }
    match own.first() {
        Some(provisioned) if *provisioned != mine => {
            let why = format!(
                "the manifest is for cluster {mine}, and what provisions this host (drop directory, credential, command \
                 line, image) is for {provisioned}; detach the volume, or correct the provisioning"
            );
            Err((Class::Unsafe, why))
        }
        _ => Ok(()),
    }
}

/// Judges whether one offer, looked at alone, may be put in force.
fn judge(here: &Criteria<'_>, offer: &Manifest) -> Result<(), (Class, String)> {
    let admission = rollback::admit(here.highest.as_ref(), &offer.mark(), here.least, here.threshold);
    let admission = admission.map_err(|error| {
        let class = match error {
            RollbackError::Older { .. } | RollbackError::BelowImage { .. } | RollbackError::BelowRestart { .. } => {
                Class::Stale
            }
            RollbackError::OtherContent { .. } | RollbackError::OtherCluster { .. } | RollbackError::Jump { .. } => {
                Class::Unsafe
            }
        };
        (class, error.to_string())
    })?;
    // The accepted one again. After a restart of the generations something else may be in force: then it counts as new.
    if admission == Admission::Same && here.in_force.is_none_or(|in_force| in_force.digest == offer.digest) {
        return Ok(());
    }
    if let Some(why) = dates::expired(offer, here.clock) {
        return Err((Class::Stale, why));
    }
    if let Some(why) = dates::too_early(offer, here.clock) {
        return Err((Class::Unsafe, why));
    }
    if here.is_worker {
        return Ok(());
    }
    image_suffices(here.image, offer).map_err(|why| (Class::Unsafe, why))?;
    let Some(before) = here.in_force else { return Ok(()) };
    succession::judge_keeping(before, offer, here.kept_cluster).map_err(|error| (Class::Unsafe, error.to_string()))?;
    if here.has_marker {
        succession::judge_bootstrapped(before, offer).map_err(|why| (Class::Unsafe, why))?;
    }
    Ok(())
}

/// Returns what to say when an older image than the manifest in force demands was booted. It stays in force: a date or
/// a version never takes a control plane down.
pub(super) fn image_lags(image: Option<&ImageVersion>, in_force: &Manifest) -> Option<String> {
    let least = in_force.min_image_version.as_ref().filter(|least| image.is_none_or(|image| image < *least))?;
    let runs = image.map_or_else(|| "one without a version".to_owned(), ImageVersion::to_string);
    Some(format!(
        "the manifest in force demands image version {least}, this host runs {runs}; update the image of this host"
    ))
}

/// Judges whether the image that runs here is as new as the manifest demands. An unknown version is not new enough: the
/// demand is there because an older image would do something else with the manifest.
fn image_suffices(image: Option<&ImageVersion>, offer: &Manifest) -> Result<(), String> {
    match (&offer.min_image_version, image) {
        (Some(least), None) => Err(format!(
            "'metadata.minImageVersion' demands image version {least}, and this host does not know its own: os-release has \
             no IMAGE_VERSION; build the image with one (mkosi: 'ImageVersion='), or leave 'minImageVersion' out"
        )),
        (Some(least), Some(image)) if image < least => Err(format!(
            "'metadata.minImageVersion' demands image version {least}, this host runs {image}; update the image of this \
             host, the manifest is accepted then by itself"
        )),
        _ => Ok(()),
    }
}
