//! Reads how the replay of a workflow has ended, and decides whether the code fits the journal.

use std::collections::BTreeMap;

use protocol::tables::functions::MAX_STEPS;
use protocol::tables::{Refusal, is_name};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::Outcome;
use super::journal::{Kind, Refused, Step, Wait, Workflow};
use crate::tables::sql::Failure;
use crate::tables::work::causes::as_asked;
use crate::tables::work::run::{End, arguments, check_name, even_null};
use crate::tables::work::{MAX_DETAIL_BYTES, MAX_JOURNAL_BYTES, MAX_SENT_BYTES, long_result};

/// Most names that a workflow gives to `changed`.
const MAX_CHANGES: usize = 100;

/// What a workflow does after the steps in its journal.
pub(crate) enum Next {
    /// It has come to its open wait, and says this about it.
    Waits(Option<NewWait>),
    Wait(NewWait),
    Ends(Outcome),
    Again(Box<RawValue>),
}

/// The changes that the function has asked about.
#[derive(Default)]
pub(crate) struct Changes {
    /// Whether it has taken only the new way.
    pub(crate) are_new: BTreeMap<String, bool>,
    /// See [`Workflow::changed_at`].
    pub(super) at: BTreeMap<String, u32>,
}

#[derive(Deserialize)]
pub(crate) struct NewWait {
    #[serde(default)]
    pub(super) first: bool,
    /// `None` if the library cannot tell.
    pub(crate) compensates: Option<bool>,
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
    pub(super) key: Option<String>,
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
    changes: BTreeMap<String, bool>,
    #[serde(default)]
    changed_at: BTreeMap<String, u32>,
    /// What to write, if the library can guess that something was renamed.
    advice: Option<String>,
}

/// Why a workflow cannot go on with this code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("step {number} was {was}, but the code now {now}")]
    Differs { number: u32, was: String, now: String },
    #[error("{0}")]
    Failed(String),
    #[error("its journal would have more than {MAX_STEPS} steps or {} MiB. End each round of a long loop with flow.again", .0 >> 20)]
    TooLong(usize),
    #[error(
        "step {0} follows a refusal that the workflow has caught, and a cancellation cannot tell whether that step is compensation. \
         Write flow.beginCompensation() before it if it undoes earlier steps, or flow.endCompensation() if the workflow goes on"
    )]
    Unmarked(u32),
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
    pub(crate) fn has_call(&self) -> bool {
        self.steps.iter().any(|it| it.kind == Kind::Call)
    }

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
        if workflow.next_number() as usize - 1 + self.steps.len() > MAX_STEPS as usize
            || bytes > MAX_JOURNAL_BYTES
        {
            return Err(Unfit::TooLong(MAX_JOURNAL_BYTES));
        }
        if self.steps.is_empty() {
            Err(Unfit::Invalid("a wait has no step".to_owned()))
        } else {
            Ok(())
        }
    }
}

impl Refused {
    /// Returns the refusal of a program as a journal can hold it.
    pub(crate) fn checked(mut self) -> Result<Self, Unfit> {
        self.detail.truncate(self.detail.floor_char_boundary(MAX_DETAIL_BYTES));
        if !is_name(&self.kind) {
            "Refused".clone_into(&mut self.kind);
        }
        if self.data().is_some_and(|it| it.len() > MAX_SENT_BYTES) {
            let (kind, kib) = (self.kind, MAX_SENT_BYTES >> 10);
            return Err(Unfit::Failed(format!(
                "the attributes of {kind} have more than {kib} KiB"
            )));
        }
        // In JSON, they can only be white space. The journal must fit into a line.
        self.data =
            self.data().and_then(|it| RawValue::from_string(it.replace(['\n', '\r'], "")).ok());
        Ok(self)
    }
}

impl NewStep {
    pub(crate) fn args(&self) -> &RawValue {
        self.args.as_deref().unwrap_or(RawValue::NULL)
    }
}

