//! Derives a new manifest's masters from the facts of existing hosts, for `quorate init --hosts`.

use crate::remote::facts::{Address, Facts};
use quorate_base::ident::NodeName;
use quorate_model::manifest::identity::Fact;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// One entry of `spec.masters`.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    pub name: NodeName,
    pub address: IpAddr,
    /// A key of `identity`, and its value.
    pub identity: (&'static str, String),
    /// Its present host name.
    pub hostname: Option<String>,
}

/// The entries, and what the operator should know about them.
#[derive(Debug)]
pub struct Site {
    pub masters: Vec<Entry>,
    pub warnings: Vec<String>,
}

/// Describes the `hosts`, each with the address at which it answered. They are workers if there are `masters`.
///
/// # Errors
/// They cannot share the `vips`, or have the same identity.
pub fn describe(hosts: &[(IpAddr, Facts)], vips: &[IpAddr], masters: &[Entry]) -> Result<Site, String> {
    let (letter, user) = if masters.is_empty() { ('m', "etcd") } else { ('w', "Kubernetes") };
    let (mut links, mut warnings) = (Vec::new(), Vec::new());
    for (address, facts) in hosts {
        let own = link(*address, facts, if masters.is_empty() { vips } else { &[] })?;
        if own.is_dynamic {
            warnings.push(format!("{address} comes from DHCP or a router, and {user} needs it to stay; reserve it"));
        }
        links.push(own);
    }
    let all = || hosts.iter().map(|(_, facts)| facts).zip(&links);
    let hostname = |facts: &Facts| known(&facts.identity.hostname);
    let labels =
        all().map(|(facts, _)| hostname(facts)?.split('.').next()?.to_ascii_lowercase().parse::<NodeName>().ok());
    let numbered = || (1..=hosts.len()).filter_map(|number| format!("{letter}{number}").parse().ok()).collect();
    let names = distinct(labels.map(|label| label.filter(|it| masters.iter().all(|master| master.name != *it))))
        .unwrap_or_else(numbered);
    // A network card's address survives a reinstallation. That of a bond or bridge can change at any boot.
    let mac = |is_physical: bool| {
        all().map(move |(_, link)| Some(link.mac.filter(|_| link.is_physical || !is_physical)?.to_string()))
    };
    let candidates = [
        ("mac", distinct(mac(true))),
        ("machineId", distinct(all().map(|(facts, _)| known(&facts.identity.machine_id)))),
        ("mac", distinct(mac(false))),
    ];
    let (key, values) = candidates.into_iter().find_map(|(key, values)| Some((key, values?))).ok_or(
        "two addresses lead to one host, or to clones with the same machine id and MAC address; correct --hosts",
    )?;
    let entry = |(((address, facts), name), value): ((&(IpAddr, Facts), _), _)| Entry {
        name,
        address: *address,
        identity: (key, value),
        hostname: hostname(facts),
    };
    Ok(Site { masters: hosts.iter().zip(names).zip(values).map(entry).collect(), warnings })
}

/// Returns the host's entry for `address`, if its link can carry the `vips`.
fn link<'a>(address: IpAddr, facts: &'a Facts, vips: &[IpAddr]) -> Result<&'a Address, String> {
    let own = facts.address(address).ok_or_else(|| {
        format!("the host that answers at {address} does not have that address; give --hosts the one on its own link")
    })?;
    let on_link = || facts.addresses.iter().filter(|it| it.link == own.link);
    for vip in vips {
        if facts.address(*vip).is_some() {
            return Err(format!("{address} has the address {vip} already; give --vip a free one"));
        }
        if !on_link().any(|it| it.subnet.contains(*vip)) {
            let subnet = own.subnet.net().trunc();
            return Err(format!(
                "{vip} is in no subnet of {} on {address}; give --vip a free address in {subnet}",
                own.link
            ));
        }
    }
    Ok(own)
}

fn known(fact: &Fact<impl ToString>) -> Option<String> {
    if let Fact::Known(value) = fact { Some(value.to_string()) } else { None }
}

/// Returns the values if every host has one of its own.
fn distinct<T: Ord>(values: impl Iterator<Item = Option<T>>) -> Option<Vec<T>> {
    values.collect::<Option<Vec<T>>>().filter(|all| all.iter().collect::<BTreeSet<_>>().len() == all.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::facts::tests::stock;

    fn described(lines: &str, vip: [u8; 4]) -> Result<Site, String> {
        describe(&[1, 2, 3].map(|number| ([10, 20, 0, 10 + number].into(), stock(number, lines))), &[vip.into()], &[])
    }

    #[test]
    fn names_and_identities_are_those_that_tell_the_hosts_apart() {
        for (lines, name, key) in [
            ("physical eno1", "node2", "mac"),
            ("", "node2", "machineId"),
            ("hostname debian\nmachine-id 0b7e5ac0ffee40d1a1b2c3d4e5f607ff", "m2", "mac"),
            ("hostname no_name", "m2", "machineId"),
        ] {
            let second = described(lines, [10, 20, 0, 100]).unwrap().masters.remove(1);
            assert_eq!((second.name.as_str(), second.identity.0), (name, key), "{lines}");
        }
    }

    #[test]
    fn a_vip_has_to_be_free_and_on_each_hosts_link() {
        assert!(described("", [10, 30, 0, 100]).unwrap_err().ends_with("a free address in 10.20.0.0/24"));
        assert!(described("address 3: eno2 inet 10.30.0.1/24", [10, 30, 0, 100]).is_err());
        assert!(described("", [10, 20, 0, 12]).unwrap_err().contains("already"));
        assert!(describe(&[([192, 0, 2, 1].into(), stock(1, ""))], &[], &[]).unwrap_err().contains("does not have"));
        let twice = [(); 2].map(|()| ([10, 20, 0, 11].into(), stock(1, "")));
        assert!(describe(&twice, &[], &[]).unwrap_err().contains("one host"));
    }
}
