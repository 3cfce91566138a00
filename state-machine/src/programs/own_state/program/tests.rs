//! A scripted program in memory takes the place of the child process.

use std::fs;
use std::io::Read;
use std::sync::{Arc, Mutex, mpsc};

use protocol::machine::{AttachError, Discard, failure};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::machine::Event;
use crate::programs::subprocess::message::{Answer, Message};
use crate::programs::subprocess::running::Conversation;
use crate::test_support::{attach, attached, batch, done, entries};

const OWNER: Attachment = Attachment { cluster: 1, node: 2, boot: 3 };

/// Behaviour of the scripted program, and the commands that it got. Shared with the test.
#[derive(Default)]
struct Script {
    /// Answer to `hello`.
    hello: Value,
    /// The program breaks at this command.
    poison: Option<&'static str>,
    /// The state of a durable program survives a restart.
    durable: Option<(i64, Value)>,
    /// Answers `snapshot` with a file.
    uses_file: bool,
    /// Commands of each `apply` line.
    lines: Vec<Vec<String>>,
    /// Time for each command `0`.
    slow: Duration,
    /// Time passes only here.
    elapsed: Duration,
}

#[derive(Clone)]
struct Launch {
    script: Arc<Mutex<Script>>,
    begin: Instant,
}

/// Adds numbers. Refuses everything else.
struct Adder {
    script: Arc<Mutex<Script>>,
    sum: i64,
}

impl Launcher for Launch {
    type Running = Adder;

    fn launch(&mut self) -> Result<Adder, ProgramError> {
        let sum = self.script.lock().unwrap().durable.as_ref().map_or(0, |(sum, _)| *sum);
        Ok(Adder { script: Arc::clone(&self.script), sum })
    }

    fn now(&self) -> Instant {
        self.begin + self.script.lock().unwrap().elapsed
    }
}

impl Adder {
    fn answer(&mut self, request: &Value) -> Result<Value, ProgramError> {
        let mut script = self.script.lock().unwrap();
        Ok(match request["op"].as_str().unwrap() {
            "hello" => script.hello.clone(),
            "apply" => {
                let entries = request["entries"].as_array().unwrap();
                let text = |entry: &Value| entry["command"].as_str().unwrap_or("bytes").to_owned();
                let commands: Vec<String> = entries.iter().map(text).collect();
                script.lines.push(commands.clone());
                let mut results = Vec::new();
                for (entry, command) in entries.iter().zip(commands) {
                    if entry["event"]["error"].is_string() {
                        return Ok(json!({"error": "KeyError", "entry": entry["index"]}));
                    }
                    if entry["event"].is_object() {
                        script.elapsed = script.elapsed.saturating_add(script.slow);
                        continue;
                    }
                    if script.poison == Some(&command) {
                        return Err(ProgramError::Closed("output"));
                    }
                    if command == "0" {
                        script.elapsed = script.elapsed.saturating_add(script.slow);
                    }
                    results.push(match command.parse::<i64>() {
                        Ok(number) => {
                            self.sum += number;
                            json!(self.sum)
                        }
                        Err(_) => json!({"refused": "not a number"}),
                    });
                }
                if let Some(durable) = &mut script.durable {
                    *durable = (self.sum, request["upto"].clone());
                    script.hello["applied"] = request["upto"].clone();
                }
                json!({ "results": results })
            }
            "query" => json!({ "result": self.sum.to_string() }),
            "snapshot" if script.uses_file => {
                fs::write(request["file"].as_str().unwrap(), self.sum.to_string()).unwrap();
                json!({"file": true})
            }
            "snapshot" => json!({ "state": self.sum }),
            "restore" => {
                let from_file = |path: &str| fs::read_to_string(path).unwrap().parse().unwrap();
                let state = request["state"].as_i64();
                self.sum = state.unwrap_or_else(|| from_file(request["file"].as_str().unwrap()));
                json!({})
            }
            "perform" => json!({ "result": "\0".repeat(1000) }),
            "validate" if request["command"] == "odd" => json!({"refused": "odd"}),
            _ => json!({}),
        })
    }
}

impl Conversation for Adder {
    fn ask(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        let deadline = self.script.lock().unwrap().elapsed + limit;
        let mut answer = self.answer(&serde_json::from_slice(&message.head).unwrap())?;
        if self.script.lock().unwrap().elapsed > deadline {
            return Err(ProgramError::Silent { op, limit });
        }
        answer["id"] = json!(id);
        Ok(Answer::parse(answer.to_string().as_bytes()).unwrap())
    }

