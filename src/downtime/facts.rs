//! The facts that the turn is judged by, made of what was read: the words of `etcd` and `status` in those of `turn`.
//! Pure.

use crate::etcd::change::MEMBER_LIST;
use crate::etcd::change::watch::LAG_ENTRIES;
use crate::etcd::cluster::claim::Claimed;
use crate::etcd::cluster::fit::{Fit, fit, own};
use crate::etcd::cluster::list::Listed;
use crate::etcd::cluster::{Condition, Outlook};
use crate::etcd::{self, Role};
use crate::ident::NodeName;
use crate::manifest::EtcdPhase;
use crate::plan::{Blocked, Hold};
use crate::status::findings::ails;
use crate::status::notice::Notice;
use crate::status::{Phase, Status, VrrpRole};
use crate::turn::permission::{Cluster, Facts, List, Peer, Seat, Told};
use crate::turn::proof::Here;
use crate::turn::roll::{self, Place};
use crate::turn::{BootId, Held, Maintenance};
use jiff::Timestamp;

/// Returns what `may_go` decides by: `outlook`, or why there is none; `formed` is what this host's own marker says.
pub fn facts(desired: &etcd::Desired, outlook: Result<&Outlook, String>, formed: bool) -> Facts {
    let cluster = match outlook {
        Err(_) if !formed => Cluster::Unformed,
        Err(why) => Cluster::NotRead { why },
        Ok(outlook) if is_recovering(desired, outlook) => Cluster::Recovering,
        Ok(outlook) => Cluster::Read(list(desired, outlook)),
    };
    Facts { me: desired.me.clone(), generation: desired.generation, cluster }
}

fn is_recovering(desired: &etcd::Desired, outlook: &Outlook) -> bool {
    let EtcdPhase::Recovery(order) = &desired.phase else { return false };
    !outlook.view.recovered.as_ref().is_some_and(|recovered| recovered.given_up.contains(&order.lost))
}

fn list(desired: &etcd::Desired, outlook: &Outlook) -> List {
    let view = &outlook.view;
    let strangers = view.members.iter().filter(|listed| !matches!(fit(desired, listed), Fit::Master(_)));
    List {
        own: seat(own(desired, view)),
        leads: own(desired, view).is_some_and(|own| own.id == view.leader),
        peers: desired.peers().map(|(name, _)| peer(desired, outlook, name)).collect(),
        strangers: strangers.map(|listed| (format!("member {}", listed.label()), seat(Some(listed)))).collect(),
        changed_by: view.generation,
        held: view.turn.among(desired.members.keys()),
        at_work: match &view.claimed {
            Claimed::Free => None,
            Claimed::By(claim) if claim.holder == desired.me => None,
            Claimed::By(claim) => Some(claim.to_string()),
            Claimed::Unreadable { why } => Some(format!("work on a member is not understood here: {why}")),
        },
        alarms: outlook.alarms.clone(),
    }
}

fn seat(listed: Option<&Listed>) -> Seat {
    match listed.map(|listed| listed.role) {
        Some(Role::Voter) => Seat::Voter,
        Some(Role::Learner) => Seat::Learner,
        None => Seat::Absent,
    }
}

fn entry<'a>(desired: &etcd::Desired, outlook: &'a Outlook, name: &NodeName) -> Option<&'a Listed> {
    outlook.view.members.iter().find(|listed| fit(desired, listed) == Fit::Master(name.clone()))
}

fn peer(desired: &etcd::Desired, outlook: &Outlook, name: &NodeName) -> Peer {
    let listed = entry(desired, outlook, name);
    let notice: Option<Notice> = outlook.notices.get(name).and_then(|text| serde_json::from_slice(text).ok());
    let told = notice.map(|notice| Told {
        generation: notice.generation,
        open: open(notice.phase).map(str::to_owned),
        trying: notice.trying,
        router: plays(notice.vrrp),
        ails: notice.ails,
    });
    Peer { name: name.clone(), seat: seat(listed), unhealthy: unhealthy(outlook, listed), told }
}

fn unhealthy(outlook: &Outlook, listed: Option<&Listed>) -> Option<String> {
    match listed.map(|listed| outlook.conditions.get(&listed.id)) {
        Some(Some(Condition::Healthy)) => None,
        Some(Some(Condition::Unhealthy { why } | Condition::NotAsked { why })) => Some(why.clone()),
        Some(None) | None => Some("it was not asked".into()),
    }
}

