//! The files in which this master notes what became of an etcd cluster. A durable note is an empty file beside the
//! marker, and its name says everything.

use crate::cluster::Edition;
use crate::local::boot::boot_s;
use quorate_base::durable::{self, DurableError};
use quorate_base::ident::{Digest, Generation};
use quorate_base::paths::Paths;
use quorate_model::protocol::ATTENDED_FOR;
use std::path::PathBuf;

fn add(paths: &Paths, name: &str) -> Result<(), DurableError> {
    durable::directory(&paths.markers(), 0o700)?;
    durable::replace(&paths.markers().join(name), b"", 0o600, None)
}

/// Returns the notes that `cluster` was replaced, each with the manifest of its successor.
fn replacements(paths: &Paths, cluster: u64) -> impl Iterator<Item = (PathBuf, Edition)> {
    std::fs::read_dir(paths.markers()).into_iter().flatten().flatten().filter_map(move |entry| {
        let name = entry.file_name().into_string().ok()?;
        let (generation, date) = name.strip_prefix(&format!("replaced-{cluster:016x}-"))?.split_once('-')?;
        Some((
            entry.path(),
            Edition { issued_at: date.parse().ok()?, generation: Generation(generation.parse().ok()?) },
        ))
    })
}

pub(super) fn replaced(paths: &Paths, cluster: u64) -> Option<Edition> {
    replacements(paths, cluster).map(|(_, edition)| edition).max()
}

pub(super) fn set_replaced(paths: &Paths, cluster: u64, by: Option<Edition>) -> Result<(), DurableError> {
    if let Some(Edition { issued_at, generation }) = by {
        return add(paths, &format!("replaced-{cluster:016x}-{generation}-{issued_at}"));
    }
    for (path, _) in replacements(paths, cluster) {
        std::fs::remove_file(&path).map_err(durable::failed("remove", &path))?;
    }
    durable::sync_directory(&paths.markers())
}

pub(super) fn is_fenced(paths: &Paths, order: Digest) -> bool {
    paths.markers().join(format!("fenced-{order}")).exists()
}

/// Notes that the fence of `order` is committed, and that the operator's command runs now.
pub(super) fn attend(paths: &Paths, order: Digest) -> Result<(), DurableError> {
    if !is_fenced(paths, order) {
        add(paths, &format!("fenced-{order}"))?;
    }
    let until = boot_s() + ATTENDED_FOR.as_secs();
    durable::replace(&paths.attended(), format!("{order} {until}").as_bytes(), 0o644, None)
}

pub(super) fn is_attended(paths: &Paths, order: Digest) -> bool {
    let text = std::fs::read_to_string(paths.attended()).unwrap_or_default();
    text.strip_prefix(&format!("{order} "))
        .and_then(|until| until.parse().ok())
        .is_some_and(|until: u64| boot_s() < until)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_is_remembered_for_its_cluster_until_it_is_forgotten() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let edition = |date: &str, number| Edition { issued_at: date.parse().unwrap(), generation: Generation(number) };
        let (first, later) = (edition("2026-11-23T00:00:00.125Z", 9), edition("2026-11-24T00:00:00Z", 3));
        [later, first].into_iter().for_each(|by| set_replaced(&paths, 7, Some(by)).unwrap());
        set_replaced(&paths, 8, Some(first)).unwrap();
        assert_eq!(replaced(&paths, 7), Some(later));
        set_replaced(&paths, 7, None).unwrap();
        assert_eq!((replaced(&paths, 7), replaced(&paths, 8)), (None, Some(first)));
    }

    #[test]
    fn attendance_is_for_one_order_and_ends_while_its_fence_stays() {
        let root = tempfile::tempdir().unwrap();
        let (paths, order) = (Paths::below(root.path()), Digest::of(b"order"));
        std::fs::create_dir_all(paths.run()).unwrap();
        attend(&paths, order).unwrap();
        assert!(is_attended(&paths, order) && !is_attended(&paths, Digest::of(b"another")));
        std::fs::write(paths.attended(), format!("{order} {}", boot_s())).unwrap();
        assert!(!is_attended(&paths, order) && is_fenced(&paths, order));
    }
}
