//! The output of the programs: no character that drives a terminal, however hostile what went in; and a verb that ends
//! by itself when it has no reader or nothing can be written.

#![allow(clippy::unwrap_used)]
#![allow(clippy::disallowed_methods, reason = "the programs under test have the real clock")]

use quorate_base::sanitize;
use quorate_master::status::human::Paint;
use quorate_master::status::{Status, human, metrics, page};
use serde_json::Value;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// Drives a terminal (C0, C1), forges lines for systemd and the journal, reorders and hides.
const HOSTILE: &str = "x\u{1b}[2J\u{9b}31m\nWATCHDOG=trigger\r\u{202e}y\u{200b}\0\u{7f}\u{2028}z";

const CONTROL: fn(&char) -> bool = |letter| *letter != '\n' && !sanitize::is_harmless(*letter);

fn manifest() -> String {
    format!("{}/spec/examples/three-masters.yaml", env!("CARGO_MANIFEST_DIR"))
}

fn quorate(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(arguments).stdin(Stdio::null()).env_remove("JOURNAL_STREAM").env_remove("NOTIFY_SOCKET");
    command
}

fn words(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Verbs that only print, with how they end.
fn printing(manifest: &str) -> Vec<(Vec<&str>, i32)> {
    vec![
        (vec!["check", manifest], 0),
        (vec!["check", "--json", manifest], 0),
        (vec!["diff", manifest, manifest], 0),
        (vec!["init", "--name", "prod-west"], 0),
        (vec!["schema"], 0),
        (vec!["tolerance"], 0),
        (vec!["tolerance", "--json"], 0),
        (vec!["help"], 0),
        (vec!["help", "trust"], 0),
        (vec!["help", "reconcile"], 0),
        (vec!["--help"], 0),
        (vec!["--version"], 0),
        (vec!["status", "--help"], 0),
        (vec!["completions", "bash"], 0),
    ]
}

#[test]
fn a_reader_that_goes_away_ends_no_verb_otherwise_than_it_would_have_ended() {
    let manifest = manifest();
    for (verb, code) in printing(&manifest) {
        let heard = words(&quorate(&verb).output().unwrap());
        for closes_stderr in [false, true] {
            let mut command = quorate(&verb);
            command.stdout(closed_pipe());
            if closes_stderr {
                command.stderr(closed_pipe());
            }
            let output = command.output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{verb:?}: {}", words(&output));
            // What it has to say beside its answer, such as a warning, it says all the same.
            assert_eq!(words(&output), if closes_stderr { "" } else { &heard }, "{verb:?}");
        }
    }
    let output = quorate(&["check", "/no/such/file"]).stderr(closed_pipe()).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "an error without a reader");
}

#[test]
fn a_device_that_is_full_is_an_error_that_names_it() {
    let manifest = manifest();
    for (verb, _) in printing(&manifest) {
        let output = quorate(&verb).stdout(full()).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{verb:?}: {}", words(&output));
        assert!(words(&output).contains("cannot write to standard output: No space left"), "{}", words(&output));
        let output = quorate(&verb).stdout(full()).stderr(full()).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{verb:?}");
    }
}

/// A verb finishes its work, whoever reads: the files of `pki` are all there although their list was cut off.
#[test]
fn a_verb_that_writes_files_does_all_of_its_work_for_a_reader_that_went_away() {
    let place = tempfile::tempdir().unwrap();
    let ca = place.path().join("ca");
    let made = quorate(&["pki", "init", "--dir", ca.to_str().unwrap()]).stdout(closed_pipe()).output().unwrap();
    assert_eq!(made.status.code(), Some(0), "{}", words(&made));
    let issue = ["pki", "issue", &manifest(), "--dir", ca.to_str().unwrap()];
    let issued = quorate(&issue).stdout(closed_pipe()).output().unwrap();
    assert_eq!(issued.status.code(), Some(0), "{}", words(&issued));
    for master in ["m1", "m2", "m3"] {
        let bundles = fs::read_dir(&ca).unwrap().map(|entry| entry.unwrap().path());
        let found = bundles.flat_map(|path| {
            if path.is_dir() {
                fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect()
            } else {
                vec![path]
            }
        });
        assert!(found.filter(|path| path.to_str().unwrap().contains(master)).count() > 0, "{master}");
    }
}

/// Returns the write end of a pipe that has no reader any more.
fn closed_pipe() -> Stdio {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    writer.into()
}

fn full() -> Stdio {
    File::options().write(true).open("/dev/full").unwrap().into()
}

/// Every text of every sample document, one by one and all at once, is replaced by a hostile one.
#[test]
fn no_text_in_a_status_document_reaches_screen_page_or_metrics_as_it_is() {
    let place = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/status/cases");
    let (mut documents, mut shown) = (0, 0);
    for file in fs::read_dir(place).unwrap().map(|entry| entry.unwrap().path().join("status.json")) {
        let document: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        documents += 1;
        let texts = count(&document);
        for at in 0..texts {
            let mut hostile = document.clone();
            replace(&mut hostile, &mut 0, &|number| number == at);
            // Names, times and numbers are no free text: a document with a hostile one is refused as a whole.
            let Ok(status) = sanitize::json::<Status>(&serde_json::to_vec(&hostile).unwrap()) else { continue };
            shown += 1;
            harmless(&status, &format!("{}, text {at}", file.display()));
            // The writer's own wall: what reconcile composes is the same whatever it was composed of.
            if let Ok(raw) = serde_json::from_value::<Status>(hostile) {
                harmless(&sanitize::document(raw), &file.display().to_string());
            }
        }
    }
    assert!(documents > 0 && shown > documents, "{documents} documents, {shown} hostile texts");
}

