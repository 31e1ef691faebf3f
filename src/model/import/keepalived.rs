//! Turns keepalived's VRRP instances into virtual routers, with a note for each setting that has no equivalent.

use super::syntax::Entry;
use super::{Draft, Master, Router};
use quorate_base::ident::{LinkLabel, Password};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::str::FromStr;
use std::time::Duration;

/// Keywords that are carried over, or that concern only keepalived's own process.
const SILENT: &str = "advert_int auth_pass auth_type enable_script_security global_defs interface mcast_src_ip nopreempt \
    authentication priority router_id script_user state unicast_peer unicast_src_ip unicast_ttl v3_checksum_as_v2 version \
    virtual_ipaddress virtual_ipaddress_excluded virtual_router_id vrrp_instance vrrp_script vrrp_version";

/// Parts of other keywords, each with what replaces them.
const REPLACED: &[(&str, &str)] = &[
    ("@", "it depends on the host name; run 'quorate import' on a master"),
    ("include", "no file matches it here; run 'quorate import' on a master"),
    ("dont_track_primary", "quorate always releases the VIP when its link is down"),
    ("track_src_ip", "quorate always releases the VIP when its source address is gone"),
    ("track_interface", "quorate follows the VIP's own link only"),
    ("track_", "quorate runs no scripts and adds no weights; write an https, http or tcp probe under 'health'"),
    ("garp", "quorate announces the VIP six times after a move, then every 5 s"),
    ("notif", "use quorate's metrics, or 'quorate status --watch'"),
    ("smtp", "use quorate's alerts"),
    ("virtual_server", "quorate does not balance load, and this IPVS service ends with keepalived; use HAProxy"),
    ("sync_group", "put addresses that move together into one router"),
    ("preempt", "set 'preempt' and 'preemptDelay' under 'vrrp'"),
    ("vmac", "the VIP uses the link's own MAC address"),
    ("routes", "put routes into the host's network configuration"),
];

/// Returns the draft for the configurations of one or more masters.
///
/// # Errors
/// A needed value is missing or malformed, or the files contradict each other.
pub fn draft(files: &[Entry]) -> Result<Draft, String> {
    let (mut draft, mut priorities) = (Draft::default(), BTreeMap::<IpAddr, u8>::new());
    for file in files {
        let mut instances: Vec<&Entry> = Vec::new();
        for instance in file.all("vrrp_instance") {
            match instances.iter().find(|first| first.word(1) == instance.word(1)) {
                Some(first) => draft
                    .note(format!("{}: skipped, as in keepalived: {} has the same name", instance.place, first.place)),
                None => instances.push(instance),
            }
        }
        instances.sort_by_key(|instance| !instance.word(1).to_lowercase().contains("api"));
        let settings = file.block.iter().chain(file.inside("global_defs")).chain(file.inside("vrrp_instance"));
        settings.for_each(|entry| remark(entry, &mut draft));
        if !(1..=17).contains(&instances.len()) {
            let hint = draft
                .notes
                .iter()
                .find(|note| note.contains("'include"))
                .map_or("name a master's keepalived.conf", String::as_str);
            return Err(format!(
                "{} has {} 'vrrp_instance' blocks, and a manifest takes 1 to 17; {hint}",
                file.place,
                instances.len()
            ));
        }
        for instance in instances {
            let router = router(file, instance, &mut draft)?;
            if merge(router, instance, &mut draft)? == 0 {
                for peer in instance.inside("unicast_peer") {
                    priorities.entry(value(peer, 0, "an IP address")?).or_default();
                }
                for own in instance.all("unicast_src_ip").chain(instance.all("mcast_src_ip")) {
                    let priority = setting(instance, "priority", "a number up to 255")?.unwrap_or(100);
                    priorities.insert(value(own, 1, "an IP address")?, priority);
                }
            }
        }
    }
    let mut masters: Vec<_> = priorities.into_iter().collect();
    masters.sort_by_key(|(_, priority)| Reverse(*priority));
    draft.masters = (1..).zip(masters).map(|(number, (address, _))| Master::example(number, address)).collect();
    draft.note("'priority' and 'state' are replaced by the order of 'spec.masters'");
    join_families(&mut draft);
    Ok(draft)
}

