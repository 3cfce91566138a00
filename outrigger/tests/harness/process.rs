//! Single processes of the programs that cargo has built.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use protocol::keys::KeyFile;
use protocol::settings::Program;
use protocol::wire::Credentials;
use rustix::process::{Pid, Signal, kill_process};

use super::wait::wait_until;

/// Directory of the real `python3`, once a test has asked for it.
static PYTHON: OnceLock<Option<String>> = OnceLock::new();

/// A process. Dropping it kills the process with SIGKILL, and waits for its end.
pub(crate) struct Process(pub(crate) Child);

impl Process {
    /// Starts the process and appends its standard error to `log`.
    pub(crate) fn spawn(command: &mut Command, log: &Path) -> Self {
        let log = File::options().create(true).append(true).open(log).expect("log file opens");
        Self(command.stderr(log).spawn().expect("process starts"))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).expect("it runs");
    }

    pub(crate) fn runs(&mut self) -> bool {
        self.0.try_wait().expect("our child").is_none()
    }

    /// Waits until the process exits. Returns its exit code, or `None` after a signal.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        wait_until("end of a process", || !self.runs());
        self.0.wait().expect("our child").code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ended = self.0.kill();
        let _status = self.0.wait();
    }
}

/// Command that runs `outrigger` under this name, with an empty environment.
pub(crate) fn called(name: &str) -> Command {
    let mut command = Command::new(binaries().join("outrigger"));
    command.arg0(name).env_clear().stdin(Stdio::null());
    command
}

/// Command that runs one program of a node, without a supervisor.
pub(crate) fn alone(program: Program, data_dir: &Path) -> Command {
    let mut command = called(program.name());
    command.env("RUST_LOG", "info,tarpc=off").env("OUTRIGGER_KEY_FILE", key_file().path());
    command.env("OUTRIGGER_PORT_BASE", "0").arg("--data-dir").arg(data_dir);
    command
}

/// Runs a command that must end by itself. Returns its exit code and all output.
pub(crate) fn outcome(command: &mut Command) -> (Option<i32>, String) {
    let log = tempfile::Builder::new().append(true).tempfile().expect("a temporary file");
    command.stdout(log.as_file().try_clone().expect("a free descriptor"));
    let code = Process::spawn(command, log.path()).exit_code();
    (code, fs::read_to_string(log).expect("it is text"))
}

/// Runs a command that must end with this code, and print all these words. Returns all output.
pub(crate) fn ends_with(command: &mut Command, code: i32, words: &[&str]) -> String {
    let (exit_code, output) = outcome(command);
    assert_eq!(exit_code, Some(code), "{command:?}: {output}");
    assert!(words.iter().all(|word| output.contains(word)), "{command:?}: {words:?}: {output}");
    assert!(!output.contains("panicked"), "{command:?}: {output}");
    output
}

/// File with the cluster key of all test clusters. The clusters differ by their ids.
pub(crate) fn key_file() -> KeyFile {
    let file = KeyFile::new(binaries().join("test-cluster.key"));
    file.create().expect("the directory of the programs is writable");
    file
}

/// Credentials of an operator.
pub(crate) fn credentials() -> Credentials {
    Credentials::from_keys(&key_file().create().expect("it was created before"))
}

/// Looks for Python, and puts it first into [`search_path`]. A wrapper such as pyenv starts much
/// more slowly.
pub(crate) fn find_python() -> bool {
    let find = || {
        let ask = "import os, sys; print(os.path.dirname(sys.executable), end=':')";
        let told = Command::new("python3").args(["-c", ask]).output().ok()?;
        String::from_utf8(told.stdout).ok().filter(|_| told.status.success())
    };
    PYTHON.get_or_init(find).is_some()
}

/// `PATH` for processes that start a user's program.
pub(crate) fn search_path() -> String {
    PYTHON.get().cloned().flatten().unwrap_or_default() + &std::env::var("PATH").unwrap_or_default()
}

/// Returns `target/<profile>`. Cargo tells a test where it is, and puts an example into `examples` below it.
pub(crate) fn binaries() -> PathBuf {
    if let Some(outrigger) = option_env!("CARGO_BIN_EXE_outrigger") {
        return Path::new(outrigger).with_file_name("");
    }
    let this = std::env::current_exe().expect("the system knows what it runs");
    this.parent().and_then(Path::parent).expect("cargo puts it two levels deep").to_owned()
}
