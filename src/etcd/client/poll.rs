//! Asking the listed members how they are, each at its own endpoint, all at once. `condition` judges what they say.

use super::{ClientError, Endpoint};
use crate::client::network::Network;
use crate::cluster::condition::{MemberReport, Read, judge, unhealthy};
use crate::cluster::list::Listed;
use crate::cluster::{ClusterHealth, Condition, MemberList};
use crate::{LocalStatus, Role};
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The answers of the listed members.
#[derive(Debug, Default)]
pub struct Poll {
    /// The condition of each one, by member id.
    pub conditions: BTreeMap<u64, Condition>,
    /// The status of each member that answered, in its own words.
    pub answers: BTreeMap<u64, LocalStatus>,
    /// The members that follow the leader and are up to date, whatever alarms they have.
    pub serving: BTreeSet<u64>,
}

impl Poll {
    /// Judges the `answers` of members of `view`, each given with its member id.
    pub fn of(view: &MemberList, answers: impl IntoIterator<Item = (u64, Result<MemberReport, String>)>) -> Self {
        let mut poll = Self::default();
        for (member, answer) in answers {
            let listed = view.member(member);
            let condition =
                listed.map_or_else(|| unhealthy("it is not listed"), |listed| judge(Some((view, listed)), &answer));
            poll.conditions.insert(member, condition);
            let serves = |answer: &MemberReport| answer.status.leader == Some(view.leader) && answer.is_current();
            poll.serving.extend(answer.as_ref().is_ok_and(serves).then_some(member));
            poll.answers.extend(answer.ok().map(|answer| (member, answer.status)));
        }
        poll
    }

    /// Joins the answers with the member list and the masters' notices.
    pub fn outlook(self, view: MemberList, notices: BTreeMap<NodeName, Vec<u8>>) -> ClusterHealth {
        let alarms: BTreeSet<String> = self.answers.values().flat_map(|answer| answer.alarms.clone()).collect();
        ClusterHealth {
            applied: self.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect(),
            conditions: self.conditions,
            alarms: alarms.into_iter().collect(),
            notices,
            view,
        }
    }
}

/// Asks every listed member at its own endpoint, all at once.
pub async fn poll(view: &MemberList, network: &dyn Network) -> Poll {
    let asked = view.members.iter().map(|listed| async move { (listed.id, ask(listed, network).await) });
    Poll::of(view, join_all(asked).await)
}

async fn ask(listed: &Listed, network: &dyn Network) -> Result<MemberReport, String> {
    let (name, address) = endpoint_of(listed).ok_or("it has never started")?;
    let answer = ask_at(&name, address, network).await;
    answer.map(|(_, answer)| answer).map_err(|error| error.to_string())
}

/// Asks the member at `address` for all that it is judged by; gives back the connection too.
pub(crate) async fn ask_at(
    name: &NodeName,
    address: IpAddr,
    network: &dyn Network,
) -> Result<(Endpoint, MemberReport), ClientError> {
    let endpoint = Endpoint::open(name, address, network).await?;
    let status = endpoint.status().await?;
    let reads = status.role == Role::Voter && status.leader.is_some();
    let read = if reads { endpoint.read_as(status.member).await } else { Read::NotAsked };
    // A learner serves no list.
    let members = if status.role == Role::Voter { Some(endpoint.members().await?) } else { None };
    Ok((endpoint, MemberReport { status, members, read }))
}

/// Returns where a listed member serves its clients, if it has ever run.
pub fn endpoint_of(listed: &Listed) -> Option<(NodeName, IpAddr)> {
    let authority = listed.client_urls.first()?.strip_prefix("https://")?;
    Some((listed.name.parse().ok()?, authority.parse::<SocketAddr>().ok()?.ip()))
}
