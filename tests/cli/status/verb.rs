//! `quorate status` as a program: what it prints, how it ends, and `--watch` in a real terminal.

#![allow(
    clippy::disallowed_methods,
    reason = "the program under test has to be started, and its clock is the real one"
)]

use super::cases::{all, named};
use jiff::Timestamp;
use quorate_base::paths::Paths;
use quorate_master::status::Status;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Every wait of these tests ends by then.
const PATIENCE: Duration = Duration::from_secs(20);

/// Returns a root directory with this status in it, seen `age_s` seconds ago.
fn host(status: &Status, age_s: i64) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(Paths::below(root.path()).run()).unwrap();
    put(root.path(), status, age_s);
    root
}

fn put(root: &Path, status: &Status, age_s: i64) {
    let mut seen = Status { at: Timestamp::now() - jiff::SignedDuration::from_secs(age_s), ..status.clone() };
    // What happened then happened as long before.
    let later = seen.at.duration_since(status.at);
    let moved = seen.vip.iter_mut().flat_map(|vip| &mut vip.transitions);
    moved.for_each(|moved| moved.at += later);
    fs::write(Paths::below(root).status(), serde_json::to_vec(&seen).unwrap()).unwrap();
}

fn quorate(root: &Path, more: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_quorate")).args(["status", "--root"]).arg(root).args(more).output().unwrap()
}

#[test]
fn each_case_ends_with_the_code_of_its_verdict() {
    let codes = [
        9, 9, 9, 9, 3, 0, 8, 9, 8, 8, 9, 8, 4, 0, 9, 9, 9, 0, 8, 10, 3, 3, 4, 75, 75, 9, 0, 9, 10, 3, 0, 9, 9, 75, 8, 3,
    ];
    for (case, code) in all().into_iter().zip(codes) {
        // The clock is the real one here: certificates are what the case says they are only on its own day.
        let mut status = case.status;
        let expired = case.name == "certificate-expired";
        status.certificates.retain(|_| expired);
        let output = quorate(host(&status, 4).path(), &[]);
        assert_eq!(output.status.code(), Some(code), "{}: {}", case.name, String::from_utf8_lossy(&output.stdout));
        assert!(output.stderr.is_empty(), "{}", case.name);
    }
}

#[test]
fn a_document_that_is_old_or_missing_or_broken_is_not_known() {
    let root = host(&named("converged").status, 1000);
    let old = quorate(root.path(), &[]);
    assert_eq!(old.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&old.stdout).contains("reconcile has not reported for 16 min"));
    fs::write(Paths::below(root.path()).status(), "{").unwrap();
    let broken = quorate(root.path(), &["--json"]);
    assert_eq!((broken.status.code(), broken.stdout.len()), (Some(1), 0));
    assert!(String::from_utf8_lossy(&broken.stderr).contains("'quorate reconcile' writes a new one"));
    fs::remove_file(Paths::below(root.path()).status()).unwrap();
    let missing = quorate(root.path(), &[]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("reconcile has not run since boot"));
}

#[test]
fn json_carries_the_verdict_and_reads_back_as_the_document() {
    let root = host(&named("quorum-lost").status, 4);
    let output = quorate(root.path(), &["--json"]);
    let account: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(account["verdict"], "down");
    assert_eq!(account["findings"][0]["what"], "etcd has no quorum");
    let written: Status = serde_json::from_slice(&fs::read(Paths::below(root.path()).status()).unwrap()).unwrap();
    assert_eq!(serde_json::from_slice::<Status>(&output.stdout).unwrap(), written);
}

#[test]
fn html_writes_one_file() {
    let root = host(&named("converged").status, 4);
    let page = root.path().join("incident.html");
    let output = quorate(root.path(), &["--html", page.to_str().unwrap()]);
    assert_eq!((output.status.code(), output.stdout.len()), (Some(0), 0));
    assert!(fs::read_to_string(page).unwrap().starts_with("<!doctype html>"));
}

/// A child that does not outlive its test.
struct Guarded(Child);

