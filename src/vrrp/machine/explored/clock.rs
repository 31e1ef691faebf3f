//! Time in the explored world: it is always now. When a tick passes, everything that a machine remembers moves into the
//! past instead, so that two states that differ by the hour alone are one, and what can be reached is finite.

use super::super::{Announcement, Etcd, Health, Machine, Phase, SILENT_INTERVALS, answers};
use crate::time::{Interval, Time};
use std::time::Duration;

/// The present moment on every host.
pub(super) const NOW: Time = Time(1_000_000_000_000);
/// Announcements are left out: they change no state and no lease.
const NEVER: Time = Time(u64::MAX);
/// A tick is this part of an interval.
pub(super) const TICKS: u32 = 32;

/// Returns one tick on a clock that runs right.
pub(super) fn tick() -> Duration {
    Interval::SECOND.span() / TICKS
}

/// `time` once `span` has passed. What lies further back than any rule looks is as old as that.
pub(super) fn aged(time: Time, span: Duration) -> Time {
    if time == NEVER { time } else { time.before(span).max(NOW.before(Interval::SECOND.span() * 8)) }
}

/// Lets `span` pass for what `machine` remembers.
pub(super) fn age(machine: &mut Machine, span: Duration) {
    let pass = |time: &mut Time| *time = aged(*time, span);
    match &mut machine.phase {
        Phase::Initialize => {}
        Phase::Backup { down, since, better_since, .. } => {
            [down, since].into_iter().chain(better_since).for_each(pass);
        }
        Phase::Active { advert, sent, before, refusal, claimed, .. } => {
            [advert, sent, &mut before.0].into_iter().for_each(pass);
            claimed.iter_mut().for_each(|claimed| pass(&mut claimed.until));
            if let Some(refusal) = refusal {
                [&mut refusal.since].into_iter().chain(&mut refusal.again).for_each(pass);
            }
        }
    }
    age_vote(machine, span);
    machine.held_off.iter_mut().for_each(pass);
}

/// Lets `span` pass for the pre-vote. Each time stops ageing where the rules stop looking.
fn age_vote(machine: &mut Machine, span: Duration) {
    let pass = |time: &mut Time, intervals| *time = time.before(span).max(NOW.before(tick() * TICKS * intervals));
    if let Etcd::Quorum { since, .. } = &mut machine.etcd {
        pass(since, SILENT_INTERVALS);
    }
    let may_resign = machine.advert_due().is_some() && machine.health == Health::Unhealthy;
    let Some(vote) = &mut machine.vote else { return };
    let deadlines = [&mut vote.periodic, &mut vote.due, &mut vote.granted_until, &mut vote.peers.differ_until];
    deadlines.into_iter().chain(&mut vote.lone_from).for_each(|time| pass(time, 0));
    let lifetime = vote.peers.lifetime();
    for peer in vote.peers.table.iter_mut().flatten() {
        pass(&mut peer.reported, if may_resign { 36 } else { 8 });
        pass(&mut peer.since, 2);
        peer.advertised.iter_mut().for_each(|(_, at)| pass(at, 3));
        peer.advertised.take_if(|(_, at)| NOW.since(*at) >= lifetime);
    }
}

/// Forgets what decides nothing here: announcements, the lifetime that is behind the lease, how many answers are left,
/// and whose longer interval was heard, where all have one.
pub(super) fn forget(machine: &mut Machine) {
    machine.answers = answers::Answers::default();
    machine.claim = None;
    if let Phase::Active { announcement, renewed, .. } = &mut machine.phase {
        *announcement = Announcement { at: NEVER, last: NOW, repeated: 0 };
        *renewed = NOW;
    }
}
