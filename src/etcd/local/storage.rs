//! The disk under etcd's data: whether it is the one that belongs there, whether it has room, and whether a log that
//! etcd does not start from can be read at all.
//!
//! An unmounted data partition looks like an empty directory. Three things tell it from a wiped one: storage that is
//! read-only, storage in memory, and a note of where in its file system the directory lay when this master became a
//! member: a partition of its own has it at `/`, the directory below the mount point does not. (The mount point itself
//! would not do: the sandbox of a unit has other mounts than a shell, with the same files.)

use super::wal::damage::{Damage, Examiner, Place};
use super::wal::requests::Requests;
use super::wal::{MOST_SEGMENT_BYTES, MOST_SEGMENTS};
use crate::DataDirectory;
use crate::capacity::ROOM_MIB;
use nix::sys::statfs::{self, FsType};
use nix::sys::statvfs::{self, FsFlags, Statvfs};
use quorate_base::durable::DurableError;
use quorate_base::paths::Paths;
use quorate_base::{durable, untrusted};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// The note that is made when this master becomes a member.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Note {
    /// The path of the data directory from the root of its file system.
    path_in_file_system: PathBuf,
}

/// Returns the data directory of this master. Existing data decides, and /var/lib/etcd comes first: an earlier release
/// knows no other, so after a rollback the current member is there.
pub fn directory(paths: &Paths) -> PathBuf {
    let (shared, own) = (paths.etcd_data(), paths.own_etcd_data());
    let chosen = own.join("member").exists() || paths.own_etcd_data_chosen().exists();
    if chosen && !shared.join("member").exists() { own } else { shared }
}

/// Notes where in its file system the data directory lies, for [`proven`] to compare later.
///
/// # Errors
/// The note cannot be written.
pub fn note(paths: &Paths) -> Result<(), DurableError> {
    let Ok(path_in_file_system) = path_in_file_system(&directory(paths)) else { return Ok(()) };
    durable::directory(&paths.markers(), 0o700)?;
    let text = serde_json::to_vec(&Note { path_in_file_system }).unwrap_or_default();
    durable::replace(&place_of_note(paths), &text, 0o600, None)
}

/// Judges whether the storage under the data directory is writable, lasts, and is the one that was noted.
///
/// # Errors
/// What is not proven, in words.
pub fn proven(paths: &Paths) -> Result<(), String> {
    let data = directory(paths);
    let existing = existing(&data);
    let unknown = |errno: nix::Error| format!("cannot examine the storage of '{}': {errno}", data.display());
    if volume(existing).map_err(unknown)?.flags().contains(FsFlags::ST_RDONLY) {
        return Err(format!("'{}' lies on read-only storage; is the data partition mounted?", data.display()));
    }
    let kind: FsType = statfs::statfs(existing).map_err(unknown)?.filesystem_type();
    if [statfs::TMPFS_MAGIC, RAMFS_MAGIC].contains(&kind) {
        return Err(format!("'{}' lies in memory; is the data partition mounted?", data.display()));
    }
    let noted = match fs::read(place_of_note(paths)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(format!("cannot read '{}': {error}", place_of_note(paths).display())),
    };
    let Ok(Note { path_in_file_system: noted }) = quorate_base::record::read(&noted) else {
        return Err(format!("'{}', which records the data's location, is damaged", place_of_note(paths).display()));
    };
    let found = path_in_file_system(&data).map_err(|error| format!("cannot read the mount points: {error}"))?;
    if found == noted {
        return Ok(());
    }
    Err(format!(
        "'{}' was '{}' of its file system and is '{}' of another one now; is the data partition mounted? If the data was \
         moved on purpose, remove '{}'",
        data.display(),
        noted.display(),
        found.display(),
        place_of_note(paths).display()
    ))
}

/// Judges whether a new member has [`ROOM_MIB`] to begin with.
///
/// # Errors
/// How little there is, or that it is unknown.
pub fn room(paths: &Paths) -> Result<(), String> {
    let data = directory(paths);
    let free_mib = free(&data).map_err(|errno| format!("cannot examine '{}': {errno}", data.display()))?;
    if free_mib >= ROOM_MIB {
        return Ok(());
    }
    Err(format!("'{}' has {free_mib} MiB free, and a new member needs {ROOM_MIB}", data.display()))
}

/// Returns what is free where the data lies, or will lie, in mebibytes; none when it is unknown.
pub fn free_mib(paths: &Paths) -> Option<u64> {
    free(&directory(paths)).ok()
}

