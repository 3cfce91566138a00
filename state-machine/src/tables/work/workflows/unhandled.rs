//! A workflow that a [mistake](crate::tables::work::mistakes) of a step ends on the spot has neither finished nor compensated. So it fails.
//!
//! The refusal stays in the journal. A new version therefore only replays the workflow, and goes on if it catches the refusal.
//! Only an operator repeats the step, because a broken constraint can also be a debit that was rightly declined.
//!
//! A child passes such a refusal on, because its parent may catch it. The child is kept until its parent has ended, so that
//! a retry of the parent repeats the child's step. To start the child anew would repeat its charges.

use rusqlite::{OptionalExtension, Result, params};

use super::{Agent, Workflow};
use crate::tables::sql::Sql;

/// Returns the parent for whose retry this child is kept.
pub(crate) fn keeper_of(sql: &Sql, id: &str) -> Result<Option<String>> {
    let select = "SELECT parent FROM outrigger_workflows WHERE id = ? AND ended_ms IS NOT NULL AND delete_ms IS NULL AND parent IS NOT NULL";
    sql.own(select)?.query_one([id], |row| row.get(0)).optional()
}

impl Agent<'_> {
    /// Notes that the mistakes of the last wait have ended the function. Returns whether a parent gets the refusal.
    pub(crate) fn note_unhandled(&self, workflow: &Workflow) -> Result<bool> {
        let id = &workflow.id;
        let update = "UPDATE outrigger_steps SET is_unhandled = 1 WHERE workflow = ?1 AND is_mistake \
                      AND wait = (SELECT max(wait) FROM outrigger_steps WHERE workflow = ?1)";
        self.sql.change(update, params![id])?;

        // A parent that has withdrawn the step would get `Cancelled`, and in a race, a late success could hide the refusal.
        let select = "SELECT 1 FROM outrigger_workflows AS child JOIN outrigger_steps AS step ON workflow = parent AND number = parent_step \
                      WHERE child.id = ? AND step.ended_ms IS NULL AND withdrawn IS NULL \
                      AND NOT (is_first AND EXISTS (SELECT 1 FROM outrigger_steps WHERE workflow = step.workflow AND wait = step.wait \
                                                    AND number <> step.number AND link IS NOT NULL))";
        self.sql.own(select)?.exists([id])
    }

    /// Call it when all steps of an `all` have ended. That raises only its first refusal, so no code would ever see the mistake of
    /// a child behind a refusal of another kind. Such a child goes on without its parent, and so fails by itself.
    pub(super) fn detach_unseen_children(&mut self, id: &str, first_step: u32) -> Result<()> {
        let select = "SELECT number, link FROM outrigger_steps WHERE workflow = ?1 AND number > ?2 AND is_mistake AND kind = 'child' \
                      AND refusal <> (SELECT refusal FROM outrigger_steps WHERE workflow = ?1 AND number >= ?2 AND refusal IS NOT NULL \
                                      ORDER BY number LIMIT 1)";
        let unseen: Vec<(u32, String)> = self
            .sql
            .own(select)?
            .query_map(params![id, first_step], |row| row.try_into())?
            .collect::<Result<_>>()?;

        for (step, child) in unseen {
            let update =
                "UPDATE outrigger_steps SET is_mistake = NULL WHERE workflow = ? AND number = ?";
            self.sql.change(update, params![id, step])?;
            let detach = "UPDATE outrigger_workflows SET state = 'running', ended_ms = NULL, error = NULL, parent = NULL \
                          WHERE id = ? AND parent = ?";
            self.sql.change(detach, params![child, id])?;
            self.woken.push(child);
        }
        Ok(())
    }

    /// A version that catches the refusal has gone on, so no retry may repeat that step any more.
    pub(crate) fn note_handled(&self, id: &str) -> Result<()> {
        let update =
            "UPDATE outrigger_steps SET is_unhandled = NULL WHERE workflow = ? AND is_unhandled";
        self.sql.change(update, params![id]).map(drop)
    }

    /// Lets the children be deleted that were kept for a retry of this workflow, with their own such children.
    pub(super) fn release_refused_children(&self, id: &str, delete_ms: i64) -> Result<()> {
        let mut left = self.refused_children(id)?;
        while let Some(child) = left.pop() {
            let update = "UPDATE outrigger_workflows SET delete_ms = ? WHERE id = ?";
            self.sql.change(update, params![delete_ms, child])?;
            left.extend(self.refused_children(&child)?);
        }
        Ok(())
    }

    /// Lets the steps run again at which a workflow has failed for a mistake. Other workflows stay as they are.
    pub(crate) fn repeat_unhandled(&mut self, id: &str) -> Result<()> {
        if !self.sql.accounts_for_work() {
            return Ok(());
        }

        let mut left = vec![id.to_owned()];
        while let Some(id) = left.pop() {
            for child in self.refused_children(&id)? {
                let reopen = "UPDATE outrigger_steps SET ended_ms = NULL, refusal = NULL, detail = NULL, refusal_data = NULL, \
                              is_mistake = NULL, is_unhandled = NULL \
                              WHERE workflow = ?1 AND link = ?2 AND is_unhandled";
                if self.sql.change(reopen, params![id, child])? > 0 {
                    let revive = "UPDATE outrigger_workflows SET state = 'running', ended_ms = NULL, delete_ms = NULL, error = NULL WHERE id = ?";
                    self.sql.change(revive, params![child])?;
                    self.woken.push(child.clone());
                    left.push(child);
                }
            }

            // Without its row, a single call can get other arguments from a corrected version.
            let delete = "DELETE FROM outrigger_steps WHERE workflow = ?1 AND is_unhandled AND kind = 'call' AND number = wait \
                          AND number = (SELECT max(number) FROM outrigger_steps WHERE workflow = ?1)";
            if self.sql.change(delete, params![id])? == 0 {
                let reopen = "UPDATE outrigger_steps SET ended_ms = NULL, refusal = NULL, detail = NULL, refusal_data = NULL, \
                              is_mistake = NULL, is_unhandled = NULL \
                              WHERE workflow = ?1 AND is_unhandled AND kind = 'call'";
                self.sql.change(reopen, params![id])?;
            }
        }
        Ok(())
    }

    /// Returns the children that have passed a mistake to this workflow.
    fn refused_children(&self, id: &str) -> Result<Vec<String>> {
        if !self.sql.accounts_for_work() {
            return Ok(Vec::new());
        }
        let select = "SELECT child.id FROM outrigger_steps JOIN outrigger_workflows AS child ON child.id = link \
                      WHERE workflow = ?1 AND is_mistake AND parent = ?1 AND child.ended_ms IS NOT NULL";
        self.sql.own(select)?.query_map([id], |row| row.get(0))?.collect()
    }
}
