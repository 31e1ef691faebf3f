//! The facts that the turn is judged by, made of what was read: the words of `etcd` and `status` in those of `turn`.
//! Pure.

use crate::status::findings::local_fault;
use crate::status::notice::Notice;
use crate::status::{Phase, Status, VrrpRole};
use jiff::Timestamp;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Hold};
use quorate_etcd as etcd;
use quorate_etcd::change::MEMBER_LIST;
use quorate_etcd::change::watch::LAG_ENTRIES;
use quorate_etcd::cluster::fit::own;
use quorate_etcd::cluster::seats::{entry, seat, unhealthy};
use quorate_etcd::cluster::{ClusterHealth, MemberList, seats};
use quorate_model::manifest::EtcdPhase;
use quorate_model::reboot_lock::permission::{Cluster, Facts, List, PeerReport};
use quorate_model::reboot_lock::proof::ReleaseFacts;
use quorate_model::reboot_lock::rollout::Place;
use quorate_model::reboot_lock::{BootId, LockState, rollout};
use std::net::IpAddr;

/// Returns what `may_go` decides by: `outlook`, or why there is none; `formed` is what this host's own marker says.
pub fn facts(desired: &etcd::Desired, outlook: Result<&ClusterHealth, String>, formed: bool) -> Facts {
    let cluster = match outlook {
        Err(_) if !formed => Cluster::Unformed,
        Err(why) => Cluster::NotRead { why },
        Ok(outlook) if is_recovering(desired, outlook) => Cluster::Recovering,
        Ok(outlook) => Cluster::Read(list(desired, outlook)),
    };
    Facts { me: desired.me.clone(), generation: desired.generation, cluster }
}

fn is_recovering(desired: &etcd::Desired, outlook: &ClusterHealth) -> bool {
    let EtcdPhase::Recovery(order) = &desired.phase else { return false };
    !outlook.view.recovered.as_ref().is_some_and(|recovered| recovered.given_up.contains(&order.lost))
}

fn list(desired: &etcd::Desired, outlook: &ClusterHealth) -> List {
    let mut list = List { alarms: outlook.alarms.clone(), ..seats::list(desired, &outlook.view, &outlook.conditions) };
    for peer in &mut list.peers {
        peer.told = told(outlook, &peer.name);
    }
    list
}

/// Returns the addresses of the other servers that could take the VIP. The `silent` ones cannot, whatever they reported.
pub(super) fn relievers(desired: &etcd::Desired, facts: &Facts, silent: &[IpAddr]) -> Vec<IpAddr> {
    let reported = desired.other_servers().filter(|(name, _)| facts.routers().any(|it| it == *name));
    reported.map(|it| *it.1).filter(|address| !silent.contains(address)).collect()
}

/// Returns the last report of a master.
pub(super) fn told(outlook: &ClusterHealth, name: &NodeName) -> Option<PeerReport> {
    let Notice { generation, phase, trying, vrrp, ails, .. } = notice(outlook, name)?;
    Some(PeerReport { generation, open: open(phase).map(str::to_owned), trying, router: plays(vrrp), ails })
}

fn notice(outlook: &ClusterHealth, name: &NodeName) -> Option<Notice> {
    serde_json::from_slice(outlook.notices.get(name)?).ok()
}

/// Returns `view` with the name and client URL that quorate would give each member that other software runs.
pub fn renamed(desired: &etcd::Desired, mut view: MemberList) -> MemberList {
    for (name, at) in &desired.members {
        for listed in view.members.iter_mut().filter(|listed| listed.peer_urls == [etcd::peer_url(*at)]) {
            (listed.name, listed.client_urls) = (name.to_string(), vec![etcd::client_url(*at)]);
        }
    }
    view
}

/// Returns why a host in that phase is not as its manifest says.
fn open(phase: Phase) -> Option<&'static str> {
    match phase {
        Phase::Converged => None,
        Phase::NoManifest => Some("it has no manifest"),
        Phase::Converging => Some("reconcile is running"),
        Phase::Waiting => Some("a step is waiting"),
        Phase::Refused => Some("a step is refused"),
        Phase::Failed => Some("a step failed"),
    }
}

fn plays(role: VrrpRole) -> bool {
    matches!(role, VrrpRole::Active | VrrpRole::Backup)
}

