//! Files in the root directory of an ISO9660 or FAT volume, read without mounting it.
//!
//! Whoever hands out the volume is not trusted yet. Mounting it would give its bytes to a filesystem driver in the
//! kernel and would need CAP_SYS_ADMIN; here they are read by safe code in a process without capabilities. It knows no
//! more than it needs: the root directory, regular files of bounded size, nothing is ever written. Every length
//! comes with a limit, every chain with a count, so that each damaged volume ends in an error (`tests/search/fuzz`).

mod fat;
mod iso9660;

use quorate_base::sanitize;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::{fmt, io};

/// A file that is looked for, with the most bytes that are read of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wanted {
    /// Its name in the root directory.
    pub name: &'static str,
    /// A longer file is refused.
    pub most: usize,
}

/// The format of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// ECMA-119, with the long names of Rock Ridge or Joliet where they are there.
    Iso9660,
    /// FAT12, FAT16 or FAT32 with long names.
    Fat,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Iso9660 => "iso9660",
            Format::Fat => "vfat",
        })
    }
}

/// The volume as it was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    /// Its format.
    pub format: Format,
    /// Those of the wanted files that are there, in the order in which they were asked for.
    pub files: Vec<(&'static str, Vec<u8>)>,
}

/// The reason why a volume was not read.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    /// Another filesystem, or none.
    #[error("it holds neither ISO9660 nor FAT; format it as one of them")]
    Unknown,
    /// It contradicts itself or ends too early.
    #[error("its filesystem is damaged ({0}); write it again")]
    Damaged(&'static str),
    /// Larger than anything sensible.
    #[error("'{name}' has {bytes} bytes, at most {most} are read; check that it is the right file")]
    TooLarge {
        /// The one that is meant.
        name: &'static str,
        /// The size in bytes.
        bytes: u64,
        /// The size limit, in bytes.
        most: usize,
    },
    /// A directory, link or device where a file belongs.
    #[error("'{name}' is {kind}; put the file itself into the root directory")]
    NotAFile {
        /// The one that is meant.
        name: &'static str,
        /// The kind of entry that lies there instead.
        kind: &'static str,
    },
    /// Its writer cut the names.
    #[error(
        "'{found}' stands where '{wanted}' belongs: it was written without long names; write it again with them \
         ('genisoimage -joliet -rock', or FAT)"
    )]
    Shortened {
        /// The format that is there.
        found: String,
        /// The format that was wanted.
        wanted: &'static str,
    },
    /// The device does not give its bytes.
    #[error("it cannot be read")]
    Io(#[source] io::Error),
}

/// The bytes of a volume.
pub trait Medium {
    /// Fills `buffer` from `offset` on.
    ///
    /// # Errors
    /// [`io::ErrorKind::UnexpectedEof`] behind the end; otherwise what the device says.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
}

impl Medium for File {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }
}

impl Medium for [u8] {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let start = usize::try_from(offset).ok();
        let bytes = start.and_then(|start| self.get(start..start.checked_add(buffer.len())?));
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

/// Reads those of `wanted` that lie in the root directory.
///
/// # Errors
/// When the volume is none of ours, is damaged, or something else than a file of sensible size has a wanted name.
pub fn read(medium: &(impl Medium + ?Sized), wanted: &[Wanted]) -> Result<Volume, VolumeError> {
    let bytes = Bytes(&|offset, buffer: &mut [u8]| medium.read_at(offset, buffer));
    // ISO9660 leaves the first 32 KiB to whoever wants them, so a hybrid image may begin like a FAT.
    if let Some(files) = iso9660::read(bytes, wanted)? {
        return Ok(Volume { format: Format::Iso9660, files });
    }
    match fat::read(bytes, wanted)? {
        Some(files) => Ok(Volume { format: Format::Fat, files }),
        None => Err(VolumeError::Unknown),
    }
}

/// Returns the label in the boot sector of a FAT volume. udev names volumes by the label in the root directory alone,
/// which some writers leave out.
pub fn boot_label(medium: &(impl Medium + ?Sized)) -> Option<String> {
    let mut boot = [0; 512];
    medium.read_at(0, &mut boot).ok()?;
    fat::boot_label(&boot)
}

/// Returns what of `names` looks as if a writer that knows short names alone had made it of `wanted`: `MANIFEST.YAM`,
/// `MANIFE~1.YAM`, `MANIF000.YAM`, `MANIFEST_YAML.SIG`.
fn shortened<'a>(mut names: impl Iterator<Item = &'a str>, wanted: &'static str) -> Option<VolumeError> {
    // A file without its neighbour, such as a manifest without its signature, is refused in other words: of a volume
    // whose names are cut nothing is taken.
    let parts = |name: &str| name.to_ascii_lowercase().split(['.', '_']).map(str::to_owned).collect::<Vec<_>>();
    let whole = parts(wanted);
    let cut = |name: &&str| {
        let found = parts(name);
        let (Some((first, rest)), Some((whole, whole_rest))) = (found.split_first(), whole.split_first()) else {
            return false;
        };
        let stem = first.split('~').next().unwrap_or_default().trim_end_matches(|c: char| c.is_ascii_digit());
        // Three letters are the least that is left of an extension; the last one says which file it was.
        let last = rest.last().is_some_and(|last| {
            last.len() >= 3 && whole_rest.last().is_some_and(|whole| whole.starts_with(last.as_str()))
        });
        stem.len() >= 4 && whole.starts_with(stem) && last
    };
    names.find(cut).map(|found| VolumeError::Shortened { found: sanitize::line(found), wanted })
}

/// The files found, or nothing when the volume has another format.
type Files = Result<Option<Vec<(&'static str, Vec<u8>)>>, VolumeError>;

/// A medium, as the readers see it.
#[derive(Clone, Copy)]
struct Bytes<'a>(&'a dyn Fn(u64, &mut [u8]) -> io::Result<()>);

impl Bytes<'_> {
    /// Returns `length` bytes from `offset` on.
    fn get(self, offset: u64, length: usize) -> Result<Vec<u8>, VolumeError> {
        let mut bytes = vec![0; length];
        match self.0(offset, &mut bytes) {
            Ok(()) => Ok(bytes),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(VolumeError::Damaged("it ends too early"))
            }
            Err(error) => Err(VolumeError::Io(error)),
        }
    }

    /// Returns the same; nothing where the medium has ended.
    fn get_if_there(self, offset: u64, length: usize) -> Result<Option<Vec<u8>>, VolumeError> {
        match self.get(offset, length) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(VolumeError::Damaged(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Returns the length of a wanted file, when it is sensible.
fn bounded(wanted: Wanted, bytes: u32) -> Result<usize, VolumeError> {
    match usize::try_from(bytes) {
        Ok(length) if length <= wanted.most => Ok(length),
        _ => Err(VolumeError::TooLarge { name: wanted.name, bytes: bytes.into(), most: wanted.most }),
    }
}

/// Returns a little-endian number of two bytes at `at`; 0 behind the end.
fn u16_at(bytes: &[u8], at: usize) -> u16 {
    bytes.get(at..).and_then(|rest| rest.first_chunk()).map_or(0, |bytes| u16::from_le_bytes(*bytes))
}

/// Returns a little-endian number of four bytes at `at`; 0 behind the end.
fn u32_at(bytes: &[u8], at: usize) -> u32 {
    bytes.get(at..).and_then(|rest| rest.first_chunk()).map_or(0, |bytes| u32::from_le_bytes(*bytes))
}
