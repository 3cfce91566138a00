//! Serves one connection of raft: checks each call, puts it into the queue of the state machine,
//! and waits for the answer.
//!
//! Call handlers have no state of their own. If one is dropped, because the caller disconnected or
//! timed out, only the answer is lost. A snapshot ends with the connection that began it.

use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use futures_util::future::Either;
use protocol::machine::agenda::{Report, Review};
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::{
    AccessError, Applied, Apply, ApplyError, Attach, AttachError, BeginRestore, BeginSnapshot,
    CommandResult, Discard, FinishRestore, Info, Notify, QueryError, QuestionError, ReadSnapshot,
    Reads, RestoreError, Restoring, SnapshotChunk, SnapshotError, SnapshotInfo,
    StateMachineService, TablesError, Validate, ValidationResult, WriteRestore,
};
use protocol::tables::execution::{FailedMigration, Ran, Repeated, Repetition, RunRequest};
use protocol::tables::functions::Functions;
use protocol::tables::inspection::Inspection;
use protocol::tables::live::{AWAIT_LIMIT, Written};
use protocol::tables::replay_check::ReplayCheck;
use protocol::wire::Json;
use tarpc::context::Context;
use tokio::sync::{Mutex as AsyncMutex, oneshot, watch};
use tokio::task;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use crate::kv;
use crate::machine::hosted::Hosted;
use crate::machine::tables::{DryRun, Observed, TablesMachine};
use crate::machine::{Machine, MachineError};
use crate::os::mutex::locked;
use crate::server::host::{PinnedSnapshot, SNAPSHOT_IDLE};
use crate::server::worker::{LiveHost, MachineHandle, deliver};

/// After this time, the other reads of a call wait for the next call, so that commands get a turn.
const QUERIES_TIME: Duration = Duration::from_millis(2);

/// One connection of raft.
pub struct Connection<M> {
    machine: MachineHandle<M>,
    session: Arc<Session>,
}

/// State of a connection, shared by its calls.
#[derive(Default)]
struct Session {
    /// Boot with which this connection attached.
    boot: Mutex<Option<u64>>,
    /// Snapshot that this connection began.
    snapshot: Mutex<Option<Arc<PinnedSnapshot>>>,
    /// Locked while a piece is read, so that each connection uses at most one thread.
    read_lock: Arc<AsyncMutex<()>>,
    /// The tables that it has attached to.
    tables: Mutex<Option<AttachedTables>>,
}

/// What a connection learns from tables without their thread.
#[derive(Clone)]
struct AttachedTables {
    observed: Option<Weak<dyn Observed>>,
    ended_attempts: watch::Receiver<u64>,
}

impl Session {
    fn note_attached(&self, boot: u64, tables: Option<&dyn TablesMachine>) {
        let attached = |it: &dyn TablesMachine| AttachedTables {
            observed: it.observed(),
            ended_attempts: it.ended_attempts(),
        };
        *locked(&self.tables) = tables.map(attached);
        *locked(&self.boot) = Some(boot);
    }
}

impl<M> Clone for Connection<M> {
    fn clone(&self) -> Self {
        Connection { machine: self.machine.clone(), session: Arc::clone(&self.session) }
    }
}

impl<M: Hosted> Connection<M> {
    /// Starts without an attached boot.
    pub fn new(machine: MachineHandle<M>) -> Connection<M> {
        Connection { machine, session: Arc::default() }
    }

    /// Refuses calls before `attach`, and calls with another boot. The host checks whether the boot
    /// is the newest.
    fn check_attached(&self, boot: u64) -> Result<(), AccessError> {
        let attached = *locked(&self.session.boot);
        if attached == Some(boot) { Ok(()) } else { Err(AccessError::NotAttached) }
    }

