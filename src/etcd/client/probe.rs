//! One HTTPS exchange with another master, with a deadline on everything; and the look at its etcd peer port.
//!
//! etcd's peer port answers `/members` without quorum, so it tells whether a cluster exists when nothing else does.
//! Its answer may be stale: it is evidence, never a ground for a change. Only a refused connection says that
//! nothing listens; every other failure is unknown.

use super::metrics::Metrics;
use crate::client::http;
use crate::client::http::HttpError;
use crate::cluster::PeerSeen;
use crate::cluster::list::Listed;
use crate::{CLIENT_PORT, PEER_PORT, Role};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::{Request, Response, StatusCode};
use jiff::Timestamp;
use quorate_base::clock::now;
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use serde::Deserialize;
use std::error::Error as _;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;

/// For a connection and its TLS handshake. Masters are near each other; a dead one must not hold up a run.
pub const CONNECT_DEADLINE: Duration = Duration::from_millis(1000);
/// For a whole exchange.
pub const EXCHANGE_DEADLINE: Duration = Duration::from_millis(2000);
/// For a hash of the whole database.
const HASH_DEADLINE: Duration = Duration::from_secs(120);
/// An answer has a few hundred bytes per master; more than this is not one.
pub const BODY_LIMIT_BYTES: usize = 64 * 1024;
const METRICS_LIMIT_BYTES: usize = 4 << 20;

/// The reason why an exchange gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The host answered that nothing listens there.
    #[error("nothing listens on {0}")]
    Refused(SocketAddr),
    /// No connection.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// The address.
        address: SocketAddr,
        /// The reason.
        source: std::io::Error,
    },
    /// The deadline passed.
    #[error("{0} does not answer")]
    TimedOut(SocketAddr),
    /// It could not prove who it is, or did not accept this master's certificate.
    #[error("no TLS with {address}: {source}")]
    Tls {
        /// The address.
        address: SocketAddr,
        /// The reason.
        source: std::io::Error,
    },
    /// The exchange broke off.
    #[error("{address} broke off: {why}")]
    Http {
        /// The address.
        address: SocketAddr,
        /// The reason.
        why: String,
    },
}

/// Sends `request` to `name` at `address` and returns the whole answer. `name` has to be proved by the certificate.
///
/// # Errors
/// A variant per reason; only [`ProbeError::Refused`] tells something about the other side.
pub async fn exchange(
    tls: &Arc<ClientConfig>,
    name: &NodeName,
    address: SocketAddr,
    request: Request<Full<Bytes>>,
) -> Result<Response<Bytes>, ProbeError> {
    talk(None, tls, name, address, request, EXCHANGE_DEADLINE, BODY_LIMIT_BYTES).await.map(|(_, answer)| answer)
}

/// Does what [`exchange`] does, from the address that the manifest gives this master where the host has it: the other
/// side keeps places for those addresses ([`crate::genesis::admission`]).
///
/// # Errors
/// As [`exchange`].
pub async fn exchange_from(
    own: IpAddr,
    tls: &Arc<ClientConfig>,
    name: &NodeName,
    address: SocketAddr,
    request: Request<Full<Bytes>>,
) -> Result<Response<Bytes>, ProbeError> {
    talk(Some(own), tls, name, address, request, EXCHANGE_DEADLINE, BODY_LIMIT_BYTES).await.map(|(_, answer)| answer)
}

/// Returns the certificate that the etcd of `name` shows at its peer port, once it accepted this master's: in TLS 1.3
/// only an answer proves that (RFC 8446 §4.4.2.4).
///
/// # Errors
/// As [`exchange`].
pub async fn certificate(
    tls: &Arc<ClientConfig>,
    name: &NodeName,
    address: IpAddr,
) -> Result<CertificateDer<'static>, ProbeError> {
    let address = SocketAddr::new(address, PEER_PORT);
    let broke_off = |why: String| ProbeError::Http { address, why };
    let request = Request::get("/raft/probing").header("host", address.to_string()).body(Full::default());
    let request = request.map_err(|error| broke_off(error.to_string()))?;
    let (certificate, _) = talk(None, tls, name, address, request, EXCHANGE_DEADLINE, BODY_LIMIT_BYTES).await?;
    certificate.ok_or_else(|| broke_off("it showed no certificate".into()))
}

