//! The ratchet and the rotation of trust: whatever may be dropped is dropped in every order, and the first runs are
//! killed at each call that changes a file. The intake that ships runs on real files.
//!
//! The image trusts two keys, and one of them was stolen. Version 2 of the trust takes it away and restarts the
//! generations at 3; version 3 brings a new key.

use super::{Host, generation};
use crate::intake::{Mode, intake, trust_files};
use quorate_base::durable::killed;
use quorate_base::ident::Digest;
use quorate_model::trust::testing::{at, key, line, sign};
use quorate_model::trust::{MANIFEST_NAMESPACE, TRUST_NAMESPACE};
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

const OURS: u8 = 1;
const STOLEN: u8 = 2;
const NEW: u8 = 3;
const RESTART: u64 = 3;

/// Something that is dropped, signed by a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Drop {
    Nothing,
    Manifest { generation: u64, by: u8 },
    Trust { version: u64 },
}

impl Drop {
    /// Returns its file, its text, its signature.
    fn written(self) -> Option<(&'static str, String, String)> {
        match self {
            Drop::Nothing => None,
            Drop::Manifest { generation: number, by } => {
                // Another one for each key, so that two may have one generation.
                let text = generation(number) + &format!("# by {by}\n");
                let signature = sign(&key(by), MANIFEST_NAMESPACE, text.as_bytes());
                Some(("manifest.yaml", text, signature))
            }
            Drop::Trust { version } => {
                let (restart, keys): (_, &[u8]) = match version {
                    2 => (format!("restartGenerationsAt: {RESTART}\n"), &[OURS]),
                    _ => (String::new(), &[OURS, NEW]),
                };
                let lines: String = keys.iter().map(|seed| format!("  {}", line(&key(*seed), "ops", ""))).collect();
                let text = format!("kind: TrustRoot\nversion: {version}\n{restart}signers: |\n{lines}");
                let signature = sign(&key(OURS), TRUST_NAMESPACE, text.as_bytes());
                Some(("trust.yaml", text, signature))
            }
        }
    }
}

/// Everything that a host keeps, by its place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum File {
    Regular(Vec<u8>),
    Link(PathBuf),
}

type Disk = BTreeMap<PathBuf, File>;

fn saved(host: &Host) -> Disk {
    let (mut disk, mut folders) = (Disk::new(), vec![host.paths().state()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten() {
            let path = entry.unwrap().path();
            if path.is_symlink() {
                disk.insert(path.clone(), File::Link(fs::read_link(&path).unwrap()));
            } else if path.is_dir() {
                folders.push(path);
            } else {
                disk.insert(path.clone(), File::Regular(fs::read(&path).unwrap()));
            }
        }
    }
    disk
}

fn restore(host: &Host, disk: &Disk) {
    let _none = fs::remove_dir_all(host.paths().state());
    for (path, file) in disk {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match file {
            File::Regular(content) => fs::write(path, content).unwrap(),
            File::Link(target) => symlink(target, path).unwrap(),
        }
    }
}

/// The manifest in force, by generation and digest, and the version of the trust.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Standing {
    in_force: Option<(u64, Digest)>,
    trust: u64,
}

fn standing(host: &Host) -> Standing {
    let intake = host.run(Mode::DryRun);
    let manifest = intake.in_force.as_ref().map(|in_force| in_force.manifest.get());
    let trust = trust_files::roots(&host.paths()).unwrap().current.version;
    Standing { in_force: manifest.map(|manifest| (manifest.generation.0, manifest.digest)), trust }
}

/// Drops it alone, runs, and takes the drop away again. With `calls`, the run is killed once it made so many; returns
/// whether it was.
fn offer(host: &Host, drop: Drop, calls: Option<usize>) -> bool {
    let place = host.paths().etc_drop();
    if let Some((name, text, signature)) = drop.written() {
        host.write(&place.join(name), &text);
        host.write(&place.join(format!("{name}.sig")), &signature);
    }
    let run = || intake(&host.paths(), at("2026-11-22T21:00:00Z"), Mode::Store).map(|_| ());
    let died = match calls {
        None => {
            run().unwrap();
            false
        }
        Some(calls) => killed::after(calls, || run().unwrap_or_default()),
    };
    let _none = fs::remove_dir_all(&place);
    died
}

/// Returns who signed a manifest of [`Drop::written`].
fn signer(disk: &Disk, digest: Digest) -> u8 {
    let is_it = |file: &&File| matches!(file, File::Regular(content) if Digest::of(content) == digest);
    let Some(File::Regular(content)) = disk.values().find(is_it) else { panic!("{digest} is not kept") };
    content[content.len() - 2] - b'0'
}

/// Returns the manifest that the store points to.
fn current(disk: &Disk) -> Option<Digest> {
    let link = disk.iter().find(|(path, _)| path.ends_with("manifests/current"));
    let (path, File::Link(target)) = link? else { return None };
    match disk.get(&path.with_file_name(target).join("manifest.yaml"))? {
        File::Regular(content) => Some(Digest::of(content)),
        File::Link(_) => None,
    }
}

