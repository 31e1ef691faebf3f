//! The unit's `ExecReload=`. It does what `Type=notify-reload` does, which systemd has only since 253.

use super::driver::read_config;
use super::state::State;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io;
use std::path::Path;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(10);
const LOOKS: usize = 3000;

/// Sends SIGHUP to the daemon, and waits until its state names the configuration.
///
/// # Errors
/// The configuration is invalid, or the daemon does not load it.
pub fn request(daemon: i32, config: &Path, state: &Path) -> io::Result<()> {
    let (_, digest) = read_config(config).map_err(io::Error::other)?;
    kill(Pid::from_raw(daemon), Signal::SIGHUP)?;
    for _ in 0..LOOKS {
        let state: State = serde_json::from_slice(&std::fs::read(state)?)?;
        if state.config_digest == digest || state.held_back == Some(digest) {
            return Ok(());
        }
        std::thread::sleep(PAUSE);
    }
    Err(io::Error::other("the daemon has not loaded its configuration; run 'systemctl restart quorate-vrrpd'"))
}
