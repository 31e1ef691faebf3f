//! From what a run knows to the status document. Pure: the time is an argument.

#[cfg(test)]
mod tests;

use super::{
    Activity, ApiServerStatus, Certificate, CertificateStatus, EtcdStatus, FailedStep, Health, ManifestStatus,
    MasterStatus, MemberRole, Phase, ProbeStatus, RefusedDrop, SCHEMA, Status, Transition, VipStatus, Volume,
    VrrpCounters, VrrpRole, Warning, vote,
};
use crate::backup;
use crate::status::hindrance::{LocalFault, hindrance};
use crate::status::image::ImageStatus;
use crate::status::notice::Notice;
use crate::vip::link;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Part};
use quorate_etcd::Role;
use quorate_etcd::cluster::Condition;
use quorate_etcd::cluster::advice::Advice;
use quorate_etcd::survey::summary::{Leading, MemberSummary, Quorum, Summary};
use quorate_model::manifest::role::{MasterRole, probes_of};
use quorate_model::manifest::{Manifest, Master};
use quorate_model::pki::Installed;
use quorate_model::{pki, quorum};
use quorate_vrrp::machine::State as RouterPhase;
use quorate_vrrp::state::{self, ObservedState, RouterState};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The knowledge of a run when it writes the document.
#[derive(Debug)]
pub struct Known<'a> {
    /// The time when it was observed.
    pub at: jiff::Timestamp,
    /// The phase of the run.
    pub phase: Phase,
    /// Drops that were refused.
    pub refused_drops: &'a [RefusedDrop],
    /// Sources that do not answer now, in words.
    pub awaited: &'a [String],
    /// The manifest in force and this host's place in it.
    pub cluster: Option<Cluster<'a>>,
    /// The state of its image's roll at the end of the last run.
    pub image: Option<ImageStatus>,
    /// The place where that manifest was found.
    pub origin: Option<&'a str>,
    /// The step that is being carried out right now.
    pub activity: Option<Activity>,
    /// The steps that the last plan still wants, in words.
    pub pending: Vec<String>,
    /// The items that stay undone, each with the reason.
    pub blocked: Vec<Blocked>,
    /// Steps that failed.
    pub failed: Vec<FailedStep>,
    /// The backups as they stood when this master last looked.
    pub backup: Option<backup::State>,
}

/// The manifest in force, and what was seen of it.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'a> {
    /// The manifest.
    pub manifest: &'a Manifest,
    /// This host, when it is one of the masters.
    pub me: Option<&'a Master>,
    /// The observation; nothing before the first look.
    pub seen: Option<Seen<'a>>,
}

/// The parts of an observation that the document shows.
#[derive(Debug, Clone, Copy)]
pub struct Seen<'a> {
    /// Keys and certificates.
    pub pki: &'a pki::Observed,
    /// The certificate that the API server shows to its clients.
    pub api: Option<&'a pki::serving::Seen>,
    /// The kernel's links.
    pub network: &'a link::Observed,
    /// The VRRP daemon's own document.
    pub vrrp: &'a ObservedState,
    /// The etcd cluster.
    pub etcd: &'a Summary,
    /// The file systems that are written to.
    pub storage: &'a [Volume],
}

