//! The statements of the image and this host about trust: whose signatures count, what is the least generation, what
//! time it is.

use jiff::Timestamp;
use quorate_base::durable::DurableError;
use quorate_base::ident::{Digest, Generation};
use quorate_base::paths::Paths;
use quorate_base::version::ImageVersion;
use quorate_base::{durable, untrusted};
use quorate_model::trust::chain::{self, TrustChain};
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy::Policy;
use quorate_model::trust::rollback::Restart;
use quorate_model::trust::rotation::{Root, RotationError};
use quorate_model::trust::{Purpose, keyring, policy, rotation};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// A file that is there and cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// It cannot be read as a file.
    #[error(transparent)]
    File(#[from] untrusted::ReadError),
    /// It is not text.
    #[error("'{}' is not UTF-8", .0.display())]
    NotText(PathBuf),
}

/// The reason why the trust files of the image cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// A file cannot be read.
    #[error("the trust files or the os-release of the image cannot be read")]
    Read(#[from] ReadError),
    /// An accepted trust file does not follow the one before it.
    #[error("the accepted trust file '{}' cannot be used; restore it, or boot an image with a newer trust file", path.display())]
    Rotation {
        /// The one that is meant.
        path: PathBuf,
        /// The reason.
        #[source]
        source: Box<RotationError>,
    },
    /// The least generation of the image is not a number.
    #[error("'{}' has to hold one number, the least generation that is accepted", .0.display())]
    LeastGeneration(PathBuf),
    /// The trust policy has mistakes.
    #[error("the trust policy cannot be used")]
    Policy(#[source] Box<quorate_model::yaml::finding::Findings>),
}

/// Returns the list of allowed signers with its policy, from the image. Absent files trust no key.
///
/// # Errors
/// When a file is there and cannot be used: a broken policy is never taken for a weaker one.
fn image_root(paths: &Paths) -> Result<Root, ImageError> {
    let policy = match text(&paths.trust_policy())? {
        Some(text) => policy::parse(&paths.trust_policy().display().to_string(), &text)
            .map_err(|findings| ImageError::Policy(Box::new(findings)))?,
        None => Policy::default(),
    };
    let signers = bytes(&paths.allowed_signers(), keyring::MOST_BYTES)?.unwrap_or_default();
    let keyring = Keyring::parse(&String::from_utf8_lossy(&signers), policy);
    let restart = policy.restart.map(|at| Restart { version: policy.version, at });
    Ok(Root { version: policy.version, digest: None, keyring, restart, unread: None })
}

/// The roots that this host trusts, and those that it trusted before.
#[derive(Debug, Clone)]
pub struct Roots {
    /// The versions before, oldest first.
    pub earlier: Vec<Root>,
    /// The version in force.
    pub current: Root,
}

impl Roots {
    /// Puts the next version in force.
    pub fn advance(&mut self, next: Root) {
        self.earlier.push(std::mem::replace(&mut self.current, next));
    }

    /// Returns the versions from `version` on.
    pub fn since(&self, version: u64) -> impl Iterator<Item = &Root> {
        self.earlier.iter().chain([&self.current]).filter(move |root| root.version >= version)
    }

    /// Returns whether a trust file is one of these versions.
    pub fn has(&self, digest: Digest) -> bool {
        self.earlier.iter().chain([&self.current]).any(|root| root.digest == Some(digest))
    }
}

/// Returns the image's list and every accepted trust file after it.
///
/// # Errors
/// When a file is there and cannot be used. A version that cannot be read is not skipped: it may have taken a key away.
pub fn roots(paths: &Paths) -> Result<Roots, ImageError> {
    let mut roots = Roots { earlier: Vec::new(), current: image_root(paths)? };
    loop {
        let file = trust_file(paths, roots.current.version + 1);
        let Some(content) = bytes(&file, keyring::MOST_BYTES)? else { return Ok(roots) };
        let signature = text(&beside(&file))?.unwrap_or_default();
        let next = rotation::succeed(&roots.current, &content, &signature, Purpose::InForce)
            .map_err(|source| ImageError::Rotation { path: file, source: Box::new(source) })?;
        roots.advance(next);
    }
}

/// An accepted manifest with its signature, as a master passes it to the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedManifest {
    /// The document.
    pub content: String,
    /// Its signatures.
    pub signature: String,
}

/// Returns every accepted trust file, oldest first.
///
/// # Errors
/// When one is there and cannot be read.
pub fn accepted_trust(paths: &Paths) -> Result<Vec<SignedManifest>, ImageError> {
    let mut papers = Vec::new();
    for version in image_root(paths)?.version + 1.. {
        let file = trust_file(paths, version);
        let Some(content) = text(&file)? else { break };
        papers.push(SignedManifest { content, signature: text(&beside(&file))?.unwrap_or_default() });
    }
    Ok(papers)
}

