//! Decides what a migration does with each flag of the old etcd and of the API server.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

/// The flags of a process, without their dashes.
pub type Flags = BTreeMap<String, String>;

/// The flags that quorate sets itself, or that matter only at a member's first start.
const REPLACED: &str = "name data-dir cert-file key-file trusted-ca-file peer-cert-file peer-key-file peer-trusted-ca-file \
    client-cert-auth peer-client-cert-auth initial-advertise-peer-urls initial-cluster initial-cluster-state \
    initial-cluster-token logger pre-vote strict-reconfig-check";
/// The flags that limit who may use etcd.
const RESTRICTING: &str = "client-crl-file peer-crl-file client-cert-allowed-hostname cipher-suites tls-min-version \
    host-whitelist cors auth-token auth-token-ttl bcrypt-cost";

/// The fate of a flag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    /// It stays, or quorate's own value replaces it.
    Kept,
    /// It becomes this line of `spec.etcd`.
    Carried(String),
    /// Its effect ends, as this note says.
    Reported(String),
    /// The same, and it restricts access or moves data: the operator has to accept that.
    Blocking(String),
}

/// Returns whether Go reads `value` as false.
pub fn is_false(value: &str) -> bool {
    ["0", "f", "false"].contains(&value.to_lowercase().as_str())
}

/// Returns the host and port of each URL in a list.
pub fn authorities(urls: &str) -> impl Iterator<Item = &str> {
    urls.split(',').filter_map(|url| url.trim().rsplit("://").next()?.split('/').next())
}

/// Returns the fate of a flag of the member at `own`. Values stay out of the notes, except for URLs: they may be secret.
pub fn of_etcd(flag: &str, value: &str, own: IpAddr) -> Fate {
    let is_in = |names: &str| names.split_whitespace().any(|name| name == flag);
    let ends = |served: &[String]| {
        let others: Vec<_> = value.split(',').filter(|url| !served.iter().any(|it| it == url)).collect();
        match others.is_empty() {
            true => Fate::Kept,
            false => Fate::Reported(format!(
                "etcd's --{flag} loses {}; point their clients at {}",
                others.join(","),
                served.join(",")
            )),
        }
    };
    let url = |port: u16| format!("https://{}", SocketAddr::new(own, port));
    match (flag, value.parse::<u64>().ok().filter(|number| *number > 0)) {
        ("heartbeat-interval", Some(ms)) => Fate::Carried(format!("heartbeat: {ms}ms")),
        ("election-timeout", Some(ms)) => Fate::Carried(format!("election: {ms}ms")),
        ("snapshot-count", Some(count)) => Fate::Carried(format!("snapshotCount: {count}")),
        ("quota-backend-bytes", Some(bytes)) => Fate::Carried(format!("quota: {}MiB", bytes.div_ceil(1 << 20))),
        ("max-request-bytes", Some(bytes)) => Fate::Carried(format!("maxRequestBytes: {}KiB", bytes.div_ceil(1024))),
        ("listen-client-urls", _) => ends(&[url(2379), "https://127.0.0.1:2379".into()]),
        ("advertise-client-urls", _) => ends(&[url(2379)]),
        ("listen-peer-urls", _) => ends(&[url(2380)]),
        ("listen-metrics-urls", _) => ends(&["http://127.0.0.1:2381".into()]),
        ("enable-v2" | "experimental-enable-v2v3", _) if !is_false(value) => Fate::Blocking(format!(
            "etcd's --{flag} is not carried over; move clients of the v2 API, such as flannel, off it"
        )),
        ("client-crl-file" | "peer-crl-file", _) => Fate::Blocking(format!(
            "etcd's --{flag} is not carried over, so revoked certificates of the old CA work until the migration is finished"
        )),
        _ if is_in(RESTRICTING) => Fate::Blocking(format!(
            "etcd's --{flag} restricts access and is not carried over; 'quorate migrate --help' shows how to keep it"
        )),
        _ if is_in(REPLACED) => Fate::Kept,
        _ => Fate::Reported(format!(
            "etcd's --{flag} is not carried over; 'spec.etcd' has the settings that quorate offers"
        )),
    }
}

/// Returns the fate of a flag of the API server. Its pod keeps all but the four that name etcd and its certificates.
pub fn of_api_server(flag: &str, value: &str) -> Fate {
    match flag {
        "etcd-servers-overrides" => Fate::Blocking(format!(
            "the API server's --{flag} names a second etcd, which would refuse quorate's client certificate; remove that flag, \
             or make that etcd trust pki/ca.crt and add its CA to 'spec.pki.trust'"
        )),
        "etcd-servers" if value.contains(',') => {
            Fate::Reported(format!("the API server's --{flag} will name only this master's member"))
        }
        "egress-selector-config-file" => {
            Fate::Reported(format!("the API server keeps --{flag}; it must let connections to etcd go directly"))
        }
        "bind-address" if !["0.0.0.0", "::", "127.0.0.1"].contains(&value) => Fate::Reported(format!(
            "with this --{flag}, quorate cannot probe the API server at 127.0.0.1 and refuses to migrate; set it to 0.0.0.0"
        )),
        _ => Fate::Kept,
    }
}

/// Returns each flag of both programs with its fate.
pub fn fates(etcd: &Flags, own: IpAddr, api_server: &Flags) -> Vec<(String, Fate)> {
    let etcd = etcd.iter().map(|(flag, value)| (flag.clone(), of_etcd(flag, value, own)));
    etcd.chain(api_server.iter().map(|(flag, value)| (flag.clone(), of_api_server(flag, value)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_flag_that_is_known_by_its_full_name_passes_in_silence() {
        let fate = |flag, value| of_etcd(flag, value, [10, 0, 0, 1].into());
        assert_eq!(fate("cert-file", "/a"), Fate::Kept);
        assert_eq!(fate("listen-client-urls", "https://127.0.0.1:2379,https://10.0.0.1:2379"), Fate::Kept);
        for flag in ["listen-client-urls", "listen-client-http-urls", "log-level", "future-file", "discovery-srv-name"]
        {
            assert!(
                matches!(fate(flag, "https://10.9.0.1:2379"), Fate::Reported(note) if note.contains(flag)),
                "{flag}"
            );
        }
        for flag in ["client-crl-file", "client-cert-allowed-hostname", "cipher-suites", "auth-token", "enable-v2"] {
            assert!(matches!(fate(flag, "secret"), Fate::Blocking(note) if !note.contains("secret")), "{flag}");
        }
    }
}
