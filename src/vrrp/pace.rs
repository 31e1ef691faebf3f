//! The order and the rate at which a new holder makes the API server's clients reconnect (spec/decisions/011).
//!
//! A client that sends something need not wait for its turn: the new holder's kernel resets it.

use super::client_list::Client;
use super::inet_diag::Traffic;
use nix::unistd::{SysconfVar, sysconf};
use std::cmp::Reverse;
use std::time::Duration;

/// The longest time for which a takeover holds clients back. A leader tries to renew its lease every 2 s and gives up
/// after 10 s, so at least one of its attempts comes later.
pub const WINDOW_MS: u32 = 7000;
/// The time for which a former holder with many clients delays its resets. The busiest clients, which its successor
/// resets first, can reconnect before the others use up the limit on new connections.
pub const HEAD_START: Duration = Duration::from_millis(300);
/// The clients that reconnect at once, for each processor.
const AT_ONCE: usize = 16;
/// The clients that follow in each step, for each processor. A slow one serves about that many small kubelets.
const PER_STEP: usize = 2;
/// The time between two steps.
const STEP_MS: u32 = 100;
/// The most steps. They end a second before the window, so that a full limit on new connections covers the last.
const STEPS: u32 = (WINDOW_MS - 1000) / STEP_MS;

/// The pace for a host. It assumes that the masters are alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The number of the host's processors.
    pub processors: u16,
}

impl Pace {
    /// Returns the pace for this host.
    pub fn here() -> Self {
        let count = sysconf(SysconfVar::_NPROCESSORS_ONLN).ok().flatten();
        Self { processors: count.and_then(|count| count.try_into().ok()).unwrap_or(1).max(1) }
    }

    /// Returns the pace for this host, if so many `clients` need one.
    pub fn needed_for(clients: usize) -> Option<Self> {
        Some(Self::here()).filter(|pace| clients > pace.at_once())
    }

    /// Returns the number of clients that reconnect at once.
    pub fn at_once(self) -> usize {
        AT_ONCE * usize::from(self.processors)
    }

    /// Returns how long the client of this rank waits, out of `count`.
    pub fn delay(self, rank: usize, count: usize) -> Duration {
        let Some(behind) = rank.checked_sub(self.at_once()) else { return Duration::ZERO };
        let latest = behind * STEPS as usize / count.saturating_sub(self.at_once()).max(1);
        let step = latest.min(behind / (PER_STEP * usize::from(self.processors))) + 1;
        Duration::from_millis(u64::from(STEP_MS) * step as u64)
    }

    /// Returns the clients by rank. First come those that wait for an answer, and a few that have sent the most, such
    /// as controllers. The rest follow longest idle first, which reaches a kubelet before its next periodic request.
    pub fn rank(self, mut clients: Vec<(Client, Traffic)>) -> Vec<Client> {
        clients.sort_by_key(|(_, traffic)| Reverse((awaits_answer(traffic), traffic.received)));
        let active = clients.partition_point(|(_, traffic)| awaits_answer(traffic)) + self.at_once() / 2;
        if let Some(idle) = clients.get_mut(active..) {
            idle.sort_by_key(|(_, traffic)| Reverse(traffic.received_ago));
        }
        clients.into_iter().map(|(client, _)| client).collect()
    }
}

/// Returns whether the server has written nothing since the client's last bytes.
fn awaits_answer(traffic: &Traffic) -> bool {
    traffic.has_unread || traffic.received_ago < traffic.sent_ago
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_clients_do_not_wait_and_none_waits_beyond_the_window() {
        for (processors, count, last_ms) in
            [(2, 32, 0), (2, 33, 100), (2, 232, 5000), (32, 500, 0), (32, 1152, 1000), (1, 16_384, 6000)]
        {
            let pace = Pace { processors };
            assert_eq!(pace.delay(0, count), Duration::ZERO);
            assert_eq!(pace.delay(count - 1, count).as_millis(), last_ms, "{count} clients, {processors} processors");
        }
    }

    #[test]
    fn waiting_and_busy_clients_come_first_and_then_the_longest_idle() {
        let client = |port, received, received_s, sent_s| {
            let [received_ago, sent_ago] = [received_s, sent_s].map(Duration::from_secs);
            let client = Client { vip: [10, 0, 0, 1].into(), service: 6443, address: [10, 0, 0, 2].into(), port };
            (client, Traffic { received, received_ago, sent_ago, ..Traffic::default() })
        };
        let mut clients = vec![client(11, 200, 3, 3), client(10, 100, 9, 0), client(1, 10, 1, 5)];
        clients.extend((2..10).map(|port| client(port, 9000, 1, 1)));
        let ports: Vec<_> = Pace { processors: 1 }.rank(clients).iter().map(|client| client.port).collect();
        assert_eq!(ports, (1..=11).collect::<Vec<_>>());
    }
}
