//! The decision whether an API server beside this master gets what it shows to etcd (certificate and key of a client,
//! and the cluster CA) and, where the manifest asks for it, to its own clients (certificate and key of a server, and
//! their CA), in a directory of their own that its user can read. They come with the node bundle and are renewed with
//! it.
//!
//! The directory is quorate's, below its volatile one, so a regular file there is an older one of ours and is replaced.
//! What cannot be looked at, or is no regular file, is left alone and named.

use super::bundle::{Bundle, Fault, Served};
use super::{Action, CA, CLIENT_CERTIFICATE, CLIENT_KEY, Installed, SERVER_CA, SERVER_CERTIFICATE, SERVER_KEY};
use quorate_base::code::Code;
use quorate_base::file::{ObservedFile, Owner, RenderedFile};
use quorate_base::plan::Plan;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// The files of both shares.
pub const FILES: [&str; 6] = [CA, CLIENT_CERTIFICATE, CLIENT_KEY, SERVER_CA, SERVER_CERTIFICATE, SERVER_KEY];

/// A part of what an API server shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Share {
    /// As a client of etcd.
    ToEtcd,
    /// As a server.
    ToClients,
}

/// The files of a share in the order of writing, each with name, mode and content; and why they are of no use.
struct Contents<'a> {
    files: [(&'static str, u32, Cow<'a, str>); 3],
    fault: Option<Fault>,
}

impl Share {
    const ALL: [Share; 2] = [Share::ToEtcd, Share::ToClients];

    fn of(self, bundle: &Bundle) -> Option<Contents<'_>> {
        match self {
            Share::ToEtcd => {
                let (key, certificate) = bundle.client()?;
                let authorities: String = bundle.authorities().collect();
                let files = [
                    (CA, 0o644, authorities.into()),
                    (CLIENT_CERTIFICATE, 0o644, certificate.into()),
                    (CLIENT_KEY, 0o600, key.into()),
                ];
                Some(Contents { files, fault: bundle.client_fault() })
            }
            Share::ToClients => {
                let Served { key, certificate, ca } = bundle.server()?;
                let files = [
                    (SERVER_CA, 0o644, ca.into()),
                    (SERVER_CERTIFICATE, 0o644, certificate.into()),
                    (SERVER_KEY, 0o600, key.into()),
                ];
                Some(Contents { files, fault: bundle.server_fault() })
            }
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Share::ToEtcd => "etcd",
            Share::ToClients => "its clients",
        })
    }
}

/// The network that the manifest asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Desired {
    /// The user that the API server runs as.
    pub user: String,
    /// The directory.
    pub place: PathBuf,
    /// True when it also gets what it shows to its clients.
    pub serving: bool,
}

/// That user, as this host knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Account {
    /// By these numbers.
    Known {
        /// Of the user.
        uid: u32,
        /// Of its group.
        gid: u32,
    },
    /// There is none.
    Absent,
    /// Unknown.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// The file that lies where one of ours belongs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lying {
    /// The file.
    pub file: ObservedFile,
    /// Its user and group, if they could be seen.
    pub owner: Option<(u32, u32)>,
}

/// The facts that were found on the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// The user.
    pub account: Account,
    /// By name; one that is not there is absent.
    pub files: BTreeMap<&'static str, Lying>,
}

/// Hands over what is installed, when it is not there already.
pub fn plan(desired: &Desired, installed: &Installed, observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    // Without a bundle in force there is nothing to hand over, and the plan for the bundle says so.
    let Installed::Present(bundle) = installed else { return plan };
    for share in Share::ALL.into_iter().filter(|share| *share == Share::ToEtcd || desired.serving) {
        match due(share, desired, bundle, observed) {
            Ok(Some(action)) => plan.step(action, "it is missing there, or another one is installed"),
            Ok(None) => {}
            Err((why, unblock)) => plan.block(Code::ApiFilesNotInstalled.refused(
                &format!("user '{}' lacks the API server's certificate for {share}", desired.user),
                why,
                unblock,
            )),
        }
    }
    plan
}

/// Returns what has to be written, or why it is not and what would help.
fn due(
    share: Share,
    desired: &Desired,
    bundle: &Bundle,
    observed: &Observed,
) -> Result<Option<Action>, (String, String)> {
    let again =
        || "run 'quorate pki issue' with this manifest on the workstation, and deliver the new 'node.pem'".to_owned();
    let Contents { files: contents, fault } =
        share.of(bundle).ok_or_else(|| ("the bundle in force was issued without it".to_owned(), again()))?;
    if let Some(fault) = fault {
        return Err((fault.to_string(), again()));
    }
    let user = &desired.user;
    let owner = match &observed.account {
        Account::Known { uid, gid } => (*uid, *gid),
        Account::Absent => {
            let unblock =
                format!("'systemd-sysusers' or 'useradd --system {user}' on this host, or another 'spec.api.user'");
            return Err((format!("this host has no user '{user}'"), unblock));
        }
        Account::Unknown { why } => {
            return Err((
                format!("it is unknown whether this host has a user '{user}': {why}"),
                format!("'getent passwd {user}'"),
            ));
        }
    };
    let files = contents.map(|(name, mode, content)| RenderedFile {
        path: desired.place.join(name),
        mode,
        owner: Owner::ApiServer,
        content: content.into_owned().into_bytes(),
    });
    let mut missing = false;
    for file in &files {
        let name = file.path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        match observed.files.get(name) {
            Some(Lying { file: ObservedFile::Unknown { why }, .. }) => {
                let place = file.path.display();
                return Err((format!("cannot read '{place}': {why}"), format!("'mv {place}' elsewhere")));
            }
            Some(lying) if lying.file.is(file) && lying.owner == Some(owner) => {}
            _ => missing = true,
        }
    }
    Ok(missing.then(|| Action::HandOver { share, user: user.clone(), owner, files: files.into() }))
}

#[cfg(test)]
mod tests;
