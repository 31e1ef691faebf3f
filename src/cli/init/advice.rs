//! Prints the findings about a generated manifest in terms of the flags that produced it.

use quorate_base::warnln;
use quorate_model::yaml::finding::{Findings, Weight};
use std::collections::BTreeSet;

/// The remedy for each field, by the start of its path.
const REMEDIES: [(&str, &str); 14] = [
    ("spec.vip", "correct --vip; it is a free address in the subnet of each --master"),
    ("spec.masters", "correct --master or --hosts"),
    ("spec.host.network.bond", "add '--bond active-backup' or '--bond 802.3ad'"),
    (
        "spec.host.network.gateways",
        "give the router's address with --gateway; add --on-link if it is outside the subnet",
    ),
    ("spec.host.network.prefixLength", "correct the prefix length of --vip"),
    ("spec.host.network.vlan", "correct --vlan"),
    ("spec.host.network.mtu", "correct --mtu"),
    ("spec.host.dns", "give the site's DNS servers with --dns"),
    ("spec.host.search", "write the full name, or add '--search DOMAIN'"),
    ("spec.host.ntp", "correct --ntp"),
    ("spec.host.proxy", "correct --proxy"),
    ("spec.api", "correct --api-endpoint"),
    ("spec.networks.pods", "choose a free range with --pods, such as 10.244.0.0/16 or fd00:10:244::/56"),
    ("spec.networks.services", "choose a free range with --services, such as 172.30.0.0/16 or fd00:10:96::/112"),
];

/// Prints each finding once.
pub(super) fn print(findings: &Findings) {
    let mut seen = BTreeSet::new();
    // 'quorate pki init' comes next, and pins the CA.
    for finding in findings.list().iter().filter(|finding| finding.rule != "no-ca" && seen.insert(&finding.what)) {
        let remedy = REMEDIES.iter().find(|(field, _)| finding.field.starts_with(field));
        let remedy = remedy.map_or(finding.instead.as_str(), |(_, remedy)| remedy);
        let level = if finding.weight == Weight::Warning { "warning" } else { "error" };
        warnln!("{level}[{}]: {}", finding.rule, finding.what);
        warnln!("  = why: {}", finding.why);
        warnln!("  = help: {remedy}");
    }
}
