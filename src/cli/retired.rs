//! Finds the certificates that no member uses any longer, from the CA directory and the masters.

use super::Exit;
use super::draft::Draft;
use crate::manifest::Manifest;
use crate::manifest::host::joined;
use crate::manifest::next::revoking;
use crate::pki::ca_directory::CaDirectory;
use crate::pki::ledger::Issued;
use crate::pki::retired::unused;
use crate::remote::progress::has_only_listed_members;
use crate::remote::ssh::Login;
use anyhow::{Context, Result, anyhow, ensure};
use quorate_base::{sayln, warnln};
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the certificates that `next` can revoke while `in_force` runs. If that is unknown, it warns and returns none.
pub(super) fn find(directory: &Path, next: &Manifest, in_force: &Manifest, login: &Login) -> Vec<Issued> {
    look(directory, next, in_force, login).unwrap_or_else(|error| {
        warnln!("quorate: replaced certificates stay valid until a later generation: {error:#}");
        Vec::new()
    })
}

/// Names the certificates that the generation after `in_force` would revoke.
pub(super) fn remind(directory: &Path, in_force: &Manifest, login: &Login) {
    let masters: BTreeSet<_> = find(directory, in_force, in_force, login).into_iter().map(|it| it.master).collect();
    if !masters.is_empty() {
        let masters = joined(masters, ", ");
        warnln!("warning: retired certificates of {masters} still open etcd; 'quorate apply --key KEY' revokes them");
    }
}

/// Adds `retired` to the draft's `spec.pki.revoked`. Returns false if the operator has to do that.
pub(super) fn revoke(draft: &mut Draft, retired: &[Issued]) -> Result<bool> {
    let serials: Vec<_> = retired.iter().map(|it| it.serial.clone()).collect();
    let Some(text) = revoking(&draft.text, &serials) else {
        let serials = joined(&serials, "\", \"");
        warnln!("quorate: add the retired certificates to 'spec.pki.revoked' by hand: \"{serials}\"");
        return Ok(false);
    };
    for certificate in retired {
        sayln!("it revokes a retired certificate of {}: {}", certificate.master, certificate.serial);
    }
    draft.set(text).map(|()| true)
}

/// Returns the valid certificates that no master of either manifest is meant to have, without asking the masters.
pub(super) fn superseded(directory: &Path, next: &Manifest, in_force: &Manifest) -> Result<Vec<Issued>> {
    let directory = CaDirectory::at(directory);
    let current = next.masters.iter().chain(&in_force.masters).map(|master| directory.current(&master.name));
    let current = current.collect::<Result<Vec<_>, _>>()?.concat();
    Ok(crate::pki::retired::superseded(directory.ledger()?, &current, &next.settings.revoked, crate::clock::now()))
}

/// Does what [`find`] does, and ends as waiting while the members change.
pub(super) fn look(directory: &Path, next: &Manifest, in_force: &Manifest, login: &Login) -> Result<Vec<Issued>> {
    let retired = superseded(directory, next, in_force)?;
    let mut installed = Vec::new();
    for master in in_force.masters.iter().filter(|_| !retired.is_empty()).map(|master| login.to(master)) {
        let (name, generation) = (&master.name, in_force.generation);
        if !has_only_listed_members(&master.status()?.summary, in_force) {
            let why = anyhow!("{name} does not show the masters of generation {generation} as etcd's only voters");
            return Err(why).context(Exit::Waiting);
        }
        let found = Issued::all_in(&master.certificates()?, name);
        ensure!(found.iter().any(|it| it.is_node), "{name} shows no certificate");
        installed.extend(found);
    }
    let (retired, unknown) = unused(retired, &installed);
    for Issued { master, serial, .. } in unknown {
        warnln!(
            "warning: an old apiserver-etcd-client.crt of {master} still opens etcd; once no program uses it, add \
             \"{serial}\" to 'spec.pki.revoked'"
        );
    }
    Ok(retired)
}
