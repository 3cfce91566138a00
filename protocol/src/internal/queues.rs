//! What tables say about their effects beyond a [`Report`]. These bytes follow the report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::machine::CommandResult;
use crate::machine::agenda::{Attempt, Position, Report};

/// Most effects of one name that can run at a time.
pub const MAX_AT_ONCE: u32 = 1000;

/// The limits of the effects of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    /// How many may run at a time.
    pub at_once: u32,
    /// The time from one start to the next, on average. 0 sets no limit.
    pub interval_us: u64,
}

/// The effects of each name are a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    /// By name. The other names share [`MAX_RUNNING_EFFECTS`](crate::machine::agenda::MAX_RUNNING_EFFECTS) places.
    pub paces: BTreeMap<String, Pace>,
    /// Effects that their workflow no longer wants, and that do not run. Each has its outcome.
    pub withdrawn: Vec<(Position, Attempt)>,
    /// Counts how often an operator has dropped, held or released effects in the tables. `raft` then lists them anew.
    pub edits: u64,
}

impl Queues {
    /// Returns the answer to a review.
    pub fn into_result(self, report: Report) -> CommandResult {
        let bytes = postcard::to_vec(&(report, self)).expect("memory can be written");
        CommandResult::Done(bytes.into())
    }

    /// Reads the answer to a review. Only tables send queues.
    pub fn with_report(result: &CommandResult) -> Option<(Report, Option<Self>)> {
        let CommandResult::Done(bytes) = result else { return None };
        let (report, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some((report, postcard::from_bytes(rest).ok()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_can_be_read_with_and_without_queues() {
        let report = Report { applied_index: 7, ..Report::default() };
        let paces = [("mail".to_owned(), Pace { at_once: 2, interval_us: 3 })].into();
        let queues = Queues { paces, withdrawn: vec![(Position(4, 5), Attempt::Gone)], edits: 6 };
        let result = queues.clone().into_result(report.clone());
        assert_eq!(Report::of(&result).as_ref(), Some(&report));
        assert_eq!(Queues::with_report(&result), Some((report.clone(), Some(queues))));
        assert_eq!(Queues::with_report(&report.clone().into_result()), Some((report, None)));
    }
}
