//! The kernel's byte counts and timers of one TCP connection.

use std::time::Duration;

/// The size of `inet_diag_msg`, which the attributes follow.
const HEADER: usize = 72;
/// INET_DIAG_INFO, the attribute that holds `tcp_info` (linux/tcp.h).
pub(super) const INFO: u8 = 2;

/// The traffic of a connection, as the program on this host has it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes that have arrived.
    pub received: u64,
    /// Bytes that the program has written.
    pub written: u64,
    /// True when the program has not read all that arrived.
    pub has_unread: bool,
    /// True when the kernel still has to send or repeat written bytes.
    pub has_unsent: bool,
    /// The time since data arrived, as coarse as the kernel's tick.
    pub received_ago: Duration,
    /// The time since data was sent, as coarse.
    pub sent_ago: Duration,
}

impl Traffic {
    /// Reads an answer of inet_diag; none if it has no `tcp_info`.
    pub(super) fn read(message: &[u8]) -> Option<Self> {
        let info = attribute(message.get(HEADER..)?, INFO.into())?;
        let short = |bytes, at| field(bytes, at).map(u32::from_ne_bytes);
        let long = |at| field(info, at).map(u64::from_ne_bytes);
        let ago = |at| short(info, at).map(|ms| Duration::from_millis(ms.into()));
        let (read_queue, write_queue) = (short(message, 56)?, short(message, 60)?);
        let (retransmits, not_sent, acknowledged) = (*info.get(2)?, short(info, 144)?, long(120)?);
        Some(Self {
            received: long(128)?,
            written: acknowledged.saturating_add(write_queue.into()),
            has_unread: read_queue > 0,
            has_unsent: not_sent > 0 || retransmits > 0,
            received_ago: ago(52)?,
            sent_ago: ago(44)?,
        })
    }
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

fn attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes(field(attributes, 2)?) == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}
