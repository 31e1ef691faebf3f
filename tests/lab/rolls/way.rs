//! The ways to reboot all masters, one at a time, and what clients notice of each.

use crate::beside::keepalived;
use crate::harness::Lab;
use crate::harness::master::{Fittings, Master};
use crate::harness::observer::{Observer, Stamp};
use crate::harness::wait;
use crate::harness::writer::Writer;
use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// The time that clients are watched where nobody goes.
const WATCHED: Duration = Duration::from_secs(40);
/// For a master to go, or to be back; only a fault reaches it.
const LIMIT: Duration = Duration::from_secs(300);

/// A way to reboot the masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Way {
    /// Nobody goes: the gaps that the machine makes by itself.
    Rest,
    /// `quorate reboot` on all of them in the same second.
    Quorate,
    /// `systemctl reboot` on one after the other, without quorate-handover.service.
    Bare,
    /// The same, with keepalived in place of quorate-vrrpd.
    Keepalived,
}

/// The trouble that clients noticed during a roll.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Seen {
    pub total_s: f64,
    pub vip_gap_ms: f64,
    pub unanswered: usize,
    pub write_gap_ms: f64,
    pub failed: usize,
    pub written: usize,
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Seen { total_s, vip_gap_ms, unanswered, write_gap_ms, failed, written } = self;
        write!(
            f,
            "{total_s:.0} s; VIP: longest gap {vip_gap_ms:.1} ms, {unanswered} pings unanswered; etcd: longest gap \
             {write_gap_ms:.1} ms, {failed} of {written} writes failed"
        )
    }
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Rest => "no reboot at all",
            Self::Quorate => "quorate",
            Self::Bare => "without the hand-over",
            Self::Keepalived => "keepalived",
        })
    }
}

impl Way {
    pub const ALL: [Self; 4] = [Self::Rest, Self::Quorate, Self::Bare, Self::Keepalived];

    /// Returns the units that no boot of a master starts.
    fn masked(self) -> &'static [&'static str] {
        match self {
            Self::Rest | Self::Quorate => &[],
            Self::Bare => &["quorate-handover.service"],
            Self::Keepalived => &["quorate-handover.service", "quorate-vrrpd.service"],
        }
    }

    /// Reboots all masters, and tells what clients noticed.
    pub fn roll(self, lab: &mut Lab) -> anyhow::Result<Seen> {
        let command_line: Vec<_> = self.masked().iter().map(|unit| format!("systemd.mask={unit}")).collect();
        for master in &mut lab.masters {
            master.fit(Fittings { command_line: command_line.clone(), ..Fittings::default() });
            if master.is_on() {
                master.cut_power()?;
            }
        }
        self.boot(lab)?;
        self.await_ready(lab)?;
        let (writer, observer) = (Writer::start(lab)?, Observer::start()?);
        let (began, start) = (Stamp::now()?, Instant::now());
        match self {
            Self::Rest => std::thread::sleep(WATCHED),
            Self::Quorate => at_once(lab)?,
            Self::Bare | Self::Keepalived => {
                for number in 0..lab.masters.len() {
                    lab.masters[number].must("systemctl", &["reboot"])?;
                    lab.masters[number].await_off(LIMIT)?;
                    self.boot(lab)?;
                    self.await_ready(lab)?;
                }
            }
        }
        self.await_ready(lab)?;
        let total_s = start.elapsed().as_secs_f64();
        let written = writer.end()?;
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        Ok(Seen {
            total_s,
            vip_gap_ms: ms(observer.longest_gap_since(began)),
            unanswered: observer.unanswered_since(began),
            write_gap_ms: ms(written.longest),
            failed: written.failed,
            written: written.acknowledged + written.failed,
        })
    }

    /// Boots what is off, and starts what quorate does not.
    fn boot(self, lab: &mut Lab) -> anyhow::Result<()> {
        let off: Vec<usize> = (0..lab.masters.len()).filter(|number| !lab.masters[*number].is_on()).collect();
        lab.boot_all()?;
        if self == Self::Keepalived {
            for number in off {
                let master = &lab.masters[number];
                keepalived::carry(master)?;
                asks_etcd(master)?;
                keepalived::start(master, number, keepalived::FASTEST)?;
            }
        }
        Ok(())
    }

    /// Waits for what an administrator waits for before the next master goes.
    fn await_ready(self, lab: &Lab) -> anyhow::Result<()> {
        let ready = || {
            if self != Self::Keepalived {
                return lab.converged();
            }
            let voters = lab.healthy_voters()?;
            ensure!(voters == lab.masters.len(), "{voters} members are healthy");
            lab.holder().map(drop)
        };
        wait::until("masters that are in order", LIMIT, |_, _| {}, ready).map(drop)
    }
}

/// Has keepalived ask what quorate's own probe asks here: there is no API server.
fn asks_etcd(master: &Master) -> anyhow::Result<()> {
    let script = master.var().join("keepalived/check_apiserver.sh");
    Ok(std::fs::write(script, "#!/bin/bash\nexec 3<>/dev/tcp/127.0.0.1/2379\n")?)
}

/// Asks for all reboots in the same second: quorate finds the order, and the lab is the machines' power button.
fn at_once(lab: &mut Lab) -> anyhow::Result<()> {
    let ask = |master: &Master| {
        let mut ask = master.command("quorate", &["reboot", "--wait", "10m", "--reason", "a roll"])?;
        Ok(ask.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)
    };
    let asked: Vec<Child> = lab.masters.iter().map(ask).collect::<anyhow::Result<_>>()?;
    let mut gone = Vec::new();
    while gone.len() < lab.masters.len() {
        let next = || {
            let mut down = None;
            for (number, master) in lab.masters.iter_mut().enumerate() {
                if master.has_gone_down()? {
                    down = Some(number);
                }
            }
            down.context("none has gone")
        };
        gone.push(wait::until("the next master to go", LIMIT, |_, _| {}, next)?.0);
        lab.boot_all()?;
    }
    for mut ask in asked {
        ask.wait()?;
    }
    gone.sort_unstable();
    ensure!(gone == [0, 1, 2], "they went in this order: {gone:?}");
    Ok(())
}