/// Returns the document.
pub fn compose(known: Known<'_>) -> Status {
    let manifest = known.cluster.map(|cluster| cluster.manifest);
    let seen = known.cluster.and_then(|cluster| cluster.seen);
    let router = seen.and_then(|seen| router(seen.vrrp));
    let active = manifest.zip(router).and_then(|(manifest, router)| active(manifest, router));
    let me = known.cluster.and_then(|cluster| cluster.me);
    let holds = router.is_some_and(|router| role(router.state) == VrrpRole::Active);
    let active = active.or(me.filter(|_| holds).map(|me| &me.name));
    let names: Vec<_> = manifest.iter().flat_map(|manifest| &manifest.voters).map(|master| &master.name).collect();
    let active = active.or_else(|| vote::holder(router?, &names));
    let hindrance = manifest
        .zip(me)
        .zip(seen)
        // A host that read with quorum, or that every member answered, could ask.
        .filter(|(_, seen)| matches!(seen.etcd.quorum, Quorum::Lost | Quorum::Unknown))
        .and_then(|((manifest, me), seen)| hindrance(me, manifest.interface_of(me), &seen, known.at));
    Status {
        schema: SCHEMA.to_owned(),
        at: known.at,
        phase: known.phase,
        host: me.map(|me| me.name.clone()),
        manifest: manifest.map(|manifest| ManifestStatus {
            cluster: manifest.name.clone(),
            cluster_id: manifest.cluster_id.clone(),
            generation: manifest.generation,
            digest: manifest.digest,
            origin: known.origin.map(str::to_owned),
        }),
        refused_drops: known.refused_drops.to_vec(),
        vip: manifest.map(|manifest| VipStatus {
            addresses: manifest.vip.addresses.clone(),
            link: me.zip(seen).and_then(|(me, seen)| link(manifest, me, seen.network)),
            active: active.cloned(),
            transitions: router.map_or_else(Vec::new, transitions),
            transitions_total: router.map(|router| router.transitions),
            lately: router.and_then(|router| router.lately),
            counters: seen.and_then(|seen| counters(seen.vrrp)),
        }),
        votes: seen.map_or_else(Vec::new, |seen| vote::votes(seen.vrrp, &names)),
        faults: seen.map(|seen| faults(seen.etcd)).unwrap_or_default(),
        masters: manifest.map_or_else(Vec::new, |manifest| {
            let line = |master: &Master| {
                let here = me.is_some_and(|me| me.name == master.name);
                line(
                    (&master.name, master.address, master.role),
                    here,
                    active,
                    router,
                    seen.map(|seen| seen.etcd),
                    hindrance.as_ref(),
                )
            };
            manifest.voters.iter().map(line).collect()
        }),
        etcd: etcd(seen.map(|seen| seen.etcd), hindrance.as_ref()),
        alarms: seen.and_then(|seen| seen.etcd.alarms.clone()),
        fence: seen.and_then(|seen| seen.etcd.fence),
        measured: seen.and_then(|seen| seen.etcd.measured.clone()),
        turn: seen.and_then(|seen| seen.etcd.turn.as_ref()?.turn().cloned()),
        released: seen.and_then(|seen| seen.etcd.released.clone()),
        image: known.image,
        image_built_at: None,
        hindrance,
        since: None,
        asked: None,
        units: Vec::new(),
        protection: None,
        disk: None,
        activity: known.activity,
        certificates: seen.map_or_else(Vec::new, |seen| certificates(seen.pki)),
        api: manifest.zip(seen).and_then(|(manifest, seen)| api_server(manifest, &seen)),
        probes: manifest.map_or_else(Vec::new, |manifest| probes(manifest, me, seen.map(|seen| seen.vrrp))),
        storage: seen.map_or_else(Vec::new, |seen| seen.storage.to_vec()),
        storage_faults: seen.map_or_else(Vec::new, |seen| super::StorageFault::of(seen.storage)),
        host_settings: None,
        worker: None,
        kubernetes: None,
        backup: manifest.zip(me).and_then(|(manifest, me)| manifest.backup_of(me)).map(|backup| {
            let own = known.backup.filter(|state| state.store == backup.to.to_string());
            own.unwrap_or_else(|| crate::backup::State::new(backup, known.at))
        }),
        warnings: {
            let seen = seen
                .into_iter()
                .flat_map(|seen| warnings(seen.etcd).chain(fence(seen.vrrp)).chain(strangers(seen.vrrp)))
                .chain(
                    seen.into_iter().flat_map(|seen| pki::enrol::still_holding(seen.pki)).map(|place| copied(&place)),
                );
            known.awaited.iter().map(|awaited| away(awaited)).chain(seen).collect()
        },
        pending: known.pending,
        blocked: known.blocked,
        failed: known.failed,
    }
}

