//! Sends edits to whichever node leads. Each of them may be applied twice, so it is simply sent again after an election.

use std::io::{self, IsTerminal, Write};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use protocol::client::archive::Base64;
use protocol::client::operator::{CallError, Operator, Request};
use protocol::tables::edits::{Edit, Edited, Step};
use protocol::tables::{self, SQL_QUERY};
use protocol::wire::MAX_DEADLINE;
use raft_client::{Client, Error, Refusal};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use state_machine::tables::sources::{Sink, SourceError};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::backups::save::Source;
use crate::os::output::eprint_line;
use crate::os::waiting::runtime;

/// An edit is given up if no leader decides about it for so long.
const PATIENCE: Duration = Duration::from_mins(2);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// So often, a long wait looks whether its node still leads.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
const ABANDON_LIMIT: Duration = Duration::from_secs(10);
/// Progress is shown so often: on a terminal, and in a log.
const PROGRESS_INTERVALS: (Duration, Duration) =
    (Duration::from_millis(200), Duration::from_secs(5));

/// It is not known whether an edit is applied.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Undecided(String);

/// What an edit has done.
pub(super) struct Done {
    pub(super) result: Value,
    pub(super) entry: u64,
    /// The log has its result up to here.
    pub(super) committed: u64,
}

pub(super) struct Editor<'a> {
    source: &'a Source,
    leader: Option<(String, Operator)>,
}

/// Returns the rows of a statement that reads.
pub(super) async fn select<T: DeserializeOwned>(client: &Client, sql: &str) -> Result<Vec<T>> {
    let no_tables = "this needs a program with tables";
    let answer = client.query(format!("{SQL_QUERY} {}", json!({ "sql": sql })).into()).await;
    if let Err(Error::Refused(Refusal::Machine(why))) = &answer {
        bail!(tables::Refusal::parse(why).map_or(no_tables.to_owned(), |it| it.detail));
    }
    let mut answer: Value =
        serde_json::from_slice(&answer?.result).ok().filter(Value::is_object).context(no_tables)?;
    serde_json::from_value(answer["rows"].take()).context(no_tables)
}

impl<'a> Editor<'a> {
    pub(super) fn new(source: &'a Source) -> Self {
        Self { source, leader: None }
    }

    async fn find_leader(&self) -> Option<(String, raft_client::Endpoint)> {
        let all = self
            .source
            .client()
            .status_of_all()
            .await
            .into_iter()
            .filter_map(|(at, it)| Some((it.ok()?, at)));
        all.filter(|it| it.0.is_leader()).max_by_key(|it| it.0.term).map(|(it, at)| (it.id, at))
    }

    async fn try_once(&mut self, request: &Request) -> Result<Edited, CallError> {
        let silent = |why: &str| CallError::NoAnswer(why.to_owned());
        let (id, leader) = if let Some(known) = self.leader.take() {
            known
        } else {
            let (id, at) = self.find_leader().await.ok_or_else(|| silent("no leader answers"))?;
            (id, self.source.operator(&at).await?)
        };
        // A machine that has lost its power closes no connection.
        let is_replaced = async {
            sleep(LOOK_INTERVAL).await;
            while self.find_leader().await.is_none_or(|now| now.0 == id) {
                sleep(LOOK_INTERVAL).await;
            }
        };
        let edited = tokio::select! {
            edited = leader.call(request, MAX_DEADLINE) => edited?,
            () = is_replaced => return Err(silent("another node leads")),
        };
        self.leader = (!matches!(edited, Edited::Undecided(_))).then_some((id, leader));
        Ok(edited)
    }

