//! The calls that only read the state: queries, and the list of timers.

use protocol::kv::command::MAX_ANSWER_BYTES;
use protocol::machine::failure::one_line;
use protocol::machine::timers::{Listing, MAX_LISTED, Selection};
use protocol::machine::{
    AccessError, CommandResult, KV_TYPE, MAX_RESULT_BYTES, QueryError, QuestionError, Reads,
};
use tokio::sync::oneshot;

use super::Host;
use crate::machine::hosted::Hosted;
use crate::machine::limits::result_bytes;
use crate::machine::tables::{QueryOutcome, TablesQuery, Unavailable};
use crate::machine::{Bytes, MachineError};

/// When the results of many queries have this size, the other queries wait for the next call.
const FULL_ANSWERS_BYTES: usize = 256 << 10;

impl<M: Hosted, T> Host<M, T> {
    /// Answers the first queries, until the results are large or the caller no longer `has_time`.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn read(
        &self,
        request: &Reads,
        mut has_time: impl FnMut() -> bool,
    ) -> Result<Result<Vec<CommandResult>, QueryError>, MachineError> {
        if let Err(refused) = self.check_reads(request) {
            return Ok(Err(refused));
        }

        let mut results = Vec::with_capacity(request.queries.len());
        let mut bytes = 0;
        for query in &request.queries {
            let result = match self.answer(request, query)? {
                Ok(result) => result,
                Err(unavailable) => return Ok(Err(unavailable.into())),
            };
            bytes += result_bytes(&result);
            results.push(result);
            if bytes >= FULL_ANSWERS_BYTES || !has_time() {
                break;
            }
        }
        Ok(Ok(results))
    }

    /// Begins the first query in another process, so that it holds up no command. `None` if [`Host::read`] must answer it.
    pub(crate) fn read_beside(&self, request: &Reads) -> Option<oneshot::Receiver<QueryOutcome>> {
        let tables = self.hosted.tables()?;
        self.check_reads(request).ok()?;
        let query = request.queries.first().filter(|it| it.len() <= MAX_RESULT_BYTES)?;
        tables.answer_beside(&for_tables(request, query))
    }

    fn check_reads(&self, request: &Reads) -> Result<(), QueryError> {
        self.check_boot(request.boot)?;
        let applied_index = self.machine().applied().index;
        let min_applied_index = request.min_applied_index;
        if applied_index < min_applied_index {
            return Err(QueryError::Behind { applied_index, min_applied_index });
        }
        Ok(())
    }

    fn answer(&self, request: &Reads, query: &Bytes) -> Result<QueryOutcome, MachineError> {
        if query.len() > MAX_RESULT_BYTES {
            return Ok(Ok(too_large(query.len())));
        }
        let outcome = match (self.hosted.tables(), request.time_ms) {
            (Some(tables), _) => tables.answer(&for_tables(request, query))?,
            (None, Some(time_ms)) => Ok(self.machine().query_at(query, time_ms)?),
            (None, None) => Ok(self.machine().query(query)?),
        };

        let is_store = self.machine().name() == KV_TYPE;
        let max_bytes = if is_store { MAX_ANSWER_BYTES } else { MAX_RESULT_BYTES };
        Ok(outcome.map(|result| match result_bytes(&result) {
            bytes if bytes > max_bytes => too_large(bytes),
            _ => result,
        }))
    }

    /// Lists timers and failed work, or says why it cannot.
    pub(crate) fn timers(
        &self,
        mut selection: Selection,
    ) -> Result<Result<Listing, QuestionError>, MachineError> {
        let machine = self.machine();
        if !machine.is_running() {
            return Ok(Err(AccessError::Stopping.into()));
        }
        if !machine.has_timers() {
            let reason = "this program cannot list its timers".to_owned();
            return Ok(Err(QuestionError::Declined(reason)));
        }

        selection.waiting = selection.waiting.min(MAX_LISTED);
        selection.failed = selection.failed.min(MAX_LISTED);
        Ok(match machine.timers(&selection)? {
            Ok(mut listing) => {
                listing.applied_index = machine.applied().index;
                listing.waiting.truncate(selection.waiting as usize);
                listing.failed.truncate(selection.failed as usize);
                Ok(listing)
            }
            Err(reason) => Err(QuestionError::Declined(one_line(&reason))),
        })
    }
}

impl From<Unavailable> for QueryError {
    fn from(Unavailable(reason): Unavailable) -> Self {
        Self::Unavailable { reason }
    }
}

fn for_tables(request: &Reads, query: &Bytes) -> TablesQuery {
    let time_ms = request.time_ms.unwrap_or_default();
    TablesQuery { bytes: query.clone(), time_ms, is_watched: request.is_watched }
}

fn too_large(bytes: usize) -> CommandResult {
    let reason =
        format!("query or answer has {bytes} bytes, more than the limit of {MAX_RESULT_BYTES}");
    CommandResult::Refused(reason.into())
}
