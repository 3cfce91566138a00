//! What all handlers and tasks hold of their node: its queues, its status and its reports.

mod shared;
mod store_error;
mod watchers;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::pipeline::digest_entries::ExtraEvent;
use crate::reports::Reports;
pub use shared::{LastOverview, MAX_SESSION_OPENINGS, Shared};
pub(crate) use store_error::StoreError;
pub(crate) use watchers::Turn;
pub use watchers::Watchers;

/// Time to kill the processes of effects. If the tables are busy for longer, they do that when they learn of the next leader.
const INTERRUPT_LIMIT: Duration = Duration::from_millis(500);

/// [`Shared`], with the reports and the second queue of the first stage.
#[derive(Debug)]
pub struct Handles {
    shared: Shared,
    pub(crate) reports: Arc<Reports>,
    /// The second queue of the first stage, beside [`Shared::inbox`].
    pub(crate) extra_events: mpsc::Sender<ExtraEvent>,
}

/// The leader starts no effect until this is dropped.
#[derive(Debug)]
pub(crate) struct HeldEffects {
    _are_finished: watch::Receiver<bool>,
}

impl Handles {
    pub(crate) fn new(
        shared: Shared,
        reports: Arc<Reports>,
        extra_events: mpsc::Sender<ExtraEvent>,
    ) -> Arc<Self> {
        Arc::new(Self { shared, reports, extra_events })
    }

    /// For tests of the handlers, in which a stub answers [`Shared::inbox`]. The second queue is closed.
    pub fn without_pipeline(shared: Shared) -> Arc<Self> {
        let reports = Reports::new(&shared.metrics);
        Self::new(shared, reports, mpsc::channel(1).0)
    }

    /// Call it before a planned change of the leader, because the next one would repeat the effects that
    /// run. Waits for them at most for `limit`, and then ends those that must not run beside their repetition.
    pub(crate) async fn finish_effects(&self, limit: Duration) -> HeldEffects {
        let (order, mut finished) = watch::channel(false);
        let wait = async {
            self.extra_events.send(ExtraEvent::FinishEffects(order)).await.ok()?;
            finished.wait_for(|is_so| *is_so).await.ok().map(drop)
        };
        if timeout(limit, wait).await.is_err() {
            tracing::warn!(
                waited_ms = limit.as_millis(),
                "effects still run; the next leader repeats them"
            );
            let machine = self.shared.machine.borrow().clone();
            machine.interrupt_effects(INTERRUPT_LIMIT).await;
        }
        HeldEffects { _are_finished: finished }
    }
}

impl Deref for Handles {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}
