//! What an operator does to the work of a version. The command selects it, and the edits name it by its ids.

use protocol::machine::failure::one_line;
use protocol::tables::edits::{Bulk, Handled, MAX_SELECTED};
use rusqlite::{OptionalExtension, Result, Row, params};
use serde_json::json;

use super::operations::refused;
use super::{Plans, RunMode, Step};
use crate::machine::{CommandResult, Event, Position};
use crate::tables::work::origins::{self, Paused};
use crate::tables::work::workflows::{self, State};
use crate::tables::work::{self, DISCARD_EFFECT, effect_keys, key, number_at, pauses};

/// A row of `outrigger_effects`.
struct Queued {
    name: String,
    time_ms: u64,
    /// For its receiver.
    id: Option<String>,
    step: Option<(String, u32)>,
    is_withdrawn: bool,
    origins: Option<String>,
}

impl Queued {
    fn of(row: &Row<'_>) -> Result<Self> {
        Ok(Self {
            name: row.get(2)?,
            time_ms: number_at(row, 4)?,
            id: row.get(8)?,
            step: row.get::<_, Option<String>>(9)?.zip(row.get(10)?),
            is_withdrawn: row.get::<_, Option<bool>>(11)?.is_some(),
            origins: row.get(12)?,
        })
    }
}