    /// Does something with the tables, on their thread.
    async fn with_tables<A: Send + 'static>(
        &self,
        boot: u64,
        work: impl FnOnce(&mut dyn TablesMachine) -> Result<A, MachineError> + Send + 'static,
    ) -> Result<A, TablesError> {
        self.check_attached(boot)?;
        self.machine.ask(0, move |host| host.with_tables(boot, |it| work(it).map(Ok))).await?
    }

    /// Asks the tables of a dry run, on their thread.
    async fn ask_dry_run<A: Send + 'static>(
        &self,
        boot: u64,
        question: impl FnOnce(&dyn DryRun) -> Result<A, MachineError> + Send + 'static,
    ) -> Result<A, TablesError> {
        let answer = self.with_tables(boot, |tables| tables.dry_run().map(question).transpose());
        answer.await?.ok_or(TablesError::NoDryRun)
    }

    fn tables(&self) -> Result<AttachedTables, TablesError> {
        locked(&self.session.tables).clone().ok_or(TablesError::NoTables)
    }

    fn observed(&self) -> Result<Arc<dyn Observed>, TablesError> {
        let observed = self.tables()?.observed.ok_or(TablesError::NoTables)?;
        Ok(observed.upgrade().ok_or(AccessError::Stopping)?)
    }

    /// Reads a piece on a separate thread, because reading blocks.
    async fn read_piece(
        &self,
        snapshot: Arc<PinnedSnapshot>,
        offset: u64,
    ) -> Result<SnapshotChunk, SnapshotError> {
        // The thread keeps the lock, because it continues if this call is dropped.
        let read_lock = Arc::clone(&self.session.read_lock).lock_owned().await;
        let kept = Arc::clone(&snapshot);
        let mut reading = task::spawn_blocking(move || {
            let _read_lock = read_lock;
            snapshot.read(offset)
        });
        // The first piece comes only when a program has saved its whole state.
        let read = loop {
            if let Ok(read) = timeout(SNAPSHOT_IDLE / 10, &mut reading).await {
                break read;
            }
            kept.keep(Instant::now());
        };
        let broken = match read {
            Ok(Ok(answer)) => return answer,
            Ok(Err(error)) => error,
            Err(panic) => {
                MachineError::Damaged { doing: "reading a snapshot", what: panic.to_string() }
            }
        };
        // The state machine's own thread must report the error and end the process.
        let told = self.machine.ask(0, move |_| Err::<(), _>(broken)).await;
        Err(told.err().unwrap_or(AccessError::Stopping).into())
    }
}

impl<M: Hosted> StateMachineService for Connection<M> {
    async fn attach(self, _: Context, request: Attach) -> Result<Info, AttachError> {
        let Attach { cluster, node, boot, .. } = request;
        let session = Arc::clone(&self.session);
        let asked = self.machine.ask(0, move |host| {
            let (answer, fenced) = host.attach(&request)?;
            if answer.is_ok() {
                session.note_attached(boot, host.hosted().tables());
            }
            deliver(fenced);
            Ok(answer)
        });
        let answer = asked.await;
        if let Some(panic) = self.machine.panic() {
            self.machine.panic_reported().notify_one();
            return Err(AttachError::NotRunning(panic.failure()));
        }

        let answer = answer?;
        let (cluster, node) = (format!("{cluster:032x}"), format!("{node:016x}"));
        match &answer {
            Ok(Info { applied_index, durable_index, .. }) => {
                info!(cluster, node, boot, applied_index, durable_index, "raft attached");
            }
            // The failure itself was logged.
            Err(AttachError::NotRunning(failure)) => debug!(%failure, "the program does not run"),
            Err(error) => warn!(cluster, node, boot, %error, "attach refused"),
        }
        answer
    }

    async fn apply(self, _: Context, request: Apply) -> Result<Applied, ApplyError> {
        self.check_attached(request.boot)?;
        let (ticket, answer) = oneshot::channel();
        self.machine.run_or_send(request.entries.len_bytes(), move |host| {
            host.apply(Instant::now(), &request, ticket).map(deliver)
        })?;
        answer.await.map_err(|_gone| AccessError::Stopping)?
    }

    // `raft` has one run and one repetition in flight, so their bytes need not count towards the limit of the queue.

    async fn run(self, _: Context, boot: u64, request: RunRequest) -> Result<Ran, TablesError> {
        self.check_attached(boot)?;
        self.machine.ask(0, move |host| host.run(boot, &request)).await?
    }

    async fn repeat(
        self,
        _: Context,
        boot: u64,
        repetition: Repetition,
    ) -> Result<Repeated, TablesError> {
        self.check_attached(boot)?;
        self.machine.ask(0, move |host| host.repeat(boot, &repetition)).await?
    }

    async fn go_back(
        self,
        _: Context,
        boot: u64,
        FailedMigration { version, reason }: FailedMigration,
    ) -> Result<(), TablesError> {
        let go_back = move |tables: &mut dyn TablesMachine| {
            tables.go_back(version, &reason);
            Ok(())
        };
        self.with_tables(boot, go_back).await
    }

