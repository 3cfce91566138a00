//! Records the type of the state machine in the log. From then on, all nodes refuse state machines
//! of another type.
//!
//! A key-value store without this record may come from a version that stored no index for its keys.
//! So the record names, as its sequence number, the first entry of the leader's term. All older
//! keys get that index. Until then, nodes can disagree on indexes, and requests that use them wait.
//!
//! The record's own index would also change the `ETag`s of the writes just before it. In a new
//! cluster, the wait takes about 100 ms.

use std::time::Duration;

use bytes::Bytes;
use protocol::kv::command::Command;
use protocol::machine::KV_TYPE;
use tokio::sync::{mpsc, oneshot, watch};

use super::KnownMachine;
use crate::command::{Kind, MAX_MACHINE_BYTES};
use crate::consensus::{Index, NodeId};
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::{EntriesEvent, Submission};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT_TICKS: u64 = 1_000;

/// Returns whether this command or query must wait for the record.
pub(crate) fn is_needed_for(
    request: &Bytes,
    machine: &KnownMachine,
    status: &CommitsStatus,
) -> bool {
    status.cluster_machine.is_empty()
        && machine.name.as_ref().is_none_or(|name| name == KV_TYPE)
        && matches!(
            Command::decode(request),
            Ok(Command::Gets { .. }
                | Command::List(_)
                | Command::Check { .. }
                | Command::Transaction(_)
                | Command::Expire { .. }
                | Command::Etcd(_))
        )
}

/// Runs until this node leads and the log contains the type. Until then, a leader whose state
/// machine works proposes its type. The first record in the log counts.
pub async fn run(
    node: NodeId,
    inbox: mpsc::Sender<EntriesEvent>,
    machine: watch::Receiver<KnownMachine>,
    mut leader: watch::Receiver<Option<NodeId>>,
    commits: watch::Receiver<CommitsStatus>,
) {
    while leader.wait_for(|leader| *leader == Some(node)).await.is_ok() {
        let (is_known, is_attached, applied) = {
            let status = commits.borrow();
            (!status.cluster_machine.is_empty(), status.is_attached(), status.applied)
        };
        if is_known {
            return;
        }
        let name = machine.borrow().name.clone().unwrap_or_default();
        let floor =
            if name == KV_TYPE { term_start(&inbox, applied).await } else { Some(Index(0)) };
        if is_attached
            && (1..=MAX_MACHINE_BYTES).contains(&name.len())
            && let Some(Index(sequence)) = floor
        {
            let (reply, outcome) = oneshot::channel();
            let (kind, timeout_ticks) = (Kind::Machine, TIMEOUT_TICKS);
            let (session, acked_below, body) = (0, 0, name.into());
            let record =
                Submission { kind, session, sequence, acked_below, body, timeout_ticks, reply };
            if inbox.send(EntriesEvent::Submit(record)).await.is_err() {
                return;
            }
            // After a failure, the next attempt follows.
            drop(outcome.await);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns the first entry of the present term that the log still knows. Returns `None` if
/// `applied` is before it: one of the entries between them may be a record.
async fn term_start(inbox: &mpsc::Sender<EntriesEvent>, applied: Index) -> Option<Index> {
    let (reply, status) = oneshot::channel();
    inbox.send(EntriesEvent::Status(reply)).await.ok()?;
    let term = status.await.ok()?.term;
    let (mut before, mut start) = (Index(0), applied.next());
    while before.next() < start {
        let index = Index(before.0.midpoint(start.0));
        let (reply, meta) = oneshot::channel();
        inbox.send(EntriesEvent::Describe { index, reply }).await.ok()?;
        if meta.await.ok()?.is_some_and(|meta| meta.last.term == term) {
            start = index;
        } else {
            before = index;
        }
    }
    (start <= applied).then_some(start)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use futures_util::future::poll_immediate;

    use super::*;

    /// Found by a review: a follower that had attached before it knew the type proposed it again
    /// when it led.
    #[tokio::test]
    async fn known_type_is_not_proposed_again() {
        let node = NodeId(1);
        let status = CommitsStatus { machine: Arc::from("attached"), ..CommitsStatus::default() };
        let (inbox, mut events) = mpsc::channel(1);
        let (known, machine) = watch::channel(KnownMachine::default());
        known.send_modify(|machine| machine.name = Some("kv".to_owned()));
        let (leader, leader_seen) = watch::channel(None);
        let (commits, commits_seen) = watch::channel(status);
        let mut task = pin!(run(node, inbox, machine, leader_seen, commits_seen));
        assert!(poll_immediate(&mut task).await.is_none(), "waits until the node leads");
        commits.send_modify(|status| status.cluster_machine = Arc::from("kv"));
        leader.send_replace(Some(node));
        assert!(poll_immediate(&mut task).await.is_some(), "ends");
        assert!(events.try_recv().is_err(), "nothing is proposed");
    }
}
