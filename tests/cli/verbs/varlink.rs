//! Varlink on a real socket: the program that systemd starts with an accepted connection as its standard input.

use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// For a process to start and answer on a loaded machine.
const SOON: Duration = Duration::from_secs(60);

/// Sends `bytes` as a client would and returns all that came back.
fn exchange(bytes: &[u8]) -> Vec<u8> {
    let root = tempfile::tempdir().unwrap();
    let (mut client, accepted) = UnixStream::pair().unwrap();
    let mut served = super::serve(root.path(), &["varlink"], accepted);
    client.set_read_timeout(Some(SOON)).unwrap();
    let _sent = client.write_all(bytes);
    let _closed = client.shutdown(Shutdown::Write);
    let mut heard = Vec::new();
    let _end = client.read_to_end(&mut heard);
    assert_eq!(served.wait().unwrap().code(), Some(0), "a client fails no unit");
    heard
}

fn call(method: &str) -> Value {
    let mut question = json!({ "method": method }).to_string().into_bytes();
    question.push(0);
    let answer = exchange(&question);
    let text = answer.strip_suffix(b"\0").unwrap_or_else(|| panic!("{method}: {answer:?}"));
    serde_json::from_slice(text).unwrap()
}

#[test]
fn a_program_learns_what_can_be_asked_and_why_there_is_no_answer() {
    let info = call("org.varlink.service.GetInfo");
    for interface in ["io.quorate.Status", "io.quorate.Plan", "io.quorate.Turn"] {
        let interfaces = info["parameters"]["interfaces"].as_array().unwrap();
        assert!(interfaces.contains(&json!(interface)), "{info}");
    }
    let nothing = call("io.quorate.Status.GetStatus");
    assert_eq!(nothing["error"], "io.quorate.Status.Unknown");
    assert!(nothing["parameters"]["why"].as_str().unwrap().contains("status.json"), "{nothing}");
    assert_eq!(call("io.quorate.Status.Other")["error"], "org.varlink.service.MethodNotFound");
}

#[test]
fn what_is_no_call_costs_nothing() {
    for rubbish in [&b"\0\0\0"[..], b"GET / HTTP/1.1\r\n\r\n", b"{\0", b"[]\0", b"", &[b'['; 1 << 20]] {
        exchange(rubbish);
    }
}
