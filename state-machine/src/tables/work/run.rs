//! One call of the program: what it is told, what it may ask for, and how it ends.

use std::cell::OnceCell;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::level::Level;
use protocol::machine::MAX_RESULT_BYTES;
use protocol::machine::agenda::MAX_WAITING_EFFECTS;
use protocol::tables::{self, Refusal};
use protocol::tables::{functions, live};
use rusqlite::types::ValueRef;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::causes::{self, Planned};
use super::numbers::{Ending, Numbers};
use super::stopwatch::Stopwatch;
use super::workflows::{self, Agent};
use super::{
    MAX_DETAIL_BYTES, MAX_SENT_BYTES, MAX_SENT_BYTES_IN_FIRST_SCHEMA, NewEffect, effect_keys,
    long_result,
};
use crate::machine::Position;
use crate::tables::sql::{
    Asked, CONSTRAINT, Counters, Failure, INVALID_VALUE, Journal, LAST_ROWID, MAX_RUN_BYTES, Mode,
    Semantics, Sql, Words, rejected, values,
};

/// Time for a query.
pub(crate) const QUERY_LIMIT: Duration = Duration::from_secs(30);
/// Longest line of a program (16 MiB).
pub(crate) const MAX_LINE_BYTES: usize = 16 << 20;
/// After the time of a run, a program has this long to end it.
const GRACE: Duration = Duration::from_secs(1);
/// The reply to a list of requests gets no further answer from this size on (1 MiB). The program sends the rest again.
const LIST_BYTES: usize = 1 << 20;
/// Larger numbers are not exact in all readers of JSON.
pub(super) const MAX_TIME_MS: u64 = 1 << 53;

/// The rules of a program.
pub(crate) trait Rules {
    /// Calls the program, and gives each of its requests to `reply`. The time is over at `deadline`.
    fn run(&self, run: &Run<'_>, deadline: Instant, reply: &mut Reply<'_>) -> Result<End, Broken>;
}

/// Takes a request of the program, and carries it out.
pub(crate) type Reply<'a> = dyn FnMut(&RawValue) -> Replied + 'a;

/// The answer to a request of the program.
#[derive(Clone, Debug)]
pub(crate) struct Replied {
    /// Of a JSON object, without braces.
    pub(crate) members: Vec<u8>,
    pub(crate) is_error: bool,
}

/// The program cannot be used any more.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Broken {
    #[error("the program has not ended it in time")]
    Hangs,
    #[error("a statement or a result has more than 16 MiB")]
    TooLong,
    /// Only for a query.
    #[error(
        "it has taken more than 1 s, which is the limit while the disk of this node is short: a long query keeps the \
         changes of all commands in the WAL. Free some disk space"
    )]
    HoldsWal,
    /// The run need not be the cause.
    #[error("{0}")]
    Other(String),
}

/// Encoded as JSON, for the program.
#[derive(Debug, Serialize)]
pub(crate) struct Run<'a> {
    pub(crate) kind: Kind,
    pub(crate) name: &'a str,
    pub(crate) args: &'a RawValue,
    pub(crate) index: u64,
    pub(crate) time_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) caller: Option<&'a str>,
    /// Of the timer or the effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) work: Option<&'a str>,
    /// `{"result": …}` or `{"error": …}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outcome: Option<&'a RawValue>,
    /// Of the entry, if it [names one](Semantics::names_level). A library is no part of a version, so its corrections wait for a level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) level: Option<Level>,
    /// The journal of the workflow that is replayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) workflow: Option<&'a workflows::Workflow>,
    /// For a replay check: the messages that the workflow has not received yet.
    #[serde(rename = "proof", skip_serializing_if = "Option::is_none")]
    pub(crate) replay_check: Option<&'a workflows::Unreceived>,
    /// Whether it is a step of a workflow that has begun without an edition.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) without_edition: bool,
    /// Whether the program must draw random numbers that follow from the entry, because a test or a dry run compares runs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) repeatable: bool,
    /// Of the work that it plans. A command has none: that of its entry applies.
    #[serde(skip)]
    pub(crate) cause: Option<&'a str>,
    /// Of the same work. See [`origins`](super::origins).
    #[serde(skip)]
    pub(crate) origins: Option<String>,
    /// [`Rules::run`] fills it when the run ends.
    #[serde(skip)]
    pub(crate) remarks: OnceCell<Remarks>,
}

