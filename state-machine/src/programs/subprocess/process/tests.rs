//! Shell scripts take the place of programs.

use bytes::Bytes;

use super::super::message::{Encoding, Request};
use super::*;

const LIMIT: Duration = Duration::from_secs(20);
/// Answers each request with its id.
const ANSWER: &str = r#"while read -r line; do id=${line#*:}; echo "{\"id\":${id%%,*}}"; done"#;

fn start(script: &str) -> Process {
    let child = ChildProcess::start(&["sh", "-c", script].map(Into::into), None, None);
    Process::start(child.unwrap()).unwrap()
}

fn request(id: u64) -> Message {
    Request::Sync.encode(Encoding::Lines, id)
}

fn ask(process: &mut Process, id: u64, limit: Duration) -> Result<Answer, ProgramError> {
    process.ask("test", id, &request(id), limit)
}

/// Returns why a program failed.
fn error_of(script: &str, limit: Duration) -> String {
    let mut process = start(script);
    let error = ask(&mut process, 1, limit).unwrap_err();
    process.kill();
    error.to_string()
}

#[test]
fn program_answers_and_may_print_other_text() {
    let mut process = start(&format!("echo starting; echo '[1]'; echo; {ANSWER}"));
    for id in 1..4 {
        assert_eq!(ask(&mut process, id, LIMIT).unwrap().id, Some(id));
    }
    process.check().unwrap();
}

#[test]
fn missing_program_is_named() {
    let error =
        ChildProcess::start(&["/no/such/program".into()], None, None).unwrap_err().to_string();
    assert!(error.starts_with("cannot start \"/no/such/program\": No such file"), "{error}");
}

#[test]
fn ended_program_is_reported_with_its_last_error() {
    let script = "read line; echo 'ValueError: no' >&2; echo 'see the manual' >&2; exit 3";
    assert_eq!(error_of(script, LIMIT), "the program ended (exit status: 3): ValueError: no");
    assert!(error_of("kill -9 $$", LIMIT).contains("signal: 9"));
}

#[test]
fn idle_program_that_ends_is_noticed() {
    let mut process = start("exit 4");
    assert!(process.child.as_ref().unwrap().has_ended(LIMIT));
    assert!(matches!(process.check(), Err(ProgramError::Ended { .. })));
}

#[test]
fn silent_and_stopped_programs_are_reported() {
    let short = Duration::from_millis(50);
    assert_eq!(error_of("cat >/dev/null", short), "no answer to test within 0 s");
    assert_eq!(error_of("kill -STOP $$", LIMIT), "the program was stopped by a signal");
}

/// An interpreter closes its files before it prints the error, and may need seconds in between.
#[test]
fn program_that_ends_slowly_is_reported_with_its_error() {
    let error = error_of("exec >&-; sleep 1.2; echo 'a bug' >&2; exit 1", LIMIT);
    assert_eq!(error, "the program ended (exit status: 1): a bug");
}

#[test]
fn closed_output_is_reported() {
    assert_eq!(
        error_of("exec >&-; cat >/dev/null", LIMIT),
        "the program closed its standard output"
    );
}

