//! Observes this host's member and, where needed, the others. It writes only the record of how long a learner has made no
//! progress ([`super::change::watch`]).
//!
//! It may use the folders `change`, `client`, `cluster`, `local`, `marker`, `measure`, `plan`, `recovery`, `service`,
//! `task` and `upkeep`.

pub mod cluster;
pub mod paths;

use super::change::watch::{Record, Watched};
use super::local::boot::boot_s;
use super::local::{Vanished, highwater, programs, storage};
use super::marker::{Stamp, store};
use super::plan::replaced;
use super::service::material::{CA, CERTIFICATE, KEY, TlsCredentials};
use super::service::revoked;
use super::service::settings::RECORD;
use super::service::step::Programs;
use super::task::node::Node;
use super::{DataDirectory, Desired, Local, Observed, Places, Recent, measure};
use crate::upkeep::{daily, rest};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::untrusted::{Place, ReadError};
use quorate_base::{durable, sanitize};
use quorate_system::systemd::{UnitState, secrets};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Looks at everything that [`super::plan::plan`] needs.
pub async fn observe(desired: &Desired, paths: &Paths, unit: UnitState) -> Observed {
    let material = read_material(paths);
    let places = places(paths);
    let files =
        ["environment", super::service::memory::FILE, RECORD, KEY, CERTIFICATE, CA, revoked::FILE, replaced::NOTE]
            .map(|name| places.run.join(name));
    let data = data_directory(paths);
    // Reading the whole log costs a second on a large one: only a start that failed is worth it.
    let damage = matches!(unit, UnitState::Failed { .. }).then(|| storage::damage(paths, &data)).flatten();
    let disk_bytes = storage::size_bytes(paths);
    let record = quorate_base::untrusted::read_file(&places.run.join(RECORD), 1 << 20).unwrap_or_default();
    let mut seen = Observed {
        measured: measured(desired, paths),
        programs: programs_here(paths, &data, &unit),
        vanished: vanished(paths, &data, &unit),
        data,
        room: storage::room(paths),
        fragmented: BTreeSet::new(),
        serving: BTreeSet::new(),
        roomy: BTreeSet::new(),
        parted: BTreeSet::new(),
        largest_database: None,
        free_mib: storage::free_mib(paths).filter(|_| !storage::directory(paths).join("member").exists()),
        is_last_server: false,
        room_for_copy: crate::upkeep::cramped::room(paths),
        defragmented_ago: rest::ago(paths),
        disk_bytes,
        running_quota: super::service::settings::recorded_quota(&record, disk_bytes),
        database_bytes: storage::database_bytes(paths),
        damage,
        stamp: stamp(&places.data),
        held: store::read(paths),
        formers: store::read_formers(paths, &desired.cluster),
        unit,
        files: files.into_iter().map(|path| (path.clone(), durable::observe(&path))).collect(),
        local: Local::Silent { why: "not asked: this master has no usable certificate".into() },
        peers: BTreeMap::new(),
        view: None,
        denied: None,
        conditions: BTreeMap::new(),
        past: highwater::Seen::default(),
        versions: BTreeMap::new(),
        hashes: None,
        watched: Watched::default(),
        recovery: None,
        replaced: None,
        places,
        material,
    };
    if seen.data == DataDirectory::HasWal && matches!(seen.unit, UnitState::Inactive | UnitState::Failed { .. }) {
        seen.past = highwater::mark::look(paths);
    }
    if let Ok(material) = seen.material.clone() {
        let noted = daily::noted(&seen.places);
        cluster::look(desired, &mut seen, paths, &material, noted.as_ref()).await;
    }
    seen.watched.still = remember(desired, paths, &seen);
    seen
}

