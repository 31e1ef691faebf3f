//! Values of `spec.backup` that are one piece of text: how often, where to, and for whom.

use super::Keeping;
use crate::trust::keyring::has_second_key;
use crate::trust::public_key;
use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};
use ssh_key::Algorithm;
use std::fmt;
use std::path::{Component, Path};
use std::time::Duration;

/// A time with its unit, hours included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period(pub Duration);

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Keeping::For(self.0).fmt(f)
    }
}

impl Scalar for Period {
    const WHAT: &'static str = "a time";
    const EXAMPLE: &'static str = "1h";
    const NOTE: &'static str = " or 30min";

    fn from_text(text: &str) -> Result<Self, String> {
        match Keeping::from_text(text)? {
            Keeping::For(time) => Ok(Period(time)),
            Keeping::Off => Err("'every' cannot be 'off'; the longest interval is 168h".to_owned()),
        }
    }

    fn schema() -> Json {
        super::Milliseconds::schema()
    }
}

/// A directory that the unit of backups may write to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorePath(pub String);

/// Places for other file systems: the sandbox of `quorate-backup.service` leaves these writable.
const MOUNTS: [&str; 3] = ["/mnt", "/media", "/srv"];

impl fmt::Display for StorePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Scalar for StorePath {
    const WHAT: &'static str = "a directory for backups";
    const EXAMPLE: &'static str = "/mnt/backup";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.trim_end_matches('/');
        let path = Path::new(text);
        let plain = text.bytes().all(|byte| byte.is_ascii_graphic()) && !text.contains("//");
        let direct = path.components().all(|part| matches!(part, Component::RootDir | Component::Normal(_)));
        if plain && direct && !text.contains("/./") && MOUNTS.iter().any(|mount| path.starts_with(mount)) {
            Ok(StorePath(text.to_owned()))
        } else {
            Err("it lies at or below /mnt, /media or /srv, and is written without '..' or '//'".to_owned())
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^/(mnt|media|srv)(/[!-.0-~]+)*/*$" })
    }
}

/// The public key of whoever may read a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recipient(pub String);

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Scalar for Recipient {
    const WHAT: &'static str = "a public key";
    const EXAMPLE: &'static str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICQY6+QR0V4uwEJVxVIqp6J8H+XI9tu8O9vhT503XH+v ops@site";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.starts_with("age1") && has_second_key(text) {
            return Err("it holds several keys; each is an entry of its own, beginning with '- '".to_owned());
        }
        if text.starts_with("age1") {
            #[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
            let known = text.parse::<age::x25519::Recipient>();
            return known.map(|_| Recipient(text.to_owned())).map_err(|why| format!("age cannot use it: {why}"));
        }
        let key = public_key::lenient(text).map_err(|_| {
            "it is the line of a file such as ~/.ssh/id_ed25519.pub, or what 'age-keygen -y' prints".to_owned()
        })?;
        match key.algorithm() {
            Algorithm::Ed25519 => Ok(Recipient(text.to_owned())),
            other => Err(format!(
                "backups are not encrypted to {} keys: only ssh-ed25519 and age keys are supported",
                other.as_str()
            )),
        }
    }

    fn objection(&self) -> Option<(&'static str, &'static str)> {
        if !self.0.starts_with("age1") && public_key::strict(&self.0).is_err() {
            return Some(public_key::MISTYPED);
        }
        has_second_key(&self.0).then_some((
            "it holds several keys, and only the first could open a backup",
            "write each key as an entry of its own, beginning with '- '",
        ))
    }

    fn schema() -> Json {
        let second = r"AAAA[BCEGI][0-9A-Za-z+/]{40}|age1[0-9a-z]{41}";
        let pattern = format!(r"^\s*(ssh-ed25519 [0-9A-Za-z+/]{{68}}|age1[0-9a-z]{{58}})(?![\s\S]*({second}))");
        json!({ "type": "string", "pattern": pattern })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_for_backups_is_where_file_systems_are_mounted_and_written_straight() {
        for good in ["/mnt", "/mnt/backup", "/srv/nfs/backup-1", "/media/usb"] {
            assert!(StorePath::from_text(good).is_ok(), "{good}");
        }
        for bad in ["", "mnt/backup", "/var/lib/backup", "/mntx", "/mnt/../etc", "/mnt//b", "/mnt/./b", "/mnt/a b", "/"]
        {
            assert!(StorePath::from_text(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_period_has_a_unit_and_is_not_off() {
        for text in ["1h", "30min", "168h"] {
            assert_eq!(Period::from_text(text).unwrap().to_string(), text);
        }
        for text in ["off", "1", "", "-1h"] {
            assert!(Period::from_text(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_recipient_has_a_key_that_can_decrypt() {
        #[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
        let age = age::x25519::Identity::generate().to_public().to_string();
        for good in [Recipient::EXAMPLE, &age] {
            assert_eq!(Recipient::from_text(good), Ok(Recipient(good.to_owned())));
        }
        let ecdsa = "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBOOfbLG1Pp9V0cHPyKUWpOiPln+0env9sXDx3MuiI1DoN6rh61KLYRTW7/R46UFATtFABCT7nsQiQ2qmixzFevM=";
        assert!(Recipient::from_text(ecdsa).unwrap_err().contains("only ssh-ed25519"));
        for bad in ["", "ssh-ed25519", "ssh-ed25519 AAAA", "age1nothing", "-----BEGIN OPENSSH PRIVATE KEY-----"] {
            assert!(Recipient::from_text(bad).is_err(), "{bad}");
        }
    }
}
