//! The commands and reads of a client, which all ports pass to a [`ClientServer`].
//!
//! | file | content |
//! |---|---|
//! | `guard` | what the client may do |
//! | `secrecy` | whether it may see arguments |
//! | `requests` | the way to the first stage of the leader |
//! | `recent` | reads of a known age, from the copy of this node |
//! | `waiting` | requests that wait for new entries in the log |
//! | `entries` | entries that this node writes for an operator, or for one of its tasks |

mod entries;
mod guard;
mod recent;
mod requests;
mod secrecy;
mod waiting;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::client::{Answer, Outcome, Query, QueryError, Submit, SubmitError, Submitted};
use protocol::token::Role;
use protocol::wall_clock_ms;
use tarpc::context::Context;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout_at;

pub(crate) use self::entries::write_edit;
use crate::api::handles::Handles;
use crate::api::identity::Identity;
use crate::consensus::Status;
use crate::intake::Lane;
use crate::pipeline::ask;
use crate::pipeline::backlog::{Backlog, SMALL_BYTES};
use crate::pipeline::digest_entries::{Condition, EntriesEvent};
pub(crate) use requests::{encode, stopping, without_session};

/// Shortest and longest margin between an answer and the caller's deadline, so that the answer
/// arrives in time. Within these bounds, the margin is an eighth of the remaining time. The stages
/// check deadlines only every 50 ms.
const ANSWER_MARGIN: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(200));

/// Serves clients, and requests that peers forward.
///
/// Each call clones it, and moves a future of the size of the largest call several times. So it is
/// small, and the calls box their rare and large parts.
#[derive(Clone, Debug)]
pub(crate) struct ClientServer {
    pub(crate) shared: Arc<Handles>,
    pub(crate) backlog: Backlog,
    pub(crate) lane: Arc<Lane>,
    pub(crate) role: Role,
    /// Address of the client, for the log.
    pub(crate) client: Arc<str>,
    /// If it has shown a token or a certificate.
    pub(crate) identity: Option<Arc<Identity>>,
    /// The caller of a request that a peer has checked and forwarded.
    pub(crate) forwarded_for: Option<Arc<str>>,
}

impl ClientServer {
    /// Creates a server without a limit on its backlog. Use it only for requests with small
    /// answers.
    pub(crate) fn new(shared: Arc<Handles>) -> Self {
        let (backlog, client) = (Backlog::default(), Arc::from("HTTP"));
        let lane = Lane::new(&shared.reports.intake);
        let (role, identity, forwarded_for) = (Role::Write, None, None);
        Self { shared, backlog, lane, role, client, identity, forwarded_for }
    }

    /// Creates a server for a connection of a client or a peer, with a limited backlog.
    pub(crate) fn of_connection(shared: Arc<Handles>) -> Self {
        let backlog = Backlog::new(Arc::clone(&shared.reports.backlog_bytes));
        Self { backlog, ..Self::new(shared) }
    }

    /// Sets the role and the address of the client.
    pub(crate) fn for_client(self, role: Role, client: String) -> Self {
        Self { role, client: client.into(), ..self }
    }

    pub(crate) fn due(&self, context: Context) -> Instant {
        self.due_from(Instant::now(), context.deadline)
    }

    pub(crate) fn due_from(&self, now: Instant, deadline: Instant) -> Instant {
        before_deadline(now, deadline).min(now + self.shared.request_timeout)
    }

    pub(crate) async fn answer_submit(
        &self,
        started: Instant,
        deadline: Instant,
        request: Submit,
    ) -> Result<Submitted, SubmitError> {
        self.refuse_monitor()?;
        let command = request.command.clone();
        if let Err(denied) = self.role.require(Role::Write) {
            let denied = Err(denied.into());
            self.note_activity(Duration::ZERO, &command, &denied);
            return denied;
        }
        let due = self.due_from(started, deadline);
        let submitted = match self.check_command(due, request).await {
            Ok(request) => self.submit_until(due, request).await,
            Err(barred) => Err(barred),
        };
        self.end_submit(started.elapsed(), &command, submitted)
    }