/// Makes one router of an IPv4 and an IPv6 instance that have the same id on one link.
fn join_families(draft: &mut Draft) {
    for router in std::mem::take(&mut draft.routers) {
        let is_twin = |known: &&mut Router| {
            (known.id, &known.interface) == (router.id, &router.interface)
                && known.addresses.iter().all(|own| router.addresses.iter().all(|it| it.is_ipv4() != own.is_ipv4()))
        };
        let Some(twin) = draft.routers.iter_mut().find(is_twin) else {
            draft.routers.push(router);
            continue;
        };
        twin.addresses.extend(router.addresses);
        draft.note("the IPv4 and IPv6 instances of one router id become one router, whose addresses move together");
    }
}

/// Notes a setting that is not carried over. Its value is left out, because it may be secret.
fn remark(entry: &Entry, draft: &mut Draft) {
    let keyword = entry.word(0);
    if keyword == "vrrp_script" {
        draft.note(format!("{}: the script '{}' was neither read nor run", entry.place, entry.word(1)));
    } else if !SILENT.split(' ').any(|silent| silent == keyword) {
        let instead =
            REPLACED.iter().find(|(part, _)| keyword.contains(part)).map_or("quorate has no such setting", |it| it.1);
        draft.note(format!("{}: '{keyword}' is not carried over: {instead}", entry.place));
    }
}

/// Adds a router, or compares it with the same one of an earlier file. Returns its index.
fn merge(router: Router, instance: &Entry, draft: &mut Draft) -> Result<usize, String> {
    let shares = |known: &Router| known.addresses.iter().any(|address| router.addresses.contains(address));
    let Some(at) = draft.routers.iter().position(shares) else {
        draft.routers.push(router);
        return Ok(draft.routers.len() - 1);
    };
    let interface = draft.routers[at].interface.clone();
    if interface != router.interface {
        draft.routers[at].interface = "auto".into();
        draft.note("the masters name different interfaces; 'auto' is the one with each master's own address");
    }
    let common = |router: &Router| {
        let mut router = Router { interface: String::new(), peers: Vec::new(), ..router.clone() };
        router.addresses.sort_unstable();
        router
    };
    if common(&router) != common(&draft.routers[at]) {
        return Err(format!(
            "{}: an earlier instance has this address with another id, version, interval, password, transport or \
             address list; make them agree",
            instance.place
        ));
    }
    Ok(at)
}

