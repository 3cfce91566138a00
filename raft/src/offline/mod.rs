//! Offline tools: `raft log` and `raft snapshot`. They change nothing, and also work on damaged
//! files and while raft runs.

mod holder;
mod item;
pub mod level;
mod log;
pub(crate) mod read_only;
mod report;
mod snapshot;
pub(crate) mod wrong_file;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Command, Parser, Subcommand, ValueEnum};

pub use self::read_only::ReadOnlyDisk;
use self::report::Report;

const EXIT_CODES: &str = "\
Exit codes:
   0  no damage found
   1  cannot write the output
   2  wrong usage
   4  cannot read the files
  11  damaged, or written by another version of this program
  12  contains files of another log or cluster";

/// The result as an exit code. 11 and 12 have similar meanings in the `raft` process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Soundness {
    Intact = 0,
    Unreadable = 4,
    Damaged = 11,
    Foreign = 12,
}

/// Format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Text
    Human,
    /// One JSON object per line
    Json,
}

#[derive(Parser)]
#[command(name = "raft", version = protocol::release::version())]
struct Tools {
    #[command(subcommand)]
    tool: Tool,
}

#[derive(Subcommand)]
enum Tool {
    /// Inspect the log of a node; the node may be running
    #[command(subcommand)]
    Log(LogTool),
    /// Inspect a snapshot file
    #[command(subcommand)]
    Snapshot(SnapshotTool),
}

#[derive(Subcommand)]
enum LogTool {
    /// Print the log in the order in which it was written
    #[command(after_help = EXIT_CODES)]
    Dump {
        #[command(flatten)]
        place: Place,
        /// Print entries from this index on; also truncations and snapshots, but no votes
        #[arg(long, value_name = "INDEX")]
        from: Option<u64>,
        /// Print entries up to this index; also truncations and snapshots, but no votes
        #[arg(long, value_name = "INDEX")]
        to: Option<u64>,
        #[command(flatten)]
        output: Output,
    },
    /// Check the whole log, as raft does when it starts
    #[command(after_help = EXIT_CODES)]
    Verify {
        #[command(flatten)]
        place: Place,
        #[command(flatten)]
        output: Output,
    },
}

#[derive(Subcommand)]
enum SnapshotTool {
    /// Check a snapshot and print its contents
    #[command(after_help = EXIT_CODES)]
    Inspect {
        /// Snapshot file, from raft/snapshots/ in the data directory of a node
        #[arg(value_name = "FILE")]
        file: PathBuf,
        #[command(flatten)]
        output: Output,
    },
}

#[derive(Args)]
struct Place {
    /// Data directory of a node, or the directory of its log
    #[arg(value_name = "DIR")]
    dir: PathBuf,
}

#[derive(Args)]
struct Output {
    /// Format of the output
    #[arg(long, value_enum, default_value = "human")]
    output: Format,
}

/// Returns the subcommands, for the help of `raft`.
pub fn commands() -> Vec<Command> {
    Tool::augment_subcommands(Command::new("raft")).get_subcommands().cloned().collect()
}

/// Runs a tool if the first argument after the program's name is one.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> Option<ExitCode> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    if !Tool::has_subcommand(arguments.get(1)?.to_str()?) {
        return None;
    }
    Some(match Tools::try_parse_from(arguments) {
        Ok(tools) => exit_code(tools.tool.run()),
        // Also the help.
        Err(usage) if usage.print().is_err() => ExitCode::FAILURE,
        Err(usage) => ExitCode::from(if usage.use_stderr() { 2 } else { 0 }),
    })
}

fn exit_code(outcome: io::Result<Soundness>) -> ExitCode {
    match outcome {
        Ok(soundness) => ExitCode::from(soundness as u8),
        // The reader of the pipe, such as `head`, needs no more output.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            writeln!(io::stderr(), "raft: cannot write the output: {error}").unwrap_or_default();
            ExitCode::FAILURE
        }
    }
}

impl Tool {
    fn run(self) -> io::Result<Soundness> {
        let report = |output: Output| Report::new(output.output, io::stdout().lock());
        match self {
            Self::Log(LogTool::Dump { place, from, to, output }) => {
                log::dump(&place.dir, log::Range::new(from, to), &mut report(output))
            }
            Self::Log(LogTool::Verify { place, output }) => {
                log::verify(&place.dir, &mut report(output))
            }
            Self::Snapshot(SnapshotTool::Inspect { file, output }) => {
                snapshot::inspect(&file, &mut report(output))
            }
        }
    }
}
