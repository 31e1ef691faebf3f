//! The file systems that quorate and etcd write to: how much room they have, and what takes it once they are full.
//!
//! A full disk is looked through within bounds, on that one file system and through no link. What is counted is handed
//! to [`room::largest`], which decides what to name.

use crate::status::room::{self, Counted, Room, room};
use crate::status::{FaultKind, Usage, Volume};
use nix::dir::Dir;
use nix::fcntl::{AtFlags, OFlag};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat};
use nix::sys::statvfs::statvfs;
use quorate_base::paths::Paths;
use quorate_base::sanitize;
use quorate_etcd::local::storage;
use std::collections::{HashSet, VecDeque};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The bounds of a look through a full file system.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Files and directories.
    pub entries: usize,
    /// Time.
    pub within: Duration,
}

impl Bounds {
    /// The bounds of a run of reconcile on a host whose disk is full: every run has to look.
    pub const OF_A_RUN: Bounds = Bounds { entries: 200_000, within: Duration::from_secs(1) };
}

/// Directories this far below the mount point count each by itself; what lies deeper counts for them.
const MOST_DEPTH: usize = 4;
/// Of a stat(2) block, in bytes.
const BLOCK_BYTES: u64 = 512;

/// Returns the file systems below what quorate and etcd write, each once; one that cannot be asked is left out. With
/// `bounds`, a full one is looked through.
#[expect(clippy::disallowed_methods, reason = "a driver: the bound of its work is a time")]
pub fn storage(paths: &Paths, bounds: Option<Bounds>) -> Vec<Volume> {
    let mut seen = HashSet::new();
    let until = bounds.map(|bounds| (bounds.entries, Instant::now() + bounds.within));
    let volume = |path: PathBuf| {
        let there = path.ancestors().find(|path| path.exists())?;
        let device = fs::metadata(there).ok()?.dev();
        let linked = path == storage::directory(paths) && path.is_symlink();
        if !seen.insert(device) && !linked {
            return None;
        }
        let mut volume = measured(&path, there)?;
        volume.fault = volume.fault.or(linked.then_some(FaultKind::Link));
        let mount = mount_point(there, device);
        volume.mount = Some(sanitize::path(&mount));
        if let Some((entries, until)) = until.filter(|_| room(&volume) == Room::Full) {
            volume.usage = usage(&mount, entries, until, room::out_of_files(&volume));
        }
        Some(volume)
    };
    [paths.state(), storage::directory(paths), paths.run()].into_iter().filter_map(volume).collect()
}

/// The file systems as a run sees them, look after look.
#[derive(Debug, Default)]
pub struct Looks {
    last: Vec<Volume>,
}

impl Looks {
    /// Returns the file systems as they are now; a full one is looked through at the first look at which it is full.
    pub fn look(&mut self, paths: &Paths) -> Vec<Volume> {
        self.last = room::renewed(std::mem::take(&mut self.last), &storage(paths, None));
        if self.last.iter().any(|volume| room(volume) == Room::Full && volume.usage.is_none()) {
            self.last = storage(paths, Some(Bounds::OF_A_RUN));
        }
        self.last.clone()
    }
}

fn measured(path: &Path, there: &Path) -> Option<Volume> {
    let found = statvfs(there).ok()?;
    let block = found.fragment_size();
    Some(Volume {
        path: path.to_owned(),
        size_bytes: block.saturating_mul(found.blocks()),
        available_bytes: block.saturating_mul(found.blocks_available()),
        available_files: (found.files() > 0).then(|| found.files_available()),
        mount: None,
        usage: None,
        fault: storage::is_read_only(there).then_some(FaultKind::ReadOnly),
    })
}

/// Returns the highest directory above `there` on the same device. The sandbox of a unit has further mounts of the same
/// files, so the table of mounts would name places that a shell does not have.
fn mount_point(there: &Path, device: u64) -> PathBuf {
    let there = fs::canonicalize(there).unwrap_or_else(|_| there.to_owned());
    let is_same = |path: &&Path| fs::metadata(path).is_ok_and(|found| found.dev() == device);
    there.ancestors().take_while(is_same).last().unwrap_or(&there).to_owned()
}

/// Returns what takes the room below `mount`, breadth first, so that a bound cuts off what is deep and not what comes
/// late.
fn usage(mount: &Path, most: usize, until: Instant, by_files: bool) -> Option<Usage> {
    let top = open(mount)?;
    let device = fstat(&top).ok()?.st_dev;
    let mut walk = Walk { device, counted: Vec::new(), seen: HashSet::new(), entries: 0, most, until };
    walk.counted.push(Counted { directory: sanitize::path(mount), above: None, bytes: 0, files: 0 });
    let mut queue = VecDeque::from([Below { path: mount.to_owned(), counts_for: 0, depth: 0, is_open: true }]);
    let mut whole = true;
    while let Some(next) = queue.pop_front() {
        whole &= walk.directory(&next, &mut queue);
        if walk.is_over() {
            whole &= queue.is_empty();
            break;
        }
    }
    Some(Usage { largest: room::largest(&walk.counted, by_files), whole })
}

/// A directory still to be looked at.
#[derive(Debug)]
struct Below {
    path: PathBuf,
    /// The directory of the list that it counts for.
    counts_for: usize,
    depth: usize,
    /// True when all users may list it: all may read status, which names nothing that they could not see.
    is_open: bool,
}

/// A walk under way.
#[derive(Debug)]
struct Walk {
    device: u64,
    counted: Vec<Counted>,
    /// Directories, and files with several names, by inode: each takes its room once.
    seen: HashSet<u64>,
    entries: usize,
    most: usize,
    until: Instant,
}

