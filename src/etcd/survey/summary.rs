//! The words of `quorate status` about etcd: members, roles, health, quorum.

use crate::cluster::advice::Advice;
use crate::cluster::alarm::Alarm;
use crate::cluster::compare::Comparison;
use crate::cluster::condition::{MemberReport, judge};
use crate::cluster::list::Listed;
use crate::cluster::{Condition, Evidence, MemberList, evidence};
use crate::marker::{Marker, MarkerState};
use crate::measure::Measured;
use crate::service::version;
use crate::{DataDirectory, Desired, LocalStatus, Observed, Role, measure, peer_url};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_model::manifest::EtcdPhase;
use quorate_model::reboot_lock::{LockState as TurnHeld, Released};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The cluster's ability to decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Quorum {
    /// A linearizable read succeeded.
    Held,
    /// A cluster shows itself and no such read succeeded.
    Lost,
    /// There is no cluster yet.
    Unformed,
    /// No peer shows a cluster, and not all answered.
    Unknown,
}

/// One line of the cluster table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSummary {
    /// Name, or the peer URL of a member that has never started.
    pub name: String,
    /// Member id in hexadecimal, when listed.
    pub id: Option<String>,
    /// Voter or learner, when listed.
    pub role: Option<Role>,
    /// The condition that it is in.
    pub health: Condition,
    /// The member's part in leading.
    pub leader: Leading,
    /// Its version, when it answers.
    pub version: Option<String>,
}

impl MemberSummary {
    /// Returns the line of a member that was asked. `entry` is its place in `view`.
    pub fn judged(
        name: String,
        view: Option<&MemberList>,
        entry: Option<&Listed>,
        answer: &Result<MemberReport, String>,
    ) -> Self {
        let said = answer.as_ref().ok().map(|answer| &answer.status);
        let leads = view.zip(entry).is_some_and(|(view, entry)| entry.id == view.leader);
        Self {
            name,
            id: entry.map(|entry| format!("{:x}", entry.id)),
            role: entry.map(|entry| entry.role).or(said.map(|said| said.role)),
            health: judge(view.zip(entry), answer),
            leader: if leads { Leading::Leader } else { Leading::Follower },
            version: said.map(|said| said.version.clone()),
        }
    }
}

/// The part of a member in leading the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Leading {
    /// It is the leader.
    Leader,
    /// It follows.
    Follower,
}

/// The etcd part of the status document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// The etcd cluster id in hexadecimal, once known.
    pub cluster: Option<String>,
    /// The cluster's ability to decide.
    pub quorum: Quorum,
    /// Every listed member and every master of the manifest.
    pub members: Vec<MemberSummary>,
    /// The advice for an administrator, for some time soon.
    pub advice: Vec<Advice>,
    /// The kinds of etcd's alarms; none if no member answered.
    #[serde(skip)]
    pub alarms: Option<BTreeSet<String>>,
    /// The generation that has fenced the cluster, if that was read with quorum.
    #[serde(skip)]
    pub fence: Option<quorate_base::ident::Generation>,
    /// The figures of this host's disk and paths.
    #[serde(skip)]
    pub measured: Option<Measured>,
    /// The master that is away on purpose, if that was read with quorum.
    #[serde(skip)]
    pub turn: Option<TurnHeld>,
    /// The last turn that an administrator took away.
    #[serde(skip)]
    pub released: Option<Released>,
    /// The last notice of each master to the others, as it wrote it.
    #[serde(skip)]
    pub notices: BTreeMap<NodeName, Vec<u8>>,
    /// The addresses that Kubernetes API servers give as their own.
    #[serde(skip)]
    pub api_servers: BTreeSet<IpAddr>,
}

/// The answers of the members.
#[derive(Debug, Default)]
pub struct Answers {
    /// The answer of each one, or the reason why there is none, by the name of its master. A master without an entry
    /// was not asked.
    pub members: BTreeMap<NodeName, Result<MemberReport, String>>,
    /// The reason why this master could ask none of them.
    pub not_asked: Option<String>,
    /// The milliseconds that the others' clocks are ahead of this master's.
    pub skew_ms: BTreeMap<NodeName, i64>,
    /// The newest comparison of their data.
    pub data: Option<Comparison>,
    /// The notices that one of them had.
    pub notices: BTreeMap<NodeName, Vec<u8>>,
    /// The last turn that an administrator took away, as one of them had it.
    pub released: Option<Released>,
    /// The addresses that Kubernetes API servers give as their own, as one of them had them.
    pub api_servers: BTreeSet<IpAddr>,
}

