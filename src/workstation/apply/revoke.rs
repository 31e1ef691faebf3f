//! Adds the certificates that no member uses any longer to a draft's `spec.pki.revoked`.

use crate::exit::retry;
use crate::files::draft::Draft;
use crate::remote::cluster::Cluster;
use crate::remote::plan::revoke as plan;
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
use quorate_model::pki::retired::Facts;
use std::time::Duration;

/// Long enough for two runs of a master's timer.
const DEPARTURE: Duration = Duration::from_secs(90);

/// Returns the facts about the certificates while `in_force` runs.
pub fn facts<'a>(history: &'a History, in_force: &'a Manifest, cluster: &Cluster) -> Facts<'a> {
    Facts { history, manifest: in_force, ca: cluster.ca(in_force), usage: cluster.usage(), now: now() }
}

/// Returns the certificates that the next generation can revoke. It ends as waiting while the members change.
pub fn revocable(facts: &Facts<'_>, cluster: &Cluster) -> Result<Vec<Issued>> {
    plan::revocable(facts.retired(), facts.manifest, cluster).map_err(|why| anyhow!(why)).context(Exit::Waiting)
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
