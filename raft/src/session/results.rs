//! Limits the total size of the kept results. The results themselves are in `Applied`, in the
//! session table.

use std::collections::BTreeMap;

use protocol::client::Outcome;

use super::CommandId;
use crate::consensus::Index;

/// Commands whose results are kept, by index.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ResultSizes {
    by_age: BTreeMap<Index, CommandId>,
    pub(super) bytes: usize,
}

impl ResultSizes {
    pub(super) fn add(&mut self, index: Index, command_id: CommandId, outcome: &Outcome) {
        if let Some(bytes) = weight_bytes(outcome) {
            self.bytes += bytes;
            self.by_age.insert(index, command_id);
        }
    }

    pub(super) fn forget(&mut self, index: Index, outcome: &Outcome) {
        if let Some(bytes) = weight_bytes(outcome) {
            self.bytes -= bytes;
            self.by_age.remove(&index);
        }
    }

    /// Returns the command with the oldest result if all results together exceed `limit_bytes`.
    pub(super) fn oldest_beyond(&self, limit_bytes: usize) -> Option<CommandId> {
        let (_, command_id) = self.by_age.first_key_value().filter(|_| self.bytes > limit_bytes)?;
        Some(*command_id)
    }
}

/// `None` for an empty result. To drop it would free nothing.
fn weight_bytes(outcome: &Outcome) -> Option<usize> {
    const OVERHEAD_BYTES: usize = 64;
    let (Outcome::Done(result) | Outcome::Refused(result)) = outcome else { return None };
    (!result.is_empty()).then_some(OVERHEAD_BYTES + result.len())
}
