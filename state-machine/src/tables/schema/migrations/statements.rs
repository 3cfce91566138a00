//! Runs the statements of one migration. SQLite gets them one by one, because it copies all the text that it gets.

use rusqlite::Batch;
use rusqlite::config::DbConfig;
use rusqlite::fallible_iterator::FallibleIterator;

use super::exact::{Rewriter, Unwritten};
use super::losses::Losses;
use super::{Stop, foreign, refusal, stop};
use crate::machine::MachineError;
use crate::tables::sql::tokens::{self, begins};
use crate::tables::sql::{Counters, ExactMigration, Failure, Mode, Sql, advice, quoted, rejected};

const OF_ROWS: [&str; 6] = ["INSERT", "REPLACE", "UPDATE", "DELETE", "SELECT", "WITH"];

const NEEDS_LEVEL: &str = "computes with amounts, or calls least or greatest, and that needs level 15. \
                           Upgrade all nodes, and release the level if you hold it";

/// Where the text of each statement comes from.
pub(super) enum Texts<'r, 'a> {
    /// From the log, or from the author if the leader has changed nothing.
    Logged(Option<&'r ExactMigration>),
    Rewritten(&'r mut Rewriter<'a>),
}

/// A migration, as far as it runs.
#[derive(Clone, Copy)]
pub(super) struct Script<'a> {
    pub(super) name: &'a str,
    pub(super) text: &'a str,
    /// Of its text, in the file.
    pub(super) first_line: usize,
    pub(super) is_checked: bool,
}

struct Running<'a> {
    sql: &'a Sql,
    name: &'a str,
    is_checked: bool,
    losses: Option<&'a mut Losses>,
    /// In which the author's present statement begins.
    line: usize,
    /// How many lines below that SQLite has found a mistake.
    lines_to_error: usize,
    /// Whether SQLite has accepted the present statement.
    has_begun: bool,
    /// The rows that it has changed.
    changes: u64,
}

/// Returns what the rewriter has changed.
pub(super) fn run(
    sql: &Sql,
    Script { name, text, first_line, is_checked }: Script<'_>,
    mut texts: Texts<'_, '_>,
    mut losses: Option<&mut Losses>,
) -> Result<ExactMigration, Stop> {
    if let Some(losses) = &mut losses {
        losses.begin_migration(sql, name, text)?;
    }
    let mut running = Running {
        sql,
        name,
        is_checked,
        losses,
        line: first_line,
        lines_to_error: 0,
        has_begun: false,
        changes: 0,
    };
    sql.set_counters(Counters::default());

    let mut exact = ExactMigration::default();
    let mut counted = 0;
    // The empty statement at the end is the place for the last views and triggers that are rewritten.
    for (number, statement) in (0..).zip(tokens::statements(text).chain([&text[text.len()..]])) {
        let start = statement.as_ptr().addr() - text.as_ptr().addr();
        running.line += text[counted..start].matches('\n').count();
        counted = start;

        match &mut texts {
            Texts::Logged(logged) => {
                let script = logged.and_then(|logged| logged.scripts.get(&number));
                running.script(script.map_or(statement, String::as_str))?;
            }
            Texts::Rewritten(rewriter) => {
                exact
                    .scripts
                    .extend(running.exactly(rewriter, statement)?.map(|script| (number, script)));
            }
        }
    }
    if let Texts::Rewritten(rewriter) = texts {
        exact.definitions = rewriter.end_migration()?;
    }

    sql.forget_savepoints().map_err(|why| stop(name, "", rejected(why.to_string()), false))?;
    if sql.semantics().is_ordinary {
        sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, false)?;
        drop_temporary(sql)?;
        // Nothing can drop it, and it would hide the real one until a restart.
        if sql.own("SELECT 1 FROM sqlite_temp_schema WHERE name = 'sqlite_sequence'")?.exists([])? {
            let why =
                rejected("a temporary table must not have AUTOINCREMENT. Leave that word out");
            return Err(stop(name, "", why, false));
        }
    }
    if let Some(losses) = running.losses {
        losses.end_migration(sql)?;
    }
    Ok(exact)
}

