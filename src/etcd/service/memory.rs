//! Decides whether a member locks its database in memory. A compaction of an evicted database blocks etcd for seconds.
//!
//! The variable has a file of its own, because its name depends on etcd's version, which is known only before a start.

use super::step::Programs;
use super::version::series;
use crate::etcd::Places;
use crate::file::{Owner, RenderedFile};

/// The name of the environment file.
pub const FILE: &str = "memory";
/// The memory that a full database has to leave for etcd's heap, the API server and the system.
const SPARE_BYTES: u64 = 4 << 30;

/// Returns the environment file. It is empty unless the database is locked.
pub fn file(is_pageable: bool, quota_bytes: u64, programs: &Programs, places: &Places) -> RenderedFile {
    let has_room = programs.lockable_bytes.is_some_and(|bytes| bytes >= quota_bytes + SPARE_BYTES);
    let text = match programs.own.as_deref().and_then(series).filter(|_| has_room && !is_pageable) {
        Some((3, 5)) => "ETCD_EXPERIMENTAL_MEMORY_MLOCK=true\n",
        Some((3, 6..)) => "ETCD_MEMORY_MLOCK=true\n",
        _ => "",
    };
    RenderedFile { path: places.run.join(FILE), mode: 0o644, owner: Owner::Root, content: text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_is_locked_where_it_fits_by_the_variable_of_that_version() {
        let places = Places { run: "/run".into(), data: "/data".into() };
        for (is_pageable, version, gibibytes, expected) in [
            (false, "3.5.37", Some(12), "ETCD_EXPERIMENTAL_MEMORY_MLOCK=true\n"),
            (false, "3.7.4", Some(12), "ETCD_MEMORY_MLOCK=true\n"),
            (false, "3.4.23", Some(12), ""),
            (false, "3.5.37", Some(11), ""),
            (false, "3.5.37", None, ""),
            (true, "3.5.37", Some(64), ""),
        ] {
            let lockable_bytes = gibibytes.map(|size: u64| size << 30);
            let programs = Programs { own: Some(version.into()), lockable_bytes, ..Programs::default() };
            assert_eq!(file(is_pageable, 8 << 30, &programs, &places).content, expected.as_bytes());
        }
    }
}
