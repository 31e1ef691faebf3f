//! Looking at this host's member and, as far as needed, at the others. Changes nothing but its own memory of what stood
//! still ([`super::change::watch`]).
//!
//! A converged member costs one connection to itself. Only when it does not read with quorum are the other masters
//! asked, all at once, each with a deadline of about a second, so that dead peers do not add up.

use super::care::{daily, defragment, rest};
use super::change::watch::{Record, Watched};
use super::client::{ClientError, Endpoint, poll, probe};
use super::cluster::fit::{Fit, fit};
use super::cluster::list::Listed;
use super::cluster::{PeerSeen, View};
use super::local::boot::boot_s;
use super::local::{Vanished, highwater, programs, storage};
use super::marker::{Stamp, store};
use super::measure;
use super::plan::{needs, replaced};
use super::service::material::{CA, CERTIFICATE, KEY, Material};
use super::service::revoked;
use super::service::settings::RECORD;
use super::service::step::Programs;
use super::{DataDirectory, Desired, Local, Observed, Places, Recent, RecoverySeen, Role};
use crate::durable;
use crate::foreign;
use crate::ident::NodeName;
use crate::journal::chain;
use crate::paths::Paths;
use crate::systemd::{UnitState, secrets};
use crate::untrusted::{Place, ReadError};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

/// Looks at everything that [`super::plan::plan`] needs.
pub async fn observe(desired: &Desired, paths: &Paths, unit: UnitState) -> Observed {
    let material = read_material(paths);
    let places = places(paths);
    let files =
        ["environment", RECORD, KEY, CERTIFICATE, CA, revoked::FILE, replaced::NOTE].map(|name| places.run.join(name));
    let data = data_directory(paths);
    // Reading the whole log costs a second on a large one: only a start that failed is worth it.
    let damage = matches!(unit, UnitState::Failed { .. }).then(|| storage::damage(paths, &data)).flatten();
    let mut seen = Observed {
        measured: measured(desired, paths),
        programs: programs_here(paths, &data, &unit),
        vanished: vanished(paths, &data, &unit),
        data,
        room: storage::room(paths),
        fragmented: BTreeSet::new(),
        serving: BTreeSet::new(),
        defragmented_ago: rest::ago(paths),
        disk_bytes: storage::size_bytes(paths),
        database_bytes: storage::database_bytes(paths),
        damage,
        stamp: stamp(&places.data),
        held: store::read(paths),
        formers: store::read_formers(paths, &desired.cluster),
        unit,
        files: files.into_iter().map(|path| (path.clone(), durable::observe(&path))).collect(),
        local: Local::Silent { why: "not asked: this master has no usable certificate".into() },
        peers: BTreeMap::new(),
        view: None,
        denied: None,
        conditions: BTreeMap::new(),
        past: highwater::Seen::default(),
        versions: BTreeMap::new(),
        hashes: None,
        watched: Watched::default(),
        recovery: None,
        places,
        material,
    };
    if seen.data == DataDirectory::HasWal && matches!(seen.unit, UnitState::Inactive | UnitState::Failed { .. }) {
        seen.past = highwater::mark::look(paths);
    }
    if let Ok(material) = &seen.material {
        let denial = Denial::default();
        (seen.local, seen.view) = local(desired, material, &denial).await;
        if needs::others(desired, &seen) {
            (seen.peers, seen.view) = others(desired, material, &denial).await;
        }
        seen.denied = denial.0.into_inner().filter(|_| seen.view.is_none());
        if needs::given_up(desired, &seen.held) {
            seen.recovery = recovery(desired, material).await;
        }
        let noted = daily::noted(&seen.places);
        if let Some(view) = seen.view.as_ref().filter(|_| needs::hashes(desired, &seen, noted.as_ref())) {
            seen.hashes = Some(daily::again(&seen.places, view, material).await);
        }
        if let Some(view) = seen.view.as_ref().filter(|view| needs::members(desired, &seen, view)) {
            let asked = poll::poll(view, material).await;
            seen.conditions = asked.conditions;
            seen.versions = asked.answers.iter().map(|(member, answer)| (*member, answer.version.clone())).collect();
            seen.serving = asked.serving;
            let fragmented =
                asked.answers.iter().filter(|(_, it)| defragment::is_worth(it, desired.settings.defragment));
            seen.fragmented = fragmented.map(|(member, _)| *member).collect();
            seen.watched.applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
            seen.watched.answering = answering(desired, view, material).await;
        }
    }
    seen.watched.still = remember(desired, paths, &seen);
    seen
}

fn vanished(paths: &Paths, data: &DataDirectory, unit: &UnitState) -> Option<Vanished> {
    let no_log = matches!(data, DataDirectory::Absent | DataDirectory::Empty | DataDirectory::Foreign { .. });
    let no_database = matches!(storage::directory(paths).join("member/snap/db").try_exists(), Ok(false));
    if !no_log && !no_database {
        // The next loss needs a snapshot of its own.
        let _absent = std::fs::remove_file(paths.rescued());
        return None;
    }
    (*unit == UnitState::Active)
        .then(|| Vanished { snapshot: std::fs::read_to_string(paths.rescued()).ok().map(PathBuf::from) })
}

