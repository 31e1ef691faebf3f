//! One connection to one member, over which a request goes and its answer comes back.
//!
//! [`tonic`] does all that gRPC asks for; the messages are in [`messages`].

use super::messages::{self, AuthDisableRequest, Done, SnapshotRequest, SnapshotResponse};
use crate::service::material::TlsCredentials;
use async_trait::async_trait;
use hyper_util::rt::TokioIo;
use prost::Message;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

/// For one answer. Below it fit the accepted manifests of five masters at 1 MiB each, the largest that quorate reads.
const ANSWER_LIMIT_BYTES: usize = 16 << 20;

/// For a TCP connection to a member.
const CONNECT_DEADLINE: Duration = Duration::from_millis(700);

/// The longest TLS handshake. Calls give up sooner; this closes the socket that a frozen member would keep open.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// One member of etcd: a real one behind a `Connection`, or one of the simulator.
#[async_trait(?Send)]
pub trait Server {
    /// Makes one call. After a time-out, a change may or may not have been made.
    async fn call(&self, request: Request, deadline: Duration) -> Result<Response, Failure>;
}

/// The reason why a call has no answer.
#[derive(Debug)]
pub enum Failure {
    TimedOut,
    Unreachable(String),
    Refused(String),
}

impl From<Status> for Failure {
    /// Only a failed connection has a cause on this side.
    fn from(status: Status) -> Self {
        status.source().map_or_else(|| Self::Refused(status.message().into()), |it| Self::Unreachable(cause(it)))
    }
}

/// A request, with the type of its answer.
pub(super) trait Question {
    type Answer;
    fn request(self) -> Request;
    fn answer(response: Response) -> Option<Self::Answer>;
}

macro_rules! calls {
    ($($name:ident: $question:ident => $answer:ident, $path:literal;)*) => {
        #[expect(missing_debug_implementations, reason = "it may hold a token or secrets")]
        pub enum Request { $($name(messages::$question),)* Snapshot, AuthDisable { token: String } }
        #[expect(missing_debug_implementations, reason = "it may hold a token or secrets")]
        pub enum Response { $($name(messages::$answer),)* Snapshot(Box<Streaming<SnapshotResponse>>), AuthDisable }

        $(impl Question for messages::$question {
            type Answer = messages::$answer;
            fn request(self) -> Request {
                Request::$name(self)
            }
            fn answer(response: Response) -> Option<Self::Answer> {
                if let Response::$name(answer) = response { Some(answer) } else { None }
            }
        })*

        impl Connection {
            async fn send(&self, request: Request) -> Result<Response, Status> {
                match request {
                    $(Request::$name(question) => self.ask($path, question).await.map(Response::$name),)*
                    Request::Snapshot => self.snapshot().await,
                    Request::AuthDisable { token } => self.disable_auth(&token).await,
                }
            }
        }
    };
}

calls! {
    Range: RangeRequest => RangeResponse, "/etcdserverpb.KV/Range";
    Put: PutRequest => Done, "/etcdserverpb.KV/Put";
    Txn: TxnRequest => TxnResponse, "/etcdserverpb.KV/Txn";
    Compaction: CompactionRequest => Done, "/etcdserverpb.KV/Compact";
    LeaseGrant: LeaseGrantRequest => LeaseGrantResponse, "/etcdserverpb.Lease/LeaseGrant";
    LeaseRevoke: LeaseRevokeRequest => Done, "/etcdserverpb.Lease/LeaseRevoke";
    Lock: LockRequest => LockResponse, "/v3lockpb.Lock/Lock";
    MemberAdd: MemberAddRequest => Done, "/etcdserverpb.Cluster/MemberAdd";
    MemberRemove: MemberRemoveRequest => Done, "/etcdserverpb.Cluster/MemberRemove";
    MemberPromote: MemberPromoteRequest => Done, "/etcdserverpb.Cluster/MemberPromote";
    MemberList: MemberListRequest => MemberListResponse, "/etcdserverpb.Cluster/MemberList";
    Status: StatusRequest => StatusResponse, "/etcdserverpb.Maintenance/Status";
    Alarm: AlarmRequest => Done, "/etcdserverpb.Maintenance/Alarm";
    Defragment: DefragmentRequest => Done, "/etcdserverpb.Maintenance/Defragment";
    HashKv: HashKvRequest => HashKvResponse, "/etcdserverpb.Maintenance/HashKV";
    MoveLeader: MoveLeaderRequest => Done, "/etcdserverpb.Maintenance/MoveLeader";
    Authenticate: AuthenticateRequest => AuthenticateResponse, "/etcdserverpb.Auth/Authenticate";
}

