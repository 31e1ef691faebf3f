//! A planned stop: a healthy Active goes on serving until the [`Lull`] has come.

use super::{Loop, REST};
use crate::config::Fence;
use crate::driver::spawn;
use crate::fact::{EventQueue, Fact};
use crate::inet_diag::Diag;
use crate::lease::Claim;
use crate::lull::{self, Lull};
use crate::machine::{self, Event, State};
use crate::netlink::NetlinkError;
use crate::socket;
use crate::time::Time;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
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
        self.end_leases(now);
        for at in 0..self.routers.len() {
            self.routers[at].handle(Event::Stop, now);
            self.perform(at);
        }
        true
    }

    /// Ends the leases and waits for that, because a successor answers within a millisecond of the resignation. If the
    /// lease's thread is held up, as behind kube-proxy's nftables transaction, the wait ends when the leases run out.
    fn end_leases(&self, now: Time) {
        let holders = || self.routers.iter().filter(|router| router.machine.state() == State::Active);
        let longest = holders().map(|router| machine::lease(router.config.advert_interval_cs)).max();
        let Some(lease) = longest.filter(|_| self.fence == Fence::Lease) else { return };
        let addresses = holders().flat_map(|router| router.addresses.iter().copied()).collect();
        let ended = Arc::<AtomicBool>::default();
        self.claim(Claim::Drop { addresses, ended: Arc::clone(&ended) });
        while !ended.load(Ordering::Acquire) && socket::now().is_ok_and(|later| later.since(now) < lease) {
            std::thread::sleep(REST);
        }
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