fn measured(desired: &Desired, paths: &Paths) -> Option<(measure::Measured, Recent)> {
    let noted = measure::take::noted(paths)?;
    let recent = if measure::counts(&noted, &desired.settings, now()) { Recent::Yes } else { Recent::No };
    Some((noted, recent))
}

/// Asked only before a start: it takes a process, and reading a whole log takes a second on a large one.
fn programs_here(paths: &Paths, data: &DataDirectory, unit: &UnitState) -> Programs {
    if !matches!(unit, UnitState::Inactive | UnitState::Failed { .. }) {
        return Programs::default();
    }
    let programs = Programs { own: programs::own(paths), ran: programs::ran(paths), old_requests: false };
    let asks = *data == DataDirectory::HasWal && programs.minds_old_requests();
    Programs { old_requests: asks && storage::holds_old_requests(paths), ..programs }
}

/// Takes this look into the record. A reader without the right to write only reads it.
fn remember(desired: &Desired, paths: &Paths, seen: &Observed) -> BTreeMap<u64, Duration> {
    let place = paths.run().join("etcd-watch.json");
    let before: Record =
        std::fs::read(&place).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
    let now_s = boot_s();
    let after = before.clone().after(desired, seen.view.as_ref(), &seen.watched.applied, now_s);
    if after != before {
        let text = serde_json::to_vec(&after).unwrap_or_default();
        let _ignored = durable::replace(&place, &text, 0o644, None);
    }
    after.still(now_s)
}

