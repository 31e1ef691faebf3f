//! The configuration files of resolved, timesyncd, sshd and containerd.

use quorate_base::paths::Paths;
use quorate_model::manifest::host::{Host, joined};
use quorate_model::manifest::{Manifest, api};

/// Returns the drop-in of systemd-resolved.
pub fn resolved(host: &Host) -> Option<String> {
    let servers = (!host.dns.is_empty()).then(|| format!("DNS=\nDNS={}\nDomains=~.\n", joined(&host.dns, " ")));
    let search = (!host.search.is_empty()).then(|| format!("Domains={}\n", host.search.join(" ")));
    let settings: String = servers.into_iter().chain(search).collect();
    (!settings.is_empty()).then(|| format!("[Resolve]\n{settings}"))
}

/// Returns the drop-in of systemd-timesyncd. A Windows server that runs on its own clock reports a root distance of
/// 10 s, twice the default limit.
pub fn timesyncd(host: &Host) -> Option<String> {
    (!host.ntp.is_empty()).then(|| format!("[Time]\nNTP=\nNTP={}\nRootDistanceMaxSec=30\n", host.ntp.join(" ")))
}

/// Returns the environment file with the proxy and the site's CA, which containerd and quorate's HTTPS client read.
pub fn environment(manifest: &Manifest) -> Option<String> {
    let host = manifest.host.as_ref()?;
    let mut text = String::new();
    if let Some(proxy) = &host.proxy {
        let direct = api::direct_destinations(manifest);
        text = format!("HTTP_PROXY={0}\nHTTPS_PROXY={0}\nNO_PROXY={1}\n", proxy.url, joined(direct, ","));
    }
    if host.ca.is_some() {
        // Go reads these directories in addition to the system's bundle.
        text += &format!("SSL_CERT_DIR=/etc/ssl/certs:{}\n", Paths::default().site_ca().parent()?.display());
    }
    (!text.is_empty()).then_some(text)
}

/// Returns root's authorized keys.
pub fn authorized_keys(host: &Host) -> Option<String> {
    (!host.ssh_keys.is_empty()).then(|| host.ssh_keys.iter().map(|key| format!("{}\n", key.line)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::host::testing::edited;

    #[test]
    fn the_cluster_bypasses_the_proxy() {
        let proxy = "proxy: { url: 'Proxy.example.net:3128/', bypass: ['*.lan', 10.9.1.1/16] }\n    dns:";
        let api = "api: { endpoint: api.example.net }\n  networks: { pods: [10.244.0.0/16] }\n  peerSync";
        let text = environment(&edited(&[("dns:", proxy), ("peerSync", api)]).unwrap()).unwrap();
        let (urls, direct) = text.trim().split_once("NO_PROXY=").unwrap();
        assert_eq!(urls, "HTTP_PROXY=http://proxy.example.net:3128\nHTTPS_PROXY=http://proxy.example.net:3128\n");
        for entry in "10.20.0.100 10.20.0.13 m2 api.example.net 10.244.0.0/16 10.96.0.0/12 lan 10.9.0.0/16".split(' ') {
            assert!(direct.split(',').any(|one| one == entry), "{entry}: {direct}");
        }
    }

    #[test]
    fn without_the_section_nothing_is_rendered() {
        assert_eq!(environment(&edited(&[]).unwrap()), None);
        assert_eq!([resolved, timesyncd, authorized_keys].map(|render| render(&Host::default())), [None, None, None]);
    }
}
