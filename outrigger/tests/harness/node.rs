//! A process of `outrigger node`, and requests to it.

use std::fs;
use std::io::Write;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use protocol::settings::Program;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::process::{Process, binaries, called, ends_with, search_path};
use super::wait::{PATIENCE, eventually, wait_until};

/// A node with the name of its directory. Dropping it kills its processes.
pub(crate) struct Node {
    /// The file `outrigger` that it runs.
    pub(crate) executable: PathBuf,
    dir: PathBuf,
    port_base: u16,
    /// Lines of its configuration file.
    settings: Vec<String>,
    supervisor: Option<Process>,
    control: Option<SocketAddr>,
}

impl Node {
    /// Does not start the node.
    pub(crate) fn new(dir: PathBuf, port_base: u16) -> Self {
        let executable = binaries().join("outrigger");
        Self { executable, dir, port_base, settings: Vec::new(), supervisor: None, control: None }
    }

    /// Adds or replaces lines of the configuration file. Each process reads it at its next start.
    pub(crate) fn set(&mut self, lines: &str) -> &mut Self {
        for line in lines.lines().map(str::trim) {
            self.settings.retain(|old| old.split(' ').next() != line.split(' ').next());
            self.settings.push(line.to_owned());
        }
        fs::write(self.dir.with_extension("toml"), self.settings.join("\n")).expect("it is ours");
        self
    }

    /// Lets the node begin a cluster at its next start.
    pub(crate) fn new_cluster(&mut self, flags: &[&str]) -> &mut Self {
        ends_with(called("outrigger").arg("new-cluster").arg(&self.dir).args(flags), 0, &[]);
        self
    }

    /// Starts the supervisor. Does not wait for its processes.
    pub(crate) fn launch(&mut self, flags: &[&str]) {
        self.launch_with(flags, &[]);
    }

    /// Starts `outrigger node`, which may wait for other nodes before it becomes a supervisor.
    pub(crate) fn spawn(&mut self, flags: &[&str], variables: &[(&str, PathBuf)]) {
        let mut command = Command::new(&self.executable);
        command.env_clear().stdin(Stdio::null());
        command.arg("node").arg(&self.dir).arg("--name").args(self.dir.file_name());
        command.arg(format!("--port-base={}", self.port_base)).args(flags);
        command.env("OUTRIGGER_CONFIG", self.dir.with_extension("toml"));
        command.env("PATH", search_path()).envs(std::env::var_os("HOME").map(|it| ("HOME", it)));
        command.envs(variables.iter().cloned());
        let log = self.dir.with_extension("log");
        self.supervisor = Some(Process::spawn(&mut command, &log));
    }

    pub(crate) fn launch_with(&mut self, flags: &[&str], variables: &[(&str, PathBuf)]) {
        self.spawn(flags, variables);
        self.until_supervised();
    }

    pub(crate) fn until_supervised(&mut self) {
        let supervisor = self.supervisor.as_mut().expect("it was spawned");
        let prefix = format!("outrigger/{}-", supervisor.0.id());
        wait_until("the supervisor listens", || {
            let sockets = fs::read_to_string("/proc/self/net/unix").expect("Linux has it");
            let name = sockets.split(['@', '\n']).find(|name| name.starts_with(&prefix));
            self.control = name.and_then(|name| SocketAddr::from_abstract_name(name).ok());
            self.control.is_some() || !supervisor.runs()
        });
    }

