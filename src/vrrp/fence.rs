//! The kernel lease: what lets go of the VIP by itself when the daemon is frozen, starved or dead.
//!
//! Rules drop everything that is for a virtual address unless that address stands in a set whose elements time out.
//! Each advertisement extends the element to [`super::machine::lease`] after its sending, which is before any peer can
//! take over. On the way out they drop ARP and IP from an address that is not held, so that a frozen host's open
//! connections do not draw its neighbours back. Only a reset gets out, by which a client learns that it should connect
//! anew.
//!
//! | table | hooks | why |
//! |---|---|---|
//! | `arp` | input, output | Linux answers ARP for any address of the host on any link; no link can be left out or lost |
//! | `inet` | input, output | the same for neighbour solicitations and for packets; what is only forwarded, such as a container's, is let through |
//! | `netdev` | ingress, egress of the VIP's links | before address translation and routing, so that a Backup forwards nothing to the VIP (D6) |
//!
//! An ARP packet *from* a fenced address is let in: it is the Active's announcement, and a Backup is a neighbour like
//! any other.
//!
//! Each table also has a chain `lease`, in which the frames of [`super::renewal`] change its sets.
//!
//! This file only says what the rules are, as values and as text for people; [`super::lease`] puts them into the kernel
//! and keeps them there.
//!
//! IPv6 resolves an address by asking the group made of its last 24 bits (RFC 4291 §2.7.1), so that group is fenced
//! together with the address. A master whose own address shares the last 24 bits of the VIP would be fenced with it:
//! choose another VIP.

mod text;

pub use text::text;

use super::admission;
use super::config::Config;
use super::firewall::Net;
use super::machine::lease;
use super::pace::Pace;
use super::renewal::Order;
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

/// The name of our tables, one per family; ours alone.
pub const TABLE: &str = "quorate_vrrp";
/// Frames of our own announcements carry this mark, so that they pass before the lease is in force.
pub const ANNOUNCEMENT_MARK: u32 = 112;
/// Before everything else that looks at frames there: -500 is the first that nft users reach for.
pub const PRIORITY: i32 = -500;
/// The loopback link has this index in every network namespace.
pub const LOOPBACK: u32 = 1;
/// The most timeouts that get rules, so that a table fits into one transaction. It is enough for 16 different intervals.
const ORDERS_MAX: usize = 48;

/// The set of a family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Set {
    /// Addresses that are answered for only while held.
    Fenced,
    /// Addresses held now, each for its lease.
    Held,
    /// Addresses that were just taken over.
    Taken,
    /// Hosts that have just connected to one of those.
    Admitted,
}

/// The family of a set's keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keys {
    /// Of 4 octets.
    V4,
    /// Of 16 octets.
    V6,
}

impl Keys {
    /// Returns whether `key` is one.
    pub fn has(self, key: &IpAddr) -> bool {
        key.is_ipv4() == (self == Keys::V4)
    }
}

impl Set {
    /// Returns its name in a table; keys of one length each, hence one set per kind of key.
    pub fn name(self, keys: Keys) -> &'static str {
        match (self, keys) {
            (Set::Fenced, Keys::V4) => "fenced4",
            (Set::Fenced, Keys::V6) => "fenced6",
            (Set::Held, Keys::V4) => "held4",
            (Set::Held, Keys::V6) => "held6",
            (Set::Taken, Keys::V4) => "taken4",
            (Set::Taken, Keys::V6) => "taken6",
            (Set::Admitted, Keys::V4) => "admitted4",
            (Set::Admitted, Keys::V6) => "admitted6",
        }
    }
}

/// The family of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// ARP of every link.
    Arp,
    /// IPv4 and IPv6 of every link.
    Inet,
    /// Frames of named links.
    Netdev,
}

impl Family {
    /// Returns what its sets can have as keys.
    pub fn keys(self) -> &'static [Keys] {
        if self == Family::Arp { &[Keys::V4] } else { &[Keys::V4, Keys::V6] }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Family::Arp => "arp",
            Family::Inet => "inet",
            Family::Netdev => "netdev",
        })
    }
}

/// One table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// Its family.
    pub family: Family,
    /// Its name; the fence's is [`TABLE`].
    pub name: &'static str,
    /// Elements of its fenced sets; none for a table without sets.
    pub fenced: Option<BTreeSet<IpAddr>>,
    /// Its chains.
    pub chains: Vec<Chain>,
}

