//! Serves one connection of raft: checks each call, puts it into the queue of the state machine,
//! and waits for the answer.
//!
//! Call handlers have no state of their own. If one is dropped, because the caller disconnected or
//! timed out, only the answer is lost. A snapshot ends with the connection that began it.

mod pieces;

use std::any::Any;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use futures_util::future::Either;
use prost::Message as _;
use protocol::compat::{Capabilities, MachineRequest};
use protocol::internal::live::AWAIT_LIMIT;
use protocol::internal::orders::{Answer, Order, Piece};
use protocol::machine::agenda::Review;
use protocol::machine::calls::{ApplyAnswer, Call, Description};
use protocol::machine::queries::Queries;
use protocol::machine::{
    AccessError, Applied, Apply, ApplyError, Attach, AttachError, BeginRestore, BeginSnapshot,
    CommandResult, Discard, FinishRestore, Info, Notify, Query, QueryError, ReadSnapshot,
    RestoreError, Restoring, SnapshotChunk, SnapshotError, SnapshotInfo, StateMachineService,
    Validate, ValidationResult, WriteRestore,
};
use tarpc::context::Context;
use tokio::sync::{Mutex as AsyncMutex, oneshot};
use tokio::task;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use self::pieces::{Next, Pieces};
use crate::kv;
use crate::machine::any::AnyMachine;
use crate::machine::runs_once::Observed;
use crate::machine::{Machine, MachineError};
use crate::os::mutex::locked;
use crate::server::host::attempts::{queues, tables_of};
use crate::server::host::orders::{OrderError, keep_tables, obey};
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
    pieces: Mutex<Pieces>,
    /// The tables that it has attached to.
    observed: Mutex<Option<Weak<dyn Observed>>>,
}

impl<M> Clone for Connection<M> {
    fn clone(&self) -> Self {
        Connection { machine: self.machine.clone(), session: Arc::clone(&self.session) }
    }
}

impl<M: Machine> Connection<M> {
    /// Starts without an attached boot.
    pub fn new(machine: MachineHandle<M>) -> Connection<M> {
        Connection { machine, session: Arc::default() }
    }

    /// Refuses calls before `attach`, and calls with another boot. The host checks whether the boot
    /// is the newest.
    fn check_attached(&self, boot: u64) -> Result<(), AccessError> {
        let attached = *locked(&self.session.boot);
        if attached == Some(boot) { Ok(()) } else { Err(self.not_attached()) }
    }

    /// Tells a ping whether the state machine still runs.
    fn not_attached(&self) -> AccessError {
        if self.machine.is_running() { AccessError::NotAttached } else { AccessError::Stopping }
    }

    /// Applies a batch. `then` sees the state right after it, unless the batch must wait.
    async fn apply_and(
        &self,
        request: Apply,
        then: impl FnOnce(&M) + Send + 'static,
    ) -> Result<Applied, ApplyError> {
        self.check_attached(request.boot)?;
        let (ticket, answer) = oneshot::channel();
        self.machine.run_or_send(request.entries.len_bytes(), move |host| {
            let answers = host.apply(Instant::now(), &request, ticket)?;
            then(host.machine());
            deliver(answers);
            Ok(())
        })?;
        answer.await.map_err(|_gone| AccessError::Stopping)?
    }

    async fn apply_call(&self, request: Apply) -> Result<CommandResult, AccessError> {
        let (tell, mut told) = oneshot::channel();
        let tell = |machine: &M| {
            let agenda = machine.agenda().map(|it| (machine.applied().index, it));
            drop(tell.send((agenda, machine.take_traces())));
        };
        match self.apply_and(request, tell).await {
            Ok(applied) => {
                let mut answer = ApplyAnswer::new(applied, None);
                (answer.agenda, answer.traces) = told.try_recv().unwrap_or_default();
                Ok(CommandResult::Done(answer.encode()))
            }
            Err(ApplyError::Access(error)) => Err(error),
            Err(error) => Ok(CommandResult::Refused(error.to_string().into())),
        }
    }

    /// Takes a piece of an order for tables, and returns a piece of the answer.
    async fn order(&self, piece: Piece) -> Result<Piece, OrderError> {
        let (boot, bytes) = (piece.boot, piece.bytes.len());
        if piece.offset == 0 && piece.bytes == Order::KeepTables(true).into_bytes() {
            let asked = self.machine.ask(bytes, |host| {
                keep_tables(host);
                Ok(Piece::default())
            });
            return Ok(asked.await?);
        }
        self.check_attached(boot)?;
        let next = locked(&self.session.pieces).take(piece)?;
        let order = match next {
            Next::Reply(piece) => return Ok(piece),
            Next::Obey(order) => order,
        };
        let asked = self.machine.ask(bytes, move |host| {
            obey(host, (boot, &order), |it| {
                (it as &mut dyn Any).downcast_mut().and_then(AnyMachine::runs_once)
            })
        });
        let answer = asked.await??.map_or_default(Answer::into_bytes);
        Ok(locked(&self.session.pieces).begin_answer(answer))
    }