impl<M: RunMode> Step<'_, M> {
    pub(super) fn pause_version(
        &mut self,
        version: &str,
        is_paused: bool,
    ) -> Result<CommandResult> {
        let sql = &self.tables.sql;
        let Some(is_news) = origins::set_pause(sql, version, is_paused, self.time_ms)? else {
            return Ok(refused(format!(
                "the tables do not remember a version {}",
                one_line(version)
            )));
        };

        pauses::release(sql, &self.tables.paused)?;
        *self.plans = Plans { wake_at_ms: work::next_due(sql)?, have_changed: true };
        Ok(CommandResult::Done(json!({ "is_news": is_news }).to_string().into()))
    }

    pub(super) fn operate_many(&mut self, action: Bulk, ids: Vec<String>) -> Result<CommandResult> {
        if ids.len() > MAX_SELECTED {
            return Ok(refused(format!("one entry takes at most {MAX_SELECTED} ids")));
        }

        let mut handled = Handled::default();
        for id in ids {
            if self.operate_one(action, &id, &mut handled.maybe_sent)? {
                handled.done.push(id);
            }
        }
        *self.plans = Plans { wake_at_ms: work::next_due(&self.tables.sql)?, have_changed: true };
        Ok(CommandResult::Done(json!(handled).to_string().into()))
    }

    /// Returns whether there was such work.
    fn operate_one(
        &mut self,
        action: Bulk,
        id: &str,
        maybe_sent: &mut Vec<String>,
    ) -> Result<bool> {
        let sql = &self.tables.sql;
        let at = Position::of(id).unwrap_or_default();
        match (action, workflows::state(sql, id)?) {
            (Bulk::FreeKeys, _) => effect_keys::free(sql, id),
            (Bulk::DropEffects, _) => self.drop_effect(at, maybe_sent),
            (Bulk::DropTimers, _) => {
                let [entry, number] = key(at);
                let delete = "DELETE FROM outrigger_work WHERE entry = ? AND number = ? AND workflow IS NULL";
                Ok(sql.change(delete, params![entry, number])? > 0)
            }
            (Bulk::DropWorkflows, Some((State::Running | State::Halted, _))) => {
                self.drop_family(id, maybe_sent).map(|()| true)
            }
            (Bulk::RetryWorkflows, Some((State::Halted, name))) => {
                self.agent().repeat_unhandled(id)?;
                self.agent().resume(id)?;
                self.agent().wake_later(id, &name).map(|()| true)
            }
            (Bulk::DeleteWorkflows, Some((State::Ended, _))) => {
                workflows::delete(sql, id).map(|()| true)
            }
            (Bulk::DropWorkflows | Bulk::RetryWorkflows | Bulk::DeleteWorkflows, _) => Ok(false),
        }
    }

    fn queued(&self, at: Position) -> Result<Option<Queued>> {
        let select = "SELECT * FROM outrigger_effects WHERE entry = ? AND number = ?";
        self.tables.sql.own(select)?.query_one(key(at), Queued::of).optional()
    }

    /// Lets the operator send an effect again, corrected, if its receiver cannot know its id. Returns whether that is so.
    ///
    /// Failed attempts are not in the log. So only a pause proves that, if it is older than the effect and its key.
    pub(super) fn free_untried_key(&self, at: Position) -> Result<bool> {
        let sql = &self.tables.sql;
        let Some(Queued { name, time_ms, id: Some(id), origins, .. }) = self.queued(at)? else {
            return Ok(false);
        };

        let pauses = self.tables.pauses.iter();
        let of_effect =
            pauses.filter(|it| it.function.as_ref().is_none_or(|function| *function == name));
        let known_ms = effect_keys::first_use_ms(sql, &id)?.unwrap_or(time_ms);
        let was_paused = of_effect.map(|it| it.since_ms).any(|since_ms| since_ms < known_ms);

        // The pause of a version has not held the effects of others, which can have had this key.
        let versions = origins::of_work(sql, at.0, origins.as_deref())?;
        let was_held = Paused::read(sql)?
            .of_any(&versions)
            .is_some_and(|span| span.since_ms < time_ms && known_ms == time_ms);

        // After a restore, the old cluster may have ended the pause later.
        let is_untried = (was_paused || was_held) && !self.tables.holds_effects;
        if is_untried {
            effect_keys::free(sql, &id)?;
        }
        Ok(is_untried)
    }

    /// Returns the ids of the effects, or of the children, that a workflow waits for.
    fn links(&self, id: &str, kind: &str) -> Result<Vec<String>> {
        let select = "SELECT link FROM outrigger_steps WHERE workflow = ? AND kind = ? AND ended_ms IS NULL AND link IS NOT NULL";
        self.tables.sql.own(select)?.query_map([id, kind], |row| row.get(0))?.collect()
    }

    fn effects_of(&self, id: &str) -> Result<Vec<Position>> {
        Ok(self.links(id, "effect")?.iter().filter_map(|link| Position::of(link)).collect())
    }

    /// For a single workflow. Its effects are only withdrawn, so their outcome functions still hear of that.
    pub(super) fn drop_workflow(&mut self, id: &str, keep_ms: u64) -> Result<()> {
        self.effects_of(id)?.into_iter().try_for_each(|at| self.free_untried_key(at).map(drop))?;
        self.agent().drop_workflow(id, keep_ms)
    }

    /// Children that were only cancelled would compensate with their wrong amounts.
    fn drop_family(&mut self, id: &str, maybe_sent: &mut Vec<String>) -> Result<()> {
        let select = "SELECT parent, parent_step FROM outrigger_workflows WHERE id = ? AND parent IS NOT NULL";
        let parent: Option<(String, u32)> =
            self.tables.sql.own(select)?.query_one([id], |row| row.try_into()).optional()?;
        if let Some((parent, step)) = parent {
            self.park_before(&parent, step, &origins::of_workflow(&self.tables.sql, id)?)?;
        }

        let mut left = vec![id.to_owned()];
        while let Some(id) = left.pop() {
            let Some((State::Running | State::Halted, name)) =
                workflows::state(&self.tables.sql, &id)?
            else {
                continue;
            };
            left.extend(self.links(&id, "child")?);
            let effects = self.effects_of(&id)?;

            let keep_ms = workflows::keep_ms(&self.tables.declaration, &name);
            self.agent().drop_workflow(&id, keep_ms)?;
            for at in effects {
                self.drop_effect(at, maybe_sent)?;
            }
        }
        Ok(())
    }

    /// Parks a workflow whose step is dropped, and lets the versions of that step select it.
    fn park_before(&mut self, id: &str, step: u32, versions: &str) -> Result<()> {
        self.agent().park(id)?;
        let sql = &self.tables.sql;
        let update =
            "UPDATE outrigger_workflows SET continued = coalesce(continued, '') || ? WHERE id = ?";
        sql.change(update, params![versions, id])?;

        // Without the step, a `retry` asks for it again, with the arguments of the version that runs then.
        let delete = "DELETE FROM outrigger_steps WHERE workflow = ?1 AND number = ?2 AND wait = ?2 \
                      AND ended_ms IS NULL AND withdrawn IS NULL \
                      AND NOT EXISTS (SELECT 1 FROM outrigger_steps WHERE workflow = ?1 AND number > ?2)";
        sql.change(delete, params![id, step]).map(drop)
    }

    fn drop_effect(&mut self, at: Position, maybe_sent: &mut Vec<String>) -> Result<bool> {
        let Some(Queued { id, step, is_withdrawn, origins, .. }) = self.queued(at)? else {
            return Ok(false);
        };
        if !self.free_untried_key(at)? {
            maybe_sent.push(id.unwrap_or_else(|| work::effect_id(self.tables.cluster, at, None)));
        }
        let [entry, number] = key(at);
        self.tables.sql.change(DISCARD_EFFECT, params![entry, number])?;

        let Some((workflow, step)) = step else { return Ok(true) };
        if !is_withdrawn {
            let versions = origins::of_work(&self.tables.sql, at.0, origins.as_deref())?;
            self.park_before(&workflow, step, &versions)?;
        }
        let dropped = Event::outcome("", Err("dropped by an operator".to_owned()));
        self.agent().end_effect(&workflow, step, &dropped).map(|()| true)
    }
}
