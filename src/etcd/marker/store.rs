//! The marker on disk, and the note of who may form the cluster: small files, each replaced as a whole and synced
//! before anything builds on it.
//!
//! They lie under `Paths::markers`, outside the etcd data directory, so that wiping the data does not wipe the
//! memory of it.

use super::formers::{InitialMembers, Masters};
use super::{Marker, MarkerState};
use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::ident::ClusterId;
use quorate_base::paths::Paths;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Returns where the marker lies.
pub fn path(paths: &Paths) -> PathBuf {
    paths.markers().join(quorate_model::manifest::succession::MARKER)
}

/// Reads the marker. A file that cannot be read or understood is unknown, not nothing.
pub fn read(paths: &Paths) -> MarkerState {
    let path = path(paths);
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return MarkerState::Nothing,
        Err(error) => return MarkerState::Unknown { why: format!("cannot read '{}': {error}", path.display()) },
    };
    match quorate_base::record::read(&bytes) {
        Ok(marker) => MarkerState::Marker(marker),
        Err(error) => MarkerState::Unknown { why: format!("'{}' is not a marker: {error}", path.display()) },
    }
}

/// Makes `marker` durable.
///
/// # Errors
/// Names the file; the old marker is still in place.
pub fn write(paths: &Paths, marker: &Marker) -> Result<(), DurableError> {
    durable::directory(&paths.markers(), 0o700)?;
    // Strings and integers always serialise; if they did not, the empty file would read back as unknown and stop
    // everything.
    let mut text = serde_json::to_vec_pretty(marker).unwrap_or_default();
    text.push(b'\n');
    durable::replace(&path(paths), &text, 0o600, None)
}

/// The note of who may form the cluster, as a file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Note {
    cluster: ClusterId,
    masters: Masters,
}

fn formers_path(paths: &Paths) -> PathBuf {
    paths.markers().join("formers.json")
}

/// Reads the note about `cluster`. One that cannot be read, or is about another cluster, is unknown and not absent.
pub fn read_formers(paths: &Paths, cluster: &ClusterId) -> InitialMembers {
    let path = formers_path(paths);
    let unknown = |error: String| InitialMembers::Unknown { why: format!("'{}': {error}", path.display()) };
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return InitialMembers::NotSeen,
        Err(error) => return unknown(format!("it cannot be read: {error}")),
    };
    match quorate_base::record::read::<Note>(&bytes) {
        Ok(note) if note.cluster == *cluster => InitialMembers::Of { masters: note.masters },
        Ok(note) => unknown(format!("it is about cluster {}", note.cluster)),
        Err(error) => unknown(format!("it is damaged: {error}")),
    }
}

/// Makes the note durable.
///
/// # Errors
/// Names the file; nothing is noted then.
pub fn note_formers(paths: &Paths, cluster: &ClusterId, masters: &Masters) -> Result<(), DurableError> {
    durable::directory(&paths.markers(), 0o700)?;
    let note = Note { cluster: cluster.clone(), masters: masters.clone() };
    let mut text = serde_json::to_vec_pretty(&note).unwrap_or_default();
    text.push(b'\n');
    durable::replace(&formers_path(paths), &text, 0o600, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_reads_back_and_a_damaged_one_is_unknown() {
        let place = tempfile::tempdir().unwrap();
        let paths = Paths::below(place.path());
        assert_eq!(read(&paths), MarkerState::Nothing);
        let cluster = "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap();
        let marker = Marker::Formed { cluster, etcd: u64::MAX, member: 3 };
        write(&paths, &marker).unwrap();
        assert_eq!(read(&paths), MarkerState::Marker(marker));
        let written = std::fs::read_to_string(path(&paths)).unwrap();
        std::fs::write(path(&paths), written.replace('{', r#"{"later": 1,"#)).unwrap();
        assert!(matches!(read(&paths), MarkerState::Marker(_)), "an unknown field is ignored");
        std::fs::write(path(&paths), written.replace('{', r#"{"formatVersion": 2,"#)).unwrap();
        assert!(matches!(read(&paths), MarkerState::Unknown { why } if why.contains("newer version")));
        std::fs::write(path(&paths), "{").unwrap();
        assert!(matches!(read(&paths), MarkerState::Unknown { .. }));
        std::fs::write(path(&paths), "").unwrap();
        assert!(matches!(read(&paths), MarkerState::Unknown { .. }), "a torn write is not an absent marker");
    }

    #[test]
    fn the_note_reads_back_and_a_damaged_or_foreign_one_is_not_absent() {
        let masters = || Masters::from([("m1".parse().unwrap(), "10.0.0.1".parse().unwrap())]);
        let place = tempfile::tempdir().unwrap();
        let paths = Paths::below(place.path());
        let cluster: ClusterId = "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap();
        assert_eq!(read_formers(&paths, &cluster), InitialMembers::NotSeen);
        note_formers(&paths, &cluster, &masters()).unwrap();
        assert_eq!(read_formers(&paths, &cluster), InitialMembers::Of { masters: masters() });
        let other = "00000000-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap();
        assert!(matches!(read_formers(&paths, &other), InitialMembers::Unknown { .. }));
        std::fs::write(formers_path(&paths), "{").unwrap();
        assert!(matches!(read_formers(&paths, &cluster), InitialMembers::Unknown { .. }));
    }
}
