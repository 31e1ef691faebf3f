//! Downloads a new image and installs it into this master's spare slot (spec/turns.md).
//!
//! The model's rollout decides when. `fetch` copies the files from a `source` into `staging`, and checks their `sums`
//! against the manifest. `install` checks them again, and has systemd-sysupdate write them. `here` reads the slots.
//!
//! It may use the folder `intake`.

pub mod fetch;
pub mod here;
pub mod install;
pub mod os_release;
pub mod services;
pub mod source;
pub mod staging;
pub mod sums;

use quorate_base::ident::Digest;
use quorate_model::manifest::image::Image;
use quorate_model::reboot_lock::rollout::delivery::DownloadRequest;
use std::path::PathBuf;

/// Returns what the manifest asks to be brought; none where it names no source.
pub fn errand(image: &Image) -> Option<DownloadRequest> {
    let source = image.source.as_ref()?;
    Some(DownloadRequest { version: image.version.clone(), source: source.place.to_string(), sha256: source.sha256 })
}

/// The reason why a version is not delivered.
#[derive(Debug, thiserror::Error)]
pub enum DeliveryError {
    /// The source.
    #[error(transparent)]
    Source(#[from] source::SourceError),
    /// The files that are here already.
    #[error(transparent)]
    Staging(#[from] staging::StagingError),
    /// The list of files is another one.
    #[error("'{place}' has the SHA-256 {found}, but the manifest expects {expected}")]
    OtherList {
        /// The place where it lies.
        place: String,
        /// Its digest.
        found: Digest,
        /// `sha256` of the manifest.
        expected: Digest,
    },
    /// The list cannot be used, although it is the signed one.
    #[error("the checksum list '{place}' matches the manifest but cannot be used: {why}")]
    Unusable {
        /// The place where it lies.
        place: String,
        /// The fault.
        why: String,
    },
    /// A file is another one.
    #[error("'{place}' has the SHA-256 {found}, and the signed list says {expected}")]
    OtherFile {
        /// The place where it lies.
        place: String,
        /// Its digest.
        found: Digest,
        /// The digest in the list.
        expected: Digest,
    },
    /// os-release says nothing of the image.
    #[error("this host does not know the name of its image: os-release has no IMAGE_ID")]
    Nameless,
    /// The image cannot do this master's work.
    #[error("the image lacks services that this master runs: {}", services.join(", "))]
    Lacks {
        /// Their names.
        services: Vec<String>,
    },
    /// The image is older than disk encryption.
    #[error("the image cannot open this master's encrypted /var")]
    CannotUnlock,
    /// The running services are unknown.
    #[error(transparent)]
    Systemd(#[from] Box<quorate_system::systemd::bus::BusError>),
    /// There is no program for it.
    #[error("systemd-sysupdate cannot be run ('{}')", program.display())]
    NoProgram {
        /// The program.
        program: PathBuf,
        /// The reason.
        #[source]
        source: std::io::Error,
    },
    /// The program refuses.
    #[error("systemd-sysupdate did not install it: {said}")]
    NotInstalled {
        /// Its last line.
        said: String,
    },
}

impl DeliveryError {
    /// Returns whether trying again may be enough.
    pub fn passes(&self) -> bool {
        matches!(self, DeliveryError::Source(error) if error.passes())
    }

    /// Returns what an administrator does about it.
    pub fn remedy(&self) -> String {
        match self {
            DeliveryError::Source(error) => error.remedy(),
            DeliveryError::Staging(error) => error.remedy(),
            DeliveryError::OtherList { .. } => {
                "put the list of that build there, or sign a higher generation with the \
                                                digest that 'sha256sum' prints for this one"
                    .into()
            }
            DeliveryError::Unusable { .. } => {
                "write it with 'sha256sum' over the files of that version, and sign a higher generation with its digest"
                    .into()
            }
            DeliveryError::OtherFile { .. } => "put the file of that build there".into(),
            DeliveryError::Nameless => "build the image with one (mkosi: 'ImageId=')".into(),
            DeliveryError::NoProgram { .. } => {
                "put systemd-sysupdate into the image (Debian: systemd-container), or leave 'spec.image.source' out"
                    .into()
            }
            DeliveryError::CannotUnlock => "build a higher version with this release of quorate, and apply that".into(),
            DeliveryError::Lacks { services } => services::remedy(services),
            DeliveryError::NotInstalled { .. } | DeliveryError::Systemd(_) => {
                "'journalctl -u quorate-image' shows the full error".into()
            }
        }
    }
}
