//! Linearizable reads in the first stage. Those that arrive together are one read for the core.

use std::collections::BTreeMap;

use protocol::client::QueryError;

use super::{DigestEntries, EntriesActions, MAX_WAITING_CALLERS};
use crate::consensus::{Input, ReadId};
use crate::pipeline::StageError;
use crate::pipeline::digest_commits::{CommitsEvent, Read};

/// Reads that wait for the core.
#[derive(Debug, Default)]
pub(super) struct ReadGroups {
    /// Those of the present events.
    new: Vec<Read>,
    /// The first id of each group, by its last one. The core knows only that one.
    first_ids: BTreeMap<ReadId, ReadId>,
}

impl ReadGroups {
    pub(super) fn remove(&mut self, last: ReadId) -> impl Iterator<Item = ReadId> + use<> {
        let first = self.first_ids.remove(&last);
        first.into_iter().flat_map(move |first| (first.0..=last.0).map(ReadId))
    }
}

impl DigestEntries {
    pub(super) fn read(&mut self, read: Read) {
        if let Some(refusal) = self.read_refusal() {
            return read.end(Err(refusal));
        }
        self.read_groups.new.push(read);
    }

    pub(super) fn read_refusal(&self) -> Option<StageError<QueryError>> {
        if self.handover.is_draining || self.is_refused() {
            return Some(StageError::NotLeader { leader: self.other_leader() });
        }
        let waiting = self.commits.workload().reads + self.read_groups.new.len();
        (waiting >= MAX_WAITING_CALLERS).then(|| QueryError::Busy.into())
    }

    /// Asks the core to confirm the reads of the present events.
    pub(super) fn confirm_new_reads(&mut self, actions: &mut EntriesActions) {
        let (reads, mut group) = (std::mem::take(&mut self.read_groups.new), None);
        let read_index = self.raft().read_index().filter(|_| reads.len() == 1);
        for read in reads {
            let id = ReadId(self.fresh_id());
            self.commits.handle(CommitsEvent::Read(id, read, read_index));
            group = Some((group.map_or(id, |(first, _)| first), id));
        }
        if let Some((first, last)) = group {
            self.read_groups.first_ids.insert(last, first);
            self.step(Input::Read(last), actions);
        }
    }
}
