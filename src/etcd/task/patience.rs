//! The deadline of an action.

use tokio::time::Instant;

/// The time limit of an action, and the callback that reports what it waits for.
#[derive(Clone, Copy)]
pub struct Deadline<'a> {
    /// The action ends with `EtcdError::Waiting` by then.
    pub until: Instant,
    /// Hears a sentence whenever what is awaited changes.
    pub progress: &'a dyn Fn(&str),
}

impl std::fmt::Debug for Deadline<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Patience").field("until", &self.until).finish_non_exhaustive()
    }
}
