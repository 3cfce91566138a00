//! A version of the program that runs beside the node's own. It gets the calls that `raft` would
//! make.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use protocol::level::Level;
use protocol::machine::agenda::{Position, Report, Review};
use protocol::machine::entries::{Entry, EntryBatchBuilder};
use protocol::machine::snapshot as stream;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::versions::{Version, VersionServiceClient};
use protocol::machine::{
    self as contract, Apply, Attach, AttachError, BeginRestore, BeginSnapshot, Capabilities,
    CommandResult, FinishRestore, Info, MAX_CHUNK_BYTES, QueryError, ReadSnapshot, Reads,
    Restoring, StateMachineServiceClient, WriteRestore,
};
use protocol::tables::execution::{Ran, Repetition, Run, RunRequest, Turn};
use protocol::tables::functions::Functions;
use protocol::tables::inspection::Inspection;
use protocol::tables::replay_check::ReplayCheck;
use protocol::wire::{Connection, Endpoint, Json, MAX_DEADLINE};
use raft::consensus::LogId;
use raft::snapshots::storage::SnapshotReader;
use state_machine::machine::Callers;
use state_machine::tables::share_base;
use tarpc::client::RpcError;

use super::nodes::{self, ANSWER_LIMIT, Node, within};
use super::{INTERVAL, STALL_LIMIT};

/// Longest time for a batch of entries, with its timers.
const APPLY_LIMIT: Duration = Duration::from_secs(80);
/// Longest wait for the end of a program. It is killed before that.
const END_LIMIT: Duration = Duration::from_secs(6);
const NODE: u64 = 1;
const BOOT: u64 = 1;

/// The program ends when this is dropped.
pub(crate) struct Trial {
    _owner: Option<Connection<VersionServiceClient>>,
    machine: Connection<StateMachineServiceClient>,
    socket: PathBuf,
    origin: u128,
    can: Capabilities,
}

impl Trial {
    /// Starts the version with an empty state.
    pub(super) async fn start(node: &Node, version: Version, origin: u128) -> Result<Self> {
        // The trial lasts as long as this connection.
        let owner = nodes::connect(&node.description).await?;
        let socket = owner.client.open_trial(within(MAX_DEADLINE), version).await?;
        let socket = socket.map_err(anyhow::Error::msg)?;
        let trial = Self::connect(node.description.directory.join(socket), origin, false).await?;
        Ok(Self { _owner: Some(owner), ..trial })
    }

    /// Attaches to a state machine that the caller has started. `is_alone`: whether it has tables, but no program.
    pub(crate) async fn connect(socket: PathBuf, origin: u128, is_alone: bool) -> Result<Self> {
        let endpoint = Endpoint::Unix(socket.clone());
        let machine = contract::connect(&endpoint, origin, NODE, BOOT, APPLY_LIMIT).await?;
        let trial = Self { _owner: None, machine, socket, origin, can: Capabilities::default() };
        let request = Attach { keeps_tables: is_alone, ..trial.attach_request() };
        match trial.machine.client.attach(within(STALL_LIMIT), request).await? {
            Ok(info) => Ok(Self { can: info.can, ..trial }),
            // The whole failure would promise a restart.
            Err(AttachError::NotRunning(failure)) => bail!(failure.reason),
            Err(error) => bail!(error),
        }
    }

    /// Waits until the program runs again, because a run may have ended it.
    async fn restart(&self) -> Result<()> {
        let since = Instant::now();
        loop {
            match self.attach(STALL_LIMIT).await? {
                Ok(_) => return Ok(()),
                Err(AttachError::NotRunning(_)) if since.elapsed() < STALL_LIMIT => {
                    tokio::time::sleep(INTERVAL).await;
                }
                Err(error) => bail!(error),
            }
        }
    }

