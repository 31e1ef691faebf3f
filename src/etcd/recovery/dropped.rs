//! A backup that was dropped beside the manifest: whether it is the one that the directive names, and if not, what it
//! is.

use jiff::Timestamp;
use quorate_base::ident::{ClusterId, Digest, NodeName};
use quorate_model::manifest::DroppedBackup;
use serde::Deserialize;

/// The dropped file: etcd's snapshot as 'quorate backup decrypt' writes it.
pub const DATABASE: &str = "backup.db";
/// The file beside it that says what it is; nothing depends on it but the words of a refusal.
pub const LABEL: &str = "backup.json";

/// The content of [`LABEL`], as far as a refusal needs it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Label {
    /// The cluster that it is of.
    pub cluster: ClusterId,
    /// The time at which it was taken.
    pub taken_at: Timestamp,
    /// The master that took it.
    pub by: NodeName,
    /// SHA-256 of the decrypted backup.
    pub snapshot: Digest,
}

/// Returns whether the dropped file with the SHA-256 `digest` is the one that is named.
///
/// # Errors
/// What it is instead, to be read after its path.
pub fn judge(named: &DroppedBackup, cluster: &ClusterId, digest: Digest, label: Option<&Label>) -> Result<(), String> {
    if digest == named.digest {
        return Ok(());
    }
    let wanted = format!("the manifest names the one with SHA-256 {}", named.digest);
    let Some(label) = label else {
        return Err(format!(
            "has the SHA-256 {digest}, and {wanted}; drop that one, or sign the recovery with this digest"
        ));
    };
    let Label { cluster: whose, taken_at, by, snapshot } = label;
    if whose != cluster {
        return Err(format!(
            "is a backup of cluster {whose}, and this is cluster {cluster}: fetch one of this cluster"
        ));
    }
    if *snapshot != digest {
        return Err(format!(
            "is damaged: its '{LABEL}' says SHA-256 {snapshot}, and it has {digest}; copy it again and compare with 'sha256sum'"
        ));
    }
    let taken = format!("was taken by {by} at {taken_at}");
    Err(match named.taken_at {
        Some(at) if *taken_at < at => {
            format!(
                "{taken}, and is older than the one that the manifest names, of {at}: drop that one ({})",
                named.digest
            )
        }
        _ => format!("{taken}, and {wanted}: drop that one, or sign the recovery with 'sha256: {digest}'"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: &str = "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10";

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn a_dropped_backup_is_taken_by_its_digest_alone_and_any_other_is_called_what_it_is() {
        let (named, other) = (Digest::of(b"named"), Digest::of(b"other"));
        let order = |taken_at| DroppedBackup { digest: named, taken_at };
        let label = |cluster: &str, snapshot| Label {
            cluster: cluster.parse().unwrap(),
            taken_at: at("2026-11-22T20:00:00Z"),
            by: "m2".parse().unwrap(),
            snapshot,
        };
        let foreign = "4f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10";
        let newer = Some(at("2026-11-22T21:00:00Z"));
        let rows = [
            ("the one that is named", None, named, None, None),
            ("whatever its label says", None, named, Some(label(foreign, other)), None),
            ("no label", None, other, None, Some("sign the recovery with this digest")),
            ("another cluster's", None, other, Some(label(foreign, other)), Some("a backup of cluster 4f0c")),
            ("another cluster's, damaged", None, other, Some(label(foreign, named)), Some("a backup of cluster 4f0c")),
            ("a flipped bit", newer, other, Some(label(OURS, named)), Some("is damaged")),
            ("older", newer, other, Some(label(OURS, other)), Some("is older than the one that the manifest names")),
            (
                "another",
                None,
                other,
                Some(label(OURS, other)),
                Some("was taken by m2 at 2026-11-22T20:00:00Z, and the"),
            ),
            ("newer", Some(at("2026-11-22T19:00:00Z")), other, Some(label(OURS, other)), Some("was taken by m2")),
        ];
        for (name, taken_at, digest, label, expected) in rows {
            let judged = judge(&order(taken_at), &OURS.parse().unwrap(), digest, label.as_ref());
            match (judged, expected) {
                (Ok(()), None) => {}
                (Err(why), Some(part)) => assert!(why.contains(part), "{name}: {why}"),
                (judged, expected) => panic!("{name}: {judged:?}, not {expected:?}"),
            }
        }
    }
}
