//! The variables that are decided at each start of etcd: the memory lock and the interval of watch progress notifications.
//!
//! They have a file of their own, because etcd's version is known only before a start. etcd 3.6 refuses to start with both
//! names of one setting.

use super::step::Programs;
use super::version::series;
use crate::Places;
use quorate_base::file::{Owner, RenderedFile};

/// The name of the environment file.
pub const FILE: &str = "memory";
/// The memory that a full database has to leave for etcd's heap, the API server and the system.
const SPARE_BYTES: u64 = 4 << 30;

/// kubeadm's value. With etcd's 10 minutes, an API server's cache of a quiet resource stays at an old revision, and
/// clients that move to another server have to list that resource again.
const WATCH_PROGRESS: &str = "5s";

/// Returns the environment file. It is empty if etcd's version is unknown.
pub fn file(is_pageable: bool, quota_bytes: u64, programs: &Programs, places: &Places) -> RenderedFile {
    let has_room = programs.lockable_bytes.is_some_and(|bytes| bytes >= quota_bytes + SPARE_BYTES);
    let mut text = String::new();
    if let Some(series) = programs.own.as_deref().and_then(series) {
        let prefix = if series < (3, 6) { "ETCD_EXPERIMENTAL" } else { "ETCD" };
        text = format!("{prefix}_WATCH_PROGRESS_NOTIFY_INTERVAL={WATCH_PROGRESS}\n");
        // A compaction of an evicted database blocks etcd for seconds.
        if has_room && !is_pageable {
            text.push_str("QUORATE_LOCK_MEMORY=true\n");
        }
    }
    RenderedFile { path: places.run.join(FILE), mode: 0o644, owner: Owner::Root, content: text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_is_locked_where_it_fits() {
        let places = Places { run: "/run".into(), data: "/data".into() };
        for (is_pageable, version, gibibytes, expected) in [
            (false, "3.5.37", Some(12), "QUORATE_LOCK_MEMORY=true\n"),
            (false, "3.7.4", Some(12), "QUORATE_LOCK_MEMORY=true\n"),
            (false, "3.5.37", Some(11), ""),
            (false, "3.5.37", None, ""),
            (true, "3.5.37", Some(64), ""),
        ] {
            let lockable_bytes = gibibytes.map(|size: u64| size << 30);
            let programs = Programs { own: Some(version.into()), lockable_bytes, ..Programs::default() };
            let text = String::from_utf8(file(is_pageable, 8 << 30, &programs, &places).content.clone()).unwrap();
            assert_eq!(text.split_once('\n').unwrap().1, expected);
        }
    }

    #[test]
    fn watch_progress_is_set_by_the_variable_of_that_version() {
        let places = Places { run: "/run".into(), data: "/data".into() };
        let (old, new) =
            ("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s\n", "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL=5s\n");
        for (version, expected) in
            [(Some("3.4.23"), old), (Some("3.5.37"), old), (Some("3.6.0"), new), (Some("3.7.4"), new), (None, "")]
        {
            let programs = Programs { own: version.map(Into::into), ..Programs::default() };
            assert_eq!(file(true, 0, &programs, &places).content, expected.as_bytes());
        }
    }
}
