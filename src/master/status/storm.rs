//! A storm of transitions is one fact, however many there were: this host leaves and joins the virtual router again and
//! again. While it goes on, what the moment shows (who is active, whether the VIP is on a link) means nothing by
//! itself. Pure.

use super::findings::{Finding, Verdict};
use super::{Status, Transition, elapsed};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::Part;
use quorate_vrrp::state::Lately;

/// More changes than this within the window are a storm: three times away and back is still a bad maintenance night.
pub const STORM_ABOVE: u32 = 6;
/// A storm is over after so long without a change.
const OVER_AFTER_S: i64 = 60;

/// Returns how much this host changed lately, if that is a storm.
pub fn storm(status: &Status) -> Option<Lately> {
    status.vip.as_ref()?.lately.filter(|lately| lately.transitions > STORM_ABOVE)
}

/// Returns whether there is a storm that is not over at `now`.
pub fn goes_on(status: &Status, now: Timestamp) -> bool {
    let last = status.vip.as_ref().and_then(|vip| vip.transitions.last());
    storm(status).is_some() && last.is_some_and(|last| elapsed::seconds(last.at, now) <= OVER_AFTER_S)
}

/// Returns the one finding that stands for all of its transitions.
pub(super) fn finding(status: &Status, now: Timestamp) -> Option<Finding> {
    let Lately { transitions, within_s } = storm(status)?;
    let vip = status.vip.as_ref()?;
    let reason = usual(&vip.transitions);
    let link = vip.link.as_deref().unwrap_or("LINK");
    let remedy = format!(
        "'journalctl -u quorate-vrrpd -n 50' names each cause. If probes time out, reduce the load or raise their \
         'interval'. 'ip -s link show {link}' shows packet loss"
    );
    let last = vip.transitions.last().map(|last| elapsed::words(elapsed::seconds(last.at, now)));
    let last = last.map_or_else(String::new, |ago| format!("the last one {ago} ago"));
    let why = match reason {
        Some(reason) => format!("{last}; mostly because {reason}"),
        None => last,
    };
    Some(Finding {
        code: Code::VipFlapping,
        verdict: Verdict::Degraded,
        part: Some(Part::Vrrp),
        what: format!(
            "this host changed its VRRP state {transitions} times within {}",
            elapsed::words(within_s.into())
        ),
        why,
        remedy,
    })
}

/// Returns the most frequent reason; of two that are equally frequent, the later one.
fn usual(transitions: &[Transition]) -> Option<&str> {
    let count = |why: &str| transitions.iter().filter(|moved| moved.why == why).count();
    transitions.iter().map(|moved| moved.why.as_str()).max_by_key(|why| count(why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::VrrpRole;
    use crate::status::findings::{findings, verdict};
    use quorate_vrrp::machine::Reason;

    fn at(second: i64) -> Timestamp {
        // 2026-11-22T20:00:00Z, when the cases were seen.
        Timestamp::from_second(1_795_377_600 + second).unwrap()
    }

    /// Returns a backup that became active and backup again, so often, for these reasons in turn, until `last`.
    fn stormy(count: u32, reasons: [Reason; 2], last: i64) -> Status {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/cli/status/cases/converged/status.json");
        let mut status: Status = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        status.certificates.clear();
        let vip = status.vip.as_mut().unwrap();
        vip.lately = Some(Lately { transitions: count, within_s: 900 });
        let roles = [(VrrpRole::Backup, VrrpRole::Active), (VrrpRole::Active, VrrpRole::Backup)];
        vip.transitions = (0..4)
            .flat_map(|_| roles.into_iter().zip(reasons))
            .map(|((from, to), why)| Transition { at: at(last), from, to, why: why.text().into() })
            .collect();
        status
    }

    #[test]
    fn a_storm_of_transitions_is_one_finding_with_an_act() {
        let table = [
            ([Reason::Resignation, Reason::HigherPriority], "another master has a higher priority"),
            ([Reason::LateWake, Reason::Silence], "no active master was heard"),
            ([Reason::CannotSend, Reason::CannotSend], "the kernel refuses to send its advertisements"),
        ];
        for (reasons, cause) in table {
            // At this very moment no master is known to be Active: that is part of the storm.
            let mut status = stormy(5065, reasons, 0);
            status.vip.as_mut().unwrap().active = None;
            let found = findings(&status, at(3));
            assert_eq!(found.len(), 1, "{found:?}");
            assert_eq!(found[0].what, "this host changed its VRRP state 5065 times within 15 min");
            assert_eq!(found[0].why, format!("the last one 3 s ago; mostly because {cause}"));
            assert!(found[0].remedy.contains("ip -s link show eth0"), "{found:?}");
            assert_eq!(verdict(&status, at(3)), Verdict::Degraded);
        }
    }

    #[test]
    fn a_failover_and_back_is_no_storm() {
        for (count, is_one) in [(0, false), (2, false), (6, false), (7, true)] {
            let found = findings(&stormy(count, [Reason::Silence, Reason::HigherPriority], 0), at(1));
            assert_eq!(!found.is_empty(), is_one, "{count}: {found:?}");
        }
    }

    #[test]
    fn a_storm_that_is_over_hides_no_silence() {
        let mut status = stormy(100, [Reason::Silence, Reason::HigherPriority], 0);
        status.vip.as_mut().unwrap().active = None;
        let told: Vec<_> = findings(&status, at(61)).into_iter().map(|finding| finding.what).collect();
        assert_eq!(told.len(), 2, "{told:?}");
        assert_eq!(told[0], "no master is known to hold the VIP");
    }
}