/// Connects, from `own` if this host has that address.
async fn connect(own: Option<IpAddr>, address: SocketAddr) -> std::io::Result<TcpStream> {
    if let Some(own) = own {
        let socket = if own.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Ports of connections that ended a moment ago are as good as others.
        socket.set_reuseaddr(true)?;
        if socket.bind(SocketAddr::new(own, 0)).is_ok() {
            return socket.connect(address).await;
        }
    }
    TcpStream::connect(address).await
}

async fn talk(
    own: Option<IpAddr>,
    tls: &Arc<ClientConfig>,
    name: &NodeName,
    address: SocketAddr,
    request: Request<Full<Bytes>>,
    deadline: Duration,
    limit_bytes: usize,
) -> Result<(Option<CertificateDer<'static>>, Response<Bytes>), ProbeError> {
    let broke_off = |why: String| ProbeError::Http { address, why: sanitize::line(&why) };
    let talk = async {
        let stream =
            within(CONNECT_DEADLINE, address, connect(own, address)).await?.map_err(|source| match source.kind() {
                std::io::ErrorKind::ConnectionRefused => ProbeError::Refused(address),
                _ => ProbeError::Connect { address, source },
            })?;
        // The request follows the last message of the handshake, and must not wait for its acknowledgement.
        stream.set_nodelay(true).map_err(|source| ProbeError::Connect { address, source })?;
        let server = ServerName::try_from(name.to_string()).map_err(|error| broke_off(error.to_string()))?;
        let handshake = TlsConnector::from(tls.clone()).connect(server, stream);
        let stream = within(CONNECT_DEADLINE, address, handshake)
            .await?
            .map_err(|source| ProbeError::Tls { address, source })?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|shown| shown.first()).cloned();
        let shown = shown.map(CertificateDer::into_owned);
        let answer = http::exchange(stream, request, async |answer: Response<Incoming>| {
            let (parts, body) = answer.into_parts();
            Ok::<_, HttpError>(Response::from_parts(parts, http::whole(body, limit_bytes).await?))
        });
        let answer = answer.await.map_err(|error| match tls_cause(&error) {
            Some(cause) => ProbeError::Tls { address, source: std::io::Error::other(cause.clone()) },
            None => broke_off(error.to_string()),
        })?;
        Ok((shown, answer))
    };
    within(deadline, address, talk).await?
}

/// Returns the TLS error behind a broken exchange. In TLS 1.3, a server rejects a client's certificate only after the
/// client has finished its handshake.
fn tls_cause(error: &HttpError) -> Option<&rustls::Error> {
    std::iter::successors(error.source(), |cause| (*cause).source())
        .find_map(|cause| cause.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref())
}

/// Looks at the peer port of `name`.
pub async fn members(tls: &Arc<ClientConfig>, name: &NodeName, address: IpAddr) -> PeerSeen {
    match members_once(tls, name, address).await {
        // A member that exits closes its connections too, but it accepts no second one.
        PeerSeen::HangsUp { .. } => members_once(tls, name, address).await,
        seen => seen,
    }
}

/// Returns whether the peer's etcd runs, but will never talk to this host: it has revoked this host's certificate, or has
/// one from a CA that this host does not know.
fn is_shut_out(error: &ProbeError) -> bool {
    use rustls::CertificateError::{BadSignature, UnknownIssuer};
    match error {
        ProbeError::Http { .. } => true,
        // A new CA may have the name of the old one.
        ProbeError::Tls { source, .. } => matches!(
            source.get_ref().and_then(|cause| cause.downcast_ref()),
            Some(rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature))
        ),
        _ => false,
    }
}

