//! The fitness of this master to hold the VIP: what probes found, counted with thresholds for falling and rising.
//!
//! A failing probe lowers the priority and nothing more: a healthier master takes over, and where every master fails
//! the VIP stays somewhere, since a health check that takes it down everywhere makes an outage of a hiccup. A probe
//! that has not succeeded yet counts as failing: health is shown, not assumed, and a master that has just started has
//! shown nothing.
//!
//! This file counts; [`target`] reads what is to be asked, [`probe`] asks, [`prober`] paces it, and [`watch`]
//! notices a death between two attempts. [`freeze`] tells a frozen server from a slow one.

mod attended;
pub mod damping;
mod etcd;
pub mod freeze;
pub mod probation;
pub mod probe;
pub mod prober;
mod processors;
pub mod stranding;
pub mod target;
pub mod watch;

use super::config::{Probe, Target};
use super::state::Complaint;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time that the deciding attempt gets: a service that works again answers its own host within a few milliseconds.
const LAST_WORD: Duration = Duration::from_millis(100);

/// A target that has begun its TLS handshake runs, and may take this long in all, however short the probe's interval.
const SLOW_ANSWER: Duration = Duration::from_secs(2);

/// A running target may stall this long before its failures count. A stall of etcd reaches every API server, so moving
/// the VIP would only cut the clients' connections.
const STALL: Duration = Duration::from_secs(5);

/// No shorter silence counts as a freeze: a busy host can keep a process waiting for a good part of it.
const LEAST_SILENCE: Duration = Duration::from_millis(300);

/// The time of one attempt at a starting HTTPS server. An API server listens long before it accepts, and then signs a
/// handshake for every attempt that was given up meanwhile.
const STARTING: Duration = Duration::from_secs(10);

/// The time limits of one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Patience {
    /// The time for the whole attempt.
    pub limit: Duration,
    /// The further time for a target that has shown that it runs.
    pub grace: Duration,
    /// The time after which an HTTPS server that sends nothing to any client is frozen.
    pub silence: Duration,
}

/// The result of one attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempt {
    /// The target answered as it should.
    Passed,
    /// It did not, and why.
    Failed(String),
    /// Its port is closed, and the error. During a stall, that proves a death.
    Refused(String),
    /// It did not answer within its [`Patience`].
    TimedOut,
    /// It has shown that it runs, but it did not answer within its [`Patience`].
    Stalled,
    /// The target's process is gone or frozen, and how that showed. This counts at once, whatever `fall` is.
    Dead(String),
}

impl Attempt {
    /// Returns why it failed, if it did.
    pub fn complaint(self) -> Option<String> {
        match self {
            Self::Passed => None,
            Self::TimedOut | Self::Stalled => Some("timed out".into()),
            Self::Failed(why) | Self::Refused(why) | Self::Dead(why) => Some(why),
        }
    }
}

/// The health that a probe reports after its thresholds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Health {
    /// Enough attempts in a row passed.
    Healthy,
    /// Too many in a row failed, or too few have passed yet.
    Unhealthy,
}

/// One probe and its count.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ProbeCount {
    probe: Probe,
    health: Health,
    /// Attempts in a row that contradict the health.
    contradicting: u8,
    /// Failures in a row.
    failures: u8,
    /// The last failure.
    complaint: String,
    /// The length of the present stall, or zero.
    stalled: Duration,
    /// True when the last failure was part of that stall.
    is_slow: bool,
    /// True from a refused connection until the next answer.
    is_starting: bool,
}

impl ProbeCount {
    /// Adds the time of `attempt` to the present stall, and returns whether the attempt is excused by it.
    ///
    /// An API server whose check of etcd timed out repeats that result at once, so error answers belong to the stall.
    fn excuses(&mut self, attempt: &Attempt) -> bool {
        let interval = Duration::from_millis(u64::from(self.probe.interval_ms));
        self.stalled = match attempt {
            Attempt::Passed => Duration::ZERO,
            Attempt::Stalled => self.stalled + SLOW_ANSWER.max(interval * u32::from(self.probe.fall.saturating_sub(1))),
            Attempt::Failed(_) if !self.stalled.is_zero() => self.stalled + interval,
            Attempt::Dead(_) => Duration::ZERO,
            Attempt::Failed(_) | Attempt::Refused(_) | Attempt::TimedOut => return false,
        }
        .min(STALL);
        self.health == Health::Healthy && !self.stalled.is_zero() && self.stalled < STALL
    }
}

/// All probes of this master.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeTable {
    counts: Vec<ProbeCount>,
}