fn vanished(paths: &Paths, data: &DataDirectory, unit: &UnitState) -> Option<Vanished> {
    let no_log = matches!(data, DataDirectory::Absent | DataDirectory::Empty | DataDirectory::Foreign { .. });
    let no_database = matches!(storage::directory(paths).join("member/snap/db").try_exists(), Ok(false));
    if !no_log && !no_database {
        // The next loss needs a snapshot of its own.
        let _absent = std::fs::remove_file(paths.rescued());
        return None;
    }
    (*unit == UnitState::Active)
        .then(|| Vanished { snapshot: std::fs::read_to_string(paths.rescued()).ok().map(PathBuf::from) })
}

fn measured(desired: &Desired, paths: &Paths) -> Option<(measure::Measured, Recent)> {
    let noted = measure::take::noted(paths)?;
    let recent = if measure::counts(&noted, &desired.settings, paths.now()) { Recent::Yes } else { Recent::No };
    Some((noted, recent))
}

/// Asked only before a start: it takes a process, and reading a whole log takes a second on a large one.
fn programs_here(paths: &Paths, data: &DataDirectory, unit: &UnitState) -> Programs {
    if !matches!(unit, UnitState::Inactive | UnitState::Failed { .. }) {
        return Programs::default();
    }
    let mut seen =
        Programs { own: programs::own(paths), lockable_bytes: programs::lockable_bytes(paths), ..Programs::default() };
    seen.unread = programs::ran(paths).map(|ran| seen.ran = ran).err().map(|error| chain(&error));
    if *data == DataDirectory::HasWal && seen.minds_old_requests() {
        match storage::holds_old_requests(paths) {
            Ok(holds) => seen.old_requests = holds,
            Err(error) => seen.unread = Some(chain(&error)),
        }
    }
    seen
}

/// Takes this look into the record. A reader without the right to write only reads it.
fn remember(desired: &Desired, paths: &Paths, seen: &Observed) -> BTreeMap<u64, Duration> {
    let place = paths.run().join("etcd-watch.json");
    let before: Record =
        std::fs::read(&place).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
    let now_s = boot_s();
    let after = before.clone().after(desired, seen.view.as_ref(), &seen.watched.applied, now_s);
    if after != before {
        let text = serde_json::to_vec(&after).unwrap_or_default();
        let _ignored = durable::replace(&place, &text, 0o644, None);
    }
    after.still(now_s)
}

/// Returns the paths that rendered files name.
pub fn places(paths: &Paths) -> Places {
    Places { run: paths.etcd_run(), data: storage::directory(paths) }
}

/// Returns the node's key material, or why it cannot be used.
pub fn read_material(paths: &Paths) -> Result<TlsCredentials, String> {
    let read = |name: &str| {
        let path = paths.node_pki().join(name);
        std::fs::read(&path).map_err(|error| format!("cannot read '{}': {error}", path.display()))
    };
    let key = secrets::opened(paths, KEY, read(KEY)?.into()).map_err(|error| chain(&error))?;
    let material = TlsCredentials::new(key.to_vec(), read(CERTIFICATE)?, read(CA)?);
    material.client().map_err(|error| error.to_string())?;
    Ok(material)
}

/// Returns what is in the etcd data directory, if its storage is proven to be writable and to last. The user of etcd
/// may put anything there.
pub fn data_directory(paths: &Paths) -> DataDirectory {
    let data = storage::directory(paths);
    let unknown = |error: ReadError| DataDirectory::Unknown { why: chain(&error) };
    if let Err(why) = storage::proven(paths) {
        return DataDirectory::Unknown { why };
    }
    let data = match Place::open(&data) {
        Ok(data) => data,
        Err(ReadError::Absent(_)) => return DataDirectory::Absent,
        Err(error) => return unknown(error),
    };
    let names = |place: &str| match data.below(place).and_then(|place| place.list(MOST_ENTRIES)) {
        Ok(found) => Ok(Some(found.into_iter().map(|found| found.name).collect::<Vec<_>>())),
        Err(ReadError::Absent(_)) => Ok(None),
        Err(error) => Err(error),
    };
    let all = (|| Ok((names("member")?, names("member/wal")?, names("member/snap")?)))();
    let (member, logs, snapshots) = match all {
        Ok((Some(member), logs, snapshots)) => (member, logs.unwrap_or_default(), snapshots.unwrap_or_default()),
        Ok((None, ..)) => return DataDirectory::Empty,
        Err(error) => return unknown(error),
    };
    let ends = |names: &[PathBuf], end: &str| names.iter().any(|name| name.extension().is_some_and(|it| it == end));
    if ends(&logs, "wal") {
        return DataDirectory::HasWal;
    }
    // etcd creates these two before its first log: a start that ended between is no member yet.
    let strange =
        member.iter().map(|name| sanitize::path(name)).find(|name| !["snap", "wal.tmp"].contains(&name.as_str()));
    match strange {
        Some(name) => DataDirectory::Foreign { found: format!("member/{name}") },
        None if ends(&snapshots, "snap") => DataDirectory::Foreign { found: "member/snap".into() },
        None => DataDirectory::Empty,
    }
}

