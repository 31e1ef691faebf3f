//! Finds the software that holds the API's VIP on this master, and drafts its routers.

use crate::migration::identify::{self, KubeVip, Pods};
use crate::migration::wire::Advert;
use crate::migration::{Error, Result, listen};
use crate::process::{self, Process};
use quorate_model::import::{Draft, Router, files};
use quorate_model::manifest::host::joined;
use quorate_model::manifest::migration::Service;
use quorate_vrrp::packet::Version;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Returns the draft of the software that holds the API's address, which `named` may give, and its service.
pub(super) fn read(pods: &Pods, masters: &[IpAddr], named: Option<IpAddr>) -> Result<(Draft, Option<Service>)> {
    let endpoint = identify::endpoint();
    let resolved = || endpoint.iter().flat_map(|at| identify::resolve(at)).map(|at| at.ip()).collect();
    let mut api: Vec<IpAddr> = named.map_or_else(resolved, |vip| vec![vip]);
    api.retain(|at| !at.is_loopback() && !masters.contains(at));
    api.iter().try_for_each(|vip| pods.no_daemon_set(*vip))?;
    let endpoint = named.map(|vip| vip.to_string()).or(endpoint).unwrap_or("unknown".into());
    let is_api = |router: &Router| router.addresses.iter().any(|at| api.contains(at));

    let kube_vips = pods.kube_vips().into_iter().filter(|_| process::named("kube-vip").next().is_some());
    let mut found = kube_vips.map(|pod| Ok((kube_vip(&pod), pods.alone(&pod.file)?))).collect::<Result<Vec<_>>>()?;
    let mut unread = Ok(());
    for (file, process) in configurations() {
        match keepalived(file, process, masters).and_then(|draft| Ok((draft, pods.service("keepalived", process)?))) {
            Ok(candidate) => found.push(candidate),
            Err(error) => unread = Err(error),
        }
    }
    let is_held = found.iter().any(|(draft, _)| draft.routers.iter().any(is_api));
    let (mut chosen, others): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|(draft, _)| !is_held || draft.routers.iter().any(is_api));
    let describe = |(draft, service): &(Draft, Service)| {
        format!("{service} has {}", joined(draft.routers.iter().flat_map(|router| &router.addresses), ", "))
    };
    let all = format!("the API's endpoint is {endpoint}, and {}", joined(chosen.iter().map(describe), ", and "));
    unread.or_else(|error| if is_held { Ok(()) } else { Err(error) })?;
    let Some((mut draft, service)) = chosen.pop() else {
        let router = Router { interface: "auto".into(), addresses: named.into_iter().collect(), ..Router::default() };
        let mut draft = Draft { switched: true, routers: vec![router], ..Draft::default() };
        draft.note("neither keepalived nor a static pod of kube-vip holds a VIP here; check 'spec.vip.addresses'");
        return Ok((draft, None));
    };
    match (is_held, chosen.is_empty()) {
        (true, true) => draft.routers.sort_by_key(|router| !is_api(router)),
        (true, false) => return Err(Error::Refused(format!("{all}; stop one of them"))),
        (false, true) if api.is_empty() && draft.routers.len() == 1 => {
            draft.note(format!("{all}; check that this is the API's VIP"))
        }
        (false, _) => {
            return Err(Error::Refused(format!("{all}; if one of these is the API's VIP, add '--vip ADDRESS'")));
        }
    }
    others.iter().for_each(|other| draft.note(format!("{} and keeps running", describe(other))));
    Ok((draft, Some(service)))
}

fn kube_vip(pod: &KubeVip) -> Draft {
    let interface =
        pod.variables.get("vip_interface").filter(|name| !name.is_empty()).map_or("auto".into(), String::clone);
    let router = Router { interface, addresses: pod.addresses.clone(), ..Router::default() };
    let mut draft = Draft { switched: true, routers: vec![router], ..Draft::default() };
    for (name, lost) in [
        ("svc_enable", "addresses of Services; run a kube-vip for them after the migration"),
        ("lb_enable", "load balancing; the VIP's holder serves all requests"),
        ("bgp_enable", "BGP; the masters and the VIP must share one subnet"),
    ] {
        if pod.variables.get(name).is_some_and(|value| !crate::migration::flags::is_false(value)) {
            draft.note(format!("quorate does not take over kube-vip's {lost}"));
        }
    }
    draft
}

