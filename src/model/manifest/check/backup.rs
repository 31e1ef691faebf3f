//! Rules of `spec.backup`: a rate that a cluster can bear, and a person who can read what is written.

use super::Found;
use crate::manifest::document::Backup;
use crate::yaml::read::Written;
use std::collections::BTreeMap;
use std::time::Duration;

/// A backup is read back and restored before it counts; below this a large database would do nothing else.
const LEAST_EVERY: Duration = Duration::from_secs(15 * 60);
/// A backup older than a week restores certificates and leases that have ended.
const MOST_EVERY: Duration = Duration::from_secs(7 * 24 * 3600);
/// Each adds a line to the head of a backup; more are a list that is kept elsewhere.
const MOST_RECIPIENTS: usize = 32;

pub(super) fn backup(backup: &Written<Backup>, found: &mut Found<'_>) {
    let Backup { every, recipients, to, .. } = &backup.value;
    if let Some(to) = to
        && to.value.directory.is_some() == to.value.s3.is_some()
        && found.all_read("spec.backup.to")
    {
        found.invalid(
            "backup-store",
            "spec.backup.to",
            &to.place,
            "'to' has one of 'directory' and 's3'".into(),
            "scheduling and retention work on exactly one store",
            "write '{ directory: /mnt/backup }', or '{ s3: { endpoint: https://…, bucket: … } }'",
        );
    }
    if let Some(every) = every
        && !(LEAST_EVERY..=MOST_EVERY).contains(&every.value.0)
    {
        found.invalid(
            "backup-every",
            "spec.backup.every",
            &every.place,
            format!("a backup every {}", every.value),
            "each backup gets a test restore, which can take minutes; a backup older than a week is too stale to rely \
             on",
            "write 15min to 168h, for example 1h",
        );
    }
    let Some(recipients) = recipients else { return };
    if recipients.value.is_empty() && found.all_read("spec.backup.recipients") {
        found.invalid(
            "backup-recipients",
            "spec.backup.recipients",
            &recipients.place,
            "no recipient".into(),
            "each master's own key goes down with the master: without a recipient no backup could be read when all are gone",
            "write the public key of at least one person, as ~/.ssh/id_ed25519.pub has it",
        );
    }
    if recipients.value.len() > MOST_RECIPIENTS {
        found.invalid(
            "backup-recipients",
            "spec.backup.recipients",
            &recipients.place,
            format!("{} recipients", recipients.value.len()),
            "each of them can read every secret of the cluster",
            &format!("write at most {MOST_RECIPIENTS}"),
        );
    }
    let mut seen = BTreeMap::new();
    for recipient in &recipients.value {
        // Without the comment, which may differ.
        let key = recipient.value.0.split_whitespace().take(2).collect::<Vec<_>>().join(" ");
        if let Some(first) = seen.insert(key, recipient.place.clone()) {
            found.invalid(
                "backup-recipients",
                "spec.backup.recipients",
                &recipient.place,
                "the same key twice".into(),
                "you probably meant another key, as a spare in case one is lost",
                "write each key once",
            );
            found.see(&first, "first written here");
        }
    }
}
