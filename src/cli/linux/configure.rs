//! `quorate configure`: what quorate-host.service runs.

use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{notify, sayln};
use quorate_master::host::{Report, State};
use quorate_master::reconcile::configure;
use quorate_master::runtime;

/// Applies `spec.host` to this host.
///
/// # Errors
/// As [`configure::run`].
pub fn run() -> Result<Exit> {
    let runtime = runtime::start()?;
    // The boot goes on once the confirmed network is in place; it does not wait for a trial.
    let ready = || drop(notify::send(&[notify::State::Ready]));
    let mut told = None;
    let mut tell = |report: &Report| {
        ready();
        if told.replace(report.clone()).as_ref() != Some(report) {
            match report.state {
                State::Applied => sayln!("spec.host is applied"),
                State::Pending => sayln!("network change: {}", report.why),
                State::Reverted => sayln!("the network change is reverted: {}", report.why),
                State::Failed => sayln!("spec.host is not applied: {}", report.why),
            }
        }
    };
    runtime.block_on(configure::run(&Paths::default(), &mut tell)).context(Exit::Failed)?;
    ready();
    Ok(Exit::Fine)
}
