//! Rules in the kernel's own terms (linux/netfilter/nf_tables.h).

use crate::fence::{
    ANNOUNCEMENT_MARK, Chain, Family, Fate, Field, Hook, Keys, LOOPBACK, PRIORITY, Rule, Set, TABLE, Table, Test, keys,
};
use crate::firewall::Net;
use netlink_packet_core::{DefaultNla, Emitable as _, NLA_F_NESTED, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP};
use netlink_packet_netfilter::nftables::{
    Bitwise, ChainAttribute, ChainMessage, Cmp, DataAttribute, Expressions, Hook as HookAttribute, HookNumber,
    Immediate, ListAttribute, Lookup, Meta, MetaKey, NfTablesMessage, Operator, Payload, Register, RuleAttribute,
    RuleMessage, SetAttribute, SetElementAttribute, SetElementList, SetElementMessage, SetFlags, SetMessage,
    TableAttribute, TableMessage, Verdict as Code, VerdictAttribute,
};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

/// NLM_F_APPEND: a rule goes behind those that are there.
const APPEND: u16 = 0x800;
/// `NFTA_SET_ELEM_LIST_ELEMENTS`.
pub(super) const ELEMENTS: u16 = 3;
/// NF_DROP, NF_ACCEPT.
const DROP: u32 = 0;
const ACCEPT: u32 = 1;
/// NFT_LOOKUP_F_INV.
const NOT_IN: u32 = 1;
/// NFT_PAYLOAD_NETWORK_HEADER.
const NETWORK_HEADER: u32 = 1;
/// NFT_PAYLOAD_TRANSPORT_HEADER.
const TRANSPORT_HEADER: u32 = 2;
/// IPPROTO_TCP, offsets in its header, and flags (RFC 9293 §3.1).
const TCP: u8 = 6;
const TCP_FLAGS: u32 = 13;
const TCP_DESTINATION: u32 = 2;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;
/// NFPROTO_IPV4, NFPROTO_IPV6.
const PROTOCOL_FAMILIES: [u8; 2] = [2, 10];
const ETHERTYPE_IPV4: u16 = 0x0800;
const ETHERTYPE_ARP: u16 = 0x0806;
const ETHERTYPE_IPV6: u16 = 0x86dd;

/// One change or question.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) family: Family,
    pub(super) message: NfTablesMessage,
    /// Beside those that every request has.
    pub(super) flags: u16,
}

/// Returns a table in the place of whatever is there under its name.
pub(super) fn replace(table: &Table) -> Vec<Message> {
    let family = table.family;
    let make = |message| Message { family, message, flags: NLM_F_CREATE };
    let mut messages = remove(table.name, family);
    messages.push(make(NfTablesMessage::NewTable(named(table.name))));
    let sets = family.keys().iter().flat_map(|keys| table.sets().iter().map(move |set| (*set, *keys)));
    messages.extend((1..).zip(sets).map(|(id, (set, keys))| make(NfTablesMessage::NewSet(new_set(set, keys, id)))));
    let fenced = table.fenced.iter().flatten();
    messages.extend(elements(family, Set::Fenced, fenced.map(|key| (*key, None)).collect(), Change::Add));
    for chain in &table.chains {
        messages.push(make(NfTablesMessage::NewChain(new_chain(table, chain))));
        for rule in &chain.rules {
            let message = NfTablesMessage::NewRule(new_rule(table, &chain.name, rule));
            messages.push(Message { family, message, flags: NLM_F_CREATE | APPEND });
        }
    }
    messages
}

/// Returns a table gone: made first, since deleting one that is not there would fail the transaction.
pub(super) fn remove(name: &str, family: Family) -> Vec<Message> {
    vec![
        Message { family, message: NfTablesMessage::NewTable(named(name)), flags: NLM_F_CREATE },
        Message { family, message: NfTablesMessage::DeleteTable(named(name)), flags: 0 },
    ]
}

