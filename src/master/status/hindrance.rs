//! Finds local faults that keep this host from asking the other masters. Their silence then says nothing about them.

use super::compose::Seen;
use crate::vip::link::{Carrier, Link, Observed};
use jiff::Timestamp;
use quorate_base::ident::LinkLabel;
use quorate_base::plan::Part;
use quorate_model::manifest::Master;
use quorate_model::pki::Installed;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// A fault of this host that keeps it from asking the other masters. Status shows it before its consequences.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalFault {
    /// The part in which the cause lies: pki or network.
    pub part: Part,
    /// The fact.
    pub what: String,
}

/// Returns the first hindrance of the master `me` at `at`: a key and a certificate come first, then the link and the
/// address.
pub fn hindrance(me: &Master, vip_link: &LinkLabel, seen: &Seen<'_>, at: Timestamp) -> Option<LocalFault> {
    let pki = certificate(&seen.pki.installed, at).map(|what| LocalFault { part: Part::Pki, what });
    pki.or_else(|| link(me.address, |link| link.answers_to(vip_link), seen.network))
}

fn certificate(installed: &Installed, at: Timestamp) -> Option<String> {
    let bundle = match installed {
        Installed::Absent => return Some("this master has no key and certificate".into()),
        Installed::Broken(_) => return Some("this master's key or certificate cannot be used".into()),
        Installed::Present(bundle) => bundle,
    };
    if bundle.validity().is_ok_and(|validity| at < validity.not_before) {
        return Some("this master's clock is behind the start of its certificate".into());
    }
    let expired = |validity: &quorate_model::pki::bundle::Validity| validity.not_after < at;
    let own = bundle.validity().ok().filter(expired).map(|_| "this master's certificate has expired");
    let authority = || bundle.authority_validity().ok().filter(expired).map(|_| "the cluster CA has expired");
    own.or_else(authority).map(str::to_owned)
}

/// Returns the link that holds this master's address. Without a carrier a network service takes the address away: then
/// it is the link of the VIP that explains it.
pub(super) fn link(address: IpAddr, is_vips: impl Fn(&Link) -> bool, observed: &Observed) -> Option<LocalFault> {
    let Observed::Links(links) = observed else { return None };
    let holds = |link: &&Link| link.addresses.iter().any(|net| net.addr() == address);
    let found = links.iter().find(holds).or_else(|| links.iter().find(|link| is_vips(link)));
    let what = match found.map(|link| (link.carrier, link)) {
        Some((Carrier::Absent, link)) => format!("{} has no carrier", link.name),
        Some((Carrier::AdminDown, link)) => format!("{} is switched off", link.name),
        Some((Carrier::Present, link)) if holds(&link) => return None,
        Some((Carrier::Present, _)) | None => format!("no link holds this master's address {address}"),
    };
    Some(LocalFault { part: Part::Network, what })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen_on(carrier: Carrier, address: Option<&str>) -> Option<String> {
        let text = include_bytes!("../../../spec/examples/three-masters.yaml");
        let manifest = quorate_model::manifest::parse::parse("three-masters.yaml", text).unwrap().manifest;
        let eth0 = Link {
            name: "eth0".into(),
            alt_names: Vec::new(),
            mac: None,
            permanent_macs: Vec::new(),
            carrier,
            addresses: address.map(|address| address.parse().unwrap()).into_iter().collect(),
            gateways: Vec::new(),
        };
        let found = link(manifest.voters[0].address, |link| link.name == "eth0", &Observed::Links(vec![eth0]));
        found.map(|hindrance| hindrance.what)
    }

    #[test]
    fn a_cable_is_told_before_the_address_that_went_with_it() {
        let gone = "eth0 has no carrier";
        assert_eq!(seen_on(Carrier::Absent, Some("10.20.0.11/24")).as_deref(), Some(gone));
        assert_eq!(seen_on(Carrier::Absent, None).as_deref(), Some(gone));
        assert_eq!(seen_on(Carrier::AdminDown, None).as_deref(), Some("eth0 is switched off"));
        assert_eq!(seen_on(Carrier::Present, Some("10.20.0.11/24")), None);
        let lost = "no link holds this master's address 10.20.0.11";
        assert_eq!(seen_on(Carrier::Present, None).as_deref(), Some(lost));
        assert_eq!(seen_on(Carrier::Present, Some("10.20.0.99/24")).as_deref(), Some(lost));
    }

    #[test]
    fn a_clock_before_the_certificate_is_the_cause() {
        use quorate_model::pki::{issue::Authority, profile};
        let then: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
        let bundle = Authority::create(&profile::authority(then)).unwrap().issue(&profile::etcd_client(then)).unwrap();
        let installed = Installed::Present(bundle);
        assert_eq!(certificate(&installed, then), None);
        assert!(certificate(&installed, then - jiff::SignedDuration::from_hours(10)).unwrap().contains("clock"));
    }

    #[test]
    fn without_a_key_nobody_is_asked() {
        let at = Timestamp::UNIX_EPOCH;
        assert_eq!(certificate(&Installed::Absent, at).as_deref(), Some("this master has no key and certificate"));
    }
}