    fn note_activity(&self, took: Duration, command: &[u8], end: &Result<Submitted, SubmitError>) {
        let who = (&self.client, self.identity.as_ref().map(|it| &it.caller));
        self.shared.reports.activity.note((wall_clock_ms(), took), who, command, end);
    }

    /// Counts a command that has ended, and its result in the backlog.
    pub(crate) fn end_submit(
        &self,
        took: Duration,
        command: &[u8],
        submitted: Result<Submitted, SubmitError>,
    ) -> Result<Submitted, SubmitError> {
        let submitted = submitted.map(|it| self.backlog.hold_result(it));
        if let Ok(Submitted { index, outcome: Outcome::Done(_) | Outcome::AlreadyApplied }) =
            submitted
        {
            self.shared.reports.acknowledged_index.fetch_max(index, Ordering::Relaxed);
        }
        self.shared.metrics.note_submit(took, &submitted);
        self.note_activity(took, command, &submitted);
        submitted
    }

    pub(crate) async fn answer_query(
        &self,
        deadline: Instant,
        request: Query,
    ) -> Result<Answer, QueryError> {
        let mut started = Instant::now();
        let due = self.due_from(started, deadline);
        let held = self.backlog.hold(self.secrecy().marked(&request.query));
        if request.after_index > 0 && held.is_some() {
            Box::pin(self.wait_for_change(due, request.after_index)).await;
            started = Instant::now();
        }
        let answer = match self.begin_read(due, held).await {
            Ok((query, _turn)) => loop {
                let request = Query { query: query.clone(), ..request };
                match self.query_until(due, request).await {
                    Err(QueryError::Busy) if self.waits_to_read(due, &query).await => {}
                    answer => break answer,
                }
            },
            Err(busy) => Err(busy),
        };
        self.shared.metrics.note_query(started.elapsed(), &answer);
        answer
    }

    /// Waits until the connection may start another read, with a query that its backlog has `held`.
    async fn begin_read(
        &self,
        due: Instant,
        held: Option<Bytes>,
    ) -> Result<(Bytes, Option<SemaphorePermit<'_>>), QueryError> {
        let turn = timeout_at(due.into(), self.backlog.begin_read()).await.ok();
        let (query, turn) = held.zip(turn).ok_or(QueryError::Busy)?;
        let has_room = !self.backlog.is_full() || self.waits_to_read(due, &query).await;
        has_room.then_some((query, turn)).ok_or(QueryError::Busy)
    }

    /// Pauses a read that has found no room. Returns whether to try again. A large query does not
    /// wait, because it takes the room itself.
    async fn waits_to_read(&self, due: Instant, query: &Bytes) -> bool {
        query.len() < SMALL_BYTES && self.waits_for_room(due).await
    }

    /// Returns the status of the core. `None` if the first stage has ended.
    pub(crate) async fn core_status(&self) -> Option<Status> {
        ask(&self.shared.inbox, EntriesEvent::Status).await
    }

    /// Returns whether writes can be committed. `None` if the first stage has ended.
    pub(crate) async fn condition(&self) -> Option<Condition> {
        ask(&self.shared.inbox, EntriesEvent::Condition).await
    }
}

/// Returns when the answer to a call must be sent.
pub(crate) fn answer_deadline(context: Context) -> Instant {
    before_deadline(Instant::now(), context.deadline)
}

fn before_deadline(now: Instant, deadline: Instant) -> Instant {
    let (least, most) = ANSWER_MARGIN;
    let margin = deadline.saturating_duration_since(now) / 8;
    deadline.checked_sub(margin.clamp(least, most)).unwrap_or(deadline)
}

#[cfg(test)]
mod tests;
