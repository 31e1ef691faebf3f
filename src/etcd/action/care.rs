//! The steps that keep the members well, one at a time.

use crate::cluster::claim::{Claim, Work};
use quorate_base::ident::NodeName;
use serde::Serialize;
use std::fmt;

/// A step on a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "care", rename_all = "camelCase")]
pub enum CareStep {
    /// Write it, unless another master is at work or a master is missing; and hand leadership on.
    Take {
        /// The claim.
        claim: Claim,
    },
    /// Remove it.
    Give {
        /// The claim.
        claim: Claim,
    },
    /// Have this master's member write its database anew.
    Defragment,
    /// Make room in a full database: compact, defragment every member, end the alarm.
    MakeRoom {
        /// So many revisions of the history stay.
        margin: i64,
    },
    /// Hand leadership on without a claim, which a full database does not take.
    MoveLeader {
        /// The next leader's id.
        to: u64,
    },
    /// Hand the arbiter's leadership to a server.
    HandBack {
        /// The next leader's id.
        to: u64,
    },
    /// End the NOSPACE alarm of a member that has stopped for a raised quota.
    ClearNoSpace {
        /// Its id.
        member: u64,
        /// A master whose member runs.
        through: NodeName,
    },
    /// End the CORRUPT alarm of a member of the cluster that this one was restored from.
    ClearCorrupt {
        /// Its id.
        member: u64,
    },
}

impl fmt::Display for CareStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, claim) = match self {
            CareStep::Take { claim } => ("claim", claim),
            CareStep::Give { claim } => ("give back", claim),
            CareStep::Defragment => return f.write_str("defragment this master's member"),
            CareStep::MoveLeader { to } | CareStep::HandBack { to } => {
                return write!(f, "hand leadership to member {to:x}");
            }
            CareStep::ClearNoSpace { .. } => return f.write_str("clear this member's NOSPACE alarm"),
            CareStep::ClearCorrupt { member } => return write!(f, "clear the alarm of the former member {member:x}"),
            CareStep::MakeRoom { margin } => {
                return write!(
                    f,
                    "compact etcd to its last {margin} revisions, defragment each member, and clear the alarm"
                );
            }
        };
        match claim.work {
            Work::Shutdown | Work::Renewal => write!(f, "{verb} the lock for work on this master"),
            Work::Restart => write!(f, "{verb} the lock for restarting this master's member"),
            Work::Defragment => write!(f, "{verb} the lock for defragmenting this master's member"),
        }
    }
}
