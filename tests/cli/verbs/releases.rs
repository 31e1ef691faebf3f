//! Each release's stored files still open, and the previous release's interfaces are still there (tests/releases/README.md).

mod surface;
mod unfinished;

use quorate_base::paths::Paths;
use quorate_etcd::client::record::{GENESIS_KEY, GenesisRecord};
use quorate_etcd::local::highwater::mark;
use quorate_etcd::marker::{Marker, MarkerState, store};
use quorate_master::intake::{Change, Mode, intake};
use quorate_master::status::{Status, metrics};
use quorate_model::pki;
use quorate_model::pki::bundle::Expected;
use quorate_model::pki::profile;
use quorate_model::trust::clock::Clock;
use quorate_system::systemd::secrets;
use quorate_workstation::ca::directory::{CaDirectory, CaKind};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// The commit of the previous release.
pub const PREVIOUS: &str = "76d82cac";
const CURRENT: &str = env!("CARGO_BIN_EXE_quorate");

fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases")).unwrap();
    let folders: Vec<_> = entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect();
    assert!(folders.len() >= 7, "{folders:?}");
    folders
}

fn unpack(release: &Path) -> TempDir {
    extract(&release.join("state.tar.gz"))
}

fn extract(archive: &Path) -> TempDir {
    println!("{}", archive.display());
    let place = tempfile::tempdir().unwrap();
    let tar = Command::new("tar").arg("-xzf").arg(archive).current_dir(&place).status();
    assert!(tar.unwrap().success());
    place
}

#[test]
fn the_state_and_the_ca_directory_of_every_release_open() {
    for release in releases() {
        let place = unpack(&release);
        let paths = Paths::below(place.path().join("host"));
        let taken = intake(&paths, Clock { now: jiff::Timestamp::now(), trusted: true }, Mode::Store).unwrap();
        assert_eq!((taken.change, taken.refused), (Change::Nothing, vec![]));
        let manifest = taken.in_force.unwrap().manifest.get().clone();
        let MarkerState::Marker(Marker::Formed { etcd, member, .. }) = store::read(&paths) else { panic!("no marker") };
        assert_eq!(mark::look(&paths).mark.map(|mark| (mark.cluster, mark.member)), Some((etcd, member)));

        let records = fs::read_to_string(place.path().join("etcd.txt")).unwrap();
        let genesis = records.lines().skip_while(|line| *line != GENESIS_KEY).nth(1).unwrap();
        let genesis: GenesisRecord = quorate_base::record::read(genesis.as_bytes()).unwrap();
        assert_eq!(u64::from_str_radix(&genesis.etcd, 16), Ok(etcd));

        let (directory, then) = (CaDirectory::at(&place.path().join("pki")), manifest.issued_at);
        let (authority, master) = (directory.authority(CaKind::Cluster).unwrap(), &manifest.voters[0]);
        let issued = directory.issued(&master.name).unwrap().unwrap().unwrap();
        // Only the systemd of its own machine opens a sealed key; the old disks of tests/image cover that.
        let key = paths.node_pki().join(pki::KEY);
        if secrets::is_sealed(&fs::read(&key).unwrap()) {
            fs::write(key, issued.key()).unwrap();
        }
        let pki::Installed::Present(installed) = quorate_master::pki::observe(&paths, then).installed else {
            panic!("no key")
        };
        let renewed = authority.issue(&profile::node(&manifest, master, then)).unwrap();
        let expected = Expected { name: master.name.as_str(), address: master.address, ca: manifest.ca, revoked: &[] };
        for bundle in [&issued, &installed, &renewed] {
            assert_eq!(bundle.faults(&expected, then), []);
            authority.verify(bundle.certificate(), profile::Purpose::Node).unwrap();
        }
    }
}

