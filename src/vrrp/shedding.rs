//! Resets the clients of a failing API server that reach it at the host's own address, as pods do.
//!
//! A server without its etcd still answers HTTP/2 pings, so its watches go stale without an error. The `kubernetes`
//! Service lists it for up to 25 s more, and sends some of the clients back; the resets therefore go on.

use super::client_list::Client;
use super::time::Time;
use std::time::Duration;

/// The pause between two rounds of resets.
const EVERY: Duration = Duration::from_millis(100);
/// Clients on this host are reset in one of so many rounds. kubelet is among them, and knows no other server.
const OWN_HOST_EVERY: u32 = 20;

/// The rounds of resets at one port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shedding {
    /// The server's port.
    pub port: u16,
    /// The time of the next round.
    pub next: Time,
    rounds: u32,
}

impl Shedding {
    /// Returns rounds whose first is due at once.
    pub fn new(port: u16) -> Self {
        Self { port, next: Time::default(), rounds: 0 }
    }

    /// Begins a round if one is due, and returns the test for the clients that it resets. Loopback is spared: the probe
    /// and the server itself use it.
    pub fn due(&mut self, now: Time) -> Option<impl Fn(&Client) -> bool + use<>> {
        if now < self.next {
            return None;
        }
        let has_own_host = self.rounds.is_multiple_of(OWN_HOST_EVERY);
        (self.next, self.rounds) = (now.after(EVERY), self.rounds.wrapping_add(1));
        Some(move |client: &Client| !client.address.is_loopback() && (has_own_host || client.address != client.vip))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_hosts_are_reset_in_each_round_this_host_seldom_and_loopback_never() {
        let (mut shedding, mut resets) = (Shedding::new(6443), [0; 3]);
        for ms in (0..4000).step_by(50) {
            let Some(is_reset) = shedding.due(Time::from_nanos(ms * 1_000_000)) else { continue };
            for (count, from) in resets.iter_mut().zip(["10.0.0.9", "10.0.0.1", "127.0.0.1"]) {
                let client =
                    Client { vip: [10, 0, 0, 1].into(), service: 6443, address: from.parse().unwrap(), port: 1 };
                *count += u32::from(is_reset(&client));
            }
        }
        assert_eq!(resets, [40, 2, 0]);
    }
}
