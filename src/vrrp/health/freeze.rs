//! Tells a frozen server from a slow one, while a probe's answer is late.
//!
//! A server that runs answers a second connection, or sends something to one of its other clients. Only a server that
//! does neither is frozen. On a saturated host, it may be waiting for a processor or a page, and gets more time.

use crate::inet_diag::Traffic;
use std::time::Duration;

/// The least silence that counts as a freeze on a host without spare processor time.
const STARVED_SILENCE: Duration = Duration::from_millis(1500);

/// The facts about a server whose answer is late.
#[derive(Debug, Clone, Copy)]
pub struct Evidence<'a> {
    /// The time since the attempt began or last got a byte, on either of its connections.
    pub waited: Duration,
    /// True when a second connection has had its time and got no answer.
    pub ignores_second: bool,
    /// True when the host is known to have had spare processor time since the last look.
    pub could_run: bool,
    /// The time since a look at its connections last showed more written bytes than the look before.
    pub wrote_ago: Option<Duration>,
    /// The server's connections; empty if the kernel does not show them.
    pub connections: &'a [Traffic],
}

/// The conclusion from that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The server has just sent something.
    Runs,
    /// It is silent, but the host may not have let it run.
    Starved,
    /// It is too early to tell.
    Unknown,
    /// It does not run.
    Frozen,
}

/// Returns the time after which an answer is late, for a server that may be `silent` so long.
pub fn late_after(silent: Duration) -> Duration {
    silent / 3
}

/// Returns whether a server whose accept queue is full is frozen. An overloaded one still writes to its clients.
pub fn is_frozen_behind_queue(connections: &[Traffic], silent: Duration) -> bool {
    let served = connections.iter().filter(|it| it.written > 0 && !it.has_unsent);
    served.map(|it| it.sent_ago).all(|ago| ago >= silent.max(STARVED_SILENCE))
}

/// Judges a server that may be `silent` so long.
pub fn judge(evidence: &Evidence<'_>, silent: Duration) -> Verdict {
    let served = || evidence.connections.iter().filter(|it| it.written > 0);
    // The kernel goes on sending a frozen server's backlog.
    let sent_ago = served().filter(|it| !it.has_unsent).map(|it| it.sent_ago).chain(evidence.wrote_ago).min();
    if sent_ago.is_some_and(|ago| ago < late_after(silent).min(evidence.waited)) {
        return Verdict::Runs;
    }
    // An idle server is silent too, so the time before the attempt counts only if clients are waiting.
    let silence = match sent_ago {
        Some(ago) if served().any(|it| it.has_unread) => ago,
        _ => sent_ago.unwrap_or(Duration::MAX).min(evidence.waited),
    };
    if !evidence.ignores_second || silence < silent {
        return Verdict::Unknown;
    }
    if evidence.could_run || silence >= STARVED_SILENCE { Verdict::Frozen } else { Verdict::Starved }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SILENT: Evidence<'_> =
        Evidence { waited: Duration::ZERO, ignores_second: true, could_run: true, wrote_ago: None, connections: &[] };

    #[test]
    fn a_server_on_a_saturated_host_may_be_silent_for_longer() {
        let after = |waited| Evidence { waited: Duration::from_millis(waited), could_run: false, ..SILENT };
        assert_eq!(
            [200, 300, 1400, 1500].map(|waited| judge(&after(waited), Duration::from_millis(300))),
            [Verdict::Unknown, Verdict::Starved, Verdict::Starved, Verdict::Frozen]
        );
    }

    #[test]
    fn a_server_is_frozen_only_if_it_ignores_a_second_connection_and_sends_nothing() {
        let ms = Duration::from_millis;
        let idle = |ago| Traffic { written: 1, sent_ago: ms(ago), ..Traffic::default() };
        let asked = |ago| Traffic { has_unread: true, ..idle(ago) };
        let unaccepted = Traffic { written: 0, ..asked(0) };
        let backlog = Traffic { has_unsent: true, ..idle(0) };
        for (waited, ignores_second, connections, expected) in [
            (200, true, vec![asked(300)], Verdict::Frozen),
            (200, true, vec![asked(250)], Verdict::Unknown),
            (200, false, vec![asked(900)], Verdict::Unknown),
            (900, true, vec![asked(900), idle(50)], Verdict::Runs),
            (900, true, vec![asked(900), idle(200)], Verdict::Unknown),
            (200, true, vec![idle(9000), unaccepted], Verdict::Unknown),
            (300, true, vec![idle(9000), unaccepted, backlog], Verdict::Frozen),
            (200, true, vec![], Verdict::Unknown),
            (300, true, vec![], Verdict::Frozen),
        ] {
            let evidence = Evidence { waited: ms(waited), ignores_second, connections: &connections, ..SILENT };
            assert_eq!(judge(&evidence, ms(300)), expected, "{evidence:?}");
        }
        let connections = &[asked(900), backlog];
        let busy = |ago| Evidence { waited: ms(900), wrote_ago: Some(ms(ago)), connections, ..SILENT };
        assert_eq!(
            [0, 200, 300].map(|ago| judge(&busy(ago), ms(300))),
            [Verdict::Runs, Verdict::Unknown, Verdict::Frozen]
        );
    }
}
