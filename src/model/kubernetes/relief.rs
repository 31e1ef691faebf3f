//! Decides whether an API server can take clients, and whether a master may stop its own.
//!
//! The rules differ on purpose. Before it stops its server, a master asks the others live ([`Server`]). Status and the
//! workstation only have what masters have [`Reported`].

/// The state of one API server, as another process sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Server {
    /// It passes `/readyz`, with a certificate that has not expired.
    Ready,
    /// It accepts a connection, and does not answer in time.
    Slow,
    /// Its port is closed, or it fails `/readyz`.
    Unready,
    /// Its host does not answer.
    Unreachable,
}

/// The state of a server in a status document. An unknown fact is false.
#[derive(Debug, Clone, Copy)]
pub struct Reported {
    /// Its VRRP daemon is Active or Backup.
    pub can_hold_vip: bool,
    pub passes_probes: bool,
}

impl Reported {
    /// Returns whether it can take the API's clients. The workstation refuses to remove the last such server.
    pub fn can_serve(self) -> bool {
        self.can_hold_vip && self.passes_probes
    }

    /// Returns whether status counts it as a reserve. That also needs its etcd member to be a healthy voter.
    pub fn is_fit(self, is_healthy_voter: bool) -> bool {
        self.can_serve() && is_healthy_voter
    }
}

/// The reason for stopping the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// A restart that can wait.
    Planned,
    /// A restart that is worth an outage, as shortly before certificates expire.
    Urgent,
    /// Its etcd member is about to pause. Even a slow peer is then better for clients.
    BeforeMember,
}

/// The next step for the API server and the VIP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandoverDecision {
    /// Another master takes the clients first.
    HandOver,
    /// The server restarts, and this master keeps the VIP.
    InPlace,
    /// The server keeps running.
    Keep,
}

/// Decides for the server in state `own`. The only working server is not restarted; a broken one may be.
pub fn decide(stop: Stop, own: Server, peers: &[Server]) -> HandoverDecision {
    match stop {
        _ if peers.contains(&Server::Ready) => HandoverDecision::HandOver,
        Stop::BeforeMember if peers.contains(&Server::Slow) => HandoverDecision::HandOver,
        Stop::Planned if matches!(own, Server::Unready | Server::Unreachable) => HandoverDecision::InPlace,
        Stop::Urgent => HandoverDecision::InPlace,
        Stop::Planned | Stop::BeforeMember => HandoverDecision::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::HandoverDecision::{HandOver, InPlace, Keep};
    use super::Server::{Ready, Slow, Unreachable, Unready};
    use super::*;

    #[test]
    fn a_server_with_a_broken_member_can_serve_but_is_no_reserve() {
        for (can_hold_vip, passes_probes, is_healthy_voter, expected) in [
            (true, true, true, (true, true)),
            (true, true, false, (true, false)),
            (true, false, true, (false, false)),
            (false, true, true, (false, false)),
        ] {
            let server = Reported { can_hold_vip, passes_probes };
            assert_eq!((server.can_serve(), server.is_fit(is_healthy_voter)), expected, "{server:?}");
        }
    }

    #[test]
    fn a_dead_peer_is_no_relief_and_a_slow_one_only_before_the_member_pauses() {
        for (own, peers, expected) in [
            (Ready, [Unreachable, Ready], [HandOver; 3]),
            (Ready, [Unreachable, Unready], [Keep, InPlace, Keep]),
            (Ready, [Unreachable, Slow], [Keep, InPlace, HandOver]),
            (Slow, [Slow, Slow], [Keep, InPlace, HandOver]),
            (Unready, [Unready, Unready], [InPlace, InPlace, Keep]),
        ] {
            let decided = [Stop::Planned, Stop::Urgent, Stop::BeforeMember].map(|stop| decide(stop, own, &peers));
            assert_eq!(decided, expected, "{own:?} beside {peers:?}");
        }
    }
}
