//! Checks that every state machine receives the committed entries in order, that the version which
//! the log names applies them, and that all have the same state at the same index, unless a package
//! has refused other commands.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use protocol::machine::entries::{EntryBlob, EntryKind};
use protocol::machine::versions::Version;
use raft::consensus::{Index, Term};

use super::super::machine::Past;
use super::super::trace::digest;
use super::Committed;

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

pub(super) fn check_fed(committed: &Committed, slot: usize, first: Index, entries: &EntryBlob) {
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