/// Adds addresses to a set, each for so long or for good.
pub(super) fn add(
    family: Family,
    set: Set,
    addresses: impl Iterator<Item = (IpAddr, Option<Duration>)>,
) -> Vec<Message> {
    let keys = addresses.flat_map(|(address, span)| keys(address).map(move |key| (key, span))).collect();
    elements(family, set, keys, Change::Add)
}

/// Takes addresses out of a set.
pub(super) fn delete(family: Family, set: Set, addresses: impl Iterator<Item = IpAddr>) -> Vec<Message> {
    elements(family, set, addresses.flat_map(keys).map(|key| (key, None)).collect(), Change::Delete)
}

/// Returns what has to be asked to see a whole table, but for its chains.
pub(super) fn questions(name: &str, family: Family) -> Vec<Message> {
    let ask = |message| Message { family, message, flags: NLM_F_DUMP };
    let mut questions = vec![
        ask(NfTablesMessage::GetTable(named(name))),
        ask(NfTablesMessage::GetRule(RuleMessage { attributes: vec![RuleAttribute::Table(name.into())] })),
        ask(NfTablesMessage::GetSet(SetMessage { attributes: vec![SetAttribute::Table(name.into())] })),
    ];
    for keys in family.keys() {
        questions.extend([Set::Fenced, Set::Held].map(|set| get_elements(name, family, set.name(*keys))));
    }
    questions
}

/// Returns the request for the elements of a set.
pub(super) fn get_elements(table: &str, family: Family, set: &str) -> Message {
    let attributes = vec![SetElementList::Table(table.into()), SetElementList::Set(set.into())];
    Message { family, message: NfTablesMessage::GetSetElement(SetElementMessage { attributes }), flags: NLM_F_DUMP }
}

/// Returns the request for one chain. A dump would also list the chains of every other table in the family.
pub(super) fn get_chain(table: &str, family: Family, chain: String) -> Message {
    let attributes = vec![ChainAttribute::Table(table.into()), ChainAttribute::Name(chain)];
    Message { family, message: NfTablesMessage::GetChain(ChainMessage { attributes }), flags: NLM_F_ACK }
}

fn named(name: &str) -> TableMessage {
    TableMessage { attributes: vec![TableAttribute::Name(name.into())] }
}

fn new_set(set: Set, keys: Keys, id: u32) -> SetMessage {
    // How nft shows a key: its numbers for ipv4_addr and ipv6_addr.
    let (kind, length) = match keys {
        Keys::V4 => (7, 4),
        Keys::V6 => (8, 16),
    };
    let flags = if set == Set::Fenced { SetFlags::empty() } else { SetFlags::Timeout | SetFlags::Eval };
    SetMessage {
        attributes: vec![
            SetAttribute::Table(TABLE.into()),
            SetAttribute::Name(set.name(keys).into()),
            SetAttribute::Flags(flags),
            SetAttribute::KeyType(kind),
            SetAttribute::KeyLen(length),
            SetAttribute::Id(id),
        ],
    }
}

#[derive(Debug, Clone, Copy)]
enum Change {
    Add,
    Delete,
}

/// Returns one message per set, none for a set without keys.
fn elements(family: Family, set: Set, keys: Vec<(IpAddr, Option<Duration>)>, change: Change) -> Vec<Message> {
    let of = |kind: &Keys| {
        // Serialised here: inside a message, the library would walk each element again for every enclosing length.
        let mut elements = Vec::new();
        for element in keys.iter().filter(|(key, _)| kind.has(key)).map(|of| element(of, change)) {
            let start = elements.len();
            elements.resize(start + element.buffer_len(), 0);
            element.emit(&mut elements[start..]);
        }
        (!elements.is_empty()).then(|| {
            let attributes = vec![
                SetElementList::Table(TABLE.into()),
                SetElementList::Set(set.name(*kind).into()),
                SetElementList::Other(DefaultNla::new(ELEMENTS | NLA_F_NESTED, elements)),
            ];
            let message = SetElementMessage { attributes };
            match change {
                Change::Add => {
                    Message { family, message: NfTablesMessage::NewSetElement(message), flags: NLM_F_CREATE }
                }
                Change::Delete => Message { family, message: NfTablesMessage::DeleteSetElement(message), flags: 0 },
            }
        })
    };
    family.keys().iter().filter_map(of).collect()
}

