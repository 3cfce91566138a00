//! How the process of a program comes into being: by a command, by a connection, or by a script.

use std::ffi::OsString;
use std::time::Instant;

use super::child::CommandLine;
use super::error::ProgramError;
use super::message::Encoding;
use super::process::Process;
use super::running::Conversation;

/// Starts programs. Simulations start scripted ones.
pub trait Launcher: Send + 'static {
    /// A started program.
    type Running: Conversation;

    /// Starts the program.
    ///
    /// # Errors
    /// It cannot be started.
    fn launch(&mut self) -> Result<Self::Running, ProgramError>;

    /// Replaces the command, for another version of the program.
    fn set_command(&mut self, command: Vec<OsString>) {
        drop(command);
    }

    /// How its programs encode messages.
    fn encoding(&self) -> Encoding {
        Encoding::Lines
    }

    /// Current time.
    fn now(&self) -> Instant {
        Instant::now()
    }
}

impl Launcher for CommandLine {
    type Running = Process;

    fn launch(&mut self) -> Result<Process, ProgramError> {
        Process::start(self.start(None)?)
    }

    fn set_command(&mut self, command: Vec<OsString>) {
        self.command = command;
    }
}
