//! The room on a file system in a word, and the directories that explain where it went. Pure: what was counted goes in.

use super::{Taken, Volume};
use quorate_etcd::capacity;
pub use quorate_etcd::capacity::Room;

/// The most directories that are named.
pub const SHOWN: usize = 3;
/// A directory below another one that holds so much of it is named in its place.
const MOST_OF_IT_PERCENT: u64 = 80;
/// Less than this share of all that was counted explains nothing.
const WORTH_NAMING_PERCENT: u64 = 5;

/// Returns what is left on `volume`, in a word.
pub fn room(volume: &Volume) -> Room {
    if out_of_files(volume) { Room::Full } else { capacity::room(volume.size_bytes, volume.available_bytes) }
}

/// Returns whether it has no room for another file, however many bytes are left.
pub fn out_of_files(volume: &Volume) -> bool {
    volume.available_files == Some(0)
}

/// A directory as it was counted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counted {
    /// Its path, harmless.
    pub directory: String,
    /// The place of the directory above it in the list, which comes first; none for the top.
    pub above: Option<usize>,
    /// Bytes of what lies in it, without the directories of the list below it.
    pub bytes: u64,
    /// The number of files and directories.
    pub files: u64,
}

/// Returns the directories that explain best what is taken, by bytes or by the number of files; largest first.
/// `counted` has the top first and each directory behind the one above it.
pub fn largest(counted: &[Counted], by_files: bool) -> Vec<Taken> {
    let size = |taken: &Taken| if by_files { taken.files } else { taken.bytes };
    let own =
        |counted: &Counted| Taken { directory: counted.directory.clone(), bytes: counted.bytes, files: counted.files };
    let mut whole: Vec<Taken> = counted.iter().map(own).collect();
    for at in (1..counted.len()).rev() {
        let Some(above) = counted[at].above.filter(|above| *above < at) else { continue };
        let (bytes, files) = (whole[at].bytes, whole[at].files);
        whole[above].bytes = whole[above].bytes.saturating_add(bytes);
        whole[above].files = whole[above].files.saturating_add(files);
    }
    let Some((first, top)) = counted.first().zip(whole.first()) else { return Vec::new() };
    let below = |place: usize| (0..counted.len()).filter(move |at| counted[*at].above == Some(place));
    let is_share = |part: u64, of: u64, percent: u64| part.saturating_mul(100) >= of.saturating_mul(percent);
    // What lies in the top itself belongs to none of the directories in it.
    let mut named = vec![own(first)];
    for mut at in below(0) {
        while let Some(next) = below(at).max_by_key(|next| size(&whole[*next]))
            && is_share(size(&whole[next]), size(&whole[at]), MOST_OF_IT_PERCENT)
        {
            at = next;
        }
        named.push(whole[at].clone());
    }
    named.retain(|taken| size(taken) > 0 && is_share(size(taken), size(top), WORTH_NAMING_PERCENT));
    named.sort_by_key(|taken| std::cmp::Reverse(size(taken)));
    named.truncate(SHOWN);
    named
}

/// Returns the volumes as they are `now`, each with what an earlier look found in it.
pub fn renewed(earlier: Vec<Volume>, now: &[Volume]) -> Vec<Volume> {
    if now.is_empty() {
        return earlier;
    }
    let found = |volume: &Volume| {
        let same = earlier.iter().find(|earlier| earlier.path == volume.path && earlier.mount == volume.mount);
        same.and_then(|earlier| earlier.usage.clone()).filter(|_| room(volume) == Room::Full)
    };
    now.iter().map(|volume| Volume { usage: found(volume), ..volume.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Usage;

    const MIB: u64 = 1 << 20;

    fn tree(lines: &[(&str, Option<usize>, u64, u64)]) -> Vec<Counted> {
        let line = |(directory, above, mib, files): &(&str, Option<usize>, u64, u64)| Counted {
            directory: (*directory).to_owned(),
            above: *above,
            bytes: mib * MIB,
            files: *files,
        };
        lines.iter().map(line).collect()
    }

    fn named(counted: &[Counted], by_files: bool) -> Vec<(String, u64, u64)> {
        let told = |taken: Taken| (taken.directory, taken.bytes / MIB, taken.files);
        largest(counted, by_files).into_iter().map(told).collect()
    }

    #[test]
    fn the_directories_that_hold_most_are_named_as_deep_as_one_explains_it() {
        let var = tree(&[
            ("/var", None, 0, 3),
            ("/var/lib", Some(0), 0, 4),
            ("/var/log", Some(0), 12, 9),
            ("/var/cache", Some(0), 1, 2),
            ("/var/lib/quorate", Some(1), 1, 40),
            ("/var/lib/etcd", Some(1), 400, 9),
            ("/var/lib/kubelet", Some(1), 600, 9000),
            ("/var/log/journal", Some(2), 7000, 90),
        ]);
        let expected = [("/var/log/journal", 7000, 90), ("/var/lib", 1001, 9053)];
        assert_eq!(named(&var, false), expected.map(|(path, mib, files)| (path.to_owned(), mib, files)));
        assert_eq!(named(&var, true), [("/var/lib/kubelet".to_owned(), 600, 9000)], "that is where the files are");
    }

    #[test]
    fn what_lies_in_the_mount_point_itself_is_named_by_it() {
        let etcd = tree(&[("/var/lib/etcd", None, 270, 2), ("/var/lib/etcd/member", Some(0), 4, 20)]);
        assert_eq!(named(&etcd, false), [("/var/lib/etcd".to_owned(), 270, 2)]);
        assert_eq!(largest(&[], false), []);
        assert_eq!(named(&tree(&[("/x", None, 0, 0)]), false), []);
    }

    #[test]
    fn a_volume_that_has_room_again_is_told_without_what_took_it() {
        let volume = |available_bytes, usage| Volume {
            fault: None,
            path: "/var/lib/etcd".into(),
            size_bytes: 9000 * MIB,
            available_bytes,
            available_files: Some(9),
            mount: Some("/var".into()),
            usage,
        };
        let found = Usage { largest: Vec::new(), whole: true };
        let earlier = || vec![volume(0, Some(found.clone()))];
        assert_eq!(renewed(earlier(), &[]), earlier(), "nothing was asked");
        assert_eq!(renewed(earlier(), &[volume(MIB, None)]), [volume(MIB, Some(found.clone()))]);
        assert_eq!(renewed(earlier(), &[volume(5000 * MIB, None)]), [volume(5000 * MIB, None)]);
    }
}
