//! The masters that earlier generations named and the one in force does not.
//!
//! Whoever signs several changes of masters in a row may end with a manifest none of whose masters is a member of etcd
//! yet. The members are former masters then, and they serve until others vote in their place.

use super::Manifest;
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Returns every master of `before`, oldest generation first, that `now` does not name at that address. Each has the
/// last address that it had.
pub fn masters<'a>(before: impl IntoIterator<Item = &'a Manifest>, now: &Manifest) -> BTreeMap<NodeName, IpAddr> {
    let named = before.into_iter().flat_map(|manifest| &manifest.voters);
    let mut former: BTreeMap<_, _> = named.map(|master| (master.name.clone(), master.address)).collect();
    former.retain(|_, address| now.voters.iter().all(|master| master.address != *address));
    former
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn former_masters_are_known_by_the_last_address_that_no_master_has_now() {
        let text = include_str!("../../../spec/examples/three-masters.yaml");
        let first = super::super::parse::parse("manifest.yaml", text.as_bytes()).unwrap().manifest;
        let with = |masters: &[(&str, &str)]| {
            let named = masters.iter().zip(&first.voters).map(|((name, address), master)| super::super::Master {
                name: name.parse().unwrap(),
                address: address.parse().unwrap(),
                ..master.clone()
            });
            Manifest { voters: named.collect(), ..first.clone() }
        };
        let signed = [
            with(&[("m1", "10.0.0.1"), ("m2", "10.0.0.2"), ("m3", "10.0.0.3")]),
            with(&[("m1", "10.0.0.9"), ("m2", "10.0.0.2"), ("m3", "10.0.0.3")]),
            with(&[("m4", "10.0.0.4"), ("m2", "10.0.0.2"), ("m3", "10.0.0.3")]),
        ];
        let now = with(&[("m4", "10.0.0.4"), ("m5", "10.0.0.2"), ("m3", "10.0.0.3")]);
        let known = masters(&signed, &now).into_iter().map(|(name, address)| format!("{name} {address}"));
        assert_eq!(known.collect::<Vec<_>>(), ["m1 10.0.0.9"], "another master has the address of m2");
        assert_eq!(masters([], &now).len(), 0);
    }
}
