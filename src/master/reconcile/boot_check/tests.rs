use super::*;
use crate::intake::Class;
use quorate_base::code::Code;
use quorate_base::durable;
use quorate_base::durable::DurableError;
use std::io;
use std::path::Path;

const PARTS: [Part; 5] = [Part::Manifest, Part::Pki, Part::Network, Part::Vrrp, Part::Etcd];
const PHASES: [Phase; 6] =
    [Phase::NoManifest, Phase::Converging, Phase::Converged, Phase::Waiting, Phase::Refused, Phase::Failed];

fn facts(phase: Phase) -> Facts<'static> {
    Facts { phase, blocked: &[], faults: &[], knows_its_units: true, refused: &[] }
}

/// Returns whether a boot that ends so is blessed (quorate-firstboot.service: 0, and 75 as a success).
fn blesses(facts: &Facts<'_>) -> bool {
    matches!(exit(facts), Exit::Fine | Exit::Waiting)
}

fn blocked(part: Part, hold: Hold) -> Blocked {
    Blocked { part, hold, code: Code::Unknown, what: String::new(), why: String::new(), unblock: String::new() }
}

#[test]
fn what_others_bring_and_is_refused_costs_an_image_no_try() {
    let drop = || Origin::Drop("/run/quorate/drop/manifest.yaml".into());
    let stick = || Origin::Volume { found: "/dev/disk/by-label/QUORATE".into(), copy: "/copy".into() };
    let ours = [Origin::Accepted("/var/lib/quorate".into()), Origin::Image("/usr/lib/quorate".into())];
    for class in [Class::NotTrusted, Class::Invalid, Class::Unsafe] {
        let refused = |origin| [Refused { origin, class, why: String::new() }];
        for phase in PHASES {
            for foreign in [drop(), stick()] {
                assert_eq!(blesses(&Facts { refused: &refused(foreign), ..facts(phase) }), blesses(&facts(phase)));
            }
            // This image does not take what the one before it accepted.
            for origin in ours.clone() {
                assert!(!blesses(&Facts { refused: &refused(origin), ..facts(phase) }), "{class:?} {phase:?}");
            }
        }
    }
}

/// Every way in which a run ends, with every reason that a peer can be behind.
#[test]
fn nothing_that_a_peer_can_bring_about_costs_an_image_a_try() {
    for phase in PHASES {
        for faults in [&[][..], &[Fault::Elsewhere], &[Fault::Elsewhere, Fault::Elsewhere]] {
            for hold in [Hold::Waiting, Hold::Refused] {
                let peers = [blocked(Part::Etcd, hold), blocked(Part::Pki, hold)];
                assert!(blesses(&Facts { faults, blocked: &peers, ..facts(phase) }), "{phase:?} {faults:?} {hold:?}");
            }
        }
    }
}

/// Beside whatever peers do at the same time.
#[test]
fn what_lies_in_this_host_costs_its_image_a_try() {
    let peers = blocked(Part::Etcd, Hold::Refused);
    for part in PARTS {
        let both = [peers.clone(), blocked(part, Hold::Refused)];
        let expected = matches!(part, Part::Pki | Part::Etcd);
        assert_eq!(blesses(&Facts { blocked: &both, ..facts(Phase::Refused) }), expected, "{part}");
        // What is awaited may come.
        assert!(blesses(&Facts { blocked: &[blocked(part, Hold::Waiting)], ..facts(Phase::Waiting) }), "{part}");
    }
    let mixed = [Fault::Elsewhere, Fault::Here];
    assert_eq!(exit(&Facts { faults: &mixed, ..facts(Phase::Failed) }), Exit::Failed);
    assert_eq!(exit(&Facts { blocked: &[peers], knows_its_units: false, ..facts(Phase::Refused) }), Exit::Refused);
}

#[test]
fn a_run_that_cannot_be_accounted_for_speaks_against_an_image_unless_a_disk_is_full() {
    let error = |kind: io::ErrorKind| -> DurableError { durable::failed("write", Path::new("/f"))(kind.into()) };
    let table = [
        (io::ErrorKind::StorageFull, Exit::Waiting),
        (io::ErrorKind::QuotaExceeded, Exit::Waiting),
        (io::ErrorKind::PermissionDenied, Exit::Failed),
        (io::ErrorKind::ReadOnlyFilesystem, Exit::Failed),
    ];
    for (kind, expected) in table {
        assert_eq!(exit_without_a_run(&RunError::Account(error(kind))), expected, "{kind}");
    }
}

#[test]
fn an_etcd_that_cannot_open_the_data_costs_a_try_whatever_else_is_awaited() {
    let unfit = [Blocked { code: Code::EtcdCannotOpenData, ..blocked(Part::Etcd, Hold::Refused) }];
    for phase in [Phase::Refused, Phase::Waiting, Phase::Failed] {
        assert!(!blesses(&Facts { blocked: &unfit, ..facts(phase) }), "{phase:?}");
    }
}