/// Other connections and a restarted node would not have them.
pub(super) fn drop_temporary(sql: &Sql) -> rusqlite::Result<()> {
    let all = "SELECT type, name FROM sqlite_temp_schema WHERE type <> 'index' AND name NOT GLOB 'sqlite_*' ORDER BY rootpage";
    let all: Vec<(String, String)> =
        sql.own(all)?.query_map([], |row| row.try_into())?.collect::<Result<_, _>>()?;
    all.iter().try_for_each(|(kind, name)| {
        sql.db.execute_batch(&format!("DROP {kind} IF EXISTS temp.{}", quoted(name)))
    })
}

/// These two functions have come with the same level as the rewriting.
fn has_extremes(statement: &str) -> bool {
    const NAMES: [&str; 2] = ["least", "greatest"];
    NAMES.iter().any(|name| tokens::has_word(statement, name)) && tokens::calls(statement, &NAMES)
}

/// Returns how many lines of its statement come before the word at which SQLite has stopped.
fn lines_before(error: &rusqlite::Error) -> usize {
    let rusqlite::Error::SqlInputError { sql, offset, .. } = error else { return 0 };
    let before = usize::try_from(*offset).ok().and_then(|end| sql.get(..end));
    before.map_or(0, |before| before.matches('\n').count())
}

