//! Reads the TOML file of `--config`. It is flat: each key is the name of a setting.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::{SettingError, Source};
use crate::spelling::nearest;
use crate::text_file;

const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// A configuration file.
pub struct File {
    path: PathBuf,
    text: String,
    pub(super) table: Table,
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The text can contain a secret.
        self.path.fmt(f)
    }
}

impl File {
    /// Returns the path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file, and checks only its syntax.
    ///
    /// # Errors
    /// It cannot be read, or is not TOML.
    pub fn read(path: &Path) -> Result<Self, SettingError> {
        let path = path.to_owned();
        let text = match text_file::read(&path, MAX_FILE_BYTES) {
            Ok(text) => text,
            Err(source) => return Err(SettingError::Unreadable { path, source }),
        };
        match text.parse::<Table>() {
            Ok(table) => Ok(Self { path, text, table }),
            Err(error) => {
                let start = error.span().map_or(0, |span| span.start);
                let line = text.bytes().take(start).filter(|byte| *byte == b'\n').count() + 1;
                let mut reason = error.message().to_owned();
                let content = text.lines().nth(line - 1).unwrap_or_default();
                if content.contains(['\u{a0}', '“', '”', '‘', '’']) {
                    reason += ". The line has a no-break space or a curved quote; type it again";
                } else if content.trim_end().ends_with("True")
                    || content.trim_end().ends_with("False")
                {
                    reason += ". Write true and false in lower case";
                } else if content.contains('=') && !content.contains(['"', '\'']) {
                    reason += ". Write text, paths and addresses in quotes";
                }
                Err(SettingError::Malformed { path, line, reason })
            }
        }
    }

    /// Rejects unknown keys; most are typing errors.
    pub(super) fn check_keys(&self, keys: &[String]) -> Result<(), SettingError> {
        let valid: BTreeSet<&str> = keys.iter().map(String::as_str).collect();
        for (key, value) in &self.table {
            let typed = key.trim_start_matches("OUTRIGGER_").trim_start_matches('-');
            let advice = if value
                .as_table()
                .is_some_and(|section| !section.is_empty() || !keys.contains(key))
            {
                "the file has no sections: write all settings at its top level".to_owned()
            } else if keys.contains(key) {
                continue;
            } else if let Some(meant) = nearest(typed, valid.iter().copied()) {
                format!("write {meant}")
            } else {
                format!("valid settings: {}", Vec::from_iter(valid).join(", "))
            };
            let (path, line) = (self.path.clone(), self.line(key));
            return Err(SettingError::Unknown { path, line, key: key.clone(), advice });
        }
        Ok(())
    }

    /// Returns the place of `key`, if the file has it.
    pub(super) fn source(&self, key: &str) -> Option<Source> {
        self.table.get(key).map(|_| Source::File { path: self.path.clone(), line: self.line(key) })
    }

    /// Returns the values of `key` as strings, in the form that the flag accepts.
    pub fn texts(&self, key: &str) -> Option<Result<(Source, Vec<String>), SettingError>> {
        let value = self.table.get(key)?;
        let source = self.source(key)?;
        let texts = match value {
            Value::Array(items) => items.iter().map(text).collect(),
            Value::String(_)
            | Value::Integer(_)
            | Value::Float(_)
            | Value::Boolean(_)
            | Value::Datetime(_)
            | Value::Table(_) => text(value).map(|text| vec![text]),
        };
        let reason = match texts {
            // A node may have its data in a directory with that very name.
            Some(texts)
                if texts.iter().any(|text| text.starts_with("~/") && !Path::new(text).exists()) =>
            {
                "only a shell knows ~. Write the whole path"
            }
            Some(texts) => return Some(Ok((source, texts))),
            None => "must be a string, a number, true, false, or a list of these",
        };
        let (key, value, reason) = (key.to_owned(), value.to_string(), reason.to_owned());
        Some(Err(SettingError::Value { key, value, reason, source_of_value: source }))
    }

    /// Returns the line number of a key, from 1.
    fn line(&self, key: &str) -> usize {
        let has_key = |line: &str| {
            line.split_once(['=', ']', '.'])
                .is_some_and(|(name, _)| name.trim().trim_matches(['[', '"', '\'']) == key)
        };
        self.text.lines().position(has_key).unwrap_or_default() + 1
    }
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => Some(value.to_string()),
        Value::Datetime(_) | Value::Array(_) | Value::Table(_) => None,
    }
}
