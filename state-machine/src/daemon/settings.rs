//! Settings of the process: [`Flags`] for `state-machine`, and [`ProcessFlags`] for a process with
//! your own state machine. [`protocol::settings`] describes where values come from.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, ValueEnum};
use protocol::settings::{Common, DaemonSettings, SettingError, Sources, within};
use serde::Serialize;

use crate::programs::with_tables::MAX_QUERY_WORKERS;
use crate::server::worker::SyncPolicy;

const DEFAULT_QUERY_WORKERS: usize = 8;
const DEFAULT_GROWTH_MIB: u64 = 256;

/// Runs the replicated state machine of a node, in place of the program `state-machine`
///
/// Each setting can be a flag, the environment variable shown with it, or a key in the TOML file of
/// --config. Flags override environment variables, and these override the file.
#[derive(Debug, Parser, Serialize)]
pub struct ProcessFlags {
    /// TOML file with these settings, its keys written with underscores (`sync_entries = 1000`)
    #[arg(long, value_name = "FILE", env = "OUTRIGGER_MACHINE_CONFIG")]
    #[serde(skip)]
    config: Option<PathBuf>,

    #[command(flatten)]
    #[serde(flatten)]
    common: Common,

    /// Directory of the node; this process uses `machine/` and `machine.sock` in it
    #[arg(long, value_name = "DIR", env = "OUTRIGGER_DATA_DIR", default_value = "data")]
    data_dir: PathBuf,

    /// Also accept connections at this loopback address, without authentication: every local
    /// process can change the data. For tests [default: only the socket machine.sock]
    #[arg(long, hide = true, value_name = "IP:PORT", env = "OUTRIGGER_MACHINE_LISTEN")]
    listen: Option<SocketAddr>,

    /// Longest time until an applied entry is durable, 1 to 60000 ms
    #[arg(long, value_name = "MS", env = "OUTRIGGER_MACHINE_SYNC_INTERVAL_MS", default_value_t = 250, value_parser = within::<u64>(1..=60_000))]
    sync_interval_ms: u64,

    /// Sync after this number of applied entries, even before --sync-interval-ms has passed, 1 to
    /// 1000000000
    #[arg(long, value_name = "N", env = "OUTRIGGER_MACHINE_SYNC_ENTRIES", default_value_t = 65_536, value_parser = within::<u64>(1..=1_000_000_000))]
    sync_entries: u64,

    /// File that gets the process id and addresses as JSON when the process is ready
    #[arg(long, value_name = "FILE", env = "OUTRIGGER_MACHINE_READY_FILE")]
    ready_file: Option<PathBuf>,
}

/// Runs the replicated state machine of a node: a key-value store, or any program
///
/// `state-machine exec -- python3 counter.py` replicates counter.py. docs/own-state/protocol.md
/// describes the messages that it reads and writes.
///
/// Each setting can be a flag, the environment variable shown with it, or a key in the TOML file of
/// --config. Flags override environment variables, and these override the file.
#[derive(Debug, Parser, Serialize)]
#[command(name = "state-machine", version = protocol::release::version())]
pub struct Flags {
    #[command(flatten)]
    #[serde(flatten)]
    process: ProcessFlags,

    /// State machine to run
    #[arg(long, value_enum, env = "OUTRIGGER_MACHINE", default_value_t = MachineKind::Kv, conflicts_with = "verb")]
    machine: MachineKind,

    /// Use binary frames on a Unix socket instead of JSON lines. Without PROGRAM, state-machine
    /// waits until your program connects
    #[arg(long, env = "OUTRIGGER_MACHINE_FRAMES", default_value_t = false, value_parser = BoolishValueParser::new(), num_args = 0..=1, default_missing_value = "true", require_equals = true, requires = "verb")]
    frames: bool,

    /// Keep a copy of each version of the program's files, so that changed files never run old
    /// commands. `false` on all nodes: for a program that writes to a file that its command names,
    /// or cannot run twice on a machine
    #[arg(long, env = "OUTRIGGER_MACHINE_VERSIONS", default_value_t = true, value_parser = BoolishValueParser::new(), num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    versions: bool,

    /// Timeout for an answer of the program, 100 to 600000 ms. Then the program is restarted. A
    /// snapshot or a restore may be without progress for 12 times as long
    #[arg(long, value_name = "MS", env = "OUTRIGGER_MACHINE_ANSWER_TIMEOUT_MS", default_value_t = 10_000, value_parser = within::<u64>(100..=600_000))]
    answer_timeout_ms: u64,

    /// Most queries that a program with tables answers at a time, 1 to 16. Each needs a process of the program
    #[arg(long, value_name = "N", env = "OUTRIGGER_MACHINE_MAX_QUERIES", default_value_t = DEFAULT_QUERY_WORKERS, value_parser = within::<usize>(1..=MAX_QUERY_WORKERS))]
    max_queries: usize,