    async fn review(self, _: Context, boot: u64, review: Review) -> Result<Report, AccessError> {
        self.check_attached(boot)?;
        let (reply, report) = oneshot::channel();
        self.machine.run_or_send(0, move |host| {
            // If the caller is gone, it could start an effect that nobody asks for.
            if !reply.is_closed() {
                drop(reply.send(host.review(boot, &review)?));
            }
            Ok(())
        })?;
        report.await.map_err(|_gone| AccessError::Stopping)?
    }

    async fn checksum(self, _: Context, boot: u64, index: u64) -> Result<u64, QuestionError> {
        self.check_attached(boot)?;
        let state = self.machine.ask(0, move |host| host.comparable(index)).await?;

        // Commands continue while another thread reads the state.
        let sum = task::spawn_blocking(move || state?.checksum()).await;
        sum.unwrap_or_else(|panic| Err(panic.to_string())).map_err(QuestionError::Declined)
    }

    async fn begin_restore(
        self,
        _: Context,
        request: BeginRestore,
    ) -> Result<Restoring, RestoreError> {
        self.check_attached(request.boot)?;
        self.machine.ask(0, move |host| host.begin_restore(&request)).await?
    }

    async fn write_restore(
        self,
        _: Context,
        request: WriteRestore,
    ) -> Result<Restoring, RestoreError> {
        self.check_attached(request.boot)?;
        self.machine.ask(request.bytes.len(), move |host| host.write_restore(&request)).await?
    }

    async fn finish_restore(
        self,
        _: Context,
        request: FinishRestore,
    ) -> Result<Info, RestoreError> {
        self.check_attached(request.boot)?;
        let info = self.machine.ask(0, move |host| host.finish_restore(&request)).await??;
        info!(applied_index = info.applied_index, "snapshot restored");
        Ok(info)
    }

    async fn discard(self, _: Context, request: Discard) -> Result<(), AccessError> {
        self.check_attached(request.boot)?;
        warn!(reason = request.reason, "raft discards the state");
        self.machine.ask(0, move |host| host.discard(&request)).await?
    }

    async fn attach_beside(self, _: Context, request: Attach) -> Result<(), AccessError> {
        let session = Arc::clone(&self.session);
        let asked = self.machine.ask(0, move |host| {
            let accepted = host.attach_beside(&request);
            Ok(accepted.map(|()| session.note_attached(request.boot, host.hosted().tables())))
        });
        asked.await?
    }

    async fn ping(self, _: Context) -> bool {
        self.machine.is_running()
    }

    async fn read(self, _: Context, request: Reads) -> Result<Vec<CommandResult>, QueryError> {
        self.check_attached(request.boot)?;
        let bytes = request.queries.iter().map(bytes::Bytes::len).sum();
        let may_be_slow = request.queries.iter().any(kv::is_list);
        let is_one_pass = may_be_slow && matches!(&*request.queries, [one] if kv::is_one_pass(one));

        let (reply, answer) = oneshot::channel();
        let work = move |host: &mut LiveHost<M>| {
            // If the caller is gone, the queries would only delay other calls.
            if !reply.is_closed() {
                let began = Instant::now();
                drop(reply.send(match host.read_beside(&request) {
                    Some(running) => Either::Left(running),
                    None => Either::Right(host.read(&request, || began.elapsed() < QUERIES_TIME)?),
                }));
            }
            Ok(())
        };
        if is_one_pass {
            self.machine.run_if(Machine::is_small, bytes, work)
        } else if may_be_slow {
            self.machine.send(bytes, work)
        } else {
            self.machine.run_or_send(bytes, work)
        }?;

        match answer.await.map_err(|_gone| AccessError::Stopping)? {
            Either::Left(running) => {
                Ok(vec![running.await.map_err(|_gone| AccessError::Stopping)??])
            }
            Either::Right(results) => results,
        }
    }

    async fn notify(self, _: Context, request: Notify) -> Result<(), AccessError> {
        self.check_attached(request.boot)?;
        self.machine.ask(0, move |host| host.notify(&request)).await?
    }

    async fn validate(
        self,
        _: Context,
        request: Validate,
    ) -> Result<ValidationResult, AccessError> {
        self.check_attached(request.boot)?;
        self.machine.ask(request.command.len(), move |host| host.validate(&request)).await?
    }

    async fn timers(
        self,
        _: Context,
        boot: u64,
        Json(selection): Json<Selection>,
    ) -> Result<Json<Listing>, QuestionError> {
        self.check_attached(boot)?;
        self.machine.ask(0, move |host| host.timers(selection)).await?.map(Json)
    }

