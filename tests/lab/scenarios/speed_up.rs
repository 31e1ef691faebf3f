//! The procedure "Speed up an existing cluster" of docs/failover.md, under a client of real API servers.

use super::kubernetes::{IN_ETCD, healthy_everywhere};
use crate::harness::clients::Asking;
use crate::harness::master::Master;
use crate::harness::{Lab, kube, wait};
use anyhow::ensure;
use std::time::{Duration, Instant};

/// The slow settings, each with the one that `quorate init` writes.
const TIMING: [(&str, &str); 3] = [
    ("advertiseInterval: 1s", "advertiseInterval: 100ms"),
    ("heartbeat: 100ms", "heartbeat: 25ms"),
    ("interval: 2s", "interval: 300ms"),
];
/// For three restarts in turn, each of which may wait for the timer.
const ROLLED_WITHIN: Duration = Duration::from_secs(420);

pub fn a_slow_cluster_takes_the_fast_timing_with_one_restart_of_each_member(lab: &mut Lab) -> anyhow::Result<()> {
    let Some(programs) = kube::kept_or_skip("a_slow_cluster_takes_the_fast_timing_with_one_restart_of_each_member")
    else {
        return Ok(());
    };
    lab.wipe_all()?;
    let slowed = |starter: &str| TIMING.iter().fold(kube::with_api(starter), |it, (slow, fast)| it.replace(fast, slow));
    lab.desk.prepare_edited(slowed)?;
    lab.converge()?;
    lab.start_api_servers(&programs)?;
    healthy_everywhere(lab)?;

    lab.desk.revise(&[&TIMING[..], &[("generation: 1", "generation: 2")]].concat())?;
    let (start, asking) = (Instant::now(), Asking::start(IN_ETCD));
    lab.drop_everywhere()?;
    let rolled = wait::until(
        "the new timing on every member",
        ROLLED_WITHIN,
        |_, _| {},
        || {
            for master in &lab.masters {
                ensure!(fast_starts(master)? > 0, "{} has the old heartbeat", master.name);
            }
            lab.converged()
        },
    );
    println!("    the change took {:.0?}; {}", start.elapsed(), asking.end());
    rolled?;
    healthy_everywhere(lab)?;
    for master in &lab.masters {
        let starts = fast_starts(master)?;
        ensure!(starts == 1, "the member of {} started {starts} times", master.name);
        ensure!(left_the_election_first(master)?, "{} could take the VIP while its member stopped", master.name);
    }
    Ok(())
}

/// Returns whether the VRRP daemon was down from before the member's last stop until after it.
fn left_the_election_first(master: &Master) -> anyhow::Result<bool> {
    let moment = |unit, what| anyhow::Ok(master.unit(unit, &format!("{what}TimestampMonotonic"))?.parse::<u64>()?);
    let (daemon, member) = ("quorate-vrrpd.service", "quorate-etcd.service");
    Ok(moment(daemon, "InactiveEnter")? < moment(member, "ActiveExit")?
        && moment(member, "InactiveEnter")? < moment(daemon, "InactiveExit")?)
}

/// Counts the starts of the member with a heartbeat of 25 ms and an election timeout of 250 ms.
fn fast_starts(master: &Master) -> anyhow::Result<usize> {
    let journal = master.must("journalctl", &["--unit=quorate-etcd.service", "--output=cat", "--all"])?;
    let marks = ["starting an etcd server", r#""heartbeat-interval":"25ms""#, r#""election-timeout":"250ms""#];
    Ok(journal.lines().filter(|line| marks.iter().all(|mark| line.contains(mark))).count())
}
