//! What an operator does to one workflow or timer.

use protocol::machine::failure::one_line;
use protocol::tables::Refusal;
use protocol::tables::edits::Action;
use serde_json::json;
use serde_json::value::RawValue;

use super::{Plans, RunMode, Step};
use crate::machine::{CommandResult, Position};
use crate::tables::sql::Failure;
use crate::tables::work::workflows::{self, State, Workflow};
use crate::tables::work::{self};

pub(super) fn refused(detail: impl Into<String>) -> CommandResult {
    Refusal::new("Refused", detail).into_result()
}

impl<M: RunMode> Step<'_, M> {
    pub(super) fn operate_workflow(
        &mut self,
        id: &str,
        action: &Action,
    ) -> Result<CommandResult, M::Stop> {
        let Some((state, name)) = workflows::state(&self.tables.sql, id)? else {
            return Ok(refused(format!(
                "there is no workflow {id:?}; `outrigger workflows` lists them"
            )));
        };
        if matches!(action, Action::Delete | Action::Retry)
            && let Some(parent) = workflows::keeper_of(&self.tables.sql, id)?
        {
            return Ok(refused(format!(
                "the workflow {id} has passed a refusal to its parent, and is kept until that has ended. \
                 If the parent has failed, `outrigger workflows retry {parent}` repeats the refused step"
            )));
        }

        self.budget.is_for_replays = true;
        let keep_ms = workflows::keep_ms(&self.tables.declaration, &name);
        let (mut agent, mut is_unread) = (self.agent(), false);
        match (action, state) {
            (Action::Delete, State::Ended) => workflows::delete(agent.sql, id)?,
            (Action::Delete, _) => {
                return Ok(refused(format!(
                    "the workflow {id} has not ended. Cancel or drop it first"
                )));
            }
            (_, State::Ended) => return Ok(refused(format!("the workflow {id} has ended"))),
            (Action::Retry, State::Running) => {
                return Ok(refused(format!(
                    "the workflow {id} has neither failed nor been parked. For an effect that it waits for, see `outrigger effects`"
                )));
            }
            (Action::Retry, State::Halted) => _ = self.retry_for_operator(id)?,
            (Action::Park, _) => agent.park(id)?,
            (Action::Drop, _) => self.drop_workflow(id, keep_ms)?,
            (Action::Cancel, _) => {
                if !agent.cancel(id)? {
                    return Ok(refused(format!(
                        "the workflow {id} was cancelled before. `outrigger workflows drop` ends it without its compensation"
                    )));
                }
            }
            (Action::Send(name, message), _) => {
                let Ok(message) = serde_json::from_str::<&RawValue>(message) else {
                    return Ok(refused("the message is no JSON"));
                };
                // A message stays in the journal for ever, and no type has checked that of an operator.
                let tried = Workflow::running(agent.sql, id)?
                    .and_then(|it| it.with_message(name, message, agent.time_ms));
                if let Some(workflow) = &tried
                    && let Err(unfit) = workflow.judge(self.replay(workflow)?)
                {
                    return Ok(refused(format!(
                        "nothing was sent, because the workflow {id} would fail with this message: {unfit}"
                    )));
                }
                is_unread = tried.is_none();
                match self.agent().send(id, name, message) {
                    Ok(()) | Err(Failure::TimeIsOver) => {}
                    Err(Failure::Rejected { detail, .. }) => return Ok(refused(detail)),
                    Err(Failure::Machine(error)) => return Err(error.into()),
                }
            }
        }
        self.wake_workflows()?;
        *self.plans = Plans { wake_at_ms: work::next_due(&self.tables.sql)?, have_changed: true };
        let after = workflows::describe_with_failure(&self.tables.sql, id)?;
        let after: serde_json::Value =
            after.and_then(|it| serde_json::from_str(&it).ok()).unwrap_or_default();
        Ok(CommandResult::Done(
            json!({ "state": after["state"], "error": after["error"], "is_unread": is_unread, "cancelled_too_late": after["cancelled_too_late"] == true })
                .to_string()
                .into(),
        ))
    }

    pub(super) fn operate_timer(
        &mut self,
        id: &str,
        fires: bool,
    ) -> Result<CommandResult, M::Stop> {
        let (sql, at) = (&self.tables.sql, Position::of(id).filter(|at| work::timer_id(*at) == id));
        let has_failed = match at {
            Some(at) if fires && let Some(timer) = work::take(sql, at, false)? => {
                if let Some(pause) = self.pause_of(&timer)?.filter(|_| timer.workflow.is_none()) {
                    let reason = format!(
                        "{} is paused. The timer waits for `outrigger resume {pause}`",
                        timer.name
                    );
                    timer.hold(sql, &pause, self.time_ms)?;
                    return Ok(refused(reason));
                }
                usize::from(self.run_task(timer)?) + self.wake_workflows()? > 0
            }
            Some(at) if !fires && work::cancel(sql, at)? => false,
            Some(_) | None => {
                let others = if fires {
                    ""
                } else {
                    ". A schedule, or the timer of a workflow, cannot be cancelled"
                };
                return Ok(refused(format!(
                    "no timer {:?} waits{others}; `outrigger timers` lists them",
                    one_line(id)
                )));
            }
        };
        self.plans.wake_at_ms = work::next_due(&self.tables.sql)?;
        Ok(CommandResult::Done(json!({ "has_failed": has_failed }).to_string().into()))
    }
}
