//! One attempt of a probe: a TCP connection, or the status line of an HTTP answer. No process is spawned, no name
//! resolved.

use super::attended::{Attended, explain_full_queue};
use super::target::{Endpoint, Request, endpoint};
use super::{Attempt, Patience};
use crate::config::Target;
use quorate_base::tls::{self, Presented, Rule};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A status line is at most this long; nothing more is read.
const STATUS_LINE: usize = 64;

/// The error of a time-out after the server has shown that it runs.
pub(super) const STALLED: io::ErrorKind = io::ErrorKind::ResourceBusy;
/// The error of a server that does not run.
pub(super) const FROZEN: io::ErrorKind = io::ErrorKind::Deadlock;

/// Asks `target` once and takes `deadline` for it at most; an HTTP answer has to have one of the status codes in
/// `expect`, or 2xx where there are none.
pub fn attempt(target: &Target, expect: &[u16], deadline: Duration) -> Attempt {
    let patience = Patience { limit: deadline, grace: Duration::ZERO, silence: deadline };
    outcome(ask(target, expect, patience, &mut Tls::default(), &mut None).map(drop))
}

pub(super) fn outcome(answer: io::Result<()>) -> Attempt {
    match answer {
        Ok(()) => Attempt::Passed,
        Err(error) if error.kind() == STALLED => Attempt::Stalled,
        Err(error) if error.kind() == FROZEN => Attempt::Dead("it is frozen: it answers no connection".into()),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Attempt::Refused(error.to_string()),
        Err(error) if is_timeout(&error) => Attempt::TimedOut,
        Err(error) => Attempt::Failed(error.to_string()),
    }
}

/// Returns whether `error` is a time-out. A socket reports its own as EAGAIN.
pub(super) fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Returns the connection, still open, if the target answered as it should. Closes `former` once it has connected.
#[expect(clippy::disallowed_methods, reason = "a driver: one deadline over connecting, sending and reading")]
pub(super) fn ask(
    target: &Target,
    expect: &[u16],
    patience: Patience,
    tls: &mut Tls,
    former: &mut Option<TcpStream>,
) -> io::Result<TcpStream> {
    let start = Instant::now();
    let left = || {
        let left = patience.limit.saturating_sub(start.elapsed());
        // The socket takes zero for no limit at all.
        if left.is_zero() { Err(io::Error::from(io::ErrorKind::TimedOut)) } else { Ok(left) }
    };
    let Endpoint { address, request } = endpoint(target).map_err(io::Error::other)?;
    let stream = match TcpStream::connect_timeout(&address, left()?) {
        Err(error) if is_timeout(&error) && matches!(target, Target::Https(_)) => {
            return Err(explain_full_queue(address, patience));
        }
        stream => stream?,
    };
    // Before the request, because a server with one thread accepts nothing while a connection is open.
    *former = None;
    let Some(Request { host, path }) = request else { return Ok(stream) };
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: quorate-vrrpd\r\n\r\n");
    stream.set_write_timeout(Some(left()?))?;
    stream.set_read_timeout(Some(left()?))?;
    match target {
        Target::Https(_) => {
            let config = tls.config()?;
            let session =
                || ClientConnection::new(config.clone(), ServerName::from(address.ip())).map_err(io::Error::other);
            let attended = Attended::new(&stream, start, patience, &session)?;
            // An API server gives up on a stalled etcd just when the attempt ends, and answers with an error.
            let is_late = |error: &io::Error| error.kind() == io::ErrorKind::Other && left().is_err();
            status(StreamOwned::new(session()?, attended), &request, expect, || Ok(Duration::MAX))
                .map_err(|error| if is_late(&error) { STALLED.into() } else { error })?;
        }
        _ => status(&stream, &request, expect, left)?,
    }
    Ok(stream)
}

/// Sends the request and reads as far as the status, under the same deadline.
fn status(
    mut stream: impl Read + Write,
    request: &str,
    expect: &[u16],
    left: impl Fn() -> io::Result<Duration>,
) -> io::Result<()> {
    stream.write_all(request.as_bytes())?;
    let mut line = Vec::with_capacity(STATUS_LINE);
    while !line.contains(&b'\n') && line.len() < STATUS_LINE {
        // A server that drips an octet at a time has only this long for all of them.
        left()?;
        let mut piece = [0; STATUS_LINE];
        match stream.read(&mut piece[line.len()..]) {
            Ok(0) => break,
            Ok(octets) => line.extend(&piece[line.len()..][..octets]),
            // The kernel never restarts a read with a time-out, after a signal or a pause of this process.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    line.truncate(line.iter().position(|octet| *octet == b'\n').map_or(STATUS_LINE, |end| end + 1));
    // HTTP/1.1 200 OK
    let code = line.split(|octet| *octet == b' ').nth(1).and_then(|code| std::str::from_utf8(code).ok());
    match code.and_then(|code| code.trim().parse::<u16>().ok()) {
        Some(code) if expect.contains(&code) => Ok(()),
        Some(200..=299) if expect.is_empty() => Ok(()),
        Some(401) => Err(io::Error::other(
            "it answers 401: probes send no certificate, so allow anonymous access to its path, or add 401 to 'expect'",
        )),
        Some(code) => Err(io::Error::other(format!("it answers {code}"))),
        None if line.is_empty() => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "it closes without an answer")),
        None => Err(io::Error::other("it does not answer in HTTP")),
    }
}

