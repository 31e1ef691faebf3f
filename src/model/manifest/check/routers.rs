//! The rules for `spec.routers`: those of the first router, and that no two routers share an id or an address.

use super::{Found, address, masters, probe, router};
use crate::manifest::document::{Document, Spec};
use crate::manifest::parse::derived_router_id;
use std::collections::BTreeMap;

/// Bounds the work of checking a manifest.
const MOST_ROUTERS: usize = 16;

pub(super) fn routers(document: &Document, spec: &Spec, found: &mut Found<'_>) {
    let Some(written) = spec.routers.as_ref().filter(|_| found.all_read("spec.routers")) else { return };
    if written.value.len() > MOST_ROUTERS {
        let (what, why) = (format!("more than {MOST_ROUTERS} routers"), "each costs advertisements and probes");
        return found.invalid(
            "routers",
            "spec.routers",
            &written.place,
            what,
            why,
            "give one router several addresses",
        );
    }
    let cluster = document.metadata.as_ref().and_then(|metadata| metadata.value.cluster_id.as_ref());
    let mut default_id = cluster.map(|id| u64::from(derived_router_id(&id.value).octet()));
    let (mut ids, mut addresses) = (BTreeMap::new(), BTreeMap::new());
    for (path, one) in spec.all_routers() {
        let id = one.vrrp.as_ref().and_then(|vrrp| Some(vrrp.value.router_id.as_ref()?.value.number));
        let fault = match id.or(default_id.take()) {
            Some(id) => ids.insert(id, path.clone()).map(|other| format!("'{other}' has the router id {id} too")),
            None => Some("this router has no 'routerId'".into()),
        };
        if let (Some(what), Some(vrrp), true) = (fault, &one.vrrp, path != "spec") {
            let why = "masters tell virtual routers apart by their ids";
            found.invalid("routers", &format!("{path}.vrrp"), &vrrp.place, what, why, "write an unused 'routerId'");
        }
        for vip in one.vip.iter().flat_map(|vip| &vip.value.addresses).flat_map(|list| &list.value) {
            if let Some(other) = addresses.insert(vip.value, path.clone()).filter(|other| *other != path) {
                let (what, why) = (format!("'{other}' has {} too", vip.value), "two masters could hold it at once");
                found.invalid("routers", &format!("{path}.vip"), &vip.place, what, why, "keep it in one router");
            }
        }
        if path != "spec" {
            as_first(&Spec { vip: one.vip, vrrp: one.vrrp, health: one.health, ..spec.clone() }, &path, found);
        }
    }
}

/// Checks a router as if it were the cluster's own, and reports the new findings below `path`.
fn as_first(spec: &Spec, path: &str, found: &mut Found<'_>) {
    let mut own = Found { unread: found.unread, list: Vec::new() };
    spec.vip.iter().for_each(|vip| address::vip(&vip.value, &mut own));
    for rules in [masters::masters, address::networks, router::vrrp, probe::probes] {
        rules(spec, &mut own);
    }
    for mut finding in own.list {
        if !finding.field.starts_with("spec.masters") {
            finding.field = finding.field.replacen("spec", path, 1);
        }
        if !found.list.contains(&finding) {
            found.list.push(finding);
        }
    }
}
