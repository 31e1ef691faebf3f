//! Keeps files with private keys out of `git add`.

use quorate_base::durable;
use quorate_base::durable::DurableError;
use std::io::ErrorKind;
use std::path::Path;

/// The secrets that the manual's steps put into the site's folder. Folders with secrets have their own lists.
pub const SITE: [&str; 6] = ["*.credentials", "*.db", "*.key", "encryption.yaml", "kubernetes-keys.json", "node.pem"];

/// Adds the `patterns` that the `.gitignore` in `folder` lacks. They go first, so the user's own lines override them.
pub fn add(folder: &Path, patterns: &[&str]) -> Result<(), DurableError> {
    let file = folder.join(".gitignore");
    let before = match std::fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read.map_err(durable::failed("read", &file))?,
    };
    let text = String::from_utf8_lossy(&before);
    let missing = patterns.iter().filter(|pattern| text.lines().all(|line| line != **pattern));
    let added: String = missing.flat_map(|pattern| [pattern, "\n"]).collect();
    if added.is_empty() { Ok(()) } else { durable::replace(&file, &[added.as_bytes(), &before].concat(), 0o644, None) }
}
