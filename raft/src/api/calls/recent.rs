//! Reads of a known age. The copy of this node answers if it is recent enough. Otherwise the read
//! is linearizable, which also renews what this node knows about its copy.

use std::time::Instant;

use bytes::Bytes;
use protocol::client::recent::{RecentAnswer, RecentQuery};
use protocol::client::{Answer, QueryError};
use tokio::sync::oneshot;

use super::ClientServer;
use crate::consensus::Index;
use crate::pipeline::StageError;
use crate::pipeline::digest_entries::{CopyAge, EntriesEvent, Mark};

impl ClientServer {
    pub(crate) async fn answer_recent(
        &self,
        deadline: Instant,
        request: RecentQuery,
    ) -> Result<RecentAnswer, QueryError> {
        let (started, max_stale_ms) = (Instant::now(), request.max_stale_ms);
        let CopyAge { steady_ms, reached } = self.copy_age().await?;
        if let Some(mark) = reached.filter(|mark| mark.age_ms <= max_stale_ms) {
            let due = self.due_from(started, deadline);
            let query = self.secrecy().marked(&request.query);
            let read = self.read_own_copy(due, &query, request.for_kv, mark.index, false);
            let answer = match read.await {
                Ok(answer) => Some(Ok(answer)),
                Err(StageError::Final(error)) => Some(Err(error)),
                Err(StageError::NotLeader { .. } | StageError::NotReady) => None,
            };
            if let Some(answer) = answer {
                self.shared.metrics.note_query(started.elapsed(), &answer);
                return answer.map(|answer| RecentAnswer { answer, stale_ms: mark.age_ms });
            }
        }
        let forward = request.forward;
        let no_answer = match self.answer_query(deadline, request.linearizable()).await {
            Ok(answer) => {
                let mark = Mark { steady_ms, index: Index(answer.read_index) };
                // If the queue is full, a later read proves the next mark.
                drop(self.shared.inbox.try_send(EntriesEvent::Proven(mark)));
                return Ok(answer.into());
            }
            Err(QueryError::NotLeader { .. }) if forward => None,
            Err(QueryError::Unavailable { reason }) => Some(reason),
            Err(error) => return Err(error),
        };
        let copy = match reached {
            Some(mark) if mark.age_ms > max_stale_ms => format!(
                "the copy of this node may be {} ms old, more than max_stale_ms = {max_stale_ms}",
                mark.age_ms
            ),
            Some(_) => "the copy of this node does not answer".to_owned(),
            None => "this node does not know how old its copy is".to_owned(),
        };
        Err(match no_answer {
            Some(reason) => QueryError::Unavailable { reason: format!("{copy}, and {reason}") },
            None => QueryError::no_leader(&copy),
        })
    }

    pub(crate) async fn copy_age(&self) -> Result<CopyAge, QueryError> {
        let (reply, age) = oneshot::channel();
        if let Err(StageError::Final(busy)) =
            self.queue(EntriesEvent::CopyAge(reply), QueryError::Busy)
        {
            return Err(busy);
        }
        age.await.map_err(|_gone| QueryError::NotLeader { hint: None })
    }

    /// Asks the state machine of this node, once it has applied `index`. Only tables take a query that `is_watched`.
    pub(crate) async fn read_own_copy(
        &self,
        due: Instant,
        query: &Bytes,
        for_kv: bool,
        index: Index,
        is_watched: bool,
    ) -> Result<Answer, StageError<QueryError>> {
        let _waits = self.admit_query(query, for_kv)?;
        let (held, _turn) = self.begin_read(due, self.backlog.hold(query.clone())).await?;
        loop {
            let (timeout_ticks, backlog) = (self.timeout_ticks(due), self.backlog.clone());
            let event = |reply| EntriesEvent::QueryCopy {
                query: held.clone(),
                index,
                is_watched,
                timeout_ticks,
                backlog,
                reply,
            };
            match self.ask_stage(due, query, event).await {
                Err(StageError::Final(QueryError::Busy))
                    if self.waits_to_read(due, query).await => {}
                answer => return answer,
            }
        }
    }
}
