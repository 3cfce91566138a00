//! Sources of settings, and errors in settings.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The flag, with its dashes.
    Flag(String),
    /// Name of the environment variable.
    Environment(String),
    /// The configuration file.
    File {
        /// Path of the file.
        path: PathBuf,
        /// Line number, from 1.
        line: usize,
    },
    /// Name of the preset.
    Preset(&'static str),
    /// The default.
    Default,
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(flag) => write!(f, "flag {flag}"),
            Self::Environment(name) => write!(f, "environment {name}"),
            // Quoted, so that control characters in a path cannot break the line.
            Self::File { path, line } => {
                write!(f, "file {:?}, line {line}", path.to_string_lossy())
            }
            Self::Preset(name) => write!(f, "preset {name}"),
            Self::Default => f.write_str("default"),
        }
    }
}

/// The source of each setting.
#[derive(Clone, Debug, Default)]
pub struct Sources(BTreeMap<String, Source>);

impl Sources {
    /// Returns the source of the setting `key`.
    pub fn of(&self, key: &str) -> &Source {
        self.0.get(key).unwrap_or(&Source::Default)
    }

    /// Records the source of the setting `key`.
    pub fn set(&mut self, key: &str, source: Source) {
        self.0.insert(key.to_owned(), source);
    }

    /// Creates an error: `key` cannot have this `value`.
    pub fn wrong(&self, key: &str, value: impl Display, because: impl Display) -> SettingError {
        SettingError::Value {
            key: key.to_owned(),
            value: value.to_string(),
            reason: because.to_string(),
            source_of_value: self.of(key).clone(),
        }
    }

    /// Checks a range that depends on other settings. Use [`within`](super::within) for a fixed
    /// range.
    ///
    /// # Errors
    /// See [`Sources::wrong`].
    pub fn within<T: PartialOrd + Display>(
        &self,
        key: &str,
        value: T,
        (least, most): (T, T),
    ) -> Result<T, SettingError> {
        if least <= value && value <= most {
            Ok(value)
        } else {
            Err(self.wrong(key, value, format_args!("must be {least} to {most}")))
        }
    }
}

/// Why the settings cannot be used.
#[derive(Debug, Error)]
pub enum SettingError {
    /// Help, version, or an error in the arguments, as text from clap.
    #[error("{0}")]
    Usage(clap::Error),
    /// An invalid value.
    #[error("{key} = {value}: {reason} ({source_of_value})")]
    Value {
        /// Name of the setting.
        key: String,
        /// The invalid value.
        value: String,
        /// Why it is invalid.
        reason: String,
        /// Where the value comes from.
        source_of_value: Source,
    },
    /// The configuration file cannot be read.
    #[error("cannot read configuration file {path:?}: {source}")]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The configuration file is not valid TOML. The error never contains text of the file, because
    /// the text can contain a secret.
    #[error("configuration file {path:?}, line {line}: not valid TOML: {reason}")]
    Malformed {
        /// Path of the file.
        path: PathBuf,
        /// Line number, from 1.
        line: usize,
        /// Message of the parser.
        reason: String,
    },
    /// The configuration file contains an unknown key.
    #[error("configuration file {path:?}, line {line}: unknown setting {key:?}; {advice}")]
    Unknown {
        /// Path of the file.
        path: PathBuf,
        /// Line number, from 1.
        line: usize,
        /// The unknown key.
        key: String,
        /// The correct key, or all keys.
        advice: String,
    },
}
