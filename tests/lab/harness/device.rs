//! Loop devices, which stand in for the drives of a container.

use super::must;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A block device over an image file, until it is dropped.
#[derive(Debug)]
pub struct Loop(pub PathBuf);

impl Loop {
    /// Returns a read-only drive.
    pub fn over(image: &Path) -> anyhow::Result<Self> {
        Self::attach(image, &["--read-only"])
    }

    /// Returns a disk that can be written to.
    pub fn writable(image: &Path) -> anyhow::Result<Self> {
        Self::attach(image, &[])
    }

    fn attach(image: &Path, options: &[&str]) -> anyhow::Result<Self> {
        let output = must(Command::new("losetup").args(["--find", "--show"]).args(options).arg(image))?;
        Ok(Self(String::from_utf8_lossy(&output.stdout).trim().into()))
    }
}

impl Drop for Loop {
    fn drop(&mut self) {
        let _let_go = Command::new("losetup").arg("--detach").arg(&self.0).status();
    }
}
