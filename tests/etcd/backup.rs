//! Backups outside the masters: who takes one, that it counts only once it was restored, a store that is full or away,
//! and a cluster of which nothing else is left.

use crate::genesis::{converge, hosts};
use crate::host::{Ended, Host};
use crate::page::{self, Named};
use crate::recovery::{WHILE, assert_recovered, formed, take};
use crate::world::{NEWEST, World, name, private_mounts, with_etcdutl};
use crate::writer::{client, lead};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use quorate_base::ident::Digest;
use quorate_master::backup::store::Store as Backups;
use quorate_master::backup::take::{Looked, Taker};
use quorate_master::backup::{Record, State};
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::parse::parse;
use quorate_model::manifest::{DroppedBackup, EtcdPhase, Manifest, Recovery};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// Returns what these masters have in force, as far as backups go.
fn manifest(recipient: &str) -> Manifest {
    read(&text_of("{ directory: /mnt/backup }", recipient))
}

/// Returns a manifest with backups to the store `to`.
pub fn text_of(to: &str, recipient: &str) -> String {
    format!(
        r#"apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: prod-east
  clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10
  generation: 1
  issuedAt: "2026-11-22T20:00:00Z"
spec:
  vip: {{ addresses: [192.0.2.1], interface: eth0 }}
  masters:
    - {{ name: m1, address: 192.0.2.11, identity: {{ hostname: m1 }} }}
    - {{ name: m2, address: 192.0.2.12, identity: {{ hostname: m2 }} }}
    - {{ name: m3, address: 192.0.2.13, identity: {{ hostname: m3 }} }}
  etcd: {{ phase: genesis }}
  backup:
    every: 1h
    keep: {{ hourly: 1, daily: 1, monthly: 1 }}
    to: {to}
    recipients: ["{recipient}"]
"#
    )
}

pub fn read(text: &str) -> Manifest {
    parse("manifest.yaml", text.as_bytes()).unwrap_or_else(|findings| panic!("{findings:?}")).manifest
}

/// Returns a person who may read the backups: the public key, and where the private one lies.
pub fn person(world: &World, who: &str) -> (String, PathBuf) {
    let path = world.place.path().join(who);
    let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&path).status().unwrap();
    assert!(made.success());
    (fs::read_to_string(path.with_extension("pub")).unwrap().trim().to_owned(), path)
}

/// One file system that all masters see at /mnt/backup, of so many KiB; gone with the test's mounts.
struct Store {
    place: PathBuf,
    shown: Vec<PathBuf>,
}

impl Store {
    fn new(world: &World, hosts: &[Host], size_kib: u32) -> Self {
        private_mounts();
        let place = world.place.path().join("store");
        fs::create_dir(&place).unwrap();
        let size = format!("size={size_kib}k");
        mount(Some("tmpfs"), &place, Some("tmpfs"), MsFlags::empty(), Some(size.as_str())).unwrap();
        let mut store = Self { place, shown: Vec::new() };
        for host in hosts {
            let tool = host.paths.etcd();
            let _kept = std::os::unix::fs::symlink(&world.etcd, tool);
            store.show(world, host);
        }
        store
    }