fn router(file: &Entry, instance: &Entry, draft: &mut Draft) -> Result<Router, String> {
    let place = &instance.place;
    let global = |keyword: &str| file.inside("global_defs").filter(|entry| entry.word(0) == keyword).last();
    let has = |keyword: &str| instance.all(keyword).next().is_some();
    let id: NonZeroU8 = setting(instance, "virtual_router_id", "a number from 1 to 255")?
        .ok_or_else(|| format!("{place}: this instance has no 'virtual_router_id'; add it"))?;
    let interface = setting::<LinkLabel>(instance, "interface", "a link")?.map_or("auto".into(), |it| it.to_string());
    let addresses = addresses(instance, &interface, draft)?;
    let seconds = setting(instance, "advert_int", "a number of seconds")?.unwrap_or(1.0);
    let interval_ms = Duration::try_from_secs_f64(seconds + 0.0005).unwrap_or_default().as_millis();
    let v2 = instance.all("version").last().or(global("vrrp_version")).is_none_or(|entry| entry.word(1) != "3");
    // keepalived ignores authentication with version 3 and in strict mode.
    let is_on = |entry: &Entry| !["off", "false", "no"].contains(&entry.word(1));
    let is_strict = instance.all("strict_mode").last().or(global("vrrp_strict")).is_some_and(is_on);
    let auth = |keyword: &str| {
        let lines = instance.inside("authentication").filter(|entry| v2 && !is_strict && entry.word(0) == keyword);
        lines.last().map(|entry| entry.word(1))
    };
    let password = auth("auth_pass").filter(|_| auth("auth_type") == Some("PASS"));
    let unicast = instance.inside("unicast_peer").next().is_some();
    let peers = instance.inside("unicast_peer").map(|peer| value(peer, 0, "an IP address"));
    let peers = peers
        .chain(instance.all("unicast_src_ip").map(|own| value(own, 1, "an IP address")))
        .collect::<Result<_, _>>()?;
    let mut lines = file.inside("global_defs").chain(&instance.block).chain(instance.inside("authentication"));
    let is_unread = |entry: &Entry| match entry.word(0) {
        host if host.starts_with('@') => !["priority", "state", "router_id", "unicast_src_ip"].contains(&entry.word(1)),
        keyword => keyword.starts_with("include") && keyword != "include_check",
    };
    let obstacles = [
        (auth("auth_type") == Some("AH"), "AH authentication"),
        (
            password.is_some_and(|it| {
                it.contains("${") || it.contains(['\\', '\'']) || it.contains(|c| !matches!(c, ' '..='~'))
            }),
            "a password with an unknown parameter, a backslash, a quote or letters outside ASCII",
        ),
        (addresses.iter().any(IpAddr::is_ipv6), "IPv6 addresses"),
        (has("virtual_ipaddress_excluded"), "addresses that are not advertised"),
        (has("use_vmac") || has("use_ipvlan"), "a virtual MAC address or an ipvlan link"),
        (has("auth_hmac"), "'auth_hmac'"),
        (instance.all("old_unicast_checksum").any(|it| it.word(1) != "never"), "'old_unicast_checksum'"),
        (
            password.is_some() && global("vrrp_strict").is_some() && !has("strict_mode"),
            "'vrrp_strict off', with which only versions from 2.3 on send the password",
        ),
        (auth("auth_type") == Some("PASS") && password.is_none(), "'auth_type PASS' and no line with a password"),
        (lines.any(is_unread), "an 'include' or '@' line that cannot be read here"),
        (unicast && instance.all("unicast_ttl").any(|ttl| ttl.word(1) != "255"), "a 'unicast_ttl' below 255"),
        (
            has("mcast_dst_ip") || global("vrrp_mcast_group4").is_some_and(|it| it.word(1) != "224.0.0.18"),
            "another multicast group",
        ),
        (
            !(10..=40_000).contains(&interval_ms) || !interval_ms.is_multiple_of(if v2 { 1000 } else { 10 }),
            "this 'advert_int'",
        ),
    ];
    if let Some((_, what)) = obstacles.iter().find(|(applies, _)| *applies) {
        draft.switch(place, what);
    }
    if !has("nopreempt") {
        draft.note("keepalived moves the VIP back to a preferred master; quorate does so only with 'preempt: true' under 'vrrp'");
    }
    let pseudo_header =
        !v2 && !instance.all("v3_checksum_as_v2").last().or(global("v3_checksum_as_v2")).is_some_and(is_on);
    let password = password.map(|text| Password(text.chars().take(8).collect()));
    Ok(Router { id: Some(id.get()), interface, addresses, unicast, peers, v2, pseudo_header, interval_ms, password })
}

fn addresses(instance: &Entry, interface: &str, draft: &mut Draft) -> Result<Vec<IpAddr>, String> {
    let mut found = Vec::new();
    for entry in instance.inside("virtual_ipaddress").chain(instance.inside("virtual_ipaddress_excluded")) {
        match value(entry, 0, "an IP address")? {
            IpAddr::V6(own) if own.is_unicast_link_local() => draft.note("quorate adds a link-local VIP of its own"),
            address => found.push(address),
        }
        if entry.words.windows(2).any(|pair| pair[0] == "dev" && pair[1] != interface) {
            draft.note(format!(
                "{}: quorate holds a VIP on its router's link; give this one a router in 'spec.routers'",
                entry.place
            ));
        } else if entry.words.len() > 1 || entry.word(0).contains('/') {
            draft.note(
                "a VIP's prefix and label are dropped, which is harmless if its link has an address in that subnet",
            );
        }
    }
    if !(1..=16).contains(&found.len()) {
        return Err(format!(
            "{}: this instance has {} addresses; give it 1 to 16 in 'virtual_ipaddress'",
            instance.place,
            found.len()
        ));
    }
    Ok(found)
}

fn setting<T: FromStr>(block: &Entry, keyword: &str, what: &str) -> Result<Option<T>, String> {
    block.all(keyword).last().map(|entry| value(entry, 1, what)).transpose()
}

fn value<T: FromStr>(entry: &Entry, at: usize, what: &str) -> Result<T, String> {
    let word = entry.word(at);
    let parsed = word
        .split('/')
        .next()
        .filter(|word| !word.is_empty() && !word.contains('$'))
        .and_then(|word| word.parse().ok());
    parsed.ok_or_else(|| format!("{}: '{word}' is not {what}; write the value that the master uses", entry.place))
}
