//! Start of each daemon: reads the settings, starts the log, and runs the process.
//!
//! A setting is a field of a struct that clap parses. Name, variable, default and range are defined
//! only there. [`load`] uses the first source that sets a value: the command line, the environment,
//! the TOML file of `--config`, the file of the whole node, the preset of `--preset`, the default.
//! It also records that source ([`Source`]).

#[cfg_attr(not(clippy), doc(hidden))]
pub mod environment;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod log;

mod error;
mod file;
mod layers;
mod log_file;
mod print;
mod recent_lines;
mod reload;
mod supervision;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use rustix::fs::Mode;
use serde::Serialize;

pub use self::recent_lines::recent_lines;
pub use error::{SettingError, Source, Sources};
pub use file::File;
pub use layers::{Layers, Loaded, Merged, NODE_FILE_VARIABLE, keys, load, load_in_node, within};
use log::{DEFAULT_FILTER, LogFormat};
pub use print::Row;
pub use supervision::{Program, SUPERVISOR_VARIABLE, stop_with_supervisor};

const UNEXPECTED: u8 = 1;
const BAD_CONFIGURATION: u8 = 2;

/// Settings of every daemon.
#[derive(Clone, Debug, clap::Args, Serialize)]
pub struct Common {
    /// Print every setting in effect with its source, as a valid configuration file, and exit
    #[arg(long)]
    #[serde(skip)]
    pub print_config: bool,
    /// Log filter: a level, and levels of single modules, such as `info,raft::consensus=debug`.
    /// `RUST_LOG` is used if neither this flag nor `OUTRIGGER_LOG` is set. On SIGHUP, the process
    /// reads the filter in the --config file again
    #[arg(long, env = "OUTRIGGER_LOG", value_name = "FILTER", default_value = DEFAULT_FILTER, value_parser = log::checked)]
    pub log: String,
    /// Format of log lines
    #[arg(long, env = "OUTRIGGER_LOG_FORMAT", value_name = "FORMAT", value_enum, default_value_t)]
    pub log_format: LogFormat,
}

/// A named set of values for several settings.
#[derive(Debug)]
pub struct Preset {
    /// Value of `--preset`.
    pub name: &'static str,
    /// Settings and their values, as in a file.
    pub values: &'static [(&'static str, &'static str)],
}

/// The settings of one daemon. The keys in a file are the names of the fields.
///
/// - Defaults are defined by clap's `default_value_t`, ranges by clap's `value_parser` (see
///   [`within`]).
/// - A default that depends on other settings: the field is an `Option`, and
///   [`check`](DaemonSettings::check) fills it.
/// - A field `config: Option<PathBuf>` is required.
/// - Secrets have `serde(skip)`, so they are never printed.
pub trait DaemonSettings: Parser + Serialize {
    /// The checked configuration for the process.
    type Config;
    /// The presets. If there are any, a field `preset` must accept their names.
    const PRESETS: &'static [Preset] = &[];

    /// Returns the settings that every daemon has.
    fn common(&self) -> &Common;

    /// Fills in defaults that depend on other settings, and checks settings against each other.
    ///
    /// # Errors
    /// See [`Sources::wrong`].
    fn check(&mut self, sources: &Sources) -> Result<Self::Config, SettingError>;
}

/// Reads the settings, starts the log, calls `run`, and returns the exit code.
pub fn main<S: DaemonSettings>(run: impl FnOnce(Loaded<S>) -> u8) -> ExitCode {
    let outcome = match load::<S>(std::env::args_os()) {
        Ok(loaded) if loaded.settings.common().print_config => print::write_out(&loaded),
        Ok(loaded) => {
            // Only this user may read the data, and connect to the sockets.
            rustix::process::umask(Mode::RWXG | Mode::RWXO);
            if !stop_with_supervisor() {
                return ExitCode::SUCCESS;
            }
            log::install(loaded.settings.common());
            return ExitCode::from(run(loaded));
        }
        Err(SettingError::Usage(usage)) => {
            usage.print().map(|()| if usage.use_stderr() { BAD_CONFIGURATION } else { 0 })
        }
        Err(SettingError::Unreadable { path, source }) if crate::shortage::is_cause_of(&source) => {
            let (path, advice) = (path.display(), crate::shortage::ADVICE);
            let written = writeln!(io::stderr(), "cannot read {path}: {source}. {advice}");
            written.map(|()| crate::shortage::EXIT_CODE)
        }
        Err(error) => writeln!(io::stderr(), "{}: {error}", S::command().get_name())
            .map(|()| BAD_CONFIGURATION),
    };
    ExitCode::from(outcome.unwrap_or(UNEXPECTED))
}