impl Table {
    /// Returns the sets that its rules use.
    pub fn sets(&self) -> &'static [Set] {
        let limits = self.chains.iter().flat_map(|chain| &chain.rules).any(|rule| rule.fate == Fate::Refuse);
        match self.fenced {
            None => &[],
            Some(_) if limits => &[Set::Fenced, Set::Held, Set::Taken, Set::Admitted],
            Some(_) => &[Set::Fenced, Set::Held],
        }
    }
}

/// One chain at a hook; what no rule drops is accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain {
    /// Its name.
    pub name: String,
    /// The hook at which it looks.
    pub hook: Hook,
    /// Its rules, in order.
    pub rules: Vec<Rule>,
}

/// The hook at which a chain looks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hook {
    /// Packets for this host.
    Input,
    /// Packets that come in, before routing.
    Prerouting,
    /// Packets of this host.
    Output,
    /// Packets that come in by a link.
    Ingress(String),
    /// Packets that leave by a link.
    Egress(String),
}

/// One rule: when every test holds, the fate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The tests.
    pub tests: Vec<Test>,
    /// The fate.
    pub fate: Fate,
}

/// The fate of a packet under a rule; netfilter calls it a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// No further rule of this chain.
    Accept,
    /// Gone, and counted.
    Drop,
    /// Answered with a TCP reset, and counted.
    Refuse,
}

/// One test of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Test {
    /// The field is in the set.
    In(Field, Set),
    /// The field is not in the set.
    NotIn(Field, Set),
    /// The packet carries the mark of our announcements.
    Announcement,
    /// It came in by the loopback link.
    FromLoopback,
    /// It came in by another link.
    NotFromLoopback,
    /// It carries the mark of this order and the field is fenced. The test then applies the order to that key.
    Obey(Order, Field),
    /// It leaves by the loopback link.
    ToLoopback,
    /// It ends a TCP connection of this host.
    Reset,
    /// It opens a TCP connection.
    Syn,
    /// The field is not in [`Set::Admitted`]. The test then puts it there for this many milliseconds.
    FirstWithin(Field, u32),
    /// It exceeds this many packets a second, in a token bucket that holds as many.
    Over(u32),
    /// It is of another protocol than TCP.
    NotTcp,
    /// It is for a lower TCP port.
    PortBelow(u16),
    /// It is for a higher TCP port.
    PortAbove(u16),
    /// It is for this TCP port.
    ToPort(u16),
    /// It comes from an address of this network.
    From(Net),
}

/// An address in a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// IPv4 source.
    Ip4From,
    /// IPv4 destination.
    Ip4To,
    /// IPv6 source.
    Ip6From,
    /// IPv6 destination.
    Ip6To,
    /// ARP sender.
    ArpFrom,
    /// ARP target.
    ArpTo,
}

impl Field {
    /// Returns what keys it is looked up as.
    pub fn keys(self) -> Keys {
        if matches!(self, Field::Ip6From | Field::Ip6To) { Keys::V6 } else { Keys::V4 }
    }

    fn text(self) -> &'static str {
        match self {
            Field::Ip4From => "ip saddr",
            Field::Ip4To => "ip daddr",
            Field::Ip6From => "ip6 saddr",
            Field::Ip6To => "ip6 daddr",
            Field::ArpFrom => "arp saddr ip",
            Field::ArpTo => "arp daddr ip",
        }
    }
}

/// Returns the keys that stand for a virtual address: itself, and over IPv6 its solicited-node group.
pub fn keys(vip: IpAddr) -> impl Iterator<Item = IpAddr> {
    let group = match vip {
        IpAddr::V4(_) => None,
        IpAddr::V6(vip) => {
            let [.., a, b, c] = vip.octets();
            let tail = (u16::from_be_bytes([0xff, a]), u16::from_be_bytes([b, c]));
            Some(IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, tail.0, tail.1)))
        }
    };
    std::iter::once(vip).chain(group)
}

/// The ground that is fenced: addresses, and the links that they are virtual on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ground {
    /// The virtual addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// Kernel names of the links.
    pub links: BTreeSet<String>,
    /// The timeouts with which frames can renew a lease.
    pub orders: BTreeSet<Order>,
    /// The VIPs and ports of API servers, for [`admission`].
    pub servers: BTreeSet<(IpAddr, u16)>,
    /// The time for which that limits connections.
    pub window_ms: u32,
}