/// More than etcd ever has in one directory of its data.
const MOST_ENTRIES: usize = 10_000;

fn stamp(data: &Path) -> Option<Stamp> {
    let found = std::fs::metadata(data).ok()?;
    Some(Stamp { device: found.dev(), inode: found.ino(), modified_s: found.mtime(), modified_ns: found.mtime_nsec() })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_link_that_etcd_puts_into_its_data_is_neither_followed_nor_taken_for_nothing() {
        // Not in /tmp: storage in memory is refused before anything is looked at.
        let root = tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap();
        let paths = Paths::below(root.path());
        let at = |name: &str| paths.etcd_data().join(name);
        assert_eq!(data_directory(&paths), DataDirectory::Absent);
        fs::create_dir_all(paths.etcd_data()).unwrap();
        assert_eq!(data_directory(&paths), DataDirectory::Empty);
        fs::create_dir_all(at("real/wal")).unwrap();
        fs::write(at("real/wal/0.wal"), "").unwrap();
        for (link, target) in [("member", "real"), ("member", "nowhere"), ("member", "/")] {
            symlink(target, at(link)).unwrap();
            let seen = data_directory(&paths);
            assert!(matches!(&seen, DataDirectory::Unknown { why } if why.contains("symbolic link")), "{seen:?}");
            fs::remove_file(at(link)).unwrap();
        }
        fs::create_dir_all(at("member/snap")).unwrap();
        assert_eq!(data_directory(&paths), DataDirectory::Empty);
        symlink(at("real/wal"), at("member/wal")).unwrap();
        assert!(matches!(data_directory(&paths), DataDirectory::Unknown { .. }));
        fs::remove_file(at("member/wal")).unwrap();
        fs::rename(at("real/wal"), at("member/wal")).unwrap();
        assert_eq!(data_directory(&paths), DataDirectory::HasWal);
    }
}

#[cfg(test)]
mod unread {
    use super::*;
    use std::fs;

    #[test]
    fn an_unreadable_log_version_or_secret_is_not_taken_for_absent() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let unread = || programs_here(&paths, &DataDirectory::HasWal, &UnitState::Inactive).unread;
        quorate_base::durable::directory(paths.etcd().parent().unwrap(), 0o755).unwrap();
        quorate_base::durable::replace(&paths.etcd(), b"#!/bin/sh\necho etcd Version: 3.7.0\n", 0o755, None).unwrap();
        fs::create_dir_all(paths.etcd_data().join("member/wal")).unwrap();
        assert_eq!(unread(), None);
        for file in [paths.markers().join("version"), paths.etcd_data().join("member/wal/0-0.wal")] {
            fs::create_dir_all(&file).unwrap();
            assert!(unread().unwrap().contains(file.to_str().unwrap()), "{:?}", unread());
        }
        std::os::unix::fs::symlink("reached.key", paths.markers().join("reached.key")).unwrap();
        assert!(crate::local::highwater::mark::secret(&paths).is_err());
    }
}
