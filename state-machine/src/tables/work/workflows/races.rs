//! Decides a `first` when all its steps have ended, so that no success is hidden.
//!
//! An effect or a child can succeed while the winner cancels it. The function must learn of that, because it may be a charge.
//! The journal already lets such a late success win over a timeout. A message or a refusal that has come first *loses* here, too:
//! its row is marked as lost. So the rows alone say who has won, and the waits that have ended earlier keep their winners.

use rusqlite::{OptionalExtension, Result, params};

use super::Agent;
use super::journal::LOST;

impl Agent<'_> {
    /// Call it when the last open step of a `first` has ended.
    pub(super) fn let_late_success_win(&self, id: &str, first_step: u32) -> Result<()> {
        let select = "SELECT number, kind = 'receive' AND value IS NOT NULL FROM outrigger_steps \
                      WHERE workflow = ?1 AND number >= ?2 \
                      AND withdrawn IS NULL AND (kind = 'receive' OR value IS NULL) \
                      AND EXISTS (SELECT 1 FROM outrigger_steps WHERE workflow = ?1 AND number >= ?2 \
                                  AND withdrawn IS NOT NULL AND value IS NOT NULL)";
        let beaten: Option<(u32, bool)> = self
            .sql
            .own(select)?
            .query_one(params![id, first_step], |row| row.try_into())
            .optional()?;
        let Some((step, has_message)) = beaten else { return Ok(()) };

        if has_message {
            // It is older than each message of its name that waits, so it goes before all.
            let insert = "INSERT INTO outrigger_messages \
                          SELECT ?1, coalesce((SELECT min(entry) FROM outrigger_messages WHERE workflow = ?1), ?3) - 1, 0, name, ended_ms, value \
                          FROM outrigger_steps WHERE workflow = ?1 AND number = ?2";
            self.sql.change(insert, params![id, step, self.index.cast_signed()])?;
        }
        let update = "UPDATE outrigger_steps SET withdrawn = ?, value = NULL, refusal = coalesce(refusal, 'Cancelled'), \
                      detail = coalesce(detail, 'another step has succeeded, so the message stays for the next receive') \
                      WHERE workflow = ? AND number = ?";
        self.sql.change(update, params![LOST, id, step]).map(drop)
    }
}