/// The TLS client of one probe. It resumes its last session, which saves the server an RSA signature per attempt.
#[derive(Debug, Default)]
pub(super) struct Tls(Option<Arc<ClientConfig>>);

impl Tls {
    /// Probes speak https only to loopback. What answers there is this host itself, whatever its certificate says.
    fn config(&mut self) -> io::Result<Arc<ClientConfig>> {
        if let Some(config) = &self.0 {
            return Ok(Arc::clone(config));
        }
        let builder = ClientConfig::builder_with_provider(quorate_base::tls::provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        Ok(Arc::clone(self.0.insert(Arc::new(tls::judged_by(builder, ThisHost).with_no_client_auth()))))
    }
}

/// Takes any certificate.
#[derive(Debug)]
struct ThisHost;

impl Rule for ThisHost {
    fn judge(&self, _: &Presented<'_>) -> Result<(), rustls::Error> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{HandshakeKind, ServerConfig, ServerConnection};
    use std::net::{SocketAddr, TcpListener};

    const DEADLINE: Duration = Duration::from_secs(5);
    const LATE: Duration = Duration::from_secs(3);
    const NEVER: Duration = Duration::from_secs(600);

    /// Returns a server that reads a request and gives this answer, once.
    fn answering(answer: &'static [u8]) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 512]);
            let _ = stream.write_all(answer);
        });
        address
    }

    fn http(answer: &'static [u8]) -> Attempt {
        attempt(&Target::Http(format!("http://{}/healthz", answering(answer))), &[], DEADLINE)
    }

