//! Asks this master's etcd member, at its metrics port, whether it has a quorum or at least a leader.

use super::Attempt;
use super::probe::attempt;
use crate::config::Target;
use crate::machine::Etcd;
use crate::time::Time;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The time for one answer.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// Bytes of metrics that are searched; etcd has about 200 KiB.
const MOST_BYTES: u64 = 4 << 20;
/// Paths that make a quorum read. Older versions lack the first, and the second also fails during an alarm.
const READS: [&str; 2] = ["/readyz/linearizable_read", "/health?exclude=NOSPACE"];

/// Returns the member's state, which was `before` at the last question.
pub(super) fn ask(member: SocketAddr, before: Etcd, clock: impl Fn() -> Time) -> Etcd {
    let began = clock();
    // Without a leader, each read would only wait and leave a warning in etcd's log.
    if matches!(before, Etcd::NoLeader { .. }) && has_leader(member) == Some(false) {
        return before;
    }
    if reads(member) {
        let since = if let Etcd::Quorum { since, .. } = before { since } else { clock() };
        return Etcd::Quorum { since, last: began };
    }
    // The metrics cost etcd far more than a read, so they come second.
    match has_leader(member) {
        Some(true) if matches!(before, Etcd::Slow { .. }) => before,
        Some(true) => Etcd::Slow { since: clock() },
        Some(false) => Etcd::NoLeader { since: clock() },
        None => Etcd::Unknown,
    }
}

fn reads(member: SocketAddr) -> bool {
    let read = |path: &&str| attempt(&Target::Http(format!("http://{member}{path}")), &[], ANSWER_WITHIN);
    READS.iter().map(read).find(|attempt| !matches!(attempt, Attempt::Failed(_))) == Some(Attempt::Passed)
}

fn has_leader(member: SocketAddr) -> Option<bool> {
    let mut stream = TcpStream::connect_timeout(&member, ANSWER_WITHIN).ok()?;
    stream.set_read_timeout(Some(ANSWER_WITHIN)).ok()?;
    // HTTP/1.0 has no chunks, which could split the line.
    stream.write_all(format!("GET /metrics HTTP/1.0\r\nHost: {member}\r\n\r\n").as_bytes()).ok()?;
    let mut lines = BufReader::new(stream.take(MOST_BYTES)).lines().map_while(Result::ok);
    lines.find_map(|line| Some(line.strip_prefix("etcd_server_has_leader ")? != "0"))
}
