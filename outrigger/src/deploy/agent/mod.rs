//! The agent: what `deploy` runs on a host, as root. It ends with its connection, also in the middle of a request.
//!
//! | module | content |
//! |---|---|
//! | [`trees`], [`libraries`] | the directories in `/opt/outrigger` |
//! | [`interpreter`], [`host_watch`] | whether the libraries still fit the host; the node itself runs this check |
//! | [`web`], [`web_keeper`] | the web server in a deployment; the service that runs it |
//! | [`users`] | who installs libraries, and who runs the web server |
//! | [`service`] | the files of the setup, and systemd |
//! | [`node`] | asks the running node, and offers it a release |
//! | [`probes`] | whether the host can run a node: programs, room, ports and bucket |

mod host_watch;
mod interpreter;
mod libraries;
mod node;
mod probes;
mod service;
mod trees;
mod users;
mod web;
mod web_keeper;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::Mode;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

pub(crate) use self::host_watch::watch_host;
pub(crate) use self::web_keeper::keep_web;
use super::messages::{ANSWER_PREFIX, Facts, Failure, Request, SILENCE};
use super::setup::UNWATCHED;
use crate::backups::succession::takeover::replace_late;
use crate::os::output::print;
use crate::os::waiting::pause;

const LOCK: &str = "/run/outrigger-deploy.lock";
/// The agent of a deployment that was just killed needs a moment to end.
const LOCK_WAIT: Duration = Duration::from_secs(3);
/// That of a service.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const SHOWN_LINES: usize = 20;

/// What must not outlast the connection.
#[derive(Default)]
struct Unfinished {
    /// The release to put back, while the node has one that has only been tried.
    earlier: Option<PathBuf>,
    /// The process group that installs libraries, or that of a web server on trial.
    group: Option<Pid>,
}

#[derive(Default)]
struct Agent {
    unfinished: Arc<Mutex<Unfinished>>,
    lock: Option<File>,
    incoming: trees::Incoming,
    listeners: Option<probes::Listeners>,
    web_hold: Option<File>,
}

/// Standard input, which ends after [`SILENCE`].
struct Input;

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (input, limit) = (io::stdin(), SILENCE.try_into().ok());
        if poll(&mut [PollFd::new(&input, PollFlags::IN)], limit.as_ref())? == 0 {
            return Ok(0);
        }
        Ok(rustix::io::read(&input, buffer)?)
    }
}

pub(super) fn serve() -> Result<ExitCode> {
    rustix::process::umask(Mode::WGRP | Mode::WOTH);
    let (mut agent, (send, requests)) = (Agent::default(), mpsc::sync_channel::<String>(1));
    let unfinished = Arc::clone(&agent.unfinished);
    let worker = std::thread::Builder::new().spawn(move || {
        for line in &requests {
            let answer =
                serde_json::from_str(&line).map_err(Into::into).and_then(|it| agent.answer(it));
            print(&format!(
                "\n{ANSWER_PREFIX}{}\n",
                json!(answer.map_err(|error| Failure(error.to_string())))
            ));
        }
        // The lock ends with the process.
        std::mem::forget(agent);
    })?;
    for line in BufReader::new(Input).lines().map_while(Result::ok) {
        if worker.is_finished() || !line.is_empty() && send.send(line).is_err() {
            break;
        }
    }
    let left = locked(&unfinished);
    let _ = left.group.map(|group| kill_process_group(group, Signal::KILL));
    let undone = left.earlier.as_deref().map_or(Ok(()), trees::point_at);
    // The request that still runs must change neither again.
    std::mem::forget(left);
    undone.map(|()| ExitCode::SUCCESS)
}

