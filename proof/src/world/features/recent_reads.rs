//! Reads of a known age. Models `api::calls::recent`.
//!
//! In the history, a read from a copy begins at the time that its node names. So it is linearizable
//! exactly if the answer is no older than that.

use bytes::Bytes;
use raft::pipeline::digest_entries::{CopyAge, EntriesEvent};
use rand::RngExt;

use super::super::World;
use super::super::callers::Origin;
use super::super::event::Call;
use super::super::plan::Plan;
use super::super::queue::MS;
use super::super::random::{Rng, pick};
use super::Feature;

pub const COPY_READS: &str = "reads of a known age that a copy answered";
const OLD_COPIES: &str = "reads of a known age for which a copy was too old";
pub(super) const COUNTERS: &[&str] = &[COPY_READS, OLD_COPIES];

/// Returns the request for a client's read.
pub fn read_request(query: Bytes, plan: &Plan, rng: &mut Rng) -> Call {
    if plan.has(Feature::RecentReads) && rng.random_bool(0.7) {
        Call::Recent(query, pick([100, 500, 1_000, 3_000], rng))
    } else {
        Call::Query(query)
    }
}

impl World {
    /// Reads from the copy of this node if it is recent enough. Otherwise the read is linearizable.
    pub fn serve_recent(&mut self, slot: usize, origin: Origin, query: Bytes, max_stale_ms: u64) {
        let Origin::Client { client, attempt } = origin else {
            unreachable!("only linearizable reads are forwarded");
        };
        let Some(CopyAge { steady_ms, reached }) = self.ask_stage(slot, EntriesEvent::CopyAge)
        else {
            return;
        };
        if let Some(mark) = reached {
            if mark.age_ms <= max_stale_ms {
                let since = self.now.saturating_sub(mark.age_ms * MS);
                return self.read_copy(slot, origin, query, (since, mark.index));
            }
            self.coverage.count(OLD_COPIES);
        }
        self.serve(slot, Origin::RecentRead { client, attempt, steady_ms }, Call::Query(query));
    }

    /// Cuts two machines off from the others. They still tell each other how old their copies are.
    pub(super) fn fault_cut_off_two(&mut self) {
        let pair = [self.draw_likely_leader(), self.draw_slot()];
        for other in (0..self.slots.len()).filter(|other| !pair.contains(other)) {
            for slot in pair {
                self.network.cut(slot, other);
                self.network.cut(other, slot);
            }
        }
        self.end_partition_later();
    }
}