    async fn describe(&self, boot: u64) -> Result<CommandResult, AccessError> {
        self.check_attached(boot)?;
        let describe = |it: &M| {
            let mut description = Description::new(it.surroundings(), it.is_durable());
            if let Some(machine) = (it as &dyn Any).downcast_ref::<AnyMachine>() {
                description.lacks_program = machine.lacks_program().map(str::to_owned);
                description.not_admitted = machine.step_to_admission();
            }
            description
        };
        let asked = self.machine.ask(0, move |host| {
            Ok(Some(host.machine()).filter(|it| it.is_running()).map(describe))
        });
        Ok(CommandResult::Done(asked.await?.ok_or(AccessError::Stopping)?.encode()))
    }

    async fn review(&self, boot: u64, review: Review) -> Result<CommandResult, AccessError> {
        self.check_attached(boot)?;
        let (reply, report) = oneshot::channel();
        self.machine.run_or_send(0, move |host| {
            // If the caller is gone, it could start an effect that nobody asks for.
            if !reply.is_closed() {
                drop(reply.send(host.review(boot, &review)?.map(|report| (report, queues(host)))));
            }
            Ok(())
        })?;
        Ok(match report.await.map_err(|_gone| AccessError::Stopping)?? {
            (report, Some(queues)) => queues.into_result(report),
            (report, None) => report.into_result(),
        })
    }

    async fn await_attempt(&self, count: u64) -> Result<CommandResult, AccessError> {
        locked(&self.session.boot).ok_or(AccessError::NotAttached)?;
        let asked = self.machine.ask(0, |host| Ok(tables_of(host).map(|it| it.ended_attempts())));
        let mut ends = asked.await?.ok_or(AccessError::Stopping)?;
        let count =
            *ends.wait_for(|now| *now != count).await.map_err(|_gone| AccessError::Stopping)?;
        Ok(CommandResult::Done(count.to_be_bytes().to_vec().into()))
    }

    fn observed(&self) -> Result<Arc<dyn Observed>, AccessError> {
        locked(&self.session.observed).as_ref().and_then(Weak::upgrade).ok_or(self.not_attached())
    }

    async fn await_writes(&self, count: u64) -> Result<CommandResult, AccessError> {
        let mut written = self.observed()?.written();
        let waited = timeout(AWAIT_LIMIT, written.wait_for(|now| now.count != count));
        if waited.await.is_ok_and(|it| it.is_err()) {
            return Err(AccessError::Stopping);
        }
        let bytes = written.borrow().encode_to_vec();
        Ok(CommandResult::Done(bytes.into()))
    }

    async fn functions(&self, with_queues: bool) -> Result<CommandResult, AccessError> {
        let tables = self.observed()?;
        let json = move || serde_json::to_vec(&tables.functions(with_queues)).unwrap_or_default();
        let json = protocol::task::spawn_blocking(json).await;
        Ok(CommandResult::Done(json.map_err(|_panic| AccessError::Stopping)?.into()))
    }

    /// Answers [`Query::for_checksum`]. Commands continue while another thread reads the state.
    async fn checksum(&self, index: u64) -> Result<CommandResult, AccessError> {
        let attached = *locked(&self.session.boot);
        attached.ok_or(AccessError::NotAttached)?;
        let state = self.machine.ask(0, move |host| host.comparable(index)).await?;
        let sum = task::spawn_blocking(move || state?.checksum()).await;
        Ok(match sum.unwrap_or_else(|panic| Err(panic.to_string())) {
            Ok(sum) => CommandResult::Done(sum.to_be_bytes().to_vec().into()),
            Err(reason) => CommandResult::Refused(reason.into()),
        })
    }

    async fn read(
        &self,
        request: Query,
        time_ms: Option<u64>,
    ) -> Result<CommandResult, QueryError> {
        self.check_attached(request.boot)?;
        let asked = self.machine.ask(request.query.len(), move |host| {
            let may_begin = host.check_query(&request).is_ok();
            let begin = |time_ms| host.machine().query_beside(&request.query, time_ms);
            Ok(match time_ms.filter(|_| may_begin).and_then(begin) {
                Some(answer) => Either::Left(answer),
                None => Either::Right(host.query_at(&request, time_ms)?),
            })
        });
        match asked.await? {
            Either::Left(answer) => Ok(answer.await.map_err(|_gone| AccessError::Stopping)?),
            Either::Right(answer) => answer,
        }
    }