/// Returns the last value of one of keepalived's options, as getopt_long(3) reads it.
fn option(words: &[String], short: char, long: &str) -> Option<String> {
    /// The short options after which the rest of the word is a value.
    const WITH_VALUE: &str = "fiSprcbsugtM";
    let value = |(at, word): (usize, &String)| {
        let rest = match word.strip_prefix("--").map(|word| word.split_once('=').unwrap_or((word, ""))) {
            Some((name, rest)) => (name.len() > 1 && long.starts_with(name)).then_some(rest)?,
            None => {
                word.strip_prefix('-')?.trim_start_matches(|letter| !WITH_VALUE.contains(letter)).strip_prefix(short)?
            }
        };
        if rest.is_empty() { words.get(at + 1).cloned() } else { Some(rest.to_owned()) }
    };
    words.iter().enumerate().rev().find_map(value)
}

/// Returns the file of each running keepalived, with its first process.
fn configurations() -> BTreeMap<PathBuf, Process> {
    const USUAL: [&str; 2] = ["/etc/keepalived/keepalived.conf", "/usr/local/etc/keepalived/keepalived.conf"];
    let mut found = BTreeMap::new();
    for process in process::named("keepalived") {
        let named = option(&process.words(), 'f', "use-file");
        let files = named.as_deref().map_or(USUAL.to_vec(), |file| vec![file]);
        let file = files.iter().find_map(|file| process.on_host(file));
        found.entry(file.unwrap_or_else(|| process.inside(files[0]))).or_insert(process);
    }
    found
}

fn keepalived(file: PathBuf, process: Process, masters: &[IpAddr]) -> Result<Draft> {
    let (hostname, id) = (nix::unistd::gethostname().unwrap_or_default(), option(&process.words(), 'i', "config-id"));
    let draft = files::keepalived(&[file], id.as_deref().or(hostname.to_string_lossy().split('.').next()));
    let mut draft = draft.map_err(|why| Error::Refused(quorate_base::sanitize::sentence(&why)))?;
    let longest = draft.routers.iter().filter_map(|router| u64::try_from(router.interval_ms).ok()).max();
    correct(&mut draft, &listen::adverts(Duration::from_millis(longest.unwrap_or_default()))?, masters);
    Ok(draft)
}

/// Replaces what the file says by what keepalived sends. A router that was not heard is not shared.
fn correct(draft: &mut Draft, heard: &[Advert], masters: &[IpAddr]) {
    for mut router in std::mem::take(&mut draft.routers) {
        let vips = joined(&router.addresses, ", ");
        let own: Vec<_> = heard.iter().filter(|advert| advert.names(&router.addresses)).collect();
        match (own.first(), own.iter().find_map(|advert| advert.obstacle(masters))) {
            (None, _) => draft.switch(&vips, "advertisements that this master does not hear"),
            (_, Some(what)) => draft.switch(&vips, what),
            (Some(advert), None) if !draft.switched => {
                let sent = Router {
                    id: Some(advert.id),
                    addresses: advert.vips().collect(),
                    unicast: !advert.destination.is_multicast(),
                    v2: advert.version == Version::V2,
                    pseudo_header: advert.pseudo_header,
                    interval_ms: advert.interval_ms,
                    password: advert.password.clone(),
                    ..router.clone()
                };
                if std::mem::replace(&mut router, sent) != router {
                    draft.note(format!("{vips}: keepalived advertises other values than its file seems to have; the manifest has the advertised ones"));
                }
            }
            _ => {}
        }
        if router.unicast && !router.peers.iter().all(|peer| masters.contains(peer)) {
            router.unicast = false;
            draft.switch(&vips, "unicast between other addresses than the masters'");
            draft.note(format!("{vips} will use multicast; 'quorate preflight' tests whether the network passes it"));
        }
        draft.routers.push(router);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn options_are_read_as_getopt_reads_them() {
        let file = |line: &str| super::option(&line.split(' ').map(str::to_owned).collect::<Vec<_>>(), 'f', "use-file");
        for line in ["k -nlf /a", "k -nf/a", "k --use-file=/a -n", "k --use /a", "k -f /b -f /a -p/run/f"] {
            assert_eq!(file(line).as_deref(), Some("/a"), "{line}");
        }
        assert_eq!(file("k --dont-fork -i first"), None);
    }
}