impl<'a> Run<'a> {
    /// Returns a run at this entry and time, without a caller, work or level.
    pub(crate) fn new(
        kind: Kind,
        name: &'a str,
        args: &'a RawValue,
        (index, time_ms): (u64, u64),
    ) -> Self {
        Self {
            kind,
            name,
            args,
            index,
            time_ms,
            caller: None,
            work: None,
            outcome: None,
            level: None,
            workflow: None,
            replay_check: None,
            without_edition: false,
            repeatable: false,
            cause: None,
            origins: None,
            remarks: OnceCell::new(),
        }
    }

    pub(crate) fn traceback(&self) -> Option<&str> {
        self.remarks.get()?.traceback.as_deref()
    }

    /// Whether the program's library knows that it may blame its machine for an error.
    pub(crate) fn may_name_trouble(&self) -> bool {
        self.level.is_some_and(|level| Semantics::of(level).logs_writes)
    }
}

/// What a program says about a run besides its [`End`]. No client's answer depends on it.
#[derive(Debug, Default)]
pub(crate) struct Remarks {
    pub(crate) traceback: Option<String>,
    /// Whether the library knows that a query has not read the time.
    pub(crate) is_timeless: bool,
    /// The attributes of a step's refusal, for its workflow.
    pub(crate) refusal_data: Option<Box<RawValue>>,
    /// Whether the author has raised the refusal, if the library says so. See [`mistakes`](super::mistakes).
    pub(crate) is_by_author: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Command,
    Query,
    Timer,
    Outcome,
    /// The replay of a workflow's function.
    Workflow,
    /// A command that a workflow calls.
    Step,
}

/// How a run has ended. Only a value keeps its changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Value(Bytes),
    Refused(Refusal),
    /// The program has raised an exception.
    Raised(String),
    /// The node has ended it: it has broken a limit or the protocol, or has had its last try.
    Failed(String),
}

/// An idempotency key keeps them with its refusal.
const MAX_ATTRIBUTES_BYTES: usize = 16 << 10;

/// What a program says during a run: a request, a list of requests, or how the run has ended. A value can follow a list.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Said {
    pub(crate) ask: Option<Box<RawValue>>,
    #[serde(deserialize_with = "even_null")]
    pub(crate) value: Option<Box<RawValue>>,
    pub(crate) refused: Option<String>,
    /// Of the refusal.
    pub(crate) kind: Option<String>,
    /// See [`Remarks::refusal_data`].
    pub(crate) data: Option<Box<RawValue>>,
    /// Of the refusal, for the client.
    pub(crate) attributes: Option<Box<RawValue>>,
    /// See [`Remarks::is_by_author`].
    pub(crate) by_author: Option<bool>,
    pub(crate) error: Option<String>,
}

/// Reads `null` as a value, because it is a valid state and a valid result.
pub(crate) fn even_null<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    json: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(json).map(Some)
}

