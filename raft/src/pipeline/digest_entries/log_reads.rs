//! Clients that read committed entries. New entries are in memory. The log thread reads older ones
//! from disk, for one client at a time, so that the reads do not delay the syncs of the log.

use std::collections::VecDeque;

use super::{EntriesActions, FetchFor, MAX_WAITING_CALLERS};
use crate::consensus::{Entry, Fetch, Index, Raft};
use crate::pipeline::Reply;

/// Maximum size of one answer, in bytes. A larger entry is sent alone.
const MAX_READ_BYTES: usize = 64 * 1024;

/// Clients that wait for the log thread. The first one is being served.
#[derive(Debug, Default)]
pub(super) struct LogReads(VecDeque<(Index, LogReply)>);

type LogReply = Reply<Result<Vec<Entry>, Index>>;

impl LogReads {
    pub(super) fn add(
        &mut self,
        core: &Raft,
        from: Index,
        reply: LogReply,
        actions: &mut EntriesActions,
    ) {
        let (first, ready) = (core.first_index(), core.ready_index());
        let cached = core.cached_entries(from, ready, MAX_READ_BYTES);
        if from < first {
            drop(reply.send(Err(first)));
        } else if from > ready || !cached.is_empty() {
            drop(reply.send(Ok(cached)));
        } else if self.0.len() < MAX_WAITING_CALLERS {
            self.0.push_back((from, reply));
            if self.0.len() == 1 {
                self.begin(core, actions);
            }
        }
    }

    /// Answers the first client, and continues with the next one.
    pub(super) fn end(&mut self, core: &Raft, entries: Vec<Entry>, actions: &mut EntriesActions) {
        let first = core.first_index();
        if let Some((from, reply)) = self.0.pop_front() {
            if from < first {
                drop(reply.send(Err(first)));
            } else if !entries.is_empty() {
                drop(reply.send(Ok(entries)));
            }
        }
        self.begin(core, actions);
    }

    fn begin(&mut self, core: &Raft, actions: &mut EntriesActions) {
        while self.0.pop_front_if(|(_, reply)| reply.is_closed()).is_some() {}
        if let Some((from, _)) = self.0.front() {
            let range = Fetch { from: *from, to: core.ready_index() };
            actions.fetch.push((FetchFor::Client, range, MAX_READ_BYTES));
        }
    }
}