fn free(data: &Path) -> Result<u64, nix::Error> {
    let volume = volume(existing(data))?;
    Ok(volume.blocks_available() * volume.fragment_size() / (1 << 20))
}

/// Returns the size of the file system that holds the data, or will; none when it is unknown.
pub fn size_bytes(paths: &Paths) -> Option<u64> {
    let volume = volume(existing(&directory(paths))).ok()?;
    Some(volume.blocks() * volume.fragment_size())
}

/// Returns the size of the database file, if there is one.
pub fn database_bytes(paths: &Paths) -> Option<u64> {
    Some(fs::symlink_metadata(directory(paths).join("member/snap/db")).ok()?.len())
}

/// Returns the first place of the log that cannot be read. What cannot be examined is not called damaged.
pub fn damage(paths: &Paths, data: &DataDirectory) -> Option<Damage> {
    if *data != DataDirectory::HasWal {
        return None;
    }
    // The user of etcd may put anything there.
    let log = untrusted::Place::open(&directory(paths)).ok()?.below("member/wal").ok()?;
    let segments = segments(&log).ok()?;
    let mut examiner = Examiner::default();
    for (at, name) in segments.iter().enumerate() {
        let place = if at + 1 == segments.len() { Place::Last } else { Place::Inner };
        if let Err(damage) = examiner.segment(name, &log.read(name, MOST_SEGMENT_BYTES).ok()?, place) {
            return Some(damage);
        }
    }
    None
}

/// Returns whether the log holds requests that etcd 3.7 cannot read.
///
/// # Errors
/// The log cannot be read.
pub fn holds_old_requests(paths: &Paths) -> Result<bool, untrusted::ReadError> {
    let log = untrusted::Place::open(&directory(paths))?.below("member/wal")?;
    let mut requests = Requests::default();
    for name in segments(&log)? {
        requests.segment(&log.read(&name, MOST_SEGMENT_BYTES)?);
    }
    Ok(requests.are_left())
}

/// Returns the segments of a log, oldest first.
fn segments(log: &untrusted::Place) -> Result<Vec<String>, untrusted::ReadError> {
    let names = log.list(MOST_SEGMENTS)?.into_iter().map(|found| found.name.to_string_lossy().into_owned());
    Ok(names.filter(|name| name.ends_with(".wal")).collect())
}

/// Returns where `path` lies, or would lie once it is created, from the root of its file system.
fn path_in_file_system(path: &Path) -> io::Result<PathBuf> {
    let existing = existing(path);
    let missing = path.strip_prefix(existing).unwrap_or(Path::new(""));
    // An empty path appended would leave a slash at the end, which compares equal but reads badly.
    let path: PathBuf = existing.canonicalize()?.components().chain(missing.components()).collect();
    // Mounts belong to a thread, not to its process.
    locate(&path, &fs::read_to_string("/proc/thread-self/mountinfo")?)
        .ok_or_else(|| io::Error::from(ErrorKind::NotFound))
}

/// By proc_pid_mountinfo(5): the fourth field is the mounted directory in its file system, the fifth where it is
/// mounted. Of two mounts on one place the later one is seen.
fn locate(path: &Path, mountinfo: &str) -> Option<PathBuf> {
    let mounts = mountinfo.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(3);
        Some((unescaped(fields.next()?), unescaped(fields.next()?)))
    });
    let (root, point) =
        mounts.filter(|(_, point)| path.starts_with(point)).max_by_key(|(_, point)| point.components().count())?;
    Some(root.join(path.strip_prefix(point).ok()?))
}

/// Returns whether the file system below `path` refuses all writes. A read-only bind mount of a sandbox does not count.
pub fn is_read_only(path: &Path) -> bool {
    let found = existing(path).canonicalize().ok().zip(fs::read_to_string("/proc/thread-self/mountinfo").ok());
    found.is_some_and(|(path, mountinfo)| refuses_writes(&path, &mountinfo))
}

/// Reads the last field, which has the superblock's options. After an error, ext4 of Linux 6.15 stays `rw` and adds `emergency_ro`.
fn refuses_writes(path: &Path, mountinfo: &str) -> bool {
    let mounts =
        mountinfo.lines().filter_map(|line| Some((unescaped(line.split(' ').nth(4)?), line.rsplit(' ').next()?)));
    let own = mounts.filter(|(point, _)| path.starts_with(point)).max_by_key(|(point, _)| point.components().count());
    own.is_some_and(|(_, options)| options.split(',').any(|it| ["ro", "emergency_ro", "shutdown"].contains(&it)))
}