#[async_trait(?Send)]
impl Server for Connection {
    async fn call(&self, request: Request, deadline: Duration) -> Result<Response, Failure> {
        Ok(tokio::time::timeout(deadline, self.send(request)).await.map_err(|_| Failure::TimedOut)??)
    }
}

/// A connection, made anew after it broke.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    channel: Channel,
}

impl Connection {
    /// Opens a TCP connection to `address`, which finds a dead member at once. The TLS handshake comes with the first
    /// request, and the member has to prove `name` in it.
    pub async fn to_member(address: SocketAddr, name: &str, material: &TlsCredentials) -> Result<Self, String> {
        // The channel starts with this connection, and dials only after it broke.
        let mut first = Some(dial(address).await.map_err(|error| error.to_string())?);
        let connector = service_fn(move |_| {
            let first = first.take();
            async move {
                match first {
                    Some(stream) => Ok(TokioIo::new(stream)),
                    None => dial(address).await.map(TokioIo::new),
                }
            }
        });
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(material.ca()))
            .identity(Identity::from_pem(material.certificate(), material.key()))
            .domain_name(name)
            .timeout(HANDSHAKE_LIMIT);
        let endpoint = Endpoint::from_shared(format!("https://{address}")).and_then(|plain| plain.tls_config(tls));
        Ok(Self { channel: endpoint.map_err(|error| cause(&error))?.connect_with_connector_lazy(connector) })
    }

    /// Connects to the member that listens at the socket `path`.
    pub async fn to_socket(path: &Path) -> Result<Self, tonic::transport::Error> {
        let endpoint = Endpoint::from_shared(format!("unix:{}", path.display()))?;
        Ok(Self { channel: endpoint.connect().await? })
    }

    async fn ask<A: Message + Default + 'static>(
        &self,
        path: &'static str,
        question: impl Message + 'static,
    ) -> Result<A, Status> {
        let (path, codec) = (PathAndQuery::from_static(path), ProstCodec::default());
        Ok(self.ready().await?.unary(tonic::Request::new(question), path, codec).await?.into_inner())
    }

    async fn snapshot(&self) -> Result<Response, Status> {
        let (path, codec) = (PathAndQuery::from_static("/etcdserverpb.Maintenance/Snapshot"), ProstCodec::default());
        let parts = self.ready().await?.server_streaming(tonic::Request::new(SnapshotRequest {}), path, codec).await?;
        Ok(Response::Snapshot(Box::new(parts.into_inner())))
    }

    async fn disable_auth(&self, token: &str) -> Result<Response, Status> {
        let (path, codec) = (PathAndQuery::from_static("/etcdserverpb.Auth/AuthDisable"), ProstCodec::default());
        let mut request = tonic::Request::new(AuthDisableRequest {});
        let token = token.parse().map_err(|_| Status::internal("the token is no header value"))?;
        request.metadata_mut().insert("token", token);
        self.ready().await?.unary::<_, Done, _>(request, path, codec).await.map(|_| Response::AuthDisable)
    }

    async fn ready(&self) -> Result<Grpc<Channel>, Status> {
        let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(ANSWER_LIMIT_BYTES);
        grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
        Ok(grpc)
    }
}

async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let connected = tokio::time::timeout(CONNECT_DEADLINE, TcpStream::connect(address)).await;
    let stream = connected.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "no answer"))??;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Returns the first cause of an error: the layers above it only say that something failed.
pub(super) fn cause(error: &(dyn Error + 'static)) -> String {
    let mut first = error;
    while let Some(source) = first.source() {
        first = source;
    }
    first.to_string()
}
