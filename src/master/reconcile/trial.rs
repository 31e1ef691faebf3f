//! A manifest on trial: which steps of a plan are tried, and whether the result is kept.
//!
//! What is in force is the checkpoint. A trial carries out the candidate's steps on the virtual router and accepts
//! nothing; taking it back is an ordinary run with the manifest that was in force all the time. So nothing has to be
//! saved, and a trial that is killed is taken back by whichever run comes next. etcd has no part in it: no later run
//! could take a membership step back, and one could cost the quorum.
//!
//! Kept is what verifies, and what whoever sits at the terminal confirms. Verified means that the plan asks for nothing
//! more and that exactly one master holds the VIP, by the word of every other master that answers (its notice in etcd,
//! given since). A host alone cannot know that: on a wrong link it hears no other master, and takes the VIP as if all
//! had died.

use super::{Action, Observed};
use crate::status::VrrpRole;
use crate::status::notice::Notice;
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Hold, Part, Plan};
use quorate_vrrp::machine;
use quorate_vrrp::state::ObservedState;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time that the virtual router has to stand still before the others' word counts: what they tell later was seen
/// after the change, for a run tells at its end what it saw some seconds before at most.
const SETTLE: Duration = Duration::from_secs(3);

/// Returns the part of a plan that is tried; what is left out is blocked in it, with the reason.
pub fn share(plan: Plan<Action>) -> (Plan<Action>, Vec<Blocked>) {
    let tried = |part: Part| matches!(part, Part::Network | Part::Vrrp);
    let (steps, left): (Vec<_>, Vec<_>) = plan.steps.into_iter().partition(|step| tried(step.action.part()));
    let (blocked, _) = plan.blocked.into_iter().partition(|blocked| tried(blocked.part));
    let left_out = left.iter().map(|step| Blocked {
        code: Code::StepNotTried,
        part: step.action.part(),
        hold: Hold::Waiting,
        what: step.action.to_string(),
        why: match step.action.part() {
            Part::Etcd => "a trial makes no changes to etcd, because they cannot be reverted".into(),
            _ => "a trial leaves keys alone: they come from the drop directory, not from the manifest".into(),
        },
        unblock: "the run that follows when the manifest is kept".into(),
    });
    let left_out = left_out.collect();
    (Plan { steps, blocked }, left_out)
}

/// The virtual router in one look.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Look {
    /// The part of the tried plan that is still open, or the reason why it cannot be done.
    pub open: Option<String>,
    /// This master's own part, as its daemon says.
    pub role: VrrpRole,
    /// The other masters whose etcd member answers, with what each last told.
    pub others: BTreeMap<NodeName, Option<(Timestamp, VrrpRole)>>,
    /// The number of other masters.
    pub peers: usize,
}

impl Look {
    /// Returns what `observed` shows to `me` once `plan` was made from it; `peers` are the other masters.
    pub fn new(plan: &Plan<Action>, observed: &Observed, peers: &[NodeName]) -> Self {
        let step = plan.steps.first().map(|step| format!("{} is still to be done", step.action));
        let blocked = || plan.blocked.first().map(|blocked| format!("{}: {}", blocked.what, blocked.why));
        let role = match &observed.vrrp.state {
            ObservedState::Present(state) => state.routers.first().map(|router| router.state),
            ObservedState::Absent | ObservedState::Unknown { .. } => None,
        };
        let answers = |name: &&NodeName| {
            let member = observed.cluster.members.iter().find(|member| member.name == name.as_str());
            member.is_some_and(|member| member.health == quorate_etcd::cluster::Condition::Healthy)
        };
        let told = |name: &NodeName| {
            let notice: Notice = serde_json::from_slice(observed.cluster.notices.get(name)?).ok()?;
            Some((notice.at, notice.vrrp))
        };
        Self {
            open: step.or_else(blocked),
            role: match role {
                Some(machine::State::Active) => VrrpRole::Active,
                Some(machine::State::Backup) => VrrpRole::Backup,
                Some(machine::State::Initialize) => VrrpRole::Initialize,
                None => VrrpRole::Unknown,
            },
            others: peers.iter().filter(answers).map(|name| (name.clone(), told(name))).collect(),
            peers: peers.len(),
        }
    }
}

/// The judgement on a look.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Judgement {
    /// Not known yet, for this reason.
    Open(String),
    /// The VIP is where it should be, as all masters report.
    Sound,
    /// It is not, and waiting would not help.
    Broken(String),
}

