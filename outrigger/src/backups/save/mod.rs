//! `outrigger save`: writes the state of a running cluster to a file, a pipe or a command, once or on
//! a schedule; or all its states to an archive.
//!
//! The schedule is a process of its own and no part of a node, so it can run on the machine that keeps
//! the backups. It tells the nodes how each backup has ended, and they warn if that news stays away.

mod archive;
mod interruption;
mod output;
mod schedule;
mod source;
mod trial;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::{ArgGroup, Args};
use protocol::client::backups::BackupNote;
use protocol::client::overview::size_text;
use protocol::client::schedules::UNNAMED;

pub(crate) use self::archive::LAST_UPLOAD;
use self::output::Pipe;
pub(crate) use self::output::{Output, is_standard_output};
pub(crate) use self::source::{Source, SourceArgs, newest_snapshot_in};
use crate::backups::scratch::NO_PROGRAM;
use crate::os::error::usage;
use crate::os::output::{eprint_line, succeed_with};
use crate::os::shell::invoked_as;

/// Arguments of `outrigger save`.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("tried").args(["trial", "every", "archive"]).multiple(true))]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Save {
    /// File to write. It must not exist. A single - writes to standard output. With --every or
    /// --archive: a directory. Also `s3://BUCKET/NAME`, and with --archive `s3://BUCKET/PREFIX`
    #[arg(required_unless_present_any = ["pipe", "forget"])]
    file: Option<PathBuf>,
    /// Give the backup to this shell command as its standard input, in place of a file. It finds a
    /// name for it in the variable `BACKUP_NAME`
    #[arg(long, value_name = "COMMAND", conflicts_with = "file")]
    pipe: Option<String>,
    /// Stop the command of --pipe if it neither reads nor ends for this time [default: 1h; with
    /// --every: the interval, and at least 1m; with --archive: 1m]
    #[arg(long, value_name = "TIME", value_parser = timeout, requires = "pipe", conflicts_with = "file")]
    pipe_timeout: Option<Duration>,
    /// First load the backup into a new copy of the state machine, and tell the nodes the outcome.
    /// `status` then shows the last good backup
    #[arg(long)]
    trial: bool,
    /// Keep running, and make a backup with --trial at this interval, such as 1h. The nodes warn if
    /// it stays away; 0 makes a last one, and tells them to expect no more
    #[arg(long, value_name = "TIME", value_parser = interval)]
    every: Option<Duration>,
    /// Keep running, and save every entry, with a backup at each --every [default: 1h; in a bucket: 1d]. Then --load can
    /// begin at any moment, and `as-of` and `bring-back` can look there
    #[arg(long, conflicts_with_all = ["keep", "trial", "stale", "forget"])]
    archive: bool,
    /// With --archive: how far back it must reach. Older files are deleted. With --pipe: after what
    /// time you delete them
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "7d", requires = "archive")]
    keep_for: Duration,
    /// With --every: number of backups to keep in the directory
    #[arg(long, value_name = "N", default_value_t = 24, requires = "every", conflicts_with = "pipe", value_parser = clap::value_parser!(u32).range(1..))]
    keep: u32,
    /// With --every, --archive or --trial: what status and metrics call this schedule [default with --every:
    /// this host, and the directory or a checksum of the command]
    #[arg(long, value_name = "NAME", requires = "tried")]
    name: Option<String>,
    /// Save nothing, and tell the nodes that the schedule with this name has ended
    #[arg(long, value_name = "NAME", conflicts_with_all = ["file", "pipe", "every", "trial", "stale"])]
    forget: Option<String>,
    /// If no leader answers, save what the remaining node has. Acknowledged writes may be missing
    #[arg(long, conflicts_with_all = ["every", "trial"])]
    stale: bool,
    #[command(flatten)]
    source: SourceArgs,
    /// For the restore test: your state machine in Rust [default: that of the node on this machine]
    #[arg(long, value_name = "FILE", conflicts_with = "program")]
    executable: Option<PathBuf>,
    /// For the restore test: the same as for `outrigger node`, separated by spaces
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    state_machine_flags: Option<String>,
    /// For the restore test: your program [default: that of the node on this machine]
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<String>,
    /// A node has started it: work only while that node leads, and end with standard input
    #[arg(long, hide = true, requires = "archive")]
    of_node: bool,
    /// It must not change when the directory fails.
    #[arg(skip)]
    schedule: OnceLock<String>,
    /// The nodes have not yet been told the end of a backup that has begun.
    #[arg(skip)]
    is_at_work: AtomicBool,
    #[arg(skip)]
    ending: archive::Ending,
}

