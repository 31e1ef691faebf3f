//! Finds the certificates that no member uses any longer, from the CA directory and the masters.

use super::cluster::{self, LoginArgs};
use crate::manifest::Manifest;
use crate::manifest::host::joined;
use crate::pki::ca_directory::CaDirectory;
use crate::pki::ledger::Issued;
use crate::pki::retired::{superseded, unused};
use crate::remote::progress::has_only_listed_members;
use anyhow::{Result, ensure};
use quorate_base::warnln;
use std::collections::BTreeSet;
use std::path::Path;

/// Prints the certificates with which a master of any release, its member and its API server open etcd.
const INSTALLED: &str = "for file in /var/lib/quorate/pki/*.crt /run/quorate/etcd/node.crt /run/quorate/apiserver/*.crt \
                         /etc/kubernetes/pki/apiserver-etcd-client.crt; do [ ! -e $file ] || cat $file; done";

/// Returns the certificates that `next` can revoke while `in_force` runs. If that is unknown, it warns and returns none.
pub(super) fn find(directory: &Path, next: &Manifest, in_force: &Manifest, login: &LoginArgs) -> Vec<Issued> {
    look(&CaDirectory::at(directory), next, in_force, login).unwrap_or_else(|error| {
        warnln!("quorate: replaced certificates stay valid until a later 'quorate next': {error:#}");
        Vec::new()
    })
}

/// Names the certificates that the generation after `in_force` would revoke.
pub(super) fn remind(directory: &Path, in_force: &Manifest, login: &LoginArgs) {
    let masters: BTreeSet<_> = find(directory, in_force, in_force, login).into_iter().map(|it| it.master).collect();
    if !masters.is_empty() {
        warnln!(
            "warning: retired certificates of {} still open etcd; to revoke them, run 'quorate next', then sign and apply",
            joined(masters, ", ")
        );
    }
}

fn look(directory: &CaDirectory, next: &Manifest, in_force: &Manifest, login: &LoginArgs) -> Result<Vec<Issued>> {
    let current = next.masters.iter().chain(&in_force.masters).map(|master| directory.current(&master.name));
    let current = current.collect::<Result<Vec<_>, _>>()?.concat();
    let retired = superseded(directory.ledger()?, &current, &next.settings.revoked, crate::clock::now());
    let mut installed = Vec::new();
    for master in in_force.masters.iter().filter(|_| !retired.is_empty()).map(|master| login.to(master)) {
        let (name, generation) = (&master.name, in_force.generation);
        let is_settled = has_only_listed_members(&cluster::status(&master)?.0, in_force);
        ensure!(is_settled, "{name} does not show the masters of generation {generation} as etcd's only voters");
        let text = cluster::output(&master, master.run(&["sh", "-ec", INSTALLED], &[])?)?;
        let found = Issued::all_in(&String::from_utf8_lossy(&text), name);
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
