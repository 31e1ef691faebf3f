//! Asks all members for their health and records, and publishes this master's notice. The etcd plan does not use it.
//!
//! It may use the folders `client`, `cluster`, `local`, `marker`, `measure`, `observe`, `service` and `upkeep`.

pub mod inspect;
pub mod meeting;
pub mod summary;

pub use summary::unasked;

use super::client::{Endpoint, poll, probe};
use super::cluster::list::Listed;
use super::cluster::{ClusterHealth, MemberList};
use super::local::highwater::Mark;
use super::local::highwater::seal::Secret;
use super::service::material::TlsCredentials;
use super::{Desired, LocalStatus, Observed};
use crate::client::network::Network;
use crate::upkeep::daily;
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use summary::{Answers, Summary, summarise};

/// Below it, each API server of Kubernetes keeps a key with its '--advertise-address', under a lease of 15 s.
const API_SERVERS: &str = "/registry/masterleases/";
/// More than there are masters.
const MOST_API_SERVERS: u32 = 16;

/// Asks all members at once, each with the client's deadlines, and joins that with what was observed. Also returns the
/// same answers as an outlook, if the member list was read with quorum and every member on it was asked.
pub async fn survey(desired: &Desired, seen: &Observed) -> (Summary, Option<ClusterHealth>) {
    if let Some(summary) = summary::from_outside(desired, seen) {
        return (summary, None);
    }
    let answers = match &seen.material {
        _ if seen.denied.is_some() => {
            Answers { not_asked: Some("etcd's authentication is enabled".into()), ..Answers::default() }
        }
        Ok(material) => ask_all(desired, seen, material).await,
        Err(why) => Answers { not_asked: Some(why.clone()), ..Answers::default() },
    };
    (summarise(desired, seen, &answers), seen.view.as_ref().and_then(|view| outlook(view, answers)))
}

fn outlook(view: &MemberList, mut answers: Answers) -> Option<ClusterHealth> {
    let answer = |listed: &Listed| Some((listed.id, answers.members.remove(&poll::endpoint_of(listed)?.0)?));
    let given: Vec<_> = view.members.iter().map(answer).collect::<Option<_>>()?;
    Some(poll::Poll::of(view, given).outlook(view.clone(), answers.notices))
}

async fn ask_all(desired: &Desired, seen: &Observed, material: &TlsCredentials) -> Answers {
    let cluster = seen.view.as_ref().map(|view| view.cluster).or(seen.data_cluster());
    let asked = desired.members.iter().map(|(name, address)| async move {
        let answer = poll::ask_at(name, *address, material).await.and_then(|(endpoint, answer)| {
            endpoint.check_cluster(&answer.status, cluster).map(|()| (endpoint, answer))
        });
        (name.clone(), answer)
    });
    let mut answered = Vec::new();
    let (asked, skew_ms) = tokio::join!(join_all(asked), skew_ms(desired, material));
    let mut answers = Answers { skew_ms, ..Answers::default() };
    for (name, answer) in asked {
        let answer = answer.map_err(|error| error.to_string()).map(|(endpoint, answer)| {
            answered.push((name.clone(), endpoint));
            answer
        });
        answers.members.insert(name, answer);
    }
    // This master's own member first: it is the nearest. A learner serves no such read, so others follow.
    let own_first = answered.iter().filter(|(name, _)| *name == desired.me);
    for (_, endpoint) in own_first.chain(answered.iter().filter(|(name, _)| *name != desired.me)) {
        let (notices, released, servers) = tokio::join!(endpoint.notices(), endpoint.released(), api_servers(endpoint));
        if let Ok(notices) = notices {
            answers.notices = notices;
            answers.released = released.unwrap_or_default();
            answers.api_servers = servers;
            break;
        }
    }
    answers.data = daily::comparison(desired, seen, &answered).await;
    answers
}

/// Returns how far the clock of each other master is ahead of this one's, in milliseconds, by its member's word.
async fn skew_ms(desired: &Desired, material: &TlsCredentials) -> BTreeMap<NodeName, i64> {
    let Ok(tls) = material.client() else { return BTreeMap::new() };
    let clocks = desired.peers().map(|(name, address)| {
        let tls = tls.clone();
        async move { Some((name.clone(), probe::skew_ms(&tls, name, *address).await?)) }
    });
    join_all(clocks).await.into_iter().flatten().collect()
}

/// Returns the addresses that Kubernetes API servers give as their own; none where none runs, or one with another
/// '--etcd-prefix'.
async fn api_servers(endpoint: &Endpoint) -> BTreeSet<IpAddr> {
    let keys = endpoint.keys(API_SERVERS.as_bytes(), MOST_API_SERVERS).await;
    let address = |key: &String| key.strip_prefix(API_SERVERS)?.parse().ok();
    keys.map(|keys| keys.first.iter().filter_map(address).collect()).unwrap_or_default()
}

/// Puts up this master's notice at its own member, and how far that is. Gives back how that member was before: what it
/// had applied then is on its disk by now, because the notice came after it in the log.
///
/// # Errors
/// Its member does not answer, or has no quorum.
pub async fn publish(
    desired: &Desired,
    network: &dyn Network,
    secret: &Secret,
    text: Vec<u8>,
) -> Result<LocalStatus, super::client::ClientError> {
    let endpoint = Endpoint::open(&desired.me, desired.address, network).await?;
    let status = endpoint.status().await?;
    let mark = secret.seal(Mark::of(&status));
    tokio::try_join!(endpoint.put_mark(&desired.me, &mark), endpoint.put_notice(&desired.me, text))?;
    if desired.may_be(status.cluster) {
        endpoint.record_edition(desired.edition()).await?;
    }
    Ok(status)
}

/// Puts up this master's notice at its own member, and nothing else.
///
/// # Errors
/// Its member does not answer, or has no quorum.
pub async fn tell(
    desired: &Desired,
    material: &TlsCredentials,
    text: Vec<u8>,
) -> Result<(), super::client::ClientError> {
    Endpoint::open(&desired.me, desired.address, material).await?.put_notice(&desired.me, text).await
}

/// Puts up at this master's own member what this host accepted, with its signatures.
///
/// # Errors
/// Its member does not answer, or has no quorum.
pub async fn publish_signed(
    desired: &Desired,
    material: &TlsCredentials,
    text: Vec<u8>,
) -> Result<(), super::client::ClientError> {
    Endpoint::open(&desired.me, desired.address, material).await?.put_signed(&desired.me, text).await
}

/// Returns what the masters accepted, from the first of the others that answers; nothing when none does. Asks all at
/// once.
pub async fn signed(
    desired: &Desired,
    material: &TlsCredentials,
    patience: std::time::Duration,
) -> BTreeMap<NodeName, Vec<u8>> {
    let asked = desired
        .peers()
        .map(|(name, address)| async move { Endpoint::open(name, *address, material).await.ok()?.signed().await.ok() })
        .map(|answer| async move { tokio::time::timeout(patience, answer).await.ok()? });
    let mut all = BTreeMap::new();
    for found in join_all(asked).await.into_iter().flatten() {
        // A member that lags behind may know less of one master; the signatures decide what is newer, not this
        // function.
        for (name, text) in found {
            all.entry(name).or_insert(text);
        }
    }
    all
}