    /// Answers a call of the key-value store with many reads.
    async fn queries(&self, bytes: usize, request: Queries) -> Result<CommandResult, QueryError> {
        self.check_attached(request.boot)?;
        let (reply, answers) = oneshot::channel();
        let may_be_slow = request.queries.iter().any(kv::is_list);
        let is_one_pass = may_be_slow && matches!(&*request.queries, [one] if kv::is_one_pass(one));
        let work = move |host: &mut LiveHost<M>| {
            let began = Instant::now();
            drop(reply.send(host.queries(request, || began.elapsed() < QUERIES_TIME)?));
            Ok(())
        };
        if is_one_pass {
            self.machine.run_if(M::is_small, bytes, work)
        } else if may_be_slow {
            self.machine.send(bytes, work)
        } else {
            self.machine.run_or_send(bytes, work)
        }?;
        Ok(answers.await.map_err(|_gone| AccessError::Stopping)??.into_result())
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

fn with_calls(mut info: Info) -> Info {
    Capabilities::announce_calls(&mut info.version);
    info
}

impl<M: Machine> StateMachineService for Connection<M> {
    async fn attach(self, _: Context, request: Attach) -> Result<Info, AttachError> {
        let Attach { cluster, node, boot, .. } = request;
        let session = Arc::clone(&self.session);
        let asked = self.machine.ask(0, move |host| {
            let (answer, fenced) = host.attach(&request)?;
            if answer.is_ok() {
                *locked(&session.observed) = tables_of(host).and_then(|it| it.observed());
            }
            deliver(fenced);
            Ok(answer)
        });
        let answer = asked.await;
        if let Some(panic) = self.machine.panic() {
            self.machine.panic_reported().notify_one();
            return Err(AttachError::NotRunning { reason: panic.reason(), poison: panic.poison });
        }
        let answer = answer?;
        let (cluster, node) = (format!("{cluster:032x}"), format!("{node:016x}"));
        match &answer {
            Ok(Info { applied_index, durable_index, .. }) => {
                *locked(&self.session.boot) = Some(boot);
                info!(cluster, node, boot, applied_index, durable_index, "raft attached");
            }
            // The failure itself was logged.
            Err(AttachError::NotRunning { reason, .. }) => {
                debug!(reason, "the program does not run");
            }
            Err(error) => warn!(cluster, node, boot, %error, "attach refused"),
        }
        answer.map(with_calls)
    }

    async fn apply(self, _: Context, request: Apply) -> Result<Applied, ApplyError> {
        self.apply_and(request, |_| ()).await
    }

    async fn query(self, _: Context, request: Query) -> Result<CommandResult, QueryError> {
        let bytes = request.query.len();
        match MachineRequest::of(request) {
            MachineRequest::Call(Call::Apply(request)) => Ok(self.apply_call(request).await?),
            MachineRequest::Call(Call::Describe(boot)) => Ok(self.describe(boot).await?),
            MachineRequest::Call(Call::Timers(boot, selection)) => {
                self.check_attached(boot)?;
                Ok(self.machine.ask(bytes, move |host| host.timers(selection)).await??)
            }
            MachineRequest::Call(Call::Order(piece)) => match self.order(piece).await {
                Ok(piece) => Ok(CommandResult::Done(piece.encode_to_vec().into())),
                Err(OrderError::Access(error)) => Err(error.into()),
                Err(error) => Ok(CommandResult::Refused(error.to_string().into())),
            },
            MachineRequest::Call(Call::AwaitAttempt(count)) => {
                Ok(self.await_attempt(count).await?)
            }
            MachineRequest::Call(Call::AwaitWrites(count)) => Ok(self.await_writes(count).await?),
            MachineRequest::Call(Call::Functions(queues)) => Ok(self.functions(queues).await?),
            MachineRequest::Read(request, time_ms) => self.read(request, time_ms).await,
            MachineRequest::ReadMany(queries) => self.queries(bytes, queries).await,
            MachineRequest::Checksum(index) => Ok(self.checksum(index).await?),
            MachineRequest::Review(boot, review) => Ok(self.review(boot, review).await?),
            MachineRequest::Ping | MachineRequest::Call(_) | _ => Err(self.not_attached().into()),
        }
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
        Ok(with_calls(info))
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

    async fn discard(self, _: Context, request: Discard) -> Result<(), AccessError> {
        self.check_attached(request.boot)?;
        warn!(reason = request.reason, "raft discards the state");
        self.machine.ask(0, move |host| host.discard(&request)).await?
    }
}

#[cfg(test)]
mod tests;