impl ProbeTable {
    /// The probes from now on; one that was there before keeps its count.
    pub fn reconfigure(&mut self, probes: &[Probe]) {
        let old = std::mem::take(&mut self.counts);
        self.counts = probes
            .iter()
            .map(|probe| {
                old.iter().find(|count| count.probe == *probe).cloned().unwrap_or_else(|| ProbeCount {
                    probe: probe.clone(),
                    health: Health::Unhealthy,
                    contradicting: 0,
                    failures: 0,
                    complaint: "it has not succeeded yet".into(),
                    stalled: Duration::ZERO,
                    is_slow: false,
                    is_starting: false,
                })
            })
            .collect();
    }

    /// Returns how long the next attempt of `probe` may take.
    ///
    /// A healthy target gets the time of all but its last `fall` attempts in one piece, so that a late answer counts.
    /// The last attempt is brief: a target that hangs is given up as soon as one that refuses.
    pub fn patience(&self, probe: &Probe) -> Patience {
        let starts = |count: &ProbeCount| count.probe == *probe && count.is_starting && count.failures >= probe.fall;
        if matches!(probe.target, Target::Https(_)) && self.counts.iter().any(starts) {
            return Patience { limit: STARTING, grace: Duration::ZERO, silence: STARTING / 2 };
        }
        let interval = Duration::from_millis(u64::from(probe.interval_ms));
        let healthy = self.counts.iter().find(|count| count.probe == *probe && count.health == Health::Healthy);
        let silence = (interval * u32::from(probe.fall.saturating_sub(1)) / 2).max(LEAST_SILENCE);
        let limit = match healthy.map(|count| (count.contradicting, probe.fall.saturating_sub(count.contradicting))) {
            Some((1.., ..=1)) => return Patience { limit: interval.min(LAST_WORD), grace: Duration::ZERO, silence },
            Some((_, left @ 2..)) => interval * u32::from(left - 1),
            _ => interval,
        };
        // A time-out during a stall counts as slowness, so the attempt must be long enough to prove a freeze.
        let stalls = self.counts.iter().any(|count| count.probe == *probe && !count.stalled.is_zero());
        let limit = if stalls { limit.max(silence * 2) } else { limit };
        Patience { limit, grace: SLOW_ANSWER.saturating_sub(limit), silence }
    }

    /// Counts one attempt of `probe`; a probe that was configured away meanwhile counts for nothing.
    pub fn record(&mut self, probe: &Probe, attempt: Attempt) {
        let Some(count) = self.counts.iter_mut().find(|count| count.probe == *probe) else { return };
        count.is_starting = match attempt {
            Attempt::Refused(_) => true,
            Attempt::Passed | Attempt::Failed(_) => false,
            Attempt::TimedOut | Attempt::Stalled | Attempt::Dead(_) => count.is_starting,
        };
        let attempt = match attempt {
            Attempt::Refused(why) if !count.stalled.is_zero() => Attempt::Dead(why),
            attempt => attempt,
        };
        if count.excuses(&attempt) {
            return;
        }
        // The least number of failures in a row that the attempt stands for.
        let (shown, at_least) = match attempt {
            Attempt::Passed => (Health::Healthy, 0),
            Attempt::Failed(_) | Attempt::Refused(_) => (Health::Unhealthy, 0),
            Attempt::TimedOut | Attempt::Stalled => (Health::Unhealthy, probe.fall.saturating_sub(1)),
            Attempt::Dead(_) => (Health::Unhealthy, probe.fall),
        };
        let is_slow = !count.stalled.is_zero();
        if let Some(why) = attempt.complaint() {
            (count.complaint, count.is_slow) = (why, is_slow);
        }
        count.failures = if shown == Health::Healthy { 0 } else { count.failures.saturating_add(1).max(at_least) };
        if shown == count.health {
            count.contradicting = 0;
            return;
        }
        count.contradicting = count.contradicting.saturating_add(1).max(at_least);
        let enough = match shown {
            Health::Healthy => count.probe.rise,
            Health::Unhealthy => count.probe.fall,
        };
        if count.contradicting >= enough {
            (count.health, count.contradicting) = (shown, 0);
        }
    }

    /// Returns the part of the table that has these probes.
    #[must_use]
    pub fn of(&self, probes: &[Probe]) -> Self {
        let mut part = self.clone();
        part.reconfigure(probes);
        part
    }

    /// Returns whether every probe is healthy.
    pub fn health(&self) -> Health {
        let healthy = self.counts.iter().all(|count| count.health == Health::Healthy);
        if healthy { Health::Healthy } else { Health::Unhealthy }
    }

