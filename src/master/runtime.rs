//! The async runtime of a command.

use anyhow::{Context, Result};
use tokio::runtime::{Builder, Runtime};

/// Starts a runtime on the calling thread.
pub fn start() -> Result<Runtime> {
    Builder::new_current_thread().enable_all().build().context("cannot start")
}
