//! Requests as clients write them, and as no client should.

use super::*;

const POST: Head<'static> = Head { method: "POST", path: "/v1/pre-reboot", header: Some(b"true") };

#[test]
fn the_two_requests_are_understood_and_any_other_is_answered_in_the_words_of_the_protocol() {
    assert_eq!(ask(POST), Ok(Ask::PreReboot));
    assert_eq!(ask(Head { path: "/v1/steady-state", ..POST }), Ok(Ask::SteadyState));
    let table = [
        (Head { path: "/", ..POST }, 404),
        (Head { path: "/v1/pre-reboot/", ..POST }, 404),
        (Head { path: "/v1/../v1/pre-reboot", ..POST }, 404),
        (Head { path: "//v1/pre-reboot", ..POST }, 404),
        (Head { method: "GET", ..POST }, 405),
        (Head { method: "post", ..POST }, 405),
        (Head { header: None, ..POST }, 400),
        (Head { header: Some(b"false"), ..POST }, 400),
        (Head { header: Some(b"true\xff"), ..POST }, 400),
        (Head { header: Some(b""), ..POST }, 400),
    ];
    for (head, status) in table {
        let Err(FleetLockResponse { status: seen, failure: Some(failure) }) = ask(head) else { panic!("{head:?}") };
        assert_eq!(seen, status, "{head:?}");
        assert!(!failure.kind.is_empty() && !failure.value.is_empty(), "{head:?}");
    }
}

#[test]
fn a_body_is_what_zincati_sends_or_nothing() {
    // serde_json::to_string_pretty of its ClientIdentity, as zincati sends it.
    let zincati = "{\n  \"client_params\": {\n    \"id\": \"e0f3745b108f471cbd4883c6fbed8cdd\",\n    \
                   \"group\": \"mock-workers\"\n  }\n}";
    let read = client(zincati.as_bytes()).unwrap();
    assert_eq!((read.id.as_str(), read.group.as_str()), ("e0f3745b108f471cbd4883c6fbed8cdd", "mock-workers"));
    assert_eq!(read.reason(), "FleetLock: mock-workers e0f3745b108f471cbd4883c6fbed8cdd");

    // A newer client may say more.
    assert!(client(br#"{"client_params":{"id":"a","group":"b","os":"x"},"more":1}"#).is_ok());
    let params = |id: &str, group: &str| format!(r#"{{"client_params":{{"id":{id:?},"group":{group:?}}}}}"#);
    let hostile = [
        String::new(),
        "null".into(),
        "[]".into(),
        "{}".into(),
        r#"{"client_params":{}}"#.into(),
        r#"{"client_params":{"id":"a"}}"#.into(),
        r#"{"client_params":{"id":1,"group":"b"}}"#.into(),
        r#"{"client_params":{"id":"a","group":"b"}} {"#.into(),
        r#"{"client_params":{"id":"a","id":"c","group":"b"}}"#.into(),
        r#"{"client_params":{"id":"a\u0000","group":"b"}}"#.into(),
        params("", "b"),
        params("a", ""),
        params("a b", "b"),
        params("a", "b\nMAINPID=1"),
        params("a", "../b"),
        params("\u{202e}a", "b"),
        params(&"a".repeat(129), "b"),
        "[".repeat(BODY_LIMIT_BYTES),
        format!(r#"{{"client_params":{}"#, "{\"id\":".repeat(500)),
    ];
    for body in hostile {
        let Err(FleetLockResponse { status: 400, failure: Some(failure) }) = client(body.as_bytes()) else {
            panic!("taken: {body}");
        };
        assert_eq!(failure.kind, "bad_body");
    }
    assert!(client(b"\xff\xfe").is_err());
    assert!(client(params(&"a".repeat(128), "b").as_bytes()).is_ok());
}

#[test]
fn a_ruling_is_told_as_kind_and_value() {
    assert_eq!(ruled(&Safety::Safe), FleetLockResponse::YES);
    let not_now = ruled(&Safety::NotNow { why: "m2 is away".into(), until: "m2 being back".into() });
    assert_eq!(not_now.status, 409);
    let text = serde_json::to_string(&not_now.failure.unwrap()).unwrap();
    assert_eq!(text, r#"{"kind":"not_now","value":"m2 is away; this waits for m2 being back"}"#);
    let never = ruled(&Safety::Never { why: "one master".into(), instead: "announce it".into() });
    assert_eq!((never.status, never.failure.unwrap().kind.as_str()), (403, "never"));
}
