//! The changes of the settings of etcd.

use super::Effects;
use crate::manifest::Manifest;
use crate::manifest::scalar::{Cidr, Keeping, Milliseconds, Size};
use crate::manifest::serial::CertificateSerial;
use quorate_base::plan::Part;
use std::fmt::Display;
use std::time::Duration;

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    const ROLL: &str = "each master restarts its member with it, one after another, while all are healthy";
    let (was, is) = (&before.settings, &after.settings);
    if was.defragment != is.defragment {
        let what = format!(
            "a member is defragmented when {} and {} of its database are free, instead of {} and {}",
            is.defragment.share, is.defragment.size, was.defragment.share, was.defragment.size
        );
        effects.add(Part::Etcd, what, "each master applies it at its next run; no member restarts", None);
    }
    firewall(before, after, effects);
    revoked(&was.revoked, &is.revoked, effects);
    let mut then = ROLL;
    let mut add = |what: String, risk: Option<&str>| {
        effects.add(Part::Etcd, what, then, risk);
        then = "the same restart applies it";
    };
    if was.quota != is.quota {
        let quota = |quota: Option<Size>| {
            quota.map_or_else(|| "a size that fits the disk (8GiB at most)".to_owned(), |size| size.to_string())
        };
        let shrinks = is.quota.is_some_and(|is| is < was.quota.unwrap_or(Size(8 << 30)));
        add(
            format!("the database may grow to {} instead of {}", quota(is.quota), quota(was.quota)),
            shrinks
                .then_some("a database that is larger than that already refuses writes from the restart on")
                .or(after.arbiter().map(|_| "unless the arbiter's disk holds that twice, all writes stop earlier")),
        );
    }
    let mut changed = |what: &str, was: &dyn Display, is: &dyn Display, risk| {
        let (was, is) = (was.to_string(), is.to_string());
        if was != is {
            add(format!("{what} {is} instead of {was}"), risk);
        }
    };
    let ms = |time: Duration| Milliseconds(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    const MIXED: Option<&str> =
        Some("until the last master has it they differ: one with a short election may stand for election often");
    changed("etcd's leader sends a heartbeat every", &ms(was.heartbeat), &ms(is.heartbeat), MIXED);
    changed("an election begins without a heartbeat for", &ms(was.election), &ms(is.election), MIXED);
    changed("the number of log entries between etcd's snapshots is", &was.snapshot_count, &is.snapshot_count, None);
    let lost = matches!(is.auto_compaction, Keeping::For(_));
    changed(
        "etcd compacts by itself and keeps the history of:",
        &was.auto_compaction,
        &is.auto_compaction,
        lost.then_some("an API server compacts as well: with both, the shorter history is what its watches find"),
    );
    changed("the largest request of etcd is", &was.max_request, &is.max_request, None);
    let memory = |is_pageable| if is_pageable { "pageable" } else { "locked in memory" };
    changed("etcd's database is", &memory(was.pageable), &memory(is.pageable), None);
    let place = |is_open| if is_open { "port 2381 of each master's address" } else { "loopback alone" };
    let risk = (is.metrics && after.firewall.is_none()).then_some("every host that reaches port 2381 can read them");
    changed("etcd serves its metrics on", &place(was.metrics), &place(is.metrics), risk);
}

/// Tells whose certificates are refused from now on, and whose no longer.
fn revoked(was: &[CertificateSerial], is: &[CertificateSerial], effects: &mut Effects) {
    const ROLL: &str = "new connections at once; each master restarts its member, one after another, to end the others";
    for serial in is.iter().filter(|serial| !was.contains(serial)) {
        let risk = "a master that still shows it is refused as well: 'quorate pki issue' makes its new 'node.pem'";
        effects.add(Part::Pki, format!("the certificate {serial} and its key are refused"), ROLL, Some(risk));
    }
    for serial in was.iter().filter(|serial| !is.contains(serial)) {
        let risk = "whoever has its key speaks to etcd again";
        effects.add(Part::Pki, format!("the certificate {serial} is accepted again"), ROLL, Some(risk));
    }
}

/// Tells who reaches etcd's ports. Each master changes its own rules, so for a while they differ.
fn firewall(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let (was, is) = (&before.firewall, &after.firewall);
    if was == is {
        return;
    }
    let Some(firewall) = is else {
        let what = "etcd's ports are open to whoever reaches a master".to_owned();
        effects.add(Part::Etcd, what, "each master takes its rules away; etcd demands certificates as before", None);
        return;
    };
    let networks = |list: &[Cidr]| list.iter().map(Cidr::to_string).collect::<Vec<_>>().join(", ");
    let mut what = "only masters reach etcd's ports".to_owned();
    if !firewall.masters.is_empty() {
        what.push_str(&format!(" (also from {})", networks(&firewall.masters)));
    }
    if !firewall.clients.is_empty() {
        let ports = if after.settings.metrics { "2379 and 2381" } else { "2379" };
        what.push_str(&format!(", and clients in {} reach {ports}", networks(&firewall.clients)));
    }
    effects.add(
        Part::Etcd,
        what,
        "each master loads the rules once it has read the member list and speaks to the others from an address that is admitted",
        Some("clients of etcd elsewhere are cut off at once, those with an open connection too"),
    );
}
