//! The leader writes each entry of its own once.

use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, Payload};
use raft::pipeline::digest_entries::EntriesEvent;

use super::fixture::{Trio, attached, tell};

/// Returns how many entries record the type of the state machine, a while after that was attached.
fn records_of_the_type(trio: &mut Trio) -> usize {
    let attached = attached(0, LogId::default(), "counter");
    tell(&mut trio.stage, Some(attached));
    trio.pass(50);
    let raft = trio.stage.raft();
    let entries = raft.cached_entries(Index(1), raft.last().index, usize::MAX);
    let is_record = |bytes| Command::decode(bytes).is_some_and(|it| it.kind == Kind::Machine);
    entries.iter().filter(|it| matches!(&it.payload, Payload::Command(it) if is_record(it))).count()
}

#[test]
fn entry_that_stays_due_is_not_repeated_while_it_is_uncommitted() {
    let mut trio = Trio::led_by_us();
    trio.stored = trio.stage.raft().last().index;
    assert_eq!(records_of_the_type(&mut trio), 1);
    assert_eq!(trio.stage.raft().commit_index(), trio.stored);
}

#[test]
fn leader_that_stops_begins_nothing() {
    let mut trio = Trio::led_by_us();
    trio.tell(EntriesEvent::Drain);
    assert_eq!(records_of_the_type(&mut trio), 0);
}
