//! Takes one snapshot: reads the state machine and writes the file.

use std::fmt::Display;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::machine::snapshot::Relabel;
use protocol::machine::{
    self as contract, Attach, BeginSnapshot, ReadSnapshot, SnapshotChunk, SnapshotInfo,
    StateMachineServiceClient,
};
use protocol::task::spawn_blocking;
use protocol::wire::MAX_DEADLINE;
use tarpc::client::RpcError;
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Label, Relabelling, Snapshotter};
use crate::consensus::{Index, LogId, SnapshotMeta, Term};
use crate::deadline;
use crate::pipeline::ask;
use crate::pipeline::digest_commits::{Capture, CaptureRefused};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::machine_link::while_alive;
use crate::session::SessionTable;
use crate::snapshots::rate_limiter::RateLimiter;
use crate::snapshots::storage::{NewSnapshot, SnapshotError, StoredSnapshot};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the state machine to finish the work that it got before the snapshot.
const ATTACH_TIMEOUT: Duration = Duration::from_mins(2);
/// Longest wait of a stopping process for the session table. There may be no majority any more.
const URGENT_CAPTURE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why no snapshot was taken. The previous one stays.
#[derive(Debug, thiserror::Error)]
pub(super) enum TakeError {
    /// The state machine does not answer, or it refuses.
    #[error("the state machine {0}")]
    Machine(String),
    /// The state machine works, but cannot save its state.
    #[error("{0}")]
    NotSaved(String),
    /// The state machine broke the contract.
    #[error("the state machine broke the contract: {0}")]
    Invalid(String),
    /// The session table did not reach the index of the state machine in time.
    #[error(transparent)]
    Capture(#[from] CaptureRefused),
    /// A pipeline stage does not answer, or does not know the entry.
    #[error("{0}")]
    Stage(&'static str),
    #[error(transparent)]
    Store(#[from] SnapshotError),
    #[error("internal error: {0}")]
    Panic(#[from] tokio::task::JoinError),
}

impl Snapshotter {
    /// Takes a snapshot. If the state machine has applied nothing since the last snapshot, returns
    /// that snapshot.
    pub(super) async fn take(
        &self,
        is_urgent: &watch::Receiver<bool>,
        relabelling: &Relabelling,
    ) -> Result<StoredSnapshot, TakeError> {
        let begun = Instant::now();
        let (client, applied) = self.attach().await?;
        let containing =
            |index| self.store.newest().filter(|newest| newest.meta.last.index >= index);
        if let Some(newest) = containing(applied).filter(|_| applied > Index(0)) {
            return Ok(newest);
        }
        let (info, pinned) = self.begin(&client).await?;
        // The leader may have sent one meanwhile.
        if let Some(newest) = containing(pinned.index) {
            return Ok(newest);
        }
        let session_table = self.capture(pinned.index, is_urgent.clone()).await?;
        let own = Label { meta: self.describe(pinned).await?, session_table };
        let label = relabelling.get().and_then(|relabel| relabel(&own)).unwrap_or(own);

        let taken = self.write(&client, &info, label, is_urgent).await?;
        self.metrics.snapshots_taken.inc();
        tracing::info!(
            index = taken.meta.last.index.0,
            bytes = taken.bytes,
            took_ms = begun.elapsed().as_millis(),
            "took a snapshot"
        );
        if taken.meta.last != pinned {
            // This log does not have that entry.
            return Ok(taken);
        }

        let kept = self.store.all();
        let oldest = kept.first().map_or(taken.meta.last.index, |oldest| oldest.meta.last.index);
        let event = EntriesEvent::SnapshotTaken { meta: taken.meta.clone(), oldest };
        self.inbox.send(event).await.map_err(|_closed| STOPPING)?;
        Ok(taken)
    }

    /// Returns a new connection, and the last applied entry.
    async fn attach(&self) -> Result<(StateMachineServiceClient, Index), TakeError> {
        let (cluster, node, boot) =
            (self.node.known_cluster().await, self.node.id.0, self.node.boot);
        // The state machine stores the id, and a new node may not know the origin yet.
        if self.known_machine.borrow().name.is_none() {
            return Err(no_answer("connection", &"it was never attached"));
        }
        let cluster = self.store.origin().unwrap_or(cluster);
        let connection =
            contract::connect(&self.machine, cluster, node, boot, CONNECT_TIMEOUT).await;
        let client = connection.map_err(|error| no_answer("connection", &error))?.client;
        let attach = Attach::new(cluster, node, boot);
        let call = client.attach(deadline(ATTACH_TIMEOUT), attach);
        let info = answered("attach", while_alive(&client, call).await)?;
        Ok((client, Index(info.applied_index)))
    }

    /// Asks the state machine to keep its present state readable. Returns the last entry in this
    /// state.
    async fn begin(
        &self,
        client: &StateMachineServiceClient,
    ) -> Result<(SnapshotInfo, LogId), TakeError> {
        let request = BeginSnapshot { boot: self.node.boot };
        let answer =
            while_alive(client, client.begin_snapshot(deadline(MAX_DEADLINE), request)).await;
        let info = answered("begin_snapshot", answer)?;
        if info.applied_index == 0 {
            return Err(TakeError::Machine("has applied nothing yet".to_owned()));
        }
        let pinned = LogId::new(Term(info.applied_term), Index(info.applied_index));
        Ok((info, pinned))
    }

    async fn capture(
        &self,
        at_least: Index,
        mut is_urgent: watch::Receiver<bool>,
    ) -> Result<SessionTable, TakeError> {
        let event = |reply| EntriesEvent::Capture(Capture { at_least, reply });
        let given_up = async {
            is_urgent.wait_for(|is_urgent| *is_urgent).await.ok()?;
            sleep(URGENT_CAPTURE_TIMEOUT).await;
            Some(UNCHECKED)
        };
        tokio::select! {
            biased;
            table = ask(&self.inbox, event) => Ok(table.ok_or(if self.inbox.is_closed() { STOPPING } else { UNCHECKED })??),
            Some(error) = given_up => Err(error),
        }
    }

    async fn describe(&self, pinned: LogId) -> Result<SnapshotMeta, TakeError> {
        let event = |reply| EntriesEvent::Describe { index: pinned.index, reply };
        match ask(&self.inbox, event).await.ok_or(STOPPING)? {
            Some(meta) if meta.last == pinned => Ok(meta),
            Some(meta) => Err(TakeError::Invalid(format!(
                "its entry {} has term {}, but the log has term {}",
                pinned.index, pinned.term, meta.last.term
            ))),
            None => Err(TakeError::Stage(
                "the last entry of the snapshot is not committed, or no longer in the log",
            )),
        }
    }

    /// Writes the snapshot to a file, piece by piece, at the configured rate unless it is urgent.
    async fn write(
        &self,
        client: &StateMachineServiceClient,
        pinned: &SnapshotInfo,
        Label { meta, session_table }: Label,
        is_urgent: &watch::Receiver<bool>,
    ) -> Result<StoredSnapshot, TakeError> {
        let last = contract::LogId { term: meta.last.term.0, index: meta.last.index.0 };
        let mut relabel = (last.index != pinned.applied_index).then(|| Relabel::new(last));
        let (store, cluster) = (self.store.clone(), self.node.known_cluster().await);
        let begin = move || store.take(&meta, cluster, &session_table.encode());
        let mut file = spawn_blocking(begin).await??;
        let mut limiter = RateLimiter::new(self.bytes_per_s);
        let mut offset = 0;
        loop {
            let chunk = match self.read(client, pinned.snapshot, offset).await {
                Ok(chunk) => chunk,
                Err(error) => {
                    // Dropping the file deletes it, which can take long.
                    spawn_blocking(move || drop(file)).await?;
                    return Err(error);
                }
            };
            let length = chunk.bytes.len();
            offset += length as u64;
            let bytes = relabel.as_mut().map(|it| it.push(&chunk.bytes).into());
            file = push(file, bytes.unwrap_or(chunk.bytes)).await?;
            if chunk.last {
                file = push(file, relabel.map_or_default(Relabel::finish).into()).await?;
                return Ok(spawn_blocking(move || file.finish()).await??);
            }
            if !*is_urgent.borrow() {
                limiter.spend(length).await;
            }
        }
    }

    async fn read(
        &self,
        client: &StateMachineServiceClient,
        snapshot: u64,
        offset: u64,
    ) -> Result<SnapshotChunk, TakeError> {
        let request = ReadSnapshot { boot: self.node.boot, snapshot, offset };
        let answer =
            while_alive(client, client.read_snapshot(deadline(MAX_DEADLINE), request)).await;
        if let Ok(Err(contract::SnapshotError::Failed { reason })) = answer {
            return Err(TakeError::NotSaved(reason));
        }
        check(answered("read_snapshot", answer)?, offset)
    }
}

const STOPPING: TakeError = TakeError::Stage("this process is stopping");
const UNCHECKED: TakeError = TakeError::Stage(
    "the log does not confirm the last results of this copy; see `outrigger status`",
);

async fn push(mut file: NewSnapshot, bytes: Bytes) -> Result<NewSnapshot, TakeError> {
    let push = move || {
        file.push(&bytes)?;
        Ok(file)
    };
    spawn_blocking(push).await?
}

fn answered<T, E: Display>(
    call: &str,
    answer: Result<Result<T, E>, RpcError>,
) -> Result<T, TakeError> {
    let answer = answer.map_err(|error| no_answer(call, &error))?;
    answer.map_err(|refused| TakeError::Machine(format!("refuses: {refused}")))
}

fn no_answer(call: &str, error: &dyn Display) -> TakeError {
    TakeError::Machine(format!("does not answer ({call}): {error}"))
}

/// Checks a piece, because the state machine may be faulty.
fn check(chunk: SnapshotChunk, offset: u64) -> Result<SnapshotChunk, TakeError> {
    if chunk.offset != offset {
        let got = chunk.offset;
        return Err(TakeError::Invalid(format!("it sent a piece at {got} instead of {offset}")));
    }
    if chunk.bytes.is_empty() && !chunk.last {
        return Err(TakeError::Invalid(format!("it sent an empty piece at {offset}")));
    }
    if crc32c::crc32c(&chunk.bytes) != chunk.checksum {
        return Err(TakeError::Invalid(format!(
            "the checksum of its piece at {offset} does not match"
        )));
    }
    Ok(chunk)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(offset: u64, bytes: &'static [u8], last: bool) -> SnapshotChunk {
        let checksum = crc32c::crc32c(bytes);
        SnapshotChunk { offset, bytes: Bytes::from_static(bytes), checksum, last }
    }

    #[test]
    fn invalid_snapshot_pieces_are_refused() {
        assert!(check(chunk(5, b"piece", false), 5).is_ok());
        assert!(check(chunk(5, b"", true), 5).is_ok(), "an empty last piece ends the stream");
        let wrong_sum = SnapshotChunk { checksum: 7, ..chunk(5, b"piece", false) };
        for (wrong, said) in [
            (chunk(0, b"piece", false), "a piece at 0 instead of 5"),
            (chunk(5, b"", false), "an empty piece at 5"),
            (wrong_sum, "the checksum of its piece at 5"),
        ] {
            let error = check(wrong, 5).unwrap_err().to_string();
            assert!(
                error.starts_with("the state machine broke the contract") && error.contains(said),
                "{error}"
            );
        }
    }
}