    fn show(&mut self, world: &World, host: &Host) {
        let place = world.place.path().join(host.desired.me.as_str()).join("mnt/backup");
        fs::create_dir_all(&place).unwrap();
        mount(Some(&self.place), &place, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
        self.shown.push(place);
    }

    async fn records(&self, manifest: &Manifest) -> Vec<Record> {
        Backups::in_directory(&self.place, &manifest.cluster_id).records().await.unwrap().0
    }

    /// Returns every name in it, those that no reader takes for a backup as well.
    fn names(&self, manifest: &Manifest) -> Vec<String> {
        let place = self.place.join(format!("quorate-{}", manifest.cluster_id));
        let names = fs::read_dir(place).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        for place in self.shown.drain(..).chain([self.place.clone()]) {
            let _gone = umount2(&place, MntFlags::MNT_DETACH);
        }
    }
}

pub async fn look(host: &Host, manifest: &Manifest, at_once: bool) -> Looked {
    let backup = &manifest.backup;
    let looked = Taker { paths: &host.paths, manifest, backup, at_once }.look().await.unwrap();
    println!("{}: {:?}", host.desired.me, looked.state);
    assert!(!host.paths.backup_scratch().exists(), "nothing decrypted stays");
    looked
}

/// `quorate backup …` on the workstation, with the exit code that is right.
pub fn desk(arguments: &[&str], code: i32) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_quorate")).arg("backup").args(arguments).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    println!("$ quorate backup {}\n{text}", arguments.join(" "));
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {text}");
    text
}

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn one_follower_takes_a_backup_and_it_brings_back_a_cluster_of_which_nothing_else_is_left() {
    with_etcdutl(NEWEST, |world| async move {
        let (mut hosts, lost) = formed(&world).await;
        lead(&world, 1, &[1, 2, 3]).await;
        let (public, key) = person(&world, "ops");
        let manifest = manifest(&public);
        let store = Store::new(&world, &hosts, 64 << 10);

        // Each master looks by itself; the first follower takes it.
        let mut took = Vec::new();
        for host in &hosts {
            let looked = look(host, &manifest, false).await;
            assert_eq!(looked.state.trouble, None);
            took.extend(looked.taken);
        }
        let [record] = &took[..] else { panic!("{took:?}") };
        assert_eq!((record.by.as_str(), record.members.len()), ("m2", 3));
        let proven = record.proven.as_ref().unwrap();
        assert!(proven.keys > 300, "{proven:?}");
        assert_eq!(store.records(&manifest).await, took);
        for host in &hosts {
            let state: State = serde_json::from_slice(&fs::read(host.paths.backup_state()).unwrap()).unwrap();
            let seen = state.newest.map(|newest| newest.object);
            assert_eq!(
                seen,
                (host.desired.me != name(1)).then(|| record.object_name()),
                "m1 looked before there was one"
            );
        }
        let again = look(&hosts[1], &manifest, false).await;
        assert!(again.taken.is_none() && again.not_before.is_some(), "{again:?}");

        // The workstation has a copy of the store, and the key.
        let (place, desk_place) = (text(&store.place), world.place.path().join("desk"));
        fs::create_dir(&desk_place).unwrap();
        let key = text(&key);
        let backup = record.object_name();
        let named = Named { store: place, directory: &desk_place, backup: &backup, key };
        let printed = page::typed(&world, &named);
        assert!(printed["list"].contains("proven: revision"));
        let named = format!("backup: {{ sha256: {}, takenAt: \"{}\" }}", record.snapshot, record.taken_at);
        let verified = &printed["verify"];
        assert!(verified.contains(&named) && verified.contains(&format!("{lost:016x}")), "{verified}");
        let held = format!("revision {}, {} keys, hash {:08x}", proven.revision, proven.keys, proven.hash);
        let rehearsed = &printed["rehearse"];
        assert!(rehearsed.contains(&held) && rehearsed.contains("m1, m2, m3"), "{rehearsed}");
        let file = desk_place.join(&backup);
        let file = text(&file);
        desk(&["decrypt", file, "--identity", key, "--into", text(&desk_place)], 0);
        let (_, stranger) = person(&world, "stranger");
        assert!(desk(&["verify", file, "--identity", text(&stranger)], 3).contains("cannot be decrypted"));
        let mut damaged = fs::read(file).unwrap();
        damaged[9000] ^= 1;
        fs::write(desk_place.join("damaged.age"), damaged).unwrap();
        let damaged = desk_place.join("damaged.age");
        assert!(desk(&["verify", text(&damaged), "--identity", key], 3).contains("damaged or cut off"));
        fs::copy(&damaged, file).unwrap();
        assert!(desk(&["fetch", place, "--into", text(&desk_place)], 3).contains("move it away and fetch it again"));

        // Every master is gone.
        hosts.iter_mut().for_each(Host::wipe);
        let order = Recovery {
            lost,
            from: name(1),
            snapshot: Some(record.snapshot),
            backup: Some(DroppedBackup { digest: record.snapshot, taken_at: Some(record.taken_at) }),
            instead_of: None,
            discards: None,
            expires_at: "9999-01-01T00:00:00Z".parse().unwrap(),
        };
        hosts.iter_mut().for_each(|host| take(host, EtcdPhase::Recovery(order.clone())));
        hosts[0].desired.earlier = Earlier::Nothing;
        let failed = |ended: Ended, part: &str| match ended {
            Ended::Failed(error) => assert!(error.to_string().contains(part), "{error}, not {part}"),
            other => panic!("{other:?}, not {part}"),
        };
        failed(hosts[0].reconcile(WHILE).await, "no 'backup.db' is dropped here");
        let drop = hosts[0].paths.var_drop();
        fs::create_dir_all(&drop).unwrap();
        fs::create_dir(drop.join("backup.db")).unwrap();
        failed(hosts[0].reconcile(WHILE).await, "the delivered backup cannot be used: ");
        fs::remove_dir(drop.join("backup.db")).unwrap();
        let (database, label) = (fs::read(desk_place.join("backup.db")).unwrap(), desk_place.join("backup.json"));
        let dropped = |bytes: &[u8], label: &str| {
            fs::write(drop.join("backup.db"), bytes).unwrap();
            fs::write(drop.join("backup.json"), label).unwrap();
        };
        let ours = fs::read_to_string(&label).unwrap();
        let mut flipped = database.clone();
        flipped[5000] ^= 1;
        dropped(&flipped, &ours);
        failed(hosts[0].reconcile(WHILE).await, "is damaged");
        let older = ours.replace(&record.snapshot.to_string(), &Digest::of(b"older").to_string());
        dropped(b"older", &older.replace("\"takenAt\": \"20", "\"takenAt\": \"19"));
        failed(hosts[0].reconcile(WHILE).await, "is older than the one that the manifest names");
        dropped(b"theirs", &ours.replace("3f0c6a52-", "4f0c6a52-"));
        failed(hosts[0].reconcile(WHILE).await, "is a backup of cluster 4f0c6a52-");
        assert!(!hosts[0].paths.etcd_data().join("member").exists());
        dropped(&database, &ours);
        converge(&mut hosts).await;
        let new = assert_recovered(&world, &mut hosts, lost).await;
        let advice: String = hosts[0].summary().await.advice.into_iter().map(|advice| advice.remedy).collect();
        assert!(advice.contains(&format!("clusterId: \"{new:016x}\", follows: \"{lost:016x}\"")), "{advice}");

        // A second m1, with the same manifest and the same file, while the others have lost their quorum by it.
        hosts[2].crash();
        hosts[0].wipe();
        fs::create_dir_all(&drop).unwrap();
        dropped(&database, &ours);
        let Ended::Blocked(plan) = hosts[0].reconcile(WHILE).await else { panic!("m1 restored it once more") };
        let why = &plan.blocked[0].why;
        assert!(
            plan.steps.is_empty() && why.contains(&format!("m2 runs etcd cluster {new:x}: not every master is gone")),
            "{why}"
        );
        converge(&mut hosts).await;
        assert_eq!(assert_recovered(&world, &mut hosts, lost).await, new);
    });
}

