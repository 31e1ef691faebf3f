//! The kernel's tables under our name, compared with what we put there.
//!
//! A rule of nftables never changes in place: another rule has another handle, and so has another table, chain or set.
//! So what was read right after loading is the measure, and no rule has to be understood.

use super::Spans;
use crate::fence::{Chain, Family, Hook, Set, Table};
use netlink_packet_core::Nla;
use netlink_packet_netfilter::nftables::{
    ChainAttribute, DataAttribute, Hook as HookAttribute, ListAttribute, NfTablesMessage, RuleAttribute, SetAttribute,
    SetElementAttribute, SetElementList, TableAttribute, TableFlags,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// Our tables as the kernel has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    /// The name of the tables.
    name: &'static str,
    /// Handle and flags of each table.
    tables: BTreeMap<Family, (u64, u32)>,
    /// The number of chains and sets in each table. It shows an added chain that has no rules.
    sizes: BTreeMap<Family, u32>,
    /// Handle, policy and links of each chain.
    chains: BTreeMap<(Family, String), (u64, u32, BTreeSet<String>)>,
    /// Handles of the rules of each chain.
    rules: BTreeMap<(Family, String), BTreeSet<u64>>,
    /// Handle of each set.
    sets: BTreeMap<(Family, String), u64>,
    /// Elements of each set.
    elements: BTreeMap<(Family, String), BTreeSet<IpAddr>>,
}

/// Tells why what was `seen` right after loading is not `tables`.
///
/// # Errors
/// The first thing that is missing.
pub fn expected(tables: &[Table], seen: &Seen) -> Result<(), String> {
    for Table { family, name: table, fenced, chains } in tables {
        match seen.tables.get(family) {
            None => return Err(format!("the table '{family} {table}' is not there")),
            Some((_, flags)) if *flags != 0 => return Err(format!("the table '{family} {table}' is switched off")),
            Some(_) => {}
        }
        for Chain { name, hook, rules } in chains {
            let key = (*family, name.clone());
            let links = seen.chains.get(&key).map(|(_, _, links)| links);
            let Some(links) = links else { return Err(format!("the chain '{family} {table} {name}' is not there")) };
            if let Hook::Ingress(link) | Hook::Egress(link) = hook
                && !links.contains(link)
            {
                return Err(format!("the chain '{family} {table} {name}' is not on '{link}'"));
            }
            if seen.rules.get(&key).map_or(0, BTreeSet::len) != rules.len() {
                return Err(format!("the chain '{family} {table} {name}' has the wrong rules"));
            }
        }
        let there: BTreeSet<IpAddr> = seen.set(*family, Set::Fenced).copied().collect();
        if there != fenced.clone().unwrap_or_default() {
            return Err(format!("the sets of '{family} {table}' have the wrong addresses"));
        }
    }
    Ok(())
}

impl Seen {
    /// Returns an empty look at the tables of that name.
    pub(super) fn of(name: &'static str) -> Self {
        let (tables, chains, rules) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        Self { name, tables, chains, rules, sizes: BTreeMap::new(), sets: BTreeMap::new(), elements: BTreeMap::new() }
    }

    /// Returns what differs from what was seen `before`, in words; `held` are the keys that may be held. Nothing when
    /// it is the same.
    pub fn difference(&self, before: &Seen, held: &BTreeSet<IpAddr>) -> Option<String> {
        let (table, families) = (self.name, before.tables.keys());
        for family in families {
            if self.tables.get(family) != before.tables.get(family) {
                let how = if self.tables.contains_key(family) { "another one, or switched off" } else { "gone" };
                return Some(format!("the table '{family} {table}' is {how}"));
            }
        }
        let changed = |what: &str, (family, name): &(Family, String)| {
            Some(format!("the {what} '{family} {table} {name}' is changed or gone"))
        };
        if let Some(key) = unlike(&self.chains, &before.chains) {
            return changed("chain", key);
        }
        if let Some(key) = unlike(&self.rules, &before.rules) {
            return changed("rules of the chain", key);
        }
        if let Some(key) = unlike(&self.sets, &before.sets) {
            return changed("set", key);
        }
        if let Some(family) = unlike(&self.sizes, &before.sizes) {
            return Some(format!("something was added to the table '{family} {table}'"));
        }
        let fenced = |seen: &Seen| -> BTreeMap<(Family, String), BTreeSet<IpAddr>> {
            let fenced = seen.elements.iter().filter(|((_, name), _)| name.starts_with("fenced"));
            fenced.map(|(key, elements)| (key.clone(), elements.clone())).collect()
        };
        if let Some((family, name)) = unlike(&fenced(self), &fenced(before)) {
            return Some(format!("the elements of the set '{family} {table} {name}' are changed"));
        }
        let stray = self.tables.keys().flat_map(|family| self.set(*family, Set::Held)).find(|key| !held.contains(key));
        stray.map(|key| format!("{key} is held by another program"))
    }

    /// Returns the chains that have rules.
    pub(super) fn chains_in_use(&self) -> Vec<(Family, String)> {
        self.rules.keys().cloned().collect()
    }