    fn ask_late(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Receiver<Answer>, ProgramError> {
        let (send, answer) = mpsc::channel();
        send.send(self.ask(op, id, message, limit)?).unwrap();
        Ok(answer)
    }

    fn check(&mut self) -> Result<(), ProgramError> {
        Ok(())
    }

    fn kill(&mut self) {}
}

struct Fixture {
    program: Program<Launch>,
    script: Arc<Mutex<Script>>,
    directory: TempDir,
}

fn fixture(hello: Value) -> Fixture {
    let directory = tempfile::tempdir().unwrap();
    let script = Arc::new(Mutex::new(Script { hello, ..Script::default() }));
    let launch = Launch { script: Arc::clone(&script), begin: Instant::now() };
    let program = Program::new(launch, directory.path(), Duration::from_secs(1)).unwrap();
    Fixture { program, script, directory }
}

fn started(hello: Value) -> Fixture {
    let mut fixture = fixture(hello);
    fixture.program.start(&OWNER).unwrap();
    fixture
}

/// Applies the entries after the applied one, and recovers from an error, as the worker does.
fn apply(program: &mut Program<Launch>, commands: &[&str]) -> Result<Vec<CommandResult>, String> {
    program.apply(&entries(1, commands)).map_err(|error| {
        let reason = error.to_string();
        program.recover(error).unwrap();
        reason
    })
}

#[test]
fn each_entry_has_its_result() {
    let Fixture { mut program, script, .. } = started(json!({}));
    let results = apply(&mut program, &["-", "2", "x", "-", "3"]).unwrap();
    let refused = CommandResult::Refused(Bytes::from_static(b"not a number"));
    let skipped = CommandResult::Skipped;
    assert_eq!(results, [skipped.clone(), done("2"), refused, skipped, done("5")]);
    assert_eq!(program.applied(), LogId { term: 1, index: 5 });
    assert_eq!(program.query(&Bytes::new()).unwrap(), done("5"));
    assert_eq!(program.durable_index(), 0, "the state is in memory");
    apply(&mut program, &["-", "-"]).unwrap();
    assert_eq!(script.lock().unwrap().lines.len(), 1, "entries without a command are not sent");
}

#[test]
fn long_batches_are_sent_in_several_lines() {
    let Fixture { mut program, script, .. } = started(json!({"max_line_bytes": 1024}));
    let commands = vec!["1"; 100];
    assert_eq!(apply(&mut program, &commands).unwrap().last(), Some(&done("100")));
    let lines = &script.lock().unwrap().lines;
    assert!(lines.len() > 2 && lines.concat().len() == 100, "{lines:?}");
}

#[test]
fn entry_that_breaks_the_program_is_named() {
    let Fixture { mut program, script, .. } = started(json!({}));
    let commands = ["1", "2", "bad", "4"];
    script.lock().unwrap().poison = Some("bad");
    for _ in 0..4 {
        script.lock().unwrap().elapsed += Duration::from_secs(1);
        program.start(&OWNER).unwrap();
        apply(&mut program, &commands).unwrap_err();
        assert!(!program.is_running() && program.applied() == LogId::default());
    }
    let lines = std::mem::take(&mut script.lock().unwrap().lines);
    assert_eq!(lines[0], commands);
    assert_eq!(lines[1..4], [["1"], ["2"], ["bad"]], "sent singly after the first failure");
    assert_eq!(program.poison(), Some(3));

    script.lock().unwrap().poison = None;
    script.lock().unwrap().elapsed += Duration::from_secs(5);
    assert!(program.start(&OWNER).unwrap_err().to_string().contains("(at entry 3)"));
    program.start(&OWNER).unwrap();
    assert_eq!(apply(&mut program, &commands).unwrap()[3], done("7"), "the program was fixed");
}

#[test]
fn durable_program_continues_after_its_position() {
    let position = json!({"index": 0, "term": 0});
    let Fixture { mut program, script, .. } = fixture(json!({ "applied": position }));
    script.lock().unwrap().durable = Some((0, position));
    program.start(&OWNER).unwrap();
    apply(&mut program, &["2", "-"]).unwrap();
    assert_eq!(program.durable_index(), 0);
    program.sync().unwrap();
    assert_eq!(program.durable_index(), 2);

    program.recover(ProgramError::Stopped.into()).unwrap();
    script.lock().unwrap().elapsed += Duration::from_secs(1);
    program.start(&OWNER).unwrap();
    assert_eq!((program.applied(), program.durable_index()), (LogId { term: 1, index: 2 }, 2));
    assert_eq!(apply(&mut program, &["3"]).unwrap(), [done("5")]);
}

#[test]
fn discarded_state_is_not_used_again() {
    for is_durable in [false, true] {
        let position = json!({"index": 0, "term": 0});
        let hello = if is_durable { json!({ "applied": position }) } else { json!({}) };
        let Fixture { program, script, .. } = fixture(hello);
        script.lock().unwrap().durable = is_durable.then_some((0, position));
        let mut host = attached(program);
        host.apply(Instant::now(), &batch(1, 1, &["1"]), ()).unwrap();

        host.discard(&Discard { boot: 1, reason: "it differs".to_owned() }).unwrap().unwrap();
        let error = host.attach(&attach(1)).unwrap().0.unwrap_err();
        let AttachError::NotRunning(failure::Failure { reason, .. }) = error else {
            panic!("{error}")
        };
        assert!(reason.starts_with("it differs"), "{reason}");
        script.lock().unwrap().elapsed += Duration::from_secs(1);
        let applied = host.attach(&attach(1)).unwrap().0.map(|info| info.applied_index);
        let refused = Err(AttachError::NoRecord { applied_index: 1 });
        assert_eq!(applied, if is_durable { refused } else { Ok(0) });
    }
}

fn snapshot(program: &Program<Launch>) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    program.snapshot().unwrap().read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[test]
fn snapshot_is_restored_from_json_or_a_file() {
    for uses_file in [false, true] {
        let Fixture { mut program, script, directory } = started(json!({}));
        script.lock().unwrap().uses_file = uses_file;
        apply(&mut program, &["40", "2"]).unwrap();
        let state = snapshot(&program).unwrap();
        assert_eq!(state, if uses_file { b"42F" } else { b"42S" });

        let Fixture { program: mut copy, directory: _directory, .. } = started(json!({}));
        copy.begin_restore().unwrap();
        state.chunks(1).for_each(|piece| copy.write_restore(piece).unwrap());
        copy.finish_restore(LogId { term: 1, index: 2 }).unwrap();
        assert_eq!(copy.query(&Bytes::new()).unwrap(), done("42"));
        assert_eq!(copy.applied(), LogId { term: 1, index: 2 });
        let left: Vec<_> = fs::read_dir(directory.path()).unwrap().map(Result::unwrap).collect();
        assert_eq!(left.len(), 1, "only the program's own directory stays: {left:?}");
    }
}

#[test]
fn invalid_snapshots_are_refused() {
    for state in [&b""[..], b"S", b"{S", b"42X"] {
        let Fixture { mut program, directory, .. } = started(json!({}));
        let files = || fs::read_dir(directory.path()).unwrap().count();
        let before = files();
        program.begin_restore().unwrap();
        program.write_restore(state).unwrap();
        let outcome = program.finish_restore(LogId { term: 1, index: 1 });
        assert!(matches!(outcome, Err(RestoreFailure::BadSnapshot(_))), "{state:?} {outcome:?}");
        program.abandon_restore();
        assert_eq!(files(), before, "the received file is deleted");
    }
}

#[test]
fn invalid_hello_is_reported() {
    let cases = [
        (json!({"protocol": 2}), "protocol version 2"),
        (json!({"max_line_bytes": 10}), "must be 1024 to 16777216"),
        (json!({"error": "no disk"}), "no disk"),
    ];
    for (hello, reason) in cases {
        let error = fixture(hello).program.start(&OWNER).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn commands_are_validated_if_they_may_not_fit_or_the_program_asks() {
    let plain = started(json!({"max_line_bytes": 1024})).program;
    assert_eq!(plain.validate_from_bytes(), 128);
    let verdict = |program: &Program<Launch>, command: &str| {
        program.validate(&Bytes::copy_from_slice(command.as_bytes())).unwrap()
    };
    assert_eq!(verdict(&plain, "odd"), ValidationResult::Accepted);
    let long = verdict(&plain, &"x".repeat(1000));
    let ValidationResult::Refused(reason) = long else { panic!("{long:?}") };
    assert!(reason.contains("1024 bytes"), "{reason}");

    let validating = started(json!({"can": ["validate"]})).program;
    assert_eq!(validating.validate_from_bytes(), 0);
    assert_eq!(verdict(&validating, "odd"), ValidationResult::Refused("odd".to_owned()));
}

#[test]
fn snapshot_is_wanted_after_five_seconds_of_commands() {
    let durable = json!({"applied": {"index": 0, "term": 0}});
    for (hello, is_wanted) in [(json!({}), true), (durable, false)] {
        let Fixture { mut program, script, directory: _directory } = started(hello);
        script.lock().unwrap().slow = Duration::from_secs(1);
        for _ in 0..5 {
            script.lock().unwrap().elapsed += Duration::from_hours(1);
            assert!(!program.wants_snapshot(), "idle time does not count");
            apply(&mut program, &["0"]).unwrap();
        }
        assert_eq!(program.wants_snapshot(), is_wanted);
        snapshot(&program).unwrap();
        assert!(!program.wants_snapshot());
    }
}

/// Each restart repeats the first slow batch, so that the program could fail at both in turn.
#[test]
fn program_gets_past_several_batches_that_take_too_long() {
    let Fixture { mut program, script, .. } = fixture(json!({}));
    script.lock().unwrap().slow = Duration::from_millis(900);
    let attempt = |_| {
        script.lock().unwrap().elapsed += Duration::from_secs(5);
        program.start(&OWNER).unwrap();
        assert_eq!(program.poison(), None);
        (0..3).all(|_| apply(&mut program, &["0"; 16]).is_ok())
    };
    assert!((0..3).any(attempt));
}

#[test]
fn only_a_program_that_asks_gets_events() {
    for (can, lines) in [("events", 1), ("notice", 0)] {
        let Fixture { mut program, script, .. } = started(json!({"can": [can], "wake_at_ms": 4.2}));
        assert_eq!(program.agenda().map(|it| it.wake_at_ms), (lines == 1).then_some(Some(5)));
        let results = program.apply(&[Entry::with_event(&Event::default(), 5)]).unwrap();
        assert_eq!(
            (results, script.lock().unwrap().lines.len()),
            (vec![CommandResult::Skipped], lines)
        );
        assert_eq!(program.agenda().and_then(|it| it.wake_at_ms), None);
    }
}

/// Found by review: the entry would have broken the program on all nodes.
#[test]
fn entry_at_which_timers_are_due_has_the_time_of_a_batch() {
    for (wake_at_ms, is_in_time) in [(5, true), (6, false)] {
        let Fixture { mut program, script, .. } =
            started(json!({"can": ["events"], "wake_at_ms": wake_at_ms}));
        script.lock().unwrap().slow = Duration::from_secs(5);
        assert_eq!(program.apply(&[Entry::with_event(&Event::default(), 5)]).is_ok(), is_in_time);
    }
}

/// Found by review: the leader would write it again, and skip it again, for ever.
#[test]
fn event_is_never_blamed_like_a_command() {
    let Fixture { mut program, .. } = started(json!({"can": ["events"]}));
    let event = Event::outcome("1-0", Err(String::new()));
    let reason = program.apply(&[Entry::with_event(&event, 5)]).unwrap_err().to_string();
    assert!(!program.instance.blames_command() && reason.contains("KeyError"), "{reason}");
}

/// Found by review.
#[test]
fn outcome_of_an_effect_fits_into_a_line_of_the_program() {
    let Fixture { program, .. } = started(json!({"max_line_bytes": 2048}));
    let effect = serde_json::from_str(r#"{"id":"1-0","name":"n","time_ms":0,"data":0}"#).unwrap();
    let (owner, finish) = (program.instance.owner().unwrap(), Box::new(drop));
    let job = crate::programs::subprocess::job::Job {
        effect,
        attempt: 1,
        owner,
        version: None,
        level: None,
        without_edition: false,
        stop: None,
        finish,
    };
    let Attempt::GivenUp(reason) = program.instance.attempt(&job).unwrap().attempt else {
        panic!("cut")
    };
    assert_eq!(reason, crate::server::host::RESULT_TOO_LONG);
    let bytes = Event::outcome(&"1".repeat(100), Err(reason)).encode().len();
    assert!(bytes < 2048 - ENVELOPE_BYTES, "{bytes}");
}
