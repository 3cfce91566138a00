//! The tasks around the checks of results. Models `process::results`.

use protocol::client::operator::Plea;
use raft::consensus::NodeId;
use raft::observe::reports::ResultNews;
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;

use super::World;
use super::event::{Body, Event};
use super::features::Feature;

impl World {
    /// Passes on what the checks have found, once a tick.
    pub fn publish_results(&mut self, slot: usize) {
        let (process, here) = (self.raft_of(slot), &mut self.slots[slot]);
        let Some(raft) = &mut here.raft else { return };
        let (news, plea) = (raft.entries.result_news(), raft.entries.take_plea());
        let before = std::mem::replace(&mut raft.news, news.clone());
        let wants_snapshot = news.wants_snapshot();
        let ResultNews { difference, is_doubtful, .. } = news;
        let (node, sync) = (here.node, here.sync);
        if is_doubtful != here.is_doubted {
            // Before the next tick, so that the changes stay in order.
            let delay = self.rng.random_range(0..sync.min(here.tick));
            self.at(delay, Event::NoteDoubt(process, is_doubtful));
        } else if is_doubtful {
            self.send_to_entries(slot, EntriesEvent::DoubtNoted);
        }
        match difference {
            Some(text) if before.difference.is_none() && self.plan.has(Feature::Once) => {
                self.check_unrepeated(slot, &text);
            }
            Some(text) if before.difference.is_none() => self.check_stop(slot, &text),
            None if wants_snapshot => self.begin_snapshot(slot),
            Some(_) | None => {}
        }
        if let Some((leader, plea)) = plea
            && let Some(&to) = self.places.get(&leader)
        {
            self.send(slot, to, Body::Plea(node, plea));
        }
    }

    /// Takes the plea of a node. If it needs a new snapshot, only its repetition gets that.
    pub fn hear_plea(&mut self, slot: usize, from: NodeId, plea: Plea) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let status = raft.entries.commits().status();
        let saved = raft.store.newest().map_or(0, |newest| newest.meta.last.index.0);
        if let Plea::Snapshot { from: entry } = plea
            && saved < entry
        {
            if status.is_attached() && status.applied.0 >= entry {
                self.begin_snapshot(slot);
            }
        } else {
            self.send_to_entries(slot, EntriesEvent::Plea(from, plea));
        }
    }

    /// Returns whether the node has stopped its copy because of a result.
    pub fn is_stopped(&self, slot: usize) -> bool {
        self.slots[slot].raft.as_ref().is_some_and(|raft| raft.news.difference.is_some())
    }
}