pub(super) fn transitions(router: &RouterState) -> Vec<Transition> {
    let moved = |moved: &state::Transition| Transition {
        at: moved.at,
        from: role(moved.from),
        to: role(moved.to),
        why: moved.why.text().to_owned(),
    };
    router.recent.iter().map(moved).collect()
}

/// Returns the state of each probe: the daemon names those that fail and is content with the others.
fn probes(manifest: &Manifest, me: Option<&Master>, state: Option<&ObservedState>) -> Vec<ProbeStatus> {
    let health = me.map_or(&manifest.health[..], |me| probes_of(me, &manifest.health));
    with_failing(health.iter().map(|declared| declared.target.to_string()).collect(), state)
}

/// Returns the state of these probes, and of any other that fails, such as that of the local etcd member.
pub(super) fn with_failing(mut targets: Vec<String>, state: Option<&ObservedState>) -> Vec<ProbeStatus> {
    if let Some(ObservedState::Present(state)) = state {
        let failing = state.unhealthy.iter().map(|complaint| complaint.target.to_string());
        let others: Vec<String> = failing.filter(|target| !targets.contains(target)).collect();
        targets.extend(others);
    }
    targets.into_iter().map(|target| probe(target, state)).collect()
}

/// Returns one probe, as the daemon's document tells of it.
fn probe(target: String, state: Option<&ObservedState>) -> ProbeStatus {
    let failing = match state {
        Some(ObservedState::Present(state)) => Some(&state.unhealthy),
        Some(ObservedState::Absent | ObservedState::Unknown { .. }) | None => None,
    };
    let complaint = failing.and_then(|failing| failing.iter().find(|complaint| complaint.target.to_string() == target));
    let health = match (failing, complaint) {
        (None, _) => Health::Unknown,
        (Some(_), Some(_)) => Health::Unhealthy,
        (Some(_), None) => Health::Healthy,
    };
    ProbeStatus { health, why: complaint.map(|complaint| complaint.why.clone()), target }
}

pub(super) fn counters(state: &ObservedState) -> Option<VrrpCounters> {
    let ObservedState::Present(state) = state else { return None };
    let counted = &state.routers.first()?.counters;
    Some(VrrpCounters {
        received: counted.received,
        sent: counted.sent,
        send_failures: counted.send_failures,
        late: counted.late,
        fence_refreshes: state.fence_refreshes,
        discards: counted.discards.clone(),
    })
}

fn certificates(seen: &pki::Observed) -> Vec<CertificateStatus> {
    let Installed::Present(bundle) = &seen.installed else { return Vec::new() };
    let own = (Certificate::Node, bundle.validity(), seen.enrolment.tried.as_ref().map(|tried| tried.why.clone()));
    let told = [own, (Certificate::ClusterCa, bundle.authority_validity(), None)].into_iter();
    let told = told.filter_map(|(certificate, validity, not_renewed)| {
        let validity = validity.ok()?;
        let (not_after, renewed_from) = (validity.not_after, Some(validity.renewed_from()));
        let not_renewed = not_renewed.filter(|_| validity.is_due(seen.at));
        Some(CertificateStatus { certificate, not_after, renewed_from, not_renewed })
    });
    told.collect()
}

fn warnings(etcd: &Summary) -> impl Iterator<Item = Warning> {
    etcd.advice.iter().cloned().map(Warning::from)
}

impl From<Advice> for Warning {
    fn from(Advice { code, what, remedy }: Advice) -> Self {
        Self { code, part: Part::Etcd, what, remedy }
    }
}

/// Returns a source that does not answer: a newer generation would not be noticed.
fn away(awaited: &str) -> Warning {
    Warning {
        code: Code::SourceUnavailable,
        part: Part::Manifest,
        what: format!("a source does not answer: {awaited}"),
        remedy:
            "quorate asks again every few minutes ('systemctl start quorate-fetch' asks now); the accepted manifest \
             stays in force"
                .into(),
    }
}

