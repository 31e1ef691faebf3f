//! A master's copy of the cluster's history: it adds the certificates in use, and reports unfinished work.

use crate::status::notice::Notice;
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use quorate_etcd::cluster::advice::Advice;
use quorate_model::manifest::Manifest;
use quorate_model::pki::history::History;
use quorate_model::pki::ledger::Issued;
use quorate_model::pki::retired::{Facts, Usage};
use quorate_model::pki::set::CertificateSet;
use quorate_model::pki::undone::PendingWork;
use quorate_model::pki::{CA, CERTIFICATE, CLIENT_CERTIFICATE};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};

/// Returns this master's certificates that open etcd.
pub(super) fn installed(paths: &Paths, me: &NodeName) -> Vec<Issued> {
    let files = [CERTIFICATE, CA, CLIENT_CERTIFICATE].map(|name| fs::read_to_string(paths.node_pki().join(name)));
    let text: String = files.into_iter().flatten().collect();
    CertificateSet::read(&text, me).map(|set| set.issued()).unwrap_or_default()
}

/// Records this master's `own` certificates and those in its peers' `notices`.
pub(super) fn record(paths: &Paths, own: &[Issued], notices: Option<&BTreeMap<NodeName, Vec<u8>>>) -> io::Result<()> {
    let mut seen = History::default();
    seen.add_installed(own.to_vec());
    for (name, text) in notices.into_iter().flatten() {
        let told = serde_json::from_slice::<Notice>(text).map(|notice| notice.certificates).unwrap_or_default();
        seen.add_installed(told.into_iter().filter(|it| it.master == *name).take(2).collect());
    }
    let Some(text) = seen.missing_from(&read(paths)?) else { return Ok(()) };
    let mut file = File::options().create(true).append(true).open(paths.history())?;
    file.write_all(text.as_bytes())?;
    file.sync_data()
}

/// Returns a note for each piece of work that a workstation has left.
pub(super) fn advice(paths: &Paths, manifest: &Manifest, me: &NodeName, now: Timestamp) -> Vec<Advice> {
    let note = |what, remedy| Advice { code: Code::ChangeUnfinished, what, remedy };
    let history = match read(paths) {
        Ok(history) => history,
        Err(error) => {
            let what = format!("cannot read '{}': {error}", paths.history().display());
            return vec![note(what, "move it away; 'quorate apply' restores it from the other masters".into())];
        }
    };
    let usage = manifest.voters.iter().filter_map(|it| Some((it.name.clone(), last_usage(&history, &it.name)?)));
    let ca = manifest.ca.or_else(|| installed(paths, me).first()?.ca);
    let facts = Facts { history: &history, manifest, ca, usage: usage.collect(), now };
    PendingWork::all(&facts).iter().map(|undone| note(undone.what(), undone.remedy())).collect()
}

/// Returns the newest certificates that `master` was seen with.
fn last_usage(history: &History, master: &NodeName) -> Option<Usage> {
    let (node, client) = (history.last_installed(master, true)?, history.last_installed(master, false));
    let certificates = std::iter::once(node).chain(client).cloned().collect();
    Some(Usage { since: node.not_before, has_client: client.is_some(), certificates })
}

fn read(paths: &Paths) -> io::Result<History> {
    match fs::read(paths.history()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(History::default()),
        bytes => Ok(History::read(&String::from_utf8_lossy(&bytes?))),
    }
}
