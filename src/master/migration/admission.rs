//! Judges whether the running cluster is the one that the manifest names.

use super::{Error, Result};
use crate::downtime::facts::renamed;
use quorate_base::ident::NodeName;
use quorate_etcd::cluster::list::Listed;
use quorate_etcd::cluster::seats::unhealthy;
use quorate_etcd::cluster::{Condition, MemberList};
use quorate_etcd::service::version::series;
use quorate_etcd::{Desired, Role, peer_url};
use quorate_model::protocol::Consent;
use quorate_model::quorum::quorum;
use std::collections::{BTreeMap, BTreeSet};

/// Returns `view` with each member under the name and client URL that quorate gives it. The `lost` need not be listed.
///
/// # Errors
/// The members are not exactly the manifest's masters.
pub fn matched(desired: &Desired, lost: &BTreeSet<NodeName>, view: MemberList) -> Result<MemberList> {
    let refused = |why: String| Error::Refused(format!("{why}; 'quorate import' on a master prints the right values"));
    if !desired.may_be(view.cluster) {
        return Err(refused(format!(
            "the running etcd cluster is {:016x}, not 'spec.etcd.formed.clusterId'",
            view.cluster
        )));
    }
    if desired.members.len() < 3 {
        let why = "etcd has fewer than three members and would lose its quorum; start from a snapshot ('quorate migrate --help')";
        return Err(Error::Refused(why.into()));
    }
    let view = renamed(desired, view);
    if remaining(&view, lost).count() + lost.len() != desired.members.len() {
        return Err(refused(format!(
            "etcd has {} members, the manifest {}",
            view.members.len(),
            desired.members.len()
        )));
    }
    for listed in &view.members {
        let (label, id, urls) = (listed.label(), listed.id, listed.peer_urls.join(","));
        if listed.role != Role::Voter {
            let why = format!("member {label} is a learner; promote it with 'etcdctl member promote {id:x}'");
            return Err(Error::Refused(why));
        }
        if !desired.members.values().any(|at| urls == peer_url(*at)) {
            return Err(refused(format!("no master has the peer URL {urls} of member {label}")));
        }
    }
    Ok(view)
}

/// Checks that the other masters may go on without the lost ones.
///
/// # Errors
/// They have no quorum, or would have none while a member restarts and the operator has not accepted that.
pub fn without(peers: &[&NodeName], consent: &Consent, stops_member: bool) -> Result {
    if let Some(name) = consent.without.iter().find(|name| !peers.contains(name)) {
        return Err(Error::Refused(format!("'{name}' is no other master of the manifest; correct '--without'")));
    }
    let (all, left) = (peers.len() + 1, peers.len() + 1 - consent.without.len());
    if left < quorum(all) {
        return Err(Error::Refused(format!(
            "{left} of {all} members are no quorum; start from a snapshot ('quorate migrate --help')"
        )));
    }
    let loss = format!("with {left} of {all} members, the API is down while one restarts; no write is lost");
    super::require_consent(
        consent,
        (stops_member && left < all && left == quorum(all)).then(|| ("downtime".to_owned(), loss)),
    )
}

fn remaining<'a>(view: &'a MemberList, lost: &BTreeSet<NodeName>) -> impl Iterator<Item = &'a Listed> {
    view.members.iter().filter(|listed| !lost.iter().any(|name| name.as_str() == listed.name))
}

/// Checks that all members but the `lost` are healthy.
///
/// # Errors
/// Names the first that is not.
pub fn healthy(
    view: &MemberList,
    lost: &BTreeSet<NodeName>,
    conditions: &BTreeMap<u64, Condition>,
) -> std::result::Result<(), String> {
    let first = remaining(view, lost).find_map(|listed| Some((&listed.name, unhealthy(conditions, Some(listed))?)));
    first.map_or(Ok(()), |(name, why)| Err(format!("the etcd member of {name} is unhealthy: {why}; repair it first")))
}

/// Checks that this host's etcd is of the series that runs. An older one cannot open the data, and after a newer one the
/// old etcd could not.
///
/// # Errors
/// Names both versions.
pub fn same_series(own: Option<&str>, running: &str) -> Result {
    if own.and_then(series).is_some_and(|own| Some(own) == series(running)) {
        return Ok(());
    }
    let remedy = match series(running) {
        Some((major, minor)) if (major, minor) >= (3, 5) => {
            format!("run 'apt install ./quorate-etcd-{major}.{minor}_*.deb'")
        }
        _ => "upgrade the cluster's etcd to 3.5 first".into(),
    };
    Err(Error::Refused(format!(
        "the cluster runs etcd {running} and quorate's etcd here is {}, so one could not open the other's data; {remedy}",
        own.unwrap_or("missing")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_that_suspends_the_quorum_needs_consent() {
        let names: Vec<NodeName> = ["a", "b", "c", "d"].map(|name| name.parse().unwrap()).into();
        for (masters, lost, expected) in [
            (3, 0, [true; 3]),
            (3, 1, [false, true, true]),
            (3, 2, [false; 3]),
            (5, 1, [true; 3]),
            (5, 2, [false, true, true]),
        ] {
            let allows = |(word, restarts): (&str, bool)| {
                let consent =
                    Consent { without: names[..lost].iter().cloned().collect(), accepted: [word.into()].into() };
                without(&names[..masters - 1].iter().collect::<Vec<_>>(), &consent, restarts).is_ok()
            };
            assert_eq!(
                [("other", true), ("downtime", true), ("other", false)].map(allows),
                expected,
                "{lost} of {masters}"
            );
        }
    }

    #[test]
    fn only_the_same_minor_version_is_accepted() {
        assert_eq!(super::same_series(Some("3.5.16"), "3.5.21"), Ok(()));
        for (own, running) in [(Some("3.5.16"), "3.6.4"), (Some("3.5.16"), "3.4.14"), (None, "3.5.1"), (Some("x"), "x")]
        {
            assert!(super::same_series(own, running).is_err(), "{own:?} {running}");
        }
    }
}
