//! The versions that a boot loader could start, by the names of the kernels on the boot partition.
//!
//! A version is bootable once its kernel is there, which systemd-sysupdate puts in place last. Its name counts the
//! starts of a version that has not proved itself: `ID_VERSION+LEFT-DONE.efi` (UAPI.1, Automatic Boot Assessment).

use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};

/// The state of a version on the boot partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Slot {
    /// There is no kernel of it.
    Absent,
    /// The next start may be of it.
    Ready,
    /// Its tries are used up.
    Failed,
    /// The names could not be read.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// The meaning of one name.
struct Kernel<'a> {
    version: ImageVersion,
    /// Tries that are left, while they are counted.
    left: Option<&'a str>,
}

/// Returns how the image `id` of that version stands among the kernels of these names.
pub fn slot<'a>(names: impl IntoIterator<Item = &'a str>, id: &str, version: &ImageVersion) -> Slot {
    let kernels = names.into_iter().filter_map(|name| kernel(name, id)).filter(|kernel| kernel.version == *version);
    kernels.fold(Slot::Absent, |slot, kernel| match kernel.left {
        Some("0") if slot != Slot::Ready => Slot::Failed,
        Some("0") => slot,
        Some(_) | None => Slot::Ready,
    })
}

/// Returns whether starts of the image `id` of that version are still counted.
pub fn on_trial<'a>(names: impl IntoIterator<Item = &'a str>, id: &str, version: &ImageVersion) -> bool {
    let mut kernels = names.into_iter().filter_map(|name| kernel(name, id)).filter(|kernel| kernel.version == *version);
    kernels.any(|kernel| kernel.left.is_some())
}

/// Returns the version that the boot loader starts if `runs` is on trial and fails.
pub fn fallback(names: &[String], id: &str, runs: &ImageVersion) -> Option<ImageVersion> {
    let names = names.iter().map(String::as_str);
    let startable = names.clone().filter_map(|name| kernel(name, id)).filter(|kernel| kernel.left != Some("0"));
    startable.map(|kernel| kernel.version).filter(|other| other != runs).max().filter(|_| on_trial(names, id, runs))
}

/// Returns the names of the kernels of that image and version whose tries are used up.
pub fn given_up<'a>(names: impl IntoIterator<Item = &'a str>, id: &str, version: &ImageVersion) -> Vec<&'a str> {
    let given_up = |kernel: Kernel<'_>| kernel.version == *version && kernel.left == Some("0");
    names.into_iter().filter(|name| kernel(name, id).is_some_and(given_up)).collect()
}

fn kernel<'a>(name: &'a str, id: &str) -> Option<Kernel<'a>> {
    let rest = name.strip_suffix(".efi")?.strip_prefix(id)?.strip_prefix('_')?;
    let (version, left) = match rest.rsplit_once('+').map(|(version, counted)| (version, counter(counted))) {
        Some((version, Some(left))) => (version, Some(left)),
        Some((_, None)) | None => (rest, None),
    };
    Some(Kernel { version: ImageVersion::parse(version)?, left })
}

/// Returns the tries left in `LEFT` or `LEFT-DONE`.
fn counter(text: &str) -> Option<&str> {
    let (left, done) = text.split_once('-').unwrap_or((text, "0"));
    let number = |text: &str| !text.is_empty() && text.len() <= 9 && text.bytes().all(|digit| digit.is_ascii_digit());
    (number(left) && number(done)).then_some(left)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_kernel_says_whether_the_boot_loader_would_start_it() {
        let two = ImageVersion::parse("2").unwrap();
        let table: &[(&[&str], Slot)] = &[
            (&[], Slot::Absent),
            (&["bareos_1.efi"], Slot::Absent),
            (&["bareos_1.efi", "bareos_2+3-0.efi"], Slot::Ready),
            (&["bareos_2+3.efi"], Slot::Ready),
            (&["bareos_2+1-2.efi"], Slot::Ready),
            (&["bareos_2.efi"], Slot::Ready),
            (&["bareos_2+0-3.efi"], Slot::Failed),
            (&["bareos_2+0-3.efi", "bareos_2.efi"], Slot::Ready),
            (&["bareos_2.efi", "bareos_2+0-3.efi"], Slot::Ready),
            // Another image, another version, no kernel, no counter.
            (&["other_2.efi", "bareos_22.efi", "bareos_2.conf", "bareos_2+rc.efi", "2.efi"], Slot::Absent),
        ];
        for (names, expected) in table {
            assert_eq!(slot(names.iter().copied(), "bareos", &two), *expected, "{names:?}");
        }
        for (name, expected) in [("bareos_2+2-1.efi", true), ("bareos_2.efi", false), ("bareos_1+2-1.efi", false)] {
            assert_eq!(on_trial([name], "bareos", &two), expected, "{name}");
        }
        let names = ["bareos_2+0-3.efi", "bareos_2.efi", "bareos_2+1-2.efi", "bareos_3+0-3.efi", "other_2+0-3.efi"];
        assert_eq!(given_up(names, "bareos", &two), ["bareos_2+0-3.efi"]);
        let plus = ImageVersion::parse("2+rc1").unwrap();
        assert_eq!(slot(["bareos_2+rc1+3-0.efi"], "bareos", &plus), Slot::Ready);
    }
}
