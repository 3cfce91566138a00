//! A client that compacts again and again, as Kubernetes does. It stays behind all watchers.

use std::time::Duration;

use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;

use super::User;
use super::client::Response;

/// Short, so that some lists lose their revision between two pages.
const PAUSE: Duration = Duration::from_millis(300);

#[derive(Debug, Clone)]
pub(super) struct Compaction {
    pub(super) revision: u64,
    pub(super) sent_ns: u64,
    pub(super) acknowledged_ns: Option<u64>,
}

/// `seen` has the last revision of each watcher.
pub(super) async fn run(
    user: &mut User,
    seen: &[watch::Receiver<u64>],
    stopping: &watch::Receiver<bool>,
) -> anyhow::Result<()> {
    while !*stopping.borrow() {
        sleep(PAUSE).await;
        let revision = seen.iter().map(|last| *last.borrow()).min().unwrap_or_default();
        let sent_ns = user.client.now_ns();
        let response =
            user.client.post("/v3/kv/compaction", &json!({"revision": revision})).await?;
        let acknowledged_ns =
            matches!(response, Response::Answered(_)).then(|| user.client.now_ns());
        user.done.compactions.push(Compaction { revision, sent_ns, acknowledged_ns });
    }
    Ok(())
}
