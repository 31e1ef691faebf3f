//! The rule by which versions read each other's JSON: state files, formation messages and records in etcd.
//!
//! - A reader ignores fields that it does not know, so a writer may add one that is safe to ignore.
//! - A writer that adds anything else sets `formatVersion` above 1, and this version refuses the record.
//! - A refused or damaged record is unknown. The caller must not treat it as absent.

use serde::Deserialize;
use serde::de::{DeserializeOwned, Error};

/// The format of a record that names none.
const FORMAT: u64 = 1;

/// Reads a record.
///
/// # Errors
/// It is damaged, or has a later format.
pub fn read<T: DeserializeOwned>(bytes: &[u8]) -> serde_json::Result<T> {
    check_format(bytes)?;
    serde_json::from_slice(bytes)
}

/// Refuses a record of a later format. Damage is left to the reader of the record.
pub(crate) fn check_format(bytes: &[u8]) -> serde_json::Result<()> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Head {
        format_version: u64,
    }
    match serde_json::from_slice(bytes) {
        Ok(Head { format_version }) if format_version > FORMAT && bytes.trim_ascii_start().starts_with(b"{") => {
            Err(Error::custom(format!("it has format {format_version}, which needs a newer version of quorate")))
        }
        _ => Ok(()),
    }
}
