//! The client of etcd's gRPC and HTTP interfaces. Each connection goes to one member, and each call has a deadline.
//!
//! etcd 3.4 cannot list its members linearizably. [`Endpoint::view`] therefore makes a linearizable read first, and then
//! asks the same endpoint for the list (M2).
//!
//! It may use the folders `change`, `cluster`, `local`, `marker` and `service`.

pub mod away;
mod claim;
pub mod failed_image;
mod fence;
pub mod http;
mod kept;
mod liveness;
pub mod lock;
mod memory;
pub mod messages;
pub mod metrics;
pub mod migration;
pub mod network;
pub mod notices;
mod patience;
pub mod poll;
pub mod probe;
pub mod quick;
pub mod record;
mod rolled;
pub mod rpc;
mod scratch;
mod signed;
pub mod upkeep;

use super::change::{Permit, Wanted};
use super::cluster::list::Listed;
use super::cluster::{MemberList, alarm};
use super::{LocalStatus, Role};
use messages::{
    Compare, Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MoveLeaderRequest,
    RequestOp, SnapshotResponse, StatusRequest, TxnRequest,
};
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use rpc::{Failure, Question, Request, Response, Server};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tonic::Streaming;

/// For a read. A healthy member answers in milliseconds, one without quorum not at all.
const READ_DEADLINE: Duration = Duration::from_millis(1500);
/// For a change: more than an election (1 s by default, twice when it splits) and a slow disk together.
const WRITE_DEADLINE: Duration = Duration::from_secs(7);
/// For the first part of a snapshot. etcd commits first, and a large database that is compacting or growing delays that.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(120);

/// The reason why a call to etcd gave no result.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Nothing answers at the endpoint.
    #[error("{address} cannot be reached: {why}")]
    Unreachable {
        /// The endpoint.
        address: SocketAddr,
        /// The reason.
        why: String,
    },
    /// The deadline passed. For a change this is ambiguous: it may have been made.
    #[error("{call} at {address} was not answered in time")]
    TimedOut {
        /// The call.
        call: &'static str,
        /// The endpoint.
        address: SocketAddr,
    },
    /// etcd said no.
    #[error("{call} at {address} was refused: {message}")]
    Refused {
        /// The call.
        call: &'static str,
        /// The endpoint.
        address: SocketAddr,
        /// etcd's words.
        message: String,
    },
    /// The member belongs to another etcd cluster, such as one that a recovery gave up.
    #[error("{address} runs another etcd cluster, {cluster:x}")]
    OtherCluster {
        /// The endpoint.
        address: SocketAddr,
        /// Its etcd cluster id.
        cluster: u64,
    },
    /// The answer lacks what it must have.
    #[error("{call} at {address} gave an incomplete answer")]
    Incomplete {
        /// The call.
        call: &'static str,
        /// The endpoint.
        address: SocketAddr,
    },
}

/// One member's client endpoint.
#[derive(Clone)]
pub struct Endpoint {
    name: NodeName,
    address: SocketAddr,
    server: Rc<dyn Server>,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint").field("name", &self.name).field("address", &self.address).finish_non_exhaustive()
    }
}

impl Endpoint {
    pub fn new(name: &NodeName, address: SocketAddr, server: impl Server + 'static) -> Self {
        Self { name: name.clone(), address, server: Rc::new(server) }
    }

    /// Returns its address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns what the member says of itself. Answered without quorum.
    ///
    /// # Errors
    /// No answer, or an incomplete one.
    pub async fn status(&self) -> Result<LocalStatus, ClientError> {
        self.status_within(READ_DEADLINE).await
    }

    /// Fails if this member's `status` shows another etcd cluster than `expected`.
    pub(crate) fn check_cluster(&self, status: &LocalStatus, expected: Option<u64>) -> Result<(), ClientError> {
        if expected.is_some_and(|expected| expected != status.cluster) {
            return Err(ClientError::OtherCluster { address: self.address, cluster: status.cluster });
        }
        Ok(())
    }

    async fn status_within(&self, deadline: Duration) -> Result<LocalStatus, ClientError> {
        let status = self.ask("status", deadline, StatusRequest {}).await?;
        let header = status.header.ok_or(ClientError::Incomplete { call: "status", address: self.address })?;
        Ok(LocalStatus {
            cluster: header.cluster_id,
            member: header.member_id,
            version: sanitize::line(&status.version),
            role: role(status.is_learner),
            leader: Some(status.leader).filter(|leader| *leader != 0),
            term: status.raft_term,
            applied: status.raft_applied_index,
            database_bytes: status.db_size.try_into().unwrap_or_default(),
            in_use_bytes: status.db_size_in_use.try_into().unwrap_or_default(),
            alarms: status
                .errors
                .iter()
                .filter(|error| error.contains("alarm"))
                .map(|alarm| sanitize::line(alarm))
                .collect(),
        })
    }

    /// Returns the member list behind a linearizable read of what the cluster records of itself.
    ///
    /// # Errors
    /// There is no quorum, or the endpoint is a learner, or it does not answer.
    pub async fn view(&self) -> Result<MemberList, ClientError> {
        let genesis = self.recorded_genesis().await?;
        // All at once: each is at least as fresh as the read before.
        let list = self.ask("member list", READ_DEADLINE, MemberListRequest {});
        let (list, status, change, recovered, edition, marks, claimed, turn) = tokio::try_join!(
            list,
            self.status(),
            self.recorded_change(),
            self.recovered(),
            self.recorded_edition(),
            self.marks(),
            self.claimed(),
            self.turn()
        )?;
        let cluster = list.header.map(|header| header.cluster_id).unwrap_or_default();
        if cluster == 0 || status.cluster != cluster {
            return Err(ClientError::Incomplete { call: "member list", address: self.address });
        }
        Ok(MemberList {
            cluster,
            members: list.members.iter().map(listed).collect(),
            leader: status.leader.unwrap_or_default(),
            unreadable: genesis.as_ref().err().or(change.as_ref().err()).or(recovered.as_ref().err()).cloned(),
            genesis: genesis.unwrap_or_default().map(|record| record.round.nonce),
            generation: change.unwrap_or_default().map(|record| record.generation),
            recovered: recovered.unwrap_or_default(),
            edition,
            fence: alarm::fences(&status.alarms).pop_last(),
            unreadable_marks: marks
                .iter()
                .filter_map(|(name, mark)| Some((name.clone(), mark.clone().err()?)))
                .collect(),
            marks: marks.into_iter().filter_map(|(name, mark)| Some((name, mark.ok()?))).collect(),
            claimed,
            turn: turn.held,
            from: self.name.clone(),
        })
    }

