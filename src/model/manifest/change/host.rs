//! The effects of a change of `spec.host` and `spec.peerSync`.

use super::{Effects, both};
use crate::manifest::Manifest;
use crate::manifest::host::proxy::Proxy;
use crate::manifest::host::ssh_key::SshKey;
use crate::manifest::host::{Link, Network, joined};
use quorate_base::ident::Digest;
use quorate_base::plan::Part;

const AT_ONCE: &str = "each master applies it when it accepts the manifest";
const RESTART: &str = "each master restarts containerd; running pods stay";
const TRIAL: &str = "it tries the change under the reboot lock, and reverts if its peers or its gateway stop answering";
const LOCKED_OUT: &str = "this removes the last SSH key: 'quorate apply' stops working unless the hosts have other keys, \
                          and the next manifest has to arrive on a seed volume";
const COREDNS: &str = "CoreDNS on a master keeps the old servers: afterwards, run \
                       'kubectl -n kube-system rollout restart deployment coredns'";
const CNI: &str = "a link is replaced, also if the trial fails, and the CNI plugin's links and routes on it are lost: \
                   afterwards, restart the plugin's pod there, or use 'quorate reboot'";

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    if before.peer_sync != after.peer_sync {
        let verb = if after.peer_sync { "fetch" } else { "no longer fetch" };
        effects.add(Part::Manifest, format!("masters {verb} newer generations from each other"), AT_ONCE, None);
    }
    let (old, new) = (before.host.clone().unwrap_or_default(), after.host.clone().unwrap_or_default());
    for key in new.ssh_keys.iter().filter(|key| !old.ssh_keys.contains(key)) {
        let risk = (!key.options.is_empty() && new.ssh_keys.iter().all(|key| !old.ssh_keys.contains(key)))
            .then_some("no present key stays: if these options exclude your workstation, you are locked out");
        effects.add(Part::Network, format!("the SSH key {} may log in as root", described(key)), AT_ONCE, risk);
    }
    for key in old.ssh_keys.iter().filter(|key| !new.ssh_keys.contains(key)) {
        let what = format!("the SSH key {} may no longer log in", described(key));
        effects.add(Part::Network, what, AT_ONCE, new.ssh_keys.is_empty().then_some(LOCKED_OUT));
    }
    for (kind, was, is, risk) in [
        ("DNS servers", joined(&old.dns, ", "), joined(&new.dns, ", "), before.api.as_ref().map(|_| COREDNS)),
        ("search domains", old.search.join(", "), new.search.join(", "), None),
        ("NTP servers", old.ntp.join(", "), new.ntp.join(", "), None),
    ] {
        if was != is {
            effects.add(Part::Network, format!("the {kind} are [{is}] instead of [{was}]"), AT_ONCE, risk);
        }
    }
    if old.proxy != new.proxy {
        let [was, is] = [&old, &new].map(|host| match &host.proxy {
            Some(Proxy { url, bypass }) if bypass.is_empty() => format!("the proxy {url}"),
            Some(Proxy { url, bypass }) => format!("the proxy {url} (not for {})", bypass.join(", ")),
            None => "no proxy".into(),
        });
        let what = format!("downloads use {is} instead of {was}");
        effects.add(Part::Network, what, RESTART, Some("if this is wrong, image pulls and downloads fail"));
    }
    if old.ca != new.ca {
        let blocks = new.ca.iter().flat_map(pem::parse_many).flatten();
        let digests = joined(blocks.map(|block| format!("sha256:{}", Digest::of(block.contents()))), ", ");
        effects.add(Part::Network, format!("downloads trust the site CAs [{digests}]"), RESTART, None);
    }
    for name in both(before, after).into_iter().map(|(master, _)| &master.name) {
        if let Some(hostname) = new.names.get(name).filter(|hostname| old.names.get(name) != Some(hostname)) {
            let risk = "a kubelet that joined under another host name has to join again";
            effects.add(Part::Network, format!("'{name}' gets the host name '{hostname}'"), AT_ONCE, Some(risk));
        }
        let [was, is] = [&old, &new].map(|host| parts(host.networks.get(name)));
        let only = |these: &[String], not: &[String]| joined(these.iter().filter(|part| !not.contains(part)), "; ");
        let what = match (only(&is, &was).as_str(), only(&was, &is).as_str()) {
            _ if was == is => continue,
            ("", "") => format!("'{name}' gets its links and routes in another order"),
            (added, "") => format!("'{name}' gets {added}"),
            ("", removed) => format!("'{name}' loses {removed}"),
            (added, removed) => format!("'{name}' gets {added} instead of {removed}"),
        };
        let harms_cni = before.api.is_some() && replaces_link(old.networks.get(name), new.networks.get(name));
        effects.add(Part::Network, what, TRIAL, harms_cni.then_some(CNI));
    }
}

/// Returns whether a link that a CNI plugin may be using goes away or changes.
fn replaces_link(old: Option<&Network>, new: Option<&Network>) -> bool {
    let is_stacked = |link: &Link| link.bond.is_some() || link.vlan.is_some();
    let Some((old, new)) = old.zip(new) else {
        return old.or(new).is_some_and(|it| it.all_links().iter().any(is_stacked));
    };
    let [was, is] = [old, new].map(|network| {
        let device = |link: Link| (link.ports, link.bond.map(|mode| (mode, network.dhcp)), link.vlan, link.mtu);
        network.all_links().into_iter().map(device).collect::<Vec<_>>()
    });
    !is.starts_with(&was)
}

/// Describes each link and each route.
fn parts(network: Option<&Network>) -> Vec<String> {
    let Some(network) = network else { return vec!["the host's own network".into()] };
    let routes = network.routes.iter().map(|route| format!("a route to {} via {}", route.to, route.via));
    [network.to_string()].into_iter().chain(network.links.iter().map(ToString::to_string)).chain(routes).collect()
}

fn described(key: &SshKey) -> String {
    if key.options.is_empty() { key.fingerprint.clone() } else { format!("{} ({})", key.fingerprint, key.options) }
}