/// Returns a place that still holds this master's private key.
fn copied(place: &str) -> Warning {
    Warning {
        code: Code::KeyLeftInSource,
        part: Part::Pki,
        what: format!("'{place}' still holds this master's private key, and quorate may not remove it there"),
        remedy: "detach the seed, or delete the key there: whoever reads it can impersonate this master".into(),
    }
}

/// Returns what is missing for the VIP to be let go of within milliseconds when the daemon freezes.
pub(super) fn fence(state: &ObservedState) -> Option<Warning> {
    let ObservedState::Present(state) = state else { return None };
    let problem = state.fence_problem.as_ref()?;
    if state.fence == quorate_vrrp::config::Fence::Lease {
        return Some(Warning {
            code: Code::FencePartial,
            part: Part::Vrrp,
            what: format!("{problem}, so forwarded and raw packets can still leave from a VIP that has moved away"),
            remedy: "use Linux 5.16 or newer; failover is not affected".into(),
        });
    }
    Some(Warning {
        code: Code::FenceUnavailable,
        part: Part::Vrrp,
        what: format!("a frozen daemon would hold the VIP until its address lifetime ends: {problem}"),
        remedy: "'journalctl -u quorate-vrrpd' names what is missing (nftables in the image, usually); the VIP works \
                 without it"
            .into(),
    })
}

/// Returns what else on this host laid hands on the VIP or its fence.
pub(super) fn strangers(state: &ObservedState) -> Vec<Warning> {
    let ObservedState::Present(state) = state else { return Vec::new() };
    let foreign = state.foreign.iter().map(|foreign| {
        let state::Foreign { address, prefix, link, removed, .. } = foreign;
        let answers = if *removed {
            "quorate-vrrpd took it off, and until it runs this host holds the VIP at every boot"
        } else {
            "it is still there, and only the fence keeps this host from answering for the VIP"
        };
        Warning {
            code: Code::VipConfiguredElsewhere,
            part: Part::Vrrp,
            what: format!("the VIP {address}/{prefix} on '{link}' was configured by something else: {answers}"),
            remedy: format!(
                "take it out of this host's network configuration ('grep -r {address} /etc' finds it), then 'systemctl \
                 reload quorate-vrrpd'"
            ),
        }
    });
    let restored = state.fence_restored.as_ref().map(|state::Restored { times, last, damage }| Warning {
        code: Code::NftablesRestored,
        part: Part::Vrrp,
        what: format!(
            "something damaged the fence of the VIP {times} times, last at {last:.0} ({damage}); it is restored"
        ),
        remedy: REMEDY_OF_DAMAGE.into(),
    });
    let firewall = state.firewall.as_ref().and_then(|firewall| firewall.restored.as_ref());
    let firewall = firewall.map(|state::Restored { times, last, damage }| Warning {
        code: Code::NftablesRestored,
        part: Part::Vrrp,
        what: format!(
            "something damaged the firewall of etcd's ports {times} times, last at {last:.0} ({damage}); it is restored"
        ),
        remedy: REMEDY_OF_DAMAGE.into(),
    });
    let conflicts = state.conflicts.iter().filter(|conflict| conflict.held).map(|conflict| Warning {
        code: Code::AddressConflict,
        part: Part::Vrrp,
        what: conflict.to_string(),
        remedy: "take the address off that host; if it is a master, let IP protocol 112 pass between the masters"
            .into(),
    });
    let probes = state.unhealthy_routers.iter().map(|complaint| Warning {
        code: Code::ProbeFailing,
        part: Part::Vrrp,
        what: format!("a probe of 'spec.routers' fails: {complaint}"),
        remedy: "fix that service; until then its virtual router prefers another master".into(),
    });
    let further = state.routers.iter().skip(1).map(|router| Warning {
        code: Code::RouterState,
        part: Part::Vrrp,
        what: format!(
            "virtual router {} with {} is {:?} here",
            router.vrid,
            quorate_model::manifest::host::joined(&router.addresses, ", "),
            router.state
        ),
        remedy: "'journalctl -u quorate-vrrpd' lists its moves".into(),
    });
    conflicts.chain(foreign).chain(restored).chain(firewall).chain(probes).chain(further).collect()
}

