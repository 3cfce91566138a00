//! Runs the command `outrigger`, and clusters of `outrigger dev`.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Time for anything to happen on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

/// A cluster, which ends with the test.
pub(crate) struct Cluster {
    pub(crate) directory: TempDir,
    pub(crate) port_base: String,
    _reservation: TcpListener,
}

impl Cluster {
    pub(crate) fn new() -> Self {
        let (base, reservation) = reserve_ports();
        let directory = tempfile::tempdir().unwrap();
        Self { directory, port_base: base.to_string(), _reservation: reservation }
    }

    pub(crate) fn data(&self) -> String {
        self.directory.path().join("data").to_str().unwrap().to_owned()
    }

    pub(crate) fn start(&self, more: &[&str]) -> String {
        let data = self.data();
        let dev = ["dev", "--detach", "--data", &data, "--port-base", &self.port_base];
        succeed(&[&dev, more].concat())
    }

    /// Runs a command for the processes of this cluster.
    pub(crate) fn control(&self, words: &[&str]) -> String {
        succeed(&[words, &["--data", &self.data()]].concat())
    }

    /// Runs a command of the client.
    pub(crate) fn client(&self, words: &[&str]) -> String {
        let base: u32 = self.port_base.parse().unwrap();
        let endpoints = [4, 14, 24].map(|offset| format!("127.0.0.1:{}", base + offset)).join(",");
        succeed(&[&["--endpoints", &endpoints], words].concat())
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        pids(&self.control(&["ps"]))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        drop(run(&["stop", "--data", &self.data()]));
    }
}

pub(crate) fn run(words: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_outrigger")).args(words).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

pub(crate) fn succeed(words: &[&str]) -> String {
    let (succeeded, text) = run(words);
    assert!(succeeded, "{words:?}: {text}");
    text
}

/// Returns the process ids in the output of `ps`.
pub(crate) fn pids(table: &str) -> Vec<u32> {
    let words = table.split([' ', ')', '\n']);
    words.filter_map(|word| word.parse().ok()).collect()
}

#[allow(clippy::disallowed_methods, reason = "it checks a condition, until a deadline")]
pub(crate) fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}");
        sleep(Duration::from_millis(10));
    }
}

pub(crate) fn is_alive(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // A zombie has ended.
    stat.rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with('Z'))
}

/// Returns the first of 99 ports, which no other test gets while the listener exists. They are below
/// the range that the system uses for outgoing connections.
pub(crate) fn reserve_ports() -> (u16, TcpListener) {
    let reserve = |base| Some((base, TcpListener::bind(("127.0.0.1", base + 99)).ok()?));
    (20_000..26_000).step_by(100).find_map(reserve).unwrap()
}

/// Runs a line of bash in a directory, with `outrigger` on the path. Returns all output.
pub(crate) fn shell(directory: &Path, line: &str) -> String {
    let programs = Path::new(env!("CARGO_BIN_EXE_outrigger")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let mut bash = Command::new("bash");
    bash.env_clear().env("PATH", path).current_dir(directory);
    let output = bash.args(["-c", &format!("exec 2>&1\n{line}")]).output().unwrap();
    String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
}

/// Runs lines of bash, and checks that the output of each contains a text.
pub(crate) fn expect_outputs(directory: &Path, cases: &[(&str, &str)]) {
    for (line, expected) in cases {
        let output = shell(directory, line);
        assert!(output.contains(expected), "{line}\nexpected: {expected}\nfound: {output}");
    }
}
