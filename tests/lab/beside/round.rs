//! One fault with one daemon: the masters made ready, clients connected, the Active struck, and what they noticed.

use super::fault::Fault;
use super::keeper::{Keeper, READY_WITHIN, ready};
use crate::harness::observer::{Observer, Stamp};
use crate::harness::{Lab, clients, events};
use quorate_base::ident::Mac;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The time for which clients are watched. Whoever learned nothing by then is left to its own health check.
const WATCHED: Duration = Duration::from_secs(12);
/// The time that clients are connected before the fault: masters tell each other of them once a second.
const BEFORE: Duration = Duration::from_millis(2500);
/// The time after which a watch ends by itself: before the next fault, whose figures it would spoil.
const SILENT: Duration = Duration::from_secs(30);
/// Watches, and connections that say nothing.
pub const WATCHES: usize = 200;
pub const IDLE: usize = 1000;

/// The trouble that clients noticed. Times are in milliseconds after the fault.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Seen {
    /// The time when another master announced the VIP, if one did.
    pub moved: Option<f64>,
    pub watches: Vec<f64>,
    pub idle: Vec<f64>,
    /// The time when each reset was on the wire, stamped by the kernel: what the machine does with it is not in it.
    pub resets: Vec<f64>,
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let last = |times: &[f64]| times.last().copied().unwrap_or(f64::NAN);
        if let Some(moved) = self.moved {
            write!(f, "the VIP moved after {moved:.0} ms; ")?;
        }
        write!(f, "{} watches learned, last {:.0} ms; ", self.watches.len(), last(&self.watches))?;
        write!(f, "{} idle connections, last {:.0} ms; ", self.idle.len(), last(&self.idle))?;
        write!(f, "{} resets, last {:.0} ms", self.resets.len(), last(&self.resets))
    }
}

/// Has `keeper` keep the VIP, strikes the Active, and mends it.
pub fn strike(lab: &mut Lab, keeper: Keeper, fault: Fault, tells: bool) -> anyhow::Result<Seen> {
    ready(lab, keeper)?;
    let holder = fault.aim(lab)?;
    let mac: Mac = lab.masters[holder].must("cat", &["/sys/class/net/eth0/address"])?.trim().parse()?;
    let (watches, idle) = (clients::watches(WATCHES, SILENT)?, clients::idle(IDLE)?);
    let observer = Observer::start()?;
    sleep(BEFORE);
    let (start, struck) = (Instant::now(), Stamp::now()?);
    fault.strike(lab, keeper, holder)?;
    let watches = clients::learned(&watches, WATCHES, start, WATCHED);
    let idle = clients::learned(&idle, IDLE, start, WATCHED);
    sleep(WATCHED.saturating_sub(start.elapsed()));
    let moved = observer.moved_since(struck, mac.0);
    if tells {
        tell(lab, keeper, start);
    }
    fault.mend(lab, keeper, holder)?;
    Ok(Seen {
        moved: moved.map(ms),
        watches: watches.into_iter().map(ms).collect(),
        idle: idle.into_iter().map(ms).collect(),
        resets: observer.resets_since(struck).into_iter().map(ms).collect(),
    })
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Makes `count` objects while the VIP moves five times, and fails unless a client that follows them saw each once.
pub fn follow(lab: &mut Lab, count: usize) -> anyhow::Result<()> {
    ready(lab, Keeper::Quorate)?;
    let followed = events::across(count, Duration::ZERO, READY_WITHIN, || {
        for _ in 0..5 {
            sleep(Duration::from_secs(3));
            lab.masters[lab.holder()?].must("systemctl", &["restart", Keeper::Quorate.unit()])?;
        }
        Ok(())
    })?;
    println!("{count} objects in {:.1?}; who follows them connected anew {} times", followed.took, followed.again);
    followed.is_whole(count)
}

/// Prints what the masters logged, each line with the seconds since the fault.
pub fn tell(lab: &Lab, keeper: Keeper, start: Instant) {
    let began = std::time::SystemTime::now() - start.elapsed();
    let began = began.duration_since(std::time::UNIX_EPOCH).map_or(0.0, |time| time.as_secs_f64());
    let units = [keeper.unit(), "kube-apiserver.service", "quorate-etcd.service"].map(|unit| format!("--unit={unit}"));
    for master in lab.masters.iter().filter(|master| master.is_on()) {
        let mut words = vec!["--output=short-unix", "--no-pager", "--lines=400"];
        words.extend(units.iter().map(String::as_str));
        let Ok(output) = master.ask("journalctl", &words) else { continue };
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let Some((at, text)) = line.split_once(' ') else { continue };
            let after = at.parse::<f64>().unwrap_or(0.0) - began;
            let of_server = text.contains("kube-apiserver[") || text.contains("etcd[");
            if after > -0.5 && (!of_server || text.contains("leader")) {
                println!("    {after:7.3} {}", text.chars().take(220).collect::<String>());
            }
        }
    }
}
