//! The destination of log events: the journal with their fields when systemd connected us to it, otherwise stderr.
//!
//! Library code only emits `tracing` events; the two programs call [`start`] once and decide nothing themselves.

use crate::sanitize;
use std::error::Error;
#[cfg(target_os = "linux")]
use std::io::IsTerminal;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Logs a warning with a [`Code`](crate::code::Code) in `QUORATE_CODE`: `warning!(DiskLow, "text")`.
#[macro_export]
macro_rules! warning {
    ($code:ident, $($text:tt)+) => { tracing::warn!(quorate_code = $crate::code::Code::$code.name(), $($text)+) };
}

/// The destination of log events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Log {
    /// The journal, as structured entries.
    Journal,
    /// stderr of a terminal, a file or a pipe.
    Stderr,
}

/// Connects `tracing` once per process. systemd sets JOURNAL_STREAM for what it connects to the journal; a terminal on
/// stderr means that a person is looking here all the same.
pub fn start() -> Log {
    let registry = tracing_subscriber::registry().with(LevelFilter::INFO);
    #[cfg(target_os = "linux")]
    if std::env::var_os("JOURNAL_STREAM").is_some()
        && !std::io::stderr().is_terminal()
        && let Ok(journal) = tracing_journald::layer()
    {
        // Without a prefix: `quorate_step` becomes QUORATE_STEP=, which is what the runbook names.
        registry.with(journal.with_field_prefix(None)).init();
        return Log::Journal;
    }
    let plain = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_target(false).without_time();
    // A line that cannot be written is lost; telling so on the same descriptor would end the process.
    let plain = plain.log_internal_errors(false);
    registry.with(plain).init();
    Log::Stderr
}

/// Returns an error with its causes on one harmless line. A `Display` of ours never repeats its source, so the whole
/// reads as one sentence; of what a library repeats all the same, nothing is said twice.
pub fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let said = error.to_string();
        if !text.ends_with(&said) {
            text = format!("{text}: {said}");
        }
        cause = error.source();
    }
    sanitize::sentence(&text)
}