fn element((key, span): &(IpAddr, Option<Duration>), change: Change) -> ListAttribute<SetElementAttribute> {
    let octets = match key {
        IpAddr::V4(key) => key.octets().to_vec(),
        IpAddr::V6(key) => key.octets().to_vec(),
    };
    let mut element = vec![SetElementAttribute::Key(DataAttribute::Value(octets))];
    if let (Some(span), Change::Add) = (span, change) {
        // Rounded down, and never zero, which would mean for ever.
        let milliseconds = u64::try_from(span.as_millis()).unwrap_or(u64::MAX).max(1);
        element.push(SetElementAttribute::Timeout(milliseconds));
    }
    ListAttribute::Element(element)
}

fn new_chain(table: &Table, chain: &Chain) -> ChainMessage {
    let (number, device) = match (&chain.hook, table.family) {
        // NF_ARP_IN, NF_ARP_OUT.
        (Hook::Input, Family::Arp) => (0, None),
        (Hook::Output, Family::Arp) => (1, None),
        // NF_INET_PRE_ROUTING, NF_INET_LOCAL_IN, NF_INET_LOCAL_OUT.
        (Hook::Prerouting, _) => (0, None),
        (Hook::Input, _) => (1, None),
        (Hook::Output, _) => (3, None),
        // NF_NETDEV_INGRESS, NF_NETDEV_EGRESS.
        (Hook::Ingress(link), _) => (0, Some(link)),
        (Hook::Egress(link), _) => (1, Some(link)),
    };
    let mut hook =
        vec![HookAttribute::Number(HookNumber::Other(number)), HookAttribute::Priority(PRIORITY.cast_unsigned())];
    hook.extend(device.map(|link| HookAttribute::NetDeviceName(link.clone())));
    ChainMessage {
        attributes: vec![
            ChainAttribute::Table(table.name.into()),
            ChainAttribute::Name(chain.name.clone()),
            ChainAttribute::Hook(hook),
            ChainAttribute::Policy(ACCEPT),
            ChainAttribute::Type("filter".into()),
        ],
    }
}

fn new_rule(table: &Table, chain: &str, rule: &Rule) -> RuleMessage {
    let mut expressions: Vec<Expressions> = rule.tests.iter().flat_map(|test| test_of(table.family, *test)).collect();
    if rule.fate != Fate::Accept {
        expressions.push(Expressions::Other { expression_type: "counter".into(), attributes: Vec::new() });
    }
    let verdict = |code| {
        let code = DataAttribute::Verdict(vec![VerdictAttribute::Code(Code::Other(code))]);
        Expressions::Immediate(vec![Immediate::DestinationRegister(Register::Verdict), Immediate::Data(code)])
    };
    expressions.push(match rule.fate {
        Fate::Accept => verdict(ACCEPT),
        Fate::Drop => verdict(DROP),
        Fate::Refuse => reject(),
    });
    RuleMessage {
        attributes: vec![
            RuleAttribute::Table(table.name.into()),
            RuleAttribute::Chain(chain.to_owned()),
            RuleAttribute::Expressions(expressions.into_iter().map(ListAttribute::from).collect()),
        ],
    }
}

