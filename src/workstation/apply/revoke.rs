//! Adds the certificates that no member uses any longer to a draft's `spec.pki.revoked`.

use crate::exit::retry;
use crate::files::draft::Draft;
use crate::remote::cluster::Cluster;
use crate::remote::progress::has_only_listed_members;
use crate::remote::ssh::Connection;
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{sayln, warnln};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::host::joined;
use quorate_model::manifest::next::revoking;
use quorate_model::pki::history::History;
use quorate_model::pki::ledger::Issued;
use quorate_model::pki::retired::{Facts, Fate};
use quorate_model::quorum::quorum;
use std::time::Duration;

/// Long enough for two runs of a master's timer.
const DEPARTURE: Duration = Duration::from_secs(90);

/// Returns the facts about the certificates while `in_force` runs.
pub fn facts<'a>(history: &'a History, in_force: &'a Manifest, cluster: &Cluster) -> Facts<'a> {
    Facts { history, manifest: in_force, ca: cluster.ca(in_force), usage: cluster.usage(), now: now() }
}

/// Returns the certificates that the next generation can revoke. It ends as waiting while the members change.
pub fn revocable(facts: &Facts<'_>, cluster: &Cluster) -> Result<Vec<Issued>> {
    let in_force = facts.manifest;
    let retired: Vec<_> = facts.retired().into_iter().filter(|it| it.1 == Fate::Revoke).map(|it| it.0).collect();
    let members =
        cluster.hosts.iter().filter(|host| host.answer.is_ok() && in_force.master(&host.master.name).is_some());
    let (ready, others): (Vec<_>, Vec<_>) = members.partition(|host| {
        host.installed().is_some() && host.status().is_some_and(|status| has_only_listed_members(status, in_force))
    });
    let why = match others.first().map(|host| &host.master.name) {
        _ if retired.is_empty() => return Ok(retired),
        Some(name) => {
            anyhow!("{name} does not show the masters of generation {} as etcd's only voters", in_force.generation)
        }
        None if ready.len() < quorum(in_force.voters.len()) => anyhow!("too few masters answer"),
        None => return Ok(retired),
    };
    Err(why).context(Exit::Waiting)
}

/// Gives a former master time to see that it is out of etcd, and to archive its data. It cannot read the member list once
/// its certificate is revoked. The revocation goes on without one that is silent or takes too long.
pub(super) fn await_departure(master: &Connection, limit: Duration) {
    let name = &master.name;
    let left = retry(limit.min(DEPARTURE), || {
        if master.status()?.summary.has_left() {
            return Ok(());
        }
        Err(anyhow!("{name} has yet to read the member list")).context(Exit::Waiting)
    });
    if let Err(error) = left {
        let why = error.root_cause();
        warnln!("warning: {name} is out of etcd but has not confirmed that ({why}); switch it off or wipe it");
    }
}

/// Adds `retired` to the draft's `spec.pki.revoked`.
pub fn revoke(draft: &mut Draft, retired: &[Issued]) -> Result<()> {
    let serials: Vec<_> = retired.iter().map(|it| it.serial.clone()).collect();
    let by_hand =
        || format!("add the retired certificates to 'spec.pki.revoked' by hand: \"{}\"", joined(&serials, "\", \""));
    draft.set(revoking(&draft.text, &serials).with_context(by_hand).context(Exit::Failed)?)?;
    for certificate in retired {
        sayln!("it revokes a retired certificate of {}: {}", certificate.master, certificate.serial);
    }
    Ok(())
}