/// From here on clocks are named: what etcd itself warns of. Certificates are issued an hour back, first formation
/// allows a minute; but logs of two masters do not line up any more.
const SKEW_LIMIT_MS: i64 = 1000;

fn skewed(name: &NodeName, skew_ms: i64) -> Option<Advice> {
    let (seconds, thousandths) = (skew_ms.abs() / 1000, skew_ms.abs() % 1000);
    let side = if skew_ms > 0 { "ahead of" } else { "behind" };
    (skew_ms.abs() > SKEW_LIMIT_MS).then(|| Advice {
        code: Code::ClockSkew,
        what: format!("the clock of {name} is {seconds}.{thousandths:03} s {side} this master's"),
        remedy: "synchronise both with NTP ('timedatectl')".into(),
    })
}

impl Answers {
    fn given(&self) -> impl Iterator<Item = (&NodeName, &LocalStatus)> {
        self.members.iter().filter_map(|(name, answer)| Some((name, &answer.as_ref().ok()?.status)))
    }
}

/// Returns the summary of a cluster whose members are not asked, for the reason `why`.
pub fn unasked(desired: &Desired, seen: &Observed, why: &str) -> Summary {
    let seen = Observed { peers: Default::default(), view: None, ..seen.clone() };
    summarise(desired, &seen, &Answers { not_asked: Some(why.into()), ..Answers::default() })
}

/// Returns the summary if this host has no quorum read, and is or may be a former master. A healthy cluster refuses its
/// revoked certificate, so it must not report a lost quorum, which would invite a recovery.
pub(super) fn from_outside(desired: &Desired, seen: &Observed) -> Option<Summary> {
    if !desired.is_leaving() || seen.view.is_some() {
        let advice = seen.shut_out()?;
        let summary = unasked(desired, seen, &advice.what);
        return Some(Summary { advice: vec![advice], ..summary });
    }
    let mut summary = unasked(desired, seen, "the cluster may have revoked this former master's certificate");
    summary.advice.extend(seen.data_cluster().map(|_| {
        let what = "this host is no longer in the manifest, and cannot read etcd's member list";
        let remedy = "run 'quorate etcd members' on a current master. If it has a quorum and does not list this host, \
                      switch this host off; until then, its vote may be needed";
        Advice { code: Code::EtcdUnknown, what: what.into(), remedy: remedy.into() }
    }));
    Some(summary)
}

