//! The workstation's one polling loop.

use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(200);

/// The result of one question.
#[derive(Debug)]
pub enum Poll<T> {
    /// The wait is over.
    Ready(T),
    /// The wait goes on. It has a progress line, and the result if time runs out.
    Pending(String, T),
}

/// Repeats `ask`, which gets the time since the start, until it is ready or `limit` is over. `tell` gets each new
/// progress line. The pause grows to `pause` as the wait does, and a slow answer lengthens it, up to five times.
#[expect(clippy::disallowed_methods, reason = "the workstation waits by the real clock")]
pub fn poll<T>(
    limit: Duration,
    pause: Duration,
    mut tell: impl FnMut(&str),
    mut ask: impl FnMut(Duration) -> Poll<T>,
) -> T {
    let (start, mut told) = (Instant::now(), String::new());
    loop {
        let asked = Instant::now();
        let (line, late) = match ask(start.elapsed()) {
            Poll::Ready(result) => return result,
            Poll::Pending(line, late) => (line, late),
        };
        if line != told {
            tell(&line);
            told = line;
        }
        if start.elapsed() >= limit {
            return late;
        }
        std::thread::sleep(asked.elapsed().clamp(pause.min(FIRST_PAUSE + start.elapsed() / 5), pause * 5));
    }
}