impl Drop for Guarded {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns what `file` holds once it contains `word`.
fn await_word(file: &Path, word: &str) -> String {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let text = fs::read_to_string(file).unwrap_or_default();
        if text.contains(word) {
            return text;
        }
        assert!(Instant::now() < deadline, "'{word}' never came; there is only:\n{text}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn end(child: &mut Guarded) -> Option<i32> {
    let pid = nix::unistd::Pid::from_raw(child.0.id().try_into().unwrap());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(status) = child.0.try_wait().unwrap() {
            return status.code();
        }
        assert!(Instant::now() < deadline, "it does not end");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn watching_without_a_terminal_tells_each_change_once() {
    let root = host(&named("converged").status, 0);
    let log = root.path().join("log");
    let mut watching = Guarded(
        Command::new(env!("CARGO_BIN_EXE_quorate"))
            .args(["status", "--watch", "--root"])
            .arg(root.path())
            .stdout(File::create(&log).unwrap())
            .spawn()
            .unwrap(),
    );
    await_word(&log, "nothing to do");
    put(root.path(), &named("active-master-dead").status, 0);
    await_word(&log, "the VIP moved from m1 to m2");
    fs::remove_file(Paths::below(root.path()).status()).unwrap();
    await_word(&log, "there is no '");
    put(root.path(), &named("active-master-dead").status, 0);
    let text = await_word(&log, "the status document can be read");
    assert_eq!(text.matches("the VIP moved").count(), 1, "{text}");
    assert!(!text.contains('\x1b'), "{text}");
    assert_eq!(end(&mut watching), Some(0));
}

/// The window taken over, and given back.
const TAKEN: &str = "\x1b[?1049h\x1b[?25l";
const GIVEN_BACK: &str = "\x1b[?25h\x1b[?1049l";

/// Returns a shell in a terminal of its own that watches `root`, and notes in it who watches and how keys were read
/// before and after. script(1) gives it the terminal and records what it writes. None where script is not installed.
fn in_a_terminal(root: &Path, log: &Path) -> Option<Guarded> {
    let watch = format!("echo $$ >pid; exec {} status --watch --root .", env!("CARGO_BIN_EXE_quorate"));
    // What is trapped ends the watch and not this shell.
    let shell = format!(
        "trap : INT QUIT HUP; cd {}; stty -g >before; sh -c '{watch}'; echo it ended with $?; stty -g >after",
        root.display()
    );
    let script = Command::new("script")
        .args(["--quiet", "--flush", "--command", &shell])
        .arg(log)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn();
    if script.is_err() {
        println!("SKIPPED --watch in a terminal: script is not installed (Debian package bsdutils)");
    }
    script.ok().map(Guarded)
}

fn watcher(root: &Path) -> nix::unistd::Pid {
    let pid = await_word(&root.join("pid"), "\n");
    nix::unistd::Pid::from_raw(pid.trim().parse().unwrap())
}

#[test]
fn watching_in_a_terminal_redraws_and_gives_the_window_back() {
    let root = host(&named("converged").status, 0);
    let log = root.path().join("log");
    let Some(script) = in_a_terminal(root.path(), &log) else { return };
    await_word(&log, "q quits");
    put(root.path(), &named("active-master-dead").status, 0);
    let text = await_word(&log, "the VIP moved from m1 to m2");
    assert!(text.contains(TAKEN), "the window is taken over: {text:?}");
    assert!(text.contains("\x1b[32m"), "in colour: {text:?}");
    let mut keys = script.0.stdin.as_ref().unwrap();
    keys.write_all(b"x").unwrap();
    keys.write_all(b"q").unwrap();
    let text = await_word(&log, "it ended with 0");
    assert!(text.contains(GIVEN_BACK), "{text:?}");
    assert!(!text.contains("xq"), "keys are not echoed: {text:?}");
}

#[test]
fn however_a_watch_ends_the_terminal_reads_keys_as_before() {
    use nix::sys::signal::{Signal, kill};
    let ways: [(&str, &[u8], Option<Signal>); 6] = [
        ("q", b"q", None),
        ("Ctrl-C", b"\x03", None),
        ("Ctrl-\\", b"\x1c", None),
        ("SIGTERM", b"", Some(Signal::SIGTERM)),
        ("SIGHUP", b"", Some(Signal::SIGHUP)),
        ("Ctrl-Z, and later q", b"\x1a", None),
    ];
    for (way, typed, sent) in ways {
        let root = host(&named("converged").status, 0);
        let log = root.path().join("log");
        let Some(script) = in_a_terminal(root.path(), &log) else { return };
        let mut keys = script.0.stdin.as_ref().unwrap();
        await_word(&log, "q quits");
        let before = await_word(&root.path().join("before"), "\n");
        keys.write_all(typed).unwrap();
        if let Some(signal) = sent {
            kill(watcher(root.path()), signal).unwrap();
        }
        await_word(&log, GIVEN_BACK);
        if typed == b"\x1a" {
            let stat = format!("/proc/{}/stat", watcher(root.path()));
            await_word(Path::new(&stat), ") T ");
            kill(watcher(root.path()), Signal::SIGCONT).unwrap();
            let deadline = Instant::now() + PATIENCE;
            while fs::read_to_string(&log).unwrap().matches(TAKEN).count() < 2 {
                assert!(Instant::now() < deadline, "{way}: it is not drawn again");
                std::thread::sleep(Duration::from_millis(50));
            }
            keys.write_all(b"q").unwrap();
        }
        await_word(&log, "it ended with 0");
        assert_eq!(await_word(&root.path().join("after"), "\n"), before, "{way}");
    }
}

#[test]
fn a_watch_without_keys_of_its_own_says_what_ends_it() {
    let root = host(&named("converged").status, 0);
    let log = root.path().join("log");
    let command =
        format!("{} status --watch --root {} </dev/null", env!("CARGO_BIN_EXE_quorate"), root.path().display());
    let mut script = Command::new("script");
    script.args(["--quiet", "--flush", "--command", &command]).arg(&log).stdin(Stdio::piped()).stdout(Stdio::null());
    let Ok(script) = script.spawn() else {
        println!("SKIPPED --watch without keys: script is not installed (Debian package bsdutils)");
        return;
    };
    let script = Guarded(script);
    await_word(&log, "Ctrl-C ends");
    script.0.stdin.as_ref().unwrap().write_all(b"\x03").unwrap();
    await_word(&log, GIVEN_BACK);
}
