//! A workflow with its journal, as the program gets it.
//!
//! A cancellation is only a flag. Whether the function has been told follows from the journal. Whether it is compensating
//! is what its library says with a step. A step after a refusal for which the library says nothing is *unmarked*. It may be a refund,
//! which must not be cut short, or a charge, which must not begin. So a cancellation that meets such a step lets the workflow fail.

use std::collections::BTreeMap;

use rusqlite::types::ValueRef;
use rusqlite::{OptionalExtension, Result, Row};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::replay::{NewStep, NewWait};
use crate::tables::sql::Sql;
use crate::tables::work::{causes, json_at, newer, number_at};

/// The value of `withdrawn` for a step that another step of its wait has beaten.
pub(super) const LOST: &str = "lost";
/// The same for a step whose workflow was cancelled.
pub(super) const CANCELLED: &str = "cancelled";

/// The place of this column in `outrigger_workflows`.
const GUESSES_COMPENSATION: usize = 22;

#[derive(Debug, Serialize)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Workflow {
    pub(crate) id: String,
    #[serde(skip)]
    pub(crate) name: String,
    #[serde(skip)]
    pub(crate) args: Box<RawValue>,
    started_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) edition: Option<u16>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_child: bool,
    /// The changes at which it has taken the new way.
    pub(super) changes: Vec<String>,
    /// Those at which it has taken the old way first, each with the number of waits before its new way.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) changed_at: BTreeMap<String, u32>,
    pub(super) waits: Vec<Wait>,
    #[serde(skip)]
    pub(super) cause: String,
    #[serde(skip)]
    is_cancelled: bool,
    /// Whether it has begun before level 15, or with an older package. Its unmarked steps then count as compensation, up to the next pause.
    #[serde(skip)]
    pub(crate) guesses_compensation: bool,
}

/// The steps that the function waits for at one time.
#[derive(Debug, Serialize)]
pub(crate) struct Wait {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) first: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    winner: Option<usize>,
    #[serde(skip)]
    pub(super) compensates: Option<bool>,
    pub(super) steps: Vec<Step>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Step {
    #[serde(skip)]
    pub(crate) number: u32,
    pub(super) kind: Kind,
    pub(crate) name: String,
    pub(crate) args: Box<RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) refused: Option<Refused>,
    #[serde(skip)]
    ended_ms: Option<u64>,
    #[serde(skip)]
    withdrawn: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Refused {
    pub(crate) kind: String,
    pub(crate) detail: String,
    /// Its attributes. Only the library reads them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<Box<RawValue>>,
    /// Whether it is a [mistake](crate::tables::work::mistakes) of a step, or has ended a child as one.
    #[serde(skip)]
    pub(crate) is_mistake: bool,
}

impl Refused {
    pub(super) fn new(kind: &str, detail: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), detail: detail.into(), data: None, is_mistake: false }
    }

    pub(super) fn data(&self) -> Option<&str> {
        self.data.as_deref().map(RawValue::get)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Call,
    Effect,
    Sleep,
    Receive,
    Child,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        ["call", "effect", "sleep", "receive", "child"][self as usize]
    }

    pub(super) fn at(row: &Row<'_>, column: usize) -> Result<Self> {
        let (name, all) = (
            row.get_ref(column)?.as_str()?,
            [Self::Call, Self::Effect, Self::Sleep, Self::Receive, Self::Child],
        );
        all.into_iter()
            .find(|it| it.name() == name)
            .ok_or(rusqlite::Error::InvalidColumnIndex(column))
    }

    /// Whether such a step does nothing but wait.
    pub(super) fn is_pause(self) -> bool {
        matches!(self, Self::Sleep | Self::Receive)
    }
}

