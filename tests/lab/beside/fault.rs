//! The faults that strike the master that holds the VIP, and how each is mended.

use super::keeper::{Keeper, READY_WITHIN};
use crate::harness::network::Cable;
use crate::harness::{Lab, wait};
use std::fmt;
use std::time::Duration;

/// For a machine to go down in order.
const DOWN_WITHIN: Duration = Duration::from_secs(120);

/// A fault of the Active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    OrderedReboot,
    PowerCut,
    FollowerPowerCut,
    DaemonKilled,
    DaemonFrozen,
    ApiServerKilled,
    ApiServerFrozen,
    EtcdKilled,
    LeaderKilled,
    EtcdFrozen,
    LinkDown,
}

impl Fault {
    /// The faults that open connections have to learn of.
    pub const OF_CLIENTS: [Self; 8] = [
        Self::OrderedReboot,
        Self::PowerCut,
        Self::DaemonKilled,
        Self::DaemonFrozen,
        Self::ApiServerKilled,
        Self::ApiServerFrozen,
        Self::EtcdKilled,
        Self::LinkDown,
    ];

    /// Returns the master that holds the VIP, after giving it etcd's leadership or taking that away.
    pub fn aim(self, lab: &Lab) -> anyhow::Result<usize> {
        let holder = lab.holder()?;
        let leads = matches!(self, Self::PowerCut | Self::LeaderKilled | Self::OrderedReboot);
        let leader = if leads { holder } else { (holder + 1) % lab.masters.len() };
        // etcd abandons a transfer that takes longer than one election timeout.
        wait::until("etcd's leadership", READY_WITHIN, |_, _| {}, || lab.have_lead(leader))?;
        Ok(holder)
    }

    /// Strikes master `at`.
    pub fn strike(self, lab: &mut Lab, keeper: Keeper, at: usize) -> anyhow::Result<()> {
        let master = &mut lab.masters[at];
        let kill = |signal: &str, whom: &str, unit: &str| {
            let (signal, whom) = (format!("--signal={signal}"), format!("--kill-whom={whom}"));
            master.must("systemctl", &["kill", &signal, &whom, unit]).map(drop)
        };
        match self {
            // As 'systemctl reboot' does behind logind, whose inhibitors are quorate's and stand on either side.
            Self::OrderedReboot => master
                .must("systemctl", &["start", "--no-block", "--job-mode=replace-irreversibly", "reboot.target"])
                .map(drop),
            Self::PowerCut | Self::FollowerPowerCut => master.cut_power(),
            // What dies is the process that speaks VRRP. keepalived's parent would stop its child in order, or start
            // another.
            Self::DaemonKilled => kill("KILL", if keeper == Keeper::Quorate { "main" } else { "all" }, keeper.unit()),
            Self::DaemonFrozen => kill("STOP", "all", keeper.unit()),
            Self::ApiServerKilled => kill("KILL", "main", "kube-apiserver.service"),
            Self::ApiServerFrozen => kill("STOP", "main", "kube-apiserver.service"),
            Self::EtcdKilled | Self::LeaderKilled => kill("KILL", "main", "quorate-etcd.service"),
            Self::EtcdFrozen => kill("STOP", "main", "quorate-etcd.service"),
            Self::LinkDown => master.set_cable(Cable::Cut),
        }
    }

    /// Mends it; what runs again by itself is waited for elsewhere.
    pub fn mend(self, lab: &mut Lab, keeper: Keeper, at: usize) -> anyhow::Result<()> {
        let master = &mut lab.masters[at];
        let go_on = |unit: &str| master.must("systemctl", &["kill", "--signal=CONT", unit]).map(drop);
        match self {
            Self::OrderedReboot => master.await_off(DOWN_WITHIN),
            Self::PowerCut | Self::FollowerPowerCut | Self::ApiServerKilled | Self::EtcdKilled | Self::LeaderKilled => {
                Ok(())
            }
            // Debian's unit does not start it again.
            Self::DaemonKilled => master.must("systemctl", &["restart", keeper.unit()]).map(drop),
            Self::DaemonFrozen => go_on(keeper.unit()),
            Self::ApiServerFrozen => go_on("kube-apiserver.service"),
            Self::EtcdFrozen => go_on("quorate-etcd.service"),
            Self::LinkDown => master.set_cable(Cable::Plugged),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::OrderedReboot => "planned reboot",
            Self::PowerCut => "power cut, etcd's leader",
            Self::FollowerPowerCut => "power cut, etcd follower",
            Self::DaemonKilled => "VRRP daemon killed",
            Self::DaemonFrozen => "VRRP daemon frozen",
            Self::ApiServerKilled => "API server killed",
            Self::ApiServerFrozen => "API server frozen",
            Self::EtcdKilled => "etcd killed, follower",
            Self::LeaderKilled => "etcd killed, leader",
            Self::EtcdFrozen => "etcd frozen, follower",
            Self::LinkDown => "link down",
        })
    }
}