/// Returns the image's list, its policy and every accepted trust file.
///
/// # Errors
/// When one is there and cannot be read.
pub fn trust_chain(paths: &Paths) -> Result<TrustChain, ImageError> {
    let mut chain = TrustChain::default();
    for (name, path) in [(chain::LIST, paths.allowed_signers()), (chain::POLICY, paths.trust_policy())] {
        let found = bytes(&path, keyring::MOST_BYTES)?;
        chain.0.extend(found.map(|bytes| (name.into(), String::from_utf8_lossy(&bytes).into_owned())));
    }
    for (file, version) in accepted_trust(paths)?.iter().zip(image_root(paths)?.version + 1..) {
        chain.add(version, &file.content, &file.signature);
    }
    Ok(chain)
}

/// Keeps an accepted trust file.
///
/// # Errors
/// When it cannot be written.
pub fn keep_root(paths: &Paths, version: u64, content: &[u8], signature: &str) -> Result<(), DurableError> {
    let file = trust_file(paths, version);
    durable::directory(&paths.trust_files(), 0o755)?;
    // The signature first: a trust file without one would stop the next run.
    durable::replace(&beside(&file), signature.as_bytes(), 0o644, None)?;
    durable::replace(&file, content, 0o644, None)
}

fn trust_file(paths: &Paths, version: u64) -> PathBuf {
    paths.trust_files().join(format!("{version}.yaml"))
}

fn beside(file: &Path) -> PathBuf {
    file.with_extension("yaml.sig")
}

/// Returns the least generation that the image accepts; it survives a wiped `/var`.
///
/// # Errors
/// When the file is there and holds no number.
pub fn least_generation(paths: &Paths) -> Result<Generation, ImageError> {
    let path = paths.min_generation();
    match text(&path)? {
        Some(text) => text.trim().parse().map(Generation).map_err(|_| ImageError::LeastGeneration(path)),
        None => Ok(Generation(0)),
    }
}

/// Returns the version of the image that runs here; none when os-release(5) does not name one.
///
/// # Errors
/// When the file is there and cannot be read.
pub fn image_version(paths: &Paths) -> Result<Option<ImageVersion>, ImageError> {
    Ok(os_release(paths)?.and_then(|release| ImageVersion::of_os_release(&release)))
}

/// Returns the name of the image that runs here, which its kernels begin with; none when os-release(5) names none.
///
/// # Errors
/// When the file is there and cannot be read.
pub fn image_id(paths: &Paths) -> Result<Option<String>, ImageError> {
    Ok(os_release(paths)?.and_then(|release| ImageVersion::id_of_os_release(&release)))
}

/// Returns the start of the day on which this image was built, if os-release(5) names one.
pub fn image_built_at(paths: &Paths) -> Option<Timestamp> {
    let release = os_release(paths).ok()??;
    let day = release.lines().rev().find_map(|line| line.strip_prefix("BAREOS_BUILD_DATE="))?;
    format!("{}T00:00Z", day.trim().trim_matches(['"', '\''])).parse().ok()
}

