//! `--print-config`: prints every setting with its source.

use std::fmt;
use std::io::{self, Write as _};

use serde::Serialize;
use toml::{Table, Value};

use super::layers::keys;
use super::{BAD_CONFIGURATION, DaemonSettings, File, Loaded, Source, Sources};

/// Minimum width of `key = value`, in characters, so that the sources are aligned.
const VALUE_COLUMNS: usize = 40;

/// A setting in effect. It is shown as a line of a configuration file.
#[derive(Clone, Debug)]
pub struct Row {
    /// Name of the setting.
    pub key: String,
    /// The value in TOML; `None` if it is not set, or a secret.
    pub value: Option<String>,
    /// Where the value comes from.
    pub source: Source,
}

impl Row {
    /// Returns a row for each of the `keys` of `settings`.
    ///
    /// # Errors
    /// A path is not UTF-8, so TOML cannot contain it.
    pub fn all(
        keys: Vec<String>,
        settings: &impl Serialize,
        sources: &Sources,
    ) -> Result<Vec<Self>, toml::ser::Error> {
        let table = Table::try_from(settings)?;
        let row = |key: String| {
            let value = table.get(&key).map(ToString::to_string);
            Self { value, source: sources.of(&key).clone(), key }
        };
        Ok(keys.into_iter().map(row).collect())
    }
}

impl fmt::Display for Row {
    /// With `{:#}`, the line is a comment.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = &self.key;
        match (&self.value, &self.source) {
            (Some(value), source) => {
                let pair = format!("{}{key} = {value}", if f.alternate() { "# " } else { "" });
                write!(f, "{pair:VALUE_COLUMNS$} # {source}")
            }
            (None, Source::Default) => write!(f, "# {key} is not set"),
            (None, source) => write!(f, "# {key} is not shown ({source})"),
        }
    }
}

impl File {
    /// Returns a warning for each value of the file that is not among the settings in effect.
    pub fn unused(&self, rows: &[Row]) -> Vec<String> {
        let warning = |(key, value): (&String, &Value)| {
            let source = self.source(key)?;
            let reason = match rows.iter().find(|row| row.key == *key) {
                Some(row) if row.source == source || row.value == Some(value.to_string()) => {
                    return None;
                }
                Some(row) => format!("{} overrides it", row.source),
                None => "no process of this node takes it".to_owned(),
            };
            Some(format!("{key} has no effect ({source}): {reason}"))
        };
        self.table.iter().filter_map(warning).collect()
    }
}

impl<S: DaemonSettings> Loaded<S> {
    /// Returns every setting with its source, as a configuration file.
    ///
    /// # Errors
    /// A path is not UTF-8, so TOML cannot contain it.
    pub fn print(&self) -> Result<String, toml::ser::Error> {
        let rows = Row::all(keys(&S::command()), &self.settings, &self.sources)?;
        Ok(rows.iter().map(|row| row.to_string() + "\n").collect())
    }

    /// Returns the settings that have a value and are not secret.
    pub(super) fn table(&self) -> Result<Table, toml::ser::Error> {
        Table::try_from(&self.settings)
    }
}

/// Prints the settings and returns the exit code.
pub(super) fn write_out<S: DaemonSettings>(loaded: &Loaded<S>) -> io::Result<u8> {
    match loaded.print() {
        Ok(text) => io::stdout().write_all(text.as_bytes()).map(|()| 0),
        Err(error) => {
            writeln!(io::stderr(), "cannot print the settings: {error}").map(|()| BAD_CONFIGURATION)
        }
    }
}
