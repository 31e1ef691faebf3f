//! The journals of quorate and the network services, of kubelet, the runtime and the kernel, read by journalctl.
//!
//! The one place of the house that starts another program. The journal's files have no other reader that follows their
//! format and its compressions; libsystemd would be a C library below every verb for the sake of this one.

use super::Entry;
use std::process::Stdio;

/// A day holds a night shift and what led to it.
const SINCE: &str = "-24h";
/// About 1 MB of text.
const MOST_LINES: &str = "8000";

/// Each file with its filter, so that a talkative unit does not displace the others.
const JOURNALS: [(&str, &[&str]); 4] = [
    ("journal.txt", &["--unit=quorate-*", "--unit=systemd-networkd.service", "--unit=NetworkManager.service"]),
    ("kubelet.txt", &["--unit=kubelet.service"]),
    ("runtime.txt", &["--unit=containerd.service", "--unit=crio.service"]),
    // '--dmesg' would leave out the boot that crashed.
    ("kernel.txt", &["_TRANSPORT=kernel"]),
];

/// Returns the newest part of each journal.
pub fn journals() -> impl Iterator<Item = Entry> {
    JOURNALS.into_iter().map(|(name, filter)| journal(name, filter))
}

#[expect(
    clippy::disallowed_methods,
    reason = "journalctl is the journal's only complete reader without linking libsystemd"
)]
fn journal(name: &str, filter: &[&str]) -> Entry {
    let output = std::process::Command::new("journalctl")
        .args(["--no-pager", "--quiet", "--output=short-iso-precise", "--since", SINCE, "--lines", MOST_LINES])
        .args(filter)
        .stdin(Stdio::null())
        .output();
    match output {
        Ok(output) if output.status.success() => Entry::new(name, &output.stdout),
        Ok(output) => Entry::missing(name, &String::from_utf8_lossy(&output.stderr)),
        Err(error) => Entry::missing(name, &format!("journalctl: {error}")),
    }
}