/// A trial under way: since when the router stands as it does, and what the others had told by then.
#[derive(Debug, Default)]
pub struct Trial {
    stands: Option<(VrrpRole, Duration)>,
    before: BTreeMap<NodeName, Timestamp>,
}

impl Trial {
    /// Judges what is seen `elapsed` after the beginning.
    pub fn see(&mut self, look: &Look, elapsed: Duration) -> Judgement {
        if let Some(open) = &look.open {
            self.stands = None;
            return Judgement::Open(open.clone());
        }
        if !matches!(look.role, VrrpRole::Active | VrrpRole::Backup) {
            self.stands = None;
            return Judgement::Open("this master has not joined the VRRP election yet".into());
        }
        let since = match self.stands {
            Some((role, since)) if role == look.role => since,
            _ => elapsed,
        };
        self.stands = Some((look.role, since));
        if elapsed < since + SETTLE {
            let told = |(name, told): (&NodeName, &Option<(Timestamp, VrrpRole)>)| Some((name.clone(), (*told)?.0));
            self.before = look.others.iter().filter_map(told).collect();
            if look.peers > 0 {
                return Judgement::Open("the virtual router has only just changed".into());
            }
        }
        self.by_the_others(look)
    }

    fn by_the_others(&self, look: &Look) -> Judgement {
        let here = look.role == VrrpRole::Active;
        if look.peers > 0 && look.others.is_empty() {
            return Judgement::Open("no other master's etcd member answers, so none can tell who holds the VIP".into());
        }
        let news = |name: &NodeName, told: &Option<(Timestamp, VrrpRole)>| {
            told.filter(|(at, _)| self.before.get(name) != Some(at)).map(|(_, role)| role)
        };
        let told: Vec<_> = look.others.iter().map(|(name, told)| (name, news(name, told))).collect();
        let holders: Vec<_> =
            told.iter().filter(|(_, role)| *role == Some(VrrpRole::Active)).map(|(name, _)| name.to_string()).collect();
        if here && let Some(other) = holders.first() {
            return Judgement::Broken(format!(
                "this master and {other} both hold the VIP: they do not hear each other"
            ));
        }
        if holders.len() > 1 {
            return Judgement::Broken(format!("{} hold the VIP at the same time", holders.join(" and ")));
        }
        let silent: Vec<_> = told.iter().filter(|(_, role)| role.is_none()).map(|(name, _)| name.to_string()).collect();
        if !silent.is_empty() {
            let names = silent.join(", ");
            return Judgement::Open(format!("waiting for {names} to report (each does at the end of a run)"));
        }
        if !here && holders.is_empty() {
            return Judgement::Open("no master holds the VIP".into());
        }
        Judgement::Sound
    }
}

/// The operator's decision on a trial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialDecision {
    /// Keep it.
    Keep,
    /// Take it back, for this reason.
    TakeBack(String),
}

/// The way in which a person at a terminal can answer, if there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// A person at a terminal; without an answer the try is taken back.
    Person,
    /// No person: the verification decides.
    NoPerson,
}

/// The next act of the trial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Look again; this is what is awaited.
    Wait(String),
    /// Accept the manifest.
    Keep,
    /// Go back to the manifest in force.
    TakeBack(String),
}

/// Decides, from the latest look and answer, with `left` of the time.
pub fn decide(judgement: &Judgement, asked: Asked, answer: Option<&TrialDecision>, left: Duration) -> Decision {
    let confirmed = asked == Asked::NoPerson || answer == Some(&TrialDecision::Keep);
    match (judgement, answer) {
        (_, Some(TrialDecision::TakeBack(why))) => Decision::TakeBack(why.clone()),
        (Judgement::Broken(why), _) => Decision::TakeBack(why.clone()),
        (Judgement::Sound, _) if confirmed => Decision::Keep,
        (Judgement::Sound, _) if left.is_zero() => {
            Decision::TakeBack("the checks passed, but the change was not confirmed".into())
        }
        (Judgement::Sound, _) => Decision::Wait("verified; it waits for your confirmation".into()),
        (Judgement::Open(why), _) if left.is_zero() => {
            Decision::TakeBack(format!("the checks did not pass in time: {why}"))
        }
        (Judgement::Open(why), _) => Decision::Wait(why.clone()),
    }
}

#[cfg(test)]
mod tests;