    /// A process of a program with tables is replaced when its memory has grown by this much, 16 to 1048576 MiB
    #[arg(long, value_name = "MIB", env = "OUTRIGGER_MACHINE_MAX_GROWTH_MIB", default_value_t = DEFAULT_GROWTH_MIB, value_parser = within::<u64>(16..=1 << 20))]
    max_growth_mib: u64,

    /// Run the program after `--` as the state machine
    #[arg(value_name = "exec", value_parser = ["exec"])]
    #[serde(skip)]
    verb: Option<String>,

    /// The program and its arguments
    #[arg(last = true, value_name = "PROGRAM", requires = "verb")]
    #[serde(skip)]
    program: Vec<OsString>,
}

/// State machines of this build.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum MachineKind {
    /// Keys and values on disk.
    Kv,
    /// Keys and values in memory; after a restart, raft restores them from its snapshot and log.
    MemoryKv,
    /// A single value in memory, as an example.
    Register,
}

/// Checked settings of every process that serves a state machine.
#[derive(Debug, Clone)]
pub struct ProcessConfig {
    /// Directory of the node.
    pub data_dir: PathBuf,
    /// TCP address to listen on, besides the Unix socket.
    pub listen: Option<SocketAddr>,
    /// When applied entries become durable.
    pub sync: SyncPolicy,
    /// File that gets the process id and addresses when the process is ready.
    pub ready_file: Option<PathBuf>,
}

/// Checked settings of `state-machine`.
#[derive(Debug, Clone)]
pub struct Config {
    /// Settings of the process.
    pub process: ProcessConfig,
    /// State machine to run, if it is not a program.
    pub machine: MachineKind,
    /// Program to run as the state machine, with its arguments.
    pub program: Vec<OsString>,
    /// The program connects to a socket and reads frames. It can be started by another supervisor.
    pub frames: bool,
    /// Timeout for an answer of the program.
    pub answer_timeout: Duration,
    pub(crate) has_versions: bool,
    pub(crate) max_queries: usize,
    pub(crate) max_growth_mib: u64,
}

impl DaemonSettings for ProcessFlags {
    type Config = ProcessConfig;

    fn common(&self) -> &Common {
        &self.common
    }

    fn check(&mut self, _sources: &Sources) -> Result<ProcessConfig, SettingError> {
        Ok(ProcessConfig {
            data_dir: self.data_dir.clone(),
            listen: self.listen,
            sync: SyncPolicy {
                interval: Duration::from_millis(self.sync_interval_ms),
                entries: self.sync_entries,
            },
            ready_file: self.ready_file.clone(),
        })
    }
}

impl DaemonSettings for Flags {
    type Config = Config;

    fn common(&self) -> &Common {
        self.process.common()
    }

    fn check(&mut self, sources: &Sources) -> Result<Config, SettingError> {
        if self.verb.is_some() && self.program.is_empty() && !self.frames {
            let text = "exec needs a program: state-machine exec -- PROGRAM";
            let error = Flags::command().error(ErrorKind::MissingRequiredArgument, text);
            return Err(SettingError::Usage(error));
        }
        Ok(Config {
            process: self.process.check(sources)?,
            machine: self.machine,
            program: self.program.clone(),
            frames: self.frames,
            answer_timeout: Duration::from_millis(self.answer_timeout_ms),
            has_versions: self.versions,
            max_queries: self.max_queries,
            max_growth_mib: self.max_growth_mib,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use protocol::settings;

    use super::*;

    fn resolve(arguments: &[&str]) -> Result<Config, SettingError> {
        let loaded = settings::load::<Flags>([&["state-machine"], arguments].concat());
        loaded.map(|loaded| loaded.config)
    }

    #[test]
    fn program_follows_exec_and_two_dashes() {
        let config =
            resolve(&["exec", "--sync-entries", "7", "--", "python3", "--listen", "9"]).unwrap();
        assert_eq!(
            (config.process.sync.entries, config.program),
            (7, ["python3", "--listen", "9"].map(Into::into).into())
        );
        for arguments in
            [&["exec"][..], &["--", "x"], &["run", "--", "x"], &["--machine=kv", "exec", "--", "x"]]
        {
            resolve(arguments).unwrap_err();
        }
    }

    #[test]
    fn exec_with_frames_needs_no_program() {
        let waits_for_program = |arguments: &[&str]| {
            let config = resolve(arguments).unwrap();
            config.frames && config.program.is_empty()
        };
        assert!(waits_for_program(&["exec", "--frames"]));
        assert!(waits_for_program(&["--frames", "exec"]));
        assert!(!waits_for_program(&["exec", "--frames", "--", "x"]) && !waits_for_program(&[]));
        resolve(&["--frames"]).unwrap_err();
    }

    #[test]
    fn machine_flag_overrides_the_config_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("machine.toml");
        fs::write(&path, "machine = \"memory-kv\"\nsync_interval_ms = 10").unwrap();
        let config =
            resolve(&["--config", path.to_str().unwrap(), "--machine", "register"]).unwrap();
        assert_eq!(config.machine, MachineKind::Register);
        assert_eq!(config.process.sync.interval, Duration::from_millis(10));
    }
}