impl Walk {
    #[expect(clippy::disallowed_methods, reason = "a driver: the bound of its work is a time")]
    fn is_over(&self) -> bool {
        self.entries >= self.most || Instant::now() >= self.until
    }

    /// Counts what lies in one directory; says whether all of it was counted. What vanishes meanwhile is no fault.
    fn directory(&mut self, here: &Below, queue: &mut VecDeque<Below>) -> bool {
        let Some(mut directory) = open(&here.path) else { return true };
        // Another one may have been put in its place since it was queued.
        if !fstat(&directory).is_ok_and(|found| found.st_dev == self.device && self.seen.insert(found.st_ino)) {
            return true;
        }
        let names: Vec<_> = directory
            .iter()
            .take((self.most - self.entries).saturating_add(3))
            .filter_map(|entry| entry.ok().map(|entry| entry.file_name().to_owned()))
            .filter(|name| name.as_bytes() != b"." && name.as_bytes() != b"..")
            .collect();
        for name in names {
            if self.entries >= self.most {
                return false;
            }
            self.entries += 1;
            let Ok(found) = fstatat(&directory, name.as_c_str(), AtFlags::AT_SYMLINK_NOFOLLOW) else { continue };
            if found.st_dev == self.device {
                self.entry(here, OsStr::from_bytes(name.as_bytes()), &found, queue);
            }
        }
        true
    }

    fn entry(&mut self, here: &Below, name: &OsStr, found: &FileStat, queue: &mut VecDeque<Below>) {
        let is_directory = SFlag::from_bits_truncate(found.st_mode & SFlag::S_IFMT.bits()) == SFlag::S_IFDIR;
        let mut counts_for = here.counts_for;
        if is_directory {
            let path = here.path.join(name);
            if here.is_open && here.depth < MOST_DEPTH {
                counts_for = self.counted.len();
                let (directory, above) = (sanitize::path(&path), Some(here.counts_for));
                self.counted.push(Counted { directory, above, bytes: 0, files: 0 });
            }
            let all_users = Mode::S_IROTH | Mode::S_IXOTH;
            let is_open = here.is_open && Mode::from_bits_truncate(found.st_mode).contains(all_users);
            queue.push_back(Below { path, counts_for, depth: here.depth + 1, is_open });
        } else if found.st_nlink > 1 && !self.seen.insert(found.st_ino) {
            return;
        }
        let counted = &mut self.counted[counts_for];
        counted.bytes = counted.bytes.saturating_add(u64::try_from(found.st_blocks).unwrap_or(0) * BLOCK_BYTES);
        counted.files += 1;
    }
}

fn open(path: &Path) -> Option<Dir> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    Dir::open(path, flags, Mode::empty()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn a_file_system_that_holds_several_places_is_told_once() {
        let root = tempfile::tempdir().unwrap();
        let volumes = storage(&Paths::below(root.path()), None);
        assert_eq!(volumes.len(), 1, "{volumes:?}");
        assert!(volumes[0].available_bytes <= volumes[0].size_bytes && volumes[0].size_bytes > 0);
        let mount = volumes[0].mount.clone().unwrap();
        assert!(root.path().canonicalize().unwrap().starts_with(&mount), "{mount}");
    }

    #[expect(clippy::disallowed_methods, reason = "a moment to count from")]
    fn used(top: &Path, most: usize, within: Duration) -> Usage {
        usage(top, most, Instant::now() + within, false).unwrap()
    }

    fn put(path: PathBuf, kib: usize) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, vec![1; kib << 10]).unwrap();
    }

    #[test]
    fn what_takes_the_room_is_named_and_no_link_or_other_file_system_is_entered() {
        let (root, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let top = root.path();
        fs::set_permissions(top, fs::Permissions::from_mode(0o755)).unwrap();
        put(other.path().join("elsewhere"), 8000);
        symlink(other.path(), top.join("link")).unwrap();
        put(top.join("log/journal/0b7e5ac0/system.journal"), 3000);
        put(top.join("lib/private/secret/data"), 900);
        fs::hard_link(top.join("lib/private/secret/data"), top.join("lib/private/secret/again")).unwrap();
        fs::set_permissions(top.join("lib/private"), fs::Permissions::from_mode(0o700)).unwrap();
        let found = used(top, 1000, Duration::from_secs(20));
        assert!(found.whole);
        let told: Vec<_> =
            found.largest.iter().map(|taken| taken.directory.trim_start_matches(&*sanitize::path(top))).collect();
        assert_eq!(told, ["/log/journal/0b7e5ac0", "/lib/private"], "{found:?}");
        let kib: Vec<_> = found.largest.iter().map(|taken| taken.bytes >> 10).collect();
        assert!((3000..3200).contains(&kib[0]) && (900..1100).contains(&kib[1]), "each file once: {found:?}");
    }

    #[test]
    fn a_walk_ends_at_its_bounds_and_says_so() {
        let root = tempfile::tempdir().unwrap();
        for number in 0..50 {
            put(root.path().join(format!("many/{number}")), 4);
        }
        assert!(used(root.path(), 51, Duration::from_secs(20)).whole, "all there is");
        let found = used(root.path(), 20, Duration::from_secs(20));
        assert!(!found.whole);
        assert!(found.largest.iter().all(|taken| taken.files <= 20), "{found:?}");
        let found = used(root.path(), 1000, Duration::ZERO);
        assert!(!found.whole, "{found:?}");
    }
}
