//! The effects of a change of `spec.host` and `spec.peerSync`.

use super::{Effects, both};
use crate::ident::Digest;
use crate::manifest::Manifest;
use crate::manifest::host::proxy::Proxy;
use crate::manifest::host::ssh_key::SshKey;
use crate::manifest::host::{Network, joined};
use crate::plan::Part;

const AT_ONCE: &str = "each master applies it when it accepts the manifest";
const RESTART: &str = "each master restarts containerd; running pods stay";
const TRIAL: &str = "it tries the change under the reboot lock, and reverts if its peers or its gateway stop answering";
const LOCKED_OUT: &str = "this removes the last SSH key: 'quorate apply' stops working unless the hosts have other keys, \
                          and the next manifest has to arrive on a seed volume";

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
    for (kind, was, is) in [
        ("DNS servers", joined(&old.dns, ", "), joined(&new.dns, ", ")),
        ("search domains", old.search.join(", "), new.search.join(", ")),
        ("NTP servers", old.ntp.join(", "), new.ntp.join(", ")),
    ] {
        if was != is {
            effects.add(Part::Network, format!("the {kind} are [{is}] instead of [{was}]"), AT_ONCE, None);
        }
    }
    if old.proxy != new.proxy {
        let what = match &new.proxy {
            Some(Proxy { url, bypass }) => {
                format!("downloads use the proxy {url}, except from the cluster itself and [{}]", bypass.join(", "))
            }
            None => "downloads no longer use a proxy".into(),
        };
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
        let [was, is] = [&old, &new]
            .map(|host| host.networks.get(name).map_or_else(|| "the host's own network".into(), Network::to_string));
        if was != is {
            effects.add(Part::Network, format!("'{name}' gets {is} instead of {was}"), TRIAL, None);
        }
    }
}

fn described(key: &SshKey) -> String {
    if key.options.is_empty() { key.fingerprint.clone() } else { format!("{} ({})", key.fingerprint, key.options) }
}
