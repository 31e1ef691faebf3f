//! FleetLock on a real socket: the program that systemd starts with an accepted connection as its standard input.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

/// For a process to start and answer on a loaded machine; its own limits are seconds.
const SOON: Duration = Duration::from_secs(60);

/// Sends `bytes` as a client would and returns all that came back.
fn exchange(bytes: &[u8], close: bool) -> String {
    let root = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (accepted, _) = listener.accept().unwrap();
    let mut served = super::serve(root.path(), &["turn", "fleetlock"], accepted);
    client.set_read_timeout(Some(SOON)).unwrap();
    // A server that answers before it has read all may close first; that is an answer, too.
    let _sent = client.write_all(bytes);
    if close {
        let _closed = client.shutdown(Shutdown::Write);
    }
    let mut heard = Vec::new();
    let _end = client.read_to_end(&mut heard);
    let began = Instant::now();
    let ended = loop {
        if let Some(ended) = served.try_wait().unwrap() {
            break ended;
        }
        if began.elapsed() > SOON {
            served.kill().unwrap();
            panic!("the process does not end");
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    assert_eq!(ended.code(), Some(0), "a client fails no unit");
    String::from_utf8_lossy(&heard).into_owned()
}

fn post(path: &str, header: &str, body: &str) -> Vec<u8> {
    format!("POST {path} HTTP/1.1\r\nhost: 127.0.0.1:2383\r\n{header}content-length: {}\r\n\r\n{body}", body.len())
        .into_bytes()
}

const HEADER: &str = "fleet-lock-protocol: true\r\n";
/// The request of zincati, in its own words and form.
const ZINCATI: &str = "{\n  \"client_params\": {\n    \"id\": \"e0f3745b108f471cbd4883c6fbed8cdd\",\n    \
                       \"group\": \"mock-workers\"\n  }\n}";

#[test]
fn the_words_of_zincati_are_answered_in_the_words_of_the_protocol() {
    for path in ["/v1/pre-reboot", "/v1/steady-state"] {
        let answer = exchange(&post(path, HEADER, ZINCATI), false);
        // This host is no master, or has no systemd to ask: never a yes.
        let status = answer.split(' ').nth(1).unwrap_or_default();
        assert!(["403", "503"].contains(&status), "{path}: {answer}");
        let body = answer.split_once("\r\n\r\n").unwrap().1;
        let failure: serde_json::Value = serde_json::from_str(body).unwrap();
        assert!(failure["kind"].is_string() && !failure["value"].as_str().unwrap().is_empty(), "{path}: {answer}");
    }
}

#[test]
fn what_is_no_request_is_refused_within_bounds_and_costs_nothing() {
    let endless = format!("POST /v1/pre-reboot HTTP/1.1\r\n{}", "x: y\r\n".repeat(100_000));
    let large = post("/v1/pre-reboot", HEADER, &"a".repeat(1 << 20));
    let lying = format!("POST /v1/pre-reboot HTTP/1.1\r\nhost: x\r\n{HEADER}content-length: 9999999999\r\n\r\n{{");
    let chunked =
        format!("POST /v1/pre-reboot HTTP/1.1\r\nhost: x\r\n{HEADER}transfer-encoding: chunked\r\n\r\nfffffff0\r\n");
    let table: [(&str, Vec<u8>, &[&str]); 10] = [
        ("no header", post("/v1/pre-reboot", "", ZINCATI), &["400"]),
        ("another path", post("/v2/pre-reboot", HEADER, ZINCATI), &["404"]),
        ("a browser", b"GET /v1/pre-reboot HTTP/1.1\r\nhost: x\r\n\r\n".to_vec(), &["405"]),
        ("no document", post("/v1/pre-reboot", HEADER, "{}"), &["400"]),
        ("an endless head", endless.into_bytes(), &["431", "400", ""]),
        ("a large body", large, &["413", ""]),
        ("a body that ends early", lying.into_bytes(), &["413", "408", ""]),
        ("an endless chunk", chunked.into_bytes(), &["413", "408", ""]),
        ("no HTTP", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".to_vec(), &["400", ""]),
        ("nothing", Vec::new(), &[""]),
    ];
    for (what, bytes, statuses) in table {
        let answer = exchange(&bytes, true);
        let status = answer.split(' ').nth(1).unwrap_or_default();
        assert!(statuses.contains(&status), "{what}: {answer}");
    }
}

#[test]
fn a_client_that_says_nothing_is_left() {
    assert_eq!(exchange(b"POST /v1/pre-re", false), "");
}