fn test_of(family: Family, test: Test) -> Vec<Expressions> {
    let (field, set, flags) = match test {
        Test::In(field, set) => (field, set, None),
        Test::NotIn(field, set) => (field, set, Some(Lookup::Flags(NOT_IN))),
        // These are in the byte order of the host.
        Test::Announcement => return meta_is(MetaKey::Mark, ANNOUNCEMENT_MARK.to_ne_bytes().to_vec()),
        Test::FromLoopback => return meta_is(MetaKey::Iif, LOOPBACK.to_ne_bytes().to_vec()),
        Test::ToLoopback => return meta_is(MetaKey::Oif, LOOPBACK.to_ne_bytes().to_vec()),
        Test::Reset => return tcp_flags([is(vec![RST | ACK])]),
        Test::Syn => return tcp_flags([masked(vec![SYN | ACK]), is(vec![SYN])]),
        Test::Over(per_second) => return vec![over_limit(per_second)],
        Test::FirstWithin(field, timeout_ms) => {
            let mut expressions = test_of(family, Test::NotIn(field, Set::Admitted));
            expressions.push(change_set(Set::Admitted.name(field.keys()), Some(timeout_ms)));
            return expressions;
        }
        Test::NotTcp => return meta(MetaKey::L4Proto, Operator::NotEqual, vec![TCP]),
        Test::NotFromLoopback => return meta(MetaKey::Iif, Operator::NotEqual, LOOPBACK.to_ne_bytes().to_vec()),
        Test::Obey(order, field) => {
            let mut expressions = meta_is(MetaKey::Mark, order.mark().to_ne_bytes().to_vec());
            // The lookup leaves the key in the first register.
            expressions.extend(test_of(family, Test::In(field, Set::Fenced)));
            let (set, timeout_ms) = order.change();
            expressions.push(change_set(set.name(field.keys()), timeout_ms));
            return expressions;
        }
        Test::PortBelow(port) => return tcp_port(Operator::LessThan, port),
        Test::PortAbove(port) => return tcp_port(Operator::GreaterThan, port),
        Test::ToPort(port) => return tcp_port(Operator::Equal, port),
        Test::From(net) => return from(net),
    };
    // Offsets as in RFC 791 §3.1, RFC 8200 §3 and RFC 826 with Ethernet addresses.
    let (offset, ethertype, protocol) = match field {
        Field::Ip4From => (12, ETHERTYPE_IPV4, Some(PROTOCOL_FAMILIES[0])),
        Field::Ip4To => (16, ETHERTYPE_IPV4, Some(PROTOCOL_FAMILIES[0])),
        Field::Ip6From => (8, ETHERTYPE_IPV6, Some(PROTOCOL_FAMILIES[1])),
        Field::Ip6To => (24, ETHERTYPE_IPV6, Some(PROTOCOL_FAMILIES[1])),
        Field::ArpFrom => (14, ETHERTYPE_ARP, None),
        Field::ArpTo => (24, ETHERTYPE_ARP, None),
    };
    let mut expressions = match (family, protocol) {
        (Family::Netdev, _) => meta_is(MetaKey::EtherTypeProtocol, ethertype.to_be_bytes().to_vec()),
        (Family::Inet, Some(protocol)) => meta_is(MetaKey::Nfproto, vec![protocol]),
        (Family::Arp | Family::Inet, _) => Vec::new(),
    };
    let length = match field.keys() {
        Keys::V4 => 4,
        Keys::V6 => 16,
    };
    expressions.push(Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(NETWORK_HEADER),
        Payload::Offset(offset),
        Payload::Len(length),
    ]));
    let mut lookup = vec![Lookup::Set(set.name(field.keys()).into()), Lookup::SourceRegister(Register::Reg1)];
    lookup.extend(flags);
    expressions.push(Expressions::Lookup(lookup));
    expressions
}

/// Puts the key in the first register into a set for this time, or deletes it.
fn change_set(set: &str, timeout_ms: Option<u32>) -> Expressions {
    // NFTA_DYNSET_*, and NFT_DYNSET_OP_*.
    let (set_name, operation, key_register, timeout) = (1, 3, 4, 6);
    let (update, delete) = (1_u32, 2_u32);
    let mut attributes = vec![
        DefaultNla::new(set_name, format!("{set}\0").into_bytes()),
        DefaultNla::new(key_register, u32::from(Register::Reg1).to_be_bytes().to_vec()),
        DefaultNla::new(operation, if timeout_ms.is_none() { delete } else { update }.to_be_bytes().to_vec()),
    ];
    if let Some(timeout_ms) = timeout_ms {
        attributes.push(DefaultNla::new(timeout, u64::from(timeout_ms).to_be_bytes().to_vec()));
    }
    Expressions::Other { expression_type: "dynset".into(), attributes }
}

