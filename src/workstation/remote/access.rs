//! The requests about who may reach a host: root's SSH keys and the firewall.

use super::Result;
use super::ssh::{Connection, Limit, SLOW};
use quorate_base::sanitize;
use std::net::IpAddr;

/// The state of a host's SSH keys.
#[derive(Debug)]
pub struct RootKeys {
    /// True if sshd would not let the keys of `spec.host.sshKeys` in.
    pub are_unread: bool,
    /// The files that list a removed key.
    pub files: Vec<String>,
}

impl Connection {
    /// Reads sshd's settings, and searches all accounts' files for the `removed` public keys.
    pub fn root_keys(&self, removed: &[String]) -> Result<RootKeys> {
        let encoded = removed.iter().filter_map(|key| key.split(' ').nth(1));
        let words: Vec<_> =
            ["sh", "-c", include_str!("scripts/root-keys.sh"), "sh"].into_iter().chain(encoded).collect();
        let output = self.output(&words, &[])?;
        let text = String::from_utf8_lossy(&output);
        let files = text.lines().filter_map(|line| line.strip_prefix("file ")).map(sanitize::line).collect();
        Ok(RootKeys { are_unread: text.lines().any(|line| line == "unread"), files })
    }

    /// Removes quorate's firewall rules for these addresses.
    pub fn close_firewall(&self, former: &[IpAddr]) -> Result {
        let former: Vec<_> = former.iter().map(IpAddr::to_string).collect();
        let script = ["sh", "-c", include_str!("scripts/close-firewall.sh"), "sh"];
        let words: Vec<_> = script.into_iter().chain(former.iter().map(String::as_str)).collect();
        self.output_within(Limit::of(SLOW), &words, &[]).map(drop)
    }
}