#[test]
fn three_blank_masters_are_back_from_a_backup_in_a_time_that_is_told() {
    // 'QUORATE_RUNS=10' repeats the measurement.
    let runs = std::env::var("QUORATE_RUNS").map_or(1, |text| text.parse().unwrap());
    with_etcdutl(NEWEST, |world| async move {
        let (mut hosts, lost) = formed(&world).await;
        let (public, key) = person(&world, "ops");
        let manifest = manifest(&public);
        let store = Store::new(&world, &hosts, 64 << 10);
        let record = look(&hosts[1], &manifest, true).await.taken.unwrap();
        let order = Recovery {
            lost,
            from: name(1),
            snapshot: Some(record.snapshot),
            backup: Some(DroppedBackup { digest: record.snapshot, taken_at: Some(record.taken_at) }),
            instead_of: None,
            discards: None,
            expires_at: "9999-01-01T00:00:00Z".parse().unwrap(),
        };
        hosts.iter_mut().for_each(|host| take(host, EtcdPhase::Recovery(order.clone())));
        hosts[0].desired.earlier = Earlier::Nothing;
        let drop = hosts[0].paths.var_drop();
        fs::create_dir_all(&drop).unwrap();
        let mut times = Vec::new();
        for run in 0..runs {
            hosts.iter_mut().for_each(Host::wipe);
            let desk_place = world.place.path().join(format!("desk-{run}"));
            let began = Instant::now();
            desk(&["fetch", text(&store.place), "--into", text(&desk_place)], 0);
            let file = desk_place.join(record.object_name());
            desk(&["decrypt", text(&file), "--identity", text(&key), "--into", text(&desk_place)], 0);
            for part in ["backup.db", "backup.json"] {
                fs::copy(desk_place.join(part), drop.join(part)).unwrap();
            }
            converge(&mut hosts).await;
            let revision = client(&world, 1).await.status().await.unwrap().header().unwrap().revision();
            let mut hashes = Vec::new();
            for master in [1, 2, 3] {
                hashes.push(client(&world, master).await.hash_kv(revision).await.unwrap().hash());
            }
            times.push(began.elapsed());
            assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
            assert_recovered(&world, &mut hosts, lost).await;
        }
        println!("from three blank masters and a store to three voters with one hash: {times:.1?}");
        assert!(times.iter().all(|time| *time < Duration::from_secs(120)), "{times:?}");
    });
}