/// The executable and the program. The key-value store has neither.
type Machine<'a> = (Option<&'a Path>, &'a [String]);

/// A backup that is complete.
struct Saved {
    index: u64,
    bytes: u64,
}

fn interval(text: &str) -> Result<Duration> {
    let time = humantime::parse_duration(text).map_err(|it| anyhow!("{it}; write 1h or 30m"))?;
    let fits = time.subsec_nanos() == 0 && time <= Duration::from_hours(366 * 24);
    fits.then_some(time).context("write whole seconds, and a year at most")
}

fn timeout(text: &str) -> Result<Duration> {
    Some(interval(text)?).filter(|time| !time.is_zero()).context("write 1s or more")
}

pub(crate) fn run(mut save: Save) -> Result<ExitCode> {
    if save.archive {
        let every =
            if save.is_for_bucket() { archive::EVERY_IN_BUCKET } else { archive::DEFAULT_EVERY };
        if save.every.get_or_insert(every).is_zero() {
            bail!(usage(
                "an archive needs --every 1s or more. To end it: outrigger save --forget NAME"
            ));
        }
        let save = Arc::new(save);
        if save.of_node {
            return archive::run_while_leading(&save);
        }
        return interruption::reported(&save, || archive::run(&save));
    }
    let save = &save;
    if let Some(name) = &save.forget {
        save.source.find()?.forget(name)?;
        return succeed_with("The nodes have forgotten this schedule.");
    }
    match save.every {
        Some(every) => interruption::reported(save, || schedule::run(save, every)),
        None if save.trial => interruption::reported(save, || run_once(save)),
        None => run_once(save),
    }
}

fn run_once(save: &Save) -> Result<ExitCode> {
    let (source, file) = (save.source.find()?, save.file.as_deref());
    let (Saved { index, bytes }, output) = save.once(&source, file, &schedule::name_of_now())?;
    let tried = if save.trial { " It has passed its restore test." } else { "" };
    let (Output::File(_) | Output::Bucket(..), Some(file)) = (output, file) else {
        // The state is written, even if this line is not.
        eprint_line(&format!("Saved the state up to entry {index} ({bytes} bytes).{tried}"));
        return Ok(ExitCode::SUCCESS);
    };
    let (outrigger, file) = (invoked_as(), file.display());
    let program = match save.machine(&source) {
        (Some(executable), _) => format!(" --executable {}", executable.display()),
        (None, []) => String::new(),
        (None, program) => format!(" -- {}", program.join(" ")),
    };
    let start = if source.is_whole_cluster() { "dev" } else { "new-cluster NEW_DIR" };
    succeed_with(&format!(
        "Saved the state up to entry {index} in {file} ({bytes} bytes).{tried}\nTo begin a new cluster \
         with it: {outrigger} {start} --load {file}{program}"
    ))
}

impl Save {
    /// Makes one backup. After a trial, the nodes are told how it has ended.
    fn once(&self, source: &Source, file: Option<&Path>, name: &str) -> Result<(Saved, Output)> {
        let place = file.map_or_else(|| "a command".to_owned(), |file| file.display().to_string());
        let failed = |error| anyhow!("cannot save to {place}: {error}");
        // A wrong name must fail before the snapshot, which can take minutes.
        let output = match (file, &self.pipe) {
            (Some(file), _) => Output::open(file),
            (None, command) => Ok(Output::Command(Pipe {
                line: command.clone().unwrap_or_default(),
                name: name.to_owned(),
                timeout: self.pipe_timeout(),
            })),
        };
        let has_trial = self.trial || self.every.is_some();
        self.is_at_work.store(true, Ordering::Relaxed);
        let outcome = output.map_err(failed).and_then(|mut output| {
            let snapshot = source.take_snapshot(self.stale)?;
            let index = snapshot.index;
            if let (Output::Stream(stream), false) = (&mut output, has_trial) {
                let bytes = snapshot.copy(source, stream).map_err(failed)?;
                return Ok((Saved { index, bytes }, output));
            }
            let copy = output.new_copy().map_err(failed)?;
            let bytes = snapshot.copy(source, copy.as_file()).map_err(failed)?;
            source::check(copy.path()).map_err(failed)?;
            if has_trial && let Err(reason) = self.try_out(source, copy.path()) {
                // The fault may be that of the trial, and this the only backup.
                let kept =
                    output.keep_untried(copy).map(|it| format!(" (kept as {})", it.display()));
                let kept = kept.unwrap_or_default();
                bail!("the backup fails its restore test{kept}: {reason}");
            }
            output.deliver(copy).map_err(failed)?;
            Ok((Saved { index, bytes }, output))
        });
        if has_trial {
            let told = match &outcome {
                Ok((Saved { index, bytes }, _)) => {
                    Ok(format!("up to entry {index}, {}, saved to {place}", size_text(*bytes)))
                }
                Err(error) => Err(anyhow!("{error}")),
            };
            self.tell(source, told);
        }
        self.is_at_work.store(false, Ordering::Relaxed);
        outcome
    }

