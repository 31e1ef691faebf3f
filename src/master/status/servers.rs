//! The API's reserve in a cluster with an arbiter, where it differs from etcd's.

use super::{EtcdStatus, Health, MasterStatus, MemberRole, Status, VrrpRole};
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::relief::Reported;
use serde::Serialize;
use std::fmt;

/// The servers, as one master sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Servers {
    /// The number of those that vote, can take the VIP and report no fault.
    pub fit: usize,
    /// The others.
    pub unfit: Vec<NodeName>,
    /// The number of fit servers that may fail before the API stops. It needs etcd's quorum too.
    pub may_lose: usize,
}

impl Servers {
    /// Returns none without an arbiter or a quorum.
    pub fn of(status: &Status) -> Option<Self> {
        let EtcdStatus::Quorate { may_lose, .. } = status.etcd else { return None };
        status.masters.iter().find(|master| !master.role.is_server())?;
        let servers = status.masters.iter().filter(|master| master.role.is_server());
        let (fit, unfit): (Vec<_>, Vec<_>) = servers.partition(|server| is_fit(status, server));
        let unfit = unfit.iter().map(|server| server.name.clone()).collect();
        Some(Self { fit: fit.len(), unfit, may_lose: may_lose.min(fit.len().saturating_sub(1)) })
    }
}

fn is_fit(status: &Status, server: &MasterStatus) -> bool {
    let passes_probes = match status.host.as_ref() == Some(&server.name) {
        true => status.probes.iter().all(|probe| probe.health == Health::Healthy),
        false => !status.faults.contains_key(&server.name),
    };
    let votes = matches!(server.member, MemberRole::Leader | MemberRole::Voter);
    let can_hold_vip = matches!(server.vrrp, VrrpRole::Active | VrrpRole::Backup);
    Reported { can_hold_vip, passes_probes }.is_fit(votes && server.health == Health::Healthy)
}

impl fmt::Display for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A server that is cut off from the others cannot tell that they are unfit.
        if self.fit == 0 {
            return f.write_str("no server is known to be fit");
        }
        write!(f, "{} of {} servers fit, may lose ", self.fit, self.fit + self.unfit.len())?;
        match self.may_lose {
            0 => f.write_str("no further server"),
            1 => f.write_str("1 more server"),
            many => write!(f, "{many} more servers"),
        }
    }
}