impl Workflow {
    /// `None` if it does not exist, is halted, or has ended.
    pub(crate) fn running(sql: &Sql, id: &str) -> Result<Option<Self>> {
        // A replay check also reads tables that lack the last columns.
        let select = "SELECT * FROM outrigger_workflows WHERE id = ? AND state = 'running'";
        let read = |row: &Row<'_>| {
            let changed_at: String = newer(row, 16)?.unwrap_or_default();
            Ok(Self {
                id: id.to_owned(),
                name: row.get(1)?,
                args: json_at(row, 12)?,
                started_ms: number_at(row, 4)?,
                changes: serde_json::from_str(row.get_ref(11)?.as_str()?).unwrap_or_default(),
                waits: Vec::new(),
                cause: row.get(10)?,
                is_cancelled: row.get(7)?,
                is_child: row.get_ref(8)? != ValueRef::Null,
                edition: newer(row, 15)?,
                changed_at: serde_json::from_str(&changed_at).unwrap_or_default(),
                guesses_compensation: !sql.accounts_for_work()
                    || newer::<bool>(row, GUESSES_COMPENSATION)?.is_some(),
            })
        };
        let Some(mut it) = sql.own(select)?.query_one([id], read).optional()? else {
            return Ok(None);
        };
        let mut select =
            sql.own("SELECT * FROM outrigger_steps WHERE workflow = ? ORDER BY number")?;
        let mut rows = select.query([id])?;
        while let Some(row) = rows.next()? {
            let number = row.get(1)?;
            let first_of_wait: u32 = row.get(2)?;
            if number == first_of_wait {
                it.waits.push(Wait {
                    first: row.get(3)?,
                    ended_ms: None,
                    winner: None,
                    compensates: newer(row, 14)?,
                    steps: Vec::new(),
                });
            }
            let json = |column| {
                let is_there =
                    column < row.as_ref().column_count() && row.get_ref(column)? != ValueRef::Null;
                is_there.then(|| json_at(row, column)).transpose()
            };
            let (refusal, data): (Option<String>, _) = (row.get(12)?, json(15)?);
            let is_mistake = newer::<bool>(row, 16)?.is_some();
            let step = Step {
                number,
                kind: Kind::at(row, 4)?,
                name: row.get(5)?,
                args: json_at(row, 10)?,
                value: json(11)?,
                refused: refusal.zip(row.get(13)?).map(|(kind, detail)| Refused {
                    kind,
                    detail,
                    data,
                    is_mistake,
                }),
                ended_ms: row.get::<_, Option<i64>>(7)?.map(i64::cast_unsigned),
                withdrawn: row.get(8)?,
            };
            if let Some(wait) = it.waits.last_mut() {
                wait.steps.push(step);
            }
        }
        it.waits.iter_mut().for_each(Wait::sum_up);
        Ok(Some(it))
    }

    /// Whether it has asked for no step yet.
    pub(crate) fn is_at_start(&self) -> bool {
        self.waits.is_empty()
    }

    /// Returns the workflow as this message would leave it, if a step waits for the message. No row changes.
    pub(crate) fn with_message(
        mut self,
        name: &str,
        message: &RawValue,
        time_ms: u64,
    ) -> Option<Self> {
        let wait = self.waits.last_mut()?;
        let step = wait
            .steps
            .iter_mut()
            .find(|it| it.kind == Kind::Receive && it.name == name && it.is_wanted())?;
        (step.ended_ms, step.value) =
            (Some(time_ms), RawValue::from_string(message.get().replace(['\n', '\r'], "")).ok());
        for loser in wait.steps.iter_mut().filter(|it| wait.first && it.ended_ms.is_none()) {
            let refused = Refused::new("Cancelled", "");
            (loser.ended_ms, loser.withdrawn, loser.refused) =
                (Some(time_ms), Some(LOST.to_owned()), Some(refused));
        }
        wait.sum_up();
        Some(self)
    }

    pub(crate) fn open_wait(&self) -> Option<&Wait> {
        self.waits.last().filter(|it| it.ended_ms.is_none())
    }

    pub(super) fn ended_waits(&self) -> &[Wait] {
        &self.waits[..self.waits.len() - usize::from(self.open_wait().is_some())]
    }

    /// Steps are counted from 1.
    pub(crate) fn next_number(&self) -> u32 {
        self.waits.last().and_then(|it| it.steps.last()).map_or(1, |it| it.number + 1)
    }

    pub(super) fn bytes(&self) -> usize {
        let of_step = |it: &Step| {
            it.args.get().len()
                + it.value.as_ref().map_or(0, |it| it.get().len())
                + it.refused
                    .as_ref()
                    .map_or(0, |it| it.detail.len() + it.data().map_or(0, str::len))
        };
        self.waits.iter().flat_map(|it| &it.steps).map(of_step).sum()
    }

    /// Returns the id of the effect of a step, or the cause of what it plans. `new` are the steps before it that the journal lacks.
    ///
    /// Only equal steps are counted, because after a restore, the workflow can come to this one by a longer way.
    pub(crate) fn cause_of(
        &self,
        number: u32,
        new: &[NewStep],
        name: &str,
        args: &RawValue,
    ) -> String {
        let old = self.waits.iter().flat_map(|it| &it.steps).take_while(|it| it.number < number);
        let earlier = old
            .map(|it| (&*it.name, it.args.get()))
            .chain(new.iter().map(|it| (&*it.name, it.args().get())));
        let args = causes::as_asked(args.get());
        // The beginning is enough to tell most apart, and reading them all would take quadratic time.
        let start = args.strip_suffix('}').unwrap_or_default();
        let earlier = earlier.filter(|it| it.1.starts_with(start));
        let count = earlier.filter(|it| it.0 == name && causes::as_asked(it.1) == args).count();
        causes::hash(&[&self.cause, &count.to_string(), name, &args])
    }

    /// Whether the function has got `Cancelled`. It gets that only once, so that its compensation can run.
    pub(super) fn knows_of_cancellation(&self) -> bool {
        self.ended_waits()
            .iter()
            .filter_map(Wait::refusal)
            .any(|it| it.withdrawn.as_deref() == Some(CANCELLED))
    }

    /// Whether it was cancelled, and the function has not been told.
    pub(crate) fn is_owed_cancellation(&self) -> bool {
        self.is_cancelled && !self.knows_of_cancellation()
    }

    /// Whether the steps that follow a refusal have come neither to a pause, nor to a wait that is said to be no compensation.
    fn is_compensating(&self) -> bool {
        let decides = |it: &&Wait| {
            it.refusal().is_some()
                || it.compensates == Some(false)
                || it.steps.iter().any(|step| step.kind.is_pause())
        };
        self.ended_waits().iter().rfind(decides).is_some_and(|it| it.refusal().is_some())
    }

    /// Whether the function has caught a refusal, and has not said since whether it compensates or goes on.
    fn follows_refusal(&self) -> bool {
        let decides = |wait: &&Wait| wait.refusal().is_some() || wait.compensates.is_some();
        let newest = self.ended_waits().iter().rfind(decides);
        newest.is_some_and(|wait| wait.refusal().is_some() || wait.compensates == Some(true))
    }

    fn is_unmarked_at(
        &self,
        compensates: Option<bool>,
        mut kinds: impl Iterator<Item = Kind>,
    ) -> bool {
        // A cancellation always interrupts a `receive`, and comes only once.
        compensates.is_none()
            && !self.guesses_compensation
            && self.follows_refusal()
            && !self.knows_of_cancellation()
            && !kinds.any(|kind| kind == Kind::Receive)
    }

    /// Whether nobody knows what a cancellation should do to this wait.
    pub(crate) fn is_unmarked(&self, wait: &NewWait) -> bool {
        self.is_unmarked_at(wait.compensates, wait.steps.iter().map(|step| step.kind))
    }

    /// Whether a cancellation has met the open wait, and that wait is unmarked.
    pub(crate) fn must_mark_open_wait(&self) -> bool {
        self.open_wait().is_some_and(|wait| {
            self.is_owed_cancellation()
                && wait.steps.iter().any(Step::is_wanted)
                && self.is_unmarked_at(wait.compensates, wait.steps.iter().map(|step| step.kind))
        })
    }

    /// Returns the first step of the last wait whose refusal is a mistake.
    pub(crate) fn mistake(&self) -> Option<&Step> {
        let is_mistake = |step: &&Step| step.refused.as_ref().is_some_and(|it| it.is_mistake);
        self.waits.last()?.steps.iter().find(is_mistake)
    }

    /// Returns the step whose mistake ends the function on the spot, if that ends with this refusal.
    ///
    /// `all` raises only its first refusal, so the mistake can be that of a later step.
    pub(crate) fn unhandled_mistake(&self, end: &Refused) -> Option<&Step> {
        let raised = self.waits.last()?.refusal()?.refused.as_ref()?;
        self.mistake().filter(|_| raised.kind == end.kind)
    }

    fn must_cancel_at(
        &self,
        compensates: Option<bool>,
        mut kinds: impl Iterator<Item = Kind>,
    ) -> bool {
        self.is_owed_cancellation()
            && match compensates {
                // A refund may sleep between its tries. But a message need never come.
                Some(true) => kinds.any(|it| it == Kind::Receive),
                Some(false) => true,
                None => {
                    !self.guesses_compensation
                        || kinds.any(Kind::is_pause)
                        || !self.is_compensating()
                }
            }
    }

    /// Whether the function gets `Cancelled` in place of this wait.
    pub(crate) fn must_cancel(&self, wait: &NewWait) -> bool {
        self.must_cancel_at(wait.compensates, wait.steps.iter().map(|it| it.kind))
    }

    /// Whether the open wait has steps that a cancellation must withdraw.
    pub(crate) fn must_cancel_open_wait(&self) -> bool {
        self.open_wait().is_some_and(|wait| {
            wait.steps.iter().any(Step::is_wanted)
                && self.must_cancel_at(wait.compensates, wait.steps.iter().map(|it| it.kind))
        })
    }
}

