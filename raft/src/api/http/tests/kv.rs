//! Tests the routes of the key-value store.

use std::sync::atomic::Ordering;

use super::*;

/// Returns a script with these bytes as the answer to everything.
fn answer(bytes: &'static [u8]) -> Script {
    let done = Outcome::Done(Bytes::from_static(bytes));
    Script {
        submit: Ok((Index(5), done.clone())),
        query: Ok(Answer { read_index: 6, outcome: done }),
        ..Script::default()
    }
}

#[tokio::test]
async fn kv_routes_read_and_write_keys() {
    let served = serve(answer(b"")).await;
    let reply = served.ask("PUT /v1/kv/a/b%20c", &[], "v w").await;
    assert_eq!((reply.status, reply.header("outrigger-index")), (204, Some("5")));
    assert_eq!(reply.header("etag"), Some("\"5\""));
    assert_eq!(&served.commands.lock().unwrap()[0].body[..], b"\x01\x01\x05\x00a/b cv w");
    let reply = served.ask("DELETE /v1/kv/k", &[], "").await;
    assert_eq!(reply.problem(), "502 foreign-machine applied");
    let reply = served.ask("GET /v1/kv/k", &[], "").await;
    assert_eq!(reply.problem(), "502 foreign-machine refused");

    let served = serve(answer(b"\x01\x03\0\0\0\0\0\0\0va\x00lue")).await;
    let reply = served.ask("PUT /v1/kv/k", &[], "v").await;
    assert_eq!(reply.problem(), "502 foreign-machine applied");
    let reply = served.ask("GET /v1/kv/k", &[], "").await;
    assert_eq!((reply.status, reply.body.as_slice()), (200, &b"va\x00lue"[..]));
    assert_eq!((reply.header("etag"), reply.header("outrigger-index")), (Some("\"3\""), Some("6")));
    let reply = served.ask("GET /v1/kv/k", &["If-None-Match: \"3\""], "").await;
    assert_eq!((reply.status, reply.header("etag"), reply.body.len()), (304, Some("\"3\""), 0));
    assert_eq!(reply.header("outrigger-index"), Some("6"));
    assert_eq!(reply.header("cache-control"), Some("no-store"));
    let reply = served.ask("HEAD /v1/kv/k", &[], "").await;
    assert_eq!((reply.status, reply.header("content-length")), (200, Some("6")));

    let reply = serve(answer(b"\x00")).await.ask("GET /v1/kv/k", &[], "").await;
    assert_eq!(reply.problem(), "404 no-such-key refused");
    assert_eq!(reply.header("outrigger-index"), Some("6"));
    assert_eq!(serve(answer(b"1")).await.ask("DELETE /v1/kv/k", &[], "").await.status, 204);
    let reply = serve(answer(b"0")).await.ask("DELETE /v1/kv/k", &[], "").await;
    assert_eq!(reply.problem(), "404 no-such-key applied");
}

#[tokio::test]
async fn conditional_write_answers_412_if_the_condition_fails() {
    let check = b"\x01\x0a\0\0\x0d\0\0\0\x01\x09\x01\0k\x07\0\0\0\0\0\0\0";
    let if_match = ["If-Match: \"7\""];
    let served = serve(answer(b"\x02\x01\0\0\0\x02\0\0\0\0")).await;
    let reply = served.ask("PUT /v1/kv/k", &if_match, "v").await;
    assert_eq!((reply.status, reply.header("etag")), (204, Some("\"5\"")), "{reply:?}");
    let put = [&check[..], b"\x06\0\0\0\x01\x01\x01\0kv"].concat();
    assert_eq!(served.commands.lock().unwrap()[0].body, put);

    let served = serve(answer(b"\x02\x01\0\0\0\x02\x01\0\0\x001")).await;
    let reply = served.ask("DELETE /v1/kv/k", &if_match, "").await;
    assert_eq!((reply.status, reply.header("etag")), (204, None), "{reply:?}");
    let delete = [&check[..], b"\x05\0\0\0\x01\x02\x01\0k"].concat();
    assert_eq!(served.commands.lock().unwrap()[0].body, delete);

    let served = serve(answer(b"\0\0\0\x09\0\0\0\0\0\0\0")).await;
    for line in ["PUT /v1/kv/k", "DELETE /v1/kv/k"] {
        let reply = served.ask(line, &if_match, "v").await;
        assert_eq!(reply.problem(), "412 precondition-failed refused", "{line}");
        assert_eq!(reply.header("outrigger-index"), Some("5"), "{line}");
        assert!(String::from_utf8_lossy(&reply.body).contains("last changed at index 9"));
    }

    let reply = serve(forgotten()).await.ask("PUT /v1/kv/k", &if_match, "v").await;
    assert_eq!(reply.problem(), "409 result-not-kept unknown");
}

