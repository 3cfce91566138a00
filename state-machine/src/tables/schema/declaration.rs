//! What a program with tables says about itself in `hello`.

mod layouts;
mod strays;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use protocol::level::Level;
use protocol::machine::failure::one_line;
use protocol::tables::queues::{MAX_AT_ONCE, Pace};
use protocol::tables::{Refusal, UNKNOWN_NAME, is_name};
use serde::Deserialize;
use serde_json::{Map, Value};

pub(crate) use self::layouts::flyway;
pub(crate) use self::strays::Stray;
use super::editions::{self, Claim};
use super::schedules::Schedules;
use crate::machine::MachineError;
use crate::tables::sql::Migration;

const MARKS_COMPENSATION: Level = 15;
const OLDER_PACKAGE: &str = "the program's package is older than release 0.2.0, and its App names no edition. \
    Give the App edition=2027 (in TypeScript, edition: 2027), as docs/reference/editions.md shows. Without a package, send that member in hello";

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Declaration {
    #[serde(skip)]
    pub(crate) name: String,
    pub(crate) edition: Option<u16>,
    /// Whether the program's package has named the edition, and not its author.
    assumes_edition: bool,
    #[serde(skip)]
    has_older_package: bool,
    #[serde(skip)]
    pub(crate) has_package: bool,
    /// The highest level whose rules the package has. Those of 0.1.22 name none.
    level: Level,
    /// Whether it is known to use no models of `sqlalchemy`, which spell times in their own way.
    pub(crate) lacks_models: bool,
    /// Where `migrations` were read.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) migrations: Vec<Migration>,
    /// What clients may call. Timers and effects can have other names.
    pub(crate) commands: BTreeMap<String, Signature>,
    pub(crate) queries: BTreeMap<String, Signature>,
    pub(crate) schedules: Schedules,
    /// The effects that share a process.
    pub(crate) effects: BTreeMap<String, Sharing>,
    pub(crate) workflows: BTreeMap<String, Workflow>,
    /// The names of all timers, outcomes and effects, by those words.
    pub(crate) functions: BTreeMap<String, Vec<String>>,
    /// The JSON schemas to which signatures refer.
    pub(crate) schemas: Map<String, Value>,
    /// What the program's library has to tell its author.
    pub(crate) warnings: Vec<String>,
    /// Why this must not be a new version. For a version that a cluster runs already, they are warnings.
    pub(crate) flaws: Vec<String>,
}

/// The limits of an effect that shares its process.
#[derive(Debug, Deserialize)]
pub(crate) struct Sharing {
    at_once: Option<u32>,
    per_second: Option<f64>,
    timeout_ms: Option<u64>,
}

impl Sharing {
    /// As many as a name gets whose effects have a process each.
    const AT_ONCE: u32 = 8;

    pub(crate) fn pace(&self) -> Pace {
        let interval = self
            .per_second
            .map(|rate| Duration::try_from_secs_f64(1.0 / rate).unwrap_or(Duration::MAX));
        let interval_us =
            interval.map_or(0, |it| it.as_micros().try_into().unwrap_or(u64::MAX)).min(1 << 53);
        Pace { at_once: self.at_once.unwrap_or(Self::AT_ONCE), interval_us }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.timeout_ms.map(Duration::from_millis)
    }

    fn is_valid(&self) -> bool {
        (1..=MAX_AT_ONCE).contains(&self.pace().at_once)
            && self.per_second.is_none_or(|it| it > 0.0)
            && self.timeout_ms != Some(0)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Workflow {
    /// How long it stays after its end.
    pub(crate) keep_ms: Option<u64>,
    /// The names that its code gives to `changed`.
    pub(crate) changes: Vec<String>,
}

impl Migration {
    /// Returns what runs, and is stored. An editor or git must not make a migration look edited.
    pub(crate) fn text(&self) -> String {
        self.sql.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n")
    }

    /// Returns the line of its file in which [`Self::text`] begins.
    pub(crate) fn first_line(&self) -> usize {
        let blank =
            self.sql.chars().take_while(|letter| letter.is_whitespace() || *letter == '\u{feff}');
        1 + blank.filter(|letter| *letter == '\n').count()
    }
}

/// Only for the description of the routes.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Signature {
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
    #[error(
        "the effect {0} needs an at_once from 1 to {MAX_AT_ONCE}, and a per_second and a timeout above 0"
    )]
    Limits(String),
    #[error("this node knows only the edition {known}, not {0}: upgrade Outrigger", known = editions::KNOWN)]
    Edition(u16),
    #[error(transparent)]
    Layout(#[from] layouts::LayoutError),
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
            .chain(it.effects.keys())
            .chain(it.workflows.keys())
            .find(|name| !is_name(name))
        {
            return Err(DeclarationError::Name(one_line(name)));
        }
        if let Some((name, _)) = it.effects.iter().find(|(_, it)| !it.is_valid()) {
            return Err(DeclarationError::Limits(name.clone()));
        }
        if let Some(edition) = it.edition.filter(|it| *it != editions::KNOWN) {
            return Err(DeclarationError::Edition(edition));
        }
        if let Some(directory) = &it.directory {
            let mut found = layouts::read(directory)?;
            it.migrations = found.migrations;
            it.flaws.append(&mut found.flaws);
            it.warnings.append(&mut found.warnings);
        }
        Ok(it)
    }

    /// Takes the news that a package has written this declaration. Since release 0.2.0, each one names the edition.
    pub(crate) fn note_package(&mut self) {
        self.has_package = true;
        if self.edition.is_none() {
            self.has_older_package = true;
            self.flaws.insert(0, OLDER_PACKAGE.to_owned());
        }
    }

    /// Whether the program's package gives its author no way to mark compensation.
    pub(crate) fn guesses_compensation(&self) -> bool {
        self.has_package && self.level < MARKS_COMPENSATION
    }

    pub(crate) fn claim(&self) -> Claim {
        match self.edition {
            Some(_) if self.assumes_edition => Claim::Assumed,
            Some(_) => Claim::Named,
            None if self.has_older_package => Claim::OlderRules,
            None => Claim::WithoutPackage,
        }
    }

    /// Returns what is beside the migrations now, and only looks like one.
    pub(super) fn strays(&self) -> Vec<Stray> {
        self.directory.as_deref().map_or_default(Stray::all_in)
    }

    /// Returns the files in or below a directory that decide which migrations it has, in any order.
    pub(crate) fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
        layouts::files_in(directory)
    }

    /// Refuses a flaw if the program is known to be new. Of an upgrade, the version store knows that.
    pub(crate) fn admit_flaws(&self, is_new: bool) -> Result<(), MachineError> {
        for flaw in self.flaws.iter().map(|it| one_line(it)) {
            if is_new {
                return Err(MachineError::Program(flaw));
            }
            tracing::warn!("{flaw}");
        }
        Ok(())
    }

    /// Returns what a client is told that calls a name which the program does not offer.
    pub(crate) fn unknown(&self, kind: &str, name: &str) -> Refusal {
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