    /// Waits until the program has ended, because a node runs only a few trials at a time.
    pub(super) async fn end(self) {
        let (directory, since) = (self.socket.with_file_name(""), Instant::now());
        drop(self);
        while directory.exists() && since.elapsed() < END_LIMIT {
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Whether it may run on its data. Tables that have run without the edition admit only a version that names it.
    pub(super) async fn is_admitted(&self) -> Result<bool> {
        Ok(self.attach(APPLY_LIMIT).await??.program.not_admitted.is_none())
    }

    /// Whether it lists its timers, fires one on request, and tells what it has refused.
    pub(super) fn lists_timers(&self) -> bool {
        self.can.keeps_failed_work
    }

    /// Returns a line for each thing that the author of a program with tables should look at.
    pub(super) async fn warnings(&self) -> String {
        if self.can.has_tables
            && let Ok(CommandResult::Done(lines)) =
                self.read(Reads::one(BOOT, state_machine::WARNINGS_QUERY)).await
        {
            return String::from_utf8_lossy(&lines).into_owned();
        }
        String::new()
    }

    pub(super) fn has_tables(&self) -> bool {
        self.can.has_tables
    }

    /// Asks whether it could begin the work that waits. `None` if the program or its node cannot say.
    pub(super) async fn inspect(&self) -> Result<Option<Inspection>> {
        if !self.can.has_tables {
            return Ok(None);
        }
        self.call(self.machine.client.inspect_work(within(APPLY_LIMIT), BOOT)).await
    }

    /// Replays all workflows that wait. The state stays as it is.
    pub(super) async fn prove(&self) -> Result<ReplayCheck> {
        let mut replay_check = ReplayCheck::default();
        while !replay_check.is_complete {
            replay_check = self
                .call(self.machine.client.replay_workflows(within(APPLY_LIMIT), BOOT, replay_check))
                .await?;
        }
        Ok(replay_check)
    }

    /// Loads a state whose last entry is `last`.
    pub(crate) async fn restore(&self, state: SnapshotReader, last: LogId) -> Result<()> {
        self.restore_beside(None, state, last).await
    }

    /// Like [`Self::restore`]. If another trial of the node has loaded these tables, both share that copy.
    pub(super) async fn restore_beside(
        &self,
        other: Option<&Self>,
        mut state: SnapshotReader,
        last: LogId,
    ) -> Result<()> {
        let directory = |it: &Self| it.socket.with_file_name("");
        let first = state.next_piece()?.unwrap_or_default();
        let mut restoring = self.begin_restore(last.term.0, last.index.0).await?;
        if let Some(other) = other
            && let Some((name, applied)) = stream::label(&first)
            && let Ok(body) = share_base(&directory(self), &directory(other))
        {
            let mut short = stream::SnapshotReader::new(&name, applied, Box::new(body));
            let whole = short.next_piece(MAX_CHUNK_BYTES)?.into();
            return self.finish_restore(self.write_restore(restoring, &whole).await?).await;
        }
        restoring = self.write_restore(restoring, &first).await?;
        while let Some(piece) = state.next_piece()? {
            restoring = self.write_restore(restoring, &piece).await?;
        }
        self.finish_restore(restoring).await
    }

    /// Loads the present state of another trial, as at a switch.
    pub(super) async fn take_over(&self, other: &Self) -> Result<()> {
        // The other one keeps its snapshot as long as this connection.
        let other = Self::connect(other.socket.clone(), other.origin, false).await?;
        let (client, in_time) = (&other.machine.client, || within(MAX_DEADLINE));
        let info =
            other.call(client.begin_snapshot(in_time(), BeginSnapshot { boot: BOOT })).await?;
        let mut restoring = self.begin_restore(info.applied_term, info.applied_index).await?;
        loop {
            let read =
                ReadSnapshot { boot: BOOT, snapshot: info.snapshot, offset: restoring.offset };
            let chunk = other.call(client.read_snapshot(in_time(), read)).await?;
            restoring = self.write_restore(restoring, &chunk.bytes).await?;
            if chunk.last || chunk.bytes.is_empty() {
                break;
            }
        }
        drop(other);
        self.finish_restore(restoring).await
    }

    async fn begin_restore(&self, applied_term: u64, applied_index: u64) -> Result<Restoring> {
        let begin = BeginRestore { boot: BOOT, applied_term, applied_index, level: None };
        self.call(self.machine.client.begin_restore(within(MAX_DEADLINE), begin)).await
    }

    async fn write_restore(&self, mut restoring: Restoring, piece: &Bytes) -> Result<Restoring> {
        for bytes in piece.chunks(MAX_CHUNK_BYTES).map(|chunk| piece.slice_ref(chunk)) {
            let (Restoring { restore, offset }, checksum) = (restoring, crc32c::crc32c(&bytes));
            let write = WriteRestore { boot: BOOT, restore, offset, checksum, bytes };
            restoring =
                self.call(self.machine.client.write_restore(within(MAX_DEADLINE), write)).await?;
        }
        Ok(restoring)
    }

    async fn finish_restore(&self, Restoring { restore, offset }: Restoring) -> Result<()> {
        let finish = FinishRestore { boot: BOOT, restore, snapshot_bytes: offset };
        self.call(self.machine.client.finish_restore(within(MAX_DEADLINE), finish)).await.map(drop)
    }

    /// Lets a program with its own state apply a batch. Returns a result for each entry.
    pub(super) async fn apply(
        &self,
        first_index: u64,
        entries: &[Entry],
        callers: &Callers,
    ) -> Result<Vec<CommandResult>> {
        assert!(!self.can.has_tables, "tables run an entry, and repeat its writes");
        let mut batch = EntryBatchBuilder::new();
        for (index, entry) in (first_index..).zip(entries) {
            let entry = entry.for_machine(self.can.has_agenda);
            if let Some(name) = callers.of(index).filter(|_| self.can.has_user_code()) {
                batch.name_caller(name);
            }
            batch.push(&entry.header, &entry.command);
        }
        let request = Apply { boot: BOOT, first_index, entries: batch.finish() };
        Ok(self.call(self.machine.client.apply(within(APPLY_LIMIT), request)).await?.results)
    }

    /// Lets a program with tables run this as the next entry, `index`, and undo it.
    pub(super) async fn run(
        &self,
        index: u64,
        entry: &Entry,
        caller: Option<&str>,
        level: Level,
        turn: Turn,
    ) -> Result<Ran> {
        let batch =
            RunRequest { records_changes: true, turn, ..batch_of(index, entry, caller, level) };
        let ran = self.run_batch(batch).await?;
        self.restart().await?;
        Ok(ran)
    }

    /// Lets a program with tables run this event as the next entry, `index`, and commit it.
    pub(super) async fn commit(
        &self,
        index: u64,
        event: &Entry,
        level: Level,
        turn: Turn,
    ) -> Result<Run> {
        let batch = RunRequest { turn, ..batch_of(index, event, None, level) };
        match self.run_batch(batch).await?.into_run() {
            Ok(run) => self.repeat(run.repetition(event.header.term, level)).await.map(|()| run),
            Err(aborted_run) => {
                // If the program does not start again, the aborted run is still the cause.
                drop(self.restart().await);
                bail!(aborted_run.reason)
            }
        }
    }

    /// The node limits each call of a program with tables. Their migrations can take long.
    async fn run_batch(&self, request: RunRequest) -> Result<Ran> {
        self.call(self.machine.client.run(within(MAX_DEADLINE), BOOT, request)).await
    }

    /// Lets its tables execute and commit writes of the log.
    pub(super) async fn repeat(&self, repetition: Repetition) -> Result<()> {
        let repeated =
            self.call(self.machine.client.repeat(within(MAX_DEADLINE), BOOT, repetition));
        match repeated.await?.differs_at {
            Some(entry) => bail!("the writes of entry {entry} do not fit"),
            None => Ok(()),
        }
    }

    /// Returns the functions of a program with tables, with the calls of this trial.
    pub(super) async fn functions(&self) -> Result<Functions> {
        Ok(self.call(self.machine.client.functions(within(APPLY_LIMIT), false)).await?.0)
    }

    /// Returns the warning of one of these entries. A trial lets a program with its own state drop work that fails, and warn:
    /// to keep it can need a rebuild. The cluster would keep it, so the text must not say otherwise.
    pub(super) async fn warning_of(&self, entries: &[Entry]) -> Option<String> {
        let (mut text, at_ms) = self.review(None).await.ok()?.agenda.warning?;
        if self.can.keeps_failed_work {
            text = text.replacen(" and was dropped", "", 1).replacen("; its changes stay", "", 1);
        }
        entries.iter().any(|entry| entry.header.time_ms == at_ms).then_some(text)
    }

    /// Returns the agenda, and the effects from `list_from` on. It starts none.
    pub(super) async fn review(&self, list_from: Option<Position>) -> Result<Report> {
        if !self.can.has_agenda {
            return Ok(Report::default());
        }
        let review = Review { list_from, ..Review::default() };
        self.call(self.machine.client.review(within(APPLY_LIMIT), BOOT, review)).await
    }

    /// Only if it [lists its timers](Self::lists_timers).
    pub(super) async fn timers(&self, selection: Selection) -> Result<Listing> {
        Ok(self
            .call(self.machine.client.timers(within(APPLY_LIMIT), BOOT, Json(selection)))
            .await?
            .0)
    }

    /// Returns a checksum of the state after its last entry, `index`.
    pub(super) async fn checksum(&self, index: u64) -> Result<u64> {
        self.call(self.machine.client.checksum(within(APPLY_LIMIT), BOOT, index)).await
    }

    /// Asks the empty query, which many programs answer with a summary of their state.
    pub(crate) async fn query(&self, time_ms: u64) -> Result<CommandResult> {
        let time_ms = self.can.has_agenda.then_some(time_ms);
        self.read(Reads { time_ms, ..Reads::one(BOOT, Bytes::new()) }).await
    }

    async fn read(&self, request: Reads) -> Result<CommandResult> {
        let answer = self.machine.client.read(within(APPLY_LIMIT), request).await;
        // Tables without their program, or before their migrations, are no failure of the trial.
        if let Ok(Err(QueryError::Unavailable { reason })) = answer {
            return Ok(CommandResult::Refused(reason.into()));
        }
        self.call(std::future::ready(answer)).await?.pop().context("no answer")
    }

    fn attach_request(&self) -> Attach {
        Attach::new(self.origin, NODE, BOOT)
    }

    async fn attach(&self, limit: Duration) -> Result<Result<Info, AttachError>, RpcError> {
        self.machine.client.attach(within(limit), self.attach_request()).await
    }

    fn call<T, E: Display>(
        &self,
        call: impl Future<Output = Result<Result<T, E>, RpcError>>,
    ) -> impl Future<Output = Result<T>> {
        // The future has room for the largest request several times, and so would those of all callers.
        Box::pin(async move {
            let error = match call.await.map_err(|error| anyhow!("no answer: {error}"))? {
                Ok(answer) => return Ok(answer),
                Err(error) => error.to_string(),
            };
            // Only `attach` says why a program has ended.
            match self.attach(ANSWER_LIMIT).await {
                Ok(Err(AttachError::NotRunning(failure))) => bail!(failure.reason),
                Ok(_) | Err(_) => bail!(error),
            }
        })
    }
}

fn batch_of(index: u64, entry: &Entry, caller: Option<&str>, level: Level) -> RunRequest {
    let mut blob = EntryBatchBuilder::new();
    blob.name_level(level);
    caller.inspect(|name| blob.name_caller(name));
    blob.push(&entry.header, &entry.command);
    RunRequest { first_index: index, entries: blob.finish(), ..RunRequest::default() }
}
