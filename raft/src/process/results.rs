//! The tasks around the checks of results: they carry pleas to the leader, log what was found, and
//! remember a state that must not be used.

use std::sync::Arc;
use std::time::Duration;

use protocol::backoff::Backoff;
use protocol::client::operator::{Operator, Plea, Request};
use protocol::task::spawn_blocking;
use protocol::wire::{Endpoint, MAX_DEADLINE};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::AUTHOR;
use crate::api::handles::Handles;
use crate::consensus::NodeId;
use crate::membership::start_over;
use crate::observe::reports::ResultNews;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_mins(2);

/// A plea that is lost is repeated by its controller.
pub(super) async fn carry_pleas(shared: Arc<Handles>, mut pleas: mpsc::Receiver<(NodeId, Plea)>) {
    // A snapshot that fails can hold up the only healthy copy.
    let mut backoff = Backoff::new(RETRY_PAUSE, MAX_PAUSE);
    while let Some((leader, plea)) = pleas.recv().await {
        let address = shared.routes.borrow().get(&leader).map(|route| route.address.clone());
        let Some(endpoint) = address.map(Endpoint::Tcp) else { continue };
        let (credentials, cluster) = (shared.node.credentials(), shared.node.known_cluster().await);
        let request = Request::Plea { node: shared.node.id.0, plea };
        let call = async {
            let peer = Operator::connect(&endpoint, Some(&credentials), cluster, CONNECT_TIMEOUT);
            peer.await?.call::<()>(&request, MAX_DEADLINE).await
        };
        let plead = async {
            if let Err(error) = call.await {
                tracing::warn!(%error, ?plea, "the leader cannot help this copy; retrying");
                sleep(backoff.next()).await;
            } else {
                backoff.reset();
            }
        };
        let mut leaders = shared.leader.clone();
        tokio::select! {
            () = plead => {}
            _ = leaders.wait_for(|now| *now != Some(leader)) => {}
        }
    }
}

/// `is_noted`: whether the data directory says now that the state is doubtful.
pub(super) async fn follow_news(shared: Arc<Handles>, mut is_noted: bool) {
    let mut news = shared.reports.results.subscribe();
    let mut logged = ResultNews::default();
    loop {
        let now = news.borrow_and_update().clone();
        if let Some(text) = now.difference.as_ref().filter(|_| now.difference != logged.difference)
        {
            tracing::error!(target: AUTHOR, "{text}");
        }
        if let Some(text) = now.warning.as_ref().filter(|_| now.warning != logged.warning) {
            tracing::warn!(target: AUTHOR, "{text}");
        }
        if now.is_doubtful != is_noted {
            let (node, is_doubtful) = (Arc::clone(&shared.node), now.is_doubtful);
            match spawn_blocking(move || start_over::note_doubt(&node, is_doubtful)).await {
                Ok(Ok(())) => is_noted = is_doubtful,
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot note whether the state is checked");
                }
                Err(_stopping) => return,
            }
        }
        if is_noted && now.is_doubtful {
            drop(shared.inbox.send(EntriesEvent::DoubtNoted).await);
        }
        logged = now;
        if timeout(RETRY_PAUSE, news.changed()).await.is_ok_and(|changed| changed.is_err()) {
            return;
        }
    }
}

/// After marks were made void, only a snapshot keeps the accepted results from changing again. After a
/// change of the surroundings, it spares the next replay all that ran in the old ones.
pub(super) async fn save_after_voids(shared: Arc<Handles>) {
    let mut news = shared.reports.results.subscribe();
    let mut backoff = Backoff::new(RETRY_PAUSE, MAX_PAUSE);
    let is_due = ResultNews::wants_snapshot;
    while news.wait_for(is_due).await.is_ok() {
        // The task that takes snapshots reports a failure.
        if ask(&shared.snapshot_requests, |request| request).await.is_some_and(|it| it.is_ok()) {
            backoff.reset();
        }
        sleep(backoff.next()).await;
    }
}