/// Returns a path of mountinfo as it is: the kernel writes blank, tab, line break and backslash as a backslash and
/// three octal digits (`mangle_path` of fs/seq_file.c).
pub fn unescaped(field: &str) -> PathBuf {
    let (mut bytes, mut rest) = (Vec::with_capacity(field.len()), field.as_bytes());
    while let Some((first, more)) = rest.split_first() {
        let octal = more.get(..3).filter(|_| *first == b'\\').and_then(|digits| str::from_utf8(digits).ok());
        let byte = octal.and_then(|digits| u8::from_str_radix(digits, 8).ok());
        bytes.push(byte.unwrap_or(*first));
        rest = if byte.is_some() { &more[3..] } else { more };
    }
    PathBuf::from(OsString::from_vec(bytes))
}

pub(super) fn place_of_note(paths: &Paths) -> PathBuf {
    paths.markers().join("storage.json")
}

/// Returns the nearest place above `path` that is there, or `path` itself.
pub fn existing(path: &Path) -> &Path {
    path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/"))
}

fn volume(path: &Path) -> Result<Statvfs, nix::Error> {
    statvfs::statvfs(path)
}

/// linux/magic.h; nix names only tmpfs.
const RAMFS_MAGIC: FsType = FsType(0x8584_58f6);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_lies_where_its_mount_says_whatever_the_sandbox_binds() {
        let shell = "1 0 8:1 / / rw - ext4 /dev/a rw\n2 1 8:2 / /var rw - ext4 /dev/b rw";
        let unit = "2 1 8:2 / /var ro - ext4 /dev/b rw\n3 2 8:2 /lib/etcd /var/lib/etcd rw - ext4 /dev/b rw";
        let partition = "2 1 8:2 / /var rw - ext4 /dev/b rw\n3 2 8:3 / /var/lib/etcd rw - ext4 /dev/c rw";
        let data = Path::new("/var/lib/etcd");
        assert_eq!(locate(data, shell).unwrap(), Path::new("/lib/etcd"));
        assert_eq!(locate(data, unit).unwrap(), Path::new("/lib/etcd"));
        assert_eq!(locate(data, partition).unwrap(), Path::new("/"));
        assert_eq!(locate(data, ""), None);
    }

    #[test]
    fn a_file_system_is_read_only_by_its_superblock() {
        for (mount, superblock, expected) in [
            ("rw", "rw,errors=remount-ro", false),
            ("ro", "rw", false),
            ("rw", "ro,errors=remount-ro", true),
            ("rw", "rw,errors=remount-ro,emergency_ro", true),
        ] {
            let mounts = format!("1 0 8:1 / / ro - erofs /dev/a ro\n2 1 8:2 / /var {mount} - ext4 /dev/b {superblock}");
            assert_eq!(refuses_writes(Path::new("/var/lib/etcd"), &mounts), expected, "{mounts}");
        }
    }

    #[test]
    fn a_mount_point_with_blanks_tabs_and_backslashes_is_read_as_the_kernel_escapes_it() {
        for (escaped, path) in [
            ("/a\\040b", "/a b"),
            ("/a\\011b\\012c", "/a\tb\nc"),
            ("/a\\134040", "/a\\040"),
            ("/a\\9", "/a\\9"),
            ("/ä#", "/ä#"),
        ] {
            assert_eq!(unescaped(escaped), Path::new(path), "{escaped}");
        }
        let odd = "2 1 8:2 / /my\\134disk\\040one rw - ext4 /dev/b rw";
        assert_eq!(locate(Path::new("/my\\disk one/etcd"), odd).unwrap(), Path::new("/etcd"));
    }

    #[test]
    fn data_that_lay_on_a_partition_of_its_own_is_not_looked_for_elsewhere() {
        // Not in /tmp, which may be in memory.
        let place = tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap();
        let paths = Paths::below(place.path());
        assert_eq!(proven(&paths), Ok(()), "a host that was never a member has nothing to compare");
        note(&paths).unwrap();
        assert_eq!(proven(&paths), Ok(()));
        fs::create_dir_all(paths.etcd_data()).unwrap();
        assert_eq!(proven(&paths), Ok(()), "it was noted before there was one");
        let elsewhere = Note { path_in_file_system: "/".into() };
        fs::write(place_of_note(&paths), serde_json::to_vec(&elsewhere).unwrap()).unwrap();
        assert!(proven(&paths).unwrap_err().contains("of another one now"));
        fs::write(place_of_note(&paths), "{").unwrap();
        assert!(proven(&paths).is_err(), "a note that cannot be read proves nothing");
    }
}