    pub(super) async fn write(&mut self, edit: &Edit) -> Result<Done> {
        let (request, mut first_failure) =
            (Request::Edit { edit: Base64::of(&edit.encode()) }, None);
        loop {
            let why = match self.try_once(&request).await {
                Ok(Edited::Done { result, entry, committed }) => {
                    return Ok(Done { result, entry, committed });
                }
                Ok(Edited::Refused(why)) => bail!(why),
                Ok(Edited::Undecided(why)) | Err(CallError::NoAnswer(why)) => why,
                // An earlier attempt may have been applied, and a node that has just started knows too little.
                Err(error) if first_failure.is_some() => error.to_string(),
                Err(error) => bail!(error),
            };
            if first_failure.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                bail!(Undecided(why));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends the steps of an import, which another thread reads. `rows` is their expected number.
    pub(super) fn import(
        mut self,
        rows: u64,
        read: impl FnOnce(&mut Sink<'_>) -> Result<(), SourceError> + Send,
    ) -> Result<Done> {
        let id = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ()).cast_signed();
        let (steps, mut waiting) = mpsc::channel(2);
        thread::scope(|scope| {
            let reader = scope.spawn(move || {
                read(&mut |step, count| {
                    steps.blocking_send((step, count)).or(Err(SourceError::Stopped))
                })
            });
            let (mut progress, mut is_finishing) = (Progress::new(rows), false);
            let sent = runtime()?.block_on(async {
                let (mut interrupt, mut terminate) =
                    (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
                let send = async {
                    for number in 0.. {
                        let Some((step, count)) = waiting.recv().await else { break };
                        is_finishing = step == Step::Finish;
                        let done = self.write(&Edit::Import { id, number, step }).await?;
                        progress.show(count);
                        if is_finishing {
                            return Ok(Some(done));
                        }
                    }
                    Ok(None)
                };
                let sent = tokio::select! {
                    sent = send => sent,
                    _ = interrupt.recv() => Err(anyhow!(Undecided("interrupted".to_owned()))),
                    _ = terminate.recv() => Err(anyhow!(Undecided("terminated".to_owned()))),
                };
                if !matches!(sent, Ok(Some(_))) {
                    let abandon = Edit::Import { id, number: u32::MAX, step: Step::Abandon };
                    match timeout(ABANDON_LIMIT, self.write(&abandon)).await {
                        // The last step was quicker.
                        Ok(Ok(done)) if done.result.is_array() => return Ok(Some(done)),
                        Ok(Ok(_)) => is_finishing = false,
                        Ok(Err(_)) | Err(_) => {}
                    }
                }
                sent
            });
            drop((waiting, progress));
            let read = reader.join().map_err(|_panic| anyhow!("a thread has failed"))?;
            match sent
                .transpose()
                .unwrap_or_else(|| Err(read.err().unwrap_or(SourceError::Stopped).into()))
            {
                Err(error) if is_finishing && error.is::<Undecided>() => {
                    bail!(
                        "it is not known whether the rows were written ({error}). Either all are there, or none: look with `outrigger sql`"
                    )
                }
                outcome => outcome.map_err(|error| anyhow!("nothing was written: {error}")),
            }
        })
    }
}

/// Tells on standard error how many rows are done. Short work shows nothing.
pub(super) struct Progress {
    rows: u64,
    shown: Instant,
    has_line: bool,
}

impl Progress {
    pub(super) fn new(rows: u64) -> Self {
        Self { rows, shown: Instant::now(), has_line: false }
    }

    pub(super) fn show(&mut self, count: u64) {
        let is_terminal = io::stderr().is_terminal();
        if self.shown.elapsed()
            < if is_terminal { PROGRESS_INTERVALS.0 } else { PROGRESS_INTERVALS.1 }
        {
            return;
        }
        (self.shown, self.has_line) = (Instant::now(), is_terminal);
        let line = format!("{count} of {} rows ({} %)", self.rows, 100 * count / self.rows.max(1));
        if is_terminal { drop(write!(io::stderr(), "\r{line}")) } else { eprint_line(&line) }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.has_line {
            drop(write!(io::stderr(), "\r\x1b[K"));
        }
    }
}
