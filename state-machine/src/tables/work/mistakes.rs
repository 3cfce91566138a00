//! A refusal is a *mistake* unless the author of the program has raised it.
//!
//! The author's own refusal of a timer means that nothing is left to do. But nobody has meant a broken constraint, or a message
//! to a workflow that has ended. A client would see such a refusal. Background work has no client, so it is kept as failed work.

use protocol::tables::{Refusal, UNKNOWN_NAME};

use super::Run;
use crate::tables::sql::{CONSTRAINT, INVALID_VALUE, Sql};

/// The kinds that the node and the packages raise, apart from the two that were mistakes at level 14 already.
const FURTHER_KINDS: [&str; 11] = [
    "CommandFailed",
    "InvalidArguments",
    "KeyReused",
    "NoWorkflow",
    "NotFound",
    "QueryFailed",
    "TooManyEffects",
    "TooManyMessages",
    "Unavailable",
    "WorkflowExists",
    UNKNOWN_NAME,
];

impl Run<'_> {
    /// Whether the refusal with which this run has ended is a mistake.
    pub(crate) fn is_mistake(&self, sql: &Sql, refusal: &Refusal) -> bool {
        let kind = &*refusal.error;
        let is_of_sql = [CONSTRAINT, INVALID_VALUE].contains(&kind);
        if !sql.accounts_for_work() {
            return is_of_sql;
        }

        // Only a library knows that a class of the author has one of our names. And the node can end a run by itself, whatever
        // the program raises then, but only with the kinds of SQL.
        match self.remarks.get().and_then(|remarks| remarks.is_by_author) {
            Some(is_by_author) => is_of_sql || !is_by_author,
            None => is_of_sql || FURTHER_KINDS.contains(&kind),
        }
    }
}