/// Found in a review: the outcome was `committed` for writes whose condition could still fail.
#[tokio::test]
async fn committed_conditional_write_has_outcome_unknown() {
    let reason = "the program ended".to_owned();
    let submit = Err(SubmitError::CommittedNotApplied { index: 5, reason, is_stuck: false }.into());
    let served = serve(Script { submit, ..Script::default() }).await;
    for (line, headers, body, outcome) in [
        ("PUT /v1/kv/k", &["If-Match: \"7\""][..], "v", "unknown"),
        ("DELETE /v1/kv/k", &["If-Match: *"], "", "unknown"),
        ("POST /v1/kv", &[], r#"{"op":"cas","key":"k","expected":null,"value":"v"}"#, "unknown"),
        ("POST /v1/kv", &[], r#"{"op":"incr","key":"k"}"#, "unknown"),
        ("POST /v1/kv", &[], r#"{"op":"put","key":"k","value":"v"}"#, "committed"),
    ] {
        let reply = served.ask(line, headers, body).await;
        assert_eq!(
            reply.problem(),
            format!("504 committed-not-applied {outcome}"),
            "{line} {body}"
        );
        assert_eq!(reply.header("outrigger-index"), Some("5"), "{line}");
    }
}

#[tokio::test]
async fn forgotten_result_without_condition_is_unknown() {
    let incr = r#"{"op":"incr","key":"k"}"#;
    let reply = serve(forgotten()).await.ask("POST /v1/kv", &[], incr).await;
    assert_eq!(reply.problem(), "409 result-not-kept unknown");
    let detail = reply.json()["detail"].as_str().unwrap().to_owned();
    assert!(detail.starts_with("it is no longer known whether this command changed"), "{detail}");
}

/// Found in a review: JSON was not counted, although it can be six times as long as the answer of
/// the state machine.
#[tokio::test]
async fn long_document_is_refused_if_backlog_is_full() {
    let value = vec![0xff; 100_000];
    let pair = [&b"\0\x01\0k\x07\0\0\0\0\0\0\0\xa0\x86\x01\0"[..], &value].concat();
    let listed = Ok(Answer { read_index: 6, outcome: Outcome::Done(pair.into()) });
    let mismatch = Outcome::Done([&b"\0\0\x01"[..], &value].concat().into());
    let served =
        serve(Script { submit: Ok((Index(5), mismatch)), query: listed, ..Script::default() })
            .await;
    let cas = r#"{"op":"cas","key":"k","expected":"","value":""}"#;
    let ask = async |line, status| {
        let reply = served.ask(line, &[], cas).await;
        assert_eq!(reply.status, status, "{line}: {}", reply.head);
        reply
    };
    let listed = ask("GET /v1/kv", 200).await.json();
    assert_eq!(listed["pairs"][0]["value_hex"], "ff".repeat(value.len()));
    assert_eq!(ask("POST /v1/kv", 412).await.json()["present_hex"], "ff".repeat(value.len()));
    served.reports.backlog_bytes.fetch_add(1 << 30, Ordering::Relaxed);
    for line in ["GET /v1/kv", "POST /v1/kv"] {
        assert_eq!(ask(line, 503).await.problem(), "503 busy refused", "{line}");
    }
}

#[tokio::test]
async fn operations_in_json_are_one_transaction() {
    let served = serve(answer(b"\x02\x02\0\0\x0042")).await;
    let name = ["Outrigger-Session: 0000000000000005", "Outrigger-Sequence: 9"];
    let reply = served.ask("POST /v1/kv", &name, r#"{"op":"incr","key":"k","by":2}"#).await;
    assert_eq!((reply.status, reply.header("outrigger-index")), (200, Some("5")), "{reply:?}");
    assert_eq!(reply.json(), json!({ "index": 5, "value": 42 }));
    let body = b"\x01\x0a\0\0\x0d\0\0\0\x01\x03\x01\0k\x02\0\0\0\0\0\0\0";
    let submitted = served.commands.lock().unwrap().remove(0);
    assert_eq!((submitted.session, submitted.sequence), (5, 9));
    assert_eq!(submitted.body, body[..]);

    let several = r#"[{"op":"append","key":"k","value":"x"},{"op":"delete","key":"k"}]"#;
    let served = serve(answer(b"\x02\x01\0\0\x007\x01\0\0\x001")).await;
    let reply = served.ask("POST /v1/kv", &[], several).await;
    assert_eq!(reply.json(), json!([{ "index": 5, "bytes": 7 }, { "index": 5, "removed": true }]));

    let reply = serve(answer(b"\0\x01\x01\xff")).await.ask("POST /v1/kv", &[], several).await;
    assert_eq!(reply.problem(), "412 precondition-failed refused");
    let document = reply.json();
    assert_eq!((&document["operation"], &document["present_hex"]), (&json!(1), &json!("ff")));
    let reply = serve(answer(b"\x01\0why")).await.ask("POST /v1/kv", &[], several).await;
    assert_eq!(reply.problem(), "422 refused-by-machine refused");
    assert_eq!(reply.json()["detail"], "why");
}

#[tokio::test]
async fn list_returns_json_with_a_continuation_key() {
    let pairs = b"\x01\x01\0a\x07\0\0\0\0\0\0\0\x01\0\0\x001\x01\0\xff\x08\0\0\0\0\0\0\0\0\0\0\0";
    let served = serve(answer(pairs)).await;
    let reply = served.ask("GET /v1/kv?prefix=a%20&after=%FF&limit=2&timeout_ms=9", &[], "").await;
    let expected = json!({
        "pairs": [{ "key": "a", "value": "1", "index": 7 }, { "key_hex": "ff", "value": "", "index": 8 }],
        "more": true, "after_hex": "ff", "read_index": 6
    });
    assert_eq!((reply.status, reply.json()), (200, expected));
    assert_eq!(served.queries.lock().unwrap()[0], &b"\x01\x07\x02\0a \0\x02\0\0\0\xff"[..]);
}

#[tokio::test]
async fn reads_can_wait_for_a_change() {
    // The committed index is 9, and the channel is closed: no read waits longer.
    let served = serve(answer(b"\x00")).await;
    for line in ["POST /v1/query", "GET /v1/kv/k", "GET /v1/kv"] {
        let reply = served.ask(&format!("{line}?after_index=9&timeout_ms=500"), &[], "").await;
        assert_eq!(reply.header("outrigger-index"), Some("6"), "{line}: {reply:?}");
    }
    assert_eq!(served.queries.lock().unwrap().len(), 3);
    for line in ["POST /v1/submit", "PUT /v1/kv/k", "POST /v1/kv"] {
        assert_eq!(served.ask(&format!("{line}?after_index=9"), &[], "").await.status, 400);
    }
}

#[tokio::test]
async fn read_with_a_false_if_match_answers_412() {
    let served = serve(answer(b"\x01\x03\0\0\0\0\0\0\0v")).await;
    for (tags, status) in [("\"2\"", 412), ("W/\"3\"", 412), ("\"2\", \"3\"", 200), ("*", 200)] {
        let reply = served.ask("GET /v1/kv/k", &[&format!("If-Match: {tags}")], "").await;
        assert_eq!(reply.status, status, "{tags}");
    }
}

#[tokio::test]
async fn numbers_that_javascript_rounds_are_also_text() {
    let served = serve(answer(b"\x02\x10\0\0\x009007199254740993")).await;
    let incr = r#"{"op":"incr","key":"k","by":"9007199254740993"}"#;
    let number = (1_u64 << 53) + 1;
    let expected = json!({ "index": 5, "value": number, "value_text": "9007199254740993" });
    assert_eq!(served.ask("POST /v1/kv", &[], incr).await.json(), expected);
    assert!(served.commands.lock().unwrap()[0].body.ends_with(&number.to_le_bytes()));
}

#[tokio::test]
async fn json_from_a_windows_editor_is_accepted() {
    let served = serve(answer(b"\x02\x02\0\0\x0042")).await;
    for (line, json) in
        [("POST /v1/kv", r#"{"op":"incr","key":"k"}"#), ("POST /request", r#"{"entry":"x"}"#)]
    {
        assert_eq!(served.ask(line, &[], &format!("\u{feff}\r\n{json}\r\n\r\n")).await.status, 200);
    }
}
