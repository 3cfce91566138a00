//! Sends [requests of etcd's API](protocol::etcd) to the key-value store, for the etcd port and for
//! watches.
//!
//! | file | content |
//! |---|---|
//! | `scan` | answers of any size |
//! | `watchers` | watches of keys |
//! | `history`, `key_count` | the tasks that measure the history, and the keys |

mod history;
mod key_count;
mod scan;
mod watchers;

use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use prost::Message;
use protocol::client::{Outcome, Query, Submit};
use protocol::etcd::inquiry::Inquiry;
use protocol::etcd::{Call, Refusal, Request};
use protocol::kv::command::MalformedAnswer;
use tokio::time::{sleep, sleep_until, timeout_at};

use crate::api::calls::{ClientServer, encode, without_session};
use crate::api::handles::Handles;
pub(crate) use crate::api::handles::StoreError;
use crate::consensus::Index;
use crate::pipeline::StageError;
pub(crate) use scan::{Found, Scan};
pub(crate) use watchers::{Progress, Watcher};

/// Which copy answers a request that only reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The leader's: the read is linearizable.
    Leader,
    /// That of this node, however old it is.
    ThisNode,
    /// That of this node, unless it lacks what this node has told its clients, and a leader answers.
    /// At one member of etcd, a client reads its own writes, and the revision never goes back.
    Nearest,
}

/// Asks the store on behalf of a client. It only borrows the server of that client, so making one for
/// each request costs nothing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreClient<'a> {
    shared: &'a Handles,
    server: &'a ClientServer,
}

impl<'a> StoreClient<'a> {
    pub(crate) fn of(server: &'a ClientServer) -> Self {
        Self { shared: &server.shared, server }
    }

    /// Submits a request, or sends it as a query if it only reads. It has no session, so a write is
    /// never repeated.
    pub(crate) async fn ask_store<C: Call>(
        &self,
        deadline: Instant,
        source: Source,
        call: C,
    ) -> Result<C::Answer, StoreError> {
        let answer = self.send_to_store(deadline, source, call.into()).await?;
        C::decode_answer(answer).map_err(|malformed| StoreError::Unsupported(malformed.to_string()))
    }

    async fn send_to_store(
        &self,
        deadline: Instant,
        source: Source,
        request: Request,
    ) -> Result<Bytes, StoreError> {
        request.check().map_err(StoreError::Refused)?;
        let (is_query, bytes) = (request.is_query(), encode(request));
        if !is_query {
            return self.write_store(deadline, bytes).await.map(|(_, answer)| answer);
        }
        self.query_store(deadline, source, &bytes, Index(0)).await
    }

    /// Sends an inquiry. The copy of this node answers only when it has applied `after`.
    async fn inquire<A: Message + Default>(
        &self,
        deadline: Instant,
        (source, after): (Source, Index),
        inquiry: Inquiry,
    ) -> Result<A, StoreError> {
        decoded(self.query_store(deadline, source, &inquiry.into_query(), after).await?)
    }

    /// Begins the history, if the query needs it.
    async fn query_store(
        &self,
        deadline: Instant,
        source: Source,
        query: &Bytes,
        after: Index,
    ) -> Result<Bytes, StoreError> {
        match self.read_store(deadline, source, query, after).await {
            Err(StoreError::Refused(Refusal::NoHistory)) => {
                Box::pin(async {
                    let (index, _) = self.write_store(deadline, encode(Request::default())).await?;
                    self.read_store(deadline, source, query, index.max(after)).await
                })
                .await
            }
            answer => answer,
        }
    }

    async fn write_store(
        &self,
        deadline: Instant,
        command: Bytes,
    ) -> Result<(Index, Bytes), StoreError> {
        let request = Submit { forward: true, for_kv: true, ..without_session(command) };
        let submitted = self.server.answer_submit(Instant::now(), deadline, request).await?;
        Ok((Index(submitted.index), answer_of(submitted.outcome)?))
    }

