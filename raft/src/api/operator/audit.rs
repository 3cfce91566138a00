//! Logs each operation: who asked for what, and the result.

use protocol::client::decisions::What;
use protocol::client::operation::{Operation, OperationError, OperationOutcome};

use super::OperatorServer;
use crate::consensus::NodeId;
use crate::membership::node::Node;

pub(super) fn operation(
    ours: &Node,
    client: &str,
    operation: Operation,
    outcome: &Result<OperationOutcome, OperationError>,
) {
    let id = |node| if node == 0 { ours.id } else { NodeId(node) };
    let operation = described(ours, operation);
    let outcome = ours.named(match outcome {
        Ok(OperationOutcome::Leads(leader)) => format!("{} leads", id(leader.node)),
        Ok(OperationOutcome::Left { .. }) => "it has left".to_owned(),
        Ok(OperationOutcome::Snapshot { index, bytes, .. }) => {
            format!("{bytes} bytes, up to entry {index}")
        }
        Ok(OperationOutcome::Quarantined { quarantined_at, .. }) => {
            format!("skipped by entry {quarantined_at}")
        }
        Err(error) => format!("failed: {error}"),
    });
    tracing::info!(client, operation, outcome, "operation");
}

impl OperatorServer {
    /// Notes a request before it is executed. An election comes before its outcome.
    pub(super) async fn announce(&self, operation: Operation) {
        let (client, words) = (self.server.who(), described(&self.shared.node, operation));
        self.note_operation(&words).await;
        if !matches!(operation, Operation::Snapshot { .. } | Operation::Quarantine { .. }) {
            self.shared.reports.decide(What::Operation { client, operation: words });
        }
    }
}

fn described(ours: &Node, operation: Operation) -> String {
    let id = |node| if node == 0 { ours.id } else { NodeId(node) };
    ours.named(match operation {
        Operation::Transfer { node: 0 } => "Transfer".to_owned(),
        Operation::Transfer { node } => format!("Transfer {}", id(node)),
        Operation::Campaign { node } => format!("Campaign {}", id(node)),
        Operation::Leave { node } => format!("Leave {}", id(node)),
        Operation::Snapshot { node } => format!("Snapshot {}", id(node)),
        Operation::Quarantine { index } => format!("Quarantine {index}"),
    })
}