impl Said {
    /// Gives the requests to `reply`. Returns the members of the reply to the program, or else how the run has ended.
    pub(crate) fn answer(self, deadline: Instant, reply: &mut Reply<'_>) -> Result<Vec<u8>, End> {
        let end_with = |value| End::Value(Box::<str>::from(value).into_string().into());
        Err(match self {
            Self { error: Some(error), .. } => End::Raised(error),
            Self { refused: Some(_), attributes: Some(json), .. }
                if json.get().len() > MAX_ATTRIBUTES_BYTES =>
            {
                let most = MAX_ATTRIBUTES_BYTES >> 10;
                End::Failed(format!("the attributes of its refusal have more than {most} KiB"))
            }
            Self { refused: Some(mut detail), kind, attributes, .. } => {
                detail.truncate(detail.floor_char_boundary(MAX_DETAIL_BYTES));
                let kind = kind.filter(|it| tables::is_name(it));
                let mut refusal = Refusal::new(kind.as_deref().unwrap_or("Refused"), detail);
                let object = attributes.filter(|json| json.get().starts_with('{'));
                refusal.attributes = object.map(|json| json.get().to_owned());
                End::Refused(refusal)
            }
            Self { ask: Some(ask), value, .. } if ask.get().starts_with('[') => {
                let asks: Vec<_> = serde_json::from_str(ask.get()).unwrap_or_default();
                match (answer_list(&asks, deadline, reply), value) {
                    ((_, true), Some(value)) => end_with(value),
                    ((members, _), _) => return Ok(members),
                }
            }
            Self { ask: Some(ask), .. } => return Ok(reply(&ask).members),
            Self { value: Some(value), .. } => end_with(value),
            Self { .. } => {
                End::Failed("its answer has none of ask, value, refused and error".to_owned())
            }
        })
    }
}

/// Answers requests in their order, up to the first error or the deadline. Also returns whether all have succeeded.
fn answer_list(asks: &[&RawValue], deadline: Instant, reply: &mut Reply<'_>) -> (Vec<u8>, bool) {
    let (mut members, mut done) = (br#""answers":["#.to_vec(), 0);
    while let Some(ask) = asks.get(done).filter(|_| members.len() < LIST_BYTES) {
        let answer = reply(ask);
        members.extend_from_slice(if done == 0 { b"{" } else { b",{" });
        members.extend_from_slice(&answer.members);
        members.push(b'}');
        if answer.is_error {
            break;
        }
        done += 1;
        if Instant::now() >= deadline {
            break;
        }
    }
    members.push(b']');
    (members, done == asks.len())
}

/// In place of a program: asks for what the arguments say, and ends with the reply.
pub(crate) struct OneRequest;

impl Rules for OneRequest {
    fn run(&self, run: &Run<'_>, _: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        let reply = [b"{", &reply(run.args).members[..], b"}"].concat();
        let read: serde_json::Value = serde_json::from_slice(&reply).unwrap_or_default();
        Ok(match ["kind", "detail"].map(|name| read["error"][name].as_str()) {
            [Some(kind), Some(detail)] => End::Refused(Refusal::new(kind, detail)),
            _ => End::Value(reply.into()),
        })
    }
}

/// Returns the members of the request that begins a run.
pub(crate) fn request(run: &Run<'_>) -> Vec<u8> {
    let json = serde_json::to_vec(run).expect("strings and numbers can be encoded");
    [br#""op":"run","lists":true,"amounts":true,"#, &json[1..json.len() - 1]].concat()
}

/// A request of the program. Untagged enums cannot hold raw JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Ask<'a> {
    sql: Option<String>,
    #[serde(borrow, default)]
    values: Vec<&'a RawValue>,
    /// See [`Asked::takes_amounts`].
    #[serde(default)]
    amounts: bool,
    timer: Option<String>,
    after_ms: Option<u64>,
    cancel: Option<String>,
    effect: Option<String>,
    tries: Option<u32>,
    give_up_after_ms: Option<u64>,
    then: Option<String>,
    key: Option<String>,
    #[serde(borrow, default, deserialize_with = "even_null")]
    args: Option<&'a RawValue>,
    start: Option<String>,
    id: Option<String>,
    send: Option<String>,
    to: Option<String>,
    cancel_workflow: Option<String>,
    workflow: Option<String>,
}

/// Answers the requests of one run.
pub(crate) struct Answers<'a> {
    sql: &'a Sql,
    run: &'a Run<'a>,
    cluster: u128,
    limit: Duration,
    /// Of the next timer or effect in this entry.
    pub(crate) number: u64,
    /// The workflows that can now go on.
    pub(crate) woken: Vec<String>,
    planned: Planned,
    pub(crate) writes: Xxh3,
    /// Whether it has added or removed a timer or an effect.
    pub(crate) has_planned: bool,
    /// Whether the node has refused the run for a backlog. A program can give its own refusals any name.
    pub(crate) is_overloaded: bool,
    /// Collects what a watched query reads.
    pub(crate) words: Option<Words>,
    pub(crate) stopwatch: Stopwatch,
    /// How the run ends, whatever the program says.
    ended: Option<rusqlite::Result<Ran>>,
}

