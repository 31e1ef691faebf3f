//! The sources of manifests. All sources are equal in trust: it is the signature that counts. They are not equal in who
//! can reach them: what provisions this host (drop directory, credential, command line, image) comes before a volume,
//! which whoever stands at the machine can attach. The order decides between equal manifests, and to which cluster a
//! host belongs that belongs to none yet.
//!
//! A source either has nothing (then it is not in the list), has a [`Candidate`], or has something that cannot be
//! used, with the reason. Absent and broken are different things: a vanished source is not an empty manifest, and a
//! broken one is reported while the manifest in force stays in force. Everything read here is hostile until it is
//! verified: sizes are bounded before reading, links and device files are not followed or opened.

pub mod cmdline;
pub mod collect;
pub mod collected;
pub mod fetch;
pub mod pair;
pub mod volume;

use collected::{Lack, Slot};
use quorate_base::paths::Paths;
use quorate_model::manifest::{DROPPED_BUNDLE, parse};
use quorate_model::trust::chain::{self, TrustChain};
use serde::Serialize;
use std::fmt;
use std::path::{Path, PathBuf};

/// The system credential that carries a manifest; its signatures are `quorate.manifest.sig`.
const CREDENTIAL: &str = "quorate.manifest";

/// The system credential that carries a node bundle.
const BUNDLE_CREDENTIAL: &str = "quorate.node";
/// Name of the key to the object store in drop directories: a file such as ~/.aws/credentials.
const DROPPED_STORE_KEY: &str = "s3.credentials";
/// The system credential that stands for it.
const STORE_KEY_CREDENTIAL: &str = "quorate.s3";
/// Its size limit, in bytes.
const MOST_STORE_KEY_BYTES: u64 = 64 << 10;

/// The manifest in a drop directory; its signatures lie beside it.
pub const DROPPED_MANIFEST: &str = "manifest.yaml";

/// A trust file in a drop directory; its signatures lie beside it.
pub const DROPPED_TRUST: &str = "trust.yaml";

/// The origin of something that was found, in descending precedence.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// The manifest that this host accepted earlier.
    Accepted(PathBuf),
    /// A drop directory.
    Drop(PathBuf),
    /// A system credential: SMBIOS, fw_cfg, the boot partition, the container manager.
    Credential(PathBuf),
    /// A copy of what the kernel command line names.
    CommandLine {
        /// The URL or path, in words.
        found: String,
        /// The copy.
        copy: PathBuf,
    },
    /// The image.
    Image(PathBuf),
    /// A volume, copied: a person at the machine can attach one.
    Volume {
        /// Its label below `/dev/disk/by-label`, in words.
        found: String,
        /// The copy.
        copy: PathBuf,
    },
    /// A copy of another master's manifest, made before this host accepted one.
    Master {
        /// The thing that was found, in words.
        found: String,
        /// The copy.
        copy: PathBuf,
    },
    /// The command line.
    Named(PathBuf),
}

impl Origin {
    /// Returns the manifest's path.
    pub fn path(&self) -> &Path {
        match self {
            Origin::Accepted(path)
            | Origin::Drop(path)
            | Origin::Credential(path)
            | Origin::Image(path)
            | Origin::Named(path) => path,
            Origin::Volume { copy, .. } | Origin::CommandLine { copy, .. } | Origin::Master { copy, .. } => copy,
        }
    }

    /// Returns whether it is no part of this host's provisioning: a person at the machine can attach a volume, and a
    /// candidate names the masters to ask.
    pub fn is_attached(&self) -> bool {
        matches!(self, Origin::Volume { .. } | Origin::Master { .. })
    }

    fn copied(copy: &collected::Copy, name: &str) -> Self {
        let (found, at) = (copy.origin.clone(), copy.directory.join(name));
        match copy.slot {
            Slot::Volume(..) => Origin::Volume { found, copy: at },
            Slot::CommandLine => Origin::CommandLine { found, copy: at },
            Slot::Master(..) => Origin::Master { found, copy: at },
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Accepted(path) | Origin::Drop(path) | Origin::Image(path) | Origin::Named(path) => {
                path.display().fmt(f)
            }
            Origin::Volume { found, .. } | Origin::CommandLine { found, .. } | Origin::Master { found, .. } => {
                f.write_str(found)
            }
            // Each unit finds it in another directory.
            Origin::Credential(path) => {
                write!(f, "system credential {}", path.file_name().unwrap_or_default().display())
            }
        }
    }
}

/// Bytes and their signatures, as found: nothing about them is verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The origin.
    pub origin: Origin,
    /// The manifest.
    pub bytes: Vec<u8>,
    /// Its signature file.
    pub signature: String,
}

/// Something that lies where a manifest belongs and cannot be used.
#[derive(Debug)]
pub struct Broken {
    /// The origin.
    pub origin: Origin,
    /// The reason.
    pub error: pair::PairError,
}

