//! Commands and reads: what reaches the stage, and the answers to errors.

use futures_util::future::join_all;

use super::*;

const WRITES: [&str; 3] = ["POST /v1/submit", "PUT /v1/kv/k", "DELETE /v1/kv/k"];

/// Checks each case with each line. All run at once, because some errors come only at the request's timeout.
async fn side_by_side<C: Clone>(
    cases: impl IntoIterator<Item = C>,
    lines: &[&str],
    check: impl AsyncFn(C, &str),
) {
    let check = &check;
    let with_lines = |case: C| lines.iter().map(move |line| check(case.clone(), line));
    join_all(cases.into_iter().flat_map(with_lines)).await;
}

#[tokio::test]
async fn commands_and_queries_are_passed_unchanged() {
    let served = serve(Script::default()).await;
    let reply = served.ask("POST /v1/submit", &[], "PUT k v").await;
    assert_eq!((reply.status, reply.body.as_slice()), (200, &b"\xffraw\n"[..]));
    assert_eq!(reply.header("outrigger-index"), Some("5"));
    assert_eq!(reply.header("content-type"), Some("application/octet-stream"));
    let reply = served.ask("POST /v1/query?timeout_ms=5", &[], "GET k").await;
    assert_eq!((reply.status, reply.header("outrigger-index")), (200, Some("6")));
    let chunked = "POST /v1/submit HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nDEL\r\n2\r\n k\r\n0\r\n\r\n";
    assert_eq!(served.send(chunked).await.status, 200);

    let commands = served.commands.lock().unwrap();
    let bodies: Vec<&[u8]> = commands.iter().map(|command| &command.body[..]).collect();
    assert_eq!(bodies, [&b"PUT k v"[..], b"DEL k"]);
    assert_eq!(*served.queries.lock().unwrap(), ["GET k"]);
}

#[tokio::test]
async fn session_headers_reach_the_command() {
    let served = serve(Script::default()).await;
    let reply = served.ask("POST /v1/sessions", &[], "").await;
    let session = reply.header("outrigger-session").unwrap().to_owned();
    assert_eq!((reply.status, session.len()), (201, 16));
    assert_eq!(reply.json(), json!({"session": session, "ttl_ms": 3_600_000}));
    let reply = served.ask("POST /v1/sessions?ttl_ms=90000", &[], "").await;
    assert_eq!(reply.json()["ttl_ms"], 90_000);
    assert_ne!(reply.json()["session"], session, "ids are random");
    for line in ["PUT /v1/sessions/0000000000000005", "DELETE /v1/sessions/0000000000000005"] {
        assert_eq!(served.ask(line, &[], "").await.status, 204, "{line}");
    }
    let name = ["Outrigger-Session: 0000000000000005", "Outrigger-Sequence: 9"];
    served.ask("POST /v1/submit", &name, "x").await;
    let acked = [name[0], name[1], "Outrigger-Acked-Below: 8"];
    served.ask("PUT /v1/kv/k", &acked, "x").await;
    let commands = served.commands.lock().unwrap();
    let names: Vec<_> = commands[2..]
        .iter()
        .map(|command| (command.kind, command.session, command.sequence, command.acked_below))
        .collect();
    assert_eq!(
        names,
        [
            (Kind::RenewSession, 5, 0, 0),
            (Kind::CloseSession, 5, 0, 0),
            (Kind::Apply, 5, 9, 1),
            (Kind::Apply, 5, 9, 8)
        ]
    );
    let bodies: Vec<&[u8]> = commands[..2].iter().map(|opening| &opening.body[..]).collect();
    assert_eq!(bodies, [3_600_000u64.to_be_bytes(), 90_000u64.to_be_bytes()]);
}

#[tokio::test]
async fn command_errors_map_to_http_problems() {
    let refused = Outcome::Refused(Bytes::from_static(b"not a number"));
    let reason = "why".to_owned();
    let expired = SubmitError::SessionExpired { session: 5 };
    let acknowledged = SubmitError::AlreadyAcknowledged { sequence: 9 };
    let [committed, stuck] = [false, true].map(|is_stuck| SubmitError::CommittedNotApplied {
        index: 5,
        reason: reason.clone(),
        is_stuck,
    });
    let cases = [
        (Ok((Index(5), refused)), "422 refused-by-machine refused"),
        (Err(SubmitError::Busy.into()), "503 busy refused"),
        (Err(StageError::NotLeader { leader: None }), "503 no-leader refused"),
        (Err(expired.clone().into()), "410 session-expired unknown"),
        (Err(SubmitError::TooLarge { bytes: 2, limit: 1 }.into()), "413 too-large refused"),
        (Err(SubmitError::OutsideWindow { sequence: 9 }.into()), "409 outside-window refused"),
        (Err(acknowledged.into()), "409 already-acknowledged unknown"),
        (Err(committed.into()), "504 committed-not-applied committed"),
        (Err(stuck.into()), "424 machine-fails unknown"),
        (Err(SubmitError::Unknown { reason }.into()), "504 unknown unknown"),
    ];
    side_by_side(cases, &WRITES, async |(submit, problem), line| {
        let served = serve(Script { submit, ..Script::default() }).await;
        let reply = served.ask(line, &[], "x").await;
        assert_eq!(reply.problem(), problem, "{line}");
        let is_committed = [422, 424].contains(&reply.status) || problem.ends_with("committed");
        assert_eq!(reply.header("outrigger-index"), is_committed.then_some("5"), "{line}");
        assert_eq!(reply.header("retry-after"), (reply.status == 503).then_some("1"), "{line}");
    })
    .await;
    let expired = Script { submit: Err(expired.into()), ..Script::default() };
    let reply = serve(expired).await.ask("PUT /v1/sessions/0000000000000005", &[], "").await;
    assert_eq!(reply.problem(), "410 session-expired unknown");
}