#[test]
fn a_store_that_is_full_or_away_and_a_backup_that_cannot_be_restored_are_told_and_cost_nothing() {
    with_etcdutl(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let (public, _) = person(&world, "ops");
        let manifest = manifest(&public);
        let store = Store::new(&world, &hosts, 2 << 10);
        let first = look(&hosts[0], &manifest, true).await.taken.unwrap();

        // What cannot be restored does not count, and says so.
        let program = hosts[0].paths.etcd();
        fs::remove_file(&program).unwrap();
        std::os::unix::fs::symlink("/bin/false", &program).unwrap();
        let looked = look(&hosts[0], &manifest, true).await;
        let trouble = looked.state.trouble.unwrap();
        assert!(trouble.what.contains("could not be restored: etcd does not serve"), "{trouble:?}");
        assert_eq!(looked.state.newest.unwrap().object, first.object_name());
        assert_eq!(store.records(&manifest).await.iter().filter(|record| record.proven.is_some()).count(), 1);
        fs::remove_file(&program).unwrap();
        std::os::unix::fs::symlink(&world.etcd, &program).unwrap();

        // More than the store holds.
        let mut etcd = client(&world, 1).await;
        for number in 0..40 {
            etcd.put(format!("bulk/{number}"), vec![7; 64 << 10], None).await.unwrap();
        }
        let before = store.names(&manifest);
        let looked = look(&hosts[0], &manifest, true).await;
        let trouble = looked.state.trouble.unwrap();
        assert!(trouble.what.contains("is full") && trouble.remedy.contains("more room"), "{trouble:?}");
        assert_eq!(store.names(&manifest), before, "what was begun is gone, and the last proven one is not");

        // Nothing is mounted any more: the disk below it is not the store.
        let below = world.place.path().join("m1/mnt/backup");
        umount2(&below, MntFlags::MNT_DETACH).unwrap();
        let trouble = look(&hosts[0], &manifest, true).await.state.trouble.unwrap();
        assert!(trouble.what.contains("no other file system is mounted there"), "{trouble:?}");
        assert_eq!(fs::read_dir(&below).unwrap().count(), 0);

        // Without a quorum nothing is taken that may be old.
        hosts[1].kill_etcd();
        hosts[2].kill_etcd();
        let mut second = Store { place: store.place.clone(), shown: Vec::new() };
        second.show(&world, &hosts[0]);
        assert!(look(&hosts[0], &manifest, true).await.taken.is_none());
        assert_eq!(store.names(&manifest), before);
    });
}

