//! The second stage, whose log brings commands and later their results.

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::level::FLOOR;
use protocol::machine::{Applied, Capabilities, CommandResult, Info, PROGRAM_TYPE};
use protocol::tables::execution::{Ran, Repeated, Run};
use tokio::sync::oneshot;

use super::{DigestCommits, MachineEvent, MachineTask, Read};
use crate::command::{Command, Kind, ResultPart, Tagged};
use crate::consensus::{Entry, Index, LogId, Payload, ReadId, Term};
use crate::pipeline::backlog::Backlog;
use crate::session::{CommandId, session_id};

fn attached(stage: DigestCommits) -> DigestCommits {
    attached_at(stage, LogId::default())
}

fn attached_at(mut stage: DigestCommits, applied: LogId) -> DigestCommits {
    let info = Info {
        name: PROGRAM_TYPE.to_owned(),
        applied_term: applied.term.0,
        applied_index: applied.index.0,
        can: Capabilities {
            level: Some(FLOOR),
            has_tables: true,
            ..Capabilities::of_type(PROGRAM_TYPE)
        },
        ..Info::default()
    };
    stage.on_link_events([MachineEvent::Attached { attachment: 1, info: Box::new(info) }]);
    stage.begin_feeding(applied);
    stage
}

fn command(kind: Kind, body: Bytes) -> Bytes {
    Command { kind, time_ms: 1, session: 0, sequence: 0, acked_below: 0, body }.encode()
}

fn next_task(stage: &mut DigestCommits) -> Option<MachineTask> {
    stage.next_link_call().map(|call| call.task)
}

/// Commits an entry, and plays the tables. Returns how many queries they have got.
fn commit(stage: &mut DigestCommits, payload: Bytes) -> usize {
    let id = LogId::new(Term(1), stage.wanted().0);
    stage.take(&Entry { id, payload: Payload::Command(payload) }, None);
    let mut queries = 0;
    loop {
        stage.flush();
        let event = match next_task(stage) {
            None => return queries,
            Some(MachineTask::Repeat(_)) => MachineEvent::Repeated(Repeated::default()),
            Some(MachineTask::Apply { .. }) => {
                let results = vec![CommandResult::Skipped];
                MachineEvent::Applied(Applied { results, ..Applied::default() })
            }
            Some(MachineTask::Read { .. }) => {
                queries += 1;
                continue;
            }
            Some(other) => panic!("{other:?}"),
        };
        stage.on_link_events([event]);
    }
}

/// Entries 3 and 4 are commands without a result.
fn with_two_commands() -> DigestCommits {
    let mut stage = attached(DigestCommits::new(Index(1), None));
    let begin =
        [command(Kind::Level, Command::level_body(FLOOR)), Tagged::ResultsBegin {}.encode()];
    for payload in begin.into_iter().chain(["a", "b"].map(|it| command(Kind::Apply, it.into()))) {
        commit(&mut stage, payload);
    }
    stage
}

fn commit_result(stage: &mut DigestCommits, index: u64) -> usize {
    let runs = vec![Run::new(index, CommandResult::Done("r".into()), Bytes::new())];
    let ran = Ran { last_index: index, runs, aborted_run: None, recorded_changes: None };
    commit(stage, ResultPart::payloads(stage.sessions.last_index(), ran).remove(0))
}

#[test]
fn copy_applies_everything_before_the_first_entry_that_lacks_a_result() {
    let mut stage = with_two_commands();
    assert_eq!(stage.applied(), Index(2));
    commit_result(&mut stage, 3);
    assert_eq!(stage.applied(), Index(3));
    commit_result(&mut stage, 4);
    assert_eq!(stage.applied(), Index(6));
}

#[test]
fn read_waits_for_the_result_of_each_command_up_to_its_index() {
    let (mut stage, (reply, _answer)) = (with_two_commands(), oneshot::channel());
    let read = Read::new("q".into(), u64::MAX, Backlog::default(), reply);
    stage.reads.add(ReadId(1), read, Some(Index(4)));
    assert_eq!([3, 4].map(|index| commit_result(&mut stage, index)), [0, 1]);
}

/// Found by a test of real processes: the client of a command that had hung was told that it was applied.
#[test]
fn result_is_kept_if_the_answer_to_its_repetition_is_lost() {
    let mut stage = with_two_commands();
    commit(&mut stage, command(Kind::OpenSession, Bytes::new()));
    let id = CommandId { session: session_id(0, Index(5)), sequence: 1 };
    let own = Command::decode(&command(Kind::Apply, "c".into())).unwrap();
    commit(&mut stage, Command { session: id.session, sequence: id.sequence, ..own }.encode());
    let runs = vec![Run::new(6, CommandResult::Refused("not applied".into()), Bytes::new())];
    let result = ResultPart::payloads(
        Index(6),
        Ran { last_index: 6, runs, aborted_run: None, recorded_changes: None },
    )
    .remove(0);
    let last = LogId::new(Term(1), Index(7));
    stage.take(&Entry { id: last, payload: Payload::Command(result) }, None);
    stage.flush();
    let stage = attached_at(stage, last);
    assert_eq!(stage.sessions.result(id, Index(6)), Some(&Outcome::Refused("not applied".into())));
}

/// The stage has applied its whole committed log, which has opened a session at entry 7.
fn idle() -> DigestCommits {
    let mut stage = with_two_commands();
    commit_result(&mut stage, 3);
    commit_result(&mut stage, 4);
    commit(&mut stage, command(Kind::OpenSession, Bytes::new()));
    stage
}

/// The stage leads in this term, and its log ends with these uncommitted entries. Returns whether it asks for a run.
fn runs_early(stage: &mut DigestCommits, term: u64, uncommitted: &[Bytes]) -> bool {
    let entry = |(index, payload): (u64, &Bytes)| Entry {
        id: LogId::new(Term(term), Index(index)),
        payload: Payload::Command(payload.clone()),
    };
    let last = Index(7 + uncommitted.len() as u64);
    stage.begin_run((Some(Term(term)), last), 1, |_| (8..).zip(uncommitted).map(entry).collect());
    matches!(next_task(stage), Some(MachineTask::Run(_)))
}

#[test]
fn only_a_single_command_that_will_be_applied_runs_before_its_commit() {
    let plain = || command(Kind::Apply, "c".into());
    let of =
        |session| Command { session, sequence: 1, ..Command::decode(&plain()).unwrap() }.encode();
    for (uncommitted, runs) in [
        (vec![plain()], true),
        (vec![of(session_id(0, Index(7)))], true),
        (vec![of(404)], false),
        (vec![plain(), plain()], false),
        (vec![command(Kind::Event, "{}".into())], false),
    ] {
        assert_eq!(runs_early(&mut idle(), 1, &uncommitted), runs, "{uncommitted:?}");
    }
}

#[test]
fn early_run_gets_its_result_entry_at_once_but_only_in_the_term_of_its_command() {
    for (term, is_appended) in [(1, true), (3, false)] {
        let mut stage = idle();
        assert!(runs_early(&mut stage, 1, &[command(Kind::Apply, "c".into())]));
        assert!(!runs_early(&mut stage, term, &[command(Kind::Apply, "d".into())]));
        let runs = vec![Run::new(8, CommandResult::Done("r".into()), Bytes::new())];
        let ran = Ran { last_index: 8, runs, aborted_run: None, recorded_changes: None };
        stage.on_link_events([MachineEvent::Ran(ran)]);
        assert_eq!(stage.execution.next_payload().is_some(), is_appended, "term {term}");
    }
}