    #[test]
    fn only_the_named_status_codes_pass_where_some_are_named() {
        let asked = |answer: &'static [u8]| {
            attempt(&Target::Http(format!("http://{}/livez", answering(answer))), &[200, 401], DEADLINE)
        };
        assert_eq!(asked(b"HTTP/1.1 401 Unauthorized\r\n\r\n"), Attempt::Passed);
        assert_eq!(asked(b"HTTP/1.1 200 OK\r\n\r\n"), Attempt::Passed);
        assert_eq!(asked(b"HTTP/1.1 204 No Content\r\n\r\n"), Attempt::Failed("it answers 204".into()));
        assert_eq!(asked(b"HTTP/1.1 500 Broken\r\n\r\n"), Attempt::Failed("it answers 500".into()));
    }

    #[test]
    fn only_a_2xx_answer_passes() {
        assert_eq!(http(b"HTTP/1.1 200 OK\r\n\r\n"), Attempt::Passed);
        assert_eq!(http(b"HTTP/1.1 200\r\nServer: terse\r\n\r\n"), Attempt::Passed);
        assert_eq!(http(b"HTTP/1.0 204 No Content\r\n\r\n"), Attempt::Passed);
        assert_eq!(http(b"HTTP/1.1 503 Service Unavailable\r\n\r\n"), Attempt::Failed("it answers 503".into()));
        assert_eq!(http(b"HTTP/1.1 301 Elsewhere\r\n\r\n"), Attempt::Failed("it answers 301".into()));
        let refused = http(b"HTTP/1.1 401 Unauthorized\r\n\r\n");
        assert!(matches!(&refused, Attempt::Failed(why) if why.contains("'expect'")), "{refused:?}");
        for strange in [&b""[..], b"hello", b"HTTP/1.1 2000 \r\n", &[b'x'; 600]] {
            assert!(matches!(http(strange), Attempt::Failed(_)), "{strange:?}");
        }
    }

    #[test]
    fn an_interrupted_read_is_no_failure() {
        struct Paused(bool);
        impl Read for Paused {
            fn read(&mut self, mut buffer: &mut [u8]) -> io::Result<usize> {
                if std::mem::take(&mut self.0) {
                    return Err(io::ErrorKind::Interrupted.into());
                }
                buffer.write(b"HTTP/1.1 200 OK\r\n")
            }
        }
        impl Write for Paused {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                Ok(bytes.len())
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        assert_eq!(outcome(status(Paused(true), "GET", &[], || Ok(DEADLINE))), Attempt::Passed);
    }

    #[test]
    fn a_connection_is_enough_for_tcp_and_a_closed_port_fails() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Tcp(listener.local_addr().unwrap().to_string());
        assert_eq!(attempt(&target, &[], DEADLINE), Attempt::Passed);
        drop(listener);
        assert!(matches!(attempt(&target, &[], DEADLINE), Attempt::Refused(_)));
    }

    #[test]
    fn a_silent_server_fails_at_the_deadline() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Http(format!("http://{}/", listener.local_addr().unwrap()));
        assert_eq!(attempt(&target, &[], Duration::from_millis(50)), Attempt::TimedOut);
        let target = Target::Https(format!("https://{}/", listener.local_addr().unwrap()));
        let patience =
            Patience { limit: Duration::from_millis(50), grace: Duration::from_secs(3600), silence: DEADLINE };
        assert_eq!(
            outcome(ask(&target, &[], patience, &mut Tls::default(), &mut None).map(drop)),
            Attempt::TimedOut,
            "silence gets no grace"
        );
    }

    fn self_signed() -> Arc<ServerConfig> {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(["another".into()]).unwrap().self_signed(&key).unwrap();
        let provider = quorate_base::tls::provider();
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::try_from(key.serialize_der()).unwrap())
            .unwrap();
        Arc::new(server)
    }

    #[test]
    fn a_probe_resumes_its_tls_session_and_outlives_a_server_that_forgot_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Https(format!("https://{}/livez", listener.local_addr().unwrap()));
        let served = std::thread::spawn(move || {
            let (first, restarted) = (self_signed(), self_signed());
            [first.clone(), first, restarted].map(|server| {
                let mut stream = StreamOwned::new(ServerConnection::new(server).unwrap(), listener.accept().unwrap().0);
                assert!(stream.read(&mut [0; 512]).unwrap() > 0);
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
                stream.conn.handshake_kind().unwrap()
            })
        });
        let (patience, mut tls) = (Patience { limit: DEADLINE, grace: DEADLINE, silence: DEADLINE }, Tls::default());
        for _ in 0..3 {
            ask(&target, &[], patience, &mut tls, &mut None).unwrap();
        }
        assert_eq!(served.join().unwrap(), [HandshakeKind::Full, HandshakeKind::Resumed, HandshakeKind::Full]);
    }

    /// Returns a server that completes the handshake of so many `connections`, and answers each after `delay`.
    fn late(connections: usize, delay: Duration) -> Target {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Https(format!("https://{}/livez", listener.local_addr().unwrap()));
        let config = self_signed();
        std::thread::spawn(move || {
            for stream in listener.incoming().take(connections) {
                let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream.unwrap());
                std::thread::spawn(move || {
                    let _ = stream.read(&mut [0; 512]);
                    std::thread::sleep(delay);
                    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").and_then(|()| stream.flush())
                });
            }
            std::thread::sleep(delay);
        });
        target
    }

    fn asked(target: &Target, limit: Duration, grace: Duration) -> Attempt {
        let patience = Patience { limit, grace, silence: LATE / 2 };
        outcome(ask(target, &[], patience, &mut Tls::default(), &mut None).map(drop))
    }

    #[test]
    fn a_server_that_completes_its_handshakes_and_never_answers_has_stalled() {
        assert_eq!(asked(&late(usize::MAX, NEVER), LATE, Duration::ZERO), Attempt::Stalled);
    }

    #[test]
    fn a_server_that_freezes_before_or_in_its_answer_is_not_waited_for() {
        for connections in [0, 1] {
            let attempt = asked(&late(connections, NEVER), NEVER / 10, Duration::ZERO);
            assert!(matches!(&attempt, Attempt::Dead(why) if why.contains("frozen")), "{attempt:?}");
        }
    }

    #[test]
    fn a_wrong_answer_that_comes_late_is_a_stall() {
        let patience = Patience { limit: LATE - Duration::from_millis(200), grace: DEADLINE, silence: NEVER };
        let answer = ask(&late(usize::MAX, LATE), &[204], patience, &mut Tls::default(), &mut None);
        assert_eq!(outcome(answer.map(drop)), Attempt::Stalled);
    }

    #[test]
    fn a_server_that_only_serves_its_other_clients_has_stalled() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Https(format!("https://{}/livez", listener.local_addr().unwrap()));
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let mut served = listener.accept().unwrap().0;
        std::thread::spawn(move || {
            while served.write_all(b".").is_ok() {
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        assert_eq!(asked(&target, LATE, Duration::ZERO), Attempt::Stalled);
    }

    #[test]
    fn a_full_accept_queue_is_a_stall_until_the_server_stops_writing() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let target = Target::Https(format!("https://{address}/livez"));
        let _client = TcpStream::connect(address).unwrap();
        let mut served = listener.accept().unwrap().0;
        nix::sys::socket::listen(&listener, nix::sys::socket::Backlog::new(0).unwrap()).unwrap();
        let _queued = TcpStream::connect(address).unwrap();
        served.write_all(b".").unwrap();
        assert_eq!(asked(&target, Duration::from_millis(50), Duration::ZERO), Attempt::Stalled);
        assert!(matches!(asked(&target, LATE, Duration::ZERO), Attempt::Dead(_)));
    }

    #[test]
    fn https_on_loopback_is_asked_without_verifying_its_certificate_and_may_answer_late() {
        assert_eq!(asked(&late(usize::MAX, LATE), LATE - Duration::from_millis(200), DEADLINE), Attempt::Passed);
    }
}
