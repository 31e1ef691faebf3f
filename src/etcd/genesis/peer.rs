//! The agent that answers other masters over mTLS during genesis.
//!
//! The agent listens from its first use until it is dropped, also while etcd is starting, so that a slow master still
//! hears of a commitment. It knows two requests: `GET /attestation`, answered from disk at that moment, and
//! `POST /prepare`. The caller is who its certificate says, and only masters of the manifest are heard.

use super::admission::{Admission, Admitted};
use super::protocol::{CALM_PAUSE, answer, reply};
use crate::client::probe;
use crate::service::material;
use crate::service::material::{MaterialError, TlsCredentials};
use crate::{AGENT_PORT, Desired, EtcdError};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_base::paths::Paths;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// For one request to be read and answered, from the accepted connection on.
const SERVE_DEADLINE: Duration = Duration::from_secs(3);
/// For a caller to prove who it is, from the accepted connection on: as long as a master waits for it.
const HANDSHAKE_DEADLINE: Duration = probe::CONNECT_DEADLINE;

/// This master's side of genesis: its desired state, its disk, and the listener.
#[derive(Debug)]
pub struct Agent {
    core: Arc<Core>,
    listening: JoinHandle<()>,
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.listening.abort();
    }
}

#[derive(Debug)]
struct Core {
    desired: Desired,
    paths: Paths,
}

impl Agent {
    /// Starts listening for `desired`.
    ///
    /// # Errors
    /// The key material is not usable, or the port cannot be opened (yet: the address may still be missing).
    pub async fn listen(desired: &Desired, paths: &Paths, material: &TlsCredentials) -> Result<Self, EtcdError> {
        let unusable = |source: MaterialError| EtcdError::Material { place: paths.node_pki(), source };
        let server = material.server().map_err(unusable)?;
        let address = SocketAddr::new(desired.address, AGENT_PORT);
        let listener = TcpListener::bind(address).await.map_err(|source| EtcdError::Listen { address, source })?;
        let core = Arc::new(Core { desired: desired.clone(), paths: paths.clone() });
        let listening = tokio::spawn(serve(listener, TlsAcceptor::from(server), core.clone()));
        Ok(Self { core, listening })
    }

    /// Returns whom this agent speaks for.
    pub fn desired(&self) -> &Desired {
        &self.core.desired
    }
}

/// Accepts for as long as the agent lives. Accepting never waits for a connection that was accepted.
async fn serve(listener: TcpListener, acceptor: TlsAcceptor, core: Arc<Core>) {
    let mut admission = Admission::new(core.desired.members.values().copied());
    let mut served: JoinSet<u64> = JoinSet::new();
    let mut handles: BTreeMap<u64, AbortHandle> = BTreeMap::new();
    loop {
        let accepted = tokio::select! {
            Some(ended) = served.join_next() => {
                // One that was ended for another was noted when that one came.
                if let Ok(number) = ended {
                    admission.ended(number);
                    handles.remove(&number);
                }
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, caller)) = accepted else {
            // Out of descriptors or the like: it passes, and spinning on it would not help.
            sleep(CALM_PAUSE).await;
            continue;
        };
        let Admitted { number, instead_of } = admission.admit(caller.ip());
        if let Some(handle) = instead_of.and_then(|number| handles.remove(&number)) {
            handle.abort();
        }
        let (acceptor, core) = (acceptor.clone(), core.clone());
        let handle = served.spawn(async move {
            // A caller that fails in any way is only dropped: it asks again, and there is no one else to report to.
            let _ended = timeout(SERVE_DEADLINE, serve_one(stream, acceptor, core)).await;
            number
        });
        handles.insert(number, handle);
    }
}

async fn serve_one(stream: TcpStream, acceptor: TlsAcceptor, core: Arc<Core>) -> Option<()> {
    let handshake = async {
        // One that says nothing costs a descriptor, and no TLS session.
        stream.peek(&mut [0]).await?;
        acceptor.accept(stream).await
    };
    let stream = timeout(HANDSHAKE_DEADLINE, handshake).await.ok()?.ok()?;
    let certificate = stream.get_ref().1.peer_certificates()?.first()?.clone();
    let revoked = material::serial(&certificate).is_some_and(|serial| core.desired.settings.revoked.contains(&serial));
    let names = if revoked { Vec::new() } else { material::names(&certificate) };
    let from = names.into_iter().find(|name| core.desired.members.contains_key(name));
    let service = service_fn(move |request: Request<Incoming>| {
        let (core, from) = (core.clone(), from.clone());
        async move {
            let Some(from) = from else {
                let why = "this certificate names no master of the manifest, or is revoked";
                return Ok::<_, std::convert::Infallible>(reply(StatusCode::FORBIDDEN, why).map(Full::new));
            };
            let (head, body) = request.into_parts();
            let response = match Limited::new(body, probe::BODY_LIMIT_BYTES).collect().await {
                Ok(body) => answer(&core.desired, &core.paths, &from, &Request::from_parts(head, body.to_bytes())),
                Err(error) => reply(StatusCode::BAD_REQUEST, error.to_string()),
            };
            Ok(response.map(Full::new))
        }
    });
    hyper::server::conn::http1::Builder::new()
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service)
        .await
        .ok()
}