/// Returns whether the member of `name` answers at all.
pub fn answers(desired: &etcd::Desired, outlook: &ClusterHealth, name: &NodeName) -> bool {
    entry(desired, &outlook.view, name).is_some_and(|listed| outlook.applied.contains_key(&listed.id))
}

/// The places of all masters, and what the others told of their image.
#[derive(Debug)]
pub struct Places {
    /// This master's.
    pub own: Place,
    /// The others, in the order of the manifest.
    pub peers: Vec<rollout::Peer>,
}

/// Returns what the roll of an image decides by; `status` is the account of the last run here.
pub fn places(desired: &etcd::Desired, outlook: &ClusterHealth, status: &Status) -> Places {
    let place = |name: &NodeName, role: Option<VrrpRole>| {
        let leads = entry(desired, &outlook.view, name).is_some_and(|listed| listed.id == outlook.view.leader);
        match role {
            Some(VrrpRole::Active) => Place::Active,
            _ if leads => Place::Leader,
            _ => Place::Backup,
        }
    };
    let peer = |name: &NodeName| {
        let notice = notice(outlook, name);
        let role = notice.as_ref().map(|notice| notice.vrrp);
        rollout::Peer { name: name.clone(), place: place(name, role), told: notice.and_then(|notice| notice.image) }
    };
    let own = status.masters.iter().find(|master| master.name == desired.me).map(|master| master.vrrp);
    Places { own: place(&desired.me, own), peers: desired.peers().map(|(name, _)| peer(name)).collect() }
}

/// The knowledge of this host about itself.
#[derive(Debug)]
pub struct Own<'a> {
    /// The boot that runs.
    pub boot: BootId,
    /// The time.
    pub now: Timestamp,
    /// True when systemd takes this host down.
    pub stopping: bool,
    /// True when this host is in maintenance.
    pub maintenance: bool,
    /// The status of its last run; none if the work has checked the host itself.
    pub status: Option<&'a Status>,
}

/// Returns whether another master will do what is left undone here. What the member list still lacks is no lack of this
/// host, and while it has the turn no other master mends that.
fn is_for_others(blocked: &Blocked) -> bool {
    blocked.hold == Hold::Waiting && MEMBER_LIST.contains(&blocked.code)
}

/// Returns whether a run of `me` that waits for what is `left` would wait for masters that wait for it: they change no
/// member list while it has the turn, and it gives that back after the run.
pub fn waits_for_who_waits(me: &NodeName, held: Option<&LockState>, left: &[Blocked]) -> bool {
    let has_turn = held.and_then(LockState::turn).is_some_and(|turn| turn.holder == *me);
    has_turn && left.iter().all(is_for_others)
}

/// Returns what `is_over` decides by.
pub fn here(desired: &etcd::Desired, outlook: &ClusterHealth, known: &Own<'_>) -> ReleaseFacts {
    let listed = own(desired, &outlook.view);
    let applied = |member: u64| outlook.applied.get(&member).copied();
    let lags = match (applied(outlook.view.leader), listed.and_then(|listed| applied(listed.id))) {
        (Some(leader), Some(own)) if leader.saturating_sub(own) <= LAG_ENTRIES => None,
        (Some(leader), Some(own)) => Some(format!("{} entries behind", leader.saturating_sub(own))),
        (None, _) => Some("the leader's log index is unknown".into()),
        (_, None) => Some("its log index is unknown".into()),
    };
    let role = |status: &Status| status.masters.iter().find(|master| master.name == desired.me).map(|it| it.vrrp);
    let is_behind = outlook.view.generation.is_some_and(|newest| newest > desired.generation);
    let open = known.status.and_then(|status| {
        let left = status.blocked.iter().find(|blocked| !is_for_others(blocked));
        let others_only = status.phase == Phase::Waiting && !status.blocked.is_empty() && left.is_none() && !is_behind;
        let phase = open(status.phase).filter(|_| !others_only)?;
        Some(left.map_or_else(|| phase.to_owned(), |blocked| format!("{}: {}", blocked.what, blocked.why)))
    });
    ReleaseFacts {
        me: desired.me.clone(),
        boot: known.boot.clone(),
        now: known.now,
        stopping: known.stopping,
        maintenance: known.maintenance,
        seat: seat(listed),
        unhealthy: unhealthy(&outlook.conditions, listed),
        lags,
        open,
        router: known.status.is_none_or(|status| role(status).is_some_and(plays)),
        ails: known.status.and_then(|status| local_fault(status, known.now)),
    }
}
