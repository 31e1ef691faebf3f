//! The requests about a master's disk: its recovery key, and its wipe.

use super::Result;
use super::ssh::{Connection, LONG, Limit, SLOW};
use serde::Deserialize;
use std::net::IpAddr;

const RECOVERY_KEY: &str = "/usr/lib/bareos/recovery-key";
/// A volume of cloud-init counts only if quorate has found a manifest on it. An ejected CD can keep its link.
const HAS_SEED: &str = include_str!("scripts/has-seed.sh");

/// The answer to `quorate etcd members --json`.
#[derive(Debug, Deserialize)]
pub struct Members {
    /// True if the list was read with quorum.
    pub quorum: bool,
    /// Voters and learners.
    pub members: Vec<Member>,
}

/// One of the [`Members`].
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its URLs for other members.
    pub peer_urls: Vec<String>,
}

/// The result of a wipe.
#[derive(Debug)]
pub struct Wiped {
    /// True if the partition of /var is removed, and not only files in it.
    pub is_whole: bool,
    /// True if /var was encrypted, and its header has no key slot left.
    pub has_no_keys: bool,
    /// False if etcd's directories held no data, as when its disk is not mounted.
    pub found_data: bool,
    /// The directories that lay on other disks than /var.
    pub outside: Vec<String>,
    /// The mounts, targets of links and data of another etcd that were left alone.
    pub spared: Vec<String>,
}

impl Connection {
    /// Returns the name and the recovery key of the encrypted disk. The master enrols a key if it has none.
    pub fn recovery_key(&self) -> Result<(String, String)> {
        let output = self.output_within(Limit::of(SLOW), &["timeout", "120", RECOVERY_KEY, "print"], &[])?;
        let is_word = |word: &str| word.chars().all(|it| it.is_ascii_alphanumeric() || it == '-');
        match String::from_utf8_lossy(&output).trim().split_once(' ') {
            Some((disk, key)) if is_word(disk) && is_word(key) => Ok((disk.into(), key.into())),
            _ => Err(self.unreadable("no recovery key")),
        }
    }

    /// Has the master check that `key` opens its disk, and record that a workstation has it.
    pub fn confirm_recovery_key(&self, key: &str) -> Result {
        self.output_within(Limit::of(SLOW), &["timeout", "120", RECOVERY_KEY, "saved"], key.as_bytes()).map(drop)
    }

    /// Returns etcd's members, healthy or not.
    pub fn members(&self) -> Result<Members> {
        self.answer(&["sh", "-c", "quorate etcd members --json || true"], &[])
    }

    /// Returns the addresses on the host's links.
    pub fn addresses(&self) -> Result<Vec<IpAddr>> {
        let output = self.output(&["ip", "-brief", "address"], &[])?;
        Ok(String::from_utf8_lossy(&output).split([' ', '/']).filter_map(|word| word.parse().ok()).collect())
    }

    /// Returns whether a seed volume is attached.
    pub fn has_seed(&self) -> Result<bool> {
        self.answer(&["sh", "-c", HAS_SEED], &[])
    }

    /// Destroys the host's keys and data, and has it power off.
    pub fn wipe(&self) -> Result<Wiped> {
        // Unlike a power-off on battery, a wipe can wait the 90 s that systemd gives a unit to stop.
        self.stop_reconciling_within(None, 120)?;
        let _or_at_the_power_off = self.stop_pods();
        let output = self.output_within(Limit::of(LONG * 6), &["sh", "-c", include_str!("scripts/wipe.sh")], &[])?;
        let text = String::from_utf8_lossy(&output);
        let listed =
            |key: &str| text.lines().filter_map(|it| it.strip_prefix(key)).map(quorate_base::sanitize::line).collect();
        let says = |word: &str| text.lines().any(|line| line == word);
        Ok(Wiped {
            is_whole: says("whole"),
            has_no_keys: says("keys-erased"),
            found_data: !says("no-data"),
            outside: listed("outside "),
            spared: listed("spared "),
        })
    }
}
