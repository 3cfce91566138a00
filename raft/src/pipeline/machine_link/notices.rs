//! Tells the state machine about the leader and the members.

use std::time::Duration;

use protocol::machine::{Notice, Notify};
use tokio::sync::{mpsc, watch};

use super::KnownMachine;
use crate::consensus::{NodeId, Status};
use crate::deadline;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;

const NOTIFY_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the process ends. Sends a notice after each change. A state machine that was attached
/// again gets all notices. `members` changes with the members; its value is not read.
pub async fn run(
    node: NodeId,
    inbox: mpsc::Sender<EntriesEvent>,
    mut machine: watch::Receiver<KnownMachine>,
    mut leader: watch::Receiver<Option<NodeId>>,
    mut members: watch::Receiver<impl Sized>,
) {
    // Current notices that the state machine has got.
    let mut sent: Vec<Notice> = Vec::new();
    loop {
        let Some(status) = ask(&inbox, EntriesEvent::Status).await else { return };
        let known = machine.borrow_and_update().clone();
        let notices = notices(node, &status);
        sent.retain(|notice| notices.contains(notice));
        if let Some((client, boot)) = known.connection {
            for notice in notices {
                let request = Notify { boot, notice: notice.clone() };
                // A lost notice is repeated after the next change.
                if !sent.contains(&notice)
                    && let Ok(Ok(())) = client.notify(deadline(NOTIFY_TIMEOUT), request).await
                {
                    sent.push(notice);
                }
            }
        }
        tokio::select! {
            Ok(()) = machine.changed() => sent.clear(),
            Ok(()) = leader.changed() => {}
            Ok(()) = members.changed() => {}
            else => return,
        }
    }
}

fn notices(node: NodeId, status: &Status) -> Vec<Notice> {
    let leader = status.leader.map(|leader| leader.0);
    let here = status.leader == Some(node);
    let ids = |ids: &std::collections::BTreeSet<NodeId>| ids.iter().map(|id| id.0).collect();
    let (voters, learners) = (ids(&status.membership.voters), ids(&status.membership.learners));
    vec![
        Notice::Leader { term: status.term.0, leader, here },
        Notice::Membership { index: status.membership_index.0, voters, learners },
    ]
}
