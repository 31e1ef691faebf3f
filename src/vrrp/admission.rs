//! Limits new connections to the API server just after a takeover with many clients (spec/decisions/011).
//!
//! A client-go process that loses its connection dials once for each watch, finishes every TLS handshake, and keeps one
//! connection. The new holder admits each host's first connection, and refuses further ones beyond a budget. A refused
//! informer tries again after a second or two, over the connection that its process has by then, and does not relist.
//!
//! The rules are always loaded with the fence. A frame of [`super::renewal`] turns them on, and a timeout off.

use super::fence::{Chain, Fate, Field, Hook, Rule, Set, Test};
use super::pace::WINDOW_MS;
use super::renewal::{self, Order};
use super::socket::FrameSocket;
use super::time::Interval;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

/// Each host may connect this often, whatever the budget. It is below the shortest back-off of an informer, 800 ms.
const HOST_EVERY_MS: u32 = 500;
/// The further connections that pass each second, for each processor. A slow one spends about 5 ms on each.
const PER_SECOND: u32 = 10;
/// The time for a takeover that the full window leaves.
const SPARE_MS: u32 = 300;

/// Returns how long the limit lasts. After a power cut, leaders have already spent three intervals of their deadline.
pub fn window_ms(interval: Interval) -> u32 {
    let spent_ms = u32::try_from(interval.span().as_millis() * 3).unwrap_or(u32::MAX);
    (WINDOW_MS + SPARE_MS).saturating_sub(spent_ms).clamp(HOST_EVERY_MS, WINDOW_MS)
}

/// Turns the limit on for these VIPs, through a socket on the loopback link.
///
/// # Errors
/// When the frames cannot be sent.
pub fn start(socket: &FrameSocket, vips: &[IpAddr]) -> io::Result<()> {
    socket.mark(renewal::LIMIT_MARK)?;
    vips.iter().copied().flat_map(renewal::frames).try_for_each(|frame| socket.send(&frame))
}

/// Returns the chains that limit connections to these VIPs and ports.
pub fn chains(servers: &BTreeSet<(IpAddr, u16)>, processors: u32, window_ms: u32) -> Vec<Chain> {
    if servers.is_empty() {
        return Vec::new();
    }
    let accept = |tests| Rule { tests, fate: Fate::Accept };
    let (mut start, mut admit) = (vec![accept(vec![Test::NotFromLoopback])], vec![accept(vec![Test::FromLoopback])]);
    for (from, to) in [(Field::Ip4From, Field::Ip4To), (Field::Ip6From, Field::Ip6To)] {
        let ports: BTreeSet<u16> = servers.iter().filter(|(vip, _)| to.keys().has(vip)).map(|it| it.1).collect();
        for port in ports {
            let dial = [Test::In(to, Set::Taken), Test::ToPort(port), Test::Syn];
            let over = Test::Over(PER_SECOND * processors);
            start.push(Rule { tests: vec![Test::Obey(Order::Limit(window_ms), to)], fate: Fate::Drop });
            admit.push(accept([&dial[..], &[Test::FirstWithin(from, HOST_EVERY_MS)]].concat()));
            admit.push(Rule { tests: [&dial[..], &[over]].concat(), fate: Fate::Refuse });
        }
    }
    vec![
        Chain { name: "takeover".to_owned(), hook: Hook::Prerouting, rules: start },
        Chain { name: "admit".to_owned(), hook: Hook::Input, rules: admit },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_takeover_shortens_the_limit() {
        for (centiseconds, expected_ms) in [(1, 7000), (10, 7000), (100, 4300), (400, 500)] {
            assert_eq!(window_ms(centiseconds.try_into().unwrap()), expected_ms);
        }
    }
}