/// Returns the owners of learners whose host answers at its peer port, if only that nothing listens there.
async fn answering(desired: &Desired, view: &View, material: &Material) -> BTreeSet<NodeName> {
    let Ok(tls) = material.client() else { return BTreeSet::new() };
    let learners = view.members.iter().filter(|listed| listed.role == Role::Learner);
    let owners = learners.filter_map(|listed| match fit(desired, listed) {
        Fit::Master(name) if name != desired.me => desired.members.get(&name).map(|address| (name, *address)),
        _ => None,
    });
    let asked = owners.map(|(name, address)| {
        let tls = tls.clone();
        async move {
            let silent = matches!(probe::members(&tls, &name, address).await, PeerSeen::Silent { .. });
            (!silent).then_some(name)
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

async fn recovery(desired: &Desired, material: &Material) -> Option<RecoverySeen> {
    let tls = material.client().ok()?;
    let own_port = probe::members(&tls, &desired.me, desired.address).await;
    Some(RecoverySeen { now: now(), own_port })
}

#[expect(clippy::disallowed_methods, reason = "a driver: it dates what it observes")]
fn now() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

/// Returns the paths that rendered files name.
pub fn places(paths: &Paths) -> Places {
    Places { run: paths.etcd_run(), data: storage::directory(paths) }
}

/// Returns the node's key material, or why it cannot be used.
pub fn read_material(paths: &Paths) -> Result<Material, String> {
    let read = |name: &str| {
        let path = paths.node_pki().join(name);
        std::fs::read(&path).map_err(|error| format!("cannot read '{}': {error}", path.display()))
    };
    let key = secrets::opened(paths, KEY, read(KEY)?.into()).map_err(|error| chain(&error))?;
    let material = Material::new(key.to_vec(), read(CERTIFICATE)?, read(CA)?);
    material.client().map_err(|error| error.to_string())?;
    Ok(material)
}

/// Returns what is in the etcd data directory, if its storage is proven to be writable and to last. The user of etcd
/// may put anything there.
pub fn data_directory(paths: &Paths) -> DataDirectory {
    let data = storage::directory(paths);
    let unknown = |error: ReadError| DataDirectory::Unknown { why: chain(&error) };
    if let Err(why) = storage::proven(paths) {
        return DataDirectory::Unknown { why };
    }
    let data = match Place::open(&data) {
        Ok(data) => data,
        Err(ReadError::Absent(_)) => return DataDirectory::Absent,
        Err(error) => return unknown(error),
    };
    let names = |place: &str| match data.below(place).and_then(|place| place.list(MOST_ENTRIES)) {
        Ok(found) => Ok(Some(found.into_iter().map(|found| found.name).collect::<Vec<_>>())),
        Err(ReadError::Absent(_)) => Ok(None),
        Err(error) => Err(error),
    };
    let all = (|| Ok((names("member")?, names("member/wal")?, names("member/snap")?)))();
    let (member, logs, snapshots) = match all {
        Ok((Some(member), logs, snapshots)) => (member, logs.unwrap_or_default(), snapshots.unwrap_or_default()),
        Ok((None, ..)) => return DataDirectory::Empty,
        Err(error) => return unknown(error),
    };
    let ends = |names: &[PathBuf], end: &str| names.iter().any(|name| name.extension().is_some_and(|it| it == end));
    if ends(&logs, "wal") {
        return DataDirectory::HasWal;
    }
    // etcd creates these two before its first log: a start that ended between is no member yet.
    let strange =
        member.iter().map(|name| foreign::path(name)).find(|name| !["snap", "wal.tmp"].contains(&name.as_str()));
    match strange {
        Some(name) => DataDirectory::Foreign { found: format!("member/{name}") },
        None if ends(&snapshots, "snap") => DataDirectory::Foreign { found: "member/snap".into() },
        None => DataDirectory::Empty,
    }
}

/// More than etcd ever has in one directory of its data.
const MOST_ENTRIES: usize = 10_000;

fn stamp(data: &Path) -> Option<Stamp> {
    let found = std::fs::metadata(data).ok()?;
    Some(Stamp { device: found.dev(), inode: found.ino(), modified_s: found.mtime(), modified_ns: found.mtime_nsec() })
}

/// The first refusal by etcd's authentication during one look.
#[derive(Default)]
struct Denial(OnceLock<String>);

impl Denial {
    fn note<T>(&self, answer: Result<T, ClientError>) -> Result<T, ClientError> {
        if let Some(error) = answer.as_ref().err().filter(|error| error.is_denial()) {
            self.0.get_or_init(|| error.to_string());
        }
        answer
    }
}

async fn local(desired: &Desired, material: &Material, denial: &Denial) -> (Local, Option<View>) {
    let endpoint = match Endpoint::open(&desired.me, desired.address, material).await {
        Ok(endpoint) => endpoint,
        Err(error) => return (Local::Silent { why: error.to_string() }, None),
    };
    let status = match denial.note(endpoint.status().await) {
        Ok(status) => status,
        Err(error) => return (Local::Silent { why: error.to_string() }, None),
    };
    // A learner serves no linearizable read; the voters answer instead.
    let view = if status.role == Role::Voter { denial.note(endpoint.view().await).ok() } else { None };
    (Local::Answers(status), view)
}

async fn others(
    desired: &Desired,
    material: &Material,
    denial: &Denial,
) -> (BTreeMap<NodeName, PeerSeen>, Option<View>) {
    let Ok(tls) = material.client() else { return (BTreeMap::new(), None) };
    let asked = desired.peers().map(|(name, address)| async {
        let port = probe::members(&tls, name, *address).await;
        // Only a cluster that has run can read with quorum; one that is forming would cost the whole deadline.
        let view = match &port {
            PeerSeen::Members { members, .. } if members.iter().any(Listed::has_run) => {
                denial.note(async { Endpoint::open(name, *address, material).await?.view().await }.await).ok()
            }
            _ => None,
        };
        (name.clone(), port, view)
    });
    let mut peers = BTreeMap::new();
    let mut found: Option<View> = None;
    for (name, port, view) in join_all(asked).await {
        peers.insert(name, port);
        found = found.or(view);
    }
    if found.is_none() {
        found = former(desired, material).await;
    }
    (peers, found)
}

/// Asks the masters of earlier generations: they serve as members until others vote in their place.
async fn former(desired: &Desired, material: &Material) -> Option<View> {
    let asked = desired
        .former
        .iter()
        .map(|(name, address)| async { Endpoint::open(name, *address, material).await?.view().await });
    join_all(asked).await.into_iter().flatten().find(|view| desired.may_be(view.cluster))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_link_that_etcd_puts_into_its_data_is_neither_followed_nor_taken_for_nothing() {
        // Not in /tmp: storage in memory is refused before anything is looked at.
        let root = tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/target")).unwrap();
        let paths = Paths::below(root.path());
        let at = |name: &str| paths.etcd_data().join(name);
        assert_eq!(data_directory(&paths), DataDirectory::Absent);
        fs::create_dir_all(paths.etcd_data()).unwrap();
        assert_eq!(data_directory(&paths), DataDirectory::Empty);
        fs::create_dir_all(at("real/wal")).unwrap();
        fs::write(at("real/wal/0.wal"), "").unwrap();
        for (link, target) in [("member", "real"), ("member", "nowhere"), ("member", "/")] {
            symlink(target, at(link)).unwrap();
            let seen = data_directory(&paths);
            assert!(matches!(&seen, DataDirectory::Unknown { why } if why.contains("symbolic link")), "{seen:?}");
            fs::remove_file(at(link)).unwrap();
        }
        fs::create_dir_all(at("member/snap")).unwrap();
        assert_eq!(data_directory(&paths), DataDirectory::Empty);
        symlink(at("real/wal"), at("member/wal")).unwrap();
        assert!(matches!(data_directory(&paths), DataDirectory::Unknown { .. }));
        fs::remove_file(at("member/wal")).unwrap();
        fs::rename(at("real/wal"), at("member/wal")).unwrap();
        assert_eq!(data_directory(&paths), DataDirectory::HasWal);
    }
}
