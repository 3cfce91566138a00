//! Starts the process, connects to it and builds batches.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use bytes::Bytes;
use protocol::kv::command::decode_value;
use protocol::machine::entries::{EntryBatch, EntryBatchBuilder, EntryHeader, EntryKind};
use protocol::machine::{
    self, Applied, Apply, ApplyError, Attach, BeginRestore, BeginSnapshot, CommandResult,
    FinishRestore, Info, QueryError, ReadSnapshot, Reads, RestoreError, SnapshotChunk,
    SnapshotError, SnapshotInfo, StateMachineServiceClient, WriteRestore,
};
use protocol::wire::Endpoint;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use tarpc::client::RpcError;
use tarpc::context;
use tempfile::TempDir;

/// Timeout of any wait in a test.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// Interval between two checks of a condition.
const POLL: Duration = Duration::from_millis(5);

pub(crate) const CLUSTER: u128 = 0x00c0_ffee;
pub(crate) const NODE: u64 = 7;

/// Content of the ready file.
#[derive(Debug, Deserialize)]
pub(crate) struct Ready {
    pub(crate) pid: u32,
    pub(crate) machine: String,
    pub(crate) tcp: Option<SocketAddr>,
    pub(crate) unix: PathBuf,
}

/// Command line of a process on this data directory, with free ports.
pub(crate) fn command(data_dir: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_state-machine"));
    command.arg("--data-dir").arg(data_dir).args(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

/// Runs a process that must refuse to start. Returns its exit code and log.
pub(crate) fn refusal(mut command: Command) -> (Option<i32>, String) {
    let mut child = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let (stderr, (sender, log)) = (child.stderr.take().unwrap(), mpsc::channel());
    thread::spawn(move || sender.send(io::read_to_string(stderr).unwrap()));
    let log = log.recv_timeout(PATIENCE).inspect_err(|_| child.kill().unwrap());
    (child.wait().unwrap().code(), log.expect("it refuses to start"))
}

/// A running process, killed on drop.
pub(crate) struct Daemon {
    child: Child,
    pub(crate) ready: Ready,
}

impl Daemon {
    /// Starts a process and waits until it is ready.
    pub(crate) async fn start(data_dir: &TempDir, arguments: &[&str]) -> Daemon {
        Daemon::start_command(command(data_dir.path(), arguments), data_dir).await
    }

    /// Like `start`, and attaches with boot 1.
    pub(crate) async fn attached(data_dir: &TempDir, arguments: &[&str]) -> (Daemon, Raft, Info) {
        let daemon = Daemon::start(data_dir, arguments).await;
        let (raft, info) = Raft::attach(&daemon.unix(), 1).await;
        (daemon, raft, info)
    }

    /// Like `attached`, in a new directory.
    pub(crate) async fn fresh(arguments: &[&str]) -> (TempDir, Daemon, Raft) {
        let data_dir = TempDir::new().unwrap();
        let (daemon, raft, _) = Daemon::attached(&data_dir, arguments).await;
        (data_dir, daemon, raft)
    }

    /// Like `start`, but writes beyond the first 512 KiB of a file fail.
    pub(crate) async fn start_with_small_files(data_dir: &TempDir, arguments: &[&str]) -> Daemon {
        let plain = command(data_dir.path(), arguments);
        let mut limited = Command::new("sh");
        let script = "trap '' XFSZ; ulimit -f 1024; exec \"$0\" \"$@\"";
        limited.args(["-c", script]).arg(plain.get_program()).args(plain.get_args());
        Daemon::start_command(limited, data_dir).await
    }

    pub(crate) async fn start_command(mut command: Command, data_dir: &TempDir) -> Daemon {
        let ready_file = data_dir.path().join("ready.json");
        drop(fs::remove_file(&ready_file));
        // Not a flag: the arguments may end with a program.
        command.env("OUTRIGGER_MACHINE_READY_FILE", &ready_file);
        let mut child = command.stdin(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let deadline = Instant::now() + PATIENCE;
        let ready = loop {
            if let Ok(json) = fs::read(&ready_file) {
                break serde_json::from_slice(&json).unwrap();
            }
            assert!(child.try_wait().unwrap().is_none(), "it ended instead of serving");
            assert!(Instant::now() < deadline, "it does not serve");
            tokio::time::sleep(POLL).await;
        };
        Daemon { child, ready }
    }

    pub(crate) fn unix(&self) -> Endpoint {
        Endpoint::Unix(self.ready.unix.clone())
    }

    /// Sends SIGKILL and waits for the process to end.
    pub(crate) fn kill(self) {
        drop(self);
    }

    /// Sends SIGTERM and returns the exit status.
    pub(crate) async fn terminate(self) -> ExitStatus {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        self.wait().await
    }

    /// Waits until the process exits by itself.
    pub(crate) async fn wait(mut self) -> ExitStatus {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status;
            }
            assert!(Instant::now() < deadline, "it does not end");
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// A connection from the default node, with boot number `boot`.
#[derive(Clone)]
pub(crate) struct Raft {
    pub(crate) client: StateMachineServiceClient,
    pub(crate) boot: u64,
}

pub(crate) fn attach_request(boot: u64) -> Attach {
    Attach::new(CLUSTER, NODE, boot)
}

impl Raft {
    /// Connects and sends only the hello.
    pub(crate) async fn connect(endpoint: &Endpoint, boot: u64) -> Raft {
        let connection = machine::connect(endpoint, CLUSTER, NODE, boot, PATIENCE).await.unwrap();
        Raft { client: connection.client, boot }
    }

    pub(crate) async fn attach(endpoint: &Endpoint, boot: u64) -> (Raft, Info) {
        let raft = Raft::connect(endpoint, boot).await;
        let info = raft.client.attach(context::current(), attach_request(boot)).await;
        (raft, info.unwrap().unwrap())
    }

    pub(crate) async fn try_apply(
        &self,
        first_index: u64,
        entries: EntryBatch,
    ) -> Result<Result<Applied, ApplyError>, RpcError> {
        let request = Apply { boot: self.boot, first_index, entries };
        let mut context = context::current();
        context.deadline = Instant::now() + PATIENCE;
        self.client.apply(context, request).await
    }

    /// Applies a batch of text commands.
    pub(crate) async fn apply(&self, first_index: u64, commands: &[&str]) -> Applied {
        self.try_apply(first_index, blob(commands)).await.unwrap().unwrap()
    }

    pub(crate) async fn query(
        &self,
        query: impl Into<Bytes>,
    ) -> Result<Result<CommandResult, QueryError>, RpcError> {
        let results = self.client.read(context::current(), Reads::one(self.boot, query)).await?;
        Ok(results.map(|mut results| results.remove(0)))
    }

    pub(crate) async fn get(&self, key: &str) -> Option<String> {
        let result = self.query(format!("GET {key}")).await.unwrap().unwrap();
        let CommandResult::Done(answer) = result else { panic!("{result:?}") };
        decode_value(&answer).unwrap().map(|value| String::from_utf8(value.to_vec()).unwrap())
    }
}

/// Snapshot calls, as `raft` makes them.
impl Raft {
    pub(crate) async fn begin_snapshot(&self) -> SnapshotInfo {
        let request = BeginSnapshot { boot: self.boot };
        self.client.begin_snapshot(context::current(), request).await.unwrap().unwrap()
    }

    pub(crate) async fn read_snapshot(
        &self,
        snapshot: u64,
        offset: u64,
    ) -> Result<SnapshotChunk, SnapshotError> {
        let request = ReadSnapshot { boot: self.boot, snapshot, offset };
        self.client.read_snapshot(context::current(), request).await.unwrap()
    }

    /// Takes a snapshot of the current state.
    pub(crate) async fn snapshot(&self) -> (SnapshotInfo, Vec<SnapshotChunk>) {
        let info = self.begin_snapshot().await;
        let mut pieces: Vec<SnapshotChunk> = Vec::new();
        while !pieces.last().is_some_and(|piece| piece.last) {
            let offset = pieces.iter().map(|piece| piece.bytes.len() as u64).sum();
            pieces.push(self.read_snapshot(info.snapshot, offset).await.unwrap());
        }
        (info, pieces)
    }

    /// Loads a snapshot.
    pub(crate) async fn restore(
        &self,
        info: &SnapshotInfo,
        pieces: Vec<SnapshotChunk>,
    ) -> Result<Info, RestoreError> {
        let (boot, now) = (self.boot, context::current);
        let SnapshotInfo { applied_term, applied_index, .. } = *info;
        let begin = BeginRestore { boot, applied_term, applied_index, level: None };
        let mut state = self.client.begin_restore(now(), begin).await.unwrap()?;
        let restore = state.restore;
        for SnapshotChunk { offset, bytes, checksum, .. } in pieces {
            let write = WriteRestore { boot, restore, offset, bytes, checksum };
            state = self.client.write_restore(now(), write).await.unwrap()?;
        }
        let finish = FinishRestore { boot, restore, snapshot_bytes: state.offset };
        self.client.finish_restore(now(), finish).await.unwrap()
    }
}

/// A batch of commands from term 1.
pub(crate) fn blob<C: AsRef<[u8]>>(commands: &[C]) -> EntryBatch {
    let header =
        EntryHeader { kind: EntryKind::Command, term: 1, time_ms: 0, session: 0, sequence: 0 };
    let mut builder = EntryBatchBuilder::new();
    builder.name_level(protocol::level::KNOWN);
    for command in commands {
        builder.push(&header, command.as_ref());
    }
    builder.finish()
}

pub(crate) fn done(text: &str) -> CommandResult {
    CommandResult::Done(Bytes::copy_from_slice(text.as_bytes()))
}
