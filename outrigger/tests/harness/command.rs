//! Runs the command `outrigger`, as a person would.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;

use super::cluster::Cluster;
use super::ports::RAFT;
use super::process::{find_python, search_path};
use super::settings::SMALL;
use super::wait::wait_until;

/// Those commands that use `--data` need a cluster of `outrigger dev`.
impl Cluster {
    pub(crate) fn started(flags: &[&str]) -> Self {
        let cluster = Self::new();
        cluster.start(flags);
        cluster
    }

    /// Returns what `dev` says.
    pub(crate) fn start(&self, flags: &[&str]) -> String {
        succeeded(self.try_start(flags), flags)
    }

    pub(crate) fn fails_to_start(&self, flags: &[&str], reason: &str) -> String {
        failed(self.try_start(flags), flags, reason)
    }

    fn try_start(&self, flags: &[&str]) -> (bool, String) {
        let dev = ["dev", "--detach", "--data", &self.data(), "--port-base", &self.port_base()];
        run(&[&dev, flags].concat())
    }

    pub(crate) fn port_base(&self) -> String {
        self.port(1, 0).to_string()
    }

    /// Runs a command with `--data`. Returns whether it succeeded, and all output.
    pub(crate) fn run(&self, words: &[&str]) -> (bool, String) {
        run(&[&["--data", &self.data()], words].concat())
    }

    /// Runs a command with `--data`, which must succeed.
    pub(crate) fn control(&self, words: &[&str]) -> String {
        succeeded(self.run(words), words)
    }

    /// Ends a cluster of one node without the snapshot of a clean stop.
    pub(crate) fn crash(&self) {
        self.control(&["kill", "1"]);
        self.control(&["stop"]);
    }

    /// Runs a command with `--data`, which must fail and give this reason.
    pub(crate) fn refuses(&self, words: &[&str], reason: &str) -> String {
        failed(self.run(words), words, reason)
    }

    /// Repeats a command with `--data` until its output contains this text. Returns the output.
    pub(crate) fn until_told(&self, words: &[&str], text: &str) -> String {
        let mut told = String::new();
        wait_until(text, || {
            told = self.run(words).1;
            told.contains(text)
        });
        told
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        pids(&self.control(&["ps"]))
    }

    /// Runs a command of a client that has only addresses. It must succeed.
    pub(crate) fn client(&self, words: &[&str]) -> String {
        let endpoints = [1, 2, 3].map(|node| self.address(node, RAFT)).join(",");
        succeed(&[&["--endpoints", &endpoints], words].concat())
    }

    /// Runs a command of the client at one node, with its key.
    pub(crate) fn ask(&self, node: usize, words: &[&str]) -> (bool, String) {
        let (endpoint, key) = (self.address(node, RAFT), self.key_file(node));
        run(&[&["--endpoints", &endpoint, "--key-file", key.to_str().unwrap()], words].concat())
    }

    /// Like [`Self::ask`], but the command must succeed. Returns its output without the line end.
    pub(crate) fn succeed(&self, node: usize, words: &[&str]) -> String {
        succeeded(self.ask(node, words), words).trim().to_owned()
    }

    pub(crate) fn make_leader(&self, node: usize) {
        wait_until(&format!("node {node} leads"), || {
            let (has_moved, text) = self.ask(node, &["transfer", &format!("node{node}")]);
            has_moved || text.contains("already the leader")
        });
    }
}

pub(crate) fn outrigger() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_outrigger"));
    command.env("PATH", search_path());
    command
}

pub(crate) fn run(words: &[&str]) -> (bool, String) {
    run_as(outrigger(), words)
}

/// Like [`run`], for a command with variables of its own.
pub(crate) fn run_as(mut command: Command, words: &[&str]) -> (bool, String) {
    if words[0] == "dev" {
        let settings = SMALL.lines().filter_map(|line| line.trim().split_once(" = "));
        command
            .envs(settings.map(|(key, value)| (format!("outrigger_{key}").to_uppercase(), value)));
    }
    let output = command.args(words).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

pub(crate) fn succeed(words: &[&str]) -> String {
    succeeded(run(words), words)
}

/// Runs a command that must fail, and give this reason. Returns all output.
pub(crate) fn fail(words: &[&str], reason: &str) -> String {
    failed(run(words), words, reason)
}

fn succeeded((is_success, text): (bool, String), words: &[&str]) -> String {
    assert!(is_success, "{words:?}: {text}");
    text
}

fn failed((is_success, text): (bool, String), words: &[&str], reason: &str) -> String {
    assert!(!is_success && text.contains(reason), "{words:?}: {text}");
    text
}

/// Records that this test cannot run here. Fails unless somebody collects such tests.
pub(crate) fn skip(reason: &str) {
    let Some(list) = std::env::var_os("SKIPPED_TESTS").filter(|list| !list.is_empty()) else {
        panic!("{reason}. To skip such tests, name a file for their list: SKIPPED_TESTS=FILE");
    };
    let line = format!("{}: {reason}\n", std::thread::current().name().unwrap());
    let mut list = File::options().create(true).append(true).open(list).unwrap();
    list.write_all(line.as_bytes()).unwrap();
}

/// Calls [`skip`] if the program is missing.
pub(crate) fn is_installed(program: &str) -> bool {
    let runs = |flag| Command::new(program).arg(flag).output().is_ok_and(|it| it.status.success());
    let is_installed = match program {
        "python3" => find_python(),
        "etcdctl" | "openssl" => runs("version"),
        _ => runs("--version"),
    };
    if !is_installed {
        skip(&format!("{program} is not installed"));
    }
    is_installed
}

/// Returns the process ids in the output of `ps`.
pub(crate) fn pids(table: &str) -> Vec<u32> {
    let words = table.split([' ', ')', '\n']);
    words.filter_map(|word| word.parse().ok()).collect()
}

pub(crate) fn is_alive(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // A zombie has ended.
    stat.rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with('Z'))
}

/// Runs a line of bash in a directory, with `outrigger` on the path. Returns all output.
pub(crate) fn shell(directory: &Path, line: &str) -> String {
    let programs = Path::new(env!("CARGO_BIN_EXE_outrigger")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), search_path());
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
