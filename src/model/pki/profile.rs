//! The content of each certificate: a table of subject, names, usages and lifetime. Pure; the time is an argument.

use super::bundle::Validity;
use crate::manifest::role::Server;
use crate::manifest::{Manifest, Master, api};
use jiff::{SignedDuration, Span, Timestamp, ToSpan};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The CA outlives the hardware of the cluster; replacing it means touching every master.
const AUTHORITY_LIFETIME_H: i64 = 10 * 365 * 24;
/// The default of a profile. The workstation gives the certificates that etcd can revoke a [`Lifetime`].
const NODE_LIFETIME_H: i64 = 365 * 24;
/// The same where a service of the site renews it (`spec.pki.renewal`).
const RENEWED_LIFETIME_H: i64 = 30 * 24;
/// A certificate with less than this left is renewed; a month covers a holiday.
pub const RENEW_WITHIN: SignedDuration = SignedDuration::from_hours(30 * 24);
/// Replacing a CA takes three generations, so the warning comes this long before its end.
pub const CA_WARNING_DAYS: i64 = 365;
/// Certificates are valid from a little before they were made: the clocks of workstation and master differ.
const BACKDATED_H: i64 = 1;

/// The beginning of the common name of every cluster CA; `Authority::create` adds what tells one from another.
pub const AUTHORITY_NAME: &str = "quorate cluster CA";

/// The statements of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profile {
    /// Common name of the subject.
    pub common_name: String,
    /// Its organisation, where a common name is not enough to tell its kind.
    pub organisation: Option<&'static str>,
    /// DNS subject alternative names.
    pub names: Vec<String>,
    /// IP subject alternative names. etcd checks the address that a peer connects *from* against them.
    pub addresses: Vec<IpAddr>,
    /// The use that it allows.
    pub purpose: Purpose,
    /// First moment of validity.
    pub not_before: Timestamp,
    /// Last moment of validity.
    pub not_after: Timestamp,
}

impl Profile {
    /// Returns the same with a start no earlier than `start`.
    #[must_use]
    pub fn starting(self, start: Option<Timestamp>) -> Self {
        Self { not_before: start.map_or(self.not_before, |start| start.max(self.not_before)), ..self }
    }
}

/// The lifetime of new node and etcd client certificates.
#[derive(Debug, Clone, Copy)]
pub struct Lifetime {
    /// The end of their CA.
    pub ca_ends: Timestamp,
    /// The operator's limit.
    pub days: Option<u16>,
    /// True when an EST service renews them; their profile decides then.
    pub is_renewed: bool,
}

impl Lifetime {
    /// Returns `profile` with this lifetime.
    pub fn given_to(self, profile: Profile, now: Timestamp) -> Profile {
        let default = if self.is_renewed { profile.not_after } else { self.ca_ends };
        Profile { not_after: self.limit(now).map_or(default, |limit| limit.min(self.ca_ends)), ..profile }
    }

    /// Returns whether a certificate lasts beyond the operator's limit.
    pub fn is_exceeded(self, valid: Validity, now: Timestamp) -> bool {
        self.limit(now).is_some_and(|limit| valid.not_after > limit)
    }

    /// Returns why a certificate of this validity is issued again.
    pub fn due(self, valid: Validity, now: Timestamp) -> Option<String> {
        // Releases up to 0.4.0 issued for exactly this long.
        let is_yearly = valid.not_after == shifted(valid.not_before, BACKDATED_H + NODE_LIFETIME_H);
        let is_short = valid.is_due(now) || (is_yearly && self.days.is_none() && !self.is_renewed);
        if self.is_exceeded(valid, now) {
            return Some("its certificate lasts longer than --days".into());
        }
        (is_short && valid.not_after < self.ca_ends).then(|| format!("its certificate expires at {}", valid.not_after))
    }

    /// Returns the last second within the limit.
    fn limit(self, now: Timestamp) -> Option<Timestamp> {
        shifted(now, i64::from(self.days?) * 24).checked_sub(1.second()).ok()
    }
}

/// The use that a certificate allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Signing node certificates.
    Authority,
    /// A master: TLS server and client. etcd needs both on peers, and on its client port too, where its own
    /// gateway connects to itself.
    Node,
    /// A TLS client and nothing else.
    Client,
    /// A TLS server and nothing else.
    Server,
}