    /// The copy of this node answers only when it has applied `after`.
    async fn read_store(
        &self,
        deadline: Instant,
        source: Source,
        query: &Bytes,
        after: Index,
    ) -> Result<Bytes, StoreError> {
        let ask_leader = |deadline| async move {
            let query = Query { query: query.clone(), after_index: 0, forward: true, for_kv: true };
            answer_of(self.server.answer_query(deadline, query).await?.outcome)
        };
        if source == Source::Leader {
            return ask_leader(deadline).await;
        }
        if source == Source::Nearest && self.is_copy_behind() {
            let soon = deadline.min(Instant::now() + self.shared.election_timeout);
            if let answer @ (Ok(_) | Err(StoreError::Refused(_))) = Box::pin(ask_leader(soon)).await
            {
                return answer;
            }
        }
        let after = if source == Source::Nearest {
            after.max(self.reach_told_revision(deadline).await?)
        } else {
            after
        };
        let due = self.server.due_from(Instant::now(), deadline);
        match Box::pin(self.server.read_own_copy(due, query, true, after, false)).await {
            Ok(answer) => answer_of(answer.outcome),
            Err(StageError::Final(error)) => Err(error.into()),
            Err(StageError::NotLeader { .. } | StageError::NotReady) => {
                Err(StoreError::NoAnswer("the store of this node does not answer".to_owned()))
            }
        }
    }

    /// Waits until the copy of this node has each revision that the node has told. Returns the highest.
    pub(crate) async fn reach_told_revision(&self, deadline: Instant) -> Result<Index, StoreError> {
        let told = Index(self.shared.reports.told_revision.load(Ordering::Relaxed));
        if self.shared.commits.borrow().applied < told {
            let (mut commits, mut leader) =
                (self.shared.commits.clone(), self.shared.leader.clone());
            let cut_off = async {
                drop(leader.wait_for(Option::is_none).await);
                sleep(self.shared.election_timeout).await;
            };
            tokio::select! {
                Ok(_) = commits.wait_for(|it| it.applied >= told) => {}
                () = Box::pin(cut_off) => return Err(StoreError::NoLeader),
                () = Box::pin(sleep_until(deadline.into())) => {
                    return Err(StoreError::NoAnswer("the store of this node is behind".to_owned()));
                }
            }
        }
        Ok(told)
    }

    /// Waits until this node knows all entries that are committed now.
    pub(crate) async fn reach_leader(&self, deadline: Instant) -> Result<(), StoreError> {
        // Even a refusal comes after a round of heartbeats.
        let query = encode(Request::default());
        let query = Query { query, after_index: 0, forward: true, for_kv: true };
        let index = Index(self.server.answer_query(deadline, query).await?.read_index);
        let mut committed = self.shared.committed.clone();
        let reached = timeout_at(deadline.into(), committed.wait_for(|it| *it >= index)).await;
        let behind = || StoreError::NoAnswer("this node is behind".to_owned());
        reached.is_ok_and(|it| it.is_ok()).then_some(()).ok_or_else(behind)
    }

    fn is_copy_behind(&self) -> bool {
        let acknowledged = self.shared.reports.acknowledged_index.load(Ordering::Relaxed);
        let told = self.shared.reports.told_revision.load(Ordering::Relaxed);
        let commits = self.shared.commits.borrow();
        // What this node has told before its start, it does not know.
        let is_behind =
            told == 0 || commits.applied.0 < acknowledged.max(told) || !commits.is_attached();
        is_behind && self.shared.leader.borrow().is_some()
    }
}

fn decoded<A: Message + Default>(answer: Bytes) -> Result<A, StoreError> {
    A::decode(answer).map_err(|_other| StoreError::Unsupported(MalformedAnswer.to_string()))
}

fn answer_of(outcome: Outcome) -> Result<Bytes, StoreError> {
    match outcome {
        Outcome::Done(answer) => Ok(answer),
        Outcome::Refused(text) => Err(Refusal::of(&text).map_or_else(
            || StoreError::Unsupported(String::from_utf8_lossy(&text).into_owned()),
            StoreError::Refused,
        )),
        Outcome::AlreadyApplied => Err(StoreError::NoAnswer(
            "the request was processed, but its answer is lost".to_owned(),
        )),
    }
}
