//! A version of the program that runs beside the node's own. It gets the calls that `raft` would
//! make.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use protocol::compat::MachineState;
use protocol::machine::entries::{Entry, EntryBlobBuilder};
use protocol::machine::versions::{Version, VersionServiceClient};
use protocol::machine::{
    self as contract, Apply, Attach, AttachError, BeginRestore, CONTRACT_VERSION, CommandResult,
    FinishRestore, Info, MAX_CHUNK_BYTES, Query, Restoring, StateMachineServiceClient,
    WriteRestore, agenda,
};
use protocol::wire::{Connection, Endpoint, MAX_DEADLINE};
use raft::consensus::LogId;
use raft::snapshots::storage::SnapshotReader;
use tarpc::client::RpcError;

use super::nodes::{self, ANSWER_LIMIT, Node, within};
use super::{INTERVAL, STALL_LIMIT};

/// Longest time for one entry, with its timers.
const APPLY_LIMIT: Duration = Duration::from_secs(80);
const NODE: u64 = 1;
const BOOT: u64 = 1;

/// The program ends when this is dropped.
pub(crate) struct Trial {
    _owner: Option<Connection<VersionServiceClient>>,
    machine: Connection<StateMachineServiceClient>,
    origin: u128,
    has_agenda: bool,
}

impl Trial {
    /// Starts the version with an empty state.
    pub(super) async fn start(node: &Node, version: Version, origin: u128) -> Result<Self> {
        // The trial lasts as long as this connection.
        let owner = nodes::connect(&node.description).await?;
        let socket = owner.client.open_trial(within(MAX_DEADLINE), version).await?;
        let socket = socket.map_err(anyhow::Error::msg)?;
        let trial = Self::connect(node.description.directory.join(socket), origin).await?;
        Ok(Self { _owner: Some(owner), ..trial })
    }

    /// Attaches to a state machine that the caller has started.
    pub(crate) async fn connect(socket: PathBuf, origin: u128) -> Result<Self> {
        let machine =
            contract::connect(&Endpoint::Unix(socket), origin, NODE, BOOT, APPLY_LIMIT).await?;
        let (trial, since) =
            (Self { _owner: None, machine, origin, has_agenda: false }, Instant::now());
        loop {
            match trial.attach(STALL_LIMIT).await? {
                Ok(info) => {
                    return Ok(Self { has_agenda: agenda::is_announced(&info.version), ..trial });
                }
                Err(AttachError::NotRunning { reason, .. })
                    if MachineState::of(&reason) == MachineState::Starting
                        && since.elapsed() < STALL_LIMIT =>
                {
                    tokio::time::sleep(INTERVAL).await;
                }
                Err(error) => bail!(error),
            }
        }
    }

    /// Loads a state whose last entry is `last`.
    pub(crate) async fn restore(&self, mut state: SnapshotReader, last: LogId) -> Result<()> {
        let (client, in_time) = (&self.machine.client, || within(MAX_DEADLINE));
        let begin =
            BeginRestore { boot: BOOT, applied_term: last.term.0, applied_index: last.index.0 };
        let Restoring { restore, mut offset } =
            self.call(client.begin_restore(in_time(), begin)).await?;
        while let Some(piece) = state.next_piece()? {
            for bytes in piece.chunks(MAX_CHUNK_BYTES).map(|chunk| piece.slice_ref(chunk)) {
                let checksum = crc32c::crc32c(&bytes);
                let write = WriteRestore { boot: BOOT, restore, offset, checksum, bytes };
                offset = self.call(client.write_restore(in_time(), write)).await?.offset;
            }
        }
        let finish = FinishRestore { boot: BOOT, restore, snapshot_bytes: offset };
        self.call(client.finish_restore(in_time(), finish)).await.map(drop)
    }

    /// Applies one entry, so that a failure belongs to it.
    pub(super) async fn apply(&self, index: u64, entry: &Entry) -> Result<CommandResult> {
        let (mut batch, entry) = (EntryBlobBuilder::new(), entry.for_machine(self.has_agenda));
        batch.push(&entry.header, &entry.command);
        let request = Apply { boot: BOOT, first_index: index, entries: batch.finish() };
        let mut applied =
            self.call(self.machine.client.apply(within(APPLY_LIMIT), request)).await?;
        Ok(applied.results.pop().unwrap_or(CommandResult::Skipped))
    }

    /// Returns the warning of an entry with this time. After an error in a timer, a program only warns.
    pub(super) async fn warning_at(&self, time_ms: u64) -> Option<String> {
        let review =
            self.has_agenda.then(|| agenda::Call::Review(BOOT, agenda::Review::default()))?;
        let report = self.machine.client.query(within(APPLY_LIMIT), review.into_query());
        let (text, at_ms) = agenda::Report::of(&self.call(report).await.ok()?)?.agenda.warning?;
        (at_ms == time_ms).then_some(text)
    }

    /// Asks the empty query, which many programs answer with a summary of their state.
    pub(crate) async fn query(&self, time_ms: u64) -> Result<CommandResult> {
        let mut request = Query { boot: BOOT, min_applied_index: 0, query: Bytes::new() };
        if self.has_agenda {
            request = agenda::Call::QueryAt(request, time_ms).into_query();
        }
        self.call(self.machine.client.query(within(APPLY_LIMIT), request)).await
    }

    async fn attach(&self, limit: Duration) -> Result<Result<Info, AttachError>, RpcError> {
        let attach =
            Attach { contract: CONTRACT_VERSION, cluster: self.origin, node: NODE, boot: BOOT };
        self.machine.client.attach(within(limit), attach).await
    }

    async fn call<T, E: Display>(
        &self,
        call: impl Future<Output = Result<Result<T, E>, RpcError>>,
    ) -> Result<T> {
        let error = match call.await.map_err(|error| anyhow!("no answer: {error}"))? {
            Ok(answer) => return Ok(answer),
            Err(error) => error.to_string(),
        };
        // Only `attach` says why a program has ended.
        match self.attach(ANSWER_LIMIT).await {
            Ok(Err(AttachError::NotRunning { reason, .. })) => bail!(reason),
            Ok(_) | Err(_) => bail!(error),
        }
    }
}
