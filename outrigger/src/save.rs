//! `outrigger save`: writes the state of a running cluster to a file or a pipe.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use raft::snapshots::storage;
use raft::wal::RealDisk;
use tempfile::NamedTempFile;

use crate::commands::{ClusterArgs, CommandError, invoked_as, print_line, runtime};
use crate::control::{ControlError, Description, NodeDescription};
use crate::maintenance::{commit_index, take_snapshot};

pub(crate) const ONLY_LOCAL: &str = "`save` works only on the machine of a running node, as its user or as \
    root. From another machine: ssh HOST sudo outrigger save - > FILE";
const STANDARD_OUTPUT: [&str; 4] = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];

/// Arguments of `outrigger save`.
#[derive(Args, Debug)]
pub(crate) struct Save {
    /// File to write. It must not exist. A single - writes to standard output
    file: PathBuf,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Options of clients. They are refused with advice
    #[arg(long, aliases = ["endpoints-file", "key-file", "token"], hide = true)]
    endpoints: Vec<String>,
}

enum Output {
    Stream(File),
    /// It gets its name when it is complete. Only this user can read it.
    New(NamedTempFile),
}

pub(crate) fn run(save: &Save) -> Result<ExitCode, CommandError> {
    if !save.endpoints.is_empty() {
        return Err(CommandError::Usage(ONLY_LOCAL.to_owned()));
    }
    let cluster = match save.cluster.find() {
        Err(ControlError::NoneRuns) => return Err(CommandError::Failed(ONLY_LOCAL.to_owned())),
        found => found?.description,
    };
    let file = save.file.display();
    let failed = |error| CommandError::Failed(format!("cannot save to {file}: {error}"));
    // A wrong name must fail before the snapshot, which can take minutes.
    let stream = match Output::open(&save.file).map_err(failed)? {
        stream @ Output::Stream(_) => Some(stream),
        Output::New(_trial) => None,
    };
    let (node, index) = runtime()?.block_on(snapshot_of_any(&cluster))?;
    let is_stream = stream.is_some();
    let output = stream.map_or_else(|| Output::open(&save.file), Ok).map_err(failed)?;
    let bytes = output.copy(&newest_snapshot(node)?, &save.file).map_err(failed)?;
    if is_stream {
        // The state is written, even if this line is not.
        drop(writeln!(io::stderr(), "Saved the state up to entry {index} ({bytes} bytes)."));
        return Ok(ExitCode::SUCCESS);
    }
    let (outrigger, program) = (invoked_as(), node.program.join(" "));
    let program = match &node.executable {
        Some(file) => format!(" --executable {}", file.display()),
        None if program.is_empty() => program,
        None => format!(" -- {program}"),
    };
    let start = if cluster.is_whole_cluster { "dev" } else { "node NEW_DIR" };
    print_line(&format!(
        "Saved the state up to entry {index} in {file} ({bytes} bytes).\nTo begin a new cluster with \
         it: {outrigger} {start} --load {file}{program}"
    ))
}

/// Returns a node that took a snapshot of all acknowledged commands, and the last index in it.
async fn snapshot_of_any(cluster: &Description) -> Result<(&NodeDescription, u64), CommandError> {
    let wanted = commit_index(cluster).await.map_err(|error| {
        CommandError::Failed(format!(
            "{error}. Start the missing nodes; `outrigger status --all` shows them. If most nodes \
             are lost for good, stop a remaining node, and begin a new cluster with its directory: \
             outrigger node NEW_DIR --load OLD_DIR"
        ))
    })?;
    let mut reasons = Vec::new();
    for node in &cluster.nodes {
        match take_snapshot(cluster, node, wanted).await {
            Ok(index) => return Ok((node, index)),
            Err(error) => reasons.push(format!("{}: {error}", node.name)),
        }
    }
    let reasons = reasons.join("\n");
    Err(CommandError::Failed(format!("no node here can take a snapshot:\n{reasons}")))
}

fn newest_snapshot(node: &NodeDescription) -> Result<PathBuf, CommandError> {
    let directory = node.directory.join("raft/snapshots");
    let files = fs::read_dir(&directory)?.flatten().map(|entry| entry.path());
    let snapshots = files.filter(|path| path.extension().is_some_and(|end| end == "snapshot"));
    // File names begin with the index, in a fixed length.
    snapshots.max().ok_or_else(|| {
        CommandError::Failed(format!("there is no snapshot in {}", directory.display()))
    })
}

impl Output {
    fn open(path: &Path) -> io::Result<Self> {
        let stream = match path.metadata().map(|file| file.file_type()) {
            _ if STANDARD_OUTPUT.iter().any(|name| path.as_os_str() == *name) => {
                io::stdout().as_fd().try_clone_to_owned()?.into()
            }
            Ok(kind) if kind.is_fifo() || kind.is_char_device() => {
                File::options().write(true).open(path)?
            }
            Ok(_) => return Err(io::Error::other("it exists. Choose another name")),
            Err(_) => return NamedTempFile::new_in(directory_of(path)).map(Self::New),
        };
        if File::is_terminal(&stream) {
            return Err(io::Error::other(
                "a terminal would change the bytes. Add > FILE, and run ssh or docker without -t",
            ));
        }
        Ok(Self::Stream(stream))
    }

    /// Copies and checks a snapshot. Returns its size.
    fn copy(self, snapshot: &Path, path: &Path) -> io::Result<u64> {
        let mut source = File::open(snapshot)?;
        match self {
            Self::Stream(mut stream) => {
                check(snapshot)?;
                io::copy(&mut source, &mut stream)
            }
            Self::New(mut copy) => {
                let bytes = io::copy(&mut source, &mut copy)?;
                copy.as_file().sync_all()?;
                check(copy.path())?;
                copy.persist_noclobber(path)?;
                // A directory for backups may not be readable.
                File::open(directory_of(path)).map_or(Ok(()), |directory| directory.sync_all())?;
                Ok(bytes)
            }
        }
    }
}

fn check(snapshot: &Path) -> io::Result<()> {
    let fault = storage::inspect(&RealDisk, snapshot).map_or_else(Some, |found| found.fault);
    fault.map_or(Ok(()), |fault| Err(io::Error::other(fault)))
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
