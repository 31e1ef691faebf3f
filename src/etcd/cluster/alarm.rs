//! etcd's alarms in words: whose, what it means, and what helps. Pure.
//!
//! Each member shows the alarms of all; only the member that an alarm names is at fault.

use super::MemberList;
use quorate_base::code::Code;
use quorate_base::ident::Generation;
use quorate_model::protocol::FINISH_OR_CANCEL;
use std::collections::BTreeSet;

/// The upper half of the member id under which quorate raises a fence's alarms. The lower half is the generation.
const FENCE: u64 = 0x6665_6e63;

/// Returns the member id that stands for the fence of `generation`; none if the number is too large.
pub fn fence_id(generation: Generation) -> Option<u64> {
    u32::try_from(generation.0).ok().map(|number| FENCE << 32 | u64::from(number))
}

/// Returns the generations of the fences among a member's `alarms`.
pub fn fences(alarms: &[String]) -> BTreeSet<Generation> {
    let generation = |text: &String| if let Kind::Fence(it) = Alarm::read(text).kind { Some(it) } else { None };
    alarms.iter().filter_map(generation).collect()
}

/// One alarm, as a member shows it: `memberID:13803658152347727308 alarm:NOSPACE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    /// The member that raised it; zero when it does not say.
    pub member: u64,
    /// The one that is meant.
    pub kind: Kind,
}

/// The kind of fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// The database has reached its quota: etcd refuses writes, and with them every change of the member list.
    NoSpace,
    /// A member's data differs from the others': etcd refuses everything.
    Corrupt,
    /// quorate has ended the cluster's writes, for the return to a backup that this generation orders.
    Fence(Generation),
    /// One that this program does not know.
    Other(String),
}

impl Kind {
    /// Returns its name in the status document and in metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Kind::NoSpace => "NOSPACE",
            Kind::Corrupt => "CORRUPT",
            Kind::Fence(_) | Kind::Other(_) => "other",
        }
    }
}

impl Alarm {
    /// Reads etcd's words.
    pub fn read(text: &str) -> Self {
        let field = |name: &str| text.split_whitespace().find_map(|word| word.strip_prefix(name));
        let member: u64 = field("memberID:").and_then(|id| id.parse().ok()).unwrap_or_default();
        let kind = match field("alarm:") {
            _ if member >> 32 == FENCE => Kind::Fence(Generation(member & u64::from(u32::MAX))),
            Some("NOSPACE") => Kind::NoSpace,
            Some("CORRUPT") => Kind::Corrupt,
            _ => Kind::Other(text.trim().to_owned()),
        };
        Self { member, kind }
    }

    /// Returns the code under which status shows the alarm.
    pub fn code(&self) -> Code {
        match self.kind {
            Kind::NoSpace => Code::DatabaseFull,
            Kind::Fence(_) => Code::ClusterFenced,
            Kind::Corrupt | Kind::Other(_) => Code::EtcdAlarm,
        }
    }

    /// Returns the fact and its remedy. A member is named by the list, where there is one.
    pub fn in_words(&self, view: Option<&MemberList>) -> (String, &'static str) {
        let listed = view.and_then(|view| view.member(self.member));
        let who =
            listed.map_or_else(|| format!("member {:x}", self.member), |listed| format!("member {}", listed.label()));
        match &self.kind {
            Kind::NoSpace => (
                format!("NOSPACE: the database of {who} has reached its quota, and etcd refuses writes"),
                "wait: quorate compacts, defragments and clears the alarm; if it stays, 'quorate etcd size' shows what \
                 fills the database",
            ),
            Kind::Corrupt => (
                format!("CORRUPT: the data of {who} differs from that of the others, and etcd refuses everything"),
                "run 'quorate etcd archive --yes' on that master, then 'quorate etcd disarm' on another; see 'quorate \
                 help recovery'",
            ),
            Kind::Fence(generation) => (fenced(*generation), FINISH_OR_CANCEL),
            Kind::Other(text) => (
                format!("etcd has an alarm: {text}"),
                "etcd's documentation of that alarm; 'quorate etcd health' shows which member has it",
            ),
        }
    }
}

/// Returns the fact of a fence in words.
pub fn fenced(generation: Generation) -> String {
    format!("generation {generation} goes back to older data, and has fenced the present cluster")
}

/// Judges whether the CORRUPT alarm of member `id`, whose master is `name`, may be ended by hand: while it stands etcd
/// answers nothing, so its end must not let a client read that data again.
///
/// # Errors
/// Why not, and what to do first.
pub fn may_be_disarmed(name: &str, id: u64, alarms: &[String], answers: bool, put_aside: bool) -> Result<(), String> {
    let is_its = |text: &String| Alarm::read(text) == Alarm { member: id, kind: Kind::Corrupt };
    if !alarms.iter().any(is_its) {
        return Err(format!("etcd has no CORRUPT alarm for {name}; 'quorate etcd health' lists the alarms"));
    }
    if answers {
        return Err(format!(
            "{name} still answers and would serve corrupt data: archive its data first ('quorate help recovery')"
        ));
    }
    if !put_aside {
        return Err(format!("add '--yes' once the data on {name} is archived ('quorate help recovery')"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_names_its_member_and_what_helps() {
        let nospace = Alarm::read("memberID:13803658152347727308 alarm:NOSPACE ");
        assert_eq!(nospace, Alarm { member: 13_803_658_152_347_727_308, kind: Kind::NoSpace });
        assert!(
            nospace.in_words(None).0.contains("member bf9071f4639c75cc has reached"),
            "{:?}",
            nospace.in_words(None)
        );
        assert_eq!(Alarm::read("memberID:3 alarm:CORRUPT").kind, Kind::Corrupt);
        let fence =
            ["NOSPACE", "CORRUPT"].map(|kind| format!("memberID:{} alarm:{kind}", fence_id(Generation(7)).unwrap()));
        assert_eq!(fence.each_ref().map(|it| Alarm::read(it).kind), [(); 2].map(|()| Kind::Fence(Generation(7))));
        assert_eq!((fences(&fence), fence_id(Generation(1 << 32))), ([Generation(7)].into(), None));
        let unknown = Alarm::read("alarm:HOT memberID:x");
        assert_eq!(unknown, Alarm { member: 0, kind: Kind::Other("alarm:HOT memberID:x".into()) });
    }

    #[test]
    fn an_alarm_of_corrupt_data_is_ended_only_where_no_client_reads_that_data_again() {
        let alarms = |text: &str| vec![text.to_owned()];
        let corrupt = alarms("memberID:3 alarm:CORRUPT");
        let table = [
            (&corrupt, false, true, None),
            (&corrupt, false, false, Some("add '--yes'")),
            (&corrupt, true, true, Some("m3 still answers")),
            (&alarms("memberID:2 alarm:CORRUPT"), false, true, Some("no CORRUPT alarm for m3")),
            (&alarms("memberID:3 alarm:NOSPACE"), false, true, Some("no CORRUPT alarm for m3")),
            (&Vec::new(), false, true, Some("no CORRUPT alarm for m3")),
        ];
        for (alarms, answers, put_aside, refused) in table {
            let judged = may_be_disarmed("m3", 3, alarms, answers, put_aside);
            let fits = match (refused, &judged) {
                (None, Ok(())) => true,
                (Some(words), Err(why)) => why.contains(words),
                _ => false,
            };
            assert!(fits, "{alarms:?} {answers} {put_aside}: {judged:?}");
        }
    }
}
