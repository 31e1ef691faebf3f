//! Decides whether a master may stop its API server, from the state of the servers that could take its clients.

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

/// The decision.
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
