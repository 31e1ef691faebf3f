//! The answers of all members to one quick round of questions, outside a reconcile run.

use super::MemberList;
use super::condition::MemberReport;
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;

/// The result of asking every master's member once.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    /// The answer of each member, or the reason why there is none.
    pub answers: BTreeMap<NodeName, Result<MemberReport, String>>,
    /// The member list, if a member read with quorum in time.
    pub view: Option<MemberList>,
    /// The notices that the same member has.
    pub notices: BTreeMap<NodeName, Vec<u8>>,
}