/// The places to look for a manifest in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Where<'a> {
    /// In every source of this host.
    Host,
    /// In this file alone, which the user named.
    Named(&'a Path),
    /// Nowhere: only what was accepted earlier counts.
    Nowhere,
}

/// Looks there, in the order of precedence.
pub fn look(paths: &Paths, place: Where<'_>) -> (Vec<Candidate>, Vec<Broken>) {
    match place {
        Where::Host => discover(paths),
        Where::Named(file) => read_all([Origin::Named(file.to_owned())]),
        Where::Nowhere => (Vec::new(), Vec::new()),
    }
}

/// Looks into every source, in the order of precedence.
pub fn discover(paths: &Paths) -> (Vec<Candidate>, Vec<Broken>) {
    let (copies, complaints) = collected::look(paths);
    let mut origins = places(paths, &copies, DROPPED_MANIFEST, Some(CREDENTIAL));
    origins.push(Origin::Image(paths.baked_manifest()));
    origins.sort_by_key(Origin::is_attached);
    let (candidates, mut broken) = read_all(origins);
    broken.extend(complaints.into_iter().map(|complaint| {
        let (found, copy) = (complaint.origin, paths.collected());
        let origin = match complaint.slot {
            Slot::Volume(..) => Origin::Volume { found, copy },
            Slot::CommandLine => Origin::CommandLine { found, copy },
            Slot::Master(..) => Origin::Master { found, copy },
        };
        let error = match complaint.lack {
            Lack::Refused => pair::PairError::NotCollected(complaint.why),
            Lack::Awaited => pair::PairError::Awaited(complaint.why),
        };
        Broken { origin, error }
    }));
    (candidates, broken)
}

/// Looks for trust files, in the drop directories and in what was copied from elsewhere.
pub fn discover_trust(paths: &Paths) -> (Vec<Candidate>, Vec<Broken>) {
    let (copies, _) = collected::look(paths);
    read_all(places(paths, &copies, DROPPED_TRUST, None))
}

/// Returns the chains of trust files that seeds have brought. One that cannot be read is left out, because `apply`
/// delivers the same files.
pub fn trust_chains(paths: &Paths) -> Vec<TrustChain> {
    let read = |origin: Origin| pair::file(origin.path(), parse::MOST_BYTES as u64).ok().flatten();
    let found = places(paths, &collected::look(paths).0, chain::FILE, None).into_iter().filter_map(read);
    found.filter_map(|text| serde_json::from_slice(&text).ok()).collect()
}

/// Returns where a node bundle may lie, in the order of precedence.
pub fn bundles(paths: &Paths) -> Vec<Origin> {
    let (copies, _) = collected::look(paths);
    places(paths, &copies, DROPPED_BUNDLE, Some(BUNDLE_CREDENTIAL))
}

/// Returns the key to the object store of the backups, and where it lies; none where there is none. It is read where it
/// was dropped, and never copied.
///
/// # Errors
/// What lies there cannot be read.
pub fn store_key(paths: &Paths) -> Result<Option<(Origin, Vec<u8>)>, pair::PairError> {
    for origin in places(paths, &[], DROPPED_STORE_KEY, Some(STORE_KEY_CREDENTIAL)) {
        if let Some(text) = pair::file(origin.path(), MOST_STORE_KEY_BYTES)? {
            return Ok(Some((origin, text)));
        }
    }
    Ok(None)
}

/// Returns where a file of that name may lie, in the order of precedence, and the credential that stands for it.
fn places(paths: &Paths, copies: &[collected::Copy], name: &str, credential: Option<&str>) -> Vec<Origin> {
    let copied = |attached: bool| {
        let of_kind = copies.iter().filter(move |copy| matches!(copy.slot, Slot::CommandLine) != attached);
        of_kind.map(|copy| Origin::copied(copy, name))
    };
    let drops = paths.drops().map(|directory| Origin::Drop(directory.join(name)));
    let credential = credential.map(|name| Origin::Credential(credentials(paths).join(name)));
    drops.into_iter().chain(credential).chain(copied(false)).chain(copied(true)).collect()
}

/// Returns where the system credentials lie: a sandboxed unit sees only those that it imports, in a directory of its
/// own.
fn credentials(paths: &Paths) -> PathBuf {
    std::env::var_os("CREDENTIALS_DIRECTORY").map_or_else(|| paths.system_credentials(), PathBuf::from)
}

fn read_all(origins: impl IntoIterator<Item = Origin>) -> (Vec<Candidate>, Vec<Broken>) {
    let (mut candidates, mut broken) = (Vec::new(), Vec::new());
    for origin in origins {
        match pair::read(origin.path()) {
            Ok(None) => {}
            Ok(Some((bytes, signature))) => candidates.push(Candidate { origin, bytes, signature }),
            Err(error) => broken.push(Broken { origin, error }),
        }
    }
    (candidates, broken)
}

#[cfg(test)]
mod tests;
