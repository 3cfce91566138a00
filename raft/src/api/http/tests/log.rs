//! Tests the routes that read the log.

use super::*;
use crate::command::Command;
use crate::consensus::Payload;
use crate::session::{public_session_id, session_id};

fn entry(index: u64, payload: Payload) -> Entry {
    Entry { id: LogId::new(Term(1), Index(index)), payload }
}

fn command(kind: Kind, session: u64, sequence: u64, body: &'static [u8]) -> Payload {
    let (time_ms, acked_below, body) = (1_000, 0, Bytes::from_static(body));
    Payload::Command(Command { kind, time_ms, session, sequence, acked_below, body }.encode())
}

#[tokio::test]
async fn committed_commands_are_server_sent_events() {
    let log = vec![
        entry(3, command(Kind::Apply, 0, 0, b"PUT a\nb")),
        entry(4, Payload::Noop),
        entry(5, command(Kind::OpenSession, 0, 0, b"")),
        entry(6, command(Kind::Apply, 5, 2, b"\xff")),
    ];
    let served = serve(Script { log, ..Script::default() }).await;
    let session = format!("{:016x}", public_session_id(5));
    let last = format!(
        r#"id: 6
data: {{"command":{{"base64":"/w=="}},"index":6,"kind":"command","sequence":2,"session":"{session}","term":1,"time_ms":1000}}

"#
    );
    let end = "event: compacted\ndata: {\"first_index\":7}\n\n";
    let first = r#"id: 3
data: {"command":"PUT a\nb","index":3,"kind":"command","sequence":null,"session":null,"term":1,"time_ms":1000}

"#;
    for (line, headers, expected) in [
        ("GET /v1/watch?from=3", &[][..], format!("{first}{last}{end}")),
        ("GET /v1/watch?from=3", &["Last-Event-ID: 3"], format!("{last}{end}")),
        ("GET /v1/watch?from=2", &[], end.to_owned()),
        ("GET /v1/watch", &[], ": heartbeat\nid: 9\n\n".to_owned()),
    ] {
        let reply = served.ask(line, headers, "").await;
        assert_eq!((reply.status, reply.header("content-type")), (200, Some("text/event-stream")));
        assert_eq!(unchunked(&reply.body), expected, "{line} {headers:?}");
    }
    for (line, headers) in [
        ("GET /v1/watch?from=0", &[][..]),
        ("GET /v1/watch?from=x", &[]),
        ("GET /v1/watch", &["Last-Event-ID: x"]),
    ] {
        assert_eq!(served.ask(line, headers, "").await.status, 400, "{line} {headers:?}");
    }
}

#[tokio::test]
async fn eventsource_learns_of_a_compaction_and_stops() {
    let (served, line) = (serve(Script::default()).await, "GET /v1/watch?from=2&eventsource=true");
    let reply = served.ask(line, &[], "").await;
    let event = "id: compacted\ndata: {\"first_index\":7,\"kind\":\"compacted\"}\n\n";
    assert_eq!(unchunked(&reply.body), event);
    assert_eq!(reply.header("x-accel-buffering"), Some("no"));
    let again = served.ask(line, &["Last-Event-ID: compacted"], "").await;
    assert_eq!(again.problem(), "410 compacted refused");
}

/// Serves a log with the entries 7 to 9. Earlier entries are compacted.
async fn serve_log() -> (watch::Sender<Index>, Served) {
    let log = vec![
        entry(7, Payload::Noop),
        entry(8, command(Kind::OpenSession, 5, 0, b"")),
        entry(9, command(Kind::Apply, 5, 2, b"PUT a")),
    ];
    let (sender, committed) = watch::channel(Index(9));
    (sender, serve(Script { log, committed, ..Script::default() }).await)
}

#[tokio::test]
async fn log_is_returned_in_pages() {
    let (_open, served) = serve_log().await;
    let reply = served.ask("GET /v1/log?limit=2", &[], "").await;
    assert_eq!((reply.status, reply.header("outrigger-index")), (200, Some("8")), "{reply:?}");
    // The log contains the secret of a new session, from which its id is computed.
    let session = format!("{:016x}", public_session_id(session_id(5, Index(8))));
    let nothing = Value::Null;
    let expected = json!({ "next": 9, "entries": [
        { "index": 7, "term": 1, "kind": "no-op", "time_ms": nothing, "session": nothing,
          "sequence": nothing, "command": nothing, "text": "a new leader begins" },
        { "index": 8, "term": 1, "kind": "open-session", "time_ms": 1_000, "session": session,
          "sequence": nothing, "command": nothing, "text": "a session is opened" },
    ]});
    assert_eq!(reply.json(), expected);
    let rest = served.ask("GET /v1/log?from=9", &[], "").await.json();
    assert_eq!((&rest["next"], &rest["entries"][0]["command"]), (&json!(10), &json!("PUT a")));
    let end = served.ask("GET /v1/log?from=10", &[], "").await;
    assert_eq!(end.json(), json!({ "next": 10, "entries": [] }), "a reader can continue there");
}

#[tokio::test]
async fn missing_log_entries_are_compacted_or_not_yet_committed() {
    let (_open, served) = serve_log().await;
    for route in ["/v1/log?from", "/log?index"] {
        let reply = served.ask(&format!("GET {route}=6"), &[], "").await;
        assert_eq!(reply.problem(), "410 compacted refused", "{route}");
        assert_eq!(reply.json()["first_index"], 7);
        let reply = served.ask(&format!("GET {route}=11"), &[], "").await;
        assert_eq!(reply.problem(), "404 no-such-entry refused", "{route}");
        assert_eq!(reply.json()["commit_index"], 9);
    }
}

#[tokio::test]
async fn httpraft_clients_can_submit_and_read_entries() {
    let (_open, served) = serve_log().await;
    let reply = served.ask("POST /request", &[], r#"{"entry": "PUT \u0061"}"#).await;
    let expected = json!({ "success": true, "leader": "other:6003", "index": 5 });
    assert_eq!((reply.status, reply.json()), (200, expected));
    assert_eq!(served.commands.lock().unwrap().remove(0).body, "PUT a");
    let reply = served.ask("GET /log?index=9", &[], "").await;
    assert_eq!((&reply.json()["index"], &reply.json()["command"]), (&json!(9), &json!("PUT a")));
    for body in ["", "PUT a", "{}", r#"{"entry": 5}"#, r#"{"entry": "\ud800"}"#, "[\"a\"]x"] {
        let reply = served.ask("POST /request", &[], body).await;
        assert_eq!(reply.problem(), "400 bad-request refused", "{body}");
        assert_eq!(reply.json()["success"], false, "{body}");
    }
    assert!(served.commands.lock().unwrap().is_empty());
}

/// Returns the content of a body with `Transfer-Encoding: chunked`.
fn unchunked(body: &[u8]) -> String {
    let mut rest = str::from_utf8(body).unwrap();
    let mut content = String::new();
    while let Some((length, chunk)) = rest.split_once("\r\n") {
        let length = usize::from_str_radix(length, 16).unwrap();
        content.push_str(&chunk[..length]);
        rest = &chunk[length + 2..];
    }
    content
}
