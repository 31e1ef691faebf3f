//! The address of a probe's target: read once when the configuration is checked, so that one that could never answer is
//! refused and not mistaken for a sick service.

use crate::config::Target;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// A target as it was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Endpoint<'a> {
    /// The address to connect to.
    pub address: SocketAddr,
    /// The request to send there; nothing where a connection is enough.
    pub request: Option<Request<'a>>,
}

/// An HTTP request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request<'a> {
    /// As the URL has it, for the `Host` header.
    pub host: &'a str,
    /// With its slash.
    pub path: &'a str,
}

/// Reads a target. No name is resolved: a probe must not fail because a resolver does.
///
/// # Errors
/// Says what to write instead.
pub fn endpoint(target: &Target) -> Result<Endpoint<'_>, String> {
    match target {
        Target::Tcp(socket) => {
            let address =
                socket.parse().map_err(|_| "it is not an address with a port, such as 127.0.0.1:6443".to_owned())?;
            Ok(Endpoint { address, request: None })
        }
        Target::Http(url) => located(url, "http://", HTTP_PORT),
        Target::Https(url) => {
            let endpoint = over_https(url)?;
            // The daemon holds no certificates and trusts no authority: it could verify no other server.
            if endpoint.address.ip().is_loopback() {
                Ok(endpoint)
            } else {
                Err("over https the daemon asks only this host's own loopback, such as https://127.0.0.1:6443/livez"
                    .into())
            }
        }
    }
}

/// Turns a target at one of the virtual `addresses` into the same port of this host's own loopback. The active master
/// would answer a probe of the VIP for all masters alike: when its service dies, all of them would become unhealthy
/// together and the VIP would stay. `quorate check` refuses such probes; this keeps those right that were accepted
/// before.
pub fn own_service(target: &mut Target, addresses: &BTreeSet<IpAddr>) {
    // At the VIP an HTTPS target is refused as one at any other host, and kubeadm's check script has one there.
    let found = if let Target::Https(url) = target { over_https(url) } else { endpoint(target) };
    let Ok(Endpoint { address, .. }) = found else { return };
    if !addresses.contains(&address.ip().to_canonical()) && !addresses.contains(&address.ip()) {
        return;
    }
    let loopback = if address.ip().to_canonical().is_ipv4() {
        IpAddr::from(Ipv4Addr::LOCALHOST)
    } else {
        IpAddr::from(Ipv6Addr::LOCALHOST)
    };
    let own = SocketAddr::new(loopback, address.port());
    match target {
        Target::Tcp(socket) => *socket = own.to_string(),
        Target::Http(url) | Target::Https(url) => {
            let Some((scheme, rest)) = url.split_once("://") else { return };
            let path = rest.find('/').map_or("", |at| &rest[at..]);
            *url = format!("{scheme}://{own}{path}");
        }
    }
}

fn over_https(url: &str) -> Result<Endpoint<'_>, String> {
    located(url, "https://", HTTPS_PORT)
}

fn located<'a>(url: &'a str, scheme: &str, port: u16) -> Result<Endpoint<'a>, String> {
    let bad = || format!("it is not a URL with an address as its host, such as {scheme}127.0.0.1/healthz");
    let rest = url.strip_prefix(scheme).ok_or_else(bad)?;
    let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    let address = match host.strip_prefix("localhost") {
        Some("") => Some(SocketAddr::from((Ipv4Addr::LOCALHOST, port))),
        Some(given) => given
            .strip_prefix(':')
            .and_then(|given| given.parse().ok())
            .map(|given: u16| (Ipv4Addr::LOCALHOST, given).into()),
        None => host.parse().ok().or_else(|| {
            let bare = host.trim_start_matches('[').trim_end_matches(']');
            bare.parse().ok().map(|address: IpAddr| SocketAddr::new(address, port))
        }),
    };
    Ok(Endpoint { address: address.ok_or_else(bad)?, request: Some(Request { host, path }) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_of_a_virtual_address_asks_this_hosts_own_service() {
        let vips = ["10.77.0.100", "fd00::64"].map(|vip| vip.parse().unwrap()).into();
        let asked = |mut target: Target| {
            own_service(&mut target, &vips);
            target.to_string()
        };
        let own = |target: Target| {
            let before = target.to_string();
            let after = asked(target);
            (after != before).then_some(after)
        };
        for (target, expected) in [
            (Target::Tcp("10.77.0.100:6443".into()), Some(Target::Tcp("127.0.0.1:6443".into()))),
            (Target::Tcp("[::ffff:10.77.0.100]:6443".into()), Some(Target::Tcp("127.0.0.1:6443".into()))),
            (Target::Tcp("[fd00:0::64]:6443".into()), Some(Target::Tcp("[::1]:6443".into()))),
            (Target::Http("http://10.77.0.100/x".into()), Some(Target::Http("http://127.0.0.1:80/x".into()))),
            (
                Target::Https("https://10.77.0.100:6443/livez".into()),
                Some(Target::Https("https://127.0.0.1:6443/livez".into())),
            ),
            (Target::Tcp("10.77.0.1:6443".into()), None),
            (Target::Http("http://localhost:81/10.77.0.100".into()), None),
        ] {
            assert_eq!(own(target.clone()), expected.map(|target| target.to_string()), "{target}");
        }
    }

    #[test]
    fn targets_are_addresses_with_and_without_port_and_path() {
        let read = |target: Target| endpoint(&target).ok().map(|endpoint| endpoint.address.to_string());
        let http = |url: &str| read(Target::Http(url.into()));
        assert_eq!(http("http://127.0.0.1").as_deref(), Some("127.0.0.1:80"));
        assert_eq!(http("http://127.0.0.1:81/x?y").as_deref(), Some("127.0.0.1:81"));
        assert_eq!(http("http://[::1]/x").as_deref(), Some("[::1]:80"));
        assert_eq!(http("http://[::1]:81/x").as_deref(), Some("[::1]:81"));
        assert_eq!(http("http://localhost:81/x").as_deref(), Some("127.0.0.1:81"));
        assert_eq!(http("http://10.9.0.12/x").as_deref(), Some("10.9.0.12:80"));
        for bad in ["http://localhostess/", "http://example.org/", "ftp://127.0.0.1/", "http:///x", "nonsense"] {
            assert_eq!(http(bad), None, "{bad}");
        }
        assert_eq!(read(Target::Tcp("127.0.0.1:6443".into())).as_deref(), Some("127.0.0.1:6443"));
        for bad in ["kube:6443", "127.0.0.1", "nonsense"] {
            assert_eq!(read(Target::Tcp(bad.into())), None, "{bad}");
        }
    }

    #[test]
    fn https_is_for_loopback_since_nobody_else_could_be_verified() {
        let https = |url: &str| endpoint(&Target::Https(url.into())).is_ok();
        assert!(
            https("https://127.0.0.1:6443/livez") && https("https://[::1]:6443/livez") && https("https://localhost")
        );
        assert!(!https("https://10.9.0.11:6443/livez"));
    }
}