/// The same of the CA that signs what API servers show to their clients.
pub const SERVING_AUTHORITY_NAME: &str = "quorate API server CA";

/// The names by which pods know the API server. The last one has the domain that clusters have unless they are given
/// another one.
const SERVICE_NAMES: [&str; 4] =
    ["kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"];

/// Common name of what the API server of a master shows to etcd.
pub const ETCD_CLIENT_NAME: &str = "kube-apiserver-etcd-client";

/// Returns the cluster CA.
pub fn authority(now: Timestamp) -> Profile {
    authority_of(AUTHORITY_NAME, now)
}

/// Returns the CA of what API servers show to their clients.
pub fn serving_authority(now: Timestamp) -> Profile {
    authority_of(SERVING_AUTHORITY_NAME, now)
}

fn authority_of(name: &str, now: Timestamp) -> Profile {
    Profile {
        common_name: name.into(),
        organisation: None,
        names: Vec::new(),
        addresses: Vec::new(),
        purpose: Purpose::Authority,
        not_before: shifted(now, -BACKDATED_H),
        not_after: shifted(now, AUTHORITY_LIFETIME_H),
    }
}

/// Returns the certificate of `master`: its own name and address, loopback for what runs beside it, and the VIP, so
/// that a client of the VIP may verify whichever master answers.
pub fn node(manifest: &Manifest, master: &Master, now: Timestamp) -> Profile {
    let loopback = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
    let mut addresses = vec![master.address];
    addresses.extend(loopback);
    addresses.extend(&manifest.vip.addresses);
    Profile {
        common_name: master.name.to_string(),
        organisation: None,
        names: vec![master.name.to_string(), "localhost".into()],
        addresses,
        purpose: Purpose::Node,
        not_before: shifted(now, -BACKDATED_H),
        not_after: shifted(now, if manifest.renewal.is_some() { RENEWED_LIFETIME_H } else { NODE_LIFETIME_H }),
    }
}

/// Returns what an API server shows to etcd. It opens client ports. Its only names are those of loopback: etcd compares
/// them with the address that a peer connects from, so it opens no peer port.
pub fn etcd_client(now: Timestamp) -> Profile {
    Profile {
        common_name: ETCD_CLIENT_NAME.into(),
        organisation: Some("quorate"),
        names: Vec::new(),
        addresses: vec![IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)],
        purpose: Purpose::Client,
        not_before: shifted(now, -BACKDATED_H),
        not_after: shifted(now, NODE_LIFETIME_H),
    }
}

/// Returns [`api_server`], if quorate issues that certificate to `master`.
pub fn serving(manifest: &Manifest, master: &Master, now: Timestamp) -> Option<Profile> {
    Some(api_server(manifest, master.server()?, manifest.api.as_ref()?.serving.as_ref()?, now))
}

/// Returns what the API server of `master` shows to its clients: its [`api::names`], the
/// names of the service `kubernetes`, and its addresses, `services`.
pub fn api_server(manifest: &Manifest, master: Server<'_>, services: &[IpAddr], now: Timestamp) -> Profile {
    let (mut addresses, mut names) = (Vec::new(), Vec::new());
    for name in api::names(manifest, [master]) {
        match name.parse::<IpAddr>() {
            Ok(address) => addresses.push(address),
            Err(_) => names.push(name),
        }
    }
    addresses.extend(services);
    let is_renewed = manifest.renewal.as_ref().is_some_and(|service| service.serving_url.is_some());
    names.extend(SERVICE_NAMES.map(str::to_owned));
    Profile {
        common_name: "kube-apiserver".into(),
        organisation: Some("quorate"),
        names,
        addresses,
        purpose: Purpose::Server,
        not_before: shifted(now, -BACKDATED_H),
        not_after: shifted(now, if is_renewed { RENEWED_LIFETIME_H } else { NODE_LIFETIME_H }),
    }
}

fn shifted(at: Timestamp, hours: i64) -> Timestamp {
    let span: Span = hours.hours();
    // Only at the end of jiff's calendar, in the year 9999, is there nothing later.
    at.checked_add(span).unwrap_or(at)
}
