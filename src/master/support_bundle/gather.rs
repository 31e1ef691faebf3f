//! Reads what the bundle holds from files. Only what stands in these tables is read, and only regular files.

use super::Entry;
use crate::kubernetes::logs;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::untrusted::Place;
use quorate_base::{sanitize, untrusted};
use std::path::Path;

/// Files of the operating system, below the root.
const SYSTEM: [&str; 15] = [
    // On most hosts the first is a link to the second, and no link is followed.
    "etc/os-release",
    "usr/lib/os-release",
    "proc/version",
    "proc/uptime",
    "proc/loadavg",
    "proc/meminfo",
    // 'proc/mounts' is a link to it.
    "proc/self/mounts",
    "proc/pressure/cpu",
    "proc/pressure/io",
    "proc/pressure/memory",
    "proc/net/dev",
    "proc/net/snmp",
    "proc/net/igmp",
    "proc/net/if_inet6",
    "proc/net/route",
];

/// More of one file than that is not read; none of them is that long in health.
const MOST_BYTES: u64 = 1 << 20;

/// Returns everything that lies in files. `root` is the one that `paths` hang below.
pub fn files(paths: &Paths, root: &Path) -> Vec<Entry> {
    let own = [
        ("status.json", paths.status()),
        ("metrics.prom", paths.metrics()),
        ("decisions.jsonl", paths.decisions()),
        ("decisions-before.jsonl", paths.former_decisions()),
        ("vrrpd/config.json", paths.vrrpd_config()),
        ("vrrpd/state.json", paths.vrrpd_state()),
        ("manifest/current.yaml", paths.manifests().join("current/manifest.yaml")),
        ("manifest/highwater.json", paths.ratchet()),
        ("manifest/allowed_signers", paths.allowed_signers()),
        ("manifest/policy.yaml", paths.trust_policy()),
        ("manifest/baked.yaml", paths.baked_manifest()),
        ("manifest/drop-run.yaml", paths.run_drop().join("manifest.yaml")),
        ("manifest/drop-etc.yaml", paths.etc_drop().join("manifest.yaml")),
        ("manifest/drop-var.yaml", paths.var_drop().join("manifest.yaml")),
    ];
    let mut entries: Vec<Entry> = own.iter().map(|(name, path)| file(name, path)).collect();
    entries.extend(SYSTEM.iter().map(|place| file(&format!("system/{place}"), &root.join(place))));
    entries.extend(logs::recent(paths).map(|(name, path)| match logs::tail(&path, MOST_BYTES / 2) {
        Ok(text) => Entry::new(format!("pods/{name}"), text.as_bytes()),
        Err(why) => Entry::missing(&format!("pods/{name}"), &why),
    }));
    entries.push(listing(paths));
    entries
}

fn file(name: &str, path: &Path) -> Entry {
    // Some of these places belong to other users, who may put anything there.
    match untrusted::read_file(path, MOST_BYTES) {
        Ok(content) => Entry::new(name, &content),
        Err(error) => Entry::missing(name, &chain(&error)),
    }
}

/// Deep enough for etcd's snapshots and the accepted manifests.
const DEPTH: usize = 4;
/// A directory that was filled by mistake must not fill the bundle.
const MOST_LINES: usize = 2000;

/// Returns what lies where, with mode, owner and size, without content: also of the places whose content is secret.
fn listing(paths: &Paths) -> Entry {
    let mut lines = Vec::new();
    let drops = paths.drops();
    let places = [paths.run(), paths.state(), paths.etcd_data(), paths.own_etcd_data()];
    for place in places.iter().chain(&drops) {
        lines.push(format!("{}:", place.display()));
        match Place::open(place) {
            Ok(opened) => list(&opened, place, DEPTH, &mut lines),
            Err(error) => lines.push(format!("  {}", chain(&error))),
        }
    }
    Entry::new("files.txt", (lines.join("\n") + "\n").as_bytes())
}

/// Lists `place`, which has the path `path`. Where a link points is said, not followed.
fn list(place: &Place, path: &Path, depth: usize, lines: &mut Vec<String>) {
    let entries = match place.list(MOST_LINES) {
        Ok(entries) => entries,
        Err(error) => return lines.push(format!("  {}", chain(&error))),
    };
    for found in entries {
        if lines.len() >= MOST_LINES {
            return;
        }
        let (status, path) = (found.status, path.join(&found.name));
        let target = place.target(&found.name).map(|target| format!(" -> {}", sanitize::path(&target)));
        lines.push(format!(
            "  {:06o} {}:{} {:>10} {}{}",
            status.st_mode,
            status.st_uid,
            status.st_gid,
            status.st_size,
            sanitize::path(&path),
            target.unwrap_or_default()
        ));
        if found.is_directory() && depth > 1 {
            match place.below(&found.name) {
                Ok(below) => list(&below, &path, depth - 1, lines),
                Err(error) => lines.push(format!("  {}", chain(&error))),
            }
        }
    }
}