#[test]
fn the_backups_of_every_release_open() {
    let places: Vec<_> = releases()
        .iter()
        .map(|release| unpack(release))
        .filter(|place| place.path().join("backups").exists())
        .collect();
    assert!(!places.is_empty());
    for place in places {
        let script = "\"$0\" backup fetch backups && \"$0\" backup verify *.age --identity admin";
        let output = Command::new("sh").args(["-c", script, CURRENT]).current_dir(&place).output().unwrap();
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stdout).contains("restored once"),
            "{output:?}"
        );
    }
}

#[test]
fn an_unreadable_backup_record_is_named_and_no_older_backup_is_fetched_in_its_place() {
    let place = unpack(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases/ba6152c"));
    let run = |script: &str| {
        let output = Command::new("sh").args(["-ec", script, CURRENT]).current_dir(&place).output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    // Root reads a file of any mode, so a directory and a link stand in for an I/O error.
    for damage in ["echo '{' >", "truncate -s 100K", "mkdir", "ln -s gone"] {
        for (stem, fetched) in [("20010101T000000Z-m1", 0), ("20990101T000000Z-m1", 8)] {
            assert_eq!(run(&format!("cd backups/quorate-*; touch {stem}.age; {damage} {stem}.json")).0, Some(0));
            for (verb, expected) in [("list", 8), ("fetch", fetched)] {
                let (code, errors) = run(&format!("\"$0\" backup {verb} backups"));
                assert_eq!((code, errors.contains(stem)), (Some(expected), expected != 0), "{damage}: {errors}");
            }
            assert_eq!(run(&format!("\"$0\" backup fetch backups --name *.age; rm -r backups/*/{stem}.*")).0, Some(0));
        }
    }
}

#[test]
fn the_status_of_every_release_gives_the_same_series() {
    let series = |text: &str| -> BTreeSet<String> {
        // The labels of this one hold the version of the program.
        let samples = text.lines().filter(|line| !line.starts_with('#') && !line.starts_with("quorate_build_info"));
        let types = text.lines().filter(|line| line.starts_with("# TYPE"));
        samples.filter_map(|line| Some(line.rsplit_once(' ')?.0)).chain(types).map(str::to_owned).collect()
    };
    for release in releases() {
        let place = unpack(&release);
        let paths = Paths::below(place.path().join("host"));
        let status: Status = quorate_base::record::read(&fs::read(paths.status()).unwrap()).unwrap();
        nothing_is_gone(&series(&fs::read_to_string(paths.metrics()).unwrap()), &series(&metrics::render(&status)));
    }
}

#[test]
fn the_surface_of_the_previous_release_is_still_there() {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(PREVIOUS);
    let file = release.join("surface.txt");
    if let Some(built) = std::env::var_os("QUORATE_RELEASES").filter(|_| !file.exists()) {
        let lines = surface::of(&Path::new(&built).join(PREVIOUS).join("quorate"), unpack(&release).path());
        fs::write(&file, lines.into_iter().map(|line| line + "\n").collect::<String>()).unwrap();
    }
    let recorded = fs::read_to_string(file).unwrap().lines().map(str::to_owned).collect();
    nothing_is_gone(&recorded, &surface::of(Path::new(CURRENT), unpack(&release).path()));
}

#[test]
fn a_rollback_past_the_previous_release_to_another_program_or_off_a_master_is_refused() {
    let place = tempfile::tempdir().unwrap();
    let script = r#"printf '#!/bin/sh\necho %s' "$1" >earlier; chmod +x earlier; "$0" image check-rollback --root . earlier 2>&1"#;
    for (version, code, words) in [
        ("quorate 0.6.0", 3, "Roll back to 0.7.0 first"),
        ("true 9.1", 2, "is not quorate"),
        ("quorate 0.7.0", 2, "run this on each master"),
    ] {
        let output = Command::new("sh").args(["-c", script, CURRENT, version]).current_dir(&place).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(words), "{output:?}");
    }
}

fn nothing_is_gone(recorded: &BTreeSet<String>, now: &BTreeSet<String>) {
    assert!(recorded.len() > 20, "{recorded:?}");
    let gone: Vec<_> = recorded.difference(now).collect();
    assert!(gone.is_empty(), "a release had these: {gone:#?}");
}