/// Judges one step: `dropped` led from `before` to `after`.
fn judge(dropped: Drop, before: (&Disk, &Standing), after: (&Disk, &Standing)) -> Result<(), String> {
    let ((_, was), (disk, is)) = (before, after);
    if is.trust < was.trust {
        return Err("the trust goes back".into());
    }
    let Some((from, old)) = was.in_force else { return Ok(()) };
    let Some((to, new)) = is.in_force else { return Err("nothing is in force any more".into()) };
    if old == new {
        return Ok(());
    }
    let (lost, by) = (signer(before.0, old), signer(disk, new));
    if by == STOLEN && was.trust > 1 {
        return Err(format!("generation {to} is accepted from a key that was taken away"));
    }
    // What a killed run left half accepted was never acted on, and no key vouches for it any more.
    let begins_anew = to >= RESTART || current(before.0) == Some(new);
    if to <= from && !(lost == STOLEN && is.trust > 1 && begins_anew) {
        return Err(format!("generation {to} follows {from} ({dropped:?})"));
    }
    Ok(())
}

/// Kills the run that takes `dropped` at each call that changes a file. What it leaves is, of manifest and trust, what
/// was or what a `whole` run comes to; and the next run goes on from there. Returns the number of runs.
fn kill_everywhere(host: &Host, (disk, was): (&Disk, &Standing), dropped: Drop, whole: &Standing) -> usize {
    for calls in 0.. {
        restore(host, disk);
        if !offer(host, dropped, Some(calls)) {
            return calls;
        }
        let (left, is) = (saved(host), standing(host));
        let half = |of: fn(&Standing, &Standing) -> bool| !of(was, &is) && !of(whole, &is);
        let torn = half(|one, other| one.in_force == other.in_force) || half(|one, other| one.trust == other.trust);
        assert!(!torn, "{dropped:?}, killed at call {calls}, leaves {is:?} of {was:?} and {whole:?}");
        offer(host, Drop::Nothing, None);
        let next = standing(host);
        judge(Drop::Nothing, (&left, &is), (&saved(host), &next))
            .unwrap_or_else(|law| panic!("{law}, after {dropped:?} was killed at call {calls}"));
    }
    0
}

/// Explores everything that follows from an empty host; the runs from the first `deadly` states are killed as well.
/// Returns the states and runs.
fn explore(drops: &[Drop], deadly: usize) -> (usize, usize) {
    let host = Host::new();
    let both = line(&key(OURS), "ours", "") + &line(&key(STOLEN), "stolen", "");
    host.write(&host.paths().allowed_signers(), &both);
    let first = (Disk::new(), standing(&host), Vec::new());
    let (mut seen, mut next) = (HashSet::from([first.0.clone()]), VecDeque::from([first]));
    let (mut states, mut runs) = (0, 0);
    while let Some((disk, was, way)) = next.pop_front() {
        for dropped in drops {
            restore(&host, &disk);
            offer(&host, *dropped, None);
            let (after, is) = (saved(&host), standing(&host));
            let way: Vec<Drop> = way.iter().chain([dropped]).copied().collect();
            judge(*dropped, (&disk, &was), (&after, &is)).unwrap_or_else(|law| panic!("{law}: {way:?}"));
            runs += 1;
            if states < deadly {
                runs += kill_everywhere(&host, (&disk, &was), *dropped, &is);
            }
            if seen.insert(after.clone()) {
                next.push_back((after, is, way));
            }
        }
        // Whatever happened, whoever has the keys gets a manifest in force again.
        restore(&host, &disk);
        offer(&host, Drop::Trust { version: 2 }, None);
        offer(&host, Drop::Manifest { generation: 60, by: OURS }, None);
        let after = standing(&host).in_force.map(|(generation, _)| generation);
        assert_eq!(after, Some(60), "its owners are locked out: {way:?}");
        states += 1;
    }
    (states, runs)
}

const ALL: [Drop; 9] = [
    Drop::Manifest { generation: 1, by: OURS },
    Drop::Manifest { generation: 2, by: STOLEN },
    Drop::Trust { version: 2 },
    Drop::Manifest { generation: 3, by: OURS },
    Drop::Manifest { generation: 50, by: STOLEN },
    Drop::Nothing,
    Drop::Manifest { generation: 2, by: OURS },
    Drop::Trust { version: 3 },
    Drop::Manifest { generation: 4, by: NEW },
];

#[test]
fn no_order_of_manifests_and_trust_files_leads_back_or_locks_out() {
    let wide = std::env::var_os("QUORATE_PROVE").is_some();
    let (drops, deadly) = if wide { (&ALL[..], 20) } else { (&ALL[..6], 3) };
    let (states, runs) = explore(drops, deadly);
    println!("trust and ratchet: {states} states, {runs} runs");
}
