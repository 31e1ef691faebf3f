//! The support bundle: one archive about this host, without secrets. It is never sent anywhere.
//!
//! [`gather`] reads only what its table names, which excludes keys. Each file becomes an [`Entry`] through one
//! constructor, which applies [`redact`]. The bundle also names what could not be collected, and why.
//!
//! It may use the folder `kubernetes`.

pub mod gather;
pub mod journal;
pub mod redact;
pub mod units;

/// One file of the bundle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    name: String,
    content: String,
}

impl Entry {
    /// Returns what was read, without its secrets.
    pub fn new(name: impl Into<String>, read: &[u8]) -> Self {
        Self { name: name.into(), content: redact::redacted(&String::from_utf8_lossy(read)) }
    }

    /// Returns why there is nothing of that name.
    pub fn missing(name: &str, why: &str) -> Self {
        Self::new(format!("{name}.missing"), format!("{why}\n").as_bytes())
    }

    /// Returns its path inside the bundle.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns its text.
    pub fn content(&self) -> &str {
        &self.content
    }
}
