//! Reads how the replay of a workflow has ended, and decides whether the code fits the journal.

use std::collections::BTreeMap;

use protocol::machine::tables::{Refusal, is_name};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::Outcome;
use super::journal::{Kind, Refused, Workflow};
use crate::tables::run::{End, arguments, check_name, even_null};
use crate::tables::sql::Failure;
use crate::tables::work::MAX_ARGS_BYTES;

/// Each wake-up reads and replays the whole journal.
const MAX_STEPS: usize = 1000;
const MAX_JOURNAL_BYTES: usize = 4 << 20;
/// Most names that a workflow gives to `changed`.
const MAX_CHANGES: usize = 100;
/// Characters of the arguments of a step that an error shows.
const SHOWN_CHARS: usize = 60;

/// What a workflow does after the steps in its journal.
pub(crate) enum Next {
    /// It has come to its open wait.
    Waits,
    Wait(NewWait),
    Ends(Outcome),
    Again(Box<RawValue>),
}

/// For each change that the function has asked about: whether it takes the new way.
pub(crate) type Changes = BTreeMap<String, bool>;

#[derive(Deserialize)]
pub(crate) struct NewWait {
    #[serde(default)]
    pub(super) first: bool,
    pub(super) steps: Vec<NewStep>,
}

#[derive(Deserialize)]
pub(crate) struct NewStep {
    pub(super) kind: Kind,
    #[serde(default)]
    pub(crate) name: String,
    args: Option<Box<RawValue>>,
    pub(super) after_ms: Option<u64>,
    pub(super) tries: Option<u32>,
    pub(super) give_up_after_ms: Option<u64>,
    pub(super) then: Option<String>,
}

#[derive(Deserialize)]
struct Answer {
    passed: usize,
    wait: Option<NewWait>,
    #[serde(default)]
    matches: bool,
    #[serde(default, deserialize_with = "even_null")]
    result: Option<Box<RawValue>>,
    refused: Option<Refused>,
    again: Option<Box<RawValue>>,
    #[serde(default)]
    changes: Changes,
}

/// Why a workflow cannot go on with this code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("step {number} was {was}, but the code now {now}")]
    Differs { number: u32, was: String, now: String },
    #[error("{0}")]
    Failed(String),
    #[error("its journal would have more than {MAX_STEPS} steps or {} MiB. End each round of a long loop with flow.again", MAX_JOURNAL_BYTES >> 20)]
    TooLong,
    #[error("the answer of its library is invalid: {0}")]
    Invalid(String),
}

impl From<Failure> for Unfit {
    fn from(failure: Failure) -> Self {
        Self::Failed(if let Failure::Rejected { detail, .. } = failure {
            detail
        } else {
            format!("{failure:?}")
        })
    }
}

impl NewWait {
    /// Returns the command that it calls, if it does nothing else.
    pub(crate) fn only_call(&self) -> Option<&NewStep> {
        self.steps
            .first()
            .filter(|it| it.kind == Kind::Call && self.steps.len() == 1 && !self.first)
    }

    fn check(&mut self, workflow: &Workflow) -> Result<(), Unfit> {
        for step in &mut self.steps {
            // A sleep has no name.
            let name = if step.kind == Kind::Sleep { "sleep" } else { &step.name };
            step.args = Some(arguments(name, step.args.as_deref())?);
            step.then.iter().try_for_each(|name| check_name(name))?;
        }
        let bytes = workflow.bytes()
            + self.steps.iter().map(|it| it.name.len() + it.args().get().len()).sum::<usize>();
        if workflow.next_number() as usize - 1 + self.steps.len() > MAX_STEPS
            || bytes > MAX_JOURNAL_BYTES
        {
            return Err(Unfit::TooLong);
        }
        if self.steps.is_empty() {
            Err(Unfit::Invalid("a wait has no step".to_owned()))
        } else {
            Ok(())
        }
    }
}