/// Joins what was observed with what each member said of itself.
pub fn summarise(desired: &Desired, seen: &Observed, answers: &Answers) -> Summary {
    let (cluster, quorum) = match evidence(seen.view.as_ref(), &seen.peers) {
        // Silence says nothing where no member was asked.
        Evidence::Forming | Evidence::None | Evidence::Unknown if answers.not_asked.is_some() => {
            (own_cluster(seen), Quorum::Unknown)
        }
        Evidence::Quorum(view) => (Some(view.cluster), Quorum::Held),
        // Reporting the given-up cluster's quorum as lost would invite a second recovery of it.
        _ if seen.data_cluster().is_some_and(|own| desired.gives_up(own)) && !seen.is_refuted() => {
            (None, Quorum::Unknown)
        }
        Evidence::NoQuorum { cluster } if seen.denied.is_some() => (Some(cluster), Quorum::Unknown),
        Evidence::NoQuorum { cluster } => (own_cluster(seen).or(Some(cluster)), Quorum::Lost),
        // No peer shows a cluster, and this master has the data of one: it exists. As long as a member knows a leader,
        // etcd is only starting here.
        Evidence::Forming | Evidence::None | Evidence::Unknown if own_cluster(seen).is_some() => {
            let led = answers.given().any(|(_, answer)| answer.leader.is_some());
            (own_cluster(seen), if led { Quorum::Unknown } else { Quorum::Lost })
        }
        // The plan asked no peer, and a member answers all the same.
        Evidence::None if let Some((_, answer)) = answers.given().next() => (Some(answer.cluster), Quorum::Unknown),
        Evidence::Forming | Evidence::None => (None, Quorum::Unformed),
        Evidence::Unknown => (None, Quorum::Unknown),
    };
    let line = |name: String, entry: Option<&Listed>, answer: Option<&Result<MemberReport, String>>| {
        let why = answers.not_asked.as_deref().unwrap_or("quorate asks only masters of the manifest");
        let line = MemberSummary::judged(name, seen.view.as_ref(), entry, answer.unwrap_or(&Err(why.into())));
        if answer.is_some() { line } else { MemberSummary { health: Condition::NotAsked { why: why.into() }, ..line } }
    };
    let listed = seen.view.as_ref().map_or(&[][..], |view| &view.members);
    let mut members: Vec<_> = desired
        .members
        .iter()
        .map(|(name, address)| {
            let url = peer_url(*address);
            let entry = listed.iter().find(|entry| entry.peer_urls.contains(&url));
            line(name.to_string(), entry, answers.members.get(name))
        })
        .collect();
    let urls: Vec<_> = desired.members.values().map(|address| peer_url(*address)).collect();
    for entry in listed.iter().filter(|entry| !entry.peer_urls.iter().any(|url| urls.contains(url))) {
        let name = if entry.name.is_empty() { entry.peer_urls.join(",") } else { entry.name.clone() };
        let known = seen.conditions.get(&entry.id).cloned();
        let line = line(format!("{name} (not in the manifest)"), Some(entry), None);
        members.push(MemberSummary { health: known.unwrap_or(line.health), ..line });
    }
    let mut advice = Vec::new();
    if let (EtcdPhase::Genesis, Quorum::Held, Some(cluster)) = (&desired.phase, quorum, cluster) {
        advice.push(Advice {
            code: Code::ClusterNotSealed,
            what: "the cluster is formed, and the manifest does not say so yet".into(),
            remedy: format!(
                "run 'quorate apply --key KEY' on the workstation. It writes 'formed: {{ clusterId: \
                 \"{cluster:016x}\" }}', so that this cluster is never formed again"
            ),
        });
    }
    if let (EtcdPhase::Recovery(order), Quorum::Held, Some(view)) = (&desired.phase, quorum, &seen.view)
        && view.replaces(order.lost)
    {
        advice.push(Advice {
            code: Code::ClusterNotSealed,
            what: "the recovery is done".into(),
            remedy: format!(
                "run 'quorate apply --key KEY' on the workstation. It writes 'formed: {{ clusterId: \
                 \"{:016x}\", follows: \"{:016x}\" }}' in place of 'recovery'",
                view.cluster, order.lost
            ),
        });
    }
    let alarms = answers.given().flat_map(|(_, answer)| &answer.alarms).collect::<BTreeSet<_>>();
    // A fence has a finding of its own.
    advice.extend(alarms.iter().map(|text| Alarm::read(text)).filter(|it| it.code() != Code::ClusterFenced).map(
        |alarm| {
            let (what, remedy) = alarm.in_words(seen.view.as_ref());
            Advice { code: alarm.code(), what, remedy: remedy.into() }
        },
    ));
    advice.extend(seen.view.iter().flat_map(|view| &view.unreadable_marks).filter(|(name, _)| desired.members.contains_key(name)).map(|(name, why)| Advice { code: Code::RecordUnreadable,
        what: why.clone(),
        remedy: format!("'systemctl start quorate-reconcile' on {name} writes it again; if {name} runs a newer quorate, upgrade this master"),
    }));
    advice.extend(answers.skew_ms.iter().filter_map(|(name, skew_ms)| skewed(name, *skew_ms)));
    advice.extend(answers.data.as_ref().and_then(Comparison::advice));
    let measured = seen.measured.as_ref().map(|(measured, _)| measured);
    advice.extend(measured.into_iter().flat_map(|measured| measure::advice(measured, &desired.settings)));
    let old = answers.given().filter_map(|(name, answer)| Some((name, version::advice(&answer.version)?)));
    advice.extend(Advice::about_masters(Code::EtcdVersionFaulty, old));
    Summary {
        cluster: cluster.map(|cluster| format!("{cluster:016x}")),
        quorum,
        members,
        advice,
        alarms: answers.given().next().map(|_| alarms.iter().map(|it| Alarm::read(it).kind.name().into()).collect()),
        fence: seen.view.as_ref().and_then(|view| view.fence),
        measured: measured.cloned(),
        turn: seen.view.as_ref().map(|view| view.turn.clone()),
        released: answers.released.clone(),
        notices: answers.notices.clone(),
        api_servers: answers.api_servers.clone(),
    }
}