impl Wait {
    /// Returns the number of its first step.
    pub(crate) fn number(&self) -> u32 {
        self.steps[0].number
    }

    /// No step outlives its wait, so also a `first` has ended only when all of its steps have.
    fn sum_up(&mut self) {
        self.ended_ms =
            self.steps.iter().try_fold(0, |last_ms, it| Some(it.ended_ms?.max(last_ms)));
        if self.first && self.ended_ms.is_some() {
            // The function must learn of a step that has succeeded although the time was over, or the workflow was cancelled.
            let find = |is_winner: fn(&Step) -> bool| self.steps.iter().position(is_winner);
            self.winner = find(|it| it.withdrawn.is_none() && !it.is_timeout())
                .or_else(|| find(|it| it.withdrawn.is_some() && it.value.is_some()))
                .or_else(|| find(|it| it.withdrawn.is_none()))
                .or(Some(0));
        }
    }

    /// Returns the step whose refusal the function gets.
    fn refusal(&self) -> Option<&Step> {
        let seen = self.winner.map_or(&self.steps[..], |at| &self.steps[at..=at]);
        seen.iter().find(|it| it.refused.is_some())
    }

    /// Returns the commands that have not run yet.
    pub(crate) fn open_calls(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|it| it.kind == Kind::Call && it.is_wanted())
    }
}

impl Step {
    /// Describes a step that was refused.
    pub(crate) fn describe_refusal(&self) -> String {
        let refusal =
            self.refused.as_ref().map_or_default(|it| format!("{}: {}", it.kind, it.detail));
        format!("step {}, the {} of {}: {refusal}", self.number, self.kind.name(), self.name)
    }

    fn is_timeout(&self) -> bool {
        self.kind == Kind::Sleep || self.kind == Kind::Receive && self.refused.is_some()
    }

    fn is_wanted(&self) -> bool {
        self.ended_ms.is_none() && self.withdrawn.is_none()
    }
}