impl NewStep {
    pub(crate) fn args(&self) -> &RawValue {
        self.args.as_deref().unwrap_or(RawValue::NULL)
    }
}

/// Describes the steps of a wait.
fn words<'a>(
    is_first: bool,
    steps: impl ExactSizeIterator<Item = (Kind, &'a str, &'a RawValue)>,
) -> String {
    let count = steps.len();
    let word = |(kind, name, args): (Kind, &str, &RawValue)| {
        let mut shown: String = args.get().chars().take(SHOWN_CHARS).collect();
        shown.extend((shown.len() < args.get().len()).then_some('…'));
        let shown = if kind.is_pause() { "" } else { &shown };
        format!("{} {name} {shown}", kind.name()).trim_end().to_owned()
    };
    let shown = steps.take(2).map(word).collect::<Vec<_>>().join(", ");
    let more = if count > 2 { format!(", and {} more", count - 2) } else { String::new() };
    if is_first || count > 1 {
        format!("`{}({shown}{more})`", if is_first { "first" } else { "all" })
    } else {
        format!("`{shown}`")
    }
}

impl Workflow {
    /// Returns what the function does next, if it has come through the journal.
    pub(crate) fn judge(&self, end: End) -> Result<(Next, Changes), Unfit> {
        let mut answer: Answer = match end {
            End::Value(json) => {
                serde_json::from_slice(&json).map_err(|why| Unfit::Invalid(why.to_string()))?
            }
            End::Refused(Refusal { detail: error, .. })
            | End::Raised(error)
            | End::Failed(error) => {
                return Err(Unfit::Failed(error));
            }
        };
        let changes = std::mem::take(&mut answer.changes);
        if changes.len() > MAX_CHANGES || changes.keys().any(|it| it.len() > MAX_CHANGES) {
            return Err(Unfit::Failed(format!(
                "flow.changed takes at most {MAX_CHANGES} names of at most {MAX_CHANGES} bytes"
            )));
        }
        if answer.passed > self.ended_waits().len() {
            return Err(Unfit::Invalid("it has passed more waits than have ended".to_owned()));
        }
        let next = match self.waits.get(answer.passed) {
            None => self.next(answer)?,
            Some(_) if answer.matches && answer.passed == self.ended_waits().len() => Next::Waits,
            Some(wait) => {
                let was =
                    words(wait.first, wait.steps.iter().map(|it| (it.kind, &*it.name, &*it.args)));
                let now = match (&answer.wait, &answer.refused) {
                    (Some(new), _) => format!(
                        "asks for {}",
                        words(
                            new.first,
                            new.steps.iter().map(|it| (it.kind, &*it.name, it.args()))
                        )
                    ),
                    (None, Some(refused)) => format!("raises {} before it", refused.kind),
                    (None, None) => "ends before it".to_owned(),
                };
                return Err(Unfit::Differs { number: wait.steps[0].number, was, now });
            }
        };
        Ok((next, changes))
    }

    fn next(&self, answer: Answer) -> Result<Next, Unfit> {
        Ok(match answer {
            Answer { wait: Some(mut wait), .. } => wait.check(self).map(|()| Next::Wait(wait))?,
            Answer { again: Some(args), .. } => Next::Again(arguments(&self.name, Some(&args))?),
            Answer { refused: Some(Refused { kind, mut detail }), .. } => {
                detail.truncate(detail.floor_char_boundary(MAX_ARGS_BYTES));
                Next::Ends(Err(Refusal::new(
                    if is_name(&kind) { &kind } else { "Refused" },
                    detail,
                )))
            }
            Answer { result: Some(result), .. } if result.get().len() > MAX_ARGS_BYTES => {
                return Err(Unfit::Failed(super::LONG_RESULT.to_owned()));
            }
            Answer { result: Some(result), .. } => Next::Ends(Ok(result.get().to_owned())),
            Answer { .. } => {
                return Err(Unfit::Invalid(
                    "it has none of wait, result, refused and again".to_owned(),
                ));
            }
        })
    }
}
