//! The rules for the settings of etcd: what etcd itself would refuse, and what no cluster should be started with.

use super::Found;
use crate::manifest::document::Etcd;
use crate::manifest::scalar::{Keeping, Milliseconds};
use crate::manifest::settings::{
    FREE_SHARE, FREE_SIZE, HEARTBEAT, LEAST_ELECTION_HEARTBEATS, LEAST_HEARTBEAT, LEAST_KEEPING, LEAST_QUOTA,
    MAX_REQUEST, MOST_ELECTION, MOST_KEEPING, MOST_QUOTA, MOST_REQUEST,
};
use std::time::Duration;

pub(super) fn settings(etcd: &Etcd, found: &mut Found<'_>) {
    timing(etcd, found);
    defragment(etcd, found);
    firewall(etcd, found);
    if let Some(quota) = &etcd.quota
        && !(LEAST_QUOTA..=MOST_QUOTA).contains(&quota.value)
    {
        found.invalid(
            "etcd-quota",
            "spec.etcd.quota",
            &quota.place,
            format!("a database of {} at most", quota.value),
            "a member reads all of it when it starts and sends all of it to a new one; too small a one is full at once, \
             and etcd then refuses every write",
            &format!("write {LEAST_QUOTA} to {MOST_QUOTA}, for example 8GiB, or leave it out"),
        );
    }
    if let Some(most) = &etcd.max_request_bytes
        && !(MAX_REQUEST..=MOST_REQUEST).contains(&most.value)
    {
        found.invalid(
            "etcd-request",
            "spec.etcd.maxRequestBytes",
            &most.place,
            format!("requests of {} at most", most.value),
            "an API server counts on etcd's default of 1536KiB; one large request holds up every other one, heartbeats \
             included",
            &format!("write {MAX_REQUEST} to {MOST_REQUEST}, or leave it out"),
        );
    }
    if let Some(keep) = &etcd.auto_compaction
        && let Keeping::For(time) = keep.value
        && !(LEAST_KEEPING..=MOST_KEEPING).contains(&time)
    {
        found.invalid(
            "etcd-compaction",
            "spec.etcd.autoCompaction",
            &keep.place,
            format!("a history of {}", keep.value),
            "interrupted watches resume from the history, but unlimited history fills the database",
            "write 5min to 168h, for example 1h, or 'off'",
        );
    }
}

/// More networks than these are a list that is kept elsewhere, and each is a rule for every packet to these ports.
const MOST_NETWORKS: usize = 100;

/// Checks whom the firewall admits: few networks, and none that holds all hosts.
fn firewall(etcd: &Etcd, found: &mut Found<'_>) {
    let Some(written) = etcd.firewall.as_ref().map(|written| &written.value) else { return };
    for (name, list) in [("masters", &written.masters), ("clients", &written.clients)] {
        let Some(list) = list else { continue };
        let field = format!("spec.etcd.firewall.{name}");
        let why = "every admitted host can connect to etcd's ports";
        if list.value.len() > MOST_NETWORKS {
            let what = format!("{} networks", list.value.len());
            let instead = format!("name at most {MOST_NETWORKS}, larger ones");
            found.invalid("etcd-firewall", &field, &list.place, what, "each is a rule for every packet", &instead);
        }
        for (at, network) in list.value.iter().enumerate().filter(|(_, network)| network.value.prefix == 0) {
            found.invalid(
                "etcd-firewall",
                &format!("{field}[{at}]"),
                &network.place,
                "this network includes every address".into(),
                why,
                "name the networks of the clients, or leave 'firewall' out",
            );
        }
    }
}

/// Checks when a member is defragmented: always and never are both mistakes.
fn defragment(etcd: &Etcd, found: &mut Found<'_>) {
    let Some(written) = etcd.defragment.as_ref().map(|written| &written.value) else { return };
    let mut add = |field: &str, place, what: String, instead: String| {
        found.invalid(
            "etcd-defragment",
            field,
            place,
            what,
            "a member that is defragmented answers no client for a moment; one that never is fills the disk and starts slowly",
            &instead,
        );
    };
    if let Some(share) = written.free_share.as_ref().filter(|share| !FREE_SHARE.contains(&share.value)) {
        let (least, most) = (FREE_SHARE.start(), FREE_SHARE.end());
        let instead = format!("write {least} to {most}, or leave it out");
        let what = format!("a database is defragmented when {} of it are free", share.value);
        add("spec.etcd.defragment.freeShare", &share.place, what, instead);
    }
    if let Some(size) = written.free_size.as_ref().filter(|size| !FREE_SIZE.contains(&size.value)) {
        let (least, most) = (FREE_SIZE.start(), FREE_SIZE.end());
        let instead = format!("write {least} to {most}, or leave it out");
        let what = format!("a database is defragmented when {} in it are free", size.value);
        add("spec.etcd.defragment.freeSize", &size.place, what, instead);
    }
}

fn timing(etcd: &Etcd, found: &mut Found<'_>) {
    let ms = |time: Duration| Milliseconds(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let heartbeat = etcd.heartbeat.as_ref().map_or(HEARTBEAT, |written| written.value.duration());
    let most_heartbeat = MOST_ELECTION / LEAST_ELECTION_HEARTBEATS;
    if let Some(written) = &etcd.heartbeat
        && !(LEAST_HEARTBEAT..=most_heartbeat).contains(&heartbeat)
    {
        found.invalid(
            "etcd-timing",
            "spec.etcd.heartbeat",
            &written.place,
            format!("a heartbeat every {}", written.value),
            "it should be about the longest round trip between two masters: a shorter one adds load, a longer one \
             detects a dead leader late",
            &format!(
                "write {} to {}; 'ping' between the masters tells the round trip",
                ms(LEAST_HEARTBEAT),
                ms(most_heartbeat)
            ),
        );
        return;
    }
    let least = heartbeat * LEAST_ELECTION_HEARTBEATS;
    let Some(election) = &etcd.election else { return };
    if (least..=MOST_ELECTION).contains(&election.value.duration()) {
        return;
    }
    found.invalid(
        "etcd-timing",
        "spec.etcd.election",
        &election.place,
        format!("an election after {} without a heartbeat", election.value),
        &format!(
            "etcd starts with nothing below {LEAST_ELECTION_HEARTBEATS} heartbeats (here {} each), since one that is late \
             would depose the leader, and nothing above {}",
            ms(heartbeat),
            ms(MOST_ELECTION)
        ),
        &format!("write {} to {}; ten heartbeats are usual", ms(least), ms(MOST_ELECTION)),
    );
    if let Some(written) = &etcd.heartbeat {
        found.see(&written.place, "the heartbeat");
    }
}