    /// Returns whether a probe of `target` has failed `fall` times in a row. One that has yet to pass `rise` times is
    /// unhealthy, but does not fail.
    pub fn fails(&self, target: &Target) -> bool {
        self.counts.iter().any(|count| count.probe.target == *target && count.failures >= count.probe.fall)
    }

    /// Returns whether any probe is in a stall.
    pub fn is_stalled(&self) -> bool {
        self.counts.iter().any(|count| !count.stalled.is_zero())
    }

    /// Returns whether every unhealthy probe's target still runs, and is only slow.
    pub fn is_only_slow(&self) -> bool {
        self.counts.iter().all(|count| count.health == Health::Healthy || count.is_slow)
    }

    /// Returns what the unhealthy probes complain of.
    pub fn complaints(&self) -> Vec<Complaint> {
        let unhealthy = self.counts.iter().filter(|count| count.health == Health::Unhealthy);
        let of = |count: &ProbeCount| Complaint { target: count.probe.target.clone(), why: count.complaint.clone() };
        unhealthy.map(of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(port: u16) -> Probe {
        let target = Target::Tcp(format!("127.0.0.1:{port}"));
        Probe { target, expect: Vec::new(), interval_ms: 100, fall: 3, rise: 2 }
    }

    /// Returns the table after these attempts: `+` passed, `-` failed, `r` refused, `x` dead, `f` frozen, `s` stalled,
    /// `t` timed out.
    pub(super) fn table_after(attempts: &str) -> ProbeTable {
        table_of(&probe(1), attempts)
    }

    fn table_of(probe: &Probe, attempts: &str) -> ProbeTable {
        let mut table = ProbeTable::default();
        table.reconfigure(std::slice::from_ref(probe));
        for attempt in attempts.chars() {
            let attempt = match attempt {
                '+' => Attempt::Passed,
                's' => Attempt::Stalled,
                't' => Attempt::TimedOut,
                'x' => Attempt::Dead("refused".into()),
                'f' => probe::outcome(Err(probe::FROZEN.into())),
                'r' => Attempt::Refused("refused".into()),
                _ => Attempt::Failed("500".into()),
            };
            table.record(probe, attempt);
        }
        table
    }

    #[test]
    fn a_probe_fails_from_its_last_allowed_failure_to_its_first_success() {
        let fails = |attempts| table_after(attempts).fails(&probe(1).target);
        assert_eq!(["", "+", "t", "++--", "++ss", "++---+"].map(fails), [false; 6]);
        assert_eq!(["---", "++---", "++tt", "++f", "++ssss"].map(fails), [true; 5]);
    }

    #[test]
    fn only_a_failed_server_that_starts_again_gets_long_attempts() {
        let probe = Probe { target: Target::Https("https://127.0.0.1:1/livez".into()), ..probe(1) };
        let is_long = |attempts| table_of(&probe, attempts).patience(&probe).limit == STARTING;
        assert_eq!(["rrr", "++xr", "++rrrtfs"].map(is_long), [true; 3]);
        assert_eq!(["", "++rr", "++f", "++ssss", "rrr-", "rrr+", "rrr++tt"].map(is_long), [false; 7]);
        let Patience { limit, silence, .. } = table_of(&probe, "rrrs").patience(&probe);
        assert!(limit >= silence * 2, "too short to prove a freeze");
    }

    /// Returns the health after each of them.
    fn health_after(attempts: &str) -> String {
        let shown = |end| if table_after(&attempts[..=end]).health() == Health::Healthy { 'H' } else { 'u' };
        (0..attempts.len()).map(shown).collect()
    }

    #[test]
    fn it_rises_after_two_and_falls_after_three_in_a_row() {
        assert_eq!(health_after("++"), "uH");
        assert_eq!(health_after("+-++"), "uuuH");
        assert_eq!(health_after("++--+---"), "uHHHHHHu");
        assert_eq!(health_after("++---+-++"), "uHHHuuuuH");
    }

    #[test]
    fn a_death_counts_at_once_and_recovery_takes_as_long_as_ever() {
        assert_eq!(health_after("++x++"), "uHuuH");
        assert_eq!(health_after("++x+x++"), "uHuuuuH");
    }

    #[test]
    fn a_stall_and_the_errors_after_it_count_only_after_five_seconds() {
        assert_eq!(health_after("++s---s---+s---s---+"), format!("u{}", "H".repeat(19)));
        assert_eq!(health_after("++ssss++"), "uHHHHuuH");
        assert_eq!(health_after("++ss------------"), "uHHHHHHHHHHHHHHu");
        assert_eq!(health_after("++s+---"), "uHHHHHu", "an answer ends the stall");
        assert_eq!(health_after("+s+"), "uuu", "a stall interrupts a recovery");
    }

    #[test]
    fn a_stall_shows_from_its_first_attempt_to_the_next_good_answer() {
        let mut table = ProbeTable::default();
        table.reconfigure(&[probe(1), probe(2)]);
        let attempts =
            [Attempt::Passed, Attempt::Passed, Attempt::Stalled, Attempt::Failed("500".into()), Attempt::Passed];
        let shown = attempts.map(|attempt| {
            table.record(&probe(1), attempt);
            (table.of(&[probe(1)]).is_stalled(), table.of(&[probe(2)]).is_stalled())
        });
        assert_eq!(shown, [false, false, true, true, false].map(|stalled| (stalled, false)));
    }

    #[test]
    fn a_stall_excuses_neither_a_death_nor_a_freeze() {
        assert_eq!(health_after("++sx"), "uHHu");
        assert_eq!(health_after("++stt"), "uHHHu");
        assert_eq!(health_after("++sf"), "uHHu");
        assert_eq!(health_after("++s-r"), "uHHHu", "a closed port");
        assert_eq!(health_after("++rrr"), "uHHHu", "without a stall, that is one failure");
    }

    #[test]
    fn a_target_that_hangs_is_given_up_as_soon_as_one_that_refuses() {
        let second = Duration::from_secs(1);
        // Of a probe each second: the falls that it allows, and when the last failure counts, after the last answer.
        for (fall, expected) in [(1, 2000), (2, 2100), (3, 3100), (5, 5100)] {
            let probe = Probe { interval_ms: 1000, fall, ..probe(1) };
            let mut table = ProbeTable::default();
            table.reconfigure(std::slice::from_ref(&probe));
            assert_eq!(table.patience(&probe).limit, second, "one that has shown nothing yet is not hurried");
            for _ in 0..2 {
                table.record(&probe, Attempt::Passed);
            }
            let mut now = second;
            while table.health() == Health::Healthy {
                now += table.patience(&probe).limit;
                table.record(&probe, Attempt::TimedOut);
            }
            assert_eq!(now, Duration::from_millis(expected), "fall {fall}");
            assert_eq!(table.patience(&probe).limit, second, "one that comes back is not hurried either");
        }
    }

    #[test]
    fn a_slow_answer_gets_the_time_of_several_attempts_and_one_lost_answer_is_no_failure() {
        let probe = Probe { interval_ms: 300, ..probe(1) };
        let mut table = ProbeTable::default();
        table.reconfigure(std::slice::from_ref(&probe));
        for (attempt, health, limit_ms, grace_ms) in [
            (Attempt::Passed, Health::Unhealthy, 300, 1700),
            (Attempt::Passed, Health::Healthy, 600, 1400),
            (Attempt::TimedOut, Health::Healthy, 100, 0),
            (Attempt::Passed, Health::Healthy, 600, 1400),
            (Attempt::Failed("500".into()), Health::Healthy, 300, 1700),
            (Attempt::TimedOut, Health::Healthy, 100, 0),
            (Attempt::TimedOut, Health::Unhealthy, 300, 1700),
        ] {
            table.record(&probe, attempt);
            let Patience { limit, grace, .. } = table.patience(&probe);
            assert_eq!((table.health(), limit.as_millis(), grace.as_millis()), (health, limit_ms, grace_ms));
        }
    }

    #[test]
    fn no_probe_is_healthy_and_one_unhealthy_probe_decides() {
        let mut table = ProbeTable::default();
        assert_eq!(table.health(), Health::Healthy);
        table.reconfigure(&[probe(1), probe(2)]);
        for _ in 0..2 {
            table.record(&probe(1), Attempt::Passed);
        }
        assert_eq!(table.health(), Health::Unhealthy);
        let complaints: Vec<_> = table.complaints().iter().map(Complaint::to_string).collect();
        assert_eq!(complaints, ["tcp://127.0.0.1:2: it has not succeeded yet"]);
    }

    #[test]
    fn a_reload_keeps_the_count_of_a_probe_that_stays_and_forgets_one_that_goes() {
        let mut table = ProbeTable::default();
        table.reconfigure(&[probe(1)]);
        for _ in 0..2 {
            table.record(&probe(1), Attempt::Passed);
        }
        table.reconfigure(&[probe(1)]);
        assert_eq!(table.health(), Health::Healthy);
        table.reconfigure(&[probe(2)]);
        table.record(&probe(1), Attempt::Passed);
        assert_eq!(table.health(), Health::Unhealthy);
    }
}
