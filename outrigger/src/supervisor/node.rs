//! Settings of a node, and the command lines of its processes.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Result, bail};
use clap::builder::BoolishValueParser;
use clap::{Args, ValueEnum};
use protocol::keys::{KEY_FILE, KeyFile};
use protocol::settings::{Program, SUPERVISOR_VARIABLE};
use raft::wal::{Disk, RealDisk};
use raft_client::Endpoint;
use serde::{Deserialize, Serialize};
use state_machine::os::executable;
use state_machine::{EXECUTABLE_VARIABLE, KEEPER_VARIABLE, LOAD_VARIABLE};

use crate::os::error::usage;
use crate::os::files::is_sqlite_file;
use crate::os::logs;
use crate::os::ports::RAFT_OFFSET;

/// Settings of our allocator. Huge pages would take 7 to 30 MiB more in each process, and gain no
/// speed.
const MALLOC: [(&str, &str); 3] = [
    ("MIMALLOC_ALLOW_THP", "0"),
    // The separate programs have the allocator of the C library. Idle, it would keep large buffers.
    ("MALLOC_MMAP_THRESHOLD_", "786432"),
    ("MALLOC_TRIM_THRESHOLD_", "2097152"),
];

/// New nodes vote at once, because the nodes of one machine rarely fail alone. Copies are compared
/// often, because mistakes are made here. The author's `curl` and browser need no token.
const DEV_DEFAULTS: [(&str, &str); 3] = [
    ("OUTRIGGER_PROMOTE_AFTER_MS", "0"),
    ("OUTRIGGER_COMPARE_INTERVAL_MS", "3000"),
    ("OUTRIGGER_CLIENT_AUTH", "remote"),
];

/// The programs of a node, and their flags.
#[derive(Args, Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Programs {
    /// Your state machine in Rust: an executable that calls `state_machine::serve`
    #[arg(long, value_name = "FILE", conflicts_with = "program")]
    pub(crate) executable: Option<PathBuf>,
    /// Serve the API of etcd for the key-value store: on port 2379, or with another port base than
    /// 6000 on base + 5
    #[arg(long, env = "OUTRIGGER_ETCD", value_parser = BoolishValueParser::new())]
    #[serde(default)]
    pub(crate) etcd: bool,
    /// More flags for raft, separated by spaces. `outrigger raft --help` lists them
    #[arg(
        long,
        value_name = "FLAGS",
        allow_hyphen_values = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) raft_flags: String,
    /// More flags for member
    #[arg(
        long,
        value_name = "FLAGS",
        allow_hyphen_values = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) member_flags: String,
    /// More flags for state-machine
    #[arg(
        long,
        value_name = "FLAGS",
        allow_hyphen_values = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) state_machine_flags: String,
    /// Directory with separate programs to use: member, state-machine and raft
    #[arg(long = "programs", value_name = "DIR", hide = true)]
    pub(crate) separate: Option<PathBuf>,
    /// Your program: the state machine, in any language [default: a key-value store]
    #[arg(last = true, value_name = "PROGRAM")]
    pub(crate) program: Vec<String>,
}

impl Programs {
    /// Overwrites the settings with those settings in `given` that are not empty.
    pub(crate) fn update(&mut self, given: &Self) {
        if given.title().is_some() {
            (self.executable, self.program) = (given.executable.clone(), given.program.clone());
        }
        self.etcd |= given.etcd;
        for (own, given) in [
            (&mut self.raft_flags, &given.raft_flags),
            (&mut self.member_flags, &given.member_flags),
            (&mut self.state_machine_flags, &given.state_machine_flags),
        ] {
            if !given.is_empty() {
                own.clone_from(given);
            }
        }
    }

    pub(crate) fn flags(&self) -> [&str; 3] {
        [&self.raft_flags, &self.member_flags, &self.state_machine_flags]
    }

    /// Checks that the program exists, and that the system can run it.
    pub(crate) fn check(&self) -> Result<()> {
        let file = self.executable.as_deref().or(self.program.first().map(Path::new));
        let Some(file) = file else { return Ok(()) };
        let program = file.to_string_lossy();
        if self.etcd && self.executable.is_none() {
            let text = "--etcd needs the key-value store. It cannot be combined with";
            bail!(usage(format!("{text} {program:?}")));
        }
        if let Some(fault) = executable::fault(file) {
            return Err(usage(format!("cannot start {program:?}: {fault}")));
        }
        if executable::find(file).is_some() {
            return Ok(());
        }
        let advice = if program.contains(' ') {
            "Write the program and its arguments without quotes around all of them"
        } else if file.is_file() {
            "To run a file in this directory, write ./FILE, or for example python3 FILE"
        } else {
            "Check its name, or give its path"
        };
        Err(usage(format!("cannot find the program {program:?}. {advice}")))
    }