    /// Returns the member list as this member has it; possibly stale, and answered without quorum.
    ///
    /// # Errors
    /// It is a learner, or does not answer.
    pub async fn members(&self) -> Result<Vec<Listed>, ClientError> {
        let list = self.ask("member list", READ_DEADLINE, MemberListRequest {}).await?;
        Ok(list.members.iter().map(listed).collect())
    }

    /// Changes the member list as `permit` says; there is no other way to change it.
    ///
    /// # Errors
    /// See [`ClientError`]; a time-out is ambiguous.
    pub async fn change_members(&self, permit: &Permit) -> Result<(), ClientError> {
        match permit.wanted() {
            Wanted::AddLearner { peer_url, .. } => {
                let add = MemberAddRequest { peer_urls: vec![peer_url.clone()], is_learner: true };
                self.ask("member add", WRITE_DEADLINE, add).await.map(drop)
            }
            Wanted::RemoveMember { entry, .. } | Wanted::EvictLearner { entry, .. } => {
                let remove = MemberRemoveRequest { id: entry.id };
                self.ask("member remove", WRITE_DEADLINE, remove).await.map(drop)
            }
            Wanted::Promote { member, .. } => {
                let promote = MemberPromoteRequest { id: *member };
                self.ask("member promote", WRITE_DEADLINE, promote).await.map(drop)
            }
        }
    }

    /// Hands leadership to another member; only the leader's own endpoint does this.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn move_leader(&self, to: u64) -> Result<(), ClientError> {
        self.ask("move leader", WRITE_DEADLINE, MoveLeaderRequest { to }).await.map(drop)
    }

    /// Opens the stream of a snapshot.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn snapshot(&self) -> Result<Snapshot, ClientError> {
        let (call, address) = ("snapshot", self.address);
        match self.server.call(Request::Snapshot, SNAPSHOT_DEADLINE).await {
            Ok(Response::Snapshot(parts)) => Ok(Snapshot { parts: *parts, address }),
            Ok(_) => Err(ClientError::Incomplete { call, address }),
            Err(failure) => Err(ClientError::of(call, address, failure)),
        }
    }

    /// Makes these writes at once if all of `when` holds. Returns whether it held.
    async fn write_if(
        &self,
        call: &'static str,
        when: impl Into<Vec<Compare>>,
        then: impl Into<Vec<RequestOp>>,
    ) -> Result<bool, ClientError> {
        let write = TxnRequest { when: when.into(), then: then.into() };
        Ok(self.ask(call, WRITE_DEADLINE, write).await?.succeeded)
    }

    /// Asks the member one question; `call` names it in errors.
    async fn ask<Q: Question>(
        &self,
        call: &'static str,
        deadline: Duration,
        question: Q,
    ) -> Result<Q::Answer, ClientError> {
        let response = self.server.call(question.request(), deadline).await;
        let response = response.map_err(|failure| ClientError::of(call, self.address, failure))?;
        Q::answer(response).ok_or(ClientError::Incomplete { call, address: self.address })
    }
}

/// A snapshot on its way from a member.
#[derive(Debug)]
pub struct Snapshot {
    parts: Streaming<SnapshotResponse>,
    address: SocketAddr,
}

impl Snapshot {
    /// Returns the next part of it, or none behind the last one.
    ///
    /// # Errors
    /// The stream broke off.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        let part = self.parts.message().await;
        let part = part.map_err(|status| ClientError::of("snapshot", self.address, status.into()))?;
        Ok(part.map(|part| part.blob))
    }
}

impl ClientError {
    fn of(call: &'static str, address: SocketAddr, failure: Failure) -> Self {
        match failure {
            Failure::TimedOut => Self::TimedOut { call, address },
            Failure::Unreachable(why) => Self::Unreachable { address, why: sanitize::line(&why) },
            Failure::Refused(message) => Self::Refused { call, address, message: sanitize::line(&message) },
        }
    }

    /// Returns whether etcd refused because its authentication is enabled.
    pub fn is_denial(&self) -> bool {
        ["etcdserver: permission denied", "user name not found", "user not found", "user name is empty"]
            .iter()
            .any(|words| self.says(words))
    }

    /// Returns whether etcd's refusal contains these words (reference: match code and text; the words are stable across
    /// 3.4 to 3.6).
    pub fn says(&self, words: &str) -> bool {
        matches!(self, ClientError::Refused { message, .. } if message.contains(words))
    }
}

fn listed(member: &Member) -> Listed {
    Listed {
        id: member.id,
        name: sanitize::line(&member.name),
        peer_urls: member.peer_urls.iter().map(|url| sanitize::line(url)).collect(),
        client_urls: member.client_urls.iter().map(|url| sanitize::line(url)).collect(),
        role: role(member.is_learner),
    }
}

fn role(is_learner: bool) -> Role {
    if is_learner { Role::Learner } else { Role::Voter }
}
