//! What only Outrigger's own crates need. Any release can change it.

use std::collections::VecDeque;

pub use crate::archive::results::WithResults;
pub use crate::command::result_entry::{Joiner, ResultPart};
pub use crate::offline::read_only::ReadOnlyDisk;
pub use crate::pipeline::digest_commits::events::{Detail, LinkCall, LinkEvent};
use crate::pipeline::digest_commits::{CommitsEvent, DigestCommits};
use crate::pipeline::digest_entries::{DigestEntries, EntriesActions};

/// Runs the second stage as a node does. Also returns the calls for the link.
pub fn digest_commits(
    stage: &mut DigestEntries,
    (mut link, mut events): (Vec<LinkEvent>, Vec<CommitsEvent>),
    is_in_bulk: bool,
) -> (EntriesActions, Vec<LinkCall>) {
    let actions = stage.run_second_stage(&mut link, &mut events, is_in_bulk);
    (actions, std::iter::from_fn(|| stage.next_link_call()).collect())
}

/// Gives an event of the link to a second stage without a first one. Returns the calls that wait for the link.
pub fn exchange(stage: &mut DigestCommits, event: Option<LinkEvent>) -> VecDeque<LinkCall> {
    if let Some(event) = event {
        stage.on_link_event(event);
    }
    std::mem::take(&mut stage.calls)
}
