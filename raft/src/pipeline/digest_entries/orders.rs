//! Requests that reach the first stage beside its events, because released programs match on those.

use tokio::sync::{mpsc, watch};

use super::DigestEntries;
use crate::consensus::NodeId;
use crate::membership::autopilot::LeaveAnswer;
use crate::pipeline::Reply;

/// Most orders that wait, and most callers that hold effects back.
const MAX_ORDERS: usize = 64;

#[derive(Debug)]
pub(crate) enum Order {
    /// No effect starts while the receiver lives. It gets whether all that ran have their outcome in
    /// the log.
    FinishEffects(watch::Sender<bool>),
    /// Removes a node that does not answer. Repeat it until the node is out. If this node does not
    /// lead, the error contains the leader.
    Remove { node: NodeId, is_forced: bool, reply: Reply<Result<LeaveAnswer, Option<NodeId>>> },
}

#[derive(Debug, Default)]
pub(super) struct Orders {
    queue: Option<mpsc::Receiver<Order>>,
    finishing: Vec<watch::Sender<bool>>,
}

impl Orders {
    pub(super) fn holds_effects(&self) -> bool {
        !self.finishing.is_empty()
    }
}

impl DigestEntries {
    /// Returns the queue of a stage that obeys orders, once a tick.
    pub(crate) fn take_orders(&mut self) -> mpsc::Sender<Order> {
        let (orders, queue) = mpsc::channel(MAX_ORDERS);
        self.orders.queue = Some(queue);
        orders
    }

    pub(super) fn obey_orders(&mut self) {
        self.orders.finishing.retain(|caller| !caller.is_closed());
        while let Some(Ok(order)) = self.orders.queue.as_mut().map(mpsc::Receiver::try_recv) {
            match order {
                Order::FinishEffects(caller) if self.orders.finishing.len() < MAX_ORDERS => {
                    self.orders.finishing.push(caller);
                }
                Order::FinishEffects(_one_too_many) => {}
                Order::Remove { node, is_forced, reply } => {
                    let status = self.status_as_leader();
                    let answer =
                        status.map(|it| self.autopilot.remove(node, is_forced, &it, self.now));
                    drop(reply.send(answer));
                }
            }
        }
        for caller in &self.orders.finishing {
            caller.send_replace(!self.has_running_effects());
        }
    }
}
