//! Nodes of `outrigger node`, each as if on a machine of its own.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::cluster::SMALL;
use super::command::run;
use super::node::{Node, reserve_ports};
use super::plain_http::Http;
use super::wait::wait_until;

/// Nodes with the names `a`, `b`, …, which end with the test. A name selects directory and ports.
pub(crate) struct Nodes {
    running: BTreeMap<char, Node>,
    directory: TempDir,
    ports: (u16, TcpListener),
    /// Join token of the cluster of `a`.
    pub(crate) token: String,
}

impl Nodes {
    pub(crate) fn none() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { directory, ports: reserve_ports(), running: BTreeMap::new(), token: String::new() }
    }

    /// Starts a cluster of these voters, all with these flags. The first name is `a`.
    pub(crate) fn form(names: &str, flags: &[&str]) -> Self {
        let mut nodes = Self::none();
        nodes.start('a', &[&["--bootstrap", "now"], flags].concat());
        nodes.until_voters('a', 1);
        nodes.token = nodes.succeed('a', &["token", "join"]);
        let join = ["--join-token", &nodes.token.clone(), "--join", &nodes.address('a', 0)];
        names.chars().skip(1).for_each(|name| nodes.start(name, &[&join, flags].concat()));
        names.chars().for_each(|name| nodes.until_voters(name, names.len()));
        nodes
    }

    pub(crate) fn one() -> Self {
        Self::form("a", &[])
    }

    pub(crate) fn three() -> Self {
        Self::form("abc", &[])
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
        let mut node = Node::new(self.path(name), self.port_base(name));
        node.set(SMALL);
        node.set("dead_after_ms = 600000");
        node.launch(flags, variables);
        assert!(self.running.insert(name, node).is_none());
    }

    /// Starts a node with the token and the address of `a`.
    pub(crate) fn join(&mut self, name: char) {
        self.start(name, &["--join-token", &self.token.clone(), "--join", &self.address('a', 0)]);
    }

    pub(crate) fn stop(&mut self, name: char) {
        self.running.get_mut(&name).unwrap().supervisor().signal(Signal::TERM);
        self.exit_code(name);
    }

    /// Waits until the node has ended.
    pub(crate) fn exit_code(&mut self, name: char) -> Option<i32> {
        self.running.remove(&name).unwrap().supervisor().exit_code()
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

    pub(crate) fn http(&self, name: char) -> std::io::Result<Http> {
        Http::at(self.port_base(name) + 3)
    }

    /// Returns the body of the answer to a GET; nothing if the node does not answer.
    pub(crate) fn get(&self, name: char, path: &str) -> String {
        let reply = self.http(name).and_then(|mut http| http.ask(&format!("GET {path}"), &[], ""));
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
