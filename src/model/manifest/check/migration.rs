//! The rules for `spec.migration`.

use super::Found;
use crate::manifest::document::Spec;
use crate::manifest::migration::Service;

pub(super) fn migration(spec: &Spec, found: &mut Found<'_>) {
    let Some(written) = spec.migration.as_ref().filter(|_| found.all_read("spec")) else { return };
    let etcd = spec.etcd.as_ref().map(|etcd| &etcd.value);
    let api_server = written.value.api_server.as_ref().map(|service| &service.value);
    let rules = [
        (
            etcd.is_some_and(|etcd| etcd.formed.is_none()),
            "a migration without 'spec.etcd.formed'",
            "only the cluster with that id is taken over",
            "write the id that 'quorate import' prints on a master",
        ),
        (
            api_server.is_some() && spec.api.is_none(),
            "'apiServer' without 'spec.api'",
            "the API server would get no certificate for etcd",
            "add 'api: { port: 6443 }' to 'spec'",
        ),
        (
            matches!(api_server, Some(Service::Unit(_))),
            "'apiServer' names a systemd service",
            "quorate changes the flags of static pods only",
            "run the API server as a static pod, and write the path of its file",
        ),
        (
            spec.host.is_some() || spec.image.is_some(),
            "a migration together with 'spec.host' or 'spec.image'",
            "they would interrupt masters during the migration",
            "add them in a generation after the migration",
        ),
    ];
    for (_, what, why, instead) in rules.into_iter().filter(|(broken, ..)| *broken) {
        found.invalid("migration", "spec.migration", &written.place, what.into(), why, instead);
    }
}
