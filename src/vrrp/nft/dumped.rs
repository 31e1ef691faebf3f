//! Parses one message of a dump, without the expressions of a rule.
//!
//! [`super::Seen`] needs only a rule's handle. The library formats an error text for every attribute of an expression,
//! valid or not, and the fence is read back every second.

use super::SUBSYSTEM_NFTABLES;
use netlink_packet_core::{DecodeError, NetlinkDeserializable, NetlinkHeader, NlasIterator};
use netlink_packet_netfilter::NetfilterMessage;

/// The type of an `NFT_MSG_NEWRULE` message (linux/netfilter/nf_tables.h).
const NEW_RULE: u16 = SUBSYSTEM_NFTABLES << 8 | 6;
/// `NFTA_RULE_EXPRESSIONS`.
const EXPRESSIONS: u16 = 4;
/// The length of `struct nfgenmsg`, which precedes the attributes.
const HEADER: usize = 4;

/// A message of a dump.
pub(super) struct Dumped(pub(super) NetfilterMessage);

impl NetlinkDeserializable for Dumped {
    type Error = DecodeError;

    fn deserialize(header: &NetlinkHeader, payload: &[u8]) -> Result<Self, DecodeError> {
        let Some((start, attributes)) = payload.split_at_checked(HEADER).filter(|_| header.message_type == NEW_RULE)
        else {
            return NetfilterMessage::deserialize(header, payload).map(Self);
        };
        let mut kept = start.to_vec();
        for attribute in NlasIterator::new(attributes) {
            let attribute = attribute?;
            if attribute.kind() != EXPRESSIONS {
                let length = usize::from(attribute.length());
                kept.extend(attribute.into_inner().iter().take(length));
                kept.resize(kept.len().next_multiple_of(4), 0);
            }
        }
        NetfilterMessage::deserialize(header, &kept).map(Self)
    }
}