    async fn await_attempt(self, _: Context, count: u64) -> Result<u64, TablesError> {
        let mut ended = self.tables()?.ended_attempts;
        let now = ended.wait_for(|now| *now != count).await;
        Ok(*now.map_err(|_gone| AccessError::Stopping)?)
    }

    async fn await_writes(self, _: Context, count: u64) -> Result<Written, TablesError> {
        let mut written = self.observed()?.written();
        let waited = timeout(AWAIT_LIMIT, written.wait_for(|now| now.count != count));
        if waited.await.is_ok_and(|it| it.is_err()) {
            return Err(AccessError::Stopping.into());
        }
        Ok(written.borrow().clone())
    }

    async fn functions(
        self,
        _: Context,
        with_queues: bool,
    ) -> Result<Json<Functions>, TablesError> {
        let tables = self.observed()?;
        let functions = protocol::task::spawn_blocking(move || tables.functions(with_queues)).await;
        Ok(Json(functions.map_err(|_panic| AccessError::Stopping)?))
    }

    async fn interrupt_effects(self, _: Context, boot: u64) -> Result<(), TablesError> {
        let interrupt = |tables: &mut dyn TablesMachine| {
            tables.interrupt_effects();
            Ok(())
        };
        self.with_tables(boot, interrupt).await
    }

    async fn purge(self, _: Context, boot: u64) -> Result<(), TablesError> {
        let purged = self.with_tables(boot, |tables| tables.purge()).await?;
        purged.map_err(|error| TablesError::Storage(error.to_string()))
    }

    async fn is_purged(self, _: Context, boot: u64) -> Result<bool, TablesError> {
        self.with_tables(boot, |tables| Ok(tables.is_purged())).await
    }

    async fn begin_snapshot(
        self,
        _: Context,
        request: BeginSnapshot,
    ) -> Result<SnapshotInfo, SnapshotError> {
        self.check_attached(request.boot)?;
        let pinning = move |host: &mut LiveHost<M>| {
            let begun = host.begin_snapshot(Instant::now(), &request)?;
            if let Ok((_, snapshot)) = &begun {
                // Pinning itself can take long.
                snapshot.keep(Instant::now());
            }
            Ok(begun)
        };
        let pinned = self.machine.ask(0, pinning).await;
        if pinned.is_err() {
            // The thread ends only after it has recorded its panic.
            let _ = self.machine.ask(0, |_| Ok(())).await;
        }
        if let Some(panic) = self.machine.panic() {
            return Err(SnapshotError::Failed { reason: panic.reason() });
        }
        let (info, snapshot) = pinned??;
        let before = locked(&self.session.snapshot).replace(snapshot);
        drop(before);
        Ok(info)
    }

    async fn read_snapshot(
        self,
        _: Context,
        request: ReadSnapshot,
    ) -> Result<SnapshotChunk, SnapshotError> {
        self.check_attached(request.boot)?;
        let offset = request.offset;
        // In the queue of the state machine, each piece would wait for slow commands.
        let own = locked(&self.session.snapshot).clone();
        if let Some(own) = own.filter(|own| own.id() == request.snapshot)
            && (own.keep(Instant::now()) || own.failure.get().is_some())
        {
            return self.read_piece(own, offset).await;
        }
        let finding =
            move |host: &mut LiveHost<M>| Ok(host.pinned_snapshot(Instant::now(), &request));
        let snapshot = self.machine.ask(0, finding).await??;
        self.read_piece(snapshot, offset).await
    }

    async fn fits_tables(self, _: Context, boot: u64) -> Result<bool, TablesError> {
        self.ask_dry_run(boot, |it| it.fits_tables()).await
    }

    async fn missing_migrations(self, _: Context, boot: u64) -> Result<Vec<String>, TablesError> {
        let missing = self.ask_dry_run(boot, |it| it.missing_migrations()).await?;
        missing.map_err(|error| TablesError::Storage(error.to_string()))
    }

    async fn inspect_work(self, _: Context, boot: u64) -> Result<Option<Inspection>, TablesError> {
        self.ask_dry_run(boot, |it| it.inspect_work()).await
    }

    async fn replay_workflows(
        self,
        _: Context,
        boot: u64,
        so_far: ReplayCheck,
    ) -> Result<ReplayCheck, TablesError> {
        self.ask_dry_run(boot, |it| it.replay_workflows(so_far)).await
    }
}

#[cfg(test)]
mod tests;
