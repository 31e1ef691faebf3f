//! nftables over netlink: transactions, and reading back what is there. What the rules are stands in [`super::fence`].

mod dumped;
mod encode;
mod look;

pub use look::{Seen, expected};

use super::fence::{Family, Keys, Set, TABLE, Table};
use super::netlink::{NetlinkError, messages, open, serialise};
use dumped::Dumped;
use encode::Message;
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_netfilter::nftables::NfTablesMessage;
use netlink_packet_netfilter::none::ControlMessage;
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily};
use netlink_sys::{Socket, protocols::NETLINK_NETFILTER};
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

/// NFNL_SUBSYS_NFTABLES (linux/netfilter/nfnetlink.h): which subsystem a batch is for.
const SUBSYSTEM_NFTABLES: u16 = 10;
/// All answers to one transaction, or a piece of a dump.
const PIECE: usize = 64 * 1024;
/// The most repeats of a dump that another program's transaction has interrupted.
const REREADS: u8 = 3;

/// Addresses that are held, and for how long from now.
pub type Spans = BTreeMap<IpAddr, Duration>;

/// A socket to the kernel's nftables.
#[derive(Debug)]
pub struct Nft {
    socket: Socket,
    sequence: u32,
}

impl Nft {
    /// Opens it.
    ///
    /// # Errors
    /// When the kernel has none.
    pub fn open() -> Result<Self, NetlinkError> {
        Ok(Self { socket: open(NETLINK_NETFILTER, 0).map_err(NetlinkError::Open)?, sequence: 0 })
    }

    /// Puts `tables` in the place of whatever is there under their name, with `held` in their sets: in one step, so
    /// that no packet meets half of them.
    ///
    /// # Errors
    /// When the kernel refuses; what was there before is there still.
    pub fn replace(&mut self, tables: &[Table], held: &Spans) -> Result<(), NetlinkError> {
        let mut batch = Vec::new();
        for table in tables {
            batch.extend(encode::replace(table));
            batch.extend(encode::add(table.family, Set::Held, held.iter().map(|(key, span)| (*key, Some(*span)))));
        }
        self.transaction("load the rules", batch)
    }

    /// Takes our tables of that name away; one that is not there is as wanted.
    ///
    /// # Errors
    /// When the kernel refuses.
    pub fn remove(&mut self, name: &str, families: &[Family]) -> Result<(), NetlinkError> {
        let batch = families.iter().flat_map(|family| encode::remove(name, *family)).collect();
        self.transaction("remove the rules", batch)
    }

    /// Holds each address for its span, whatever was held before.
    ///
    /// Adds, deletes and adds again: kernels before 6.12 do not change the timeout of an element that exists, deleting
    /// one that has expired would fail the whole transaction, and so it works on all of them in one round trip.
    ///
    /// # Errors
    /// When a table is gone.
    pub fn hold(&mut self, families: &[Family], held: &Spans) -> Result<(), NetlinkError> {
        let mut batch = Vec::new();
        for family in families {
            let elements = || held.iter().map(|(key, span)| (*key, Some(*span)));
            batch.extend(encode::add(*family, Set::Held, elements()));
            batch.extend(encode::delete(*family, Set::Held, held.keys().copied()));
            batch.extend(encode::add(*family, Set::Held, elements()));
        }
        self.transaction("extend the lease of the VIP", batch)
    }

    /// Holds addresses no longer, at once.
    ///
    /// # Errors
    /// When a table is gone.
    pub fn release(&mut self, families: &[Family], addresses: &[IpAddr]) -> Result<(), NetlinkError> {
        let mut batch = Vec::new();
        for family in families {
            let elements = addresses.iter().map(|address| (*address, Some(Duration::from_secs(1))));
            batch.extend(encode::add(*family, Set::Held, elements));
            batch.extend(encode::delete(*family, Set::Held, addresses.iter().copied()));
        }
        self.transaction("end the lease of the VIP", batch)
    }

    /// Returns what is there under one of our names.
    ///
    /// # Errors
    /// When the kernel does not answer, or changed the rules while it did.
    pub fn look(&mut self, name: &'static str, families: &[Family]) -> Result<Seen, NetlinkError> {
        let mut seen = Seen::of(name);
        for question in families.iter().flat_map(|family| encode::questions(name, *family)) {
            self.read(&question)?.into_iter().for_each(|message| seen.take(question.family, message));
        }
        for (family, chain) in seen.chains_in_use() {
            self.read(&encode::get_chain(name, family, chain))?.into_iter().for_each(|found| seen.take(family, found));
        }
        Ok(seen)
    }

    /// Returns the keys that a table holds, and the time that each has left.
    ///
    /// # Errors
    /// When the table is gone.
    pub fn held(&mut self, family: Family, keys: Keys) -> Result<Spans, NetlinkError> {
        self.dump(&encode::get_elements(TABLE, family, Set::Held.name(keys)), REREADS).map(look::time_left)
    }

