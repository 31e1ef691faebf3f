//! The work that a change has left, in the words that `quorate apply` and status share.

use super::ledger::Issued;
use super::retired::{Facts, Fate};
use quorate_base::ident::NodeName;
use std::fmt;

/// Work on keys or certificates that a change has left to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PendingWork {
    /// A retired certificate is not revoked.
    Revocation(NodeName),
    /// A master has keys that an operator has given up.
    Replacement(NodeName),
    /// The same for a certificate that the operator has copied.
    CopiedClient(Issued),
    /// A retired master's certificates are unknown.
    Unrecorded(NodeName),
    /// A former master's Node may exist.
    Node(NodeName),
    /// A master needs certificates that this run cannot issue.
    Certificates(NodeName),
    /// A master that makes its own keys needs certificates for new ones.
    Enrolment(NodeName),
    /// A master was skipped.
    Skipped(NodeName),
    /// A step on Kubernetes needs all masters.
    Step(String),
    /// The members cannot restart beside a skipped master.
    Restart,
}

impl PendingWork {
    /// Returns the work that the cluster's history shows.
    pub fn all(facts: &Facts<'_>) -> Vec<Self> {
        let mut all: Vec<_> = facts.masters(Fate::Revoke).into_iter().map(Self::Revocation).collect();
        all.extend(facts.masters(Fate::InUse).into_iter().map(Self::Replacement));
        all.extend(facts.retired().into_iter().filter(|it| it.1 == Fate::ByHand).map(|it| Self::CopiedClient(it.0)));
        all.extend(facts.unrecorded().into_iter().map(Self::Unrecorded));
        all.extend(facts.history.left_nodes(facts.manifest).map(|(name, _)| Self::Node(name.clone())));
        all.dedup();
        all
    }

    /// Returns whether it is left only because the operator has chosen to `skip` these masters.
    pub fn follows_from(&self, skip: &[NodeName]) -> bool {
        match self {
            Self::Skipped(_) | Self::Restart | Self::Step(_) | Self::Revocation(_) => !skip.is_empty(),
            Self::Replacement(name) | Self::Node(name) | Self::Certificates(name) | Self::Enrolment(name) => {
                skip.contains(name)
            }
            Self::CopiedClient(_) | Self::Unrecorded(_) => false,
        }
    }

    /// Returns the present state.
    pub fn what(&self) -> String {
        match self {
            Self::Revocation(name) => format!("retired certificates of {name} still open etcd"),
            Self::Replacement(name) => format!("{name} has not replaced its retired keys, which still open etcd"),
            Self::CopiedClient(it) => format!("an old apiserver-etcd-client.crt of {} still opens etcd", it.master),
            Self::Unrecorded(name) => {
                format!("the retired certificates of {name} are not on record, and still open etcd")
            }
            Self::Node(name) => format!("the former master {name} may still be a Kubernetes node"),
            Self::Certificates(name) | Self::Enrolment(name) => format!("{name} needs new certificates"),
            Self::Skipped(name) => format!("{name} is skipped, and gets no manifest or certificate"),
            Self::Step(step) => step.clone(),
            Self::Restart => {
                "the etcd members have yet to restart, which applies settings and closes connections".into()
            }
        }
    }

    /// Returns the action that finishes it.
    pub fn remedy(&self) -> String {
        const APPLY: &str = "run 'quorate apply --key KEY'";
        match self {
            Self::Revocation(_) => format!("{APPLY} while most masters answer"),
            Self::Replacement(_) | Self::Certificates(_) => format!("{APPLY} in a folder with the CA's key"),
            Self::CopiedClient(it) => format!("once no program uses it, add \"{}\" to 'spec.pki.revoked'", it.serial),
            Self::Unrecorded(_) => format!(
                "{APPLY} in the folder that issued them, add them to 'spec.pki.revoked', or run 'quorate pki replace'"
            ),
            Self::Node(name) => format!("make sure that {name} is off, run 'kubectl delete node {name}', and {APPLY}"),
            Self::Enrolment(name) => format!(
                "save the output of 'quorate enrol' there as {name}.csr, run 'quorate pki sign {name}.csr --anew {name}', \
                 and repeat this command"
            ),
            Self::Skipped(_) => "repeat this command without --skip once it answers, or replace it".into(),
            Self::Step(_) => format!("{APPLY} while all masters answer"),
            Self::Restart => "they do so once the skipped master is back or replaced".into(),
        }
    }
}

impl fmt::Display for PendingWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.what(), self.remedy())
    }
}
