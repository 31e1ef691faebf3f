//! A planned stop: a healthy Active goes on serving until the [`Lull`] has come.

use super::Loop;
use crate::driver::spawn;
use crate::fact::{EventQueue, Fact};
use crate::inet_diag::Diag;
use crate::lull::{self, Lull};
use crate::machine::Event;
use crate::netlink::NetlinkError;
use crate::time::Time;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// The least pause between two looks at the connections.
const LOOK_EVERY: Duration = Duration::from_millis(1);

impl Loop {
    /// Sets the time of the stop. The search for a lull can only bring it forward.
    pub(super) fn begin_stop(&mut self, now: Time) {
        if self.stops_at.is_some() {
            return;
        }
        let serving = self.routers.iter().filter(|router| router.serves());
        let vips: BTreeSet<IpAddr> = serving.flat_map(|router| router.addresses.iter().copied()).collect();
        let queue: EventQueue = self.event_queue.clone();
        let searches = !vips.is_empty()
            && spawn("lull", move || {
                let _no_reason_to_wait = await_lull(&vips);
                queue.tell(Fact::Lull);
            })
            .is_ok();
        self.stops_at = Some(if searches { now.after(lull::AT_MOST) } else { now });
    }

    /// Resigns if that time has come, and returns whether it has.
    pub(super) fn stop_if_due(&mut self, now: Time) -> bool {
        if self.stops_at.is_none_or(|at| at > now) {
            return false;
        }
        for at in 0..self.routers.len() {
            self.routers[at].handle(Event::Stop, now);
            self.perform(at);
        }
        true
    }
}

#[expect(clippy::disallowed_methods, reason = "a driver: it looks by the clock")]
fn await_lull(vips: &BTreeSet<IpAddr>) -> Result<(), NetlinkError> {
    let (mut diag, mut lull, start) = (Diag::open()?, Lull::default(), Instant::now());
    loop {
        let began = Instant::now();
        let mut connections = diag.traffic(None)?;
        connections.retain(|(client, _)| vips.contains(&client.vip));
        if lull.has_come(&connections, start.elapsed()) {
            return Ok(());
        }
        // This thread runs in real time, and leaves at least half of its processor to the server.
        std::thread::sleep(began.elapsed().max(LOOK_EVERY));
    }
}
