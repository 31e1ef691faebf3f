//! The programs that the units need, in trees of real files: programs of this and of other machines, real and hostile
//! ones.

use super::*;
use crate::install::elf::tests::header;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

const X86: u16 = 62;
const ARM: u16 = 183;

fn program(machine: u16) -> Vec<u8> {
    header(2, 1, 3, machine)
}

fn payload(machine: u16) -> Payload {
    Payload { quorate: program(machine), vrrpd: program(machine), trust: b"keys".to_vec() }
}

fn write(root: &Path, path: &str, bytes: &[u8], mode: u32) {
    let path = root.join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, bytes).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Returns what a distribution's base image for `machine` looks like to us, etcd included.
fn image(machine: u16) -> tempfile::TempDir {
    let tree = tempfile::tempdir().unwrap();
    let root = tree.path();
    write(root, "usr/lib/os-release", b"ID=debian\n", 0o644);
    write(root, "usr/lib/systemd/systemd", &program(machine), 0o755);
    write(root, "usr/lib/x86_64-linux-gnu/systemd/libsystemd-shared-257.so", b"", 0o644);
    write(root, "usr/bin/dash", &program(machine), 0o755);
    symlink("dash", root.join("usr/bin/sh")).unwrap();
    symlink("/usr/bin", root.join("bin")).unwrap();
    let etcd = [program(machine), b"dep\tgo.etcd.io/etcd/api/v3\tv3.5.35\th1:".to_vec()].concat();
    write(root, "usr/bin/etcd", &etcd, 0o755);
    tree
}

/// Returns what the tree lacks, in words.
fn lacks(root: &Path) -> Vec<String> {
    let tree = Tree::open(root, RunningSystem::Refused).unwrap();
    let needs = tree.needs(&payload(X86)).unwrap();
    needs.lacks.iter().map(|lack| format!("{} {}: {}", lack.state, lack.path.display(), lack.why)).collect()
}

#[test]
fn a_program_for_another_machine_than_the_tree_is_refused_before_anything_is_placed() {
    let tree = image(ARM);
    let opened = Tree::open(tree.path(), RunningSystem::Refused).unwrap();
    assert_eq!(
        opened.needs(&payload(X86)).unwrap_err().to_string(),
        "quorate is built for x86-64, and the tree for arm64 ('/usr/lib/systemd/systemd'): build both programs for arm64 \
         and name them, --quorate PATH --vrrpd PATH"
    );
    assert!(opened.needs(&payload(ARM)).unwrap().lacks.is_empty());
    // By whatever program of the tree there is.
    fs::remove_file(tree.path().join("usr/lib/systemd/systemd")).unwrap();
    assert!(matches!(opened.needs(&payload(X86)), Err(InstallError::Architecture { .. })));
}

#[test]
fn the_two_programs_are_programs_of_one_machine() {
    let place = tempfile::tempdir().unwrap();
    let at = |name: &str| place.path().join(name);
    write(place.path(), "x86", &program(X86), 0o755);
    write(place.path(), "arm", &program(ARM), 0o755);
    write(place.path(), "none", b"", 0o755);
    for (quorate, vrrpd, why) in [
        ("x86", "none", "none' is not the VRRP daemon to place: it is no ELF program"),
        ("none", "x86", "none' is not the program to place: it is no ELF program"),
        ("x86", "arm", "arm' is not the VRRP daemon to place: it is built for arm64, and quorate for x86-64"),
    ] {
        let error = Payload::read(&at(quorate), &at(vrrpd), Some(&at("none"))).unwrap_err();
        assert!(error.to_string().ends_with(why), "{error}");
    }
    assert!(payload(X86).of_this_version(&at("x86")).is_err(), "a program of other units");
}

#[test]
fn a_program_that_units_start_is_looked_at_and_not_run() {
    let etcd = |change: &dyn Fn(&Path)| {
        let tree = image(X86);
        change(tree.path());
        lacks(tree.path())
    };
    let place = |root: &Path| root.join("usr/bin/etcd");
    assert_eq!(etcd(&|_| {}), Vec::<String>::new());
    let starts = "quorate-etcd.service starts it";
    assert_eq!(
        etcd(&|root| fs::remove_file(place(root)).unwrap()),
        [format!("missing usr/bin/etcd: put it into the image: {starts}")]
    );
    let unusable = |why: &str| [format!("unusable usr/bin/etcd: {why}; {starts}")];
    assert_eq!(etcd(&|root| write(root, "usr/bin/etcd", b"", 0o755)), unusable("it is empty"));
    let locked = etcd(&|root| fs::set_permissions(place(root), fs::Permissions::from_mode(0o644)).unwrap());
    assert_eq!(locked, unusable("its mode lets no user run it"));
    assert_eq!(etcd(&|root| write(root, "usr/bin/etcd", b"text", 0o755)), unusable("it is no program"));
    let other = etcd(&|root| write(root, "usr/bin/etcd", &program(ARM), 0o755));
    assert_eq!(other, unusable("it is built for arm64, not for x86-64"));
    // A script that would leave a mark.
    let mark = tempfile::tempdir().unwrap();
    let script = format!("#!/bin/sh\ntouch {}/run\n", mark.path().display());
    assert_eq!(etcd(&|root| write(root, "usr/bin/etcd", script.as_bytes(), 0o755)), Vec::<String>::new());
    assert_eq!(fs::read_dir(mark.path()).unwrap().count(), 0);
}

#[test]
fn a_program_of_the_build_host_or_a_device_is_none_of_the_tree() {
    let host = tempfile::tempdir().unwrap();
    write(host.path(), "etcd", &program(X86), 0o755);
    for target in [host.path().join("etcd"), "etcd".into(), "/nowhere".into()] {
        let tree = image(X86);
        let etcd = tree.path().join("usr/bin/etcd");
        fs::remove_file(&etcd).unwrap();
        symlink(&target, &etcd).unwrap();
        assert_eq!(
            lacks(tree.path()),
            ["missing usr/bin/etcd: put it into the image: quorate-etcd.service starts it"],
            "{}",
            target.display()
        );
    }
    let tree = image(X86);
    let etcd = tree.path().join("usr/bin/etcd");
    fs::remove_file(&etcd).unwrap();
    nix::unistd::mkfifo(&etcd, nix::sys::stat::Mode::S_IRWXU).unwrap();
    assert_eq!(lacks(tree.path()), ["unusable usr/bin/etcd: it is no file; quorate-etcd.service starts it"]);
}

#[test]
fn a_system_extension_is_a_tree_and_gets_usr_alone() {
    let tree = tempfile::tempdir().unwrap();
    let release = "usr/lib/extension-release.d/extension-release.quorate";
    write(tree.path(), release, b"ID=_any\nARCHITECTURE=x86-64\n", 0o644);
    let opened = Tree::open(tree.path(), RunningSystem::Refused).unwrap();
    assert_eq!(opened.kind(), TreeKind::Extension);
    assert!(opened.needs(&payload(X86)).unwrap().lacks.is_empty());
    assert!(matches!(opened.needs(&payload(ARM)), Err(InstallError::Architecture { .. })));
    let payload = payload(X86);
    for entry in layout::table(&payload, &[]).into_iter().filter_map(layout::in_extension) {
        opened.place(&entry).unwrap();
    }
    let there: Vec<_> = fs::read_dir(tree.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(there, ["usr"]);
    // What has an os-release is the system itself; what has neither is no tree.
    write(tree.path(), "usr/lib/os-release", b"ID=debian\n", 0o644);
    assert_eq!(Tree::open(tree.path(), RunningSystem::Refused).unwrap().kind(), TreeKind::System);
}
