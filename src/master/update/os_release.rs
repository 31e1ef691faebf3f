//! Reads the os-release of an installed version from its unified kernel image, before that version has booted.

use crate::intake::trust_files::kernels;
use quorate_base::durable::{DurableError, failed};
use quorate_base::paths::Paths;
use quorate_base::version::ImageVersion;
use quorate_model::reboot_lock::rollout::slot::{Slot, slot};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// More than the headers of a PE file, and than any os-release.
const MOST_BYTES: u64 = 16 << 10;

/// Returns the value of `key` in that version's os-release, if its kernel has one.
///
/// # Errors
/// The kernel cannot be read.
pub fn value(paths: &Paths, version: &ImageVersion, key: &str) -> Result<Option<String>, DurableError> {
    let (id, names) = kernels(paths).map_err(io::Error::other).map_err(failed("list", &paths.boot_kernels()))?;
    let ready = names.iter().filter(|name| slot([name.as_str()], &id, version) == Slot::Ready);
    let mut files = ready.flat_map(|name| paths.kernels().map(|directory| directory.join(name)));
    files.find(|path| path.exists()).map_or(Ok(None), |path| value_in(&path, key))
}

/// Does the same for the kernel at `path`.
pub(super) fn value_in(path: &Path, key: &str) -> Result<Option<String>, DurableError> {
    let text = File::open(path).and_then(read).map_err(failed("read", path))?;
    Ok(text.lines().find_map(|line| Some(line.strip_prefix(key)?.strip_prefix('=')?.trim_matches('"').to_owned())))
}

fn read(mut kernel: File) -> io::Result<String> {
    let (mut headers, mut text) = (Vec::new(), String::new());
    (&kernel).take(MOST_BYTES).read_to_end(&mut headers)?;
    if let Some((offset, length)) = section(&headers) {
        kernel.seek(SeekFrom::Start(offset.into()))?;
        kernel.take(MOST_BYTES.min(length.into())).read_to_string(&mut text)?;
    }
    Ok(text)
}

/// Returns the offset and length of `.osrel`, by the section table of the PE format.
fn section(headers: &[u8]) -> Option<(u32, u32)> {
    let long = |bytes: &[u8], at: usize| Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
    let coff = headers.get(usize::try_from(long(headers, 0x3c)?).ok()?..)?.strip_prefix(b"PE\0\0")?;
    let short = |at: usize| Some(usize::from(u16::from_le_bytes(*coff.get(at..)?.first_chunk()?)));
    let (sections, optional_header) = (short(2)?, short(16)?);
    let entry = coff.get(20 + optional_header..)?.chunks(40).take(sections).find(|it| it.starts_with(b".osrel\0"))?;
    long(entry, 20).zip(long(entry, 8))
}
