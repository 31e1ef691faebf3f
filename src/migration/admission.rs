//! Judges whether the running cluster is the one that the manifest names, and can do without a member for a moment.

use super::{Error, Result};
use crate::etcd::cluster::list::Listed;
use crate::etcd::cluster::{Condition, View};
use crate::etcd::service::version::series;
use crate::etcd::{Desired, Role, client_url, peer_url};
use std::collections::BTreeMap;

/// Returns `view` with each member under the name and client URL that quorate gives it.
///
/// # Errors
/// The members are not exactly the manifest's masters.
pub fn matched(desired: &Desired, view: View) -> Result<View> {
    let refused = |why: String| Error::Refused(format!("{why}; 'quorate import' on a master prints the right values"));
    if !desired.may_be(view.cluster) {
        return Err(refused(format!(
            "the running etcd cluster is {:016x}, not 'spec.etcd.formed.clusterId'",
            view.cluster
        )));
    }
    if view.members.len() < 3 {
        let why =
            "etcd has fewer than three members and would lose its quorum; start from a snapshot (docs/migration.md)";
        return Err(Error::Refused(why.into()));
    }
    if view.members.len() != desired.members.len() {
        return Err(refused(format!(
            "etcd has {} members, the manifest {}",
            view.members.len(),
            desired.members.len()
        )));
    }
    let rename = |listed: &Listed| match desired.members.iter().find(|(_, at)| listed.peer_urls == [peer_url(**at)]) {
        _ if listed.role != Role::Voter => Err(Error::Refused(format!(
            "member {} is a learner; promote it with 'etcdctl member promote {:x}'",
            listed.label(),
            listed.id
        ))),
        Some((name, at)) => Ok(Listed { name: name.to_string(), client_urls: vec![client_url(*at)], ..listed.clone() }),
        None => Err(refused(format!(
            "no master has the peer URL {} of member {}",
            listed.peer_urls.join(","),
            listed.label()
        ))),
    };
    Ok(View { members: view.members.iter().map(rename).collect::<Result<_>>()?, ..view })
}

/// Checks that all members are healthy, but for the one called `except`.
///
/// # Errors
/// Names the first that is not.
pub fn healthy(
    view: &View,
    conditions: &BTreeMap<u64, Condition>,
    except: Option<&str>,
) -> std::result::Result<(), String> {
    for listed in view.members.iter().filter(|listed| Some(listed.name.as_str()) != except) {
        let why = match conditions.get(&listed.id) {
            Some(Condition::Healthy) => continue,
            Some(Condition::Unhealthy { why } | Condition::NotAsked { why }) => why,
            None => "it was not asked",
        };
        return Err(format!("the etcd member of {} is unhealthy: {why}; repair it first", listed.name));
    }
    Ok(())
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
    Err(Error::Refused(format!(
        "the cluster runs etcd {running} and /usr/bin/etcd is {}, so one could not open the other's data; install etcd \
         {running} there as docs/migration.md shows",
        own.unwrap_or("missing")
    )))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_same_minor_version_is_accepted() {
        assert_eq!(super::same_series(Some("3.5.16"), "3.5.21"), Ok(()));
        for (own, running) in [(Some("3.5.16"), "3.6.4"), (Some("3.5.16"), "3.4.14"), (None, "3.5.1"), (Some("x"), "x")]
        {
            assert!(super::same_series(own, running).is_err(), "{own:?} {running}");
        }
    }
}
