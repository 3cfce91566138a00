//! What only Outrigger's own crates need. Any release can change it.

use protocol::internal::orders::Answer;

pub use crate::archive::results::WithResults;
pub use crate::command::result_entry::{Joiner, ResultPart};
pub use crate::pipeline::digest_commits::events::LinkCall;
pub use crate::pipeline::digest_commits::once::with_orders;
use crate::pipeline::digest_commits::{CommitsEvent, LinkEvent};
pub use crate::pipeline::digest_entries::committed::next_link_call;
use crate::pipeline::digest_entries::{DigestEntries, EntriesActions};

/// Like [`DigestEntries::digest_commits_in_bulk`], with the answers to orders. These come before the events.
pub fn digest_commits(
    stage: &mut DigestEntries,
    answers: Vec<Answer>,
    events: &mut Vec<CommitsEvent>,
) -> EntriesActions {
    stage.run_second_stage(&mut answers.into_iter().map(LinkEvent::Answer).collect(), events, true)
}
