//! The certificate that the API server of this host shows, and the decision whether clients that come by the VIP can
//! verify it.
//! Whether it answers at all is for the health probes.

use super::bundle::{Fault, Validity, covers, der, parsed};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The sight at the port of the API server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Seen {
    /// This certificate.
    Certificate {
        /// The end of its validity.
        not_after: Timestamp,
        /// From then on it is renewed; 30 days before its end where it is not told.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        renewed_from: Option<Timestamp>,
        /// The addresses of the VIP that it does not cover.
        lacks: Vec<IpAddr>,
        /// True when it is of another CA than the one that quorate handed over.
        foreign: bool,
    },
    /// Something listens that speaks no TLS, so it is no API server.
    NoTls {
        /// The answer that it gave instead.
        why: String,
    },
    /// Nothing was seen.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// Judges the certificate `shown` (DER) of an API server behind `vips`; with the CA that quorate handed over, where it
/// did.
pub fn judge(shown: &[u8], vips: &[IpAddr], handed_over: Option<&str>) -> Seen {
    let certificate = match parsed(shown) {
        Ok(certificate) => certificate,
        Err(fault) => return Seen::Unknown { why: fault.to_string() },
    };
    let is_of = |ca: &str| -> Result<bool, Fault> {
        let ca = der(ca)?;
        Ok(certificate.verify_signature(Some(parsed(&ca)?.public_key())).is_ok())
    };
    let validity = Validity::of(&certificate);
    Seen::Certificate {
        not_after: validity.not_after,
        renewed_from: Some(validity.renewed_from()),
        lacks: vips.iter().copied().filter(|vip| !covers(&certificate, *vip)).collect(),
        // A CA that cannot be read says nothing of this certificate.
        foreign: handed_over.is_some_and(|ca| !is_of(ca).unwrap_or(true)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::issue::Authority;
    use crate::pki::profile;

    #[test]
    fn a_certificate_that_clients_of_the_vip_cannot_verify_is_told_by_what_it_lacks() {
        let now: Timestamp = "2026-11-22T20:00:00Z".parse().unwrap();
        let text = include_bytes!("../../../spec/examples/three-masters.yaml");
        let manifest = crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
        let [ours, another] = [(); 2].map(|()| Authority::create(&profile::serving_authority(now)).unwrap());
        let profile = profile::api_server(&manifest, manifest.servers().next().unwrap(), &[], now);
        let shown = der(ours.issue(&profile).unwrap().certificate()).unwrap();
        let vips = &manifest.vip.addresses;
        let renewed_from = profile.not_after.checked_sub(profile::RENEW_WITHIN).ok();
        let seen = |lacks, foreign| Seen::Certificate { not_after: profile.not_after, renewed_from, lacks, foreign };
        let good = |foreign| seen(Vec::new(), foreign);
        assert_eq!(judge(&shown, vips, None), good(false));
        assert_eq!(judge(&shown, vips, Some(ours.certificate())), good(false));
        assert_eq!(judge(&shown, vips, Some(another.certificate())), good(true));
        assert_eq!(judge(&shown, vips, Some("torn")), good(false), "unknown is not foreign");
        let other: IpAddr = "fd00:20::100".parse().unwrap();
        let both = [vips[0], other];
        let lacks = vec![other];
        assert_eq!(judge(&shown, &both, None), seen(lacks, false));
        assert!(matches!(judge(b"torn", vips, None), Seen::Unknown { .. }));
    }
}
