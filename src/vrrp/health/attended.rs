//! The connection of an HTTPS probe. While its answer is late, it collects the evidence for [`freeze`].

use super::Patience;
use super::freeze::{self, Evidence, Verdict};
use super::probe::{FROZEN, STALLED, is_timeout};
use super::processors::Times;
use crate::client_list::Client;
use crate::inet_diag::Diag;
use rustls::ClientConnection;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// Returns the error for a loopback server that took no connection in time, which means that its accept queue is full.
pub(super) fn explain_full_queue(server: SocketAddr, patience: Patience) -> io::Error {
    let Ok(connections) = Diag::open().and_then(|mut diag| diag.traffic(Some(server.port()))) else {
        return io::ErrorKind::TimedOut.into();
    };
    let connections: Vec<_> = connections.into_iter().map(|(_, traffic)| traffic).collect();
    if freeze::is_frozen_behind_queue(&connections, patience.silence) {
        return FROZEN.into();
    }
    // A stalled attempt is counted with its whole time.
    std::thread::sleep(patience.grace);
    STALLED.into()
}

/// A connection whose reads end by the attempt's [`Patience`], or as soon as the server is frozen.
pub(super) struct Attended<'a> {
    stream: &'a TcpStream,
    server: SocketAddr,
    patience: Patience,
    /// Begins the TLS session of a second connection.
    session: &'a dyn Fn() -> io::Result<ClientConnection>,
    start: Instant,
    /// The last byte on either connection, or the start.
    heard: Instant,
    /// True when the server has shown that it runs, or the host may have kept it from running.
    has_grace: bool,
    second: Option<TcpStream>,
    /// The bytes that the server had written to each client at the last look, and when they last grew.
    written: BTreeMap<Client, u64>,
    wrote: Option<Instant>,
    /// The time of the last look, and the processors' times then.
    looked: Option<(Instant, Times)>,
}

#[expect(clippy::disallowed_methods, reason = "a driver: it waits by the clock")]
impl<'a> Attended<'a> {
    /// Attends `stream`, whose attempt began at `start`.
    pub(super) fn new(
        stream: &'a TcpStream,
        start: Instant,
        patience: Patience,
        session: &'a dyn Fn() -> io::Result<ClientConnection>,
    ) -> io::Result<Self> {
        Ok(Self {
            stream,
            server: stream.peer_addr()?,
            patience,
            session,
            start,
            heard: start,
            has_grace: false,
            second: None,
            written: BTreeMap::new(),
            wrote: None,
            looked: None,
        })
    }

    /// Waits for bytes until they are late. Returns none then, unless the attempt has ended.
    fn read_until_late(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let Patience { limit, grace, silence } = self.patience;
        let left = if self.has_grace { limit + grace } else { limit }.saturating_sub(self.start.elapsed());
        if left.is_zero() {
            return Err(if self.has_grace { STALLED } else { io::ErrorKind::TimedOut }.into());
        }
        let (late, began) = (freeze::late_after(silence), Instant::now());
        self.stream.set_read_timeout(Some(left.min(late)))?;
        match self.stream.read(buffer) {
            // A wait that took much longer was a pause of the whole host, in which the server could not answer.
            Err(error) if is_timeout(&error) => {
                self.examine(left >= late, began.elapsed() >= late * 3 / 2).map(|()| None)
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(None),
            read => {
                self.hear();
                read.map(Some)
            }
        }
    }

    fn hear(&mut self) {
        (self.heard, self.has_grace, self.second) = (Instant::now(), true, None);
    }

    fn examine(&mut self, had_time: bool, was_paused: bool) -> io::Result<()> {
        let is_answered = |second: &TcpStream| !second.peek(&mut [0]).is_err_and(|error| is_timeout(&error));
        if self.second.as_ref().is_some_and(is_answered) {
            self.hear();
            return Ok(());
        }
        let connections = Diag::open().and_then(|mut diag| diag.traffic(Some(self.server.port()))).unwrap_or_default();
        if connections.iter().any(|(client, now)| self.written.get(client).is_some_and(|before| now.written > *before))
        {
            self.wrote = Some(Instant::now());
        }
        self.written = connections.iter().map(|(client, traffic)| (*client, traffic.written)).collect();
        let connections: Vec<_> = connections.into_iter().map(|(_, traffic)| traffic).collect();
        let ignores_second = had_time && self.second.is_some();
        let (waited, wrote_ago) = (self.heard.elapsed(), self.wrote.map(|at| at.elapsed()));
        let could_run = self.had_spare_time() && !was_paused;
        let evidence = Evidence { waited, ignores_second, could_run, wrote_ago, connections: &connections };
        match freeze::judge(&evidence, self.patience.silence) {
            Verdict::Frozen => return Err(FROZEN.into()),
            Verdict::Runs | Verdict::Starved => self.has_grace = true,
            Verdict::Unknown if self.second.is_none() => match self.open_second() {
                Ok(second) => self.second = Some(second),
                // The accept queue is full. The next attempt tells whether the server still writes.
                Err(error) => self.has_grace |= is_timeout(&error),
            },
            Verdict::Unknown => {}
        }
        Ok(())
    }

    /// Returns whether the host had spare processor time since the last call.
    fn had_spare_time(&mut self) -> bool {
        let now = Times::read().map(|times| (Instant::now(), times));
        let before = std::mem::replace(&mut self.looked, now);
        before.zip(now).is_some_and(|((then, before), (now, times))| times.had_spare_time(before, now - then))
    }

    fn open_second(&self) -> io::Result<TcpStream> {
        /// Loopback connects at once, unless the server's queue is full.
        const CONNECTED_WITHIN: Duration = Duration::from_millis(10);
        let mut second = TcpStream::connect_timeout(&self.server, CONNECTED_WITHIN)?;
        (self.session)()?.write_tls(&mut second)?;
        second.set_nonblocking(true)?;
        Ok(second)
    }
}

impl Read for Attended<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(bytes) = self.read_until_late(buffer)? {
                return Ok(bytes);
            }
        }
    }
}

impl Write for Attended<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