/// Reads the image's own name and the names of the kernels on the boot partition. A host without one has none.
///
/// # Errors
/// Why they cannot be listed.
pub fn kernels(paths: &Paths) -> Result<(String, Vec<String>), String> {
    let id = image_id(paths).map_err(|error| error.to_string())?;
    let id = id.ok_or("os-release has no IMAGE_ID")?;
    let mut names = Vec::new();
    // Where systemd mounts it: one of the two.
    for place in paths.kernels() {
        let entries = match std::fs::read_dir(&place) {
            Ok(entries) => entries,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            Err(error) => return Err(format!("cannot read '{}': {error}", place.display())),
        };
        for entry in entries {
            let entry = entry.map_err(|error| format!("cannot read '{}': {error}", place.display()))?;
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    Ok((id, names))
}

fn os_release(paths: &Paths) -> Result<Option<String>, ImageError> {
    match text(&paths.os_release())? {
        Some(release) => Ok(Some(release)),
        None => Ok(text(&paths.vendor_os_release())?),
    }
}

/// Reads the clock of this host. It is trusted when systemd-timesyncd or chrony says that it is synchronised:
/// asking the kernel (adjtimex) is what the sandbox of the units forbids, together with setting it.
#[expect(clippy::disallowed_methods, reason = "the driver that reads the clock for all others")]
pub fn clock(paths: &Paths) -> Clock {
    let system = Timestamp::try_from(SystemTime::now()).unwrap_or(Timestamp::UNIX_EPOCH);
    floor(paths, system)
}

/// Returns the system clock, raised to what cannot be later than now: systemd's epoch, the date of the image, and what
/// time synchronisation last left behind.
fn floor(paths: &Paths, system: Timestamp) -> Clock {
    let modified = |path: &Path| {
        let time = std::fs::symlink_metadata(path).and_then(|metadata| metadata.modified()).ok()?;
        Timestamp::try_from(time).ok()
    };
    let image = [paths.clock_epoch(), paths.allowed_signers()];
    let trusted = paths.timesync_synchronized().exists() || paths.chrony_synchronized().exists();
    let image = image.iter().filter_map(|path| modified(path));
    Clock::floor(system, image, modified(&paths.timesync_clock()), trusted)
}

/// Returns the text of a small file; `None` where there is none.
pub(super) fn text(path: &Path) -> Result<Option<String>, ReadError> {
    let Some(bytes) = bytes(path, keyring::MOST_BYTES)? else { return Ok(None) };
    String::from_utf8(bytes).map(Some).map_err(|_| ReadError::NotText(path.to_owned()))
}

/// Returns the bytes of a file of at most `most` bytes; `None` where there is none. Image and root alone write there,
/// and an image has links, as that from /etc/os-release.
pub(super) fn bytes(path: &Path, most: u64) -> Result<Option<Vec<u8>>, ReadError> {
    match untrusted::read_trusted(path, most) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(untrusted::ReadError::Absent(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_broken_policy_is_not_a_weaker_one() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert!(roots(&paths).unwrap().current.keyring.is_empty());
        fs::create_dir_all(paths.trust_policy().parent().unwrap()).unwrap();
        fs::write(paths.trust_policy(), "treshold: 2\n").unwrap();
        assert!(matches!(roots(&paths), Err(ImageError::Policy(_))));
    }

    #[test]
    fn the_image_may_name_a_least_generation() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert_eq!(least_generation(&paths).unwrap(), Generation(0));
        fs::create_dir_all(paths.min_generation().parent().unwrap()).unwrap();
        fs::write(paths.min_generation(), "12\n").unwrap();
        assert_eq!(least_generation(&paths).unwrap(), Generation(12));
        fs::write(paths.min_generation(), "twelve").unwrap();
        assert!(least_generation(&paths).is_err());
    }

    #[test]
    fn the_version_of_the_image_is_that_of_os_release() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert_eq!(image_version(&paths).unwrap(), None);
        for (path, content, version) in [
            (paths.vendor_os_release(), "ID=bareos\nIMAGE_VERSION=7\n", ImageVersion::parse("7")),
            (paths.os_release(), "IMAGE_VERSION=\"8.1\"\n", ImageVersion::parse("8.1")),
            (paths.os_release(), "ID=bareos\n", None),
        ] {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
            assert_eq!(image_version(&paths).unwrap(), version, "{content}");
        }
        fs::write(paths.os_release(), [0xff]).unwrap();
        assert!(image_version(&paths).is_err(), "what cannot be read is not taken for absent");
    }

    /// Each thing that cannot be later than now raises the clock, and none of them makes it trusted.
    #[test]
    fn a_clock_that_is_behind_is_raised_by_what_cannot_be_later() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let (unset, known) = (at("1970-01-01T00:00:17Z"), at("2026-11-22T20:00:00Z"));
        type Place = fn(&Paths) -> PathBuf;
        let places: [(&str, Place); 2] =
            [("systemd's epoch", Paths::clock_epoch), ("the trust of the image", Paths::allowed_signers)];
        for (what, place) in places {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::below(root.path());
            assert_eq!(floor(&paths, unset), Clock { now: unset, trusted: false });
            fs::create_dir_all(place(&paths).parent().unwrap()).unwrap();
            fs::File::create(place(&paths)).unwrap().set_modified(SystemTime::try_from(known).unwrap()).unwrap();
            assert_eq!(floor(&paths, unset), Clock { now: known, trusted: false }, "{what}");
            let later = at("2026-11-23T20:00:00Z");
            assert_eq!(floor(&paths, later).now, later, "{what} is not later than the clock");
            // What time synchronisation left behind counts from there.
            fs::create_dir_all(paths.timesync_clock().parent().unwrap()).unwrap();
            let left = |at: Timestamp| {
                fs::File::create(paths.timesync_clock())
                    .unwrap()
                    .set_modified(SystemTime::try_from(at).unwrap())
                    .unwrap();
                floor(&paths, unset).now
            };
            assert_eq!(left(later), later);
            assert_eq!(left(at("2106-02-07T00:00:00Z")), known, "one file alone moves nothing by eighty years");
        }
    }

    #[test]
    fn timesyncd_vouches_for_the_clock() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert!(!floor(&paths, Timestamp::UNIX_EPOCH).trusted);
        fs::create_dir_all(paths.timesync_synchronized().parent().unwrap()).unwrap();
        fs::write(paths.timesync_synchronized(), "").unwrap();
        assert!(floor(&paths, Timestamp::UNIX_EPOCH).trusted);
    }
}