impl Running<'_> {
    /// Runs a statement in its exact form. Returns all that has run for it, if that is not the statement itself.
    fn exactly(
        &mut self,
        rewriter: &mut Rewriter<'_>,
        statement: &str,
    ) -> Result<Option<String>, Stop> {
        let refresh = rewriter.before(statement).map_err(|why| self.refusal(rewriter, why))?;
        self.may_rewrite(!refresh.is_empty())?;
        // The author has dropped none of these views and triggers.
        let losses = self.losses.take();
        self.script(&refresh)?;
        self.losses = losses;

        let planned =
            rewriter.plan(statement, self.line).map_err(|why| self.refusal(rewriter, why))?;
        self.may_rewrite(planned.script.is_some() || has_extremes(statement))?;
        let text = planned.script.as_deref().unwrap_or(statement);
        self.script(text)?;
        let noted = self.sql.guarded(Mode::Node, |_| rewriter.note(statement, &planned));
        noted.map_err(|why| stop(self.name, &self.place(), why, false))?;
        rewriter
            .check_temporary(statement, self.line)
            .map_err(|why| self.refusal(rewriter, why))?;

        let is_changed = !refresh.is_empty() || planned.script.is_some();
        Ok(is_changed.then(|| refresh + text))
    }

    fn refusal(&self, rewriter: &Rewriter<'_>, why: Unwritten) -> Stop {
        let name = self.name;
        match why {
            // The usual hint would let all migrations up to this one run as they are written, with floats.
            Unwritten::Refused(reason) if rewriter.has_exact_types => Stop::Other(
                MachineError::Program(format!("the migration {name} is refused: {reason}")),
            ),
            Unwritten::Refused(reason) => Stop::Other(refusal(name, &reason)),
            Unwritten::Machine(error) => error.into(),
        }
    }

    /// A node of 0.1.22 would run the author's text, and its copy would differ.
    fn may_rewrite(&self, is_rewritten: bool) -> Result<(), Stop> {
        if is_rewritten && !self.sql.semantics().rewrites_migrations {
            let reason = format!("the migration {} {NEEDS_LEVEL}", self.name);
            return Err(Stop::Level(reason));
        }
        Ok(())
    }

    fn place(&self) -> String {
        format!(" (line {})", self.line + self.lines_to_error)
    }

    /// Runs the statements that stand for one of the author.
    fn script(&mut self, script: &str) -> Result<(), Stop> {
        for statement in tokens::statements(script) {
            self.has_begun = false;
            let outcome = if self.sql.semantics().is_ordinary {
                self.as_other_tools(statement)
            } else {
                self.plainly(statement)
            };
            if outcome.map_err(|why| stop(self.name, &self.place(), why, self.has_begun))? {
                let reason =
                    format!("a parameter would become NULL{}. Write its value", self.place());
                return Err(Stop::Other(refusal(self.name, &reason)));
            }
        }
        Ok(())
    }

    /// Like [`Self::plainly`], with what other tools write around their statements.
    fn as_other_tools(&mut self, statement: &str) -> Result<bool, Failure> {
        let sql = self.sql;
        if foreign::is_wrapping(statement) || sql.savepoint(statement)? {
            if let Some(losses) = &mut self.losses {
                losses.follow_savepoint(sql, begins(statement, &["ROLLBACK"]));
            }
            return Ok(false);
        }
        sql.show_counters(statement).map_err(Failure::Machine)?;
        let mut outcome = if begins(statement, &["ALTER"]) {
            // It reads all of the schema again, with the texts of earlier statements. And it can rename a search.
            self.with_quoted_texts(statement)
                .and_then(|it| sql.note_searches().map(|()| it).map_err(Failure::Machine))
        } else {
            self.plainly(statement)
        };
        if let Err(Failure::Rejected { detail, .. }) = &outcome
            && !self.has_begun
            && let Some(name) = foreign::quoted_text(detail).map(str::to_owned)
        {
            let means_texts = foreign::means_texts(statement);
            // Tools write such statements for a new column. On an empty table, they do no harm.
            if means_texts || begins(statement, &OF_ROWS) {
                outcome = self.with_quoted_texts(statement);
            }
            if outcome.is_ok() && !means_texts && self.changes > 0 {
                return Err(rejected(format!(
                    "there is no column {name}, so SQLite would change rows as if that were a text. Correct the name, or write a text in single quotes"
                )));
            }
        }
        if let Err(Failure::Rejected { detail, .. }) = &mut outcome {
            advice::add(detail, statement);
        }
        outcome
    }

    /// A name in double quotes is then a text if no column has it, as it is by default in SQLite.
    fn with_quoted_texts(&mut self, statement: &str) -> Result<bool, Failure> {
        let db = &self.sql.db;
        let allow = |it| {
            let set = |setting| db.set_db_config(setting, it).map_err(Failure::Machine);
            set(DbConfig::SQLITE_DBCONFIG_DQS_DML).and(set(DbConfig::SQLITE_DBCONFIG_DQS_DDL))
        };
        allow(true)?;
        let outcome = self.plainly(statement);
        allow(false).and(outcome)
    }

    /// Returns true if a checked statement has not run, because it has a parameter.
    fn plainly(&mut self, text: &str) -> Result<bool, Failure> {
        {
            let mut guard = self.sql.guard();
            // For these two, SQLite itself reads what differs between copies. They have no subqueries.
            guard.is_checked = self.is_checked && !begins(text, &["ALTER", "DROP"]);
            guard.is_of_rows = begins(text, &OF_ROWS);
            guard.migrated.intents.clear();
            guard.migrated.only_adds_column = begins(text, &["ALTER"])
                && !tokens::code(text).any(|token| token.is(&["DROP", "RENAME", "REFERENCES"]));
        }
        self.sql.guarded(Mode::Migration, |db| {
            let mut batch = Batch::new(db, text);
            self.lines_to_error = 0;
            while let Some(mut statement) =
                batch.next().inspect_err(|error| self.lines_to_error = lines_before(error))?
            {
                if self.is_checked && statement.parameter_count() > 0 && !statement.readonly() {
                    return Ok(Ok(true));
                }
                let denial = self.sql.guard().begin(true);
                if let Some(why) = denial.filter(|_| !statement.readonly()) {
                    return Ok(Err(rejected(why)));
                }
                let intents = std::mem::take(&mut self.sql.guard().migrated.intents);
                if let Some(losses) = &mut self.losses {
                    // What it reads to count is no part of the migration.
                    self.sql.guard().mode = Mode::Node;
                    losses.before(self.sql, text, &intents)?;
                    self.sql.guard().mode = Mode::Migration;
                }
                self.has_begun = true;
                // The first step makes all changes.
                statement.raw_query().next()?;
                self.changes = if statement.readonly() { 0 } else { self.sql.read_counters(text) };
                if let Some(losses) = &mut self.losses {
                    losses.after(&intents, self.changes);
                }
            }
            Ok(Ok(false))
        })?
    }
}
