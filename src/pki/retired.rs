//! Decides which certificates the next generation revokes. Keys are compared, because EST renews under new serials.

use super::ledger::Issued;
use crate::manifest::serial::CertificateSerial;
use jiff::Timestamp;

/// Returns the valid certificates of `ledger` that no master is meant to have any longer, one for each serial.
pub fn superseded(
    mut ledger: Vec<Issued>,
    current: &[Issued],
    revoked: &[CertificateSerial],
    now: Timestamp,
) -> Vec<Issued> {
    ledger.retain(|it| it.not_after >= now && !revoked.contains(&it.serial) && !has_key(current, it));
    ledger.sort_by(|one, other| one.serial.cmp(&other.serial));
    ledger.dedup_by(|one, other| one.serial == other.serial);
    ledger
}

/// Returns the superseded certificates that no member has `installed`: those to revoke, and those whose use is unknown.
pub fn unused(superseded: Vec<Issued>, installed: &[Issued]) -> (Vec<Issued>, Vec<Issued>) {
    superseded.into_iter().filter(|it| !has_key(installed, it)).partition(|certificate| {
        let mut own = installed.iter().filter(|it| it.master == certificate.master).peekable();
        // Without 'spec.api', the API server's certificate is copied by hand, to any place.
        certificate.is_node || own.peek().is_none() || own.any(|it| !it.is_node)
    })
}

fn has_key(among: &[Issued], certificate: &Issued) -> bool {
    among.iter().any(|it| it.key == certificate.key)
}
