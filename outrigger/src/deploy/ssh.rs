//! One connection to a host, through the user's `ssh`, with the agent at its other end.

use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::net::IpAddr;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::{self, JoinHandle};

use anyhow::{Result, anyhow, bail, ensure};
use serde::de::DeserializeOwned;

use super::messages::{ANSWER_PREFIX, Failure, Request, SILENCE};
use super::setup::AGENTS;
use super::{executable, sum_of, this_user};
use crate::os::waiting::pause;

const SCRIPT: &str = include_str!("connect.sh");
/// `ssh` itself has failed.
pub(super) const UNREACHABLE: i32 = 255;

/// `ssh` has not reached a host.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unreachable(String);

pub(super) struct Connection {
    child: Child,
    input: Arc<Mutex<ChildStdin>>,
    output: BufReader<ChildStdout>,
    errors: Option<JoinHandle<String>>,
    /// The address of the host at which the connection has arrived.
    pub(super) address: Option<IpAddr>,
    /// The checksum of the executable for this host.
    pub(super) outrigger: String,
}

/// Returns `ssh` with our options. The user's own settings decide which keys of hosts it trusts.
pub(super) fn command() -> Command {
    let mut ssh = Command::new("ssh");
    ssh.args([
        "-oConnectTimeout=10",
        "-oServerAliveInterval=5",
        "-oServerAliveCountMax=6",
        "-oForwardAgent=no",
        // `ssh` refuses our command beside one of the user's settings.
        "-oRemoteCommand=none",
    ]);
    if !io::stdin().is_terminal() {
        ssh.arg("-oBatchMode=yes");
    }
    ssh.env_remove(crate::os::variables::SECRETS_VARIABLE);
    ssh
}

pub(super) fn cannot_run(error: &io::Error) -> anyhow::Error {
    anyhow!("cannot run ssh: {error}. Install OpenSSH's client")
}

/// Returns the name or address that a destination stands for in the user's settings.
pub(super) fn host_name(destination: &str) -> Option<String> {
    let settings = command().args(["-G", "--", destination]).output().ok()?.stdout;
    String::from_utf8(settings)
        .ok()?
        .lines()
        .find_map(|it| Some(it.strip_prefix("hostname ")?.to_owned()))
}

impl Connection {
    pub(super) fn open(destination: &str, packages: Option<&Path>) -> Result<Self> {
        let mut ssh = command();
        // Any login shell reads this line in the same way.
        ssh.args(["-T", "--", destination])
            .arg(format!("sh -c 'eval \"$(head -c {})\"'", SCRIPT.len()));
        ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = ssh.spawn().map_err(|error| cannot_run(&error))?;
        let (Some(input), Some(output), Some(mut errors)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            bail!("ssh has no pipes");
        };
        let errors = thread::Builder::new().spawn(move || {
            let mut all = Vec::new();
            drop(errors.read_to_end(&mut all));
            String::from_utf8_lossy(&all).replace('\r', "").trim().to_owned()
        })?;
        let (input, output) = (Arc::new(Mutex::new(input)), BufReader::new(output));
        let mut it = Self {
            child,
            input,
            output,
            errors: Some(errors),
            address: None,
            outrigger: String::new(),
        };
        it.start_agent(packages)?;
        let input = Arc::downgrade(&it.input);
        thread::Builder::new().spawn(move || keep_alive(&input))?;
        Ok(it)
    }

    fn start_agent(&mut self, packages: Option<&Path>) -> Result<()> {
        let host = self.shell(SCRIPT.as_bytes())?;
        let words: Vec<_> = host.split(' ').collect();
        let ["host", system, machine, connection @ ..] = &words[..] else {
            bail!("it has answered {host:?}");
        };
        self.address =
            connection.get(2).and_then(|it| it.parse::<IpAddr>().ok()).map(|it| it.to_canonical());
        let file = executable::read(system, machine, packages)?;
        self.outrigger = sum_of([&file]);
        let line = format!("{AGENTS}/{} {} {}\n", self.outrigger, file.len(), this_user());
        let mut answer = self.shell(line.as_bytes())?;
        if answer == "send" {
            answer = self.shell(&file)?;
        }
        let own = format!("runs outrigger {}", protocol::release::version());
        ensure!(
            answer == own,
            "the package for its processor {answer}, but this command {own}. Both must be of one release"
        );
        Ok(())
    }

    /// Sends these bytes to `connect.sh`, and returns its next answer.
    fn shell(&mut self, bytes: &[u8]) -> Result<String> {
        let answer = self.exchange(bytes, |_| ())?;
        match answer.strip_prefix("refused ") {
            Some(reason) => bail!("{reason}"),
            None => Ok(answer),
        }
    }

    /// Returns the answer of the agent. `progress` gets the lines that it prints meanwhile.
    pub(super) fn ask<T: DeserializeOwned>(
        &mut self,
        request: &Request,
        progress: impl Fn(&str),
    ) -> Result<T> {
        let answer =
            self.exchange((serde_json::to_string(request)? + "\n").as_bytes(), progress)?;
        serde_json::from_str::<Result<T, Failure>>(&answer)?.map_err(Into::into)
    }

    fn exchange(&mut self, bytes: &[u8], progress: impl Fn(&str)) -> Result<String> {
        // If the other end has gone, its last words say why.
        drop(self.input.lock().unwrap_or_else(PoisonError::into_inner).write_all(bytes));
        let mut line = Vec::new();
        while self.output.read_until(b'\n', &mut line).is_ok() && line.pop() == Some(b'\n') {
            let text = String::from_utf8_lossy(&line);
            match text.strip_prefix(ANSWER_PREFIX) {
                Some(answer) => return Ok(answer.to_owned()),
                None if text.is_empty() => {}
                None => progress(&text),
            }
            line.clear();
        }
        Err(self.why_ended())
    }

    fn why_ended(&mut self) -> anyhow::Error {
        let code = self.child.wait().ok().and_then(|it| it.code());
        let said = self.errors.take().and_then(|it| it.join().ok()).unwrap_or_default();
        if code != Some(UNREACHABLE) || !self.outrigger.is_empty() {
            return anyhow!("the connection has ended. {said}");
        } else if said.contains("IDENTIFICATION HAS CHANGED") {
            return anyhow!(
                "its key for SSH has changed, so it may be another machine. If you have installed it anew, remove the old key with `ssh-keygen -R`, and log in once"
            );
        } else if said.contains("Host key verification failed") {
            return anyhow!(
                "ssh does not know its key. Log in once with ssh, or add the key to ~/.ssh/known_hosts"
            );
        } else if said.contains("Permission denied") {
            return anyhow!("ssh cannot log in: {said}");
        }
        Unreachable(said).into()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        drop((self.child.kill(), self.child.wait()));
    }
}

fn keep_alive(input: &Weak<Mutex<ChildStdin>>) {
    loop {
        pause(SILENCE / 6);
        let Some(input) = input.upgrade() else { return };
        drop(input.lock().unwrap_or_else(PoisonError::into_inner).write_all(b"\n"));
    }
}