/// The lost result may have been a refusal. A plain write of a key has no result to lose.
#[tokio::test]
async fn command_without_its_result_is_no_success() {
    let served = serve(forgotten()).await;
    for line in ["POST /v1/submit", "POST /request"] {
        let reply = served.ask(line, &[], r#"{"entry": "x"}"#).await;
        assert_eq!(reply.problem(), "409 result-not-kept committed", "{line}");
    }

    let reply = served.ask("PUT /v1/kv/k", &[], "x").await;
    assert_eq!((reply.status, reply.header("outrigger-result")), (204, Some("not-kept")));
}

/// Found by repeating an applied command: the answer was 503 with the outcome `refused`.
#[tokio::test]
async fn failed_retry_has_outcome_unknown() {
    let name = ["Outrigger-Session: 0000000000000005", "Outrigger-Sequence: 9"];
    let refused = Outcome::Refused(Bytes::from_static(b"not a number"));
    let cases = [
        (Err(SubmitError::Busy.into()), "unknown"),
        (Err(StageError::NotLeader { leader: None }), "unknown"),
        (Err(SubmitError::OutsideWindow { sequence: 9 }.into()), "refused"),
        (Ok((Index(5), refused)), "refused"),
    ];
    side_by_side(cases, &WRITES, async |(submit, outcome), line| {
        let served = serve(Script { submit, ..Script::default() }).await;
        let problem = served.ask(line, &name, "x").await.problem();
        assert!(problem.ends_with(outcome), "{line}: {problem}");
    })
    .await;
}

#[tokio::test]
async fn read_errors_map_to_http_problems() {
    let outcome = Outcome::Refused(Bytes::from_static(b"no such table"));
    let unavailable = QueryError::Unavailable { reason: "why".to_owned() };
    let cases = [
        (Ok(Answer { read_index: 6, outcome }), "422 refused-by-machine refused"),
        (Err(QueryError::Busy.into()), "503 busy refused"),
        (Err(QueryError::TooLarge { bytes: 2, limit: 1 }.into()), "413 too-large refused"),
        (Err(StageError::NotLeader { leader: None }), "503 no-leader refused"),
        (Err(unavailable.into()), "504 unavailable refused"),
    ];
    side_by_side(cases, &["POST /v1/query", "GET /v1/kv/k"], async |(query, problem), line| {
        let served = serve(Script { query, ..Script::default() }).await;
        assert_eq!(served.ask(line, &[], "").await.problem(), problem, "{line}");
    })
    .await;
}

#[tokio::test]
async fn request_without_forwarding_gets_the_leader_address() {
    let leader = Some(LEADER);
    let script = Script {
        submit: Err(StageError::NotLeader { leader }),
        query: Err(StageError::NotLeader { leader }),
        ..Script::default()
    };
    let served = serve(script).await;
    for line in ["POST /v1/submit", "POST /v1/query", "PUT /v1/kv/k", "GET /v1/kv/k"] {
        let reply = served.ask(line, &["Outrigger-Forward: no"], "").await;
        assert_eq!(reply.problem(), "421 not-the-leader refused");
        assert_eq!(reply.header("outrigger-leader"), Some("http://other:6003"), "{line}");
    }
}

#[tokio::test]
async fn answer_without_a_majority_names_the_missing_nodes() {
    let script = Script {
        submit: Err(StageError::NotLeader { leader: None }),
        query: Err(StageError::NotLeader { leader: None }),
        condition: Condition { failure: Some("missing: b, c".to_owned()), ..Condition::default() },
        ..Script::default()
    };
    let served = serve(script).await;
    for line in ["POST /v1/submit", "POST /v1/sessions", "GET /v1/kv/k"] {
        let problem = served.ask(line, &[], "").await.json();
        let detail = problem["detail"].as_str().unwrap();
        assert!(detail.starts_with("missing: b, c. If this lasts, start"), "{detail}");
    }
}