    /// Returns a name for the user's state machine. `None` for the key-value store.
    pub(crate) fn title(&self) -> Option<String> {
        let executable = self.executable.as_ref().map(|path| path.display().to_string());
        let looks_like_a_file = |word: &&String| word.contains(['.', '/']);
        let program = self.program.iter().find(looks_like_a_file).or(self.program.first());
        let path = executable.or_else(|| program.cloned())?;
        path.rsplit('/').next().map(str::to_owned)
    }
}

/// Returns the variables that tell `raft` the value of `--first-index`.
pub(crate) fn first_index_variable(index: Option<u64>) -> Vec<(&'static str, OsString)> {
    Vec::from_iter(
        index.map(|index| (raft::process::FIRST_INDEX_VARIABLE, index.to_string().into())),
    )
}

/// Checks that the source of `--load` exists, and that this user can reach it.
pub(crate) fn check_load(source: Option<&Path>) -> Result<()> {
    let Some(source) = source.filter(|it| !bucket::Address::is_meant(it)) else { return Ok(()) };
    let (path, advice) = (source.display(), "Write it to a file first");

    // Otherwise a directory that this user cannot enter would look empty.
    let entered = if source.is_dir() { source.join(".") } else { source.to_owned() };
    Err(usage(match entered.metadata() {
        Ok(kind) if kind.is_file() && is_sqlite_file(source) => format!(
            "{path} is a SQLite file, and --load needs a backup of `outrigger save`. \
             Start without --load, and then run `outrigger import`"
        ),
        Ok(kind) if kind.is_file() || kind.is_dir() => return Ok(()),
        Ok(_) => format!("{path} is not a file (--load). {advice}"),
        Err(_) if source == Path::new("-") => format!("--load cannot read a pipe. {advice}"),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            format!("cannot read {path} (--load): {error}. Give it to this user with `chown -R`")
        }
        Err(error) => format!("cannot read {path} (--load): {error}"),
    }))
}

/// When a node may create a cluster. Units of release 0.1.22 have the hidden values, with which `node` creates none by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Bootstrap {
    /// The node waits until it can join a cluster
    #[default]
    #[value(hide = true)]
    Never,
    /// If it finds no existing cluster
    #[value(hide = true)]
    IfNone,
    /// If this node is the first of --join, and all others there say that they belong to no cluster.
    /// All nodes can then have the same settings. They need the key beforehand
    IfAllNew,
    /// At once. Only safe if the directories of all nodes are new
    #[value(hide = true)]
    Now,
}

/// Settings of a node.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent settings")]
pub(crate) struct NodeSettings {
    pub(crate) name: String,
    pub(crate) dir: PathBuf,
    pub(crate) port_base: u16,
    /// `None`: at its offset from the port base.
    pub(crate) raft_port: Option<u16>,
    pub(crate) bind: Option<IpAddr>,
    pub(crate) advertise: Option<String>,
    /// Gossip addresses of other nodes.
    pub(crate) seeds: Vec<String>,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) join_token: Option<String>,
    /// State with which a new cluster begins.
    pub(crate) load: Option<PathBuf>,
    pub(crate) bootstrap: Bootstrap,
    /// Its `member` accepts joins on a second port.
    pub(crate) is_introducer: bool,
    /// Its `raft` has the other nodes from `--peers`.
    pub(crate) is_listed: bool,
    pub(crate) programs: Programs,
    /// More environment variables for all processes.
    pub(crate) variables: Vec<(&'static str, OsString)>,
    /// `raft` gets [`DEV_DEFAULTS`].
    pub(crate) is_for_dev: bool,
    /// The processes write to standard error, not to files.
    pub(crate) logs_to_stderr: bool,
}

impl NodeSettings {
    /// File to which a process writes its addresses when it is ready.
    pub(crate) fn ready_file(&self, program: Program) -> PathBuf {
        self.dir.join("run").join(format!("{program}.json"))
    }

    pub(crate) fn key_file(&self) -> KeyFile {
        KeyFile::new(self.key_file.clone().unwrap_or_else(|| self.dir.join(KEY_FILE)))
    }

