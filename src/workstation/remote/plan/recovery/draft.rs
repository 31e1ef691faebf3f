//! Writes a chosen recovery into the manifest's text, and lists the operator's next steps.

use super::{Choice, Source};
use crate::remote::cluster::Cluster;
use crate::remote::plan::knows_lost_cluster;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::Generation;
use quorate_model::manifest::host::joined;
use quorate_model::manifest::next::{revoking, successor, with_authorities, with_phase};
use quorate_model::manifest::parse::parse;
use quorate_model::manifest::{Discards, EtcdPhase, Manifest};

/// The longest time that `quorate check` allows an order.
const VALID_FOR: SignedDuration = SignedDuration::from_hours(24);

/// Returns `text` with the revocations and the CA of `kept`, the manifest in a backup. None if it cannot be edited.
pub fn inheriting_keys(text: &str, kept: &Manifest) -> Option<String> {
    let file = parse("", text.as_bytes()).ok()?.manifest;
    let revoked = kept.settings.revoked.iter().filter(|serial| !file.settings.revoked.contains(serial));
    let text = revoking(text, &revoked.cloned().collect::<Vec<_>>())?;
    match kept.ca.filter(|_| file.ca.is_none() || (file.generation < kept.generation && file.ca != kept.ca)) {
        Some(ca) => with_authorities(&with_authorities(&text, ca, &[])?, ca, &kept.trust),
        None => Some(text),
    }
}

/// Returns `text` as the generation after all known ones, with the recovery as its phase. None if it cannot be edited.
pub fn write(text: &str, cluster: &Cluster, choice: &Choice, now: Timestamp) -> Option<String> {
    let file = parse("", text.as_bytes()).ok()?.manifest;
    let mut last = cluster.newest().map_or(&file, |(_, found)| &found.manifest).clone();
    // A second draft replaces the first.
    let drafted_from = Generation(file.generation.0 - u64::from(matches!(file.etcd, EtcdPhase::Recovery(_))));
    let backed_up = if let Source::Backup { generation, .. } = choice.source { generation } else { Generation(0) };
    last.generation = cluster.newest().map_or(drafted_from, |_| last.generation).max(drafted_from).max(backed_up);
    // A master that has missed generations cannot know that they ordered no recovery, and accepts only an order that
    // cancels one. The file shows that there is none to cancel, so any other master will do.
    let lags = cluster.oldest().is_some_and(|oldest| oldest.generation < last.generation);
    let others = file.voters.iter().map(|it| &it.name).filter(|name| lags && **name != choice.from);
    let instead_of = choice.instead_of.as_ref().or(others.min_by_key(|name| knows_lost_cluster(name, cluster)));

    let mut fields = vec![format!("lostClusterId: \"{:016x}\"", choice.lost), format!("from: \"{}\"", choice.from)];
    fields.extend(instead_of.map(|name| format!("insteadOf: \"{name}\"")));
    fields.extend(match choice.source {
        Source::Member => None,
        Source::Snapshot(digest) => Some(format!("snapshot: \"{digest}\"")),
        Source::Backup { digest, age, .. } => {
            let taken_at = age.time.map(|time| format!(", takenAt: \"{time}\"")).unwrap_or_default();
            Some(format!("backup: {{ sha256: \"{digest}\"{taken_at} }}"))
        }
    });
    fields.extend(choice.discards.map(|what| match what {
        Discards::NewerData => "discards: \"newer-data\"".to_owned(),
        Discards::LiveCluster => "discards: \"live-cluster\"".to_owned(),
    }));
    let now = Timestamp::from_millisecond(now.as_millisecond()).ok()?;
    fields.push(format!("expiresAt: {:.0}", now.checked_add(VALID_FOR).ok()?));
    // An earlier draft may have expired, and would not be valid with today's date.
    let text = successor(&with_phase(text, "phase: genesis")?, &last, None, now)?;
    with_phase(&text, &format!("recovery: {{ {} }}", fields.join(", ")))
}

/// Returns the steps that carry the draft out. `apply` is the command that delivers it.
pub fn next_steps(apply: &str, cluster: &Cluster, choice: &Choice) -> Vec<String> {
    const HOSTS: &str = "New Debian hosts take no seed, but '--packages DIR'.";
    let from = &choice.from;
    let silent: Vec<_> =
        cluster.hosts.iter().filter(|host| host.answer.is_err()).map(|host| &host.master.name).collect();
    let (mut steps, mut skip) = (Vec::new(), String::new());
    // A blank master restores a backup only once it sees that no other runs etcd.
    let needs_all = matches!(choice.source, Source::Backup { .. }) && !knows_lost_cluster(from, cluster);
    if silent.contains(&from) || (needs_all && !silent.is_empty()) {
        steps.push(format!(
            "Run '{apply}', which writes the seeds. Boot the masters with them, and accept their host keys. {HOSTS}"
        ));
    } else if !silent.is_empty() {
        steps.push(format!("Make sure that these are off, and not just unreachable: {}.", joined(&silent, ", ")));
        skip = format!(" --skip {}", joined(&silent, " --skip "));
    }
    let consent = if choice.discards.is_some() { " --discard-newer-data" } else { "" };
    steps.push(format!("Run '{apply}{skip}{consent}'. {from} then restores the data and serves again."));
    if !skip.is_empty() {
        steps.push(format!(
            "When you have new servers, give their 'identity' in 'spec.masters', and run '{apply}'. {HOSTS}"
        ));
    }
    steps
}
