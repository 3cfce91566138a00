//! A state machine in Rust as a child process. It gets the calls that `raft` would make.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::{Cursor, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use protocol::machine::entries::EntryBatchBuilder;
use protocol::machine::{
    self as contract, Apply, Attach, AttachError, BeginRestore, BeginSnapshot, FinishRestore, Info,
    MAX_CHUNK_BYTES, ReadSnapshot, Reads, Restoring, StateMachineServiceClient, WriteRestore,
    agenda,
};
use protocol::settings::SUPERVISOR_VARIABLE;
use protocol::wire::Endpoint;
use rustix::process::Signal;
use state_machine::machine::{
    Attachment, Bytes, CommandResult, Entry, LogId, Machine, MachineError, RestoreFailure,
};
use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::runtime::Runtime;

use super::trial::OWNER;
use crate::os::logs;
use crate::os::waiting::{pause, runtime};
use crate::supervisor::children::signal_group;
use crate::upgrade::nodes::within;

/// Longest time for a start, a call, and a stop.
const LIMIT: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_millis(5);
/// A batch ends when it has this size.
const BATCH_BYTES: usize = 1 << 20;
const BOOT: u64 = OWNER.boot;

/// The process ends with the thread that has started it.
pub(super) struct Executable {
    runtime: Runtime,
    client: StateMachineServiceClient,
    process: Process,
    applied: LogId,
    has_agenda: bool,
    restoring: Vec<u8>,
}

/// A state machine with its data in `directory`. It is stopped when this is dropped.
pub(crate) struct Process {
    child: Child,
    directory: PathBuf,
}

impl Process {
    pub(crate) fn start(
        command: &[OsString],
        directory: &Path,
        program: &[String],
        working_directory: Option<&Path>,
    ) -> std::io::Result<Self> {
        let log = File::create(directory.join("log"))?;
        let mut child = Command::new(&command[0]);
        if let Some(working_directory) = working_directory {
            child.current_dir(working_directory);
        }
        let child = child
            .args(&command[1..])
            .arg("--data-dir")
            .arg(directory)
            .args(if program.is_empty() { &[][..] } else { &["exec", "--"] })
            .args(program)
            .env_remove("OUTRIGGER_TOKEN")
            .env(SUPERVISOR_VARIABLE, std::process::id().to_string())
            .env("NO_COLOR", "1")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()?;
        Ok(Self { child, directory: directory.to_owned() })
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    pub(crate) fn failure(&self, what: impl Display) -> MachineError {
        failed(format!("{what}\n{}", logs::tail(&self.directory.join("log"), 3)))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        signal_group(&self.child, Signal::TERM);
        // The lock also shows the end of a process behind a wrapper.
        let lock = File::open(self.directory.join("machine/lock"));
        let since = Instant::now();
        while lock.as_ref().is_ok_and(|lock| lock.try_lock().is_err()) && since.elapsed() < LIMIT {
            pause(INTERVAL);
        }
        // A process that another thread is starting can have a copy of the open file.
        drop(lock.and_then(|lock| lock.unlock()));
        signal_group(&self.child, Signal::KILL);
        drop(self.child.wait());
    }
}

impl Executable {
    pub(super) fn launch(command: &[OsString], directory: &Path) -> Result<Self, MachineError> {
        let runtime = runtime().map_err(failed)?;
        let mut process = Process::start(command, directory, &[], None).map_err(failed)?;
        let (socket, since) = (Endpoint::Unix(directory.join("machine.sock")), Instant::now());
        let client = loop {
            let connecting = contract::connect(&socket, OWNER.cluster, OWNER.node, BOOT, LIMIT);
            match runtime.block_on(connecting) {
                Ok(connection) => break connection.client,
                Err(error) if error.is_of_other_release() => return Err(failed(error)),
                Err(_) if process.has_ended() || since.elapsed() > LIMIT => {
                    return Err(process.failure(
                        "it accepts no connection. --executable is for a Rust program that calls \
                         `state_machine::serve`",
                    ));
                }
                Err(_) => pause(INTERVAL),
            }
        };
        Ok(Self {
            runtime,
            client,
            process,
            applied: LogId::default(),
            has_agenda: false,
            restoring: Vec::new(),
        })
    }

    async fn attach(&self) -> Result<Result<Info, AttachError>, RpcError> {
        let Attachment { cluster, node, boot } = OWNER;
        self.client.attach(in_time(), Attach::new(cluster, node, boot)).await
    }