#[test]
fn a_backup_is_proven_whenever_etcd_compacts() {
    with_etcdutl(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let manifest = manifest(&person(&world, "ops").0);
        let _store = Store::new(&world, &hosts, 64 << 10);
        let mut etcd = client(&world, 1).await;
        let mut compact = async |behind: i64| {
            etcd.put("kept", "a", None).await.unwrap();
            etcd.put("gone", "b", None).await.unwrap();
            let revision = etcd.delete("gone", None).await.unwrap().header().unwrap().revision();
            etcd.compact(revision - behind, None).await.unwrap();
        };
        // Up to the newest revision, which is a deletion.
        compact(0).await;
        assert!(look(&hosts[0], &manifest, true).await.taken.is_some());
        for behind in [2, 0] {
            tokio::select! {
                looked = look(&hosts[0], &manifest, true) => assert!(looked.taken.is_some(), "{looked:?}"),
                () = async { for _ in 0..100_000 { compact(behind).await } } => panic!("the backup does not end"),
            }
        }
    });
}

#[test]
fn failed_proofs_and_refused_removals_neither_fill_the_store_nor_stop_backups() {
    with_etcdutl(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        lead(&world, 2, &[1, 2, 3]).await;
        let (host, manifest) = (&hosts[0], manifest(&person(&world, "ops").0));
        let store = Store::new(&world, &hosts, 64 << 10);
        let folder = store.place.join(format!("quorate-{}", manifest.cluster_id));
        let restore_with = |program: &Path| {
            fs::remove_file(host.paths.etcd()).unwrap();
            std::os::unix::fs::symlink(program, host.paths.etcd()).unwrap();
        };
        restore_with(Path::new("/bin/false"));
        for _ in 0..3 {
            assert!(look(host, &manifest, true).await.taken.is_none());
        }
        let mut records = store.records(&manifest).await;
        assert_eq!((records.len(), store.names(&manifest).len()), (2, 4));

        // A run died before it wrote its record. The timer supplies that, and pauses.
        fs::copy(folder.join(records[1].stem() + ".json"), host.paths.backup_pending()).unwrap();
        fs::remove_file(folder.join(records[1].stem() + ".json")).unwrap();
        assert!(look(host, &manifest, false).await.state.trouble.unwrap().what.contains("could not be restored"));
        assert_eq!(store.records(&manifest).await, records);

        // Of two expired backups, the older cannot be removed.
        for (record, at) in records.iter_mut().zip(["2020-01-01T00:00:00Z", "2020-01-02T00:00:00Z"]) {
            record.taken_at = at.parse().unwrap();
            Backups::in_directory(&store.place, &manifest.cluster_id).record(record).await.unwrap();
        }
        fs::create_dir(folder.join(records[0].object_name())).unwrap();
        fs::write(folder.join(records[1].object_name()), "old").unwrap();
        restore_with(&world.etcd);
        let looked = look(host, &manifest, true).await;
        assert!(looked.taken.is_some() && looked.state.trouble.is_none(), "{looked:?}");
        assert_eq!(looked.removed, [records[1].stem()]);
        assert!(look(host, &manifest, false).await.state.cleanup_error.unwrap().contains(&records[0].object_name()));
    });
}
