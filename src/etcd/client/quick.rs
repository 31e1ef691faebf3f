//! Asks all members at once with a short deadline, for `quorate status` and for the service that notices changes.

use super::network::Network;
use super::patience::while_running;
use super::{ClientError, Endpoint};
use crate::Role;
use crate::cluster::condition::{MemberReport, Read};
use crate::cluster::sample::Sample;
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The time that a member has to answer. A healthy one needs milliseconds, and a person waits for this.
const DEADLINE: Duration = Duration::from_secs(1);
/// The time for a member that has shown that it runs, as on an overloaded host.
const SLOW_DEADLINE: Duration = Duration::from_secs(4);
/// A member's read may take this many times as long as its first answer, if that is more than [`DEADLINE`].
const SLOW_READ: u32 = 4;

/// The name and address of a master.
pub type Target = (NodeName, IpAddr);

/// The connections to the members that answered last time. etcd logs each new connection, so callers that ask
/// repeatedly keep this.
#[derive(Debug, Default)]
pub struct Connections {
    open: BTreeMap<Target, Endpoint>,
}

impl Connections {
    /// Returns the members that answer, each with the leader that it knows. Costs one request per member.
    pub async fn leaders(&mut self, masters: &[Target], network: &dyn Network) -> BTreeMap<NodeName, Option<u64>> {
        let answers = self.ask_all(masters, network, async |_, answer, _| Ok(answer)).await;
        answers.into_iter().filter_map(|(name, answer)| Some((name, answer.ok()?.status.leader))).collect()
    }

    /// Returns the answer of every member of `cluster`, and the member list if one of them reads with quorum.
    ///
    /// # Errors
    /// etcd's authentication refuses this master.
    pub async fn sample(
        &mut self,
        masters: &[Target],
        cluster: Option<u64>,
        network: &dyn Network,
    ) -> Result<Sample, ClientError> {
        let mut sample = Sample::default();
        let read = async |endpoint: &Endpoint, answer: MemberReport, deadline| {
            endpoint.check_cluster(&answer.status, cluster)?;
            with_read(endpoint, answer, deadline).await
        };
        for (name, answer) in self.ask_all(masters, network, read).await {
            match answer {
                Err(error) if error.is_denial() => return Err(error),
                answer => sample.answers.insert(name, answer.map_err(|error| error.to_string())),
            };
        }
        let has_read = |name: &NodeName| {
            matches!(sample.answers.get(name), Some(Ok(MemberReport { read: Read::Current | Read::FilesGone, .. })))
        };
        if let Some((_, endpoint)) = self.open.iter().find(|((name, _), _)| has_read(name)) {
            let (view, notices) = tokio::join!(endpoint.view(), endpoint.notices());
            (sample.view, sample.notices) = (view.ok(), notices.unwrap_or_default());
        }
        Ok(sample)
    }

    /// Asks each member for its status and lets `more` complete the answer. Keeps the connections that worked.
    async fn ask_all(
        &mut self,
        masters: &[Target],
        network: &dyn Network,
        more: impl AsyncFn(&Endpoint, MemberReport, Instant) -> Result<MemberReport, ClientError>,
    ) -> Vec<(NodeName, Result<MemberReport, ClientError>)> {
        let (open, start) = (std::mem::take(&mut self.open), Instant::now());
        let ask = async |target: &Target| {
            let endpoint = match open.get(target) {
                Some(endpoint) => endpoint.clone(),
                None => Endpoint::open(&target.0, target.1, network).await?,
            };
            let address = endpoint.address();
            let status = while_running(address, start + DEADLINE, endpoint.status_within(SLOW_DEADLINE)).await;
            let status = status.ok_or(ClientError::TimedOut { call: "status", address })??;
            let deadline = start + DEADLINE.max(start.elapsed() * SLOW_READ);
            let answer =
                more(&endpoint, MemberReport { status, members: None, read: Read::NotAsked }, deadline).await?;
            Ok((endpoint, answer))
        };
        let asked = masters.iter().zip(join_all(masters.iter().map(ask)).await);
        let keep = |(target, asked): (&Target, Result<(Endpoint, MemberReport), ClientError>)| {
            let answer = asked.map(|(endpoint, answer)| {
                self.open.insert(target.clone(), endpoint);
                answer
            });
            (target.0.clone(), answer)
        };
        asked.map(keep).collect()
    }
}

/// Adds a voter's linearizable read and member list to its answer.
async fn with_read(endpoint: &Endpoint, answer: MemberReport, deadline: Instant) -> Result<MemberReport, ClientError> {
    if answer.status.role != Role::Voter || answer.status.leader.is_none() {
        return Ok(answer);
    }
    let read = timeout_at(deadline, endpoint.read_as(answer.status.member)).await.unwrap_or(Read::Behind);
    // The read may have waited for an election, so the first status may name the old leader.
    let (status, members) = tokio::try_join!(endpoint.status(), endpoint.members())?;
    Ok(MemberReport { status, members: Some(members), read })
}
