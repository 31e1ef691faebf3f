//! Reads a folder that `make packages` wrote, and verifies its checksums.

use super::input;
use crate::exit;
use crate::remote::plan::packages::Package;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::hashing::Hasher;
use quorate_base::sanitize;
use std::fs::File;
use std::path::Path;

/// Returns the packages that SHA256SUMS lists and the folder has.
pub fn list(folder: &Path) -> Result<Vec<Package>> {
    let remedy = || format!("give --packages the folder that 'make packages' wrote, not '{}'", sanitize::path(folder));
    let sums = input::read(&folder.join("SHA256SUMS")).map_err(|error| anyhow!(exit::without_class(&error)));
    let sums = sums.with_context(remedy).context(Exit::Usage)?;
    let listed = quorate_base::text::lossy(&sums).lines().filter_map(Package::listed).collect::<Vec<_>>();
    Ok(listed.into_iter().filter(|package| folder.join(&package.file).exists()).collect())
}

pub fn open(folder: &Path, package: &Package) -> Result<File> {
    let path = folder.join(&package.file);
    File::open(&path).with_context(|| format!("cannot read '{}'", sanitize::path(&path)))
}

/// Fails unless the file has its listed checksum.
pub fn verify(folder: &Path, package: &Package) -> Result<()> {
    if Hasher::of(open(folder, package)?)?.digest() == package.digest {
        return Ok(());
    }
    let file = sanitize::path(&folder.join(&package.file));
    Err(anyhow!("'{file}' does not match SHA256SUMS; copy or build the packages again")).context(Exit::NotTrusted)
}