/// What has become of a run.
pub(crate) enum Ran {
    Ended(End),
    /// A statement was stopped at the time limit. The program can go on.
    Slow,
    Broken(Broken),
}

pub(crate) fn error_reply(kind: &str, detail: &str) -> Replied {
    let members = format!(r#""error":{}"#, json!({"kind": kind, "detail": detail})).into();
    Replied { members, is_error: true }
}

pub(crate) fn too_slow(limit: Duration) -> String {
    format!("it has taken more than {} s", limit.as_secs())
}

impl<'a> Answers<'a> {
    pub(crate) fn new(sql: &'a Sql, run: &'a Run<'a>, cluster: u128, limit: Duration) -> Self {
        Self {
            sql,
            run,
            cluster,
            limit,
            number: 0,
            woken: Vec::new(),
            planned: Planned::default(),
            writes: Xxh3::new(),
            has_planned: false,
            is_overloaded: false,
            words: None,
            stopwatch: Stopwatch::start(),
            ended: None,
        }
    }

    /// Calls the program. `place`: the number of this run in its entry.
    pub(crate) fn run(&mut self, rules: &dyn Rules, place: u64) -> rusqlite::Result<Ran> {
        let (deadline, &Run { index, time_ms, .. }) = (Instant::now() + self.limit, self.run);
        {
            let mut guard = self.sql.guard();
            (guard.deadline, guard.index, guard.time_ms) = (Some(deadline), index, time_ms);
            guard.caller = self.run.caller.map(str::to_owned);
            guard.has_read_time.set(false);
            (guard.seed, guard.has_last_rowid) = (seed(self.cluster, index, time_ms, place), false);
        }
        self.sql.set_counters(Counters::default());
        let end = rules.run(self.run, deadline + GRACE, &mut |ask| self.reply(ask));
        let end = match (end, self.sql.forget_savepoints()) {
            (Ok(End::Value(_)), Err(why)) => Ok(End::Failed(why.to_string())),
            (end, _) => end,
        };
        Ok(match (self.ended.take().transpose()?, end) {
            (_, Err(broken)) => Ran::Broken(broken),
            (None, Ok(End::Value(value)))
                if self.run.kind == Kind::Step
                    && let Some(why) = long_result(&value) =>
            {
                Ran::Ended(End::Failed(why))
            }
            // The value of a replay has the arguments of all its next steps, and the journal has the limit for those.
            (None, Ok(End::Value(value)))
                if value.len() > MAX_RESULT_BYTES && self.run.kind != Kind::Workflow =>
            {
                let most = MAX_RESULT_BYTES >> 20;
                Ran::Ended(End::Failed(format!("its result has more than {most} MiB")))
            }
            (Some(ran), Ok(_)) => ran,
            (None, Ok(end)) => Ran::Ended(end),
        })
    }

    /// Counts the run as a call of its function.
    pub(crate) fn count(&self, numbers: &Numbers, ran: &Ran) {
        let (name, took) = (self.run.name, self.stopwatch.elapsed());
        let kind = match self.run.kind {
            _ if name == tables::SQL_QUERY => return,
            Kind::Command | Kind::Step => functions::Kind::Command,
            Kind::Query => functions::Kind::Query,
            Kind::Timer => functions::Kind::Timer,
            Kind::Outcome => functions::Kind::Outcome,
            Kind::Workflow => functions::Kind::Workflow,
        };
        let ending = match ran {
            // Only the journal tells what the end of a replay means.
            _ if kind == functions::Kind::Workflow => Ending::Done,
            Ran::Ended(End::Value(_)) => Ending::Done,
            // Nobody gets this refusal, so the work is kept as failed.
            Ran::Ended(End::Refused(it))
                if matches!(self.run.kind, Kind::Timer | Kind::Outcome)
                    && self.run.is_mistake(self.sql, it) =>
            {
                Ending::Failed(&format!("{}: {}", it.error, it.detail), None)
            }
            Ran::Ended(End::Refused(_)) => Ending::Refused,
            Ran::Ended(End::Raised(error) | End::Failed(error)) => {
                Ending::Failed(error, self.run.traceback())
            }
            Ran::Slow => Ending::Failed(&too_slow(self.limit), None),
            Ran::Broken(broken) => Ending::Failed(&broken.to_string(), None),
        };
        numbers.note(kind, name, Some(took), ending);
        if let Some(call) = self.stopwatch.slow_call(self.sql, took) {
            numbers.note_slow(kind, name, call);
        }
    }

    fn reply(&mut self, ask: &RawValue) -> Replied {
        let error = error_reply;
        let refused = |kind, detail| Some(Ok(Ran::Ended(End::Refused(Refusal::new(kind, detail)))));
        let failed = |why| Some(Ok(Ran::Ended(End::Failed(why))));
        if self.ended.is_none() {
            match serde_json::from_str(ask.get()).map(|ask| self.answer(&ask)) {
                // A later release may know it. So no program may catch this, and go on.
                Err(why) => self.ended = failed(format!("invalid request: {why}")),
                Ok(Err(Failure::TimeIsOver)) => self.ended = Some(Ok(Ran::Slow)),
                Ok(Err(Failure::Machine(why))) => self.ended = Some(Err(why)),
                Ok(_) if self.sql.guard().has_last_rowid => {
                    self.ended = refused(CONSTRAINT, LAST_ROWID.to_owned());
                }
                Ok(_)
                    if self.sql.journal.borrow().as_ref().is_some_and(Journal::is_run_too_long) =>
                {
                    let why = format!(
                        "its writing statements and their values have more than {} MiB. Split the work",
                        MAX_RUN_BYTES >> 20
                    );
                    self.ended = failed(why);
                }
                Ok(Ok(members)) => return Replied { members, is_error: false },
                // OR ROLLBACK, and RAISE(ROLLBACK) in a trigger, leave nothing that the program could go on with.
                Ok(Err(Failure::Rejected { kind, detail, .. })) if self.sql.db.is_autocommit() => {
                    self.ended = refused(kind, detail);
                }
                Ok(Err(Failure::Rejected { kind, detail, .. })) => return error(kind, &detail),
            }
        }
        match &self.ended {
            Some(Ok(Ran::Ended(End::Refused(it)))) => error(&it.error, &it.detail),
            Some(Ok(Ran::Ended(End::Failed(why)))) => error("SqlError", why),
            Some(Ok(Ran::Slow)) => error("SqlError", &too_slow(self.limit)),
            Some(Ok(_) | Err(_)) | None => error("SqlError", "the transaction has ended"),
        }
    }

    fn answer(&mut self, ask: &Ask<'_>) -> Result<Vec<u8>, Failure> {
        let is_query = self.run.kind == Kind::Query;
        if self.run.kind == Kind::Workflow {
            return Err(rejected(workflows::ASKS_NOTHING));
        }
        if let Some(words) = &mut self.words {
            words.add(ask.sql.as_deref().unwrap_or(live::WORKFLOWS));
        }
        if let Some(text) = &ask.sql {
            let mode = if is_query { Mode::Query } else { Mode::Command };
            let began = Instant::now();
            let asked = Asked { text, values: &ask.values, takes_amounts: ask.amounts };
            let rows = self.sql.asked_statement(mode, asked, &mut self.writes);
            self.stopwatch.note(text, &ask.values, began.elapsed());
            return rows;
        }
        if let Some(id) = &ask.workflow {
            let found = workflows::describe(self.sql, id).map_err(Failure::Machine)?;
            return Ok(format!(r#""value":{}"#, found.as_deref().unwrap_or("null")).into());
        }
        let is_for_workflow =
            ask.start.is_some() || ask.send.is_some() || ask.cancel_workflow.is_some();
        if is_query {
            let what = if is_for_workflow { "change workflows" } else { "have timers or effects" };
            return Err(rejected(format!("a query cannot {what}; use a command")));
        }
        self.has_planned = true;
        let id = if is_for_workflow {
            self.change_workflow(ask)?
        } else if let Some(id) = &ask.cancel {
            self.note(["cancel", id], []);
            let was_there = Position::of(id).map(|at| super::cancel(self.sql, at)).transpose();
            json!(was_there.map_err(Failure::Machine)?.unwrap_or(false))
        } else {
            json!(self.plan(ask)?)
        };
        Ok(format!(r#""value":{id}"#).into())
    }

    /// Returns the cause of the next timer, effect or workflow. The first schema has none.
    fn next_cause(&mut self, name: &str, args: &RawValue) -> Result<Option<String>, Failure> {
        let Run { index, time_ms, cause, .. } = *self.run;
        let cause = match cause {
            _ if self.sql.has_first_schema() => return Ok(None),
            Some(cause) => cause,
            None => &causes::first(self.sql, &format!("entry {index} {time_ms}"))
                .map_err(Failure::Machine)?,
        };
        Ok(Some(self.planned.next(cause, name, args.get())))
    }

    fn change_workflow(&mut self, ask: &Ask<'_>) -> Result<serde_json::Value, Failure> {
        if self.sql.has_first_schema() {
            return Err(rejected(workflows::NOT_IN_FIRST_SCHEMA));
        }
        let start = ask.start.as_ref().map(|name| {
            let args = arguments(name, ask.args)?;
            Ok::<_, Failure>((name, self.next_cause(name, &args)?.unwrap_or_default(), args))
        });
        let (start, &Run { index, time_ms, .. }) = (start.transpose()?, self.run);
        let mut agent = Agent {
            sql: self.sql,
            index,
            time_ms,
            origins: self.run.origins.as_deref(),
            number: &mut self.number,
            woken: &mut self.woken,
        };
        if let Some((name, cause, args)) = start {
            let id = ask.id.as_ref().unwrap_or(&cause);
            agent.start_asked(id, name, &args, &cause).map(|()| json!(id))
        } else if let Some(name) = &ask.send {
            let to = ask.to.as_deref().unwrap_or_default();
            agent.send(to, name, ask.args.unwrap_or(RawValue::NULL)).map(|()| json!(null))
        } else {
            let id = ask.cancel_workflow.as_deref().unwrap_or_default();
            agent.cancel(id).map(|is_news| json!(is_news)).map_err(Failure::Machine)
        }
    }

    /// Adds a timer or an effect. Returns its id.
    fn plan(&mut self, ask: &Ask<'_>) -> Result<String, Failure> {
        let Some(name) = ask.timer.as_ref().xor(ask.effect.as_ref()) else {
            return Err(rejected("a request needs one of sql, timer, cancel and effect"));
        };
        ask.then.iter().try_for_each(|name| check_name(name))?;
        let max_bytes = if self.sql.has_first_schema() {
            MAX_SENT_BYTES_IN_FIRST_SCHEMA
        } else {
            MAX_SENT_BYTES
        };
        let args = arguments_up_to(name, ask.args, max_bytes)?;
        let (at, time_ms) = (Position(self.run.index, self.number), self.run.time_ms);
        let cause = match ask.effect.as_ref().and(ask.key.as_ref()) {
            Some(key) => Some(effect_keys::claim(self.sql, (name, key), &args, time_ms)?),
            None => self.next_cause(name, &args)?,
        };
        let later = |ms: u64| time_ms.saturating_add(ms).min(MAX_TIME_MS);
        let (give_up_ms, tries) = (ask.give_up_after_ms.map(later), ask.tries);
        let (kind, then) =
            (if ask.timer.is_some() { "timer" } else { "effect" }, ask.then.as_deref());
        self.note(
            [kind, name, args.get(), then.unwrap_or_default()],
            [ask.after_ms, give_up_ms, tries.map(u64::from)],
        );
        self.number += 1;
        if ask.timer.is_some() {
            let at_ms = later(ask.after_ms.unwrap_or(0));
            super::add_timer(
                self.sql,
                at,
                name,
                &args,
                at_ms,
                cause.as_deref(),
                self.run.origins.as_deref(),
            )
            .map_err(Failure::Machine)?;
            return Ok(super::timer_id(at));
        }
        if self.run.kind == Kind::Command
            && super::is_full(self.sql, name).map_err(Failure::Machine)?
        {
            let detail = format!(
                "{MAX_WAITING_EFFECTS} effects {name} are waiting: see `outrigger effects`"
            );
            self.is_overloaded = true;
            self.ended =
                Some(Ok(Ran::Ended(End::Refused(Refusal::new("TooManyEffects", &detail)))));
            return Err(rejected(detail));
        }
        let effect = NewEffect {
            name,
            args: &args,
            time_ms,
            tries,
            give_up_ms,
            then,
            id: cause.as_deref(),
            step: None,
            origins: self.run.origins.as_deref(),
        };
        super::add_effect(self.sql, at, &effect).map_err(Failure::Machine)?;
        Ok(cause.unwrap_or_else(|| super::effect_id(self.cluster, at, None)))
    }

    fn note<const T: usize, const N: usize>(
        &mut self,
        texts: [&str; T],
        numbers: [Option<u64>; N],
    ) {
        let numbers =
            numbers.map(|it| it.map_or(ValueRef::Null, |it| ValueRef::Integer(it.cast_signed())));
        texts
            .into_iter()
            .map(ValueRef::from)
            .chain(numbers)
            .for_each(|it| values::add(&mut self.writes, it));
    }
}

pub(super) fn check_name(name: &str) -> Result<(), Failure> {
    tables::is_name(name)
        .then_some(())
        .ok_or_else(|| rejected("a name has 1 to 100 letters, digits and _"))
}

/// Checks the name of a function and its arguments, and returns these as they are stored.
pub(super) fn arguments(name: &str, args: Option<&RawValue>) -> Result<Box<RawValue>, Failure> {
    arguments_up_to(name, args, MAX_SENT_BYTES)
}

fn arguments_up_to(
    name: &str,
    args: Option<&RawValue>,
    max_bytes: usize,
) -> Result<Box<RawValue>, Failure> {
    check_name(name)?;
    let args =
        tables::arguments(args.map(RawValue::get).filter(|it| *it != "null").unwrap_or("{}"));
    args.ok().filter(|it| it.get().len() <= max_bytes).ok_or_else(|| {
        let detail =
            format!("the arguments of {name} must be an object of at most {} KiB", max_bytes >> 10);
        Failure::Rejected { kind: INVALID_VALUE, code: 0, detail }
    })
}

/// Returns the first state of the random numbers of a run.
pub(crate) fn seed(cluster: u128, index: u64, time_ms: u64, place: u64) -> u64 {
    let parts = [cluster, index.into(), time_ms.into(), place.into()];
    xxh3_64(parts.map(u128::to_le_bytes).as_flattened())
}
