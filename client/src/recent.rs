//! Reads of a known age.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use protocol::client::QueryError;
use protocol::client::recent::{RecentAnswer, RecentQuery};
use protocol::kv::command::{Command, MalformedAnswer, decode_value};
use protocol::kv::list::{List, Range, decode_list};

use crate::client::{Answer, Client, answer_of, check_size};
use crate::error::Error;
use crate::kv::encode;
use crate::link::NodeClient;
use crate::retry_rules::FailedRequest;

/// Result of a read that may miss the newest writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recent<T> {
    /// The answer.
    pub answer: Answer<T>,
    /// It includes every write that was acknowledged this long before the read began. Zero if it is
    /// linearizable.
    pub stale: Duration,
}

impl<T> From<Answer<T>> for Recent<T> {
    /// Takes a linearizable answer.
    fn from(answer: Answer<T>) -> Self {
        Self { answer, stale: Duration::ZERO }
    }
}

impl Client {
    /// Like [`query`](Client::query), but the answer may miss the writes of the last `max_stale`,
    /// also those of this client. The node answers from its own copy if that is recent enough, even
    /// without a leader. Turn off [`discover`](crate::Options::discover) to stay with the first
    /// endpoint: otherwise the client moves to the leader.
    ///
    /// # Errors
    /// See [`query`](Client::query). Also if no node has a copy that is known to be recent enough.
    pub async fn query_recent(
        &self,
        query: Bytes,
        max_stale: Duration,
    ) -> Result<Recent<Bytes>, Error> {
        self.read_recent(false, query, max_stale, |answer| Ok(answer.clone())).await
    }

    /// Like [`get`](Client::get), with the age of [`query_recent`](Client::query_recent).
    ///
    /// # Errors
    /// See [`query_recent`](Client::query_recent).
    pub async fn get_recent(
        &self,
        key: impl Into<Bytes>,
        max_stale: Duration,
    ) -> Result<Recent<Option<Bytes>>, Error> {
        let query = encode(&Command::Get { key: key.into() })?;
        self.read_recent(true, query, max_stale, decode_value).await
    }

    /// Like [`list`](Client::list), with the age of [`query_recent`](Client::query_recent).
    ///
    /// # Errors
    /// See [`query_recent`](Client::query_recent).
    pub async fn list_recent(
        &self,
        range: Range,
        max_stale: Duration,
    ) -> Result<Recent<List>, Error> {
        self.read_recent(true, encode(&Command::List(range))?, max_stale, decode_list).await
    }

    pub(crate) async fn read_recent<T>(
        &self,
        for_kv: bool,
        query: Bytes,
        max_stale: Duration,
        decode: impl FnOnce(&Bytes) -> Result<T, MalformedAnswer>,
    ) -> Result<Recent<T>, Error> {
        check_size(false, &query)?;
        let max_stale_ms = max_stale.as_millis().try_into().unwrap_or(u64::MAX);
        let forward = self.retrier.options.forward;
        let request = RecentQuery { query, max_stale_ms, forward, for_kv };
        // A query can break a program. While one copy may have it, only the leader gets it again.
        let is_suspect = &AtomicBool::new(false);
        let ask = |client: NodeClient, context| {
            let request = request.clone();
            async move {
                if is_suspect.swap(true, Ordering::Relaxed) {
                    let answer = client.query(context, request.linearizable()).await;
                    return answer.map(|answer| answer.map(RecentAnswer::from));
                }
                let answer = client.recent_query(context, request).await;
                let has_failed = matches!(&answer, Ok(Err(error)) if may_be_from_copy(error));
                is_suspect.store(has_failed, Ordering::Relaxed);
                answer
            }
        };
        let answered = self.retrier.retry(self.deadline(), ask).await;
        let RecentAnswer { answer, stale_ms } = answered.map_err(FailedRequest::into_read_error)?;
        let result = decode(&answer_of(answer.outcome)?.unwrap_or_default())?;
        let answer = Answer { read_index: answer.read_index, result };
        Ok(Recent { answer, stale: Duration::from_millis(stale_ms) })
    }
}

/// Whether the query may have broken the copy that was asked.
fn may_be_from_copy(error: &QueryError) -> bool {
    matches!(error, QueryError::Unavailable { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn recorded_lack_of_a_leader_does_not_blame_the_query() {
        for (name, expected) in [("refusal/no-leader", false), ("status/ended", true)] {
            let sent = QueryError::Unavailable { reason: sentence(name).to_owned() };
            let error = serde_json::from_value(serde_json::json!(sent)).unwrap();
            assert_eq!(may_be_from_copy(&error), expected, "{name}");
        }
    }
}