    /// Returns the address at which this machine reaches the node.
    pub(crate) fn address(&self) -> IpAddr {
        self.bind.filter(|bind| !bind.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into())
    }

    pub(crate) fn endpoint(&self) -> Endpoint {
        let port = self.raft_port.unwrap_or(self.port_base + RAFT_OFFSET);
        Endpoint::Tcp(SocketAddr::new(self.address(), port).to_string())
    }

    /// Whether this node announces this gossip address.
    pub(crate) fn is_at(&self, gossip: &str) -> bool {
        let bind = self.bind.unwrap_or(Ipv4Addr::LOCALHOST.into());
        let own = match &self.advertise {
            Some(host) => host.trim().to_owned(),
            None if bind.is_unspecified() => {
                rustix::system::uname().nodename().to_string_lossy().into_owned()
            }
            None => bind.to_string(),
        };
        let bare = |host: &str| host.trim_matches(['[', ']']).to_ascii_lowercase();
        gossip.rsplit_once(':').is_some_and(|(host, port)| {
            bare(host) == bare(&own) && port.parse() == Ok(self.port_base)
        })
    }

    /// Returns the raft addresses of the other nodes among the seeds.
    pub(crate) fn others(&self) -> Vec<String> {
        self.seeds
            .iter()
            .filter(|seed| !self.is_at(seed))
            .filter_map(|seed| raft_address(seed))
            .collect()
    }

    /// Writes the process id to `run/PROCESS.pid`, for scripts.
    pub(super) fn record(&self, program: Program, pid: u32) -> io::Result<()> {
        fs::write(self.pid_file(program), format!("{pid}\n"))
    }

    /// Removes the pid file: the system can give the id to another process.
    pub(super) fn remove_pid_file(&self, program: Program) {
        // The directory may have been deleted.
        drop(fs::remove_file(self.pid_file(program)));
    }

    /// Returns the end of a log, for a message. Empty without log files.
    pub(super) fn end_of_log(&self, program: Program) -> String {
        if self.logs_to_stderr {
            return String::new();
        }
        let path = logs::file_of(&self.dir, program);
        format!(". The end of {}:\n{}", path.display(), logs::tail(&path, 3))
    }

    fn pid_file(&self, program: Program) -> PathBuf {
        self.dir.join("run").join(format!("{program}.pid"))
    }

    /// Returns the command that starts a process. Creates the directories for its files.
    pub(crate) fn command(&self, program: Program) -> io::Result<Command> {
        protocol::internal::system::check_processes()?;
        create_directory(&self.dir)?;
        for directory in ["run", "log"] {
            fs::create_dir_all(self.dir.join(directory))?;
        }
        let ready_file = self.ready_file(program);
        if ready_file.exists() {
            fs::remove_file(&ready_file)?;
        }
        let mut command = self.executable(program)?;
        self.add_settings(program, &mut command);
        if !self.logs_to_stderr {
            let path = logs::file_of(&self.dir, program);
            let log = File::options().create(true).append(true).open(path)?;
            command.stdout(log.try_clone()?).stderr(log).env("NO_COLOR", "1");
        }
        // Ctrl-C in a terminal reaches only the supervisor, which stops the processes in order.
        command.process_group(0).stdin(Stdio::null());
        command.env(SUPERVISOR_VARIABLE, std::process::id().to_string());
        Ok(command)
    }

    /// Returns the command line of a process, with its name. Creates nothing.
    pub(crate) fn arguments(&self, program: Program) -> Vec<OsString> {
        let mut command = Command::new(program.name());
        self.add_settings(program, &mut command);
        [command.get_program()].into_iter().chain(command.get_args()).map(Into::into).collect()
    }

    fn add_settings(&self, program: Program, command: &mut Command) {
        command.arg("--data-dir").arg(&self.dir).arg("--ready-file").arg(self.ready_file(program));
        // A user's program would inherit them from `state-machine`.
        let is_store = self.programs.program.is_empty() && self.programs.executable.is_none();
        if program != Program::StateMachine || is_store {
            command.envs(MALLOC.into_iter().filter(is_unset));
        }
        command.envs(self.variables.iter().cloned());
        match program {
            Program::Member => self.add_member_flags(command),
            Program::StateMachine => self.add_machine_flags(command),
            Program::Raft => self.add_raft_flags(command),
        }
    }