const REMEDY_OF_DAMAGE: &str = "remove 'nft flush ruleset' from this host's firewall configuration; 'systemctl restart quorate-vrrpd' then \
     resets the count";

fn router(state: &ObservedState) -> Option<&RouterState> {
    match state {
        ObservedState::Present(state) => state.routers.first(),
        ObservedState::Absent | ObservedState::Unknown { .. } => None,
    }
}

fn link(manifest: &Manifest, me: &Master, observed: &link::Observed) -> Option<String> {
    link::plan::carrier(&link::Desired::new(manifest, me), observed).ok().map(|link| link.name.clone())
}

/// Returns the master whose address the Active's advertisements come from. Over IPv6 they come from a link-local
/// address that the manifest does not know.
fn active<'a>(manifest: &'a Manifest, router: &RouterState) -> Option<&'a NodeName> {
    let address: IpAddr = router.active?;
    manifest.voters.iter().find(|master| master.address == address).map(|master| &master.name)
}

fn notice_of(name: &NodeName, etcd: &Summary) -> Option<Notice> {
    serde_json::from_slice(etcd.notices.get(name)?).ok()
}

pub(super) fn faults(etcd: &Summary) -> BTreeMap<NodeName, String> {
    etcd.notices.keys().filter_map(|name| Some((name.clone(), notice_of(name, etcd)?.ails?))).collect()
}

pub(super) fn line(
    (name, address, role): (&NodeName, IpAddr, MasterRole),
    here: bool,
    active: Option<&NodeName>,
    router: Option<&RouterState>,
    etcd: Option<&Summary>,
    hindrance: Option<&LocalFault>,
) -> MasterStatus {
    let member = etcd.and_then(|etcd| etcd.members.iter().find(|member| member.name == name.as_str()));
    let notice = etcd.and_then(|etcd| notice_of(name, etcd));
    // A notice outlives its master by its lease: of one that does not answer it says nothing any more.
    let answers = member.is_some_and(|member| member.health == Condition::Healthy);
    let unformed = |etcd: &Summary| match etcd.quorum {
        Quorum::Unformed => true,
        Quorum::Unknown => etcd.cluster.is_none(),
        Quorum::Held | Quorum::Lost => false,
    };
    let (health, why) = match etcd.is_some_and(unformed) {
        // No cluster is known, so no member is that could be down.
        true => (Health::Unknown, None),
        false => health(member, hindrance),
    };
    // This master's own notice comes from this role, which would keep a stopped daemon's role alive.
    let told_role = notice.as_ref().filter(|_| answers && !here).map(|notice| notice.vrrp);
    MasterStatus {
        name: name.clone(),
        address,
        vrrp: vrrp_role(name, here, active, router, told_role),
        member: member_role(member, etcd),
        health,
        why,
        generation: notice.as_ref().map(|notice| notice.generation),
        role,
    }
}

/// Returns what the one judge said of a member, for a host that may have heard it: silence behind a hindrance says
/// nothing.
fn health(member: Option<&MemberSummary>, hindrance: Option<&LocalFault>) -> (Health, Option<String>) {
    match (member.map(|member| &member.health), hindrance) {
        (Some(Condition::Healthy), _) => (Health::Healthy, None),
        (Some(Condition::Unhealthy { .. }), Some(hindrance)) => (Health::Unknown, Some(hindrance.what.clone())),
        (Some(Condition::Unhealthy { why }), None) => {
            let answers = member.is_some_and(|member| member.version.is_some());
            (Health::Unhealthy, answers.then(|| why.clone()))
        }
        (Some(Condition::NotAsked { why }), hindrance) => {
            (Health::Unknown, Some(hindrance.map_or(why, |hindrance| &hindrance.what).clone()))
        }
        (None, _) => (Health::Unknown, None),
    }
}

