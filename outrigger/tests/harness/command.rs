//! Runs the command `outrigger`, and clusters of `outrigger dev`.

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use tempfile::TempDir;

use super::cluster::SMALL;
use super::node::{Node, reserve_ports};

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

    pub(crate) fn started(more: &[&str]) -> Self {
        let cluster = Self::new();
        cluster.start(more);
        cluster
    }

    /// Returns the path of a file that ends with the test.
    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).to_str().unwrap().to_owned()
    }

    pub(crate) fn data(&self) -> String {
        self.path("data")
    }

    pub(crate) fn start(&self, more: &[&str]) -> String {
        let data = self.data();
        let dev = ["dev", "--detach", "--data", &data, "--port-base", &self.port_base];
        succeed(&[&dev, more].concat())
    }

    /// Starts `outrigger node` in a directory of this cluster, with the ports of node `number`.
    pub(crate) fn start_node(&self, directory: &str, number: u16, flags: &[&str]) -> Node {
        let mut node = Node::new(self.directory.path().join(directory), self.port(number, 0));
        node.set(SMALL);
        node.launch(flags, &[]);
        node
    }

    /// The first node has the number 1.
    pub(crate) fn port(&self, node: u16, offset: u16) -> u16 {
        self.port_base.parse::<u16>().unwrap() + 10 * (node - 1) + offset
    }

    /// Runs a command for the processes of this cluster.
    pub(crate) fn control(&self, words: &[&str]) -> String {
        succeed(&[words, &["--data", &self.data()]].concat())
    }

    /// Runs a command of the client.
    pub(crate) fn client(&self, words: &[&str]) -> String {
        let endpoints = [1, 2, 3].map(|node| format!("127.0.0.1:{}", self.port(node, 4))).join(",");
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

/// The programs that it starts find Python itself. A wrapper such as pyenv starts much more slowly.
pub(crate) fn outrigger() -> Command {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let ask = "import os, sys; print(os.path.dirname(sys.executable), end=':')";
        let python = Command::new("python3").args(["-c", ask]).output().map(|told| told.stdout);
        String::from_utf8(python.unwrap_or_default()).unwrap() + &std::env::var("PATH").unwrap()
    });
    let mut command = Command::new(env!("CARGO_BIN_EXE_outrigger"));
    command.env("PATH", &*PATH);
    command
}

pub(crate) fn run(words: &[&str]) -> (bool, String) {
    let mut command = outrigger();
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
    let (succeeded, text) = run(words);
    assert!(succeeded, "{words:?}: {text}");
    text
}

/// Runs a command that must fail, and give this reason. Returns all output.
pub(crate) fn fail(words: &[&str], reason: &str) -> String {
    let (succeeded, text) = run(words);
    assert!(!succeeded && text.contains(reason), "{words:?}: {text}");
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
    let version = Command::new(program).arg("--version").output();
    let is_installed = version.is_ok_and(|version| version.status.success());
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
