//! The time for which a master that is lost or rebooted stays among the endpoints of the `kubernetes` service.

use crate::beside::fault::Fault;
use crate::beside::keeper::{self, Keeper, READY_WITHIN};
use crate::harness::clients::ANSWER;
use crate::harness::figures::median;
use crate::harness::{Lab, kube, wait};
use anyhow::ensure;
use std::net::Ipv4Addr;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

/// The object that kube-proxy follows.
const SLICE: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes";
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Strikes the VIP's holder `runs` times with each fault, and prints the times.
pub fn run(lab: &mut Lab, runs: usize) -> anyhow::Result<()> {
    for fault in [Fault::OrderedReboot, Fault::FollowerPowerCut] {
        let mut stale = (0..runs).map(|_| strike(lab, fault)).collect::<anyhow::Result<Vec<_>>>()?;
        stale.sort_by(f64::total_cmp);
        let (least, most) = (stale[0], stale[runs - 1]);
        println!("{fault}: listed after its last answer for {least:.1} / {:.1} / {most:.1} s", median(stale));
    }
    Ok(())
}

/// Returns the seconds from the API server's last answer to its removal; less than zero if it is removed first.
fn strike(lab: &mut Lab, fault: Fault) -> anyhow::Result<f64> {
    keeper::ready(lab, Keeper::Quorate)?;
    let holder = fault.aim(lab)?;
    let (struck, other) = (lab.masters[holder].address, lab.masters[(holder + 1) % lab.masters.len()].address);
    let listed = || {
        ensure!(is_listed(struck, other)?, "{struck} is not listed");
        Ok(())
    };
    wait::until("the endpoint", READY_WITHIN, |_, _| {}, listed)?;
    let start = Instant::now();
    let (removed, silent) = scope(|threads| {
        let removed = threads.spawn(|| first(start, || is_listed(struck, other).is_ok_and(|listed| !listed)));
        let silent = threads.spawn(|| first(start, || kube::get_at(struck, "/version", ANSWER).is_err()));
        fault.strike(lab, Keeper::Quorate, holder)?;
        let joined = |thread: std::thread::ScopedJoinHandle<'_, _>| thread.join().unwrap_or(None);
        joined(removed).zip(joined(silent)).ok_or_else(|| anyhow::anyhow!("{struck} stays listed, or answers"))
    })?;
    fault.mend(lab, Keeper::Quorate, holder)?;
    println!("{fault}: removed after {removed:.1?}, no answer after {silent:.1?}");
    Ok(removed.as_secs_f64() - silent.as_secs_f64())
}

/// Returns the time from `start` to the beginning of the first `look` that is true.
fn first(start: Instant, look: impl Fn() -> bool) -> Option<Duration> {
    while start.elapsed() < READY_WITHIN {
        let at = start.elapsed();
        if look() {
            return Some(at);
        }
        sleep(LOOK_EVERY);
    }
    None
}

fn is_listed(address: Ipv4Addr, at: Ipv4Addr) -> anyhow::Result<bool> {
    let (code, slice) = kube::Exchange::open_at((at, kube::PORT).into(), ANSWER)?.ask("GET", SLICE, "")?;
    ensure!(code == 200, "{SLICE} answers {code}");
    Ok(String::from_utf8(slice)?.contains(&format!("\"{address}\"")))
}
