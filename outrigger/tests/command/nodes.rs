//! Nodes of `outrigger node`, each as if on a machine of its own.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{reserve_ports, run, wait_until};
use crate::http::Http;

/// Nodes with the names `a`, `b`, …, which end with the test. A name selects directory and ports.
pub(crate) struct Nodes {
    directory: TempDir,
    ports: (u16, TcpListener),
    running: BTreeMap<char, Child>,
    /// Join token of the cluster of `a`.
    pub(crate) token: String,
}

impl Nodes {
    pub(crate) fn none() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { directory, ports: reserve_ports(), running: BTreeMap::new(), token: String::new() }
    }

    /// Starts a cluster that only has the node `a`.
    pub(crate) fn one() -> Self {
        let mut nodes = Self::none();
        nodes.start('a', &["--bootstrap", "now"]);
        nodes.until_voters('a', 1);
        nodes.token = nodes.succeed('a', &["token", "join"]);
        nodes
    }

    /// Starts a cluster of the voters `a`, `b` and `c`.
    pub(crate) fn three() -> Self {
        let mut nodes = Self::one();
        nodes.join('b');
        nodes.join('c');
        "abc".chars().for_each(|name| nodes.until_voters(name, 3));
        nodes
    }

    pub(crate) fn path(&self, name: impl Into<String>) -> PathBuf {
        self.directory.path().join(name.into())
    }

    fn port_base(&self, name: char) -> u16 {
        self.ports.0 + 10 * u16::from(u8::try_from(name).unwrap() - b'a')
    }

    pub(crate) fn address(&self, name: char, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port_base(name) + offset)
    }

    pub(crate) fn start(&mut self, name: char, flags: &[&str]) {
        self.start_with(name, flags, &[]);
    }

    pub(crate) fn start_with(&mut self, name: char, flags: &[&str], variables: &[(&str, PathBuf)]) {
        let log = File::options().create(true).append(true).open(self.path(format!("{name}.log")));
        let mut command = Command::new(env!("CARGO_BIN_EXE_outrigger"));
        command.arg("node").arg(self.path(name)).args(["--name", &name.to_string()]);
        command.args(["--port-base", &self.port_base(name).to_string()]).args(flags);
        command.env("OUTRIGGER_PROMOTE_AFTER_MS", "0").env("OUTRIGGER_DEAD_AFTER_MS", "600000");
        command.envs(variables.iter().cloned()).stderr(log.unwrap());
        assert!(self.running.insert(name, command.spawn().unwrap()).is_none());
    }

    /// Starts a node with the token and the address of `a`.
    pub(crate) fn join(&mut self, name: char) {
        self.start(name, &["--join-token", &self.token.clone(), "--join", &self.address('a', 0)]);
    }

    pub(crate) fn stop(&mut self, name: char) {
        kill_process(Pid::from_child(&self.running[&name]), Signal::TERM).unwrap();
        self.exit_code(name);
    }

    /// Waits until the node has ended.
    pub(crate) fn exit_code(&mut self, name: char) -> Option<i32> {
        let child = self.running.get_mut(&name).unwrap();
        wait_until("the node ends", || child.try_wait().unwrap().is_some());
        self.running.remove(&name).unwrap().wait().unwrap().code()
    }

    /// Replaces a directory by a copy of what another one has on its disk.
    pub(crate) fn copy(&self, from: char, to: char) {
        // The files of a running node can be renamed meanwhile.
        wait_until("a whole copy", || {
            drop(fs::remove_dir_all(self.path(to)));
            let copy = Command::new("cp").arg("-a").args([from, to].map(|n| self.path(n))).status();
            copy.unwrap().success()
        });
    }

    /// Runs a command of the client at one node.
    pub(crate) fn ask(&self, name: char, words: &[&str]) -> (bool, String) {
        let (endpoint, key) = (self.address(name, 4), self.path(format!("{name}/cluster.key")));
        run(&[&["--endpoints", &endpoint, "--key-file", key.to_str().unwrap()], words].concat())
    }

    pub(crate) fn succeed(&self, name: char, words: &[&str]) -> String {
        let (succeeded, text) = self.ask(name, words);
        assert!(succeeded, "{words:?}: {text}");
        text.trim().to_owned()
    }

    /// Returns the body of the answer to a GET; nothing if the node does not answer.
    pub(crate) fn get(&self, name: char, path: &str) -> String {
        let reply = Http::at(self.port_base(name) + 3)
            .and_then(|mut http| http.ask(&format!("GET {path}"), &[], ""));
        reply.map(|reply| reply.body).unwrap_or_default()
    }

    /// Null if the node does not answer.
    pub(crate) fn status(&self, name: char) -> Value {
        serde_json::from_str(&self.get(name, "/v1/status")).unwrap_or_default()
    }

    pub(crate) fn is_ready(&self, name: char) -> bool {
        self.get(name, "/readyz") == "ok\n"
    }

    /// Waits until the node is ready, and one of this many voters.
    pub(crate) fn until_voters(&self, name: char, count: usize) {
        wait_until(&format!("{name} is one of {count} voters"), || {
            let status = self.status(name);
            let voters = status["voters"].as_array();
            voters.is_some_and(|voters| voters.len() == count && voters.contains(&status["id"]))
                && status["outgoing"][0].is_null()
                && status["membership_committed"] == true
                && self.is_ready(name)
        });
    }

    pub(crate) fn log(&self, name: char) -> String {
        fs::read_to_string(self.path(format!("{name}.log"))).unwrap_or_default()
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for (name, mut child) in std::mem::take(&mut self.running) {
            if std::thread::panicking() {
                eprintln!("--- {name}\n{}", self.log(name));
            }
            drop(run(&["kill", "1", "--data", self.path(name).to_str().unwrap()]));
            drop(child.kill().and_then(|()| child.wait()));
        }
    }
}
