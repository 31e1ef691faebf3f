//! The protection of this host against strangers, as far as it shows: for whoever has to know whether a trust that
//! rests on it holds (spec/trust.md).

use super::encryption::Encryption;
use serde::{Deserialize, Serialize};

/// Each is none where it is unknown: on a machine without that firmware, or in a container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Protection {
    /// True when the firmware starts only what is signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secure_boot: Option<bool>,
    /// True when the file system with the programs is verified block by block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verity: Option<bool>,
    /// True when the firewall of etcd's ports is known to be in force; nothing where the manifest asks for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<bool>,
}

impl Protection {
    /// Returns it in words, each with whether it is as strict as it can be.
    pub fn words(&self, disk: Option<&Encryption>) -> Vec<(&'static str, bool)> {
        let Protection { secure_boot, verity, firewall } = *self;
        let word = |known: Option<bool>, yes, no| known.map(|known| (if known { yes } else { no }, known));
        let boot = word(secure_boot, "Secure Boot on", "Secure Boot off");
        let image = word(verity, "image verified by dm-verity", "image not verified");
        let ports = word(firewall, "etcd's ports firewalled", "firewall of etcd's ports not known to be in force");
        let disk = word(disk.map(|disk| disk.encrypted), "/var encrypted", "/var not encrypted");
        boot.into_iter().chain(image).chain(disk).chain(ports).collect()
    }
}

/// Returns what the EFI variable `SecureBoot` says: four octets of attributes and its value (UEFI 2.10 §3.3).
pub fn secure_boot(variable: &[u8]) -> Option<bool> {
    match variable {
        [_, _, _, _, value] => Some(*value == 1),
        _ => None,
    }
}

/// Returns whether a device of that UUID is one of dm-verity, as the device mapper names them.
pub fn is_verity(uuid: &str) -> bool {
    uuid.starts_with("CRYPT-VERITY-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_is_not_told() {
        let table = [
            (Protection::default(), vec![]),
            (Protection { secure_boot: Some(true), ..Protection::default() }, vec![("Secure Boot on", true)]),
            (
                Protection { secure_boot: Some(false), verity: Some(false), firewall: Some(false) },
                vec![
                    ("Secure Boot off", false),
                    ("image not verified", false),
                    ("firewall of etcd's ports not known to be in force", false),
                ],
            ),
        ];
        for (protection, expected) in table {
            assert_eq!(protection.words(None), expected);
        }
        for (variable, expected) in
            [(&[6, 0, 0, 0, 1][..], Some(true)), (&[6, 0, 0, 0, 0], Some(false)), (&[6, 0, 0, 0], None), (&[], None)]
        {
            assert_eq!(secure_boot(variable), expected, "{variable:?}");
        }
    }
}