/// Returns the etcd cluster whose data this master has, as its marker says.
fn own_cluster(seen: &Observed) -> Option<u64> {
    match (&seen.data, &seen.held) {
        (DataDirectory::HasWal, MarkerState::Marker(Marker::Formed { etcd, .. })) => Some(*etcd),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Local;
    use crate::cluster::PeerSeen;
    use crate::cluster::condition::Read;
    use crate::plan::tests::{ETCD, answers, desired, formed, fresh, healthy, name};

    fn said(status: LocalStatus) -> Result<MemberReport, String> {
        Ok(MemberReport { status, members: None, read: Read::Current })
    }

    #[test]
    fn who_was_not_asked_is_not_down_and_the_quorum_then_is_unknown() {
        let unable = Observed { view: None, peers: BTreeMap::new(), ..healthy() };
        let why = "cannot read '/var/lib/quorate/pki/node.key'";
        let answers = Answers { not_asked: Some(why.into()), ..Answers::default() };
        let summary = summarise(&desired(), &unable, &answers);
        assert_eq!(summary.quorum, Quorum::Unknown);
        assert_eq!(summary.cluster, Some(format!("{ETCD:016x}")), "its own data says which");
        let not_asked = Condition::NotAsked { why: why.into() };
        assert!(summary.members.iter().all(|member| member.health == not_asked), "{:?}", summary.members);
        let nothing = Observed { view: None, peers: BTreeMap::new(), ..fresh() };
        assert_eq!(summarise(&desired(), &nothing, &answers).quorum, Quorum::Unknown, "nor is it unformed");
    }

    #[test]
    fn a_member_with_an_alarm_of_its_own_is_unhealthy_in_status_as_in_the_plan() {
        let Local::Answers(status) = answers(Role::Voter) else { panic!() };
        let seen = Observed { view: None, ..healthy() };
        let table = [
            (status.member, "CORRUPT", false),
            (0, "CORRUPT", false),
            (status.member, "NOSPACE", false),
            (status.member + 1, "CORRUPT", true),
        ];
        for (member, alarm, healthy) in table {
            let alarms = vec![format!("memberID:{member} alarm:{alarm}")];
            let status = LocalStatus { alarms, leader: Some(1), ..status.clone() };
            let answers = Answers { members: [(name(1), said(status))].into(), ..Answers::default() };
            let summary = summarise(&desired(), &seen, &answers);
            let line = summary.members.iter().find(|member| member.name == name(1).as_str()).unwrap();
            assert_eq!(line.health == Condition::Healthy, healthy, "{member} {alarm}: {:?}", line.health);
            assert_eq!(summary.alarms, Some([alarm.to_owned()].into()));
        }
    }

    #[test]
    fn a_survivor_beside_reinstalled_masters_knows_that_its_cluster_lost_the_quorum() {
        let peers: BTreeMap<_, _> = [1, 2].map(|number| (name(number), PeerSeen::NotListening)).into();
        let survivor = Observed { view: None, peers: peers.clone(), ..healthy() };
        let told = |seen: &Observed, answers: &Answers| {
            let summary = summarise(&desired(), seen, answers);
            (summary.cluster, summary.quorum)
        };
        let id = Some(format!("{ETCD:016x}"));
        assert_eq!(told(&survivor, &Answers::default()), (id.clone(), Quorum::Lost));
        let Local::Answers(other) = answers(Role::Voter) else { panic!() };
        let led = Answers { members: [(name(1), said(other))].into(), ..Answers::default() };
        assert_eq!(told(&survivor, &led), (id, Quorum::Unknown), "it is only starting here");
        let wiped = Observed { held: formed(), peers, ..fresh() };
        assert_eq!(told(&wiped, &Answers::default()), (None, Quorum::Unformed), "it has no data to show for it");
    }

    #[test]
    fn clocks_that_differ_by_more_than_a_second_are_named() {
        let name: NodeName = "m2".parse().unwrap();
        for near in [0, 1, -1000, 1000] {
            assert_eq!(skewed(&name, near), None, "{near}");
        }
        assert_eq!(skewed(&name, 4207).unwrap().what, "the clock of m2 is 4.207 s ahead of this master's");
        assert_eq!(skewed(&name, -1001).unwrap().what, "the clock of m2 is 1.001 s behind this master's");
    }
}