/// Returns the destination port of a TCP segment.
fn tcp_port(compare: Operator, port: u16) -> Vec<Expressions> {
    let mut expressions = meta_is(MetaKey::L4Proto, vec![TCP]);
    expressions.push(Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(TRANSPORT_HEADER),
        Payload::Offset(TCP_DESTINATION),
        Payload::Len(2),
    ]));
    expressions.push(holds(compare, port.to_be_bytes().to_vec()));
    expressions
}

/// Returns the leading bits of the source address.
fn from(net: Net) -> Vec<Expressions> {
    let octets = |address| match address {
        IpAddr::V4(address) => Ipv4Addr::octets(&address).to_vec(),
        IpAddr::V6(address) => Ipv6Addr::octets(&address).to_vec(),
    };
    let (protocol, offset) = match net.address() {
        IpAddr::V4(_) => (PROTOCOL_FAMILIES[0], 12),
        IpAddr::V6(_) => (PROTOCOL_FAMILIES[1], 8),
    };
    let (address, mask) = (octets(net.address()), octets(net.mask()));
    let length = u32::try_from(address.len()).unwrap_or_default();
    let mut expressions = meta_is(MetaKey::Nfproto, vec![protocol]);
    expressions.push(Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(NETWORK_HEADER),
        Payload::Offset(offset),
        Payload::Len(length),
    ]));
    expressions.extend([masked(mask), is(address)]);
    expressions
}

/// Applies these steps to the flags of a TCP segment.
fn tcp_flags(steps: impl IntoIterator<Item = Expressions>) -> Vec<Expressions> {
    let mut expressions = meta_is(MetaKey::L4Proto, vec![TCP]);
    expressions.push(Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(TRANSPORT_HEADER),
        Payload::Offset(TCP_FLAGS),
        Payload::Len(1),
    ]));
    expressions.extend(steps);
    expressions
}

/// Keeps these bits of the first register.
fn masked(mask: Vec<u8>) -> Expressions {
    Expressions::Bitwise(vec![
        Bitwise::SourceRegister(Register::Reg1),
        Bitwise::DestinationRegister(Register::Reg1),
        Bitwise::Length(u32::try_from(mask.len()).unwrap_or_default()),
        Bitwise::Xor(DataAttribute::Value(vec![0; mask.len()])),
        Bitwise::Mask(DataAttribute::Value(mask)),
    ])
}

fn over_limit(per_second: u32) -> Expressions {
    // NFTA_LIMIT_*, and NFT_LIMIT_F_INV.
    let (rate, unit, size, flags, inverted) = (1, 2, 3, 5, 1_u32);
    let attributes = vec![
        DefaultNla::new(rate, u64::from(per_second).to_be_bytes().to_vec()),
        DefaultNla::new(unit, 1_u64.to_be_bytes().to_vec()),
        DefaultNla::new(size, per_second.to_be_bytes().to_vec()),
        DefaultNla::new(flags, inverted.to_be_bytes().to_vec()),
    ];
    Expressions::Other { expression_type: "limit".into(), attributes }
}

fn reject() -> Expressions {
    // NFTA_REJECT_TYPE, and NFT_REJECT_TCP_RST.
    let attributes = vec![DefaultNla::new(1, 1_u32.to_be_bytes().to_vec())];
    Expressions::Other { expression_type: "reject".into(), attributes }
}

fn meta_is(key: MetaKey, value: Vec<u8>) -> Vec<Expressions> {
    meta(key, Operator::Equal, value)
}

fn meta(key: MetaKey, compare: Operator, value: Vec<u8>) -> Vec<Expressions> {
    vec![Expressions::Meta(vec![Meta::Key(key), Meta::DestinationRegister(Register::Reg1)]), holds(compare, value)]
}

/// Compares the first register with this.
fn is(value: Vec<u8>) -> Expressions {
    holds(Operator::Equal, value)
}

/// Compares the first register so with this.
fn holds(compare: Operator, value: Vec<u8>) -> Expressions {
    Expressions::Cmp(vec![
        Cmp::SourceRegister(Register::Reg1),
        Cmp::Op(compare),
        Cmp::Data(DataAttribute::Value(value)),
    ])
}
