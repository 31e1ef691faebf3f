//! Adds this host's present state, and the answers of etcd's members, to the status document.

use crate::reconcile::{encryption, observe, protection, storage};
use crate::status::document::read;
use crate::status::findings::Account;
use crate::status::live::Live;
use crate::status::protection::Protection;
use crate::status::{Status, live, members};
use crate::vip::link;
use anyhow::Result;
use quorate_base::clock::now;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::sanitize;
use quorate_etcd::client::quick::Connections;
use quorate_etcd::cluster::sample::Sample;
use quorate_etcd::observe::read_material;
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{UnitSeen, UnitState};
use quorate_vrrp::state::ObservedState;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// A liveness bound: the kernel lists its links within milliseconds.
const KERNEL_ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// A liveness bound: systemd tells of a unit within milliseconds, unless it is being reloaded.
const SYSTEMD_ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// Returns the JSON form, for who answers with it elsewhere.
///
/// # Errors
/// As [`read`].
pub async fn as_json(paths: &Paths, mut reader: Reader) -> Result<Value> {
    Ok(json!(Account::new(&seen(paths, &mut reader).await?, now())))
}

/// The reader of the status, which decides whether status asks systemd and etcd.
#[derive(Debug)]
pub enum Reader {
    /// Root, who may use this master's key to ask etcd's members.
    Root(Connections),
    /// Any other user.
    User,
    /// A console. It is drawn for ever, so it asks neither systemd nor etcd.
    Console,
}

impl Reader {
    pub fn of(is_root: bool) -> Self {
        if is_root { Self::Root(Connections::default()) } else { Self::User }
    }

    pub fn this_user() -> Self {
        Self::of(nix::unistd::geteuid().is_root())
    }
}

/// Returns the document of `paths`, with what lies on this host as it is now.
///
/// # Errors
/// As [`read`].
pub async fn seen(paths: &Paths, reader: &mut Reader) -> Result<Status> {
    let mut status = read(&paths.status())?;
    status.host_settings = crate::host::store::report(paths).or(status.host_settings);
    let here = *paths == Paths::below(Path::new("/"));
    if let Some(worker) = status.worker.as_mut().filter(|_| here && matches!(reader, Reader::Root(_))) {
        *worker = super::worker::status(paths, &worker.name);
    }
    // First, because a dead member takes a second, and the VIP may move meanwhile.
    let members = if here { ask_members(paths, &status, reader).await } else { None };
    let vrrp = observe::state(&paths.vrrpd_state());
    // The system below another directory need not run: only a daemon that writes there is alive.
    if !here && vrrp == ObservedState::Absent {
        return Ok(status);
    }
    let unasked = |why: &str| link::Observed::Unknown { why: why.to_owned() };
    // What a system below another directory runs and has mounted is not for this host's kernel to say.
    if !here {
        let network = unasked("not this host's root directory");
        let (units, storage, protection) = (Vec::new(), Vec::new(), Protection::default());
        return Ok(live::overlay(status, &Live { vrrp, network, units, storage, protection, members }, now()));
    }
    let with_units = !matches!(reader, Reader::Console);
    let asked = tokio::time::timeout(KERNEL_ANSWERS_WITHIN, link::kernel::observe());
    let (network, mut units) = tokio::join!(asked, async { if with_units { units().await } else { Vec::new() } });
    let network = network.unwrap_or_else(|_| unasked("the kernel did not answer"));
    units.retain(|seen| status.worker.is_none() || seen.unit == quorate_system::systemd::TIMER);
    let storage = storage::storage(paths, None);
    let protection = protection::protection();
    let status = Status { disk: encryption::observe(paths), ..status };
    Ok(live::overlay(status, &Live { vrrp, network, units, storage, protection, members }, now()))
}

/// Returns what etcd's members answer now, or why `reader` cannot ask them.
async fn ask_members(paths: &Paths, status: &Status, reader: &mut Reader) -> Option<Result<Sample, String>> {
    let connections = match reader {
        _ if !members::can_be_asked(status, now()) => return None,
        Reader::Console => return None,
        Reader::User => return Some(Err("only root may use this master's key to ask them".into())),
        Reader::Root(connections) => connections,
    };
    let asked = async {
        let (material, targets) = (read_material(paths)?, members::targets(status));
        if !material.issued_to().is_some_and(|own| targets.contains(&own)) {
            return Err("this master's certificate has another name or address than the manifest".into());
        }
        let cluster = members::cluster(status, &quorate_etcd::marker::store::read(paths));
        connections.sample(&targets, cluster, &material).await.map_err(|error| error.to_string())
    };
    Some(asked.await)
}

/// Returns the units of this host as systemd has them now.
async fn units() -> Vec<UnitSeen> {
    let look = async {
        let bus = Bus::connect().await.map_err(|error| chain(&error))?;
        let mut seen = Vec::new();
        for name in live::UNITS {
            seen.push(bus.look(name).await);
        }
        Ok(seen)
    };
    let looked = tokio::time::timeout(SYSTEMD_ANSWERS_WITHIN, look).await;
    let why = match looked {
        Ok(Ok(seen)) => return seen,
        Ok(Err(why)) => why,
        Err(_) => "systemd did not answer".to_owned(),
    };
    let unknown = |name: &str| UnitSeen {
        unit: name.to_owned(),
        state: UnitState::Unknown { why: sanitize::line(&why) },
        since: None,
    };
    live::UNITS.into_iter().map(unknown).collect()
}