/// Describes the steps of a wait. It leaves out their arguments, because those can have secrets.
fn words<'a>(is_first: bool, steps: impl ExactSizeIterator<Item = (Kind, &'a str)>) -> String {
    let count = steps.len();
    let word = |(kind, name): (Kind, &str)| format!("{} {name}", kind.name()).trim_end().to_owned();
    let shown = steps.take(2).map(word).collect::<Vec<_>>().join(", ");
    let more = if count > 2 { format!(", and {} more", count - 2) } else { String::new() };
    if is_first || count > 1 {
        format!("`{}({shown}{more})`", if is_first { "first" } else { "all" })
    } else {
        format!("`{shown}`")
    }
}

/// Says what the code does in place of a wait.
fn difference(old: &Wait, new: &NewWait) -> String {
    let pairs = || old.steps.iter().zip(&new.steps);
    let has_same_steps = (old.first, old.steps.len()) == (new.first, new.steps.len())
        && pairs().all(|(old, new)| (old.kind, &old.name) == (new.kind, &new.name));
    let other_argument = |(old, new): (&Step, &NewStep)| {
        let [was, now] = [&*old.args, new.args()].map(|it| {
            serde_json::from_str::<Map<String, Value>>(&as_asked(it.get())).unwrap_or_default()
        });
        let name = was.keys().chain(now.keys()).find(|it| was.get(*it) != now.get(*it))?;
        let numbers = match (was.get(name), now.get(name)) {
            (Some(Value::Number(was)), Some(Value::Number(now))) => {
                format!(": {now} in place of {was}")
            }
            _ => String::new(),
        };
        Some(format!("gives step {} another argument `{name}`{numbers}", old.number))
    };
    has_same_steps.then(|| pairs().find_map(other_argument)).flatten().unwrap_or_else(|| {
        format!("asks for {}", words(new.first, new.steps.iter().map(|it| (it.kind, &*it.name))))
    })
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
        let (are_new, mut at) =
            (std::mem::take(&mut answer.changes), std::mem::take(&mut answer.changed_at));
        at.retain(|name, _| are_new.contains_key(name));
        if are_new.len() > MAX_CHANGES || are_new.keys().any(|it| it.len() > MAX_CHANGES) {
            return Err(Unfit::Failed(format!(
                "flow.changed takes at most {MAX_CHANGES} names of at most {MAX_CHANGES} bytes"
            )));
        }
        if answer.passed > self.ended_waits().len() {
            return Err(Unfit::Invalid("it has passed more waits than have ended".to_owned()));
        }
        let next = match self.waits.get(answer.passed) {
            None => self.next(answer)?,
            Some(_) if answer.matches && answer.passed == self.ended_waits().len() => {
                Next::Waits(answer.wait)
            }
            Some(wait) => {
                let was = words(wait.first, wait.steps.iter().map(|it| (it.kind, &*it.name)));
                let now = match (&answer.wait, &answer.refused) {
                    (Some(new), _) => difference(wait, new),
                    (None, Some(refused)) => format!("raises {} before it", refused.kind),
                    (None, None) => "ends before it".to_owned(),
                };
                let now =
                    answer.advice.map_or_else(|| now.clone(), |advice| format!("{now}. {advice}"));
                return Err(Unfit::Differs { number: wait.steps[0].number, was, now });
            }
        };
        Ok((next, Changes { are_new, at }))
    }

    fn next(&self, answer: Answer) -> Result<Next, Unfit> {
        Ok(match answer {
            Answer { wait: Some(mut wait), .. } => wait.check(self).map(|()| Next::Wait(wait))?,
            Answer { again: Some(args), .. } => Next::Again(arguments(&self.name, Some(&args))?),
            Answer { refused: Some(refused), .. } => Next::Ends(Err(refused.checked()?)),
            Answer { result: Some(result), .. }
                if let Some(why) = long_result(result.get().as_bytes()) =>
            {
                return Err(Unfit::Failed(why));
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