async fn members_once(tls: &Arc<ClientConfig>, name: &NodeName, address: IpAddr) -> PeerSeen {
    let address = SocketAddr::new(address, PEER_PORT);
    let request = Request::get("/members").header("host", address.to_string()).body(Full::default());
    let answer = match request {
        Ok(request) => exchange(tls, name, address, request).await,
        Err(error) => return PeerSeen::Silent { why: error.to_string() },
    };
    match answer {
        Err(ProbeError::Refused(_)) => PeerSeen::NotListening,
        Err(error) if is_shut_out(&error) => PeerSeen::HangsUp { why: sanitize::line(&error.to_string()) },
        Err(error) => PeerSeen::Silent { why: sanitize::line(&error.to_string()) },
        Ok(answer) => read_members(&answer)
            .unwrap_or_else(|why| PeerSeen::Silent { why: format!("{address} gave no member list: {why}") }),
    }
}

/// Returns the revision of the data that `name` has of `cluster`. Without a quorum, only the hash service on etcd's
/// peer port tells it.
pub async fn revision(tls: &Arc<ClientConfig>, name: &NodeName, address: IpAddr, cluster: u64) -> Option<i64> {
    let address = SocketAddr::new(address, PEER_PORT);
    let request = Request::get("/members/hashkv").header("host", address.to_string()).body(Full::from("{}")).ok()?;
    let (_, answer) = talk(None, tls, name, address, request, HASH_DEADLINE, BODY_LIMIT_BYTES).await.ok()?;
    answer.headers().get("x-etcd-cluster-id").filter(|id| **id == format!("{cluster:x}"))?;
    serde_json::from_slice::<serde_json::Value>(answer.body()).ok()?.pointer("/header/revision")?.as_i64()
}

/// Returns the metrics of the member of `name`.
pub async fn metrics(tls: &Arc<ClientConfig>, name: &NodeName, address: IpAddr) -> Option<Metrics> {
    let address = SocketAddr::new(address, CLIENT_PORT);
    let request = Request::get("/metrics").header("host", address.to_string()).body(Full::default()).ok()?;
    let (_, answer) = talk(None, tls, name, address, request, EXCHANGE_DEADLINE, METRICS_LIMIT_BYTES).await.ok()?;
    Some(Metrics(std::str::from_utf8(answer.body()).ok()?.into()))
}

/// Returns how many milliseconds the clock of `name` is ahead of this one's, as its etcd tells on the peer port; none
/// when it does not. Zero when its answer lies between question and answer here: a smaller difference cannot be
/// measured.
pub async fn skew_ms(tls: &Arc<ClientConfig>, name: &NodeName, address: IpAddr) -> Option<i64> {
    let address = SocketAddr::new(address, PEER_PORT);
    let request = Request::get("/raft/probing").header("host", address.to_string()).body(Full::default()).ok()?;
    let asked = now();
    let answer = exchange(tls, name, address, request).await.ok()?;
    let told: WireClock = serde_json::from_slice(answer.body()).ok()?;
    Some(between(asked, told.now, now()))
}

#[derive(Deserialize)]
struct WireClock {
    #[serde(rename = "Now")]
    now: Timestamp,
}

fn between(asked: Timestamp, told: Timestamp, heard: Timestamp) -> i64 {
    let ms = |time: Timestamp| time.as_millisecond();
    if told < asked {
        ms(told) - ms(asked)
    } else if told > heard {
        ms(told) - ms(heard)
    } else {
        0
    }
}

#[derive(Deserialize)]
struct WireMember {
    id: u64,
    #[serde(default)]
    name: String,
    #[serde(rename = "peerURLs", default)]
    peer_urls: Vec<String>,
    #[serde(rename = "clientURLs", default)]
    client_urls: Vec<String>,
    #[serde(rename = "isLearner", default)]
    is_learner: bool,
}

fn read_members(answer: &Response<Bytes>) -> Result<PeerSeen, String> {
    if answer.status() != StatusCode::OK {
        return Err(answer.status().to_string());
    }
    let header = answer.headers().get("x-etcd-cluster-id").and_then(|value| value.to_str().ok());
    let cluster = header
        .and_then(|text| u64::from_str_radix(text, 16).ok())
        .ok_or_else(|| "it names no cluster id".to_owned())?;
    let members: Vec<WireMember> = sanitize::json(answer.body()).map_err(|error| error.to_string())?;
    let members = members.into_iter().map(|member| Listed {
        id: member.id,
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        role: if member.is_learner { Role::Learner } else { Role::Voter },
    });
    Ok(PeerSeen::Members { cluster, members: members.collect() })
}