    /// Returns the answer, which is empty if the table, chain or set does not exist.
    fn read(&mut self, question: &Message) -> Result<Vec<NfTablesMessage>, NetlinkError> {
        self.dump(question, REREADS).or_else(|error| if error.is(libc::ENOENT) { Ok(Vec::new()) } else { Err(error) })
    }

    /// Sends all of it or nothing.
    fn transaction(&mut self, attempt: &'static str, changes: Vec<Message>) -> Result<(), NetlinkError> {
        if changes.is_empty() {
            return Ok(());
        }
        let begin = self.sequence.wrapping_add(1);
        let mut batch = self.control(ControlMessage::BatchBegin);
        let mut last = begin;
        let count = changes.len();
        for (at, Message { family, message, flags }) in changes.into_iter().enumerate() {
            last = self.next();
            let acknowledge = if at + 1 == count { NLM_F_ACK } else { 0 };
            batch.extend(request(family, message, acknowledge | flags, last));
        }
        batch.extend(self.control(ControlMessage::BatchEnd));
        self.socket.send(&batch, 0).map_err(NetlinkError::Talk)?;
        self.answers(attempt, begin, last)
    }

    /// Reads the answers. The kernel answers every message that it refuses, and the last one of the batch, which asks for
    /// it. That answer ends the wait, and so does a refused beginning.
    fn answers(&mut self, attempt: &'static str, begin: u32, last: u32) -> Result<(), NetlinkError> {
        let mut result = Ok(());
        let mut piece = Vec::with_capacity(PIECE);
        loop {
            piece.clear();
            self.socket.recv(&mut piece, 0).map_err(NetlinkError::Talk)?;
            for answer in messages::<NetfilterMessage>(&piece) {
                let answer = answer?;
                let NetlinkPayload::Error(error) = answer.payload else { continue };
                let sequence = answer.header.sequence_number;
                if let Some(code) = error.code.filter(|_| sequence >= begin) {
                    let source = io::Error::from_raw_os_error(code.get().saturating_abs());
                    result = result.and(Err(NetlinkError::Refused { attempt, source }));
                }
                if sequence == last || (sequence == begin && result.is_err()) {
                    return result;
                }
            }
        }
    }

    fn dump(&mut self, question: &Message, rereads: u8) -> Result<Vec<NfTablesMessage>, NetlinkError> {
        let attempt = "read the rules back";
        let Message { family, message, flags } = question;
        let sequence = self.next();
        self.socket.send(&request(*family, message.clone(), *flags, sequence), 0).map_err(NetlinkError::Talk)?;
        let refused = |number| NetlinkError::Refused { attempt, source: io::Error::from_raw_os_error(number) };
        let (mut found, mut torn) = (Vec::new(), false);
        let mut piece = Vec::with_capacity(PIECE);
        loop {
            piece.clear();
            self.socket.recv(&mut piece, 0).map_err(NetlinkError::Talk)?;
            for answer in messages::<Dumped>(&piece) {
                let answer = answer?;
                if answer.header.sequence_number != sequence {
                    continue;
                }
                torn |= answer.header.flags & NLM_F_DUMP_INTR != 0;
                match answer.payload {
                    NetlinkPayload::InnerMessage(Dumped(message)) => {
                        if let NetfilterMessageInner::NfTables(message) = message.inner {
                            found.push(message);
                        }
                    }
                    NetlinkPayload::Error(error) => {
                        return error.code.map_or(Ok(found), |code| Err(refused(code.get().saturating_abs())));
                    }
                    // Half of the old and half of the new says nothing.
                    NetlinkPayload::Done(_) if torn && rereads > 0 => return self.dump(question, rereads - 1),
                    NetlinkPayload::Done(_) if torn => return Err(refused(libc::EINTR)),
                    NetlinkPayload::Done(_) => return Ok(found),
                    _ => {}
                }
            }
        }
    }

    fn next(&mut self) -> u32 {
        self.sequence = self.sequence.wrapping_add(1);
        self.sequence
    }

    fn control(&mut self, message: ControlMessage) -> Vec<u8> {
        let header = NetfilterHeader::new(NetfilterProtoFamily::Unspec, 0, SUBSYSTEM_NFTABLES);
        let mut message = NetlinkMessage::from(NetfilterMessage::new(header, message));
        message.header.flags = NLM_F_REQUEST;
        message.header.sequence_number = self.next();
        serialise(message)
    }
}

fn request(family: Family, message: NfTablesMessage, flags: u16, sequence: u32) -> Vec<u8> {
    let family = match family {
        Family::Arp => NetfilterProtoFamily::ARP,
        Family::Inet => NetfilterProtoFamily::Inet,
        Family::Netdev => NetfilterProtoFamily::NetDev,
    };
    let mut message = NetlinkMessage::from(NetfilterMessage::new(NetfilterHeader::new(family, 0, 0), message));
    message.header.flags = NLM_F_REQUEST | flags;
    message.header.sequence_number = sequence;
    serialise(message)
}
