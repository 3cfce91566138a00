//! Runs the statements of one migration. SQLite gets them one by one, because it copies all the text that it gets.

use rusqlite::Batch;
use rusqlite::config::DbConfig;
use rusqlite::fallible_iterator::FallibleIterator;

use super::losses::Losses;
use super::{MAX_REASONS, Stop, foreign, refusal, stop};
use crate::tables::sql::{Counters, Failure, Mode, Sql, advice, quoted, rejected, tokens};

const OF_ROWS: [&str; 6] = ["INSERT", "REPLACE", "UPDATE", "DELETE", "SELECT", "WITH"];

struct Running<'a> {
    sql: &'a Sql,
    is_checked: bool,
    losses: Option<&'a mut Losses>,
    done: usize,
    /// Whether SQLite has accepted the present statement.
    has_begun: bool,
    /// The rows that it has changed.
    changes: u64,
}

/// Returns what a checked migration does wrongly with columns of amounts.
pub(super) fn run(
    sql: &Sql,
    name: &str,
    text: &str,
    is_checked: bool,
    mut losses: Option<&mut Losses>,
) -> Result<Vec<String>, Stop> {
    let mut traps = Vec::new();
    if let Some(losses) = &mut losses {
        losses.begin_migration(sql, name, text)?;
    }
    let mut running = Running { sql, is_checked, losses, done: 0, has_begun: false, changes: 0 };
    sql.set_counters(Counters::default());
    for statement in tokens::statements(text) {
        running.has_begun = false;
        let outcome = if sql.semantics().is_ordinary {
            running.as_other_tools(statement)
        } else {
            running.plainly(statement)
        };
        let place = || format!(" (its statement {})", running.done + 1);
        if outcome.map_err(|why| stop(name, &place(), why, running.has_begun))? {
            let reason = format!("a parameter would become NULL{}. Write its value", place());
            return Err(Stop::Other(refusal(name, &reason)));
        } else if is_checked && traps.len() < MAX_REASONS {
            traps.extend(sql.traps_of_columns(statement)?);
        }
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
    Ok(traps)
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

fn begins(statement: &str, words: &[&str]) -> bool {
    tokens::code(statement).next().is_some_and(|it| it.is(words))
}

impl Running<'_> {
    /// Like [`Self::plainly`], with what other tools write around their statements.
    fn as_other_tools(&mut self, statement: &str) -> Result<bool, Failure> {
        let sql = self.sql;
        if foreign::is_wrapping(statement) || sql.savepoint(statement)? {
            if let Some(losses) = &mut self.losses {
                losses.follow_savepoint(sql, begins(statement, &["ROLLBACK"]));
            }
            self.done += 1;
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
                self.done -= 1;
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
            while let Some(mut statement) = batch.next()? {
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
                self.done += 1;
            }
            Ok(Ok(false))
        })?
    }
}
