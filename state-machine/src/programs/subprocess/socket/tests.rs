//! The example counter, in a thread, takes the place of a program with a supervisor of its own.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::thread;

use bytes::Bytes;
use protocol::machine::{CommandResult, LogId};
use tempfile::TempDir;

use super::super::counter;
use super::*;
use crate::machine::Machine;
use crate::machine::attachment::Attachment;
use crate::programs::own_state::Program;
use crate::programs::subprocess::Conversation;
use crate::test_support::{done, entries};

const LIMIT: Duration = Duration::from_secs(20);
const OWNER: Attachment = Attachment { cluster: 1, node: 2, boot: 3 };

fn launcher(program: &[&str], limit: Duration) -> (SocketLauncher, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let command = program.iter().map(Into::into).collect();
    let program = CommandLine { command, lock: directory.path().join("program.lock") };
    let program = Some(program).filter(|program| !program.command.is_empty());
    (SocketLauncher::listen(directory.path(), program, limit).unwrap(), directory)
}

/// A program that has connected, and its state machine.
fn connected() -> (Program<SocketLauncher>, TempDir) {
    let (launcher, directory) = launcher(&[], LIMIT);
    let socket = UnixStream::connect(&launcher.path).unwrap();
    thread::spawn(|| counter::run(socket).unwrap());
    let mut program = Program::new(launcher, directory.path(), LIMIT).unwrap();
    program.start(&OWNER).unwrap();
    (program, directory)
}

/// Starts a program that sends these bytes and closes the connection. Returns why it failed.
fn error_of(answer: &[u8]) -> String {
    let (launcher, directory) = launcher(&[], LIMIT);
    let mut socket = UnixStream::connect(&launcher.path).unwrap();
    let answer = answer.to_vec();
    let peer = thread::spawn(move || {
        // Wait for `hello`.
        socket.read_exact(&mut [0; 8]).unwrap();
        socket.write_all(&answer).unwrap();
    });
    let mut program = Program::new(launcher, directory.path(), LIMIT).unwrap();
    let error = program.start(&OWNER).unwrap_err().to_string();
    peer.join().unwrap();
    error
}

#[test]
fn program_with_its_own_supervisor_applies_entries() {
    let (mut program, _directory) = connected();
    let results = program.apply(&entries(1, &["-", "2", "x", "-", "3"])).unwrap();
    let refused = CommandResult::Refused(Bytes::from_static(b"not a number"));
    let skipped = CommandResult::Skipped;
    assert_eq!(results, [skipped.clone(), done("2"), refused, skipped, done("5")]);
    assert_eq!(program.query(&Bytes::new()).unwrap(), done("5"));

    let mut state = Vec::new();
    program.snapshot().unwrap().read_to_end(&mut state).unwrap();
    let (mut copy, _directory) = connected();
    copy.begin_restore().unwrap();
    copy.write_restore(&state).unwrap();
    copy.finish_restore(LogId { term: 1, index: 5 }).unwrap();
    assert_eq!(copy.query(&Bytes::new()).unwrap(), done("5"));
}

#[test]
fn second_program_is_refused() {
    let (mut program, directory) = connected();
    let mut second = UnixStream::connect(directory.path().join("program.sock")).unwrap();
    Machine::check(&mut program).unwrap();
    assert_eq!(second.read(&mut [0]).unwrap(), 0, "the connection is closed");
    assert_eq!(program.query(&Bytes::new()).unwrap(), done("0"));
}

#[test]
fn program_that_connects_again_is_used_again() {
    // A drop is not enough: a process that another test is starting can hold a copy of the socket.
    let close = |connection: &UnixStream| connection.shutdown(Shutdown::Both).unwrap();
    let (mut launcher, _directory) = launcher(&[], LIMIT);
    close(&UnixStream::connect(&launcher.path).unwrap());
    let first = UnixStream::connect(&launcher.path).unwrap();
    let mut process = launcher.launch().unwrap();
    process.check().unwrap();
    close(&first);
    assert_eq!(process.check().unwrap_err().to_string(), "the program closed its connection");
    let _second = UnixStream::connect(&launcher.path).unwrap();
    launcher.launch().unwrap().check().unwrap();
}

#[test]
fn invalid_answers_are_reported() {
    let cases: [(&[u8], &str); 3] = [
        (b"", "the program closed its connection"),
        (b"\x08\0\0\0\0\0\0\0{\"id\"", "the program closed its connection"),
        (b"HTTP/1.1 400 Bad Request\r\n", "are the lengths little-endian?"),
    ];
    for (answer, expected) in cases {
        let error = error_of(answer);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn program_that_does_not_connect_is_reported() {
    let error_of = |script: &str, limit| {
        let (mut launcher, _directory) = launcher(&["sh", "-c", script], limit);
        launcher.launch().unwrap_err().to_string()
    };
    let error = error_of("echo \"Error: no $OUTRIGGER_MACHINE_SOCKET\" >&2; exit 3", LIMIT);
    assert!(error.contains("ended (exit status: 3): Error: no /"), "{error}");
    let error = error_of("exec tail -f /dev/null", Duration::from_millis(50));
    assert!(error.starts_with("no program connected to /"), "{error}");
}
