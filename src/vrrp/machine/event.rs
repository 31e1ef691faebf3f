//! Whatever a machine reacts to, as a value: a driver that hands over values can write them down (`crate::recording`).

use super::{AddressesChanged, Etcd, Heard, Machine, Obstacle, Report, Rules, Sources};
use crate::health::Health;
use crate::time::Time;
use serde::{Deserialize, Serialize};

/// One thing that happens to a virtual router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Event {
    /// [`Machine::handle_link`].
    Link(Sources),
    /// [`Machine::handle_obstacle`].
    Obstacle(Obstacle),
    /// [`Machine::stop`].
    Stop,
    /// [`Machine::handle_vip_lost`].
    VipLost,
    /// [`Machine::handle_vip_refused`].
    VipRefused,
    /// [`Machine::handle_vip_accepted`].
    VipAccepted,
    /// [`Machine::handle_misled_neighbours`].
    MisledNeighbours,
    /// [`Machine::handle_health`].
    Health(Health),
    /// A probe began or ceased to stall. The Active does not repeat its announcements during a stall.
    Stalled(bool),
    /// [`Machine::reconfigure`].
    Reconfigured(Rules, AddressesChanged),
    /// [`Machine::handle_packet`].
    Heard(Heard),
    /// [`Machine::handle_timeout`].
    Timeout,
    /// [`Machine::handle_unsent`].
    Unsent,
    /// [`Machine::handle_rival_unreached`].
    RivalUnreached,
    /// [`Machine::give_way`].
    Displaced,
    /// A peer's report that passed every check.
    Report(Report),
    /// Another router of this master hears a later incarnation, which counts until this time.
    Superseded(Time),
    /// The time of [`Machine::report_due`] has come.
    ReportDue,
    /// This master's etcd member was asked.
    Etcd(Etcd),
}

impl Machine {
    /// Hands `event` to the function that handles it.
    pub fn handle(&mut self, event: Event, now: Time) {
        let first = self.actions.len();
        self.others.expire(now);
        match event {
            Event::Link(sources) => self.handle_link(sources, now),
            Event::Obstacle(obstacle) => self.handle_obstacle(obstacle),
            Event::Stop => self.stop(),
            Event::VipLost => self.handle_vip_lost(now),
            Event::VipRefused => self.handle_vip_refused(now),
            Event::VipAccepted => self.handle_vip_accepted(now),
            Event::MisledNeighbours => self.handle_misled_neighbours(now),
            Event::Health(health) => self.handle_health(health, now),
            Event::Stalled(stalled) => self.stalled = stalled,
            Event::Reconfigured(rules, changed) => self.reconfigure(rules, changed, now),
            Event::Heard(heard) => self.handle_packet(heard, now),
            Event::Timeout => self.handle_timeout(now),
            Event::Unsent => self.handle_unsent(now),
            Event::RivalUnreached => self.handle_rival_unreached(now),
            Event::Displaced => self.give_way(now),
            Event::Report(report) => self.handle_report(report, now),
            Event::Superseded(until) => self.stand_down(until, now),
            Event::ReportDue => self.send_report(now),
            Event::Etcd(etcd) => self.record_etcd(etcd),
        }
        self.schedule_report(first, now);
    }
}
