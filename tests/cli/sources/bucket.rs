//! The S3 client against answers that the real server of tests/etcd/bucket.rs never gives.

use quorate_base::paths::Paths;
use quorate_master::backup::store::bucket::{Access, Bucket, PART_BYTES};
use quorate_testkit::s3::KEY;
use quorate_testkit::server::{Answer, Pages, Server};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::{fs, thread};
use tempfile::TempDir;

fn serve(name: &str, answers: Vec<Answer>) -> (Server, TempDir) {
    let place = tempfile::tempdir().unwrap();
    fs::write(place.path().join("key"), KEY).unwrap();
    (Server::start([127, 0, 0, 1].into(), name, Pages::from([("*".into(), Answer::Series(answers))])), place)
}

/// Returns a bucket that gives these answers in turn, and a directory with a file `large` of two parts.
fn bucket(answers: Vec<Answer>) -> (Bucket, Server, TempDir) {
    let (server, place) = serve("127.0.0.1", answers);
    let paths = Paths::below(place.path());
    fs::create_dir_all(paths.state()).unwrap();
    fs::write(place.path().join("large"), vec![0; PART_BYTES + 1]).unwrap();
    let target = quorate_model::manifest::Bucket {
        endpoint: server.url(""),
        bucket: "backups".into(),
        prefix: String::new(),
        region: "us-east-1".into(),
        virtual_host: false,
        ca: Some(server.ca_pem.clone()),
    };
    let access = Access::of_file(&paths, &target, &place.path().join("key")).unwrap();
    (Bucket::open(&target, "f", access).unwrap(), server, place)
}

fn xml(status: u16, root: &str, content: &str) -> Answer {
    Answer::Raw(format!("HTTP/1.1 {status} \r\nETag: \"t\"\r\n\r\n<{root}>{content}</{root}>").into_bytes())
}

fn error(status: u16, code: &str) -> Answer {
    xml(status, "Error", &format!("<Code>{code}</Code>"))
}

fn fine() -> Answer {
    xml(200, "Result", "<UploadId>u</UploadId><ETag>t</ETag>")
}

fn listed() -> Answer {
    let object = "<Key>f/a</Key><Size>1</Size><LastModified>2026-11-22T20:00:00Z</LastModified>";
    xml(200, "ListBucketResult", &format!("<Contents>{object}</Contents>"))
}

#[tokio::test]
async fn an_upload_has_checksums_and_lengths_and_survives_transient_errors() {
    let (bucket, server, place) = bucket(vec![
        fine(),
        fine(),
        error(400, "RequestTimeout"),
        fine(),
        error(200, "InternalError"),
        // The upload completes, but the answer is lost.
        Answer::Raw(Vec::new()),
        error(404, "NoSuchUpload"),
        listed(),
    ]);
    bucket.put("a", &place.path().join("large")).await.unwrap();
    let requests = server.requests.lock().unwrap();
    assert_eq!(requests.len(), 8);
    assert!(requests[0].0.contains("content-length: 0\r\n"), "{}", requests[0].0);
    // The MD5 of one zero byte, among the signed headers.
    let head = &requests[3].0;
    assert!(head.contains("content-md5: k7ifrf4noinn9jsqt9wfcq==") && head.contains("content-md5;"), "{head}");
}

#[tokio::test]
async fn an_upload_that_could_not_be_aborted_is_aborted_by_the_next_run() {
    let (bucket, server, place) = bucket(vec![fine(), error(507, "Full"), error(403, "AccessDenied"), fine()]);
    assert!(bucket.put("a", &place.path().join("large")).await.unwrap_err().to_string().ends_with("is full"));
    bucket.sweep().await.unwrap();
    bucket.sweep().await.unwrap();
    let requests = server.requests.lock().unwrap();
    assert!(requests.len() == 4 && requests[3].0.starts_with("delete /backups/f/a?uploadid=u "));
}

#[tokio::test]
async fn a_server_may_omit_the_fields_that_quorate_does_not_use() {
    let terse = xml(200, "ListBucketResult", "<Contents><Key>f/a</Key></Contents>");
    let (bucket, _server, _place) = bucket(vec![Answer::file(b""), terse]);
    bucket.write("a", Vec::new()).await.unwrap();
    assert_eq!(bucket.names().await.unwrap(), ["a"]);
}

#[tokio::test]
async fn a_list_goes_on_after_an_empty_page() {
    let empty = xml(200, "ListBucketResult", "<NextContinuationToken>t</NextContinuationToken>");
    let (bucket, _server, _place) = bucket(vec![empty, error(429, "TooManyRequests"), listed()]);
    assert_eq!(bucket.names().await.unwrap(), ["a"]);
}

#[tokio::test]
async fn a_lasting_refusal_names_its_cause_and_is_not_retried() {
    for (answer, cause, remedy) in [
        (error(403, "RequestTimeTooSkewed"), "refuses this host's clock", "timedatectl"),
        (error(403, "AccessDenied"), "the key 'backup'", "[default]"),
        (error(301, "PermanentRedirect"), "PermanentRedirect", "region"),
        (Answer::file(&vec![b' '; PART_BYTES + 1]), "more than", "endpoint"),
    ] {
        let (bucket, server, _place) = bucket(vec![answer]);
        let error = bucket.names().await.unwrap_err();
        assert!(error.to_string().contains(cause) && error.remedy().contains(remedy), "{error}");
        assert_eq!(server.requests.lock().unwrap().len(), 1);
    }
}

#[test]
fn a_virtual_host_is_reached_through_a_proxy() {
    let (server, place) = serve("backups.localhost", vec![listed()]);
    let (proxy, target) = (TcpListener::bind("127.0.0.1:0").unwrap(), server.address);
    let proxy_url = format!("http://{}", proxy.local_addr().unwrap());
    let tunnel = thread::spawn(move || {
        let (mut client, mut server) = (proxy.accept().unwrap().0, TcpStream::connect(target).unwrap());
        let lines = BufReader::new(&client).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
        thread::spawn(move || io::copy(&mut from, &mut to));
        thread::spawn(move || io::copy(&mut server, &mut client));
        head
    });
    let s3 = serde_json::json!({ "endpoint": "https://localhost", "bucket": "backups", "virtualHost": true, "ca": server.ca_pem });
    #[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
    let recipient = age::x25519::Identity::generate().to_public();
    let backup = format!("spec:\n  backup: {{ recipients: [{recipient}], to: {{ s3: {s3} }} }}\n");
    let manifest = include_str!("../../../spec/examples/three-masters.yaml").replacen("spec:\n", &backup, 1);
    fs::write(place.path().join("manifest.yaml"), manifest).unwrap();
    let mut list = Command::new(env!("CARGO_BIN_EXE_quorate"));
    list.args(["backup", "list", "manifest.yaml", "--credentials", "key"]).current_dir(place.path());
    let output = list.env_clear().env("HTTPS_PROXY", proxy_url).output().unwrap();
    let requests = server.requests.lock().unwrap();
    assert!(requests.first().is_some_and(|(head, _)| head.starts_with("get /?")), "{output:?}");
    assert_eq!(tunnel.join().unwrap()[0], "CONNECT backups.localhost:443 HTTP/1.1");
}
