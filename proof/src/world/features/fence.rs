//! A restore leaves its note in the bucket, and some seconds later an admin overrules it.
//!
//! Between the two entries, no command is applied, and no leader starts an effect. The checks of `once` require that all
//! work ends afterwards.

use std::ops::Range;

use protocol::machine::agenda::Review;
use protocol::tables::lineage::{Change, Succession};
use raft::consensus::Term;
use raft::pipeline::digest_entries::{EntriesEvent, TaggedWrite};
use rand::RngExt;

use super::super::World;

const FENCES: &str = "fences that a leader has raised";
const OUTLASTING: &str = "fences that have outlasted their leader";
pub(super) const COUNTERS: &[&str] = &[FENCES, OUTLASTING];

#[derive(Default)]
pub(super) struct Fence {
    /// What is in the bucket.
    note: Option<Succession>,
    restores: u64,
    overruled: Vec<String>,
    /// By the committed log.
    standing: Option<Standing>,
    /// The entries behind the earlier fences.
    past: Vec<Range<u64>>,
}

struct Standing {
    note: String,
    entry: u64,
    term: Term,
}

impl World {
    pub(super) fn exercise_fence(&mut self) {
        let Some(slot) = self.leader() else { return };
        if self.features.fence.note.is_none() && self.is_fault_due(2) {
            let fence = &mut self.features.fence;
            fence.restores += 1;
            let id = fence.restores.to_string();
            fence.note = Some(Succession { id, ..Succession::default() });
        }

        let looks = self.features.rng.random_ratio(1, 3);
        let overrules = self.nemesis.stopped || self.features.rng.random_ratio(1, 12);
        let fence = &mut self.features.fence;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if looks {
            let note = fence.note.clone().map(Box::new);
            raft.inbox.push(EntriesEvent::Looked { began_ms: None, note });
            fence.note.take_if(|note| fence.overruled.contains(&note.id));
        }
        if let Some(standing) = fence.standing.as_ref().filter(|_| overrules) {
            let change = Change::Overrule { note: standing.note.clone(), user: "admin".to_owned() };
            raft.inbox
                .push(EntriesEvent::Write(TaggedWrite::lineage(change, self.plan.timeout_ticks)));
        }
    }

    /// Follows a committed entry.
    pub fn follow_lineage(&mut self, entry: u64, term: Term, change: Change) {
        let fence = &mut self.features.fence;
        match change {
            Change::Fence(note)
                if fence.standing.is_none() && !fence.overruled.contains(&note.id) =>
            {
                fence.standing = Some(Standing { note: note.id, entry, term });
                self.coverage.count(FENCES);
            }
            Change::Overrule { note, .. } => {
                if let Some(ended) = fence.standing.take_if(|standing| standing.note == note) {
                    fence.past.push(ended.entry..entry);
                    if ended.term < term {
                        self.coverage.count(OUTLASTING);
                    }
                }
                fence.overruled.push(note);
            }
            Change::Fence(_) | Change::Commit(..) | Change::Decision(_) => {}
        }
    }

    /// Checks the entry of a command that was applied.
    pub fn check_not_fenced(&self, entry: u64) {
        let Fence { standing, past, .. } = &self.features.fence;
        let is_behind = standing.as_ref().is_some_and(|standing| standing.entry < entry)
            || past.iter().any(|behind| behind.contains(&entry));
        assert!(!is_behind, "entry {entry} was applied behind a fence");
    }

    /// A deposed leader cannot know of a later fence.
    pub fn check_no_start_behind_fence(&self, slot: usize, review: &Review) {
        let Some((standing, raft)) =
            self.features.fence.standing.as_ref().zip(self.slots[slot].raft.as_ref())
        else {
            return;
        };
        assert!(
            review.start.is_empty() || raft.entries.raft().hard_state().term < standing.term,
            "slot {slot} starts an effect behind the fence of entry {}",
            standing.entry
        );
    }
}
