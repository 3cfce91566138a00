//! Programs that connect to a Unix socket and read frames.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::PollFlags;
use tracing::info;

use super::child::{ChildProcess, CommandLine};
use super::error::ProgramError;
pub use super::error::SOCKET_VARIABLE;
use super::launcher::Launcher;
use super::limits::{CHECK_INTERVAL, START_FACTOR};
use super::message::Encoding;
use super::process::{Process, has_hung_up};
use super::processes::{spawn, wait_for};
use super::stderr::LastError;

/// Listens on a Unix socket for one program at a time.
#[derive(Debug)]
pub struct SocketLauncher {
    path: PathBuf,
    listener: UnixListener,
    /// `None`: the program has a supervisor of its own.
    program: Option<CommandLine>,
    /// Time that a program has to connect.
    limit: Duration,
}

impl SocketLauncher {
    /// Listens on `program.sock` in `directory`, which belongs to this process.
    ///
    /// # Errors
    /// Names the socket. Its path may be too long (about 100 bytes).
    pub fn listen(
        directory: &Path,
        program: Option<CommandLine>,
        limit: Duration,
    ) -> io::Result<SocketLauncher> {
        let path = std::path::absolute(directory.join("program.sock"))?;
        let listener = bind(&path).map_err(|error| {
            let text = format!("cannot listen on unix:{}: {error}", path.display());
            io::Error::new(error.kind(), text)
        })?;
        info!(path = %path.display(), "waiting for the program to connect");
        Ok(SocketLauncher { path, listener, program, limit })
    }

    fn start(&self, program: &CommandLine) -> Result<ChildProcess, ProgramError> {
        let mut child = program.start(Some(&self.path))?;
        if let (_, Some(stdout)) = child.take_pipes() {
            spawn("program-stdout", move || LastError::default().log_lines(stdout))?;
        }
        Ok(child)
    }

    /// Waits until the program connects.
    fn accept(&self, child: &mut Option<ChildProcess>) -> Result<UnixStream, ProgramError> {
        let limit = if child.is_some() { START_FACTOR * self.limit } else { self.limit };
        let deadline = Instant::now() + limit;
        loop {
            match self.listener.accept() {
                // A program that has already ended is skipped.
                Ok((socket, _)) if !has_hung_up(&socket) => return Ok(socket),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                    return Err(ProgramError::system("accept a connection of the program")(error));
                }
                Ok(_) | Err(_) => {}
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                if let Some(child) = child {
                    child.kill();
                }
                let path = self.path.display().to_string();
                return Err(ProgramError::NotConnected { path, limit });
            }
            wait_for(self.listener.as_fd(), PollFlags::IN, left.min(CHECK_INTERVAL));
            if let Some(child) = child {
                child.check()?;
            }
        }
    }
}

/// Replaces the socket of an earlier process.
fn bind(path: &Path) -> io::Result<UnixListener> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let listener = UnixListener::bind(path)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

impl Launcher for SocketLauncher {
    type Running = Process;

    fn launch(&mut self) -> Result<Process, ProgramError> {
        let mut child = self.program.as_ref().map(|program| self.start(program)).transpose()?;
        let socket = self.accept(&mut child)?;
        let listener =
            self.listener.try_clone().map_err(ProgramError::system("share the socket"))?;
        info!("program connected");
        Process::connected(socket, child, listener)
    }

    fn set_command(&mut self, command: Vec<OsString>) {
        if let Some(program) = &mut self.program {
            program.command = command;
        }
    }

    fn encoding(&self) -> Encoding {
        Encoding::Frames
    }
}

#[cfg(test)]
mod tests;