async fn within<T>(deadline: Duration, address: SocketAddr, work: impl Future<Output = T>) -> Result<T, ProbeError> {
    tokio::time::timeout(deadline, work).await.map_err(|_| ProbeError::TimedOut(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(cluster: &str, body: &'static str) -> Response<Bytes> {
        Response::builder().header("X-Etcd-Cluster-Id", cluster).body(Bytes::from(body)).unwrap()
    }

    #[test]
    fn the_member_list_of_a_peer_port_is_read() {
        let body = r#"[{"id":13803658152347727308,"peerURLs":["https://10.0.0.1:2380"],"name":"m1",
            "clientURLs":["https://10.0.0.1:2379"]},{"id":2,"peerURLs":["https://10.0.0.2:2380"],"isLearner":true}]"#;
        let PeerSeen::Members { cluster, members } = read_members(&answer("cdf818194e3a8c32", body)).unwrap() else {
            panic!()
        };
        assert_eq!(cluster, 0xcdf8_1819_4e3a_8c32);
        assert!(members[0].has_run() && members[0].role == Role::Voter);
        assert!(!members[1].has_run() && members[1].role == Role::Learner && members[1].name.is_empty());
    }

    #[test]
    fn an_answer_without_cluster_id_or_with_another_body_is_no_list() {
        assert!(read_members(&answer("", "[]")).is_err());
        assert!(read_members(&answer("1", "{}")).is_err());
        let gone = Response::builder().status(404).header("X-Etcd-Cluster-Id", "1").body(Bytes::from("[]")).unwrap();
        assert!(read_members(&gone).is_err());
    }

    /// Probes a peer that closes `connections` connections after their handshake, and then stops listening.
    async fn probe_peer_that_closes(connections: u8) -> PeerSeen {
        let peer = rcgen::generate_simple_self_signed(["m2".into()]).unwrap();
        let mut roots = rustls::RootCertStore::empty();
        roots.add(peer.cert.der().clone()).unwrap();
        let client = quorate_base::handshake::builder().unwrap().with_root_certificates(roots).with_no_client_auth();
        let server = rustls::ServerConfig::builder_with_provider(client.crypto_provider().clone());
        let server = server.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let key = peer.signing_key.serialize_der().try_into().unwrap();
        let server = Arc::new(server.with_single_cert(vec![peer.cert.der().clone()], key).unwrap());
        let address = IpAddr::from([127, 23, 80, connections]);
        let listener = tokio::net::TcpListener::bind((address, PEER_PORT)).await.unwrap();
        tokio::spawn(async move {
            let acceptor = tokio_rustls::TlsAcceptor::from(server);
            for _ in 1..connections {
                drop(acceptor.accept(listener.accept().await.unwrap().0).await.unwrap());
            }
            let (last, _) = listener.accept().await.unwrap();
            drop(listener);
            acceptor.accept(last).await.unwrap();
        });
        members(&Arc::new(client), &"m2".parse().unwrap(), address).await
    }

    #[tokio::test]
    async fn a_peer_that_exits_is_not_taken_for_one_that_refuses_this_host() {
        assert_eq!(probe_peer_that_closes(1).await, PeerSeen::NotListening);
        assert!(matches!(probe_peer_that_closes(2).await, PeerSeen::HangsUp { .. }));
    }

    #[test]
    fn a_clock_is_compared_with_the_moments_of_question_and_answer() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        for (told, skew_ms) in [(100, 0), (102, 0), (90, -10_000), (107, 5_000)] {
            assert_eq!(between(at(100), at(told), at(102)), skew_ms, "{told}");
        }
        let told: WireClock = serde_json::from_str(r#"{"OK":true,"Now":"2026-11-23T01:33:33.3448+01:00"}"#).unwrap();
        assert_eq!(told.now, "2026-11-23T00:33:33.3448Z".parse().unwrap());
    }
}