    /// Waits until the supervisor has ended.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        self.supervisor.as_mut().expect("it was launched").exit_code()
    }

    /// Ends the supervisor with SIGTERM.
    pub(crate) fn shut_down(&mut self) {
        self.supervisor.as_ref().expect("it was launched").signal(Signal::TERM);
        self.exit_code();
    }

    /// Starts one process and waits until it is ready.
    pub(crate) async fn start(&self, program: Program) {
        self.order("Start", Some(program));
        eventually(&format!("{program} of {} is ready", self.dir.display()), async || {
            let state = &self.describe(program)["state"];
            assert!(state.is_string() && state != "Failed", "{program} cannot start");
            (state == "Running").then_some(())
        })
        .await;
    }

    /// Starts all processes that the node needs, and waits until they are ready.
    pub(crate) async fn start_all(&mut self) {
        if self.supervisor.is_none() {
            self.launch(&[]);
        }
        self.order("Start", None);
        let is_listed = self.settings.iter().any(|line| line.starts_with("peers "));
        for program in Program::ALL {
            if is_listed && program == Program::Member {
                self.kill(program);
            } else {
                self.start(program).await;
            }
        }
    }

    /// Kills a process with SIGKILL. It stays down.
    pub(crate) fn kill(&self, program: Program) {
        // The suspended process cannot react to the SIGTERM of `stop`.
        self.signal(program, Signal::STOP);
        self.stop(program);
        self.order("Kill", Some(program));
        wait_until("end of a process", || self.pid(program).is_none());
    }

    pub(crate) fn kill_all(&self) {
        self.order("Kill", None);
        wait_until("end of a node", || Program::ALL.iter().all(|own| self.pid(*own).is_none()));
    }

    /// Kills a process with SIGKILL, and waits until the supervisor has restarted it.
    pub(crate) async fn bounce(&self, program: Program) {
        let old = self.pid(program);
        self.signal(program, Signal::KILL);
        eventually("a restart", async || self.pid(program).filter(|new| Some(*new) != old)).await;
        // This also keeps the pause before the next restart short.
        self.start(program).await;
    }

    /// Lets the supervisor send SIGTERM. The process stays down.
    pub(crate) fn stop(&self, program: Program) {
        self.order("Stop", Some(program));
    }

    /// Stops a process and returns its exit code.
    pub(crate) async fn terminate(&mut self, program: Program) -> Option<i32> {
        self.stop(program);
        self.ended(program).await
    }

    /// Stops all processes. All must exit with 0.
    pub(crate) async fn terminate_all(&mut self) {
        self.order("Stop", None);
        for program in Program::ALL {
            assert_eq!(self.ended(program).await, Some(0), "{program} of {}", self.dir.display());
        }
    }

    /// Waits until a process exits. Returns its exit code.
    pub(crate) async fn ended(&mut self, program: Program) -> Option<i32> {
        eventually("end of a process", async || self.pid(program).is_none().then_some(())).await;
        match self.describe(program)["last_exit_code"].as_i64() {
            Some(code) => code.try_into().ok(),
            None => self.exit_code(),
        }
    }

    pub(crate) fn signal(&self, program: Program, signal: Signal) {
        kill_process(self.pid(program).expect("it runs"), signal).expect("it runs");
    }

    /// Whether the process runs, and has never ended.
    pub(crate) fn runs(&self, program: Program) -> bool {
        self.pid(program).is_some() && self.describe(program)["last_exit"] == ""
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.clone()
    }

    /// Needs the setting `log_files`.
    pub(crate) fn log_text(&self, program: Program) -> String {
        fs::read_to_string(self.dir.join(format!("log/{program}.log"))).unwrap_or_default()
    }

    /// Standard error of the supervisor.
    pub(crate) fn output(&self) -> String {
        fs::read_to_string(self.dir.with_extension("log")).unwrap_or_default()
    }

    /// The logs of its processes, and the output of the supervisor.
    pub(crate) fn logs(&self) -> Vec<String> {
        Program::ALL.iter().map(|own| self.log_text(*own)).chain([self.output()]).collect()
    }

    fn pid(&self, program: Program) -> Option<Pid> {
        Pid::from_raw(self.describe(program)["pid"].as_i64()?.try_into().ok()?)
    }

    /// Null if the supervisor has ended.
    fn describe(&self, program: Program) -> Value {
        let answer = self.ask(&json!("Describe")).unwrap_or_default();
        answer["Ok"]["nodes"][0]["processes"][program as usize].clone()
    }

    fn order(&self, verb: &str, program: Option<Program>) {
        self.ask(&json!({ verb: { "node": 1, "program": program } }));
    }

    /// Does what commands such as `outrigger kill` do. They start too slowly to hit a moment.
    fn ask(&self, request: &Value) -> Option<Value> {
        let mut stream = UnixStream::connect_addr(self.control.as_ref()?).ok()?;
        stream.set_read_timeout(Some(PATIENCE)).ok()?;
        stream.write_all(format!("{request}\n").as_bytes()).ok()?;
        serde_json::from_str(&std::io::read_to_string(stream).ok()?).ok()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        const LINES: usize = 30;
        if std::thread::panicking() {
            for log in self.logs().iter().filter(|log| !log.is_empty()) {
                let lines: Vec<_> = log.lines().collect();
                let end = lines[lines.len().saturating_sub(LINES)..].join("\n");
                eprintln!("--- {}\n{end}", self.dir.display());
            }
        }
        self.kill_all();
    }
}
