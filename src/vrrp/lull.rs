//! Chooses the moment of a planned hand-over: just after an answer, when no request is in flight.
//!
//! The hand-over resets all connections, and client-go does not repeat a write after a reset. The traffic is encrypted,
//! so requests are known only by the kernel's byte counts: a connection is busy from the bytes that arrive to the end
//! of the bytes that the server then writes. A watch is never busy.

use crate::client_list::Client;
use crate::inet_diag::Traffic;
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest wait. In its second half, a moment is good enough that is as quiet as any before.
pub const AT_MOST: Duration = Duration::from_millis(500);
/// Without any request, this is long enough to know that no answer is about to end.
const IDLE: Duration = Duration::from_millis(100);
/// An answer has ended when the server has written nothing for this long.
const ANSWER_ENDED: Duration = Duration::from_millis(5);
/// The size of an HTTP/2 window update in TLS 1.3, which gets no answer.
const WINDOW_UPDATE: u64 = 35;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    Waiting,
    /// With the time of the last write.
    Answering(Duration),
}

/// The search for that moment.
#[derive(Debug, Default)]
pub struct Lull {
    known: BTreeMap<Client, (Traffic, Phase)>,
    /// The fewest busy connections so far.
    fewest: Option<usize>,
}

impl Lull {
    /// Takes the `connections` at the VIP at the time `now` of the search, and returns whether this is the moment.
    pub fn has_come(&mut self, connections: &[(Client, Traffic)], now: Duration) -> bool {
        let (before, mut has_answered) = (std::mem::take(&mut self.known), false);
        // A client on this host has the VIP at both ends. The server's end has the lower port.
        for (client, traffic) in connections.iter().filter(|(it, _)| it.address != it.vip || it.service < it.port) {
            let known = before.get(client);
            let phase = phase(known, traffic, now);
            has_answered |= phase == Phase::Idle && known.is_some_and(|(_, was)| *was != Phase::Idle);
            self.known.insert(*client, (*traffic, phase));
        }
        let busy = self.known.values().filter(|(_, phase)| *phase != Phase::Idle).count();
        let tolerated = if now < AT_MOST / 2 { 0 } else { self.fewest.unwrap_or(0) };
        self.fewest = Some(self.fewest.map_or(busy, |fewest| fewest.min(busy)));
        self.known.is_empty() || now >= AT_MOST || (busy <= tolerated && (has_answered || (busy == 0 && now >= IDLE)))
    }
}

fn phase(known: Option<&(Traffic, Phase)>, traffic: &Traffic, now: Duration) -> Phase {
    let is_unanswered = traffic.has_unread || traffic.received_ago < traffic.sent_ago.min(AT_MOST);
    let Some((before, phase)) = known else { return if is_unanswered { Phase::Waiting } else { Phase::Idle } };
    let is_asked = traffic.received.saturating_sub(before.received) > WINDOW_UPDATE;
    let writes = traffic.written != before.written;
    match *phase {
        _ if is_asked && (!writes || is_unanswered) => Phase::Waiting,
        // The kernel's timers are too coarse to order the two, so the write may belong to the earlier request.
        Phase::Waiting | Phase::Answering(_) if is_asked => Phase::Waiting,
        Phase::Idle if !is_asked => Phase::Idle,
        Phase::Waiting if !writes => Phase::Waiting,
        Phase::Answering(last) if !writes && !traffic.has_unsent && now >= last + ANSWER_ENDED => Phase::Idle,
        Phase::Answering(last) if !writes && !traffic.has_unsent => Phase::Answering(last),
        _ => Phase::Answering(now),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the chosen millisecond. Each connection is a text with a character for each millisecond, which repeats:
    /// `?` a request arrives, `w` a window update arrives, `!` the server writes, `*` it writes and a request arrives.
    fn moment(connections: &[&str]) -> u64 {
        let mut lull = Lull::default();
        let at = |ms: u64| {
            let connection = |(port, text): (u16, &&str)| {
                let events: Vec<char> = text.chars().cycle().take(usize::try_from(ms).unwrap() + 1).collect();
                let is = |event: char, kind| event == kind || (event == '*' && kind != 'w');
                let count = |kind| events.iter().filter(|event| is(**event, kind)).count() as u64;
                let ago = |kind| events.iter().rev().position(|event| is(*event, kind)).map_or(9000, |ms| ms as u64);
                let traffic = Traffic {
                    received: count('?') * 100 + count('w') * WINDOW_UPDATE,
                    written: count('!'),
                    received_ago: Duration::from_millis(ago('?').min(ago('w'))),
                    sent_ago: Duration::from_millis(ago('!')),
                    ..Traffic::default()
                };
                (Client { vip: [10, 0, 0, 1].into(), service: 6443, address: [10, 0, 0, 2].into(), port }, traffic)
            };
            (1..).zip(connections).map(connection).collect::<Vec<_>>()
        };
        (0..).find(|ms| lull.has_come(&at(*ms), Duration::from_millis(*ms))).unwrap()
    }

    #[test]
    fn the_moment_is_just_after_an_answer_when_no_other_request_is_in_flight() {
        let long = |text: &str| format!("{text:.<1000}");
        assert_eq!(moment(&[]), 0);
        assert_eq!(moment(&["."]), 100, "idle connections");
        assert_eq!(moment(&["..?...!.!..........."]), 13, "an answer in two parts");
        assert_eq!(moment(&["?.......!..........."]), 13, "a request from before the search");
        assert_eq!(moment(&["..?...!.............", "!.w."]), 11, "a watch does not count");
        assert_eq!(moment(&[&long("..?...!"), &long(".....?..............!")]), 25, "the later of two answers");
        assert_eq!(moment(&[&long("..?...*.............!")]), 25, "a request that arrives with an answer");
        assert_eq!(moment(&[&long("..?..!*.............!")]), 25, "or with its second part");
    }

    #[test]
    fn a_request_without_an_answer_or_steady_traffic_ends_the_search_within_its_bound() {
        assert_eq!(moment(&[&format!("{:.<1000}", "?"), "..?...!............."]), 251);
        assert_eq!(moment(&["?.!"]), 500);
    }
}
