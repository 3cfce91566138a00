//! Reads the TOML file of `--config`. It is flat: each key is the name of a setting.

use std::path::{Path, PathBuf};

use clap::Command;
use toml::{Table, Value};

use super::layers::settings;
use super::{SettingError, Source};
use crate::text_file;

const MAX_FILE_BYTES: u64 = 1024 * 1024;

pub(super) struct File {
    path: PathBuf,
    text: String,
    table: Table,
}

impl File {
    pub(super) fn read(path: &Path) -> Result<Self, SettingError> {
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
                Err(SettingError::Malformed { path, line, reason: error.message().to_owned() })
            }
        }
    }

    /// Rejects unknown keys; most are typing errors.
    pub(super) fn check_keys(&self, command: &Command) -> Result<(), SettingError> {
        let keys: Vec<_> = settings(command).map(|arg| arg.get_id().as_str()).collect();
        let Some(key) = self.table.keys().find(|key| !keys.contains(&key.as_str())) else {
            return Ok(());
        };
        let corrected = key.replace('-', "_");
        let advice = if keys.contains(&corrected.as_str()) {
            format!("write {corrected}")
        } else {
            format!("valid settings: {}", keys.join(", "))
        };
        let line = self.line(key);
        Err(SettingError::Unknown { path: self.path.clone(), line, key: key.clone(), advice })
    }

    /// Returns the values of `key` as strings, in the form that the flag accepts.
    pub(super) fn texts(&self, key: &str) -> Option<Result<(Source, Vec<String>), SettingError>> {
        let value = self.table.get(key)?;
        let source = Source::File { path: self.path.clone(), line: self.line(key) };
        let texts = match value {
            Value::Array(items) => items.iter().map(text).collect(),
            Value::String(_)
            | Value::Integer(_)
            | Value::Float(_)
            | Value::Boolean(_)
            | Value::Datetime(_)
            | Value::Table(_) => text(value).map(|text| vec![text]),
        };
        Some(match texts {
            Some(texts) => Ok((source, texts)),
            None => Err(SettingError::Value {
                key: key.to_owned(),
                value: value.to_string(),
                reason: "must be a string, a number, true, false, or a list of these".to_owned(),
                source_of_value: source,
            }),
        })
    }

    /// Returns the line number of a key, from 1.
    fn line(&self, key: &str) -> usize {
        let has_key = |line: &str| {
            line.split_once('=')
                .is_some_and(|(name, _)| name.trim().trim_matches(['"', '\'']) == key)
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
