//! The files in `golden/`: every message in both encodings, for authors of programs.
//!
//! `OUTRIGGER_WRITE_GOLDEN=1 cargo test -p state-machine golden` writes them again.

use std::fs;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread;

use bytes::Bytes;
use protocol::machine::entries::{Entry, EntryHeader, EntryKind};
use protocol::machine::{CommandResult, LogId};

use super::counter;
use super::frame::{head, read_answer};
use super::message::{Answer, ApplyRequest, Encoding, Message, PROTOCOL, Request};

/// Requests, in order, with the answers of a counter: a line, and the header and body of a frame.
const ANSWERS: [(&str, &str, &str, &[u8]); 9] = [
    ("hello", r#"{"id":1,"name":"counter"}"#, r#"{"id":1,"name":"counter"}"#, b""),
    (
        "apply",
        r#"{"id":2,"results":["5",{"refused":"not a number"},"3"]}"#,
        r#"{"id":2}"#,
        b"\x01\0\0\0\x005\x0c\0\0\0\x01not a number\x01\0\0\0\x003",
    ),
    ("query", r#"{"id":3,"result":"3"}"#, r#"{"id":3}"#, b"\x01\0\0\0\x003"),
    ("snapshot", r#"{"id":4,"state":3}"#, r#"{"id":4,"state":true}"#, b"3"),
    ("restore", r#"{"id":5}"#, r#"{"id":5}"#, b""),
    ("sync", r#"{"id":6}"#, r#"{"id":6}"#, b""),
    ("validate", r#"{"id":7}"#, r#"{"id":7}"#, b""),
    ("notice-leader", r#"{"id":8}"#, r#"{"id":8}"#, b""),
    ("notice-members", r#"{"id":9}"#, r#"{"id":9}"#, b""),
];

fn requests(encoding: Encoding) -> Vec<Vec<u8>> {
    let node = |id: u64| format!("{id:016x}");
    let (empty, state, command) = (Bytes::new(), Bytes::from("40"), Bytes::from("2"));
    let applied = LogId { term: 2, index: 20 }.into();
    let others = [
        Request::Query { query: &empty, time_ms: None },
        Request::Snapshot { file: "/data/machine/snapshot-4.tmp" },
        Request::Restore { state: Some(&state), file: None, applied },
        Request::Sync,
        Request::Validate { command: &command },
        Request::Leader { leader: Some(node(0xa1)), is_leader: true, term: 2 },
        Request::Membership { voters: vec![node(0xa1), node(0xb2)], learners: vec![node(0xc3)] },
    ];
    let hello = Request::Hello {
        protocol: PROTOCOL,
        cluster: format!("{:032x}", 0x00c0_ffee),
        node: node(0xa1),
        dir: "/data/machine/program",
        edition: crate::tables::EDITION,
    };
    let others = (3..).zip(&others).map(|(id, request)| request.encode(encoding, id));
    let messages = [hello.encode(encoding, 1), apply(encoding)].into_iter().chain(others);
    messages.map(|Message { head, body }| [&head, &*body].concat()).collect()
}

/// A batch that includes an entry without a command, and a command that is not text.
fn apply(encoding: Encoding) -> Message {
    let mut request = ApplyRequest::new(encoding, 2, 7, 1 << 20);
    let commands: [(EntryKind, &[u8], u64); 4] = [
        (EntryKind::Command, b"5", 0),
        (EntryKind::Skip, b"", 0),
        (EntryKind::Command, b"\xff", 0xd4),
        (EntryKind::Command, b"-2", 0xd4),
    ];
    for (index, (kind, command, session)) in (7..).zip(commands) {
        let sequence = if session == 0 { 0 } else { index };
        let header = EntryHeader { kind, term: 2, time_ms: 1_735_689_600_000, session, sequence };
        assert!(request.push(index, &Entry { header, command: Bytes::from_static(command) }, None));
    }
    request.finish(LogId { term: 2, index: 10 })
}

fn golden(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("golden").join(path)
}

/// Compares a file, or writes it.
fn check(path: &str, content: &[u8]) {
    if std::env::var_os("OUTRIGGER_WRITE_GOLDEN").is_some() {
        fs::write(golden(path), content).unwrap();
    }
    assert!(fs::read(golden(path)).unwrap() == content, "{path} differs: {content:?}");
}

#[test]
fn golden_files_match_the_messages() {
    let (lines, frames) = (requests(Encoding::Lines), requests(Encoding::Frames));
    for ((line, frame), (name, answer, header, body)) in lines.iter().zip(&frames).zip(ANSWERS) {
        check(&format!("lines/{name}.request.json"), line);
        check(&format!("frames/{name}.request.bin"), frame);
        check(&format!("lines/{name}.answer.json"), format!("{answer}\n").as_bytes());
        let answer = [&head(header.as_bytes(), body.len()), body].concat();
        check(&format!("frames/{name}.answer.bin"), &answer);
    }
}

#[test]
fn golden_answers_mean_the_same_in_both_encodings() {
    let done = |text: &'static str| CommandResult::Done(text.into());
    let refused = CommandResult::Refused("not a number".into());
    for (id, (name, ..)) in (1..).zip(ANSWERS) {
        let line = fs::read(golden(&format!("lines/{name}.answer.json"))).unwrap();
        let frame = fs::read(golden(&format!("frames/{name}.answer.bin"))).unwrap();
        let frame = read_answer(&mut &*frame).unwrap().unwrap();
        for answer in [Answer::parse(&line).unwrap(), frame] {
            assert_eq!(answer.id, Some(id));
            match name {
                "apply" => {
                    let results = [done("5"), refused.clone(), done("3")];
                    assert_eq!(answer.into_results().unwrap(), results);
                }
                "query" => assert_eq!(answer.into_results().unwrap(), [done("3")]),
                "snapshot" => assert_eq!(answer.into_state().unwrap(), "3"),
                _ => assert!(answer.into_results().unwrap().is_empty()),
            }
        }
    }
}

#[test]
fn example_answers_as_the_golden_files() {
    let (mut ours, theirs) = UnixStream::pair().unwrap();
    let program = thread::spawn(|| counter::run(theirs));
    ours.write_all(&requests(Encoding::Frames).concat()).unwrap();
    ours.shutdown(Shutdown::Write).unwrap();
    let (mut answers, mut expected) = (Vec::new(), Vec::new());
    ours.read_to_end(&mut answers).unwrap();
    for (name, ..) in ANSWERS {
        expected.extend(fs::read(golden(&format!("frames/{name}.answer.bin"))).unwrap());
    }
    assert_eq!(answers, expected);
    program.join().unwrap().unwrap();
}