impl Agent {
    fn answer(&mut self, request: Request) -> Result<Value> {
        match request {
            Request::Lock { holder } => return Ok(json!(self.lock(&holder)?)),
            Request::Look => {
                return Ok(json!(Facts {
                    node: node::look(),
                    web: web::look(),
                    ..service::look()?
                }));
            }
            Request::TryBucket(access) => return Ok(json!(probes::try_bucket(&access)?)),
            Request::ListBucket(access) => return Ok(json!(probes::list_bucket(&access)?)),
            Request::CheckTakeover { source, target, cluster, replaces, until } => {
                probes::check_takeover((&source, &cluster), &target, &replaces, until)?;
            }
            Request::Replace { access, own, clusters, user } => {
                probes::in_bucket(&access, |prefix| replace_late(prefix, &own, &clusters, &user))?;
            }
            Request::Lineage => return Ok(json!(node::lineage())),
            Request::NoteCommit { version, commit } => node::note_commit(version, commit)?,
            Request::Begin(tree) => return Ok(json!(self.incoming.begin(tree)?)),
            Request::Try { release, strictness } => {
                return Ok(json!(node::try_release(&self.unfinished, &release, strictness)?));
            }
            Request::Switch { release, version, waits } => {
                return Ok(json!(node::switch(&release, version, waits)?));
            }
            Request::Functions => return Ok(json!(node::functions()?)),
            Request::Run(arguments) => return Ok(json!(node::run_command(&arguments)?)),
            Request::TryWeb { release } => web::try_release(&self.unfinished, &release)?,
            Request::HoldWeb { release, lasts: false } => {
                self.web_hold = None;
                self.web_hold = Some(web::hold(&release)?);
            }
            Request::HoldWeb { release, lasts: true } => web::hold_lastingly(&release)?,
            Request::AwaitWeb { release } => {
                self.web_hold = None;
                return Ok(json!(web::await_release(release.as_deref())));
            }
            Request::Check { runtime, node_settings, needed_bytes, address, web_port } => {
                probes::check_address(address)?;
                web_port.map_or(Ok(()), web::check_port)?;
                probes::check(&runtime, &node_settings, needed_bytes)?;
            }
            Request::CheckNewRelease => node::check_new_release()?,
            Request::Listen { address } => self.listeners = Some(probes::Listeners::at(address)?),
            Request::Reach { address, listens } => probes::reach(address, listens)?,
            Request::Add(files) => self.incoming.add(files)?,
            Request::Seal => self.incoming.seal()?,
            Request::Install { release, libraries, packages } => {
                libraries::install(&self.unfinished, &release, &libraries, packages.as_deref())?;
            }
            Request::Write(files) => service::write(&files).and_then(|()| web::start())?,
            Request::Restart { release } => {
                self.listeners = None;
                release.map_or(Ok(()), |it| trees::point_at(&trees::path_of(&it)))?;
                service::restart()?;
            }
            Request::Await => node::await_ready()?,
            Request::Disable { stops } => web::disable().and_then(|()| service::disable(stops))?,
            Request::Tidy => service::enable().map(|()| trees::tidy())?,
            Request::NewCluster => service::new_cluster()?,
            Request::SetAside => service::set_aside()?,
            Request::NoteUnwatched(Some(text)) => {
                _ = trees::replace(UNWATCHED.as_ref(), text.as_bytes(), 0o600, 0)?;
            }
            Request::NoteUnwatched(None) => drop(fs::remove_file(UNWATCHED)),
        }
        Ok(Value::Null)
    }

    fn lock(&mut self, holder: &str) -> Result<Option<String>> {
        let (file, since) = (File::options().create(true).append(true).open(LOCK)?, Instant::now());
        while file.try_lock().is_err() {
            if since.elapsed() > LOCK_WAIT {
                return Ok(Some(fs::read_to_string(LOCK)?));
            }
            pause(Duration::from_millis(50));
        }
        self.lock = Some(file);
        // It only names the holder, so a full disk must not stop this.
        drop(fs::write(LOCK, holder));
        Ok(None)
    }
}

fn locked(unfinished: &Mutex<Unfinished>) -> MutexGuard<'_, Unfinished> {
    unfinished.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a command that finds programs as the service does, and does not read the connection.
fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", PATH).stdin(Stdio::null());
    command
}

/// Returns the output of a command. The error has its last lines.
fn run(command: &mut Command) -> Result<String> {
    Ok(String::from_utf8_lossy(&run_for_all_output(command)?.stdout).trim().to_owned())
}

fn run_for_all_output(command: &mut Command) -> Result<std::process::Output> {
    let name = command.get_program().display().to_string();
    let done = command.output().map_err(|error| anyhow!("cannot run {name}: {error}"))?;
    ensure!(done.status.success(), "{}", last_lines(&[&done.stdout[..], &done.stderr].concat()));
    Ok(done)
}

fn last_lines(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<_> = text.trim().lines().collect();
    lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n")
}
