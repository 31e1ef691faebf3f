//! Is the turn over? Its holder alone asks, about itself, at the end of every run. Only an administrator may end it for
//! another.
//!
//! What has to hold is what `permission` asks of the others: it votes, is healthy and in sync, its virtual router runs
//! and its probes succeed. A holder that is not back cannot prove anything, so it keeps the turn.

use super::owner::Waiver;
use super::permission::Membership;
use super::{BootId, LockState, OVERDUE_AFTER_S, Operation, RebootLock};
use jiff::Timestamp;
use quorate_base::ident::NodeName;
use std::time::Duration;

/// The time that a turn that was taken in the boot that still runs is left alone, in seconds. A reboot that was asked
/// for stops this host within seconds; one that has not come by then was called off, or whoever asked for it was
/// killed.
pub const CALLED_OFF_AFTER_S: i64 = 120;

/// The time for which a run at boot looks for the proof again. A probe has to succeed more than once, and the next run
/// of the timer is half a minute away, for which the other masters would wait.
const PROVEN_WITHIN: Duration = Duration::from_secs(15);

/// The event that returns a master to service during an upgrade of Kubernetes.
pub const UPGRADE_ENDS: &str = "the end of the upgrade; if it has stopped, repeat 'quorate kubernetes upgrade' on the \
                                workstation, or run 'quorate maintenance end' on this host";

/// The facts about the lock's holder that decide whether it may release the lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseFacts {
    /// This master.
    pub me: NodeName,
    /// The boot that runs.
    pub boot: BootId,
    /// The time.
    pub now: Timestamp,
    /// True when systemd takes this host down. One that does proves nothing by still being there.
    pub stopping: bool,
    /// True when an administrator has this host in maintenance.
    pub maintenance: bool,
    /// Its place in the member list, read with quorum.
    pub seat: Membership,
    /// The reason why its member is not known to be healthy.
    pub unhealthy: Option<String>,
    /// The reason why it is not known to have the log that the leader has.
    pub lags: Option<String>,
    /// The reason why the host is not as the manifest says; none when the last plan was empty.
    pub open: Option<String>,
    /// True when its virtual router could take the VIP, or has it.
    pub router: bool,
    /// Another fault of this host: a probe that fails, for example.
    pub ails: Option<String>,
}

/// The decision whether the holder may release the reboot lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReleaseVerdict {
    /// It is not this master's.
    NotMine,
    /// It stays.
    Kept {
        /// The event that it waits for.
        until: String,
    },
    /// It is given back.
    GiveBack {
        /// The proof, in words.
        why: &'static str,
    },
}

/// Decides whether the turn is over.
pub fn is_over(held: &LockState, here: &ReleaseFacts) -> ReleaseVerdict {
    let Some(turn) = held.turn().filter(|turn| turn.holder == here.me) else { return ReleaseVerdict::NotMine };
    match away(turn, here).or_else(|| unproven(turn, here)) {
        Some(until) => ReleaseVerdict::Kept { until },
        None => ReleaseVerdict::GiveBack { why: proof(turn, here) },
    }
}

/// Returns whether a run that keeps the turn looks again after `waited`. At any other time the host may be about to go,
/// and one that is not as its manifest says has more to wait for than a probe.
pub fn is_looked_for(at_boot: bool, converged: bool, waited: Duration) -> bool {
    at_boot && converged && waited < PROVEN_WITHIN
}

/// Says why this host still counts as away.
fn away(turn: &RebootLock, here: &ReleaseFacts) -> Option<String> {
    if here.stopping {
        return Some("this host coming back: systemd is taking it down".into());
    }
    if here.maintenance {
        return Some(match turn.owner() {
            Operation::Network => "the end of the network trial".into(),
            Operation::KubernetesRenewal => "the end of the renewal".into(),
            Operation::KubernetesService => "the restart of the API server".into(),
            Operation::KubernetesConfiguration => "the end of the change to the control plane".into(),
            Operation::KubernetesUpgrade => UPGRADE_ENDS.into(),
            owner => format!("'{}' on this host", owner.ended_by().unwrap_or("quorate maintenance end")),
        });
    }
    // A clock that was set back counts as no time: the wait begins anew.
    let fresh = !(CALLED_OFF_AFTER_S..).contains(&turn.age_s(here.now));
    let about_to_go = turn.owner().reboots() && turn.boot == here.boot && fresh;
    about_to_go.then(|| format!("the reboot, or {CALLED_OFF_AFTER_S} s without one"))
}

/// Finds what this host lacks to be back.
fn unproven(turn: &RebootLock, here: &ReleaseFacts) -> Option<String> {
    if turn.owner().waivers().contains(&Waiver::Health) {
        return None;
    }
    match here.seat {
        Membership::Voter => {}
        Membership::Learner => return Some("its member getting its vote".into()),
        Membership::Absent | Membership::Lost => return Some("its member joining".into()),
    }
    if let Some(why) = &here.unhealthy {
        return Some(format!("its member being healthy ({why})"));
    }
    if let Some(lags) = &here.lags {
        return Some(format!("its member catching up ({lags})"));
    }
    if is_excused(turn, here) {
        return None;
    }
    let converges = !turn.owner().waivers().contains(&Waiver::Convergence);
    if let Some(open) = here.open.as_ref().filter(|_| converges) {
        return Some(format!("this master converging ({open})"));
    }
    if !here.router {
        return Some("its virtual router being Backup or Active".into());
    }
    here.ails.as_ref().filter(|_| converges).map(|fault| format!("this master being healthy ({fault})"))
}

/// Returns whether the master's fault is older than its lock, and it has had time to recover all the same.
fn is_excused(turn: &RebootLock, here: &ReleaseFacts) -> bool {
    turn.had_fault && turn.age_s(here.now) > OVERDUE_AFTER_S * 2 / 3
}

/// Decides whether a master is back from a shutdown under the claim. Otherwise the claim ends with its lease.
pub fn is_back(here: &ReleaseFacts) -> bool {
    let serves = here.maintenance || (here.router && here.ails.is_none());
    !here.stopping && here.seat == Membership::Voter && here.unhealthy.is_none() && here.lags.is_none() && serves
}

fn proof(turn: &RebootLock, here: &ReleaseFacts) -> &'static str {
    match turn.owner().reboots() {
        _ if turn.owner().waivers().contains(&Waiver::Health) => "the work has ended",
        _ if is_excused(turn, here) => "its etcd member is healthy, and it had a fault before it took the lock",
        false => "the work has ended, and it is healthy",
        true if turn.boot != here.boot => "it has rebooted and is healthy",
        true => "the reboot did not come, and it is healthy",
    }
}