#[test]
fn invalid_answers_are_shown() {
    let cases = [
        (r#"echo '{"id":7}'"#, "has id 7 instead of 1"),
        (r#"echo '{"id":1,"results":5}'"#, r#"the line was: {"id":1,"results":5}"#),
        ("head -c 17000000 /dev/zero | tr '\\0' x; echo", "longer than 16777216 bytes"),
    ];
    for (script, expected) in cases {
        let reason = error_of(&format!("{script}; cat >/dev/null"), LIMIT);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn program_that_does_not_read_cannot_block_a_request() {
    let mut process = start("kill -STOP $$");
    let long = Message { head: vec![b' '; 1 << 20], body: Bytes::new() };
    let error = process.ask("test", 1, &long, LIMIT).unwrap_err();
    process.kill();
    assert!(matches!(error, ProgramError::Stopped), "{error}");
}

#[test]
fn late_answer_reaches_its_reader() {
    let script = r#"read a; read b; echo '{"id":2}'; echo '{"id":1}'; cat >/dev/null"#;
    let mut process = start(script);
    let late = process.ask_late("test", 1, &request(1), LIMIT).unwrap();
    ask(&mut process, 2, LIMIT).unwrap();
    assert_eq!(late.recv_timeout(LIMIT).unwrap().id, Some(1));

    let abandoned = process.ask_late("test", 3, &request(3), LIMIT).unwrap();
    process.kill();
    assert_eq!(abandoned.recv_timeout(LIMIT).unwrap().error.unwrap().0, "the program ended");
}

#[test]
fn children_of_the_program_are_killed() {
    // The second shell keeps standard output open.
    let mut process = start("(cat <&3 >/dev/null) 3<&0 & exit 0");
    assert!(process.child.as_ref().unwrap().has_ended(LIMIT));
    let ended = process.why_closed("standard output").to_string();
    assert!(ended.contains("exit status: 0"), "{ended}");
    assert!(process.answers.recv_timeout(LIMIT).is_err(), "the output is closed");
}

/// Works for twice [`SHORT`], in processes of its own.
const WORK: &str = "for i in $(seq 20); do head -c 99999 /dev/zero >/dev/null; sleep 0.2; done";
const SHORT: Duration = Duration::from_secs(2);

/// Consul could not restore a large snapshot within its fixed time (issue 3326).
#[test]
fn restore_may_take_longer_than_its_limit_while_it_makes_progress() {
    let mut process = start(&format!("{WORK}; {ANSWER}"));
    process.ask("restore", 1, &request(1), SHORT).unwrap();
}

#[test]
fn requests_wait_for_a_snapshot_that_makes_progress() {
    let mut process = start(&format!("{WORK}; {ANSWER}"));
    let late = process.ask_late("snapshot", 1, &request(1), SHORT).unwrap();
    ask(&mut process, 2, SHORT).unwrap();
    assert_eq!(late.recv_timeout(LIMIT).unwrap().id, Some(1));
}

#[test]
fn program_that_waits_or_spins_makes_no_progress() {
    let limit = Duration::from_millis(300);
    for script in ["cat >/dev/null", "while :; do :; done"] {
        let mut process = start(script);
        let late = process.ask_late("snapshot", 1, &request(1), limit).unwrap();
        let error = process.ask("restore", 2, &request(2), limit).unwrap_err();
        process.kill();
        assert!(error.to_string().starts_with("no answer to restore"), "{error}");
        let error = late.recv_timeout(LIMIT).unwrap().error.unwrap().0;
        assert!(error.starts_with("no answer to snapshot"), "{error}");
    }
}

#[test]
fn answer_to_an_abandoned_snapshot_is_ignored() {
    let mut process = start(r#"read a; read b; echo '{"id":1}'; echo '{"id":2}'; cat >/dev/null"#);
    let late = process.ask_late("snapshot", 1, &request(1), Duration::ZERO).unwrap();
    assert!(late.recv_timeout(LIMIT).unwrap().error.is_some());
    ask(&mut process, 2, LIMIT).unwrap();
}

#[test]
fn answer_may_have_a_byte_order_mark_and_crlf() {
    let mut process = start(r#"read a; printf '\357\273\277{"id":1}\r\n'"#);
    assert_eq!(ask(&mut process, 1, LIMIT).unwrap().id, Some(1));
}

#[test]
fn time_for_hello_begins_when_the_program_reads_it() {
    let mut process = start(&format!("sleep 3; {ANSWER}"));
    assert_eq!(process.ask("hello", 1, &request(1), SHORT).unwrap().id, Some(1));
    let mut deaf = start("exec sleep 600");
    let error = deaf.ask("hello", 1, &request(1), Duration::from_millis(20)).unwrap_err();
    deaf.kill();
    assert!(error.to_string().contains("--answer-timeout-ms"), "{error}");
}

#[test]
fn message_of_a_rust_panic_is_reported() {
    let script = r"read a; printf 'thread panicked at a.rs:1:2:\nno seat\nnote: x\n' >&2; exit 101";
    assert!(error_of(script, LIMIT).ends_with("panicked at a.rs:1:2: no seat"));
}