/// Returns why a host in that phase is not as its manifest says.
fn open(phase: Phase) -> Option<&'static str> {
    match phase {
        Phase::Converged => None,
        Phase::NoManifest => Some("it has no manifest"),
        Phase::Converging => Some("a run is at work"),
        Phase::Waiting => Some("it waits for something"),
        Phase::Refused => Some("something is refused there"),
        Phase::Failed => Some("a step failed there"),
    }
}

fn plays(role: VrrpRole) -> bool {
    matches!(role, VrrpRole::Active | VrrpRole::Backup)
}

/// Returns whether the member of `name` answers at all.
pub fn answers(desired: &etcd::Desired, outlook: &Outlook, name: &NodeName) -> bool {
    entry(desired, outlook, name).is_some_and(|listed| outlook.applied.contains_key(&listed.id))
}

/// The places of all masters, and what the others told of their image.
#[derive(Debug)]
pub struct Places {
    /// This master's.
    pub own: Place,
    /// The others, in the order of the manifest.
    pub peers: Vec<roll::Peer>,
}

/// Returns what the roll of an image decides by; `status` is the account of the last run here.
pub fn places(desired: &etcd::Desired, outlook: &Outlook, status: &Status) -> Places {
    let place = |name: &NodeName, role: Option<VrrpRole>| {
        let leads = entry(desired, outlook, name).is_some_and(|listed| listed.id == outlook.view.leader);
        match role {
            Some(VrrpRole::Active) => Place::Active,
            _ if leads => Place::Leader,
            _ => Place::Backup,
        }
    };
    let peer = |name: &NodeName| {
        let notice: Option<Notice> = outlook.notices.get(name).and_then(|text| serde_json::from_slice(text).ok());
        let role = notice.as_ref().map(|notice| notice.vrrp);
        roll::Peer { name: name.clone(), place: place(name, role), told: notice.and_then(|notice| notice.image) }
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
    /// The maintenance that this host is in.
    pub maintenance: Option<&'a Maintenance>,
    /// The account of its last run.
    pub status: &'a Status,
}

/// Returns whether another master will do what is left undone here. What the member list still lacks is no lack of this
/// host, and while it has the turn no other master mends that.
fn is_for_others(blocked: &Blocked) -> bool {
    blocked.hold == Hold::Waiting && MEMBER_LIST.contains(&blocked.code)
}

/// Returns whether a run of `me` that waits for what is `left` would wait for masters that wait for it: they change no
/// member list while it has the turn, and it gives that back after the run.
pub fn waits_for_who_waits(me: &NodeName, held: Option<&Held>, left: &[Blocked]) -> bool {
    let has_turn = held.and_then(Held::turn).is_some_and(|turn| turn.holder == *me);
    has_turn && left.iter().all(is_for_others)
}

/// Returns what `is_over` decides by.
pub fn here(desired: &etcd::Desired, outlook: &Outlook, known: &Own<'_>) -> Here {
    let listed = own(desired, &outlook.view);
    let applied = |member: u64| outlook.applied.get(&member).copied();
    let lags = match (applied(outlook.view.leader), listed.and_then(|listed| applied(listed.id))) {
        (Some(leader), Some(own)) if leader.saturating_sub(own) <= LAG_ENTRIES => None,
        (Some(leader), Some(own)) => Some(format!("{} entries behind", leader.saturating_sub(own))),
        (None, _) => Some("the leader does not say how far it is".into()),
        (_, None) => Some("its member does not say how far it is".into()),
    };
    let status = known.status;
    let role = status.masters.iter().find(|master| master.name == desired.me).map(|master| master.vrrp);
    let left = status.blocked.iter().find(|blocked| !is_for_others(blocked));
    let is_behind = outlook.view.generation.is_some_and(|newest| newest > desired.generation);
    let others_only = status.phase == Phase::Waiting && !status.blocked.is_empty() && left.is_none() && !is_behind;
    let told = left.map(|blocked| format!("{}: {}", blocked.what, blocked.why));
    Here {
        me: desired.me.clone(),
        boot: known.boot.clone(),
        now: known.now,
        stopping: known.stopping,
        maintenance: known.maintenance.is_some(),
        seat: seat(listed),
        unhealthy: unhealthy(outlook, listed),
        lags,
        open: open(status.phase).filter(|_| !others_only).map(|phase| told.unwrap_or_else(|| phase.to_owned())),
        router: role.is_some_and(plays),
        ails: ails(status, known.now),
    }
}