fn harmless(status: &Status, of: &str) {
    let now = status.at;
    for text in [human::render(status, now, Paint::Plain), page::render(status, now), metrics::render(status)] {
        let found = text.chars().find(CONTROL);
        assert!(found.is_none(), "{of}: {found:?} in {text}");
    }
}

/// Returns how many strings a document has.
fn count(value: &Value) -> usize {
    match value {
        Value::String(_) => 1,
        Value::Array(values) => values.iter().map(count).sum(),
        Value::Object(fields) => fields.values().map(count).sum(),
        _ => 0,
    }
}

fn replace(value: &mut Value, number: &mut usize, chosen: &dyn Fn(usize) -> bool) {
    match value {
        Value::String(text) => {
            if chosen(*number) {
                *text = HOSTILE.to_owned();
            }
            *number += 1;
        }
        Value::Array(values) => values.iter_mut().for_each(|value| replace(value, number, chosen)),
        Value::Object(fields) => fields.values_mut().for_each(|value| replace(value, number, chosen)),
        _ => {}
    }
}

/// A place whose name is hostile, with files in it that are: names, links and content reach what is printed.
#[test]
fn no_name_of_a_file_and_no_content_reaches_the_screen_as_it_is() {
    let place = tempfile::tempdir().unwrap();
    let named = HOSTILE.replace('\0', "");
    // The caller names the root and the verb; a line break in them is the caller's own.
    let called = named.replace('\n', "");
    let root = place.path().join(&called);
    let drop = root.join("run/quorate/drop");
    fs::create_dir_all(&drop).unwrap();
    fs::create_dir_all(root.join("run/quorate/vrrpd")).unwrap();
    fs::write(drop.join("manifest.yaml"), format!("{named}: {named}\n")).unwrap();
    fs::write(drop.join("manifest.yaml.sig"), format!("-----BEGIN SSH SIGNATURE-----\n{named}\n")).unwrap();
    fs::write(drop.join("node.pem"), format!("-----BEGIN CERTIFICATE-----\n{named}\n-----END CERTIFICATE-----\n"))
        .unwrap();
    symlink("/etc/shadow", root.join("run/quorate/vrrpd/state.json")).unwrap();
    let (root, manifest) = (root.to_str().unwrap(), drop.join("manifest.yaml"));
    let manifest = manifest.to_str().unwrap();
    for verb in [
        vec!["check", manifest],
        vec!["check", "--json", manifest],
        vec!["check", &named],
        vec!["verify", manifest],
        vec!["verify", manifest, "--trust", root],
        vec!["diff", manifest, manifest],
        vec!["sign", manifest],
        vec!["status", "--root", root],
        vec!["plan", "--root", root],
        vec!["plan", "--json", "--root", root],
        vec!["reconcile", "--root", root, "--wait", "1s"],
        vec!["install", "--root", root],
        vec!["pki", "issue", manifest, "--dir", root],
        vec!["help", &named],
        vec![&called],
    ] {
        let output = quorate(&verb).output().unwrap();
        for text in [&output.stdout, &output.stderr] {
            let text = String::from_utf8(text.clone()).unwrap();
            let found = text.chars().find(|letter| *letter != '\t' && CONTROL(letter));
            assert!(found.is_none() && !text.contains("\nWATCHDOG"), "{verb:?}: {found:?} in {text}");
        }
    }
}

/// Every message that a run sends to systemd is one status line, whatever the run met.
#[test]
fn what_a_run_meets_forges_no_message_to_systemd() {
    let place = tempfile::tempdir().unwrap();
    let socket = place.path().join("notify");
    let systemd = UnixDatagram::bind(&socket).unwrap();
    systemd.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let root = place.path().join("a\nWATCHDOG=trigger");
    fs::create_dir_all(root.join("run/quorate")).unwrap();
    // Another run holds the lock, and names itself in it.
    let lock = File::create(root.join("run/quorate/lock")).unwrap();
    fs::write(root.join("run/quorate/lock"), "7\nMAINPID=1\n").unwrap();
    lock.lock().unwrap();
    let mut command = quorate(&["reconcile", "--wait", "2s", "--root", root.to_str().unwrap()]);
    let output = command.env("NOTIFY_SOCKET", &socket).output().unwrap();
    let mut heard = Vec::new();
    let mut buffer = [0; 8192];
    while let Ok(length) = systemd.recv(&mut buffer) {
        heard.push(String::from_utf8(buffer[..length].to_vec()).unwrap());
    }
    assert!(!heard.is_empty(), "{}", words(&output));
    for message in heard {
        let lines: Vec<&str> = message.lines().collect();
        assert!(matches!(lines[..], [line] if line.starts_with("STATUS=")), "{message:?}");
    }
}
