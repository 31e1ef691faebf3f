//! Parses one message of a dump, and keeps the library away from its long lists.
//!
//! The library formats an error text for every item of a list, valid or not, and the fence is read back every second.
//! [`super::Seen`] needs no expression of a rule, so those are skipped. The elements of a set are parsed one by one.

use super::SUBSYSTEM_NFTABLES;
use super::encode::ELEMENTS;
use netlink_packet_core::{DecodeError, NetlinkDeserializable, NetlinkHeader, NlasIterator, Parseable as _};
use netlink_packet_netfilter::nftables::{ListAttribute, NfTablesMessage, SetElementAttribute, SetElementList};
use netlink_packet_netfilter::{NetfilterMessage, NetfilterMessageInner};

/// The types of `NFT_MSG_NEWRULE` and `NFT_MSG_NEWSETELEM` messages (linux/netfilter/nf_tables.h).
const NEW_RULE: u16 = SUBSYSTEM_NFTABLES << 8 | 6;
const NEW_ELEMENTS: u16 = SUBSYSTEM_NFTABLES << 8 | 12;
/// `NFTA_RULE_EXPRESSIONS`.
const EXPRESSIONS: u16 = 4;
/// The length of `struct nfgenmsg`, which precedes the attributes.
const HEADER: usize = 4;

/// A message of a dump.
pub(super) struct Dumped(pub(super) NetfilterMessage);

impl NetlinkDeserializable for Dumped {
    type Error = DecodeError;

    fn deserialize(header: &NetlinkHeader, payload: &[u8]) -> Result<Self, DecodeError> {
        let (list, start, attributes) = match (header.message_type, payload.split_at_checked(HEADER)) {
            (NEW_RULE, Some((start, attributes))) => (EXPRESSIONS, start, attributes),
            (NEW_ELEMENTS, Some((start, attributes))) => (ELEMENTS, start, attributes),
            _ => return NetfilterMessage::deserialize(header, payload).map(Self),
        };
        let (mut kept, mut found) = (start.to_vec(), Vec::new());
        for attribute in NlasIterator::new(attributes) {
            let attribute = attribute?;
            if attribute.kind() != list {
                let length = usize::from(attribute.length());
                kept.extend(attribute.into_inner().iter().take(length));
                kept.resize(kept.len().next_multiple_of(4), 0);
            } else if header.message_type == NEW_ELEMENTS {
                found.push(elements(attribute.value())?);
            }
        }
        let mut message = NetfilterMessage::deserialize(header, &kept)?;
        if let NetfilterMessageInner::NfTables(NfTablesMessage::NewSetElement(set)) = &mut message.inner {
            set.attributes.extend(found);
        }
        Ok(Self(message))
    }
}

fn elements(list: &[u8]) -> Result<SetElementList, DecodeError> {
    let mut elements = Vec::new();
    for element in NlasIterator::new(list) {
        let element = element?;
        let attributes = NlasIterator::new(element.value()).map(|attribute| SetElementAttribute::parse(&attribute?));
        elements.push(ListAttribute::Element(attributes.collect::<Result<_, _>>()?));
    }
    Ok(SetElementList::Elements(elements))
}
