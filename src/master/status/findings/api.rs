//! Faults that clients of the API server of this host run into, although it answers.

use super::host::reserve_days;
use super::{Finding, Verdict};
use crate::status::{ApiServerStatus, Status, elapsed};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::Part;
use quorate_model::pki::serving::Seen;

pub(super) fn shown(status: &Status, now: Timestamp, found: &mut Vec<Finding>) {
    let Some(ApiServerStatus { port, signed_here, shown, advertised }) = &status.api else { return };
    let mut add = |code, verdict, what: String, why: String, remedy: &str| {
        found.push(Finding { code, verdict, part: Some(Part::Pki), what, why, remedy: remedy.into() });
    };
    if !advertised.is_empty() {
        let vips: Vec<_> = advertised.iter().map(ToString::to_string).collect();
        add(
            Code::ApiAdvertisesVip,
            Verdict::Fine,
            format!("an API server advertises the VIP {} as its own address", vips.join(" and ")),
            "that master is missing from the endpoints of the 'kubernetes' service, so pods reach only the VIP's \
             holder"
                .into(),
            "start each API server with '--advertise-address' of its own master (kubeadm: \
             'localAPIEndpoint.advertiseAddress')",
        );
    }
    let renew = if *signed_here {
        "run 'quorate pki issue' on the workstation, and deliver this master's new node.pem"
    } else if status.kubernetes.is_some() {
        super::kubernetes::RENEW
    } else {
        "renew it where it is signed, or have quorate make it ('spec.api.serving')"
    };
    match shown {
        Seen::Certificate { not_after, renewed_from, lacks, foreign } => {
            let (soon, at_once) = reserve_days(*not_after, *renewed_from);
            let why = |effect: &str| format!("valid until {not_after}; {effect}");
            match elapsed::days_until(*not_after, now) {
                ..0 => add(
                    Code::ApiCertificateExpiry,
                    Verdict::Degraded,
                    "the certificate of this master's API server has expired".into(),
                    why("clients refuse it while this master holds the VIP, though the probe of its health succeeds"),
                    renew,
                ),
                days if days < soon => add(
                    Code::ApiCertificateExpiry,
                    if days < at_once { Verdict::Degraded } else { Verdict::Fine },
                    format!("the certificate of this master's API server expires in {days} days"),
                    why("from then on clients refuse it while this master holds the VIP"),
                    renew,
                ),
                _ => {}
            }
            if !lacks.is_empty() {
                let vips: Vec<_> = lacks.iter().map(ToString::to_string).collect();
                let names = "run 'quorate kubernetes configure' on the workstation; without kubeadm, reissue it with \
                             the certSANs that 'quorate kubeadm' prints";
                add(
                    Code::ApiCertificateLacksVip,
                    Verdict::Degraded,
                    format!("the certificate of this master's API server does not cover {}", vips.join(" and ")),
                    "clients that come by the VIP refuse it while this master holds it".into(),
                    if *signed_here { renew } else { names },
                );
            }
            if *foreign {
                add(
                    Code::ApiCertificateForeign,
                    Verdict::Degraded,
                    "the certificate of this master's API server is not from the CA that clients trust".into(),
                    "it differs from the current one in /run/quorate/apiserver".into(),
                    "start the API server with --tls-cert-file=/run/quorate/apiserver/apiserver.crt and \
                     --tls-private-key-file=/run/quorate/apiserver/apiserver.key",
                );
            }
        }
        Seen::NoTls { why } => add(
            Code::ApiPortTaken,
            Verdict::Degraded,
            format!("port {port} of this master is taken by a program that is not an API server"),
            why.clone(),
            &format!(
                "'ss -ltnp sport = :{port}' names it; stop it, or give the API server another port ('spec.api.port')"
            ),
        ),
        // Whether it answers is for the probes.
        Seen::Unknown { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_clients_of_the_vip_run_into_is_named_and_silence_is_left_to_the_probes() {
        let document = include_str!("../../../../tests/cli/status/cases/converged/status.json");
        let mut status: Status = serde_json::from_str(document).unwrap();
        let now: Timestamp = "2026-11-22T20:00:00Z".parse().unwrap();
        let mut told = |not_after: &str, lacks: &[&str], foreign| {
            let lacks = lacks.iter().map(|vip| vip.parse().unwrap()).collect();
            let not_after = not_after.parse().unwrap();
            let shown = Seen::Certificate { not_after, renewed_from: None, lacks, foreign };
            status.api = Some(ApiServerStatus { port: 6443, signed_here: false, shown, advertised: Vec::new() });
            let mut found = Vec::new();
            super::shown(&status, now, &mut found);
            found.iter().map(|finding| (finding.verdict, finding.what.clone())).collect::<Vec<_>>()
        };
        let of = |verdict, rest: &str| vec![(verdict, format!("the certificate of this master's API server {rest}"))];
        assert_eq!(told("2027-11-22T20:00:00Z", &[], false), []);
        assert_eq!(told("2026-11-22T19:59:59Z", &[], false), of(Verdict::Degraded, "has expired"));
        assert_eq!(told("2026-11-25T20:00:01Z", &[], false), of(Verdict::Degraded, "expires in 3 days"));
        assert_eq!(told("2026-12-12T20:00:01Z", &[], false), of(Verdict::Fine, "expires in 20 days"));
        let lacking = "does not cover 10.20.0.100 and fd00:20::100";
        assert_eq!(
            told("2027-11-22T20:00:00Z", &["10.20.0.100", "fd00:20::100"], false),
            of(Verdict::Degraded, lacking)
        );
        let foreign = "is not from the CA that clients trust";
        assert_eq!(told("2027-11-22T20:00:00Z", &[], true), of(Verdict::Degraded, foreign));
        for (shown, count) in [(Seen::NoTls { why: "x".into() }, 1), (Seen::Unknown { why: "x".into() }, 0)] {
            status.api = Some(ApiServerStatus { port: 6443, signed_here: true, shown, advertised: Vec::new() });
            let mut found = Vec::new();
            super::shown(&status, now, &mut found);
            assert_eq!(found.len(), count);
        }
    }

    #[test]
    fn an_api_server_that_advertises_the_vip_is_worth_a_remark() {
        let document = include_str!("../../../../tests/cli/status/cases/converged/status.json");
        let mut status: Status = serde_json::from_str(document).unwrap();
        let (advertised, shown) = (vec!["10.20.0.100".parse().unwrap()], Seen::Unknown { why: "x".into() });
        status.api = Some(ApiServerStatus { port: 6443, signed_here: true, shown, advertised });
        let mut found = Vec::new();
        super::shown(&status, "2026-11-22T20:00:00Z".parse().unwrap(), &mut found);
        let told: Vec<_> = found.iter().map(|finding| (finding.verdict, finding.what.as_str())).collect();
        assert_eq!(told, [(Verdict::Fine, "an API server advertises the VIP 10.20.0.100 as its own address")]);
    }
}