impl Ground {
    /// Returns what of `config` has to be fenced.
    pub fn of(config: &Config) -> Self {
        let leases = config.routers.iter().map(|router| lease(router.advert_interval_cs));
        let orders: BTreeSet<Order> = leases.flat_map(Order::for_lease).collect();
        let apis = config.routers.iter().filter_map(|router| Some((&router.addresses, router.api.as_ref()?.port)));
        let windows =
            config.routers.iter().filter(|it| it.api.is_some()).map(|it| admission::window_ms(it.advert_interval_cs));
        Self {
            servers: apis.flat_map(|(vips, port)| vips.iter().map(move |vip| (*vip, port))).collect(),
            window_ms: windows.min().unwrap_or_default(),
            orders: orders.into_iter().take(ORDERS_MAX).collect(),
            addresses: config.routers.iter().flat_map(|router| router.addresses.iter().copied()).collect(),
            links: config.routers.iter().map(|router| router.link.clone()).collect(),
        }
    }
}

/// Returns the tables that fence `ground`. A link that does not exist gets no chain: kernels before 6.16 refuse a whole
/// transaction that names one.
pub fn tables(ground: &Ground, exists: impl Fn(&str) -> bool) -> [Table; 3] {
    let unless_held = |field| vec![Test::In(field, Set::Fenced), Test::NotIn(field, Set::Held)];
    let drop = |field| Rule { tests: unless_held(field), fate: Fate::Drop };
    let accept = |test| Rule { tests: vec![test], fate: Fate::Accept };
    let mut asked = unless_held(Field::ArpTo);
    asked.push(Test::NotIn(Field::ArpFrom, Set::Fenced));
    let asked = Rule { tests: asked, fate: Fate::Drop };
    let chain = |name: &str, hook, rules| Chain { name: name.to_owned(), hook, rules };
    let arp = vec![
        chain("in", Hook::Input, vec![accept(Test::FromLoopback), asked.clone()]),
        chain("out", Hook::Output, vec![drop(Field::ArpFrom)]),
    ];
    // What a host says to itself concerns no neighbour.
    let mut inet = vec![
        chain("in", Hook::Input, vec![accept(Test::FromLoopback), drop(Field::Ip4To), drop(Field::Ip6To)]),
        chain(
            "out",
            Hook::Output,
            vec![accept(Test::ToLoopback), accept(Test::Reset), drop(Field::Ip4From), drop(Field::Ip6From)],
        ),
    ];
    inet.extend(admission::chains(&ground.servers, Pace::here().processors.into(), ground.window_ms));
    let netdev = ground.links.iter().filter(|link| exists(link)).enumerate().flat_map(|(number, link)| {
        let incoming = vec![drop(Field::Ip4To), asked.clone(), drop(Field::Ip6To)];
        let outgoing = vec![
            accept(Test::Announcement),
            drop(Field::ArpFrom),
            accept(Test::Reset),
            drop(Field::Ip4From),
            drop(Field::Ip6From),
        ];
        [
            chain(&format!("in{number}"), Hook::Ingress(link.clone()), incoming),
            chain(&format!("out{number}"), Hook::Egress(link.clone()), outgoing),
        ]
    });
    let keys: BTreeSet<IpAddr> = ground.addresses.iter().flat_map(|vip| keys(*vip)).collect();
    [(Family::Arp, arp), (Family::Inet, inet), (Family::Netdev, netdev.collect())].map(|(family, mut chains)| {
        chains.push(lease_chain(family, ground));
        let fenced = keys.iter().filter(|key| family.keys().iter().any(|keys| keys.has(key))).copied().collect();
        Table { family, name: TABLE, fenced: Some(fenced), chains }
    })
}

/// Returns the chain in which frames renew and end leases. An IP frame passes the netdev table, then ends in inet.
fn lease_chain(family: Family, ground: &Ground) -> Chain {
    let (hook, fields, fate): (_, &[Field], _) = match family {
        Family::Arp => (Hook::Input, &[Field::ArpTo], Fate::Drop),
        Family::Inet => (Hook::Prerouting, &[Field::Ip4To, Field::Ip6To], Fate::Drop),
        Family::Netdev => (Hook::Ingress("lo".to_owned()), &[Field::Ip4To, Field::Ip6To], Fate::Accept),
    };
    let mut rules = vec![Rule { tests: vec![Test::NotFromLoopback], fate: Fate::Accept }];
    for field in fields.iter().filter(|field| ground.addresses.iter().any(|vip| field.keys().has(vip))) {
        let orders = ground.orders.iter().chain([&Order::End]);
        rules.extend(orders.map(|order| Rule { tests: vec![Test::Obey(*order, *field)], fate }));
    }
    Chain { name: "lease".to_owned(), hook, rules }
}

#[cfg(test)]
mod tests;
