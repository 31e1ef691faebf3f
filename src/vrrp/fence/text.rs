//! The tables in the syntax of `nft`, for `--fence`.

use super::{ANNOUNCEMENT_MARK, Chain, Fate, Hook, Keys, LOOPBACK, PRIORITY, Rule, Set, Table, Test};
use std::fmt::{self, Write as _};
use std::net::IpAddr;

/// Returns the tables as text for `nft -f`; it replaces them as a whole, so that loading twice is loading once.
pub fn text(tables: &[Table]) -> String {
    let mut text = String::new();
    // Writing to a String cannot fail.
    for table @ Table { family, name, fenced, chains } in tables {
        let _ = writeln!(text, "table {family} {name}\ndelete table {family} {name}\ntable {family} {name} {{");
        for (keys, fenced) in fenced.iter().flat_map(|fenced| family.keys().iter().map(move |keys| (keys, fenced))) {
            let (kind, elements) = match keys {
                Keys::V4 => ("ipv4_addr", list(fenced.iter().filter(|key| key.is_ipv4()))),
                Keys::V6 => ("ipv6_addr", list(fenced.iter().filter(|key| key.is_ipv6()))),
            };
            let _ = writeln!(text, "  set {} {{ type {kind}; {elements}}}", Set::Fenced.name(*keys));
            for set in table.sets().iter().filter(|set| **set != Set::Fenced) {
                let _ = writeln!(text, "  set {} {{ type {kind}; flags dynamic, timeout; }}", set.name(*keys));
            }
        }
        for Chain { name, hook, rules } in chains {
            let _ =
                writeln!(text, "  chain {name} {{\n    type filter hook {hook} priority {PRIORITY}; policy accept;");
            for rule in rules {
                let _ = writeln!(text, "    {rule}");
            }
            text.push_str("  }\n");
        }
        text.push_str("}\n");
    }
    text
}

fn list<'a>(keys: impl Iterator<Item = &'a IpAddr>) -> String {
    let elements: Vec<String> = keys.map(ToString::to_string).collect();
    if elements.is_empty() { String::new() } else { format!("elements = {{ {} }}; ", elements.join(", ")) }
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hook::Input => f.write_str("input"),
            Hook::Prerouting => f.write_str("prerouting"),
            Hook::Output => f.write_str("output"),
            Hook::Ingress(link) => write!(f, "ingress device \"{link}\""),
            Hook::Egress(link) => write!(f, "egress device \"{link}\""),
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for test in &self.tests {
            match test {
                Test::In(field, set) => write!(f, "{} @{} ", field.text(), set.name(field.keys()))?,
                Test::NotIn(field, set) => write!(f, "{} != @{} ", field.text(), set.name(field.keys()))?,
                Test::Announcement => write!(f, "meta mark {ANNOUNCEMENT_MARK} ")?,
                Test::FromLoopback => write!(f, "iif {LOOPBACK} ")?,
                Test::NotFromLoopback => write!(f, "iif != {LOOPBACK} ")?,
                Test::Obey(order, field) => {
                    let (set, timeout_ms) = order.change();
                    let (key, set) = (field.text(), set.name(field.keys()));
                    write!(f, "meta mark {:#x} {key} @{} ", order.mark(), Set::Fenced.name(field.keys()))?;
                    match timeout_ms {
                        None => write!(f, "delete @{set} {{ {key} }} ")?,
                        Some(timeout_ms) => write!(f, "update @{set} {{ {key} timeout {timeout_ms}ms }} ")?,
                    }
                }
                Test::FirstWithin(field, timeout_ms) => {
                    let (key, set) = (field.text(), Set::Admitted.name(field.keys()));
                    write!(f, "{key} != @{set} update @{set} {{ {key} timeout {timeout_ms}ms }} ")?;
                }
                Test::Over(rate) => write!(f, "limit rate over {rate}/second burst {rate} packets ")?,
                Test::Syn => f.write_str("tcp flags & (syn | ack) == syn ")?,
                Test::ToLoopback => write!(f, "oif {LOOPBACK} ")?,
                Test::Reset => f.write_str("tcp flags == (rst | ack) ")?,
                Test::NotTcp => f.write_str("meta l4proto != tcp ")?,
                Test::PortBelow(port) => write!(f, "tcp dport < {port} ")?,
                Test::PortAbove(port) => write!(f, "tcp dport > {port} ")?,
                Test::ToPort(port) => write!(f, "tcp dport {port} ")?,
                Test::From(net) if net.address().is_ipv4() => write!(f, "ip saddr {net} ")?,
                Test::From(net) => write!(f, "ip6 saddr {net} ")?,
            }
        }
        f.write_str(match self.fate {
            Fate::Accept => "accept",
            Fate::Drop => "counter drop",
            Fate::Refuse => "counter reject with tcp reset",
        })
    }
}
