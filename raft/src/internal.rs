//! What only Outrigger's own crates need. Any release can change it.

use std::collections::VecDeque;
use std::path::Path;

use bytes::Bytes;
use protocol::internal::lineage::Change;
use protocol::machine::versions::Version;

pub use crate::archive::results::{WithResults, outcomes_after};
pub use crate::archive::runs::Runs;
use crate::archive::{Catalogue, Link, Name};
pub use crate::command::result_entry::{Joiner, ResultPart};
use crate::command::{Command, Tagged};
use crate::membership::identity::{self, IdentityError};
pub use crate::offline::read_only::ReadOnlyDisk;
pub use crate::pipeline::digest_commits::events::{Detail, LinkCall, LinkEvent};
use crate::pipeline::digest_commits::{CommitsEvent, DigestCommits};
use crate::pipeline::digest_entries::{Content, DigestEntries, EntriesActions, Signed};
pub use crate::process::drain::ARCHIVER_VARIABLE;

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

/// Returns the body of a switch that takes back the version `bad`.
pub fn rollback_body(bad: Version, target: Version) -> Bytes {
    Command::rollback_body(bad, target)
}

/// Returns the version that a switch takes back, if it is a rollback.
pub fn rolled_back(switch: &Command) -> Option<Version> {
    switch.rolled_back()
}

/// Returns the entry for this change, for which nobody waits.
pub fn lineage_entry(change: Change, timeout_ticks: u64) -> Signed {
    let (reply, _) = tokio::sync::oneshot::channel();
    let entry = Box::new(Tagged::Lineage(change));
    Signed { caller: None, content: Content::Tagged(entry, timeout_ticks, reply) }
}

/// Returns the backups of an archive, in the order of their entries.
pub fn backups_in(files: &Catalogue) -> Vec<Name> {
    files.backups().copied().collect()
}

/// Removes and returns the files that no moment from this backup on needs.
pub fn take_before(files: &mut Catalogue, backup: Name) -> Vec<Name> {
    files.take_before(Some((backup.point().index, backup.point().time_ms)))
}

/// Sets whether a link belongs to the archiver that the node has started.
pub fn link_of_node(link: Link, is_of_node: bool) -> Link {
    link.of_node(is_of_node)
}

/// Returns the cluster of the node whose `raft` has this directory, and may run.
///
/// # Errors
/// Its identity is damaged.
pub fn cluster_of(directory: &Path) -> Result<Option<u128>, IdentityError> {
    identity::cluster_of(directory)
}