    fn read(&self, query: &Bytes, time_ms: Option<u64>) -> Result<CommandResult, MachineError> {
        let request = Reads { time_ms, ..Reads::one(BOOT, query.clone()) };
        self.call(self.client.read(in_time(), request))?.pop().ok_or_else(|| failed("no answer"))
    }

    fn call<T, E: Display>(
        &self,
        call: impl Future<Output = Result<Result<T, E>, RpcError>>,
    ) -> Result<T, MachineError> {
        let answer = self.runtime.block_on(call).map_err(|error| {
            signal_group(&self.process.child, Signal::KILL);
            self.process.failure(format!("no answer: {error}"))
        })?;
        answer.map_err(|error| match self.runtime.block_on(self.attach()) {
            Ok(Ok(_works)) => failed(error),
            Ok(Err(AttachError::NotRunning(failure))) => failed(failure.reason),
            Ok(Err(_)) | Err(_) => self.process.failure(error),
        })
    }
}

impl Machine for Executable {
    fn name(&self) -> &'static str {
        "executable"
    }

    fn start(&mut self, _owner: &Attachment) -> Result<(), MachineError> {
        let info = self.call(self.attach())?;
        self.applied = LogId { term: info.applied_term, index: info.applied_index };
        self.has_agenda = info.can.has_agenda;
        Ok(())
    }

    fn recover(&mut self, _error: MachineError) -> Result<(), MachineError> {
        signal_group(&self.process.child, Signal::KILL);
        Ok(())
    }

    fn applied(&self) -> LogId {
        self.applied
    }

    fn durable_index(&self) -> u64 {
        self.call(self.attach()).map_or(0, |info| info.durable_index)
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let (mut entries, mut results) = (entries.iter().peekable(), Vec::new());
        while entries.peek().is_some() {
            let (mut batch, first_index) = (EntryBatchBuilder::new(), self.applied.index + 1);
            while let Some(entry) = entries.next_if(|_| batch.len_bytes() < BATCH_BYTES) {
                let entry = entry.for_machine(self.has_agenda);
                batch.push(&entry.header, &entry.command);
                self.applied = LogId { term: entry.header.term, index: self.applied.index + 1 };
            }
            let request = Apply { boot: BOOT, first_index, entries: batch.finish() };
            results.extend(self.call(self.client.apply(in_time(), request))?.results);
        }
        Ok(results)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.read(query, None)
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        self.read(query, self.has_agenda.then_some(time_ms))
    }

    fn agenda(&self) -> Option<agenda::Agenda> {
        let review = self.has_agenda.then(agenda::Review::default)?;
        Some(self.call(self.client.review(in_time(), BOOT, review)).ok()?.agenda)
    }

    /// The contract has no call for it, but each snapshot begins with a sync.
    fn sync(&mut self) -> Result<(), MachineError> {
        self.snapshot().map(drop)
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        let snapshot = self
            .call(self.client.begin_snapshot(in_time(), BeginSnapshot { boot: BOOT }))?
            .snapshot;
        let mut stream = Vec::new();
        loop {
            let request = ReadSnapshot { boot: BOOT, snapshot, offset: stream.len() as u64 };
            let chunk = self.call(self.client.read_snapshot(in_time(), request))?;
            stream.extend_from_slice(&chunk.bytes);
            if chunk.last {
                return Ok(Box::new(Cursor::new(stream)));
            }
        }
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.abandon_restore();
        Ok(())
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.restoring.extend_from_slice(bytes);
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let begin = BeginRestore {
            boot: BOOT,
            applied_term: applied.term,
            applied_index: applied.index,
            level: None,
        };
        let Restoring { restore, mut offset } =
            self.call(self.client.begin_restore(in_time(), begin))?;
        for bytes in self.restoring.chunks(MAX_CHUNK_BYTES).map(Bytes::copy_from_slice) {
            let checksum = crc32c::crc32c(&bytes);
            let write = WriteRestore { boot: BOOT, restore, offset, checksum, bytes };
            offset = self.call(self.client.write_restore(in_time(), write))?.offset;
        }
        let finish = FinishRestore { boot: BOOT, restore, snapshot_bytes: offset };
        if self.call(self.client.finish_restore(in_time(), finish))?.applied_index != applied.index
        {
            return Err(failed("`finish_restore` must store its argument `applied`").into());
        }
        self.applied = applied;
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring.clear();
    }
}

fn in_time() -> Context {
    within(LIMIT)
}

fn failed(reason: impl Display) -> MachineError {
    MachineError::Program(format!("{reason}"))
}
