//! Limits new connections to the API server just after a takeover with many clients (spec/decisions/011).
//!
//! A client-go process that loses its connection dials once for each watch, finishes every TLS handshake, and keeps one
//! connection. The new holder admits each host's first connection, and refuses further ones beyond a budget. A refused
//! informer tries again after a second or two, over the connection that its process has by then, and does not relist.
//!
//! The rules are always loaded with the fence. A frame of [`super::renewal`] turns them on, and a timeout off.

use super::fence::{Chain, Fate, Field, Hook, Rule, Set, Test};
use super::renewal::{self, Order};
use super::socket::FrameSocket;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

/// Each host may connect this often, whatever the budget. It is below the shortest back-off of an informer, 800 ms.
const HOST_EVERY_MS: u32 = 500;
/// The further connections that pass each second, for each processor. A slow one spends about 5 ms on each.
const PER_SECOND: u32 = 10;

/// Turns the limit on for these VIPs, through a socket on the loopback link.
///
/// # Errors
/// When the frames cannot be sent.
pub fn start(socket: &FrameSocket, vips: &[IpAddr]) -> io::Result<()> {
    socket.mark(Order::Limit.mark())?;
    vips.iter().copied().flat_map(renewal::frames).try_for_each(|frame| socket.send(&frame))
}

/// Returns the chains that limit connections to these VIPs and ports.
pub fn chains(servers: &BTreeSet<(IpAddr, u16)>, processors: u32) -> Vec<Chain> {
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
            start.push(Rule { tests: vec![Test::Obey(Order::Limit, to)], fate: Fate::Drop });
            admit.push(accept([&dial[..], &[Test::FirstWithin(from, HOST_EVERY_MS)]].concat()));
            admit.push(Rule { tests: [&dial[..], &[over]].concat(), fate: Fate::Refuse });
        }
    }
    vec![
        Chain { name: "takeover".to_owned(), hook: Hook::Prerouting, rules: start },
        Chain { name: "admit".to_owned(), hook: Hook::Input, rules: admit },
    ]
}