    fn tell(&self, source: &Source, outcome: Result<String>) {
        let outcome = outcome.map_err(|error| error.to_string());
        let note = BackupNote { outcome, every_s: self.every.map(|it| it.as_secs()) };
        source.tell(self.schedule(), &note);
    }

    fn is_for_bucket(&self) -> bool {
        self.file.as_deref().is_some_and(bucket::Address::is_meant)
    }

    fn pipe_timeout(&self) -> Duration {
        let every = self.every.filter(|every| !every.is_zero());
        let default = every.map_or(Duration::from_hours(1), |it| it.max(Duration::from_mins(1)));
        // The entries of an archive wait meanwhile.
        let default = if self.archive { Duration::from_mins(1) } else { default };
        self.pipe_timeout.unwrap_or(default)
    }

    fn schedule(&self) -> &str {
        self.name.as_ref().unwrap_or_else(|| self.schedule.get_or_init(|| self.default_name()))
    }

    /// The name holds no command, because that can hold a password.
    fn default_name(&self) -> String {
        let command = self.pipe.as_deref().unwrap_or_default();
        let place = match &self.file {
            _ if self.every.is_none() => return UNNAMED.to_owned(),
            // Each machine may write there.
            Some(path) if let Ok(address) = bucket::Address::parse(path) => {
                return address.to_string();
            }
            Some(path) => path.canonicalize().as_ref().unwrap_or(path).display().to_string(),
            None => format!("pipe-{:08x}", crc32c::crc32c(command.as_bytes())),
        };
        format!("{}:{place}", rustix::system::uname().nodename().to_string_lossy())
    }

    fn try_out(&self, source: &Source, backup: &Path) -> Result<()> {
        let flags = self.state_machine_flags.as_deref().unwrap_or_default();
        match self.machine_for_trial(source) {
            Err(_) | Ok(((None, []), _)) if trial::has_tables(backup)? => {
                trial::load(backup, (None, &[NO_PROGRAM.to_owned()]), flags, None)
            }
            named => named.and_then(|(machine, place)| trial::load(backup, machine, flags, place)),
        }
    }

    /// Also returns the directory in which it runs.
    fn machine_for_trial<'a>(
        &'a self,
        source: &'a Source,
    ) -> Result<(Machine<'a>, Option<&'a Path>)> {
        let machine = self.machine(source);
        let is_of_node = machine != (self.executable.as_deref(), &self.program[..]);
        ensure!(
            !is_of_node || source.is_of_this_user(),
            "the program of another user is not run unasked. Run `save` as the user of the node, or \
             add -- PROGRAM"
        );
        let node = source.local_node().filter(|_| is_of_node);
        let place = node.and_then(|node| node.working_directory.as_deref());
        // A node can have inherited a directory that its user cannot enter.
        Ok((machine, place.filter(|place| place.join(".").is_dir())))
    }

    fn machine<'a>(&'a self, source: &'a Source) -> Machine<'a> {
        match source.local_node().filter(|_| self.executable.is_none() && self.program.is_empty()) {
            Some(node) => (node.executable.as_deref(), &node.program),
            None => (self.executable.as_deref(), &self.program),
        }
    }
}
