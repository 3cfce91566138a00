//! Renews idle sessions, so that they do not expire.

use std::sync::{Arc, Weak};
use std::time::Duration;

use protocol::client::{ChangeSession, SessionChange};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use crate::error::Refusal;
use crate::link::NodeClient;
use crate::retry::Retrier;
use crate::retry_rules::FailedRequest;
use crate::session::Session;

/// A session is renewed after it was idle for 1/3 of its TTL. That leaves time for failed attempts.
const IDLE_DIVISOR: u32 = 3;
/// Pause after a failed renewal: 1/12 of the TTL.
const PAUSE_DIVISOR: u32 = 12;

/// Renews a session whenever it is idle, until it expires or is dropped.
pub(crate) fn begin(session: &Arc<Session>, retrier: &Arc<Retrier>, id: u64, ttl: Duration) {
    // Weak references: the renewal must not keep the session alive.
    session.spawn_renewal(keep_alive(Arc::downgrade(session), Arc::downgrade(retrier), id, ttl));
}

async fn keep_alive(session: Weak<Session>, retrier: Weak<Retrier>, id: u64, ttl: Duration) {
    let mut not_before = Instant::now();
    // Keeps no reference to the session while it waits. Otherwise, if the cluster is unreachable, the
    // session would stay in memory for one more TTL after its client was dropped.
    while let Some(used) = session.upgrade().and_then(|session| session.last_used()) {
        let due = not_before.max(used + ttl / IDLE_DIVISOR);
        if due > Instant::now() {
            sleep_until(due).await;
            continue;
        }
        let Some(retrier) = retrier.upgrade() else { return };
        let sent = Instant::now();
        match change(&retrier, id, SessionChange::Renew, sent + ttl).await {
            Ok(()) => {
                let Some(session) = session.upgrade() else { return };
                session.note_use(sent);
            }
            Err(FailedRequest { refusal: Some(Refusal::SessionExpired { .. }), .. }) => {
                // The next command gets the same error and opens a new session.
                return debug!(session = id, "session expired while idle");
            }
            Err(_) => not_before = Instant::now() + ttl / PAUSE_DIVISOR,
        }
    }
}

/// Renews or closes a session.
pub(crate) async fn change(
    retrier: &Arc<Retrier>,
    session: u64,
    change: SessionChange,
    deadline: Instant,
) -> Result<(), FailedRequest> {
    let request = ChangeSession { session, change, forward: retrier.options.forward };
    let ask =
        |client: NodeClient, context| async move { client.change_session(context, request).await };
    retrier.retry(deadline, ask).await
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tokio::time::{interval, timeout};

    use super::*;
    use crate::options::Options;

    const PATIENCE: Duration = Duration::from_secs(30);
    const TTL: Duration = Duration::from_mins(30);

    #[tokio::test]
    async fn unanswered_renewal_ends_with_its_session() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = silent.local_addr().unwrap().to_string().parse().unwrap();
        let retrier = Arc::new(Retrier::new(Options::new(vec![endpoint])));
        let session = Arc::<Session>::default();
        session.note_use(Instant::now().checked_sub(TTL).unwrap());
        begin(&session, &retrier, 7, TTL);
        let (_connection, _) = timeout(PATIENCE, silent.accept()).await.unwrap().unwrap();
        assert!(Arc::strong_count(&retrier) > 1, "the renewal is running");
        drop(session);
        let is_over = async {
            let mut looks = interval(Duration::from_millis(1));
            while Arc::strong_count(&retrier) > 1 {
                looks.tick().await;
            }
        };
        timeout(PATIENCE, is_over).await.expect("the renewal ends with its session");
    }
}
