//! The program itself, killed at every system call of an acceptance that changes a file (strace's fault injection).

use super::host::Host;
use super::{QUORATE, here};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Whatever changes a file, and opening one.
const CALLS: [&str; 8] = [
    "?mkdir,?mkdirat",
    "openat",
    "write",
    "fchmod,?chmod,?fchmodat",
    "fsync",
    "?rename,?renameat,?renameat2",
    "?symlink,?symlinkat",
    "?unlink,?unlinkat",
];
/// An acceptance makes fewer calls of one kind; this only bounds the loop.
const MOST: usize = 1000;

fn copy(from: &Path, to: &Path) {
    // With the times: what has lain there for a while is not waited for.
    assert!(Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status().unwrap().success());
}

/// Returns the generation that the mark says, and the one that is in force on disk.
fn on_disk(root: &Path) -> (u64, u64) {
    let state = root.join("var/lib/quorate");
    let mark = fs::read(state.join("highwater.json")).map(|text| {
        let mark: serde_json::Value = serde_json::from_slice(&text).unwrap();
        mark["generation"].as_u64().unwrap()
    });
    let current = fs::read_link(state.join("manifests/current"));
    let current = current.map(|link| link.to_str().unwrap().split_once('-').unwrap().0.parse().unwrap());
    (mark.unwrap_or(0), current.unwrap_or(0))
}

#[test]
fn killed_at_any_system_call_of_an_acceptance_nothing_is_lost_and_nothing_goes_back() {
    let host = Host::new();
    let manifest = fs::read_to_string(here("spec/examples/three-masters.yaml")).unwrap();
    let generation = |number: u64| {
        let text = manifest.replace("hostname: m3", "serial: CZ-NONE");
        text.replace("generation: 1", &format!("generation: {number}"))
    };
    // Two drops, signed once: the one whose acceptance is killed, and an older one that is offered afterwards.
    let place = tempfile::tempdir().unwrap();
    for number in [2, 3] {
        host.drop_signed(generation(number).as_bytes());
        let drop = place.path().join(number.to_string());
        fs::create_dir(&drop).unwrap();
        copy(&host.path("etc/quorate/drop"), &drop);
    }
    let (mut deaths, mut finished) = (0, 0);
    for call in CALLS {
        for at in 1..MOST {
            let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
            let (root, told) = (root.path(), format!("killed at {call} {at}"));
            copy(&host.path(""), root);
            let drop = |number: u64| copy(&place.path().join(number.to_string()), &root.join("etc/quorate/drop"));
            let reconcile = ["reconcile", "--wait", "0s", "--root"];
            drop(3);
            let inject = format!("inject={call}:signal=KILL:when={at}");
            let trace = format!("trace={call}");
            let mut strace = Command::new("strace");
            strace.args(["--follow-forks", "--output=/dev/null", "-e", &trace, "-e", &inject]).arg(QUORATE);
            let ended = strace.args(reconcile).arg(root).output().unwrap();
            if ended.status.code().is_some() {
                assert_eq!((ended.status.code(), on_disk(root)), (Some(3), (3, 3)), "{told}: {ended:?}");
                break;
            }
            deaths += 1;
            let (mark, current) = on_disk(root);
            assert!(mark >= current, "{told}: the mark is {mark}, in force is {current}");
            drop(2);
            let next = Command::new(QUORATE).args(reconcile).arg(root).output().unwrap();
            let expected = if mark == 3 { 3 } else { 2 };
            assert_eq!((next.status.code(), on_disk(root)), (Some(3), (expected, expected)), "{told}: {next:?}");
            finished += usize::from(mark == 3 && current != 3);
        }
    }
    assert!(deaths > 60 && finished > 0, "{deaths} deaths, {finished} of them between mark and switch");
}