fn vrrp_role(
    name: &NodeName,
    here: bool,
    active: Option<&NodeName>,
    router: Option<&RouterState>,
    told: Option<VrrpRole>,
) -> VrrpRole {
    match router.filter(|_| here).map(|router| router.state) {
        Some(state) => role(state),
        None if active == Some(name) => VrrpRole::Active,
        // It told before another one took over.
        None if told == Some(VrrpRole::Active) && active.is_some() => VrrpRole::Backup,
        // A Backup is silent by protocol: without its notice a waiting one and a dead one look the same.
        None => told.unwrap_or(VrrpRole::Unknown),
    }
}

pub(super) fn role(state: RouterPhase) -> VrrpRole {
    match state {
        RouterPhase::Active => VrrpRole::Active,
        RouterPhase::Backup => VrrpRole::Backup,
        RouterPhase::Initialize => VrrpRole::Initialize,
    }
}

fn member_role(member: Option<&MemberSummary>, etcd: Option<&Summary>) -> MemberRole {
    let Some(member) = member else { return MemberRole::Unknown };
    match (member.leader, member.role, &member.id) {
        (Leading::Leader, _, _) => MemberRole::Leader,
        (_, Some(Role::Voter), _) => MemberRole::Voter,
        (_, Some(Role::Learner), _) => MemberRole::Learner,
        // Only a list that was read with quorum proves that a member is missing from it.
        (_, None, None) if etcd.is_some_and(|etcd| etcd.quorum == Quorum::Held) => MemberRole::Absent,
        (_, None, _) => MemberRole::Unknown,
    }
}

fn api_server(manifest: &Manifest, seen: &Seen<'_>) -> Option<ApiServerStatus> {
    let (api, shown) = (manifest.api.as_ref()?, seen.api?.clone());
    let advertised = manifest.vip.addresses.iter().filter(|vip| seen.etcd.api_servers.contains(vip));
    Some(ApiServerStatus {
        port: api.port,
        signed_here: api.serving.is_some(),
        shown,
        advertised: advertised.copied().collect(),
    })
}

fn etcd(summary: Option<&Summary>, hindrance: Option<&LocalFault>) -> EtcdStatus {
    let Some(summary) = summary else { return EtcdStatus::Unknown { why: "not checked yet".into() } };
    let not_asked = || {
        summary.members.iter().find_map(|member| match &member.health {
            Condition::NotAsked { why } => Some(why.clone()),
            Condition::Healthy | Condition::Unhealthy { .. } => None,
        })
    };
    match (summary.quorum, hindrance) {
        (Quorum::Lost | Quorum::Unknown, Some(hindrance)) => {
            EtcdStatus::Unknown { why: format!("{}: the members could not be asked", hindrance.what) }
        }
        (quorum, _) => shown(summary, quorum, not_asked()),
    }
}

pub(super) fn shown(summary: &Summary, quorum: Quorum, not_asked: Option<String>) -> EtcdStatus {
    match quorum {
        Quorum::Held => {
            let voters = summary.members.iter().filter(|member| member.role == Some(Role::Voter));
            let healthy = voters.clone().filter(|member| member.health == Condition::Healthy).count();
            let voters = voters.count();
            EtcdStatus::Quorate {
                cluster_id: summary.cluster.clone().unwrap_or_default(),
                voters,
                healthy,
                may_lose: healthy.saturating_sub(quorum::quorum(voters)),
            }
        }
        Quorum::Lost => {
            let which = summary.cluster.as_ref().map_or("a cluster".to_owned(), |id| format!("etcd cluster {id}"));
            EtcdStatus::NoQuorum { why: format!("{which} exists, and this master reaches no quorum of it") }
        }
        Quorum::Unformed => EtcdStatus::Unformed,
        Quorum::Unknown => EtcdStatus::Unknown {
            why: match (not_asked, &summary.cluster) {
                (Some(why), _) => why,
                (None, Some(_)) => "etcd is starting here".into(),
                (None, None) => "not every master answered, and none shows a cluster".into(),
            },
        },
    }
}
