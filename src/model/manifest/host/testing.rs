//! Fixtures for tests, also those of other packages.

#![allow(clippy::unwrap_used)]

use crate::manifest::Manifest;
use crate::manifest::host::*;
use crate::manifest::parse::parse;

const EXAMPLE: &str = include_str!("../../../../spec/examples/servers.yaml");

pub fn edited(edits: &[(&str, &str)]) -> Result<Manifest, String> {
    let text = edits.iter().fold(EXAMPLE.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    });
    parse("m.yaml", text.as_bytes()).map(|parsed| parsed.manifest).map_err(|findings| findings.to_string())
}

pub fn network(edits: &[(&str, &str)]) -> Network {
    edited(edits).unwrap().host.unwrap().networks.pop_first().unwrap().1
}

/// Returns the example with these links, and an address on the link `storage` for each master.
pub fn with_links(links: &str) -> Result<Manifest, String> {
    let own = [1, 2, 3].map(|n| {
        (
            format!("name: m{n},"),
            format!("name: m{n}, host: {{ links: [{{ name: storage, addresses: [10.30.0.1{n}/24] }}] }},"),
        )
    });
    let links = format!("links: {links}");
    edited(
        &own.iter()
            .map(|(from, to)| (from.as_str(), to.as_str()))
            .chain([("mtu: 1500", links.as_str())])
            .collect::<Vec<_>>(),
    )
}
