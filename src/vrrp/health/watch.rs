//! Keeps a probe's connection open until the next attempt, to notice at once when the target dies.
//!
//! The kernel closes a dead process's sockets. A connection that closes, followed by a refused one, therefore proves
//! the death, and needs no further attempts.

use super::probe::{Tls, ask, outcome};
use super::{Attempt, Patience};
use crate::config::Probe;
use std::io::{self, ErrorKind, Read};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The kernel closes a dying process's sockets one by one, so its listener may still accept and then reset this often.
const RECONNECTS: usize = 3;
/// Bytes read from a held connection. A target that sends more is left alone until the next attempt.
const MOST_BYTES: usize = 64 * 1024;

/// The connection of one probe.
#[derive(Debug, Default)]
pub struct Watch {
    held: Option<TcpStream>,
    tls: Tls,
    /// True when the last connection stayed open for its whole interval. A target that closes each one after its
    /// answer is only polled.
    keeps_open: bool,
    /// True when such a target has just closed the held connection.
    closed: bool,
}

impl Watch {
    /// Makes one attempt over a new connection, and keeps that connection.
    pub fn attempt(&mut self, probe: &Probe, patience: Patience) -> Attempt {
        let mut closed = std::mem::take(&mut self.closed);
        let mut answer = ask(&probe.target, &probe.expect, patience, &mut self.tls, &mut self.held);
        for _ in 0..RECONNECTS {
            if !self.keeps_open || !answer.as_ref().is_err_and(is_cut) {
                break;
            }
            closed = true;
            answer = ask(&probe.target, &probe.expect, patience, &mut self.tls, &mut self.held);
        }
        let refused = answer.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
        // The target may have died since the last wait. The former connection shows that in the next one.
        self.held.take_if(|_| closed || !refused);
        self.keeps_open &= !closed && (answer.is_ok() || self.held.is_some());
        match answer {
            Err(error) if closed && refused => Attempt::Dead(error.to_string()),
            answer => outcome(answer.map(|stream| self.held = Some(stream))),
        }
    }

    /// Waits until `next`, the time of the next attempt. Returns early if the target closes the connection.
    #[expect(clippy::disallowed_methods, reason = "a driver: it paces attempts by the clock")]
    pub fn wait(&mut self, next: Instant) {
        let left = || next.saturating_duration_since(Instant::now());
        if let Some(stream) = &self.held {
            let closed = closes(stream, left);
            self.closed = closed && self.keeps_open;
            self.keeps_open |= !closed;
        }
        if !self.closed {
            sleep(left());
        }
    }
}

/// Discards what `stream` delivers, and returns whether it ends while time is `left`.
fn closes(mut stream: &TcpStream, left: impl Fn() -> Duration) -> bool {
    let (mut piece, mut read) = ([0; 4096], 0);
    // A socket refuses a time-out of zero.
    while read < MOST_BYTES && stream.set_read_timeout(Some(left())).is_ok() {
        match stream.read(&mut piece) {
            Ok(0) => return true,
            Ok(bytes) => read += bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return is_cut(&error),
        }
    }
    false
}

fn is_cut(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof)
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "real sockets run by the real clock")]
mod tests {
    use super::*;
    use crate::config::Target;
    use std::net::TcpListener;

    const BRIEF: Duration = Duration::from_millis(50);
    /// Only a wait that misses the close reaches this.
    const NEVER: Duration = Duration::from_secs(600);
    const PATIENT: Patience = Patience { limit: NEVER, grace: Duration::ZERO, silence: NEVER };

    /// Returns a server, and a watch that has held a connection to it for one interval and holds the next.
    fn watched() -> (TcpListener, Probe, Watch) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Tcp(listener.local_addr().unwrap().to_string());
        let probe = Probe { target, expect: Vec::new(), interval_ms: 1000, fall: 3, rise: 2 };
        let mut watch = Watch::default();
        assert_eq!(watch.attempt(&probe, PATIENT), Attempt::Passed);
        watch.wait(Instant::now() + BRIEF);
        drop(listener.accept().unwrap());
        assert_eq!(watch.attempt(&probe, PATIENT), Attempt::Passed);
        (listener, probe, watch)
    }

    #[test]
    fn a_closed_connection_and_a_refused_one_prove_a_death() {
        let (listener, probe, mut watch) = watched();
        drop(listener);
        watch.wait(Instant::now() + NEVER);
        assert!(matches!(watch.attempt(&probe, PATIENT), Attempt::Dead(_)));
        assert!(matches!(watch.attempt(&probe, PATIENT), Attempt::Refused(_)));
    }

    #[test]
    fn a_death_between_a_wait_and_the_next_attempt_is_proved_too() {
        let (listener, probe, mut watch) = watched();
        watch.wait(Instant::now() + BRIEF);
        drop(listener);
        assert!(matches!(watch.attempt(&probe, PATIENT), Attempt::Refused(_)));
        watch.wait(Instant::now() + BRIEF);
        assert!(matches!(watch.attempt(&probe, PATIENT), Attempt::Dead(_)));
    }

    #[test]
    fn a_refused_connection_alone_is_one_failure() {
        let (listener, probe, mut watch) = watched();
        let _served = listener.accept().unwrap();
        drop(listener);
        watch.wait(Instant::now() + BRIEF);
        assert!(matches!(watch.attempt(&probe, PATIENT), Attempt::Refused(_)));
    }

    #[test]
    fn a_target_that_closes_connections_stays_healthy_and_is_polled_at_the_interval() {
        let (listener, probe, mut watch) = watched();
        drop(listener.accept().unwrap());
        watch.wait(Instant::now() + NEVER);
        for _ in 0..3 {
            assert_eq!(watch.attempt(&probe, PATIENT), Attempt::Passed);
            drop(listener.accept().unwrap());
            let next = Instant::now() + BRIEF * 4;
            watch.wait(next);
            assert!(Instant::now() >= next);
        }
    }
}