    fn executable(&self, program: Program) -> io::Result<Command> {
        let mut own = self.own_program(program)?;
        let (Program::StateMachine, Some(executable)) = (program, &self.programs.executable) else {
            return Ok(own);
        };
        if state_machine::has_versions(&self.dir, executable) {
            own.env(EXECUTABLE_VARIABLE, executable);
            return Ok(own);
        }
        if let Some(fault) = executable::fault(executable) {
            return Err(io::Error::other(format!("{}: {fault}", executable.display())));
        }
        let mut command = Command::new(executable);
        command.env(KEEPER_VARIABLE, own.get_program());
        Ok(command)
    }

    fn own_program(&self, program: Program) -> io::Result<Command> {
        if let Some(directory) = &self.programs.separate {
            return Ok(Command::new(directory.join(program.name())));
        }
        let mut command = Command::new(this_executable()?);
        command.arg0(program.name());
        Ok(command)
    }

    fn add_member_flags(&self, command: &mut Command) {
        self.add_addresses(command);
        if self.is_introducer {
            command.arg("--introducer");
        }
        for seed in &self.seeds {
            command.args(["--seed", seed]);
        }
        command.args(self.programs.member_flags.split_whitespace());
    }

    fn add_machine_flags(&self, command: &mut Command) {
        command.envs(self.load.as_ref().map(|source| (LOAD_VARIABLE, source)));
        command.args(self.programs.state_machine_flags.split_whitespace());
        if !self.programs.program.is_empty() {
            command.args(["exec", "--"]).args(&self.programs.program);
        }
    }

    fn add_raft_flags(&self, command: &mut Command) {
        self.add_addresses(command);
        match self.bootstrap {
            Bootstrap::Never | Bootstrap::IfAllNew => {}
            Bootstrap::IfNone => drop(command.arg("--bootstrap")),
            Bootstrap::Now => drop(command.arg("--bootstrap=now")),
        }
        command.args(self.programs.etcd.then_some("--etcd"));
        if let Some(token) = &self.join_token {
            // All users of the machine can read flags.
            command.env("OUTRIGGER_JOIN_TOKEN", token);
        }
        let joined: Vec<_> = self.seeds.iter().filter_map(|seed| raft_address(seed)).collect();
        if !joined.is_empty() {
            command.env("OUTRIGGER_SAME_CLUSTER_AS", joined.join(","));
        }
        if let Some(file) = &self.load {
            command.arg("--load").arg(file);
        }
        if self.is_for_dev {
            command.envs(DEV_DEFAULTS.into_iter().filter(is_unset));
        }
        command.args(self.programs.raft_flags.split_whitespace());
    }

    fn add_addresses(&self, command: &mut Command) {
        command.arg("--port-base").arg(self.port_base.to_string()).args(["--name", &self.name]);
        if let Some(bind) = self.bind {
            command.arg("--bind").arg(bind.to_string());
        }
        if let Some(advertise) = &self.advertise {
            command.args(["--advertise", advertise]);
        }
        if let Some(key_file) = &self.key_file {
            command.arg("--key-file").arg(key_file);
        }
    }
}

/// A variable of the user has priority over our default.
fn is_unset((name, _default): &(&str, &str)) -> bool {
    std::env::var_os(name).is_none()
}

/// Creates a missing data directory, so that its name survives a power failure.
pub(crate) fn create_directory(directory: &Path) -> io::Result<()> {
    if directory.is_dir() { Ok(()) } else { RealDisk.create_dir(directory) }
}

/// Returns the raft address of the node that has this gossip address.
fn raft_address(gossip: &str) -> Option<String> {
    let (host, port_base) = gossip.rsplit_once(':')?;
    Some(format!("{host}:{}", port_base.parse::<u16>().ok()?.checked_add(RAFT_OFFSET)?))
}

/// Path of this program. After an upgrade, the new file has the same path.
///
/// The kernel follows a file that is moved, and pip moves the old one away before it deletes it. So the first call counts.
pub(crate) fn this_executable() -> io::Result<PathBuf> {
    static FIRST: OnceLock<PathBuf> = OnceLock::new();
    let present = present_executable()?;
    let first = FIRST.get_or_init(|| present.clone());
    Ok(if first.exists() { first.clone() } else { present })
}

fn present_executable() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    // The kernel marks a file that was replaced.
    let text = path.to_string_lossy();
    Ok(text.strip_suffix(" (deleted)").map_or_else(|| path.clone(), |text| Path::new(text).into()))
}
