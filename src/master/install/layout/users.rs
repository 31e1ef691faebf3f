//! Users keep their numbers from image to image, and what has an old number is handed over.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;
use std::process::Command;

const SYSUSERS: &str = include_str!("../../../../units/sysusers.conf");
const TMPFILES: &str = include_str!("../../../../units/tmpfiles.conf");
const ETCD_UNIT: &str = include_str!("../../../../units/quorate-etcd.service");
const VRRPD_UNIT: &str = include_str!("../../../../units/quorate-vrrpd.service");

/// Returns name and number of every user that the image makes.
fn users() -> Vec<(String, u32)> {
    let lines = SYSUSERS.lines().filter(|line| line.starts_with("u "));
    lines
        .map(|line| {
            let mut words = line.split_whitespace().skip(1);
            let name = words.next().unwrap().to_owned();
            (name, words.next().unwrap().parse().unwrap_or_else(|_| panic!("no fixed number: {line}")))
        })
        .collect()
}

#[test]
fn every_user_of_a_unit_has_a_number_of_its_own_that_no_build_deals_out() {
    let users = users();
    let numbers: BTreeSet<_> = users.iter().map(|(_, number)| number).collect();
    assert_eq!(numbers.len(), users.len());
    // systemd deals from 999 downwards, adduser from 100 upwards.
    assert!(numbers.iter().all(|number| (400..700).contains(*number)), "{numbers:?}");
    for unit in [ETCD_UNIT, VRRPD_UNIT] {
        let named = unit.lines().find_map(|line| line.strip_prefix("User=")).unwrap();
        assert!(users.iter().any(|(name, _)| name == named), "{named}");
    }
}

/// Real sysusers and tmpfiles over a tree whose data carries the number of an earlier image.
#[test]
#[expect(clippy::disallowed_methods, reason = "a test: it runs systemd's own programs")]
fn data_with_the_number_of_an_earlier_image_is_handed_over_as_a_whole() {
    assert!(nix::unistd::geteuid().is_root(), "this test changes owners: run it as root");
    let root = tempfile::tempdir().unwrap();
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let place = |path: &str| root.path().join(path);
    for directory in ["etc", "usr/lib/sysusers.d", "usr/lib/tmpfiles.d", "var/lib/quorate-etcd/member/wal", "run"] {
        fs::create_dir_all(place(directory)).unwrap();
    }
    fs::write(place("etc/passwd"), "root:x:0:0:root:/root:/bin/sh\n").unwrap();
    fs::write(place("etc/group"), "root:x:0:\n").unwrap();
    fs::write(place("usr/lib/sysusers.d/quorate.conf"), SYSUSERS).unwrap();
    // Another package whose file sorts earlier.
    fs::write(place("usr/lib/sysusers.d/another.conf"), "u another - \"another package\"\n").unwrap();
    fs::write(place("usr/lib/tmpfiles.d/quorate.conf"), TMPFILES).unwrap();
    fs::write(place("var/lib/quorate-etcd/member/wal/0.wal"), "log").unwrap();
    const EARLIER: u32 = 991;
    for path in [
        "var/lib/quorate-etcd/member/wal/0.wal",
        "var/lib/quorate-etcd/member/wal",
        "var/lib/quorate-etcd/member",
        "var/lib/quorate-etcd",
    ] {
        let mode = if path.ends_with("0.wal") { 0o600 } else { 0o700 };
        fs::set_permissions(place(path), fs::Permissions::from_mode(mode)).unwrap();
        chown(place(path), Some(EARLIER), Some(EARLIER)).unwrap();
    }
    fs::create_dir_all(place("var/lib/etcd/member")).unwrap();
    let run = |program: &str, arguments: &[&str]| {
        let root = format!("--root={}", root.path().display());
        let ran = Command::new(program).arg(root).args(arguments).output().unwrap();
        assert!(ran.status.success(), "{program}: {}", String::from_utf8_lossy(&ran.stderr));
    };
    run("systemd-sysusers", &[]);
    let passwd = fs::read_to_string(place("etc/passwd")).unwrap();
    for (name, number) in users() {
        assert!(passwd.lines().any(|line| line.starts_with(&format!("{name}:x:{number}:"))), "{passwd}");
    }
    run("systemd-tmpfiles", &["--create", "quorate.conf"]);
    let etcd = users().into_iter().find(|(name, _)| name == "etcd").unwrap().1;
    fn walk(path: &Path, owner: u32) {
        let found = fs::symlink_metadata(path).unwrap();
        assert_eq!((found.uid(), found.gid()), (owner, owner), "{}", path.display());
        assert_eq!(found.permissions().mode() & 0o077, 0, "{} was opened to others", path.display());
        if found.is_dir() {
            fs::read_dir(path).unwrap().for_each(|entry| walk(&entry.unwrap().path(), owner));
        }
    }
    walk(&place("var/lib/quorate-etcd"), etcd);
    for foreign in ["var/lib/etcd", "var/lib/etcd/member"] {
        assert_eq!(fs::metadata(place(foreign)).unwrap().uid(), 0, "{foreign} may be another etcd's");
    }
}
