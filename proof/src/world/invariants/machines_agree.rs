//! Checks that every state machine receives the committed entries in order, that the version which
//! the log names applies them, and that all have the same state at the same index, unless a package
//! has refused other commands.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use protocol::machine::entries::{EntryBatch, EntryKind};
use protocol::machine::versions::Version;
use raft::consensus::{Index, LogId, Term};

use super::super::machine::Past;
use super::super::trace::digest;
use super::Committed;
use super::log_matching::Logs;

/// Digests of the state, by applied index and past.
#[derive(Debug, Default)]
pub struct States(BTreeMap<(u64, Past), u64>);

impl States {
    pub fn check(&mut self, slot: usize, (applied, digest): (u64, u64), past: Past) {
        let known = *self.0.entry((applied, past)).or_insert(digest);
        assert_eq!(known, digest, "the machine in slot {slot} has another state at {applied}");
    }
}

pub(super) fn check_version(
    committed: &Committed,
    slot: usize,
    version: Version,
    entries: RangeInclusive<u64>,
) {
    for index in entries.map(Index) {
        let named = committed.version_at(index);
        assert_eq!(named, version, "slot {slot} applies entry {index} with another version");
    }
}

/// Only a single command may be uncommitted. It must be in a log, directly after a committed entry.
pub(super) fn check_run(
    (committed, logs): (&Committed, &Logs),
    slot: usize,
    first: Index,
    entries: &EntryBatch,
) -> Option<Term> {
    if let [entry] = &entries.decode().expect("raft sent an invalid batch")[..]
        && let id = LogId::new(Term(entry.header.term), first)
        && committed.get(first).is_none_or(|known| known.term != id.term)
    {
        let before = committed.get(first.prev()).map(|known| known.term);
        assert_eq!(
            before,
            Some(id.term),
            "slot {slot} runs {id} before the entry before it is committed"
        );
        let written = logs.get(id).and_then(|it| it.command);
        assert_eq!(written, Some(digest(&entry.command)), "slot {slot} runs another command {id}");
        return Some(id.term);
    }
    check_fed(committed, slot, first, entries);
    None
}

pub(super) fn check_fed(committed: &Committed, slot: usize, first: Index, entries: &EntryBatch) {
    let entries = entries.decode().expect("raft sent an invalid batch");
    for (index, entry) in (first.0..).map(Index).zip(&entries) {
        let known = committed.get(index).expect("the entry is not committed");
        assert_eq!(
            known.term,
            Term(entry.header.term),
            "the state machine in slot {slot} gets another entry {index}"
        );
        if entry.header.kind == EntryKind::Command {
            let command = Some(digest(&entry.command));
            assert_eq!(
                known.written.command, command,
                "the state machine in slot {slot} gets another command {index}"
            );
        }
    }
}