    fn set(&self, family: Family, set: Set) -> impl Iterator<Item = &IpAddr> {
        let names = family.keys().iter().map(move |keys| (family, set.name(*keys).to_owned()));
        names.filter_map(|key| self.elements.get(&key)).flatten()
    }

    /// Takes one message of an answer in.
    pub(super) fn take(&mut self, family: Family, message: NfTablesMessage) {
        match message {
            NfTablesMessage::NewTable(message) => {
                let (mut name, mut handle, mut flags, mut size) = (String::new(), 0, TableFlags::empty(), 0);
                for attribute in message.attributes {
                    match attribute {
                        TableAttribute::Name(is) => name = is,
                        TableAttribute::Handle(is) => handle = is,
                        TableAttribute::Flags(are) => flags = are,
                        TableAttribute::Use(is) => size = is,
                        _ => {}
                    }
                }
                if name == self.name {
                    self.tables.insert(family, (handle, flags.bits()));
                    self.sizes.insert(family, size);
                }
            }
            NfTablesMessage::NewChain(message) => self.chain(family, message.attributes),
            NfTablesMessage::NewRule(message) => {
                let (mut table, mut chain, mut handle) = (String::new(), String::new(), 0);
                for attribute in message.attributes {
                    match attribute {
                        RuleAttribute::Table(is) => table = is,
                        RuleAttribute::Chain(is) => chain = is,
                        RuleAttribute::Handle(is) => handle = is,
                        _ => {}
                    }
                }
                if table == self.name {
                    self.rules.entry((family, chain)).or_default().insert(handle);
                }
            }
            NfTablesMessage::NewSet(message) => {
                let (mut table, mut name, mut handle) = (String::new(), String::new(), 0);
                for attribute in message.attributes {
                    match attribute {
                        SetAttribute::Table(is) => table = is,
                        SetAttribute::Name(is) => name = is,
                        SetAttribute::Handle(is) => handle = is,
                        _ => {}
                    }
                }
                if table == self.name {
                    self.sets.insert((family, name), handle);
                }
            }
            NfTablesMessage::NewSetElement(message) => {
                let mut name = String::new();
                for attribute in message.attributes {
                    match attribute {
                        SetElementList::Set(is) => name = is,
                        SetElementList::Elements(elements) => {
                            self.elements
                                .entry((family, name.clone()))
                                .or_default()
                                .extend(elements.iter().filter_map(address));
                        }
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }

    fn chain(&mut self, family: Family, attributes: Vec<ChainAttribute>) {
        let (mut table, mut name, mut handle, mut policy) = (String::new(), String::new(), 0, 0);
        let mut links = BTreeSet::new();
        for attribute in attributes {
            match attribute {
                ChainAttribute::Table(is) => table = is,
                ChainAttribute::Name(is) => name = is,
                ChainAttribute::Handle(is) => handle = is,
                ChainAttribute::Policy(is) => policy = is,
                ChainAttribute::Hook(hook) => {
                    for attribute in hook {
                        match attribute {
                            HookAttribute::NetDeviceName(link) => {
                                links.insert(link);
                            }
                            HookAttribute::NetDevices(names) => links.extend(names.iter().map(|name| {
                                let mut octets = vec![0; name.value_len()];
                                name.emit_value(&mut octets);
                                String::from_utf8_lossy(&octets).trim_end_matches('\0').to_owned()
                            })),
                            _ => {}
                        }
                    }
                }
                _ => {}
            }
        }
        if table == self.name {
            self.chains.insert((family, name), (handle, policy, links));
        }
    }
}

/// Returns the time that each element of a dumped set has left. One without a timeout has [`Duration::MAX`].
pub(super) fn time_left(dump: Vec<NfTablesMessage>) -> Spans {
    let mut spans = Spans::new();
    for message in dump {
        let NfTablesMessage::NewSetElement(message) = message else { continue };
        for list in message.attributes {
            let SetElementList::Elements(elements) = list else { continue };
            spans.extend(elements.iter().filter_map(|one| Some((address(one)?, expiry(one).unwrap_or(Duration::MAX)))));
        }
    }
    spans
}

fn expiry(element: &ListAttribute<SetElementAttribute>) -> Option<Duration> {
    let ListAttribute::Element(attributes) = element else { return None };
    attributes.iter().find_map(|attribute| match attribute {
        SetElementAttribute::Expiration(left_ms) => Some(Duration::from_millis(*left_ms)),
        _ => None,
    })
}

fn address(element: &ListAttribute<SetElementAttribute>) -> Option<IpAddr> {
    let ListAttribute::Element(attributes) = element else { return None };
    let octets = attributes.iter().find_map(|attribute| match attribute {
        SetElementAttribute::Key(DataAttribute::Value(octets)) => Some(octets.as_slice()),
        _ => None,
    })?;
    let four = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()
}

/// Returns the first key under which two maps differ.
fn unlike<'a, K: Ord, V: PartialEq>(now: &'a BTreeMap<K, V>, before: &'a BTreeMap<K, V>) -> Option<&'a K> {
    before.keys().chain(now.keys()).find(|key| now.get(key) != before.get(key))
}
