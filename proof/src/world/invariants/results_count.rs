//! Which runs count, by the committed log alone: each command and event gets one result, in the order of the log.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol::machine::CommandResult;
use protocol::tables::execution::Run;
use raft::command::{Command, HEADER_BYTES, Joiner, Kind, ResultPart};
use raft::consensus::Index;

const BEGIN: &[u8] = br#"{"results-begin":{}}"#;

#[derive(Debug, Default)]
pub struct Results {
    /// No entry up to this one lacks a result. `None` until results have begun.
    pub resolved: Option<Index>,
    /// The newest result that counts, quarantine or switch.
    changed_at: Index,
    joiner: Joiner,
    counted: BTreeMap<u64, CommandResult>,
    quarantined: BTreeSet<u64>,
    /// The newest quarantine from before results have begun. A copy may have run its command already, and is then rebuilt.
    pub old_quarantine_at: Index,
    /// The number of results that do not count, and of those in several parts.
    pub void: u64,
    pub long: u64,
}

impl Results {
    /// Returns the runs that count from this entry on, and how far their leader had seen the log.
    pub(super) fn follow(&mut self, index: Index, payload: &Bytes) -> Option<(Vec<Run>, Index)> {
        let Some(resolved) = self.resolved else {
            if payload.get(HEADER_BYTES..) == Some(BEGIN) {
                (self.resolved, self.changed_at) = (Some(index), index);
            } else if Command::decode(payload).is_some_and(|it| it.kind == Kind::Quarantine) {
                self.old_quarantine_at = index;
            }
            return None;
        };
        match Command::decode(payload) {
            Some(it) if it.kind == Kind::Switch => self.changed_at = index,
            Some(it) if it.kind == Kind::Quarantine && it.quarantined() > resolved => {
                self.quarantined.insert(it.quarantined().0);
                self.changed_at = index;
            }
            Some(_) | None => {}
        }
        let part = ResultPart::of(payload)?;
        let runs = self.joiner.add(&part)?;
        if Index(part.seen) < self.changed_at {
            self.void += 1;
            return None;
        }
        self.long += u64::from(part.number > 0);
        (self.resolved, self.changed_at) = (Some(resolved.max(Index(part.last))), index);
        for run in &runs {
            let entry = run.index;
            assert!(entry > resolved.0, "entry {entry} gets a second result at {index}");
            assert!(!self.quarantined.contains(&entry), "entry {entry} runs after its quarantine");
            self.counted.insert(entry, run.result());
        }
        Some((runs, Index(part.seen)))
    }

    /// Returns the result that counts for this entry.
    pub fn of(&self, entry: u64) -> Option<&CommandResult> {
        self.counted.get(&entry)
    }

    pub fn all(&self) -> impl Iterator<Item = (u64, &CommandResult)> {
        self.counted.iter().map(|(entry, result)| (*entry, result))
    }

    pub fn is_quarantined(&self, entry: u64) -> bool {
        self.quarantined.contains(&entry)
    }
}
