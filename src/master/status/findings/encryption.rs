//! The findings on an encrypted disk.

use super::{Finding, Verdict};
use crate::status::Status;
use quorate_base::code::Code;

pub(super) fn disk(status: &Status, found: &mut Vec<Finding>) {
    let Some(disk) = &status.disk else { return };
    let mut add = |code, verdict, what: &str, why: &str, remedy: &str| {
        found.push(Finding { code, verdict, part: None, what: what.into(), why: why.into(), remedy: remedy.into() });
    };
    if disk.recovery_key == Some(false) && status.host.is_some() {
        add(
            Code::RecoveryKeyMissing,
            Verdict::Fine,
            "the encrypted /var has no recovery key",
            "a cleared TPM or a failed board would lose this master's data",
            "run 'quorate apply --key KEY', and back up 'recovery-keys'",
        );
    }
    if disk.tpm == Some(false) {
        add(
            Code::DiskWithoutTpm,
            Verdict::Degraded,
            "the next boot waits for the recovery key",
            "no TPM could be enrolled for the encrypted /var; 'journalctl -b -u bareos-var' shows the cause",
            "run 'quorate maintenance begin', reboot with the recovery key at hand, and enable or repair the TPM",
        );
    }
    for directory in &disk.outside {
        add(
            Code::EtcdDataUnencrypted,
            Verdict::Fine,
            &format!("etcd's directory '{directory}' lies outside the encrypted /var"),
            "whoever gets that disk can read the data on it",
            "erase that disk before it leaves, or reinstall this master without it",
        );
    }
}
