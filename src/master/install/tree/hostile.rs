//! Trees whose maker, or a process that still runs in them, puts links where something else is expected: no act leaves
//! the tree. One test for each act.

use super::*;
use crate::install::layout;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use tempfile::TempDir;

/// A tree, and a directory beside it that stands for the build host.
struct Scene {
    tree: TempDir,
    host: TempDir,
}

impl Scene {
    fn new() -> Self {
        let scene = Self { tree: tempfile::tempdir().unwrap(), host: tempfile::tempdir().unwrap() };
        fs::create_dir_all(scene.at("usr/lib/systemd")).unwrap();
        fs::create_dir_all(scene.at("etc")).unwrap();
        fs::write(scene.at("usr/lib/os-release"), "ID=bareos\n").unwrap();
        for directory in ["drop", "system"] {
            fs::create_dir(scene.outside(directory)).unwrap();
            fs::set_permissions(scene.outside(directory), fs::Permissions::from_mode(0o751)).unwrap();
        }
        fs::write(scene.outside("precious"), "precious").unwrap();
        fs::set_permissions(scene.outside("precious"), fs::Permissions::from_mode(0o640)).unwrap();
        fs::write(scene.outside("drop/10-host.network"), "").unwrap();
        scene
    }

    fn at(&self, path: &str) -> PathBuf {
        self.tree.path().join(path)
    }

    fn outside(&self, path: &str) -> PathBuf {
        self.host.path().join(path)
    }

    /// A link in the tree to something outside, made anew over whatever is there.
    fn link(&self, path: &str, target: &Path) {
        fs::create_dir_all(self.at(path).parent().unwrap()).unwrap();
        symlink(target, self.at(path)).unwrap();
    }

    fn open(&self) -> Tree {
        Tree::open(self.tree.path(), RunningSystem::Refused).unwrap()
    }

    /// Installs everything that can be; returns what was refused.
    fn install(&self) -> Vec<InstallError> {
        let tree = self.open();
        let payload = Payload { quorate: b"program".to_vec(), vrrpd: b"daemon".to_vec(), trust: b"keys".to_vec() };
        let networks = tree.network_files().unwrap();
        layout::table(&payload, &networks).iter().filter_map(|entry| tree.place(entry).err()).collect()
    }

    /// Returns name, inode, mode, links and bytes of everything outside.
    fn host_state(&self) -> Vec<String> {
        let mut found = Vec::new();
        let mut open = vec![self.host.path().to_owned()];
        while let Some(directory) = open.pop() {
            for entry in fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path()).chain([directory.clone()])
            {
                let status = fs::symlink_metadata(&entry).unwrap();
                let bytes = if status.is_file() { fs::read(&entry).unwrap() } else { Vec::new() };
                found.push(format!("{} {} {:o} {bytes:?}", entry.display(), status.ino(), status.mode()));
                if status.is_dir() && entry != directory {
                    open.push(entry);
                }
            }
        }
        found.sort();
        found
    }
}

/// Returns both an absolute link and one that climbs.
fn ways_out(scene: &Scene, to: &str) -> [PathBuf; 2] {
    let target = scene.outside(to);
    let climbing = Path::new("../../../../../../../../..").join(target.strip_prefix("/").unwrap());
    [target, climbing]
}

#[test]
fn the_mode_of_a_directory_is_set_on_one_of_the_tree() {
    for place in ["etc/quorate", "etc/quorate/drop"] {
        for way in 0..2 {
            let scene = Scene::new();
            scene.link(place, &ways_out(&scene, "drop")[way]);
            let before = scene.host_state();
            assert!(scene.install().is_empty());
            assert_eq!(scene.host_state(), before, "{place}");
            let status = fs::symlink_metadata(scene.at("etc/quorate/drop")).unwrap();
            assert!(status.is_dir() && status.mode() & 0o7777 == 0o700, "{place}: {:o}", status.mode());
        }
    }
}

#[test]
fn a_directory_is_made_in_the_tree_or_what_is_in_its_way_is_named() {
    for place in ["usr/lib/quorate", "etc/systemd/system", "usr/lib/systemd/system", "etc/systemd"] {
        for way in 0..2 {
            let scene = Scene::new();
            scene.link(place, &ways_out(&scene, "system")[way]);
            let before = scene.host_state();
            let refused = scene.install();
            assert_eq!(scene.host_state(), before, "{place}");
            let named = |error: &InstallError| match error {
                InstallError::InTheWay { path, .. } => path == Path::new(place),
                _ => false,
            };
            assert!(!refused.is_empty() && refused.iter().all(named), "{place}: {refused:?}");
        }
    }
}

/// Also the name under which it is written first may be a link.
#[test]
fn a_file_is_written_into_the_tree() {
    for place in ["usr/bin/quorate", "usr/bin/.quorate.new", "usr/lib/quorate/trust/allowed_signers"] {
        for way in 0..2 {
            let scene = Scene::new();
            scene.link(place, &ways_out(&scene, "precious")[way]);
            let before = scene.host_state();
            assert!(scene.install().is_empty());
            assert_eq!(scene.host_state(), before, "{place}");
            assert!(fs::symlink_metadata(scene.at("usr/bin/quorate")).unwrap().is_file());
            assert_eq!(fs::read(scene.at("usr/bin/quorate")).unwrap(), b"program");
        }
    }
}

