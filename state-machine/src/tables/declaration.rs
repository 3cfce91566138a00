//! What a program with tables says about itself in `hello`.

mod strays;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use protocol::machine::failure::one_line;
use protocol::machine::tables::{Refusal, UNKNOWN_NAME, is_name};
use serde::Deserialize;
use serde_json::{Map, Value};

pub(crate) use self::strays::Stray;
use super::schedules::Schedules;
use super::writes::Migration;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Declaration {
    #[serde(skip)]
    pub(super) name: String,
    /// Where `migrations` were read.
    pub(crate) directory: Option<PathBuf>,
    pub(super) migrations: Vec<Migration>,
    /// What clients may call. Timers and effects can have other names.
    pub(super) commands: BTreeMap<String, Signature>,
    pub(super) queries: BTreeMap<String, Signature>,
    pub(super) schedules: Schedules,
    /// The JSON schemas to which signatures refer.
    pub(super) schemas: Map<String, Value>,
    /// What the program's library has to tell its author.
    pub(super) warnings: Vec<String>,
}

impl Migration {
    /// Returns what runs, and is stored. An editor or git must not make a migration look edited.
    pub(super) fn text(&self) -> String {
        self.sql.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n")
    }
}

/// Only for the description of the routes.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Signature {
    pub(super) description: Option<String>,
    pub(super) args: Option<Value>,
    pub(super) result: Option<Value>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum DeclarationError {
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    #[error("the name {0:?} must have 1 to 100 letters, digits and _")]
    Name(String),
    #[error("cannot read the migrations in {}: {}", .0.display(), .1)]
    Read(PathBuf, io::Error),
    #[error("{} has no migration. Add one, such as 001_tables.sql", .0.display())]
    Empty(PathBuf),
    #[error("the name of the migration {} must begin with a number that no other one has. \
             Each such file runs once, so remove those that undo or repeat a migration", .0.display())]
    Number(PathBuf),
    #[error(transparent)]
    Stray(Stray),
    #[error("the migration {} is not UTF-8 text. Save it in this encoding", .0.display())]
    Encoding(PathBuf),
}

impl Declaration {
    /// Reads the field `tables`, and the files that it names.
    pub(crate) fn read(name: Option<&str>, tables: &Value) -> Result<Self, DeclarationError> {
        let mut it =
            Self { name: name.unwrap_or("program").to_owned(), ..Self::deserialize(tables)? };
        if let Some(name) = it
            .commands
            .keys()
            .chain(it.queries.keys())
            .chain(it.schedules.keys())
            .find(|name| !is_name(name))
        {
            return Err(DeclarationError::Name(one_line(name)));
        }
        if let Some(directory) = &it.directory {
            it.migrations = read_migrations(directory)?;
        }
        Ok(it)
    }

    /// Returns what is beside the migrations now, and only looks like one.
    pub(super) fn strays(&self) -> Vec<Stray> {
        self.directory.as_deref().map(Stray::all_in).unwrap_or_default()
    }

    /// Returns the files of a directory that are migrations, in any order.
    pub(crate) fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
        let mut files =
            fs::read_dir(directory)?.map(|it| Ok(it?.path())).collect::<io::Result<Vec<_>>>()?;
        files.retain(|file| {
            let is_hidden =
                file.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
            file.extension().is_some_and(|it| it.eq_ignore_ascii_case("sql")) && !is_hidden
        });
        Ok(files)
    }

    /// Returns what a client is told that calls a name which the program does not offer.
    pub(super) fn unknown(&self, kind: &str, name: &str) -> Refusal {
        let list = |all: &BTreeMap<String, Signature>| match all.keys().cloned().collect::<Vec<_>>()
        {
            names if names.is_empty() => "none".to_owned(),
            names => names.join(", "),
        };
        let (name, commands, queries) = (one_line(name), list(&self.commands), list(&self.queries));
        let detail =
            format!("there is no {kind} '{name}'. Commands: {commands}. Queries: {queries}");
        Refusal::new(UNKNOWN_NAME, detail)
    }
}

/// By their numbers, so that 10 follows 9.
fn read_migrations(directory: &Path) -> Result<Vec<Migration>, DeclarationError> {
    let unreadable = |error| DeclarationError::Read(directory.to_owned(), error);
    let mut all = BTreeMap::new();
    for file in Declaration::files_in(directory).map_err(unreadable)? {
        let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let Ok(sql) = String::from_utf8(fs::read(&file).map_err(unreadable)?) else {
            return Err(DeclarationError::Encoding(file));
        };
        let number = name
            .split(|it: char| !it.is_ascii_digit())
            .next()
            .and_then(|it| it.parse::<u64>().ok());
        if number.is_none_or(|number| all.insert(number, Migration { name, sql }).is_some()) {
            return Err(DeclarationError::Number(file));
        }
    }
    if all.is_empty() {
        let empty = || DeclarationError::Empty(directory.to_owned());
        let stray = Stray::all_in(directory).into_iter().next();
        return Err(stray.map_or_else(empty, DeclarationError::Stray));
    }
    Ok(all.into_values().collect())
}
