//! Names that mean something else to other programs.

use super::Found;
use crate::manifest::document::Spec;
use crate::yaml::read::Written;
use quorate_base::ident::{LinkLabel, Mac};

/// Returns why no master can have this name, if so.
pub(super) fn reserved(name: &str) -> Option<&'static str> {
    let last = name.rsplit('.').next().unwrap_or(name);
    let number = !last.is_empty() && last.bytes().all(|byte| byte.is_ascii_digit())
        || last.strip_prefix("0x").is_some_and(|hex| hex.bytes().all(|byte| byte.is_ascii_hexdigit()));
    match name {
        "localhost" | "localhost.localdomain" | "ip6-localhost" | "ip6-loopback" | "broadcasthost" => {
            Some("that name resolves to each host's own loopback")
        }
        // inet_aton(3) and every program that uses it.
        _ if number => Some("programs read a number in place of a host as an IPv4 address"),
        _ => None,
    }
}

/// Returns every link that is named, each with its field.
fn labels(spec: &Spec) -> impl Iterator<Item = (String, &Written<LinkLabel>)> {
    let common = spec.vip.as_ref().and_then(|vip| vip.value.interface.as_ref());
    let masters = spec.masters.iter().flat_map(|masters| masters.value.iter().enumerate());
    let own = masters
        .filter_map(|(at, master)| Some((format!("spec.masters[{at}].interface"), master.value.interface.as_ref()?)));
    common.map(|label| ("spec.vip.interface".to_owned(), label)).into_iter().chain(own)
}

/// Returns whether a label means the loopback: by its name, that of one of its addresses, or its MAC address.
fn is_loopback(label: &str) -> bool {
    label == "lo" || label.starts_with("lo:") || label.parse() == Ok(Mac([0; 6]))
}

/// Links whose names are most likely mistaken: no link is called so, and each host would say that it has none.
pub(super) fn unlikely(spec: &Spec, found: &mut Found<'_>) {
    for (field, label) in labels(spec).take(MOST_LABELS) {
        let text = label.value.as_str();
        let digits: String = text.chars().filter(char::is_ascii_hexdigit).collect();
        let separated = digits.len() == 12 && text.chars().all(|it| it.is_ascii_hexdigit() || "-.:".contains(it));
        let (why, instead) = match text.parse::<Mac>() {
            Ok(Mac(octets)) if octets[0] & 1 == 1 => {
                ("it is a multicast MAC address", "write the one that 'ip link' shows".to_owned())
            }
            Ok(_) => continue,
            Err(_) if separated && digits != text => {
                let pairs: Vec<&str> = (0..6).map(|at| &digits[2 * at..2 * at + 2]).collect();
                ("a MAC address has colons here", format!("write '{}'", pairs.join(":").to_lowercase()))
            }
            Err(_) if text.contains(':') => (
                "this is an address label; the interface name is the part before the colon",
                format!("write '{}'", text.split(':').next().unwrap_or_default()),
            ),
            Err(_) => continue,
        };
        found.warning("unlikely-interface", &field, &label.place, format!("no link is called '{text}'"), why, &instead);
    }
}

/// More masters are refused anyway.
const MOST_LABELS: usize = 16;

/// The names and links of masters.
pub(super) fn masters(spec: &Spec, found: &mut Found<'_>) {
    for (path, entry) in spec.all_hosts() {
        let Some(Written { value, place }) = &entry.name else { continue };
        let is_seed = value.as_str() == "workers" && !spec.all_workers().is_empty();
        if let Some(why) = reserved(&value.to_string()).or(is_seed.then_some("the workers' seed has that name")) {
            found.invalid(
                "reserved-name",
                &format!("{path}.name"),
                place,
                format!(
                    "'{value}' cannot be the name of a {}",
                    if path.starts_with("spec.workers") { "worker" } else { "master" }
                ),
                why,
                "give it a name with a letter of its own, for example 'm1'",
            );
        }
    }
    for (field, label) in labels(spec) {
        if is_loopback(label.value.as_str()) {
            found.invalid(
                "loopback-interface",
                &field,
                &label.place,
                format!("'{}' cannot carry the virtual IP", label.value),
                "it is each host's loopback: no other host would ever see the address",
                "write the link that faces the clients, for example 'eth0'",
            );
        }
    }
}