/// A tree that was copied with hard links shares its files with the host, with another mode as well.
#[test]
fn a_file_with_a_second_name_on_the_host_is_replaced_and_not_changed() {
    for (bytes, mode) in [("program", 0o777), ("another program", 0o755)] {
        let scene = Scene::new();
        fs::create_dir_all(scene.at("usr/bin")).unwrap();
        fs::write(scene.outside("program"), bytes).unwrap();
        fs::set_permissions(scene.outside("program"), fs::Permissions::from_mode(mode)).unwrap();
        fs::hard_link(scene.outside("program"), scene.at("usr/bin/quorate")).unwrap();
        let before = scene.host_state();
        assert!(scene.install().is_empty());
        assert_eq!(scene.host_state(), before);
        assert_eq!(fs::metadata(scene.at("usr/bin/quorate")).unwrap().mode() & 0o7777, 0o755);
    }
}

#[test]
fn a_link_is_made_in_the_tree() {
    const ENABLED: &str = "etc/systemd/system/timers.target.wants/quorate-reconcile.timer";
    for place in [ENABLED, "etc/systemd/system/timers.target.wants/.quorate-reconcile.timer.new"] {
        for way in 0..2 {
            let scene = Scene::new();
            scene.link(place, &ways_out(&scene, "precious")[way]);
            let before = scene.host_state();
            assert!(scene.install().is_empty());
            assert_eq!(scene.host_state(), before, "{place}");
            let target = fs::read_link(scene.at(ENABLED)).unwrap();
            assert_eq!(target, Path::new("/usr/lib/systemd/system/quorate-reconcile.timer"));
        }
    }
}

#[test]
fn what_is_listed_lies_in_the_tree() {
    for way in 0..2 {
        let scene = Scene::new();
        scene.link("etc/systemd/network", &ways_out(&scene, "drop")[way]);
        assert!(scene.open().network_files().unwrap().is_empty());
    }
}

/// Neither followed nor waited for: a link to a device, a FIFO, a file without an end.
#[test]
fn what_is_read_for_comparison_is_a_file_of_the_tree_with_a_bound() {
    let scene = Scene::new();
    fs::create_dir_all(scene.at("usr/bin")).unwrap();
    let payload = Payload { quorate: b"program".to_vec(), vrrpd: b"daemon".to_vec(), trust: b"keys".to_vec() };
    let table = layout::table(&payload, &[]);
    let entry = table.iter().find(|entry| entry.path == Path::new("usr/bin/quorate")).unwrap();
    let place = scene.at("usr/bin/quorate");
    let state = || scene.open().state(entry).unwrap();
    fs::write(scene.outside("copy"), "program").unwrap();
    fs::set_permissions(scene.outside("copy"), fs::Permissions::from_mode(0o755)).unwrap();
    symlink(scene.outside("copy"), &place).unwrap();
    assert_eq!(state(), EntryState::Changed, "what it leads to on the host is not what the image has");
    fs::remove_file(&place).unwrap();
    nix::unistd::mkfifo(&place, nix::sys::stat::Mode::S_IRWXU).unwrap();
    assert_eq!(state(), EntryState::Changed);
    fs::remove_file(&place).unwrap();
    fs::File::create(&place).unwrap().set_len(1 << 40).unwrap();
    assert_eq!(state(), EntryState::Changed);
}

/// Between the look and the act the directory is taken away and a link to the host is put in its place.
#[test]
fn an_act_goes_to_the_directory_that_was_looked_at() {
    let scene = Scene::new();
    fs::create_dir_all(scene.at("usr/place")).unwrap();
    let held = scene.open().directory(Path::new("usr/place")).unwrap().unwrap();
    fs::rename(scene.at("usr/place"), scene.at("usr/moved")).unwrap();
    symlink(scene.outside("system"), scene.at("usr/place")).unwrap();
    let before = scene.host_state();
    held.replace(OsStr::new("file"), b"bytes", 0o640).unwrap();
    held.link(OsStr::new("link"), Path::new("/target")).unwrap();
    drop(held.make(OsStr::new("directory"), 0o700).unwrap());
    held.set_mode(OsStr::new("directory"), 0o750).unwrap();
    assert_eq!(scene.host_state(), before);
    assert_eq!(fs::read_dir(scene.at("usr/moved")).unwrap().count(), 3);
    assert_eq!(fs::metadata(scene.at("usr/moved/directory")).unwrap().mode() & 0o7777, 0o750);
}

/// A link that stays inside is followed on the way, and replaced where one of our directories belongs.
#[test]
fn what_a_link_inside_the_tree_leads_to_keeps_its_mode() {
    let scene = Scene::new();
    fs::create_dir_all(scene.at("usr/share/drop")).unwrap();
    fs::set_permissions(scene.at("usr/share/drop"), fs::Permissions::from_mode(0o751)).unwrap();
    scene.link("etc/quorate/drop", Path::new("/usr/share/drop"));
    assert!(scene.install().is_empty());
    assert_eq!(fs::metadata(scene.at("usr/share/drop")).unwrap().mode() & 0o7777, 0o751);
    assert!(fs::symlink_metadata(scene.at("etc/quorate/drop")).unwrap().is_dir());
}

#[test]
fn what_is_no_link_and_in_the_way_is_named_and_stays() {
    let scene = Scene::new();
    fs::write(scene.at("etc/quorate"), "a file").unwrap();
    fs::create_dir_all(scene.at("usr/bin/quorate/inside")).unwrap();
    let refused: Vec<String> = scene.install().iter().map(ToString::to_string).collect();
    let told = [
        "'/usr/bin/quorate' of the tree is a directory, where a file belongs: take it out of the tree",
        "'/etc/quorate' of the tree is a file, where a directory belongs: take it out of the tree",
    ];
    assert!(told.iter().all(|told| refused.iter().any(|refused| refused == told)), "{refused:?}");
    assert!(scene.at("usr/bin/quorate/inside").is_dir() && scene.at("etc/quorate").is_file());
}
