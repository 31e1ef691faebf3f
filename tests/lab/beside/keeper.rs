//! The software that keeps the VIP in a benchmark, and the switch from one to another on the same masters.

use super::keepalived::{self, Check};
use crate::harness::master::Master;
use crate::harness::{Lab, clients, haproxy, kube, wait};
use anyhow::ensure;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;
use std::{fmt, fs};

/// For masters and API servers to be ready; only a fault reaches it.
pub const READY_WITHIN: Duration = Duration::from_secs(180);
/// Every request for this path reads from etcd.
pub const ASKED: &str = "/api/v1/namespaces/default";
/// Names the set-up of keepalived that runs on a master.
const MARK: &str = "/run/keeper";

/// The daemon, and the unit that has a master wait for the reboot lock: beside keepalived nothing releases that lock.
const DAEMON: [&str; 2] = ["quorate-vrrpd.service", "quorate-handover.service"];
/// The units that would start them.
const RECONCILE: [&str; 3] = ["quorate-reconcile.timer", "quorate-reconcile.path", "quorate-reconcile.service"];

/// quorate, or one of four set-ups of keepalived.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keeper {
    Quorate,
    Kubeadm,
    Fastest,
    Haproxy,
    TunedHaproxy,
}

impl Keeper {
    pub fn unit(self) -> &'static str {
        if self == Self::Quorate { DAEMON[0] } else { keepalived::UNIT }
    }

    /// Returns the port of the VIP that clients use.
    pub fn port(self) -> u16 {
        if matches!(self, Self::Haproxy | Self::TunedHaproxy) { haproxy::PORT } else { kube::PORT }
    }

    fn check(self) -> Check {
        let mut check = if self == Self::Fastest { keepalived::FASTEST } else { keepalived::KUBEADM };
        check.port = self.port();
        check
    }
}

impl fmt::Display for Keeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Quorate => "quorate",
            Self::Kubeadm => "keepalived, kubeadm's check",
            Self::Fastest => "keepalived, fastest check",
            Self::Haproxy => "keepalived and HAProxy",
            Self::TunedHaproxy => "keepalived and tuned HAProxy",
        })
    }
}

/// Forms a cluster of three masters with an API server each.
pub fn prepare(lab: &mut Lab, api_servers: &Path) -> anyhow::Result<()> {
    lab.desk.prepare_edited(kube::with_api)?;
    lab.converge()?;
    lab.masters.iter().try_for_each(keepalived::carry)?;
    lab.start_api_servers(api_servers)
}

/// Brings every master back, and `keeper` to work on each.
pub fn ready(lab: &mut Lab, keeper: Keeper) -> anyhow::Result<()> {
    lab.boot_all()?;
    for (place, master) in lab.masters.iter().enumerate() {
        let runs = master.ask("systemctl", &["is-active", "--quiet", keeper.unit()])?.status.success();
        let marked = fs::read_to_string(master.root()?.join(&MARK[1..])).is_ok_and(|mark| mark == keeper.to_string());
        if !runs || !marked {
            hand_over(lab, place, keeper)?;
        }
    }
    lab.restart_api_servers()?;
    let is_ready = || {
        lab.masters.iter().try_for_each(|master| is_healthy(master, keeper))?;
        // keepalived preempts, as its users have it: it is quiet when the first master has the VIP.
        let holder = lab.holder()?;
        ensure!(keeper == Keeper::Quorate || holder == 0, "keepalived has not taken the VIP back");
        Ok(())
    };
    wait::until(&format!("{keeper} on healthy masters"), READY_WITHIN, |_, _| {}, is_ready)?;
    // HAProxy takes a server back after two checks, two seconds apart.
    std::thread::sleep(Duration::from_millis(if keeper == Keeper::Haproxy { 4000 } else { 1000 }));
    Ok(())
}

fn is_healthy(master: &Master, keeper: Keeper) -> anyhow::Result<()> {
    for path in [ASKED, "/readyz"] {
        let code = kube::get_at(master.address, path, clients::ANSWER)?;
        ensure!(code == 200, "the API server of {} answers {code} for {path}", master.name);
    }
    if keeper == Keeper::Quorate {
        let state = daemon_state(master)?;
        ensure!(state.unhealthy.is_empty(), "{}: {:?}", master.name, state.unhealthy);
    }
    Ok(())
}

/// Returns the state document of quorate's daemon.
pub fn daemon_state(master: &Master) -> anyhow::Result<quorate_vrrp::state::State> {
    Ok(serde_json::from_slice(&fs::read(master.root()?.join("run/quorate/vrrpd/state.json"))?)?)
}

fn hand_over(lab: &Lab, place: usize, keeper: Keeper) -> anyhow::Result<()> {
    let master = &lab.masters[place];
    let of_all = |words: &[&str]| master.must("systemctl", &[words, &RECONCILE[..], &DAEMON[..]].concat()).map(drop);
    master.ask("systemctl", &["stop", keepalived::UNIT, haproxy::UNIT])?;
    master.put_file(MARK, keeper.to_string().as_bytes())?;
    let masked = master.ask("systemctl", &["is-enabled", DAEMON[0]])?.stdout.starts_with(b"masked");
    if keeper == Keeper::Quorate {
        if masked {
            of_all(&["unmask", "--runtime"])?;
        }
        // A run does not end while keepalived holds the VIP on a master that is handed over after this one.
        return master.must("systemctl", &[&["start", "--no-block"], &RECONCILE[..]].concat()).map(drop);
    }
    if !masked {
        // The first run of a boot starts etcd. It does not end while keepalived holds the VIP.
        let started = || master.must("systemctl", &["is-active", "quorate-etcd.service"]);
        wait::until("etcd", READY_WITHIN, |_, _| {}, started)?;
        // Reconcile first, or it would start the daemon again.
        master.must("systemctl", &[&["stop", "quorate-firstboot.service"], &RECONCILE[..]].concat())?;
        // Stopped first: a masked unit has no steps that end it, and the fence would stay.
        of_all(&["stop"])?;
        of_all(&["mask", "--runtime"])?;
    }
    match keeper {
        Keeper::Haproxy => haproxy::start(master, &haproxy::of_kubeadm(&lab.masters)?)?,
        Keeper::TunedHaproxy => haproxy::start(master, &haproxy::of_manual()?)?,
        _ => {}
    }
    keepalived::start(master, place, keeper.check())
}
