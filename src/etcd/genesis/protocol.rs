//! Both sides of the bootstrap protocol: answering a peer, and polling all peers to carry out what [`machine`] decides.
//!
//! The loop may be dropped at any await point: a decision is durable by then, or was not made.

use super::Attestation;
use super::machine::{self, Heard, Move, Prepare, PrepareReply};
use crate::client::network::Reply;
use crate::cluster::{Evidence, PeerSeen, evidence};
use crate::marker::round::Round;
use crate::task::Task;
use crate::task::node::Node;
use crate::task::patience::Deadline;
use crate::{AGENT_PORT, Desired, EtcdError};
use futures_util::future::join_all;
use hyper::body::Bytes;
use hyper::http::request::Builder;
use hyper::{Method, Request, Response, StatusCode};
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Between two polls while something moves: every pause is then part of the time to the first write.
const BUSY_PAUSE: Duration = Duration::from_millis(50);
/// The number of polls without news that still count as moving: about a second.
const BUSY_POLLS: u32 = 20;
/// Between two polls while nothing moves. A poll is one TLS handshake per peer, some milliseconds of work.
pub(super) const CALM_PAUSE: Duration = Duration::from_millis(300);

/// Read, decide and write are one: two requests at a time must not both find nothing and note different rounds.
static DECIDING: Mutex<()> = Mutex::new(());

impl Task<'_> {
    /// Takes part until this master is committed, a cluster shows itself, or the deadline passes.
    ///
    /// # Errors
    /// The deadline, a refusal with its fact, or a marker that could not be written.
    pub async fn converse(&self) -> Result<(), EtcdError> {
        let Deadline { until, progress } = self.patience;
        let what = || "the bootstrap of the etcd cluster".to_owned();
        let mut said = String::new();
        let mut calm_polls = 0;
        loop {
            let (heard, seen) = self.poll().await;
            if let Evidence::NoQuorum { .. } = evidence(None, &seen) {
                return Ok(());
            }
            let state = match self.advance(&heard)? {
                Move::Persist(_) => continue,
                Move::Done => return Ok(()),
                Move::Refuse { why } => return Err(EtcdError::Refused { what: what(), why }),
                Move::Ask { round, to } => wording(&self.propose(&round, &to).await),
                Move::Wait { on } => wording(&on),
            };
            calm_polls = if state == said { calm_polls + 1 } else { 0 };
            if calm_polls == 0 && !state.is_empty() {
                progress(&format!("waiting for {state}"));
            }
            said = state;
            let pause = if calm_polls < BUSY_POLLS { BUSY_PAUSE } else { CALM_PAUSE };
            if Instant::now() + pause >= until {
                return Err(EtcdError::Waiting { what: what(), whom: said });
            }
            self.node.idle(pause).await;
        }
    }

    /// Returns one decision of this master on its own behalf; its durable part is carried out before it is returned.
    fn advance(&self, heard: &BTreeMap<NodeName, Heard>) -> Result<Move, EtcdError> {
        let _alone = DECIDING.lock().unwrap_or_else(PoisonError::into_inner);
        let next = machine::next(self.desired, &attest(self.desired, self.node), heard, self.node.nonce()?);
        if let Move::Persist(marker) = &next {
            self.node.write_marker(marker)?;
        }
        Ok(next)
    }

    /// Asks all others at once what they hold, and looks at the peer port of those whose agent does not answer:
    /// a master that is past genesis has no agent any more.
    async fn poll(&self) -> (BTreeMap<NodeName, Heard>, BTreeMap<NodeName, PeerSeen>) {
        let asked = self.desired.peers().map(|(name, address)| async move {
            let (heard, port) = match self.attestation(name).await {
                Ok(attestation) => (Heard::Attested(Box::new(attestation)), PeerSeen::NotListening),
                Err(why) => (Heard::Silent { why }, self.network.members(name, *address).await),
            };
            ((name.clone(), heard), (name.clone(), port))
        });
        join_all(asked).await.into_iter().unzip()
    }

    async fn attestation(&self, name: &NodeName) -> Result<Attestation, String> {
        let answer = self.send(name, Request::get("/attestation"), Bytes::new()).await?;
        if answer.status() != StatusCode::OK {
            return Err(format!("it refuses to report its bootstrap state: {}", sanitize::bytes(answer.body())));
        }
        let attestation: Attestation = sanitize::json(answer.body())
            .map_err(|error| format!("this version of quorate cannot read its bootstrap state: {error}"))?;
        if attestation.node != *name {
            return Err(format!("it calls itself {}", attestation.node));
        }
        Ok(attestation)
    }

    /// Asks these masters to note the round; returns those that did not, with their reason.
    async fn propose(&self, round: &Round, to: &[NodeName]) -> BTreeMap<NodeName, String> {
        let request =
            Prepare { generation: self.desired.generation, digest: self.desired.digest, round: round.clone() };
        let body = &Bytes::from(serde_json::to_vec(&request).unwrap_or_default());
        let asked = to.iter().map(|name| async move {
            match self.send(name, Request::post("/prepare"), body.clone()).await {
                Ok(answer) if answer.status() == StatusCode::NO_CONTENT => None,
                Ok(answer) => Some((name.clone(), sanitize::bytes(answer.body()))),
                Err(why) => Some((name.clone(), why)),
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn send(&self, name: &NodeName, request: Builder, body: Bytes) -> Reply {
        let to = *self.desired.members.get(name).ok_or("it is not a master")?;
        let request = request.header("host", SocketAddr::new(to, AGENT_PORT).to_string()).body(body);
        self.network.agent(self.desired.address, name, to, request.map_err(|error| error.to_string())?).await
    }
}

/// Answers one request of `from`. A promise is durable before it is given.
pub fn answer(desired: &Desired, node: &dyn Node, from: &NodeName, request: &Request<Bytes>) -> Response<Bytes> {
    let _alone = DECIDING.lock().unwrap_or_else(PoisonError::into_inner);
    let own = attest(desired, node);
    match (request.method(), request.uri().path()) {
        (&Method::GET, "/attestation") => match serde_json::to_vec(&own) {
            Ok(body) => reply(StatusCode::OK, body),
            Err(error) => reply(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        },
        (&Method::POST, "/prepare") => {
            match quorate_base::record::read(request.body()).map(|asked| machine::prepare(desired, &own, from, &asked))
            {
                Ok(PrepareReply::Persist(marker)) => match node.write_marker(&marker) {
                    Ok(()) => reply(StatusCode::NO_CONTENT, ""),
                    Err(error) => reply(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
                },
                Ok(PrepareReply::Held) => reply(StatusCode::NO_CONTENT, ""),
                Ok(PrepareReply::Refuse(why)) => reply(StatusCode::CONFLICT, why),
                Err(error) => reply(StatusCode::BAD_REQUEST, error.to_string()),
            }
        }
        _ => reply(StatusCode::NOT_FOUND, "there is '/attestation' and '/prepare'"),
    }
}

/// Returns what this master holds right now.
fn attest(desired: &Desired, node: &dyn Node) -> Attestation {
    let (data, formers) = node.holdings(&desired.cluster);
    Attestation {
        node: desired.me.clone(),
        cluster: desired.cluster.clone(),
        generation: desired.generation,
        digest: desired.digest,
        data,
        held: node.marker(),
        formers,
        clock_s: node.now().as_second(),
    }
}

pub(super) fn reply(status: StatusCode, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response
}

fn wording(on: &BTreeMap<NodeName, String>) -> String {
    on.iter().map(|(name, why)| format!("{name} ({why})")).collect::<Vec<_>>().join(", ")
}
